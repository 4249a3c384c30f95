//! Copying files that belong to a database into a directory of their own, once for all members.
//!
//! The original is only read, so the old release can go back to it. What an earlier rollout copied to the same place is set
//! aside under the name of its backup set; anything else there is not touched. A note beside the directory tells both apart.
//! It also says what the original was, file by file: the old release goes back to that, or not at all.

use super::{
    failed, mark,
    mirror::{Mirror, Original},
    seal,
    tree::tree_hash,
    write::{place, sync},
};
use crate::{code::HostCode, trusted};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::plan::action::CopyFiles;
use std::{
    fs,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError, atomic::AtomicBool},
};

/// One copy at a time in this process: that of a step which was given back may still be at its last files.
static COPYING: Mutex<()> = Mutex::new(());

/// While users work, a pass that copied more files or bytes than this is followed by another for what they changed meanwhile.
const FEW_FILES: u64 = 50_000;
const FEW_BYTES: u64 = 10_000_000_000;

/// Users may write as fast as it is copied.
const PASSES_MAX: usize = 4;

/// What is at the place of the copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Copy {
    /// Nothing, or an empty directory.
    Absent,
    /// The same files, with their tree hash.
    Same(String),
    /// The same files, put there by somebody else: they are taken, with a note.
    Unnoted,
    /// What an earlier rollout copied with this set.
    OfAnotherSet(String),
    /// Something else, in words.
    Different(String),
}

/// Where the seal of the original is kept.
fn note(directory: &Path) -> PathBuf {
    mark::hidden(directory, "lockkeeper-original")
}

/// Looks; of a copy that is there it reads every file that may have changed since it was compared. Blocking.
pub fn look(step: &CopyFiles) -> Result<Copy, Failure> {
    let (from, to) = (Path::new(&step.from), Path::new(&step.to));
    has_original(step)?;
    if !to.exists() || (to.is_dir() && is_empty(to)?) {
        return Ok(Copy::Absent);
    }
    let noted = match seal::read(&note(to)) {
        // It tells nothing, and the mark beside it still names the set.
        Err(unread) if is_damaged(&unread) => None,
        read => read?,
    };
    let of = match &noted {
        Some(seal) => Some(seal.set.clone()),
        None => mark::read(to)?,
    };
    if let Some(other) = of.filter(|set| *set != step.set) {
        return Ok(Copy::OfAnotherSet(other));
    }
    let Some(seal) = noted else {
        let (wanted, found) = (tree_hash(from)?, tree_hash(to)?);
        let told = format!("{} has tree hash {found}, {} has {wanted}", step.to, step.from);
        return Ok(if wanted == found { Copy::Unnoted } else { Copy::Different(told) });
    };
    Ok(seal::difference_of_copy(&note(to), &seal, to)?.map_or(Copy::Same(seal.tree), Copy::Different))
}

pub fn has_original(step: &CopyFiles) -> Result<(), Failure> {
    let from = Path::new(&step.from);
    if from.is_dir() {
        return trusted::target(from).map(drop).map_err(failed("opening", from));
    }
    Err(HostCode::Files.failure(format!("{} is not a directory on this host", step.from)))
}

fn is_empty(directory: &Path) -> Result<bool, Failure> {
    Ok(fs::read_dir(directory).map_err(failed("reading", directory))?.next().is_none())
}

/// Copies what it can while users work, and makes nothing at the copy's place. Blocking, until `stop` is set; may be repeated.
/// Answers what was done, for people.
pub fn copy_ahead(step: &CopyFiles, stop: &AtomicBool) -> Result<String, Failure> {
    let _one_at_a_time = COPYING.lock().unwrap_or_else(PoisonError::into_inner);
    let to = Path::new(&step.to);
    let mirror = Mirror::new(Path::new(&step.from), to, stop);
    let mut told = Vec::new();
    for _ in 0..PASSES_MAX {
        let tally = match mirror.pass(Original::InUse, &step.set, &note(to), seal::now()) {
            Ok(pass) => pass.tally,
            Err(full) if full.code == HostCode::NoRoom.as_str() => {
                mirror.remove()?;
                return Err(Failure { text: format!("{}; it was removed again", full.text), ..full });
            }
            Err(failure) => return Err(failure),
        };
        told.push(tally.to_string());
        if tally.copied <= FEW_FILES && tally.bytes <= FEW_BYTES {
            break;
        }
    }
    Ok(told.join("; then "))
}

