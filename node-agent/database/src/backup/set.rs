//! One backup set on disk: made beside, sealed by its manifest, found only when whole.

use super::manifest::{BackupVerification, FORMAT, FileEntry, Manifest};
use crate::shared::{
    durable,
    refusal::{Answer, DatabaseCode, Refusal},
};
use lockkeeper_core::ids::{Digest, RolloutId, Token};
use serde::{
    Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

const MANIFEST: &str = "manifest.json";
const PROOF: &str = "proof.json";

/// The directory with what a rollback needs to keep later writes. It is filled after the manifest is written.
pub(crate) const CARRY: &str = "carry";

/// A set that is being made; nobody takes it for a set.
#[derive(Debug)]
pub struct Draft {
    pub directory: PathBuf,
    set: PathBuf,
}

/// A whole set, as far as its manifest can be read.
#[derive(Debug, Clone)]
pub struct BackupSet {
    pub directory: PathBuf,
    pub manifest: Manifest,
    /// BLAKE3 of the manifest's bytes, which names all the rest.
    pub digest: Digest,
}

impl Draft {
    /// Begins a set; what an earlier attempt left half-made is removed.
    pub fn begin(backups: &Path, name: &str) -> Answer<Self> {
        let plain = !name.is_empty()
            && !name.starts_with('.')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
        if !plain {
            return Err(DatabaseCode::BackupPlace.refuse(format!("{name:?} is not a valid backup name")));
        }
        let directory = Self::directory_for(&backups.join(name));
        durable::remove_dir_if_there(&directory)
            .map_err(|e| place("remove an incomplete backup", &directory, &e))?;
        durable::make_private_dir(&directory).map_err(|e| place("make", &directory, &e))?;
        Ok(Self { directory, set: backups.join(name) })
    }

    /// Where the set in the directory `set` is made.
    pub(crate) fn directory_for(set: &Path) -> PathBuf {
        set.with_file_name(format!(".{}.part", set.file_name().unwrap_or_default().to_string_lossy()))
    }

    /// Hashes and syncs every file in the directory of a draft.
    pub fn seal_files(directory: &Path) -> Answer<BTreeMap<String, FileEntry>> {
        let files = hash_files(directory)?;
        for name in files.keys() {
            let path = directory.join(name);
            durable::sync_tree(&path).map_err(|e| place("sync", &path, &e))?;
        }
        Ok(files)
    }

    /// Writes the manifest and gives the set its name.
    pub fn finish(self, manifest: &Manifest) -> Answer<BackupSet> {
        write(&self.directory.join(MANIFEST), manifest)?;
        durable::rename(&self.directory, &self.set).map_err(|e| place("rename the backup", &self.set, &e))?;
        BackupSet::open(&self.set)?
            .ok_or_else(|| DatabaseCode::BackupPlace.refuse(format!("{} vanished", self.set.display())))
    }
}

impl BackupSet {
    /// Opens a set; `None` when there is none of this name.
    pub fn open(directory: &Path) -> Answer<Option<Self>> {
        let Some((manifest, digest)) = read::<Manifest>(&directory.join(MANIFEST))? else { return Ok(None) };
        if manifest.format != FORMAT {
            return Err(damaged(directory, format!("its manifest has format {}", manifest.format)));
        }
        Ok(Some(Self { directory: directory.to_owned(), manifest, digest }))
    }

    /// Opens a set that may be used again instead of another backup: one that is damaged is refused by its proof.
    pub fn whole(directory: &Path) -> Answer<Option<Self>> {
        let set = Self::open(directory)?;
        if let Some(set) = &set {
            set.verify()?;
        }
        Ok(set)
    }

    /// The set in `directory`, which an earlier step made with this digest, unaltered.
    pub fn expected(directory: &Path, digest: Option<&String>) -> Answer<Self> {
        let set = Self::open(directory)?.ok_or_else(|| {
            DatabaseCode::BackupDamaged.refuse(format!("{} holds no backup", directory.display()))
        })?;
        set.is_itself()?;
        match digest {
            Some(digest) if *digest != set.digest.0 => Err(DatabaseCode::BackupAltered.refuse(format!(
                "{} is not the backup that was taken: its manifest has digest {}, expected {digest}",
                directory.display(),
                set.digest
            ))),
            Some(_) | None => Ok(set),
        }
    }

    /// Reads every byte again and compares it with the manifest. What is wrong is told by its kind: a file cut short, a
    /// file with other bytes, a part of another set.
    pub fn verify(&self) -> Answer<u64> {
        self.is_itself()?;
        let found = hash_files(&self.directory)?;
        for (name, entry) in &self.manifest.files {
            match found.get(name) {
                None => return Err(damaged(&self.directory, format!("{name} is missing"))),
                Some(there) if there == entry => {}
                Some(there) => return Err(self.wrong(name, entry, there)),
            }
        }
        if let Some((name, _)) = found.iter().find(|(name, file)| !self.owns(name, file)) {
            return Err(DatabaseCode::BackupMixed
                .refuse(format!("{}: {name} does not belong to it", self.directory.display())));
        }
        Ok(self.manifest.files.values().map(|entry| entry.bytes).sum())
    }

    /// The same for a small set. Of a large one only the sizes are compared; a restore reads it before it changes anything.
    pub fn verify_briefly(&self) -> Answer<()> {
        const READ_UP_TO: u64 = 1 << 30;
        let files = &self.manifest.files;
        let fits = |(name, file): (&String, &FileEntry)| {
            self.directory.join(name).metadata().is_ok_and(|found| found.len() == file.bytes)
        };
        if !files.iter().all(fits) || files.values().map(|file| file.bytes).sum::<u64>() <= READ_UP_TO {
            self.verify()?;
        }
        Ok(())
    }

    /// Whether a file is in the manifest, or is what a reader of SQLite leaves beside one that is: an index and an empty log.
    fn owns(&self, name: &str, file: &FileEntry) -> bool {
        let beside = name.strip_suffix("-shm").or(name.strip_suffix("-wal").filter(|_| file.bytes == 0));
        [name].into_iter().chain(beside).any(|name| self.manifest.files.contains_key(name))
    }

    /// Refuses a manifest that was put into the directory of another set.
    pub fn is_itself(&self) -> Answer<()> {
        let named = self.directory.file_name().unwrap_or_default().to_string_lossy();
        // A set that was taken out of the way still is what it says.
        let own = named == self.manifest.set || named.starts_with(&format!("{}.aside-", self.manifest.set));
        if own {
            return Ok(());
        }
        Err(DatabaseCode::BackupMixed.refuse(format!(
            "{} holds the manifest of backup {}",
            self.directory.display(),
            self.manifest.set
        )))
    }

    fn wrong(&self, name: &str, entry: &FileEntry, there: &FileEntry) -> Refusal {
        let here = self.directory.display();
        if let Some(other) = self.neighbour_with(&there.blake3) {
            return DatabaseCode::BackupMixed.refuse(format!("{here}: {name} belongs to backup {other}"));
        }
        if there.bytes < entry.bytes {
            return DatabaseCode::BackupTruncated.refuse(format!(
                "{here}: {name} has {} bytes, the manifest says {}",
                there.bytes, entry.bytes
            ));
        }
        DatabaseCode::BackupAltered.refuse(format!(
            "{here}: {name} was altered: {} bytes, hash {}; the manifest says {} bytes, hash {}",
            there.bytes, there.blake3, entry.bytes, entry.blake3
        ))
    }

    /// The set beside this one that holds such a file.
    fn neighbour_with(&self, file: &Digest) -> Option<String> {
        let sets = BackupSet::all(self.directory.parent()?).ok()?;
        let holds = |set: &&BackupSet| set.manifest.files.values().any(|entry| entry.blake3 == *file);
        sets.iter()
            .filter(|set| set.directory != self.directory)
            .find(holds)
            .map(|set| set.manifest.set.clone())
    }

    /// Every set below a directory whose manifest can be read, by name; drafts and what is no set are left out.
    pub fn all(backups: &Path) -> Answer<Vec<Self>> {
        let entries = match fs::read_dir(backups) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(place("list", backups, &error)),
        };
        let mut paths = Vec::new();
        for entry in entries {
            let path = entry.map_err(|e| place("list", backups, &e))?.path();
            let hidden = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
            if path.is_dir() && !hidden {
                paths.push(path);
            }
        }
        paths.sort();
        Ok(paths.iter().filter_map(|path| BackupSet::open(path).ok().flatten()).collect())
    }

    /// The proof, if it is about this manifest.
    pub fn proof(&self) -> Answer<Option<BackupVerification>> {
        let proof = read::<BackupVerification>(&self.directory.join(PROOF))?.map(|(proof, _digest)| proof);
        Ok(proof.filter(|proof| proof.format == FORMAT && proof.manifest == self.digest))
    }

    /// The proof of this rollout, with what it found.
    pub fn proven_in(&self, rollout: RolloutId) -> Answer<BackupVerification> {
        let proof = self.proof()?.filter(|proof| proof.rollout == rollout && !proof.content.is_empty());
        proof.ok_or_else(|| {
            DatabaseCode::BackupUnproven.refuse(format!(
                "backup {} was not verified in this rollout, so it is not restored",
                self.directory.display()
            ))
        })
    }

    pub fn keep_proof(&self, proof: &BackupVerification) -> Answer<()> {
        write(&self.directory.join(PROOF), proof)
    }
}

