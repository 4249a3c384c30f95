//! Saves each file just before the migration changes it, where no trial has said which those are. A rename is only recorded.
//!
//! It runs as a process of its own, which traces the migration and holds the lock of its files until that has ended.

use super::{
    MigrationFiles, SAVED, Scope,
    before::{Addition, Before, JOURNAL},
    scope::is_temporary,
};
use crate::{
    exec::traced::{
        files::{self, FileCall},
        meeting,
    },
    release::{
        Task, fail,
        tree::{Root, Stamp, Writer, name_of},
    },
    spawn::{blocking, proc},
};
use lockkeeper_core::tree::{Content, Name, Tree};
use lockkeeper_platform::fs::{self as platform, OpenOptionsExt as _};
use nix::sys::signal::{SigSet, Signal};
use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Write as _},
    os::{
        fd::{AsFd as _, OwnedFd},
        unix::net::UnixListener,
    },
    path::{Path, PathBuf},
    process::Stdio,
};

/// Bytes that stay free on the agent's disk, which also holds its log.
const RESERVE: u64 = 32 << 20;

/// Starts the watcher of the command that this process is about to become.
pub(in crate::release) fn start(files: &MigrationFiles, watch: &super::FileWatch) -> io::Result<()> {
    let task = Task::Watch(Box::new((files.clone(), watch.clone())), proc::identity(std::process::id())?);
    let argv = task.argv(&std::env::current_exe()?);
    // Not as a child, of which the command knows nothing.
    let mut command = blocking::clean(&crate::release::with(&["setsid", "--fork"], &argv))?;
    command.stdin(OwnedFd::from(meeting::listen(&watch.socket)?)).stdout(Stdio::null()).status().map(drop)
}

/// The watcher itself. `starter` is the process that has started it.
pub(in crate::release) fn run(
    files: &MigrationFiles,
    watch: &super::FileWatch,
    starter: &proc::ProcessIdentity,
) -> io::Result<()> {
    // Whoever ends the migration ends this process too, which has to see it to its end.
    SigSet::from(Signal::SIGTERM).thread_block()?;
    let (_lock, listener) = (files.lock()?, UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?));
    let mut watcher = Watcher::new(files, &watch.scope)?;
    let Some((command, waiting)) = meeting::await_command(&listener, &watch.socket, starter)? else {
        return watcher.end();
    };
    files::attach(command)
        .or_else(|error| fail(format!("the migration's files cannot be watched: ptrace: {error}")))?;
    drop(waiting);
    let followed = files::follow(command, &mut |call| match watcher.prepare(call) {
        Ok(()) => true,
        Err(error) => {
            let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
            let what = if is_full {
                "the migration was killed, because"
            } else {
                "a rollback will be incomplete, because"
            };
            let _nobody_reads = writeln!(
                io::stderr(),
                "lockkeeper: {what} a file that it changes could not be saved: {error}"
            );
            watcher.is_complete &= is_full;
            !is_full
        }
    });
    if watcher.is_complete && followed.is_ok_and(|followed| followed) {
        watcher.append(&Addition::Complete)?;
    }
    watcher.end()
}

struct Watcher<'a> {
    scope: &'a Scope,
    before: Before,
    /// Where each file was that has been recorded without a copy.
    unsaved: BTreeMap<Content, Vec<Name>>,
    saved: Writer,
    journal: File,
    directory: &'a Path,
    /// Whether nothing has been missed so far.
    is_complete: bool,
}

impl<'a> Watcher<'a> {
    fn new(files: &'a MigrationFiles, scope: &'a Scope) -> io::Result<Self> {
        let (directory, before) = (files.directory.as_path(), files.before()?);
        // What an earlier attempt has added stays. Whether this one is seen to its end is open again.
        let is_first = !directory.join(JOURNAL).exists();
        let (is_complete, record) =
            (is_first || before.complete, Before { complete: is_first && before.complete, ..before });
        crate::release::record::write(&directory.join(super::before::BEFORE), &record)?;
        let journal = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(directory.join(JOURNAL))?;
        let (saved, unsaved) = (Writer::at(&directory.join(SAVED))?, BTreeMap::new());
        let mut watcher =
            Self { scope, before: Before::default(), unsaved, saved, journal, directory, is_complete };
        watcher.note_unsaved(&record.found.tree);
        Ok(Self { before: record, ..watcher })
    }

