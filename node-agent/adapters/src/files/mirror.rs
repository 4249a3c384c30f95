//! An unfinished copy of a tree that is brought up to date pass by pass: while users write to the original, after a restart of the
//! agent, and a last time when nobody writes any more.
//!
//! Each pass writes a seal with the stamps of every file and of its copy. The next one copies only files of which either stamp is
//! another, so it takes hardly longer than listing both trees. All of it lies in one private directory beside the copy's place.

use super::{
    failed, mark,
    seal::{self, CopiedFile, Cursor, Seal, Writer},
    tree::{Content, inside, metadata, walk},
    write::{copy_entry, give_away_directories, lead_to, make_private},
};
use crate::{code::HostCode, trusted};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::plan::trial::size;
use lockkeeper_database::backup::space;
use std::{
    collections::BTreeSet,
    ffi::OsString,
    fmt,
    fs::{self, File, Metadata},
    io,
    path::{Path, PathBuf},
    sync::{
        OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
};
use walkdir::DirEntry;

/// Files that are copied at the same time. Most of a small file's time is waiting for the disk or the file server, and one commit
/// of a file system's journal serves all that wait for it.
const WORKERS: usize = 8;

/// Entries between two writes to the seal: at most so many are copied again after a crash.
const BATCH: usize = 256;

/// Begins the names of the passes' seals.
const SEAL: &str = "seal.";

/// Says who began last. An executor that was cut off from its group hears of no successor, and goes on writing to shared storage.
const OWNER: &str = "owner";

/// Whether anybody writes to the original during a pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Original {
    /// What changes or cannot be copied yet is left for a later pass.
    InUse,
    /// Everything is copied, or the pass fails.
    AtRest,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub copied: u64,
    /// Their size.
    pub bytes: u64,
    /// Files that an earlier pass had copied.
    pub kept: u64,
    /// Entries that were in use.
    pub left: u64,
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "files copied: {} ({}), up to date: {}", self.copied, size(self.bytes), self.kept)?;
        if self.left > 0 {
            write!(f, ", in use: {}", self.left)?;
        }
        Ok(())
    }
}

/// A pass that reached its end.
pub(super) struct Pass {
    pub(super) tally: Tally,
    pub(super) seal: Seal,
    /// Where the seal is.
    pub(super) path: PathBuf,
}

pub(super) struct Mirror<'a> {
    from: &'a Path,
    home: PathBuf,
    /// Set by whoever waits no longer.
    stop: &'a AtomicBool,
    /// Bytes of the files that are being written.
    writing: AtomicU64,
    /// What this one wrote into [`OWNER`] at its first pass.
    claim: OnceLock<String>,
}

/// One entry of the original, with what earlier passes say of it.
struct Job {
    entry: DirEntry,
    earlier: Vec<CopiedFile>,
}

/// An entry that the copy has.
struct Mirrored {
    content: Content,
    original: Metadata,
    /// Of a file.
    copy: Option<Metadata>,
    is_new: bool,
}

impl<'a> Mirror<'a> {
    /// The one for a copy of `from` that will be called `to`.
    pub(super) fn new(from: &'a Path, to: &Path, stop: &'a AtomicBool) -> Self {
        let home = mark::hidden(to, "lockkeeper-copying");
        Self { from, home, stop, writing: AtomicU64::new(0), claim: OnceLock::new() }
    }

    /// The copy itself.
    pub(super) fn files(&self) -> PathBuf {
        self.home.join("files")
    }

    /// Removes the copy, unless another agent has gone on with it since this one did.
    pub(super) fn remove(&self) -> Result<(), Failure> {
        if self.claim.get().is_some() {
            self.still_ours()?;
        }
        remove(&self.home)
    }

    /// Takes the copy over from whoever worked on it, the first time.
    fn take_over(&self) -> Result<(), Failure> {
        if self.claim.get().is_none() {
            lead_to(self.home.parent().unwrap_or(Path::new("/")))?;
            own_directory(&self.home)?;
            let (path, claim) =
                (self.home.join(OWNER), self.claim.get_or_init(|| uuid::Uuid::now_v7().to_string()));
            trusted::write(&path, claim.as_bytes()).map_err(failed("writing", &path))?;
        }
        self.still_ours()
    }

    /// Asked before anything is written or removed.
    fn still_ours(&self) -> Result<(), Failure> {
        if trusted::read_to_string(self.home.join(OWNER)).ok().as_ref() == self.claim.get() {
            return Ok(());
        }
        Err(HostCode::ReleaseOccupied
            .failure(format!("another agent has taken {} over", self.home.display())))
    }

