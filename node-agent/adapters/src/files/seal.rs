//! What a tree was at one moment, entry by entry, so that what changed since is found and named.
//!
//! File systems note the moment of every change, and no tool can set it: a file that still has its own is not read again. So
//! comparing takes hardly longer than listing, also for the files of years. There may be many millions of them, so a seal is a
//! file with a line for each, in the order in which they are found again, and is never in memory as a whole.

use super::{
    failed,
    tree::{Content, TreeHasher, entries, inside, metadata},
    write::sync,
};
use crate::{clock, code::HostCode, trusted};
use lockkeeper_agent::host::Failure;
use lockkeeper_platform::fs::{self as platform, MetadataExt as _};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Ordering,
    fs::{File, Metadata},
    io::{self, BufRead, BufReader, BufWriter, Split, Write},
    iter::Peekable,
    path::{Path, PathBuf},
};

/// In seconds. A file that was changed so long ago has another moment after its next change, also where a file system's
/// clock is coarse or not this host's.
const SETTLED: i64 = 60;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Seal {
    /// The backup set that was taken in the same pause.
    pub(super) set: String,
    /// The sealed directory.
    pub(super) root: String,
    /// Its hash, as [`tree_hash`](super::tree::tree_hash) makes it.
    pub(super) tree: String,
    /// When it was begun, in seconds since 1970; 0 in the seals of release 0.1.0.
    #[serde(default)]
    at: i64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    /// Its path below the root.
    name: String,
    content: String,
    /// Size, place and moment of the last change of a file; empty if they prove nothing.
    stamp: String,
    /// Of a file that was copied: the copy's stamp, however young.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    copy: String,
    /// Of the same: what the tree's hash takes of it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    hash: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    Entry(Entry),
    /// The last one, so that a file that was cut short is no seal.
    End(Seal),
}

/// Seals files that nobody writes to any more, and reads every byte of them. The seal is there whole or not at all.
pub(super) fn write(path: &Path, root: &Path, set: &str) -> Result<(), Failure> {
    // Shared storage may have two writers: one that stood still meanwhile, and who took over its step.
    let temporary = PathBuf::from(format!("{}.{}.new", path.display(), uuid::Uuid::now_v7()));
    let written = write_to(&temporary, root, set)
        .and_then(|()| trusted::rename(&temporary, path).map_err(failed("renaming to", path)));
    if written.is_err() {
        let _rest = trusted::remove(&temporary);
    }
    written?;
    sync(path.parent().unwrap_or(Path::new("/")))
}

fn write_to(temporary: &Path, root: &Path, set: &str) -> Result<(), Failure> {
    let mut seal = Writer::create(temporary, now())?;
    for entry in entries(root) {
        let entry = entry?;
        // Before the content: what changes while it is read has another stamp afterwards.
        let meta = metadata(&entry)?;
        seal.add(inside(root, &entry), &Content::of(&entry)?, &meta, None)?;
    }
    seal.finish(root, set).map(drop)
}

/// A seal in the making. Entries are added in the order of a walk.
pub(super) struct Writer {
    path: PathBuf,
    lines: BufWriter<File>,
    hasher: TreeHasher,
    at: i64,
}

impl Writer {
    /// `at` is what [`now`] said before any entry was looked at.
    pub(super) fn create(path: &Path, at: i64) -> Result<Self, Failure> {
        let file = trusted::create(path);
        let lines = BufWriter::new(file.map_err(failed("creating", path))?);
        Ok(Self { path: path.to_owned(), lines, hasher: TreeHasher::new(), at })
    }

    /// `meta` was read before `content`; `copy` is of a file that was found to have the same.
    pub(super) fn add(
        &mut self,
        inside: &Path,
        content: &Content,
        meta: &Metadata,
        copy: Option<&Metadata>,
    ) -> Result<(), Failure> {
        self.hasher.add(inside, content);
        let entry = Entry {
            name: name(inside),
            content: content.digest(),
            stamp: if meta.is_file() && is_settled(meta, self.at) { stamp(meta) } else { String::new() },
            copy: copy.map(stamp).unwrap_or_default(),
            hash: copy.map(|_| content.text()).unwrap_or_default(),
        };
        add(&mut self.lines, &Line::Entry(entry)).map_err(failed("writing", &self.path))
    }

    /// What was added so far outlives this process.
    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        self.lines.flush().map_err(failed("writing", &self.path))
    }

    pub(super) fn finish(mut self, root: &Path, set: &str) -> Result<Seal, Failure> {
        let (root, tree) = (root.display().to_string(), self.hasher.finish());
        let seal = Seal { set: set.to_owned(), root, tree, at: self.at };
        add(&mut self.lines, &Line::End(seal.clone())).map_err(failed("writing", &self.path))?;
        self.flush()?;
        platform::sync_all(self.lines.get_ref()).map_err(failed("syncing", &self.path))?;
        Ok(seal)
    }
}