/// Copies what is not copied yet, and gives the copy its name. Blocking, until `stop` is set; may be repeated. Answers what was
/// done and what was set aside, for people.
pub fn copy(step: &CopyFiles, stop: &AtomicBool) -> Result<String, Failure> {
    let _one_at_a_time = COPYING.lock().unwrap_or_else(PoisonError::into_inner);
    let to = Path::new(&step.to);
    let mirror = Mirror::new(Path::new(&step.from), to, stop);
    let aside = match look(step)? {
        Copy::Same(_) => return Ok(String::new()),
        Copy::Different(found) => {
            return Err(HostCode::ReleaseOccupied.failure(format!("{found}; it was left unmodified")));
        }
        Copy::OfAnotherSet(set) => {
            // The name comes from a note that the application's account may have written.
            let kept = PathBuf::from(format!("{}.{}", step.to, set.replace(['/', '\\'], "-")));
            place(to, &kept)?;
            mark::follow(to, &kept)?;
            format!("; the files copied with backup {set} are kept as {}", kept.display())
        }
        Copy::Unnoted => {
            seal::write(&note(to), Path::new(&step.from), &step.set)?;
            mirror.remove()?;
            return Ok(format!("{} already existed", step.to));
        }
        Copy::Absent => String::new(),
    };
    // Where release 0.1.0 began a copy.
    let begun = mark::hidden(to, "lockkeeper-set.copying");
    trusted::remove(&begun).map_err(failed("removing the leftover", &begun))?;
    let pass = mirror.pass(Original::AtRest, &step.set, &note(to), seal::now())?;
    if let Some(changed) = seal::difference(&pass.path, &pass.seal)? {
        return Err(differs(
            step,
            &format!("{changed} while it was copied, so a process still writes there"),
        ));
    }
    let parent = to.parent().unwrap_or(Path::new("/"));
    trusted::rename(&pass.path, &note(to)).map_err(failed("renaming to", &note(to)))?;
    sync(parent)?;
    mark::write(to, &mirror.files(), &step.set)?;
    place(&mirror.files(), to)?;
    sync(parent)?;
    mirror.remove()?;
    Ok(format!("{}{aside}", pass.tally))
}

/// Refuses unless the files that were copied to `to` with this set, and had this tree hash, are still what they were. A person
/// may say that the difference does not matter. Blocking.
pub fn prove_original(to: &Path, set: &str, tree: &str) -> Result<(), Failure> {
    let path = note(to);
    let accepted = PathBuf::from(format!("{}.{set}.accepted", path.display()));
    if accepted.exists() {
        return Ok(());
    }
    // Files that cannot be read at the moment are not offered for acceptance.
    let found = match seal::read(&path) {
        Ok(Some(seal)) if seal.set == set && seal.tree == tree => match seal::difference(&path, &seal) {
            Ok(None) => return Ok(()),
            Ok(Some(difference)) => difference,
            Err(unread) if is_damaged(&unread) => unread.text,
            Err(unread) => return Err(unread),
        },
        Ok(Some(seal)) => format!("{} lists the files of backup {}, not of {set}", path.display(), seal.set),
        Ok(None) => format!("their checksum list {} is missing", path.display()),
        Err(unread) if is_damaged(&unread) => unread.text,
        Err(unread) => return Err(unread),
    };
    Err(HostCode::OldChanged.failure(format!(
        "the files of backup {set} may have changed since it was taken: {found}. Restore the original \
         ({} may have it), or accept the files as they are: touch {}",
        to.display(),
        accepted.display()
    )))
}

/// Whether a note was read, and says nothing.
fn is_damaged(unread: &Failure) -> bool {
    unread.code == HostCode::SpoolDamaged.as_str()
}