    /// Brings the copy up to date. `noted` is one more seal that may tell of its files, and `now` is [`seal::now`].
    pub(super) fn pass(
        &self,
        original: Original,
        set: &str,
        noted: &Path,
        now: i64,
    ) -> Result<Pass, Failure> {
        self.take_over()?;
        let seals = names(&self.home).map_err(failed("reading", &self.home))?;
        let seals = seals.into_iter().filter(|name| name.to_string_lossy().starts_with(SEAL));
        let seals: Vec<PathBuf> = seals.map(|name| self.home.join(name)).collect();
        let cursors = seals.iter().map(PathBuf::as_path).chain([noted]).map(Cursor::open);
        let mut cursors = cursors.collect::<Result<Vec<_>, _>>()?;
        let path = self.home.join(format!("{SEAL}{}", uuid::Uuid::now_v7()));
        let mut writer = Writer::create(&path, now)?;
        let (mut tally, mut batch) = (Tally::default(), Vec::with_capacity(BATCH));
        self.directory(self.from, &self.files(), Original::AtRest)?;
        for entry in walk(self.from) {
            let entry = match entry {
                Err(error) if original == Original::InUse && error.io_error().is_some_and(is_gone) => {
                    continue;
                }
                entry => entry.map_err(|error| failed("reading", self.from)(error.into()))?,
            };
            if entry.file_type().is_dir() {
                self.directory(entry.path(), &self.place_of(&entry), original)?;
            }
            let earlier = cursors.iter_mut().filter_map(|cursor| cursor.find(inside(self.from, &entry)));
            batch.push(Job { earlier: earlier.collect(), entry });
            if batch.len() == BATCH {
                self.copy_all(&batch, original, &mut writer, &mut tally)?;
                batch.clear();
            }
        }
        self.copy_all(&batch, original, &mut writer, &mut tally)?;
        let seal = writer.finish(self.from, set)?;
        self.still_ours()?;
        for earlier in &seals {
            remove(earlier)?;
        }
        if original == Original::AtRest {
            give_away_directories(self.from, &self.files())?;
        }
        Ok(Pass { tally, seal, path })
    }

    fn place_of(&self, entry: &DirEntry) -> PathBuf {
        self.files().join(inside(self.from, entry))
    }

    /// Makes a directory of the copy, and removes from it what its original has no longer.
    fn directory(&self, from: &Path, copy: &Path, original: Original) -> Result<(), Failure> {
        if !fs::symlink_metadata(copy).is_ok_and(|meta| meta.is_dir()) {
            self.still_ours()?;
            return own_directory(copy);
        }
        let there = names(copy).map_err(failed("reading", copy))?;
        if there.is_empty() {
            return Ok(());
        }
        let wanted = match names(from) {
            Err(error) if original == Original::InUse && is_gone(&error) => BTreeSet::new(),
            wanted => wanted.map_err(failed("reading", from))?,
        };
        there
            .difference(&wanted)
            .try_for_each(|name| self.still_ours().and_then(|()| remove(&copy.join(name))))
    }

    /// Copies a batch side by side, and seals it in its order.
    fn copy_all(
        &self,
        batch: &[Job],
        original: Original,
        writer: &mut Writer,
        tally: &mut Tally,
    ) -> Result<(), Failure> {
        let results: Vec<OnceLock<Result<Option<Mirrored>, Failure>>> =
            batch.iter().map(|_| OnceLock::new()).collect();
        let next = AtomicUsize::new(0);
        let work = || {
            while !self.stop.load(Ordering::Relaxed) {
                let at = next.fetch_add(1, Ordering::Relaxed);
                let (Some(job), Some(result)) = (batch.get(at), results.get(at)) else { break };
                if result.get_or_init(|| self.copy_one(job, original)).is_err() {
                    next.store(batch.len(), Ordering::Relaxed);
                }
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..WORKERS {
                scope.spawn(work);
            }
        });
        for (job, result) in batch.iter().zip(results) {
            let broken_off = || Err(HostCode::Files.failure("the copy was interrupted"));
            let Some(done) = result.into_inner().unwrap_or_else(broken_off)? else {
                tally.left += 1;
                continue;
            };
            writer.add(inside(self.from, &job.entry), &done.content, &done.original, done.copy.as_ref())?;
            match done.copy {
                Some(copy) if done.is_new => {
                    tally.copied += 1;
                    tally.bytes += copy.len();
                }
                Some(_) => tally.kept += 1,
                None => {}
            }
        }
        writer.flush()
    }