/// A file that was copied, as a seal has it.
pub(super) struct CopiedFile(Entry);

impl CopiedFile {
    /// What is in both, if neither was touched since.
    pub(super) fn content(&self, original: &Metadata, copy: &Metadata) -> Option<Content> {
        let untouched = self.0.stamp == stamp(original) && self.0.copy == stamp(copy);
        Content::parse(&self.0.hash).filter(|content| untouched && content.digest() == self.0.content)
    }
}

/// Reads a seal beside a walk, also one that was never finished. It ends at the first line that cannot be read.
pub(super) struct Cursor(Peekable<Box<dyn Iterator<Item = Entry>>>);

impl Cursor {
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        let entry = |line: io::Result<Vec<u8>>| match serde_json::from_slice(&line.ok()?).ok()? {
            Line::Entry(entry) => Some(entry),
            Line::End(_) => None,
        };
        let entries: Box<dyn Iterator<Item = Entry>> =
            Box::new(open(path)?.into_iter().flatten().map_while(entry));
        Ok(Self(entries.peekable()))
    }

    /// Goes on to this path.
    pub(super) fn find(&mut self, inside: &Path) -> Option<CopiedFile> {
        let name = name(inside);
        while self.0.next_if(|entry| Path::new(&entry.name) < Path::new(&name)).is_some() {}
        self.0.next_if(|entry| entry.name == name).map(CopiedFile)
    }
}

fn add(lines: &mut impl Write, line: &Line) -> io::Result<()> {
    serde_json::to_writer(&mut *lines, line)?;
    lines.write_all(b"\n")
}

/// What the seal in this file is about; `None` if there is no file. One that is damaged or has an older form fails with
/// [`HostCode::SpoolDamaged`].
pub(super) fn read(path: &Path) -> Result<Option<Seal>, Failure> {
    let Some(lines) = open(path)? else { return Ok(None) };
    let mut last = Vec::new();
    for line in lines {
        last = line.map_err(failed("reading", path))?;
    }
    match parsed(path, &last)? {
        Line::End(seal) => Ok(Some(seal)),
        Line::Entry(_) => Err(HostCode::SpoolDamaged.failure(format!("{} is truncated", path.display()))),
    }
}

/// What is not as it was, by the first such entry; none if all is. `seal` is what [`read`] said of the file.
pub(super) fn difference(path: &Path, seal: &Seal) -> Result<Option<String>, Failure> {
    let untouched = |was: &Entry, meta: &Metadata| was.stamp == stamp(meta);
    first_difference(path, Path::new(&seal.root), untouched)
}

/// The same of the copy that was made with the seal, and is in `directory` now.
pub(super) fn difference_of_copy(
    path: &Path,
    seal: &Seal,
    directory: &Path,
) -> Result<Option<String>, Failure> {
    let untouched = |was: &Entry, meta: &Metadata| was.copy == stamp(meta) && is_settled(meta, seal.at);
    first_difference(path, directory, untouched)
}

fn first_difference(
    path: &Path,
    root: &Path,
    untouched: impl Fn(&Entry, &Metadata) -> bool,
) -> Result<Option<String>, Failure> {
    let mut there = entries(root);
    for line in open(path)?.into_iter().flatten() {
        let line = line.map_err(failed("reading", path))?;
        let Line::Entry(was) = parsed(path, &line)? else { break };
        let gone = || Ok(Some(format!("{}/{} is gone", root.display(), was.name)));
        let Some(entry) = there.next().transpose()? else { return gone() };
        // Both are in the order of a walk, which is that of paths.
        match Path::new(&name(inside(root, &entry))).cmp(Path::new(&was.name)) {
            Ordering::Less => return Ok(Some(format!("{} is new", entry.path().display()))),
            Ordering::Greater => return gone(),
            Ordering::Equal => {}
        }
        if !untouched(&was, &metadata(&entry)?) && was.content != Content::of(&entry)?.digest() {
            return Ok(Some(format!("{} was changed", entry.path().display())));
        }
    }
    Ok(there.next().transpose()?.map(|entry| format!("{} is new", entry.path().display())))
}

fn open(path: &Path) -> Result<Option<Split<BufReader<File>>>, Failure> {
    match trusted::open(path) {
        Ok(file) => Ok(Some(BufReader::new(file).split(b'\n'))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed("opening", path)(error)),
    }
}

fn parsed(path: &Path, line: &[u8]) -> Result<Line, Failure> {
    serde_json::from_slice(line)
        .map_err(|e| HostCode::SpoolDamaged.failure(format!("{} cannot be parsed: {e}", path.display())))
}