    fn note_unsaved(&mut self, found: &Tree) {
        for (path, entry) in found.iter().filter(|(_, entry)| matches!(entry.content, Content::File(_))) {
            self.unsaved.entry(entry.content.clone()).or_default().push(path.clone());
        }
    }

    fn append(&mut self, addition: &Addition) -> io::Result<()> {
        self.journal.write_all(&postcard::to_vec(addition).map_err(io::Error::other)?)
    }

    fn is_watched(&self, path: &Path) -> bool {
        !is_temporary(path) && !self.scope.is_ignored(path)
    }

    /// Records how a path is, unless that is known.
    fn record(&mut self, path: &Path, whole: bool) -> io::Result<()> {
        let name = name_of(path);
        if self.before.covers(&name) || (!whole && self.before.found.tree.contains_key(&name)) {
            return Ok(());
        }
        // The migration may have renamed any directory since the last call.
        let root = Root::at("/")?;
        let addition = self.before.index(&root, &name, whole)?;
        if let Addition::Found(_, found) = &addition {
            self.note_unsaved(&found.tree);
            super::save_links(&root, &found.tree, &mut self.saved)?;
        }
        self.append(&addition)?;
        self.before.add(addition);
        Ok(())
    }

    /// Records a path, and copies the file that is there now if it is one from before the migration.
    fn save(&mut self, path: &Path) -> io::Result<()> {
        self.record(path, !path.is_dir() || path.is_symlink())?;
        let Some(file) = Root::at("/")?.open(&name_of(path))? else { return Ok(()) };
        let found = file.metadata()?;
        let content = Stamp::lasting(&found).as_content();
        for original in self.unsaved.get(&content).into_iter().flatten() {
            if !self.saved.root.has(original)? {
                if platform::room(self.directory)?.0 < found.len() + RESERVE {
                    let text = format!("{} has no space for {}", self.directory.display(), path.display());
                    return Err(io::Error::new(io::ErrorKind::StorageFull, text));
                }
                self.saved.replace(original, &file)?;
            }
        }
        Ok(())
    }

    fn prepare(&mut self, call: FileCall) -> io::Result<()> {
        let exists = |path: &PathBuf| path.symlink_metadata().is_ok();
        match call {
            FileCall::Write { path, appends }
                if self.scope.may_be_log(&path) && (appends || !exists(&path)) =>
            {
                Ok(())
            }
            FileCall::Create(path) if self.scope.may_be_log(&path) || exists(&path) => Ok(()),
            FileCall::Remove(path) | FileCall::Permissions(path) | FileCall::Rename { from: path, .. }
                if !exists(&path) =>
            {
                Ok(())
            }
            FileCall::Write { path, .. } | FileCall::Create(path) | FileCall::Remove(path)
                if self.is_watched(&path) =>
            {
                self.save(&path)
            }
            FileCall::Permissions(path) if self.is_watched(&path) => self.record(&path, !path.is_dir()),
            FileCall::Rename { from, to } => self.prepare_rename(&from, &to),
            _ => Ok(()),
        }
    }

    fn prepare_rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let is_directory = |path: &Path| path.is_dir() && !path.is_symlink();
        // It will fail, and `mv` will then try a name in that directory.
        if is_directory(to) && !is_directory(from) {
            return Ok(());
        }
        if self.is_watched(from) {
            self.record(from, true)?;
        }
        if self.is_watched(to) {
            // A directory there is empty, or is exchanged.
            self.record(to, true)?;
            return self.save(to);
        }
        if !self.is_watched(from) {
            return Ok(());
        }
        // Nobody will see what becomes of them there.
        let mut leaving = crate::files::tree::walker(from).follow_root_links(false).into_iter();
        leaving.try_for_each(|entry| self.save(entry?.path()))
    }

    fn end(self) -> io::Result<()> {
        platform::sync_all(&self.journal)?;
        platform::sync_directory(self.directory)
    }
}