    /// None for what is left to a later pass.
    fn copy_one(&self, job: &Job, original: Original) -> Result<Option<Mirrored>, Failure> {
        let begun = seal::now();
        match fresh_metadata(&job.entry).and_then(|before| self.mirror(job, before, original)) {
            Err(failure)
                if original == Original::InUse
                    && is_about_entry(&failure)
                    && is_in_use(&job.entry, begun) =>
            {
                Ok(None)
            }
            mirrored => mirrored.map(Some),
        }
    }

    fn mirror(&self, job: &Job, before: Metadata, original: Original) -> Result<Mirrored, Failure> {
        let (entry, to) = (&job.entry, self.place_of(&job.entry));
        if !entry.file_type().is_file() {
            if !entry.file_type().is_dir() {
                self.still_ours()?;
                remove(&to)?;
                copy_entry(entry, &to)?;
            }
            return Ok(Mirrored { content: Content::of(entry)?, original: before, copy: None, is_new: true });
        }
        if let Ok(copy) = fs::symlink_metadata(&to)
            && let Some(content) = job.earlier.iter().find_map(|earlier| earlier.content(&before, &copy))
        {
            return Ok(Mirrored { content, original: before, copy: Some(copy), is_new: false });
        }
        self.still_ours()?;
        remove(&to)?;
        let writing = self.writing.fetch_add(before.len(), Ordering::Relaxed) + before.len();
        let room = if original == Original::InUse { self.has_room(writing) } else { Ok(()) };
        let copied = room.and_then(|()| copy_entry(entry, &to));
        self.writing.fetch_sub(before.len(), Ordering::Relaxed);
        copied?;
        let content = Content::of(entry)?;
        if content != Content::of_file(&to)? {
            return Err(HostCode::ReleaseDiffers
                .failure(format!("the copy of {} differs from the original", entry.path().display())));
        }
        let copy = fs::symlink_metadata(&to).map_err(failed("inspecting", &to))?;
        Ok(Mirrored { content, original: before, copy: Some(copy), is_new: true })
    }

    /// Users' uploads would fail on a disk that the copy has filled.
    fn has_room(&self, bytes: u64) -> Result<(), Failure> {
        let (free, whole) = space::room(&self.home)?;
        if free >= bytes.saturating_add(space::ROOM_KEPT.min(whole / 10)) {
            return Ok(());
        }
        Err(HostCode::NoRoom.failure(format!(
            "the copy of {} has left only {} free at {}, and is still incomplete",
            self.from.display(),
            size(free),
            self.home.parent().unwrap_or(&self.home).display()
        )))
    }
}

/// A file is opened for it. Until then NFS answers from its cache, and Windows from the directory, what may be a minute old.
fn fresh_metadata(entry: &DirEntry) -> Result<Metadata, Failure> {
    if !entry.file_type().is_file() {
        return metadata(entry);
    }
    trusted::open(entry.path()).and_then(|file| file.metadata()).map_err(failed("opening", entry.path()))
}

/// Whether an entry that could not be copied is the application's doing: it changed or went just now, is a socket, or is locked.
fn is_in_use(entry: &DirEntry, begun: i64) -> bool {
    /// Windows' codes for a file that another process has for itself.
    const LOCKED: [i32; 2] = [32, 33];
    let is_locked = |error: io::Error| error.raw_os_error().is_some_and(|code| LOCKED.contains(&code));
    match fs::symlink_metadata(entry.path()) {
        Err(error) => is_gone(&error),
        Ok(now) if !(now.is_file() || now.is_dir() || now.is_symlink()) => true,
        Ok(now) => {
            !seal::is_settled(&now, begun) || cfg!(windows) && File::open(entry.path()).is_err_and(is_locked)
        }
    }
}

fn is_about_entry(failure: &Failure) -> bool {
    [HostCode::Files, HostCode::ReleaseDiffers].iter().any(|code| failure.code == code.as_str())
}

fn is_gone(error: &io::Error) -> bool {
    use io::ErrorKind::{NotADirectory, NotFound, StaleNetworkFileHandle};
    matches!(error.kind(), NotFound | NotADirectory | StaleNetworkFileHandle)
}

fn names(directory: &Path) -> io::Result<BTreeSet<OsString>> {
    fs::read_dir(trusted::target(directory)?)?.map(|entry| Ok(entry?.file_name())).collect()
}

/// Sees to it that there is a directory at this place, and no link that would lead the copy elsewhere.
fn own_directory(path: &Path) -> Result<(), Failure> {
    match fs::symlink_metadata(path) {
        Ok(meta) if meta.is_dir() => return Ok(()),
        Ok(_) => remove(path)?,
        Err(_) => {}
    }
    make_private(path)
}

fn remove(path: &Path) -> Result<(), Failure> {
    trusted::remove(path).map_err(failed("removing", path))
}

#[cfg(test)]
#[cfg(unix)]
mod tests;