pub fn differs(step: &CopyFiles, found: &str) -> Failure {
    HostCode::ReleaseDiffers.failure(format!("{} is not a copy of {}: {found}", step.to, step.from))
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_core::ids::DatabaseName;

    fn step(root: &Path, set: &str) -> CopyFiles {
        CopyFiles {
            database: DatabaseName::new("main").unwrap(),
            set: set.into(),
            from: root.join("1/content").display().to_string(),
            to: root.join("2/content").display().to_string(),
            ahead: false,
        }
    }

    fn copy(step: &CopyFiles) -> Result<String, Failure> {
        super::copy(step, &AtomicBool::new(false))
    }

    #[test]
    fn files_are_copied_once_and_the_originals_stay() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("1/content/2026/12")).unwrap();
        let original = root.path().join("1/content/2026/12/a.bin");
        fs::write(&original, "one").unwrap();
        let first = step(root.path(), "lk-main-1");
        assert_eq!(look(&first).unwrap(), Copy::Absent);
        assert_eq!(copy(&first).unwrap(), "files copied: 1 (1 MB), up to date: 0");
        assert!(matches!(look(&first).unwrap(), Copy::Same(_)));
        // The new release has written since: a repetition does not take that for its copy.
        let copied = root.path().join("2/content/2026/12/a.bin");
        fs::write(&copied, "two").unwrap();
        assert!(matches!(look(&first).unwrap(), Copy::Different(_)));
        assert_eq!(copy(&first).unwrap_err().code, "LK5302");
        assert_eq!(fs::read_to_string(&original).unwrap(), "one");
        // The next rollout has a set of its own.
        let next = step(root.path(), "lk-main-2");
        assert_eq!(look(&next).unwrap(), Copy::OfAnotherSet("lk-main-1".into()));
        let told = copy(&next).unwrap();
        assert!(told.contains("2/content.lk-main-1"), "{told}");
        assert_eq!(fs::read_to_string(&copied).unwrap(), "one");
        let kept = root.path().join("2/content.lk-main-1/2026/12/a.bin");
        assert_eq!(fs::read_to_string(kept).unwrap(), "two");
    }

    #[test]
    fn the_originals_are_proven_or_a_person_accepts_them() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("1/content")).unwrap();
        let original = root.path().join("1/content/a.bin");
        fs::write(&original, "one").unwrap();
        // Put there by hand before: taken, and noted like a copy of our own.
        fs::create_dir_all(root.path().join("2/content")).unwrap();
        fs::write(root.path().join("2/content/a.bin"), "one").unwrap();
        let step = step(root.path(), "lk-main-1");
        assert_eq!(look(&step).unwrap(), Copy::Unnoted);
        copy(&step).unwrap();
        let Copy::Same(tree) = look(&step).unwrap() else { panic!("it was taken") };
        let to = Path::new(&step.to);
        prove_original(to, "lk-main-1", &tree).unwrap();
        // Parts of two sets are none.
        assert_eq!(prove_original(to, "lk-main-2", &tree).unwrap_err().code, "LK5306");
        fs::write(&original, "two").unwrap();
        let refused = prove_original(to, "lk-main-1", &tree).unwrap_err();
        assert!(refused.code == "LK5306" && refused.text.contains("a.bin was changed"), "{refused}");
        let (_, accepted) = refused.text.split_once("touch ").unwrap();
        fs::write(accepted, "").unwrap();
        prove_original(to, "lk-main-1", &tree).unwrap();
        assert_eq!(prove_original(to, "lk-main-2", &tree).unwrap_err().code, "LK5306", "this set alone");
    }

    /// Damaged, or written by an earlier release: a restore names the way out, and the next rollout copies as ever.
    #[test]
    fn a_note_that_does_not_read_back_is_in_nobodys_way() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("1/content")).unwrap();
        fs::write(root.path().join("1/content/a.bin"), "one").unwrap();
        let first = step(root.path(), "lk-main-1");
        copy(&first).unwrap();
        let Copy::Same(tree) = look(&first).unwrap() else { panic!("it was copied") };
        let to = Path::new(&first.to);
        fs::write(note(to), b"{\xff").unwrap();
        let refused = prove_original(to, "lk-main-1", &tree).unwrap_err();
        assert!(refused.code == "LK5306" && refused.text.contains("touch "), "{refused}");
        assert_eq!(look(&first).unwrap(), Copy::Unnoted);
        let told = copy(&step(root.path(), "lk-main-2")).unwrap();
        assert!(told.contains("2/content.lk-main-1"), "{told}");
    }

    #[test]
    fn what_somebody_else_put_there_is_not_touched() {
        let root = tempfile::tempdir().unwrap();
        for directory in ["1/content", "2/content"] {
            fs::create_dir_all(root.path().join(directory)).unwrap();
        }
        let theirs = root.path().join("2/content/theirs");
        fs::write(&theirs, "").unwrap();
        let step = step(root.path(), "lk-main-1");
        assert!(matches!(look(&step).unwrap(), Copy::Different(_)));
        assert!(copy(&step).is_err() && theirs.exists());
    }
}