/// Takes a set that cannot be used out of the way; it is kept under a name that says when.
pub fn set_aside(directory: &Path, token: Token) -> Answer<PathBuf> {
    let name = directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let aside = directory.with_file_name(format!("{name}.aside-{}-{}", token.generation.0, token.index.0));
    durable::rename(directory, &aside).map_err(|e| place("move aside", directory, &e))?;
    Ok(aside)
}

/// Sizes and hashes of a directory's files, without manifest, proof and [`CARRY`].
fn hash_files(directory: &Path) -> Answer<BTreeMap<String, FileEntry>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).map_err(|e| place("list", directory, &e))? {
        let entry = entry.map_err(|e| place("list", directory, &e))?;
        let Ok(name) = entry.file_name().into_string() else {
            return Err(damaged(directory, "it holds a file whose name is not text"));
        };
        if [MANIFEST, PROOF, CARRY].contains(&name.as_str()) {
            continue;
        }
        let path = entry.path();
        files.insert(name, if path.is_dir() { hash_directory(&path)? } else { hash_file(&path)? });
    }
    Ok(files)
}

fn hash_file(path: &Path) -> Answer<FileEntry> {
    let mut hasher = blake3::Hasher::new();
    let mut file = fs::File::open(path).map_err(|e| place("open", path, &e))?;
    let bytes = io::copy(&mut file, &mut hasher).map_err(|e| place("read", path, &e))?;
    Ok(FileEntry { bytes, blake3: Digest(hasher.finalize().to_hex().to_string()) })
}