/// Seconds since 1970.
pub(super) fn now() -> i64 {
    i64::try_from(clock::wall_ms() / 1000).unwrap_or(i64::MAX)
}

/// Whether its last change was long before `at`.
pub(super) fn is_settled(meta: &Metadata, at: i64) -> bool {
    meta.ctime() < at.saturating_sub(SETTLED)
}

fn stamp(meta: &Metadata) -> String {
    format!("{} {} {}.{:09}", meta.len(), meta.ino(), meta.ctime(), meta.ctime_nsec())
}

/// A path as text; one that is not text is written with escapes.
fn name(path: &Path) -> String {
    path.to_str()
        .map_or_else(|| path.as_os_str().as_encoded_bytes().escape_ascii().to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// A tree, and its seal beside it.
    fn sealed() -> (tempfile::TempDir, PathBuf, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let (root, seal) = (directory.path().join("tree"), directory.path().join("seal"));
        // By their bytes, `lib-b` stands before `lib/app.jar`; in a walk behind it.
        for (file, text) in
            [("lib/app.jar", "one"), ("lib/b.jar", "two"), ("lib-b", ""), ("logs/app.log", "up")]
        {
            fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
            fs::write(root.join(file), text).unwrap();
        }
        write(&seal, &root, "set-1").unwrap();
        (directory, root, seal)
    }

    fn told(seal: &Path) -> String {
        let about = read(seal).unwrap().unwrap();
        difference(seal, &about).unwrap().unwrap_or_default()
    }

    #[test]
    fn each_change_is_named_and_no_change_is_none() {
        let (_directory, root, seal) = sealed();
        let about = read(&seal).unwrap().unwrap();
        assert_eq!(
            (about.set.as_str(), about.tree),
            ("set-1", super::super::tree::tree_hash(&root).unwrap())
        );
        assert_eq!(told(&seal), "");
        fs::write(root.join("lib/app.jar"), "eno").unwrap();
        assert!(told(&seal).ends_with("lib/app.jar was changed"), "{}", told(&seal));
        fs::write(root.join("lib/app.jar"), "one").unwrap();
        assert_eq!(told(&seal), "", "written anew with the same content");
        for new in ["a", "lib/patch.jar", "z"] {
            fs::write(root.join(new), "").unwrap();
            assert!(told(&seal).ends_with(&format!("{new} is new")), "{}", told(&seal));
            fs::remove_file(root.join(new)).unwrap();
        }
        for old in ["lib/b.jar", "logs/app.log"] {
            let text = fs::read(root.join(old)).unwrap();
            fs::remove_file(root.join(old)).unwrap();
            assert!(told(&seal).ends_with(&format!("{old} is gone")), "{}", told(&seal));
            fs::write(root.join(old), text).unwrap();
        }
    }

    #[test]
    fn a_seal_that_was_cut_short_is_none() {
        let (_directory, _, seal) = sealed();
        let whole = fs::read_to_string(&seal).unwrap();
        for (end, _) in whole.match_indices('\n').rev().skip(1) {
            fs::write(&seal, &whole[..=end]).unwrap();
            assert!(read(&seal).unwrap_err().text.contains("is truncated"));
        }
        fs::write(&seal, "").unwrap();
        assert!(read(&seal).is_err());
        fs::remove_file(&seal).unwrap();
        assert_eq!(read(&seal).unwrap(), None);
    }

    #[test]
    fn two_writers_do_not_meet_and_one_that_fails_leaves_nothing() {
        let (directory, root, seal) = sealed();
        for _ in 0..20 {
            std::thread::scope(|scope| {
                let both = [(); 2].map(|()| scope.spawn(|| write(&seal, &root, "set-1")));
                for one in both {
                    one.join().unwrap().unwrap();
                }
            });
            assert_eq!(told(&seal), "");
        }
        assert!(write(&seal, &root.join("gone"), "set-2").is_err());
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2, "the tree and its seal");
    }

    #[test]
    fn a_file_with_its_own_moment_is_not_read_again() {
        let (_directory, root, seal) = sealed();
        let path = root.join("lib/app.jar");
        let mut lines = String::new();
        for line in fs::read_to_string(&seal).unwrap().lines() {
            let mut line: Line = serde_json::from_str(line).unwrap();
            if let Line::Entry(entry) = &mut line
                && entry.name == "lib/app.jar"
            {
                assert_eq!(entry.stamp, "", "too young to prove anything");
                entry.stamp = stamp(&fs::metadata(&path).unwrap());
                "unread".clone_into(&mut entry.content);
            }
            lines += &(serde_json::to_string(&line).unwrap() + "\n");
        }
        fs::write(&seal, lines).unwrap();
        assert_eq!(told(&seal), "");
        fs::write(&path, "longer").unwrap();
        assert!(told(&seal).ends_with("lib/app.jar was changed"));
    }
}