/// A dump that is a directory is one entry, over the names and hashes of its files: it has one for each table and large object.
fn hash_directory(directory: &Path) -> Answer<FileEntry> {
    let (mut hasher, mut bytes) = (blake3::Hasher::new(), 0);
    for path in sorted(directory).map_err(|e| place("list", directory, &e))? {
        let file = hash_file(&path)?;
        hasher.update(path.file_name().unwrap_or_default().as_encoded_bytes());
        hasher.update(format!("\0{}\n", file.blake3).as_bytes());
        bytes += file.bytes;
    }
    Ok(FileEntry { bytes, blake3: Digest(hasher.finalize().to_hex().to_string()) })
}

fn sorted(directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect()
}

fn write<T: Serialize>(path: &Path, value: &T) -> Answer<()> {
    let bytes = serde_json::to_vec_pretty(value)
        .map_err(|e| DatabaseCode::BackupPlace.refuse(format!("cannot write {}: {e}", path.display())))?;
    durable::write_private(path, &bytes).map_err(|e| place("write", path, &e))
}

/// There is no size limit: a manifest grows with the database's objects, and is written when users are already out.
fn read<T: DeserializeOwned>(path: &Path) -> Answer<Option<(T, Digest)>> {
    let file = match fs::File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(place("open", path, &error)),
    };
    // Some other file of any size is refused before it is in memory.
    serde_json::from_reader::<_, IgnoredAny>(io::BufReader::new(file)).map_err(|e| damaged(path, e))?;
    let bytes = fs::read(path).map_err(|e| place("read", path, &e))?;
    let value = serde_json::from_slice(&bytes).map_err(|e| damaged(path, e.to_string()))?;
    Ok(Some((value, Digest::of(&bytes))))
}

pub(crate) fn place(act: &str, path: &Path, error: &io::Error) -> Refusal {
    DatabaseCode::BackupPlace.refuse(format!("cannot {act} {}: {error}", path.display()))
}

fn damaged(path: &Path, why: impl std::fmt::Display) -> Refusal {
    DatabaseCode::BackupDamaged.refuse(format!("{}: {why}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_of_any_size_is_read_back_and_a_huge_damaged_one_is_refused() {
        let home = tempfile::tempdir().unwrap();
        let (path, grants) = (home.path().join(MANIFEST), vec!["x".repeat(250); 20_000]);
        write(&path, &grants).unwrap();
        assert!(read::<Vec<String>>(&path).unwrap().is_some_and(|(read, _)| read == grants));
        fs::File::create(&path).unwrap().set_len(1 << 30).unwrap();
        assert_eq!(read::<Vec<String>>(&path).unwrap_err().code, DatabaseCode::BackupDamaged);
    }
}
