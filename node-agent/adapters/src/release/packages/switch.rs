//! Carries a transaction out, or undoes it.
//!
//! Each switch saves files and its journal, marks the store as unfinished, changes the host, syncs, and removes the mark.
//! While the mark is there, the journal says what the host was like, and all packages are installed again.

use super::{
    Packaged,
    manager::{Installation, Marks},
    note, read_record,
    restore::{self, Restoration},
    shared_mounts,
    skipped::{HostFiles, is_migration},
    snapshot::{self, Copies, Snapshot},
    transaction::{Package, Side, Transaction},
    write_record,
};
use crate::{
    exec::traced,
    release::{remove, stored, with},
    spawn::blocking::run,
};
use lockkeeper_core::{step::release::Release, version::Version};
use lockkeeper_platform::fs::sync_directory;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

const JOURNAL: &str = "journal.json";
/// Offline, `systemctl` ignores starts and stops, whoever calls it.
const WITHOUT_STARTS: [&str; 3] = ["env", "SYSTEMD_OFFLINE=1", "DEBIAN_FRONTEND=noninteractive"];

#[derive(Serialize, Deserialize)]
pub(super) struct Journal {
    pub transaction: Transaction,
    /// Whether the host's state before the upgrade is in here.
    has_begun: bool,
    marks: Marks,
    /// Configuration files of both releases, the manager's leftovers beside them, and `patched`.
    before: Snapshot,
    /// Edited files that are not configuration.
    patched: BTreeSet<String>,
    /// How the upgrade left those files, once it has finished.
    after: Option<Snapshot>,
    rollback: Option<Rollback>,
}

/// A rollback that has begun.
#[derive(Clone, Serialize, Deserialize)]
struct Rollback {
    found: Snapshot,
    target: Snapshot,
    marks: Marks,
}

impl Journal {
    fn new(transaction: Transaction) -> Self {
        let (marks, before, patched) = Default::default();
        Self { transaction, has_begun: false, marks, before, patched, after: None, rollback: None }
    }
}

impl Packaged<'_> {
    fn undo_directory(&self, version: &Version) -> PathBuf {
        stored(self.release, version).join("undo")
    }

    fn journal(&self, from: &Version, to: &Version) -> io::Result<Option<Journal>> {
        let found: Option<Journal> = read_record(&self.undo_directory(to).join(JOURNAL))?;
        Ok(found.filter(|journal| journal.transaction.from == from.as_str()))
    }

    fn forget(&self, version: &Version) -> io::Result<()> {
        // The journal goes first, because it refers to the copies.
        remove(&self.undo_directory(version).join(JOURNAL))?;
        remove(&self.undo_directory(version))
    }

    /// Going back to the earlier release undoes the last switch, unless other packages have now been staged for it.
    pub(super) fn forget_superseded(&self, staged: &Transaction) -> io::Result<()> {
        let Some(journal) = self.journal(&self.release.version, &self.release.replaces)? else {
            return Ok(());
        };
        let hash = |of: &Transaction, name, side| {
            of.changes.get(name)?.side(side).and_then(|found: &Package| found.sha256.clone())
        };
        if self
            .spec
            .names
            .iter()
            .all(|name| hash(&journal.transaction, name, Side::Old) == hash(staged, name, Side::New))
        {
            return Ok(());
        }
        self.forget(&self.release.replaces)
    }

    /// The transaction that leads to the release, and which of its ends that is.
    pub(super) fn pending(&self) -> io::Result<(Journal, Side)> {
        let (Release { version, replaces, .. }, is_resumed) = (self.release, self.unfinished().exists());
        let back = self.journal(version, replaces);
        let resumed = match is_resumed.then(|| self.journal(replaces, version)).transpose() {
            // In a rollback, that is the journal of the upgrade that once brought the old version.
            Err(_) if matches!(back, Ok(Some(_))) => None,
            found => found?.flatten(),
        };
        Ok(if let Some(journal) = resumed {
            (journal, Side::New)
        } else if let Some(mut journal) = back? {
            journal.rollback.take_if(|_| !is_resumed);
            (journal, Side::Old)
        } else if let Some(staged) = self.staged(replaces, version)? {
            (Journal::new(staged.remaining(&self.spec.names, &self.manager.installed()?)), Side::New)
        } else if let Some(staged) = self.staged(version, replaces)? {
            // Somebody has upgraded by hand.
            (Journal::new(staged), Side::Old)
        } else {
            (Journal::new(self.unrecorded()?), Side::New)
        })
    }

    /// The files edited by the site that the switch would replace. Changes nothing.
    pub(super) fn conflicts(&self) -> io::Result<Vec<String>> {
        let (journal, side) = self.pending()?;
        let edited = self.manager.edited(&self.present(&journal)?)?;
        Ok(self.displaced(&journal, side, &edited)?.into_iter().collect())
    }

    /// The transaction's packages that are on the host now.
    fn present(&self, journal: &Journal) -> io::Result<Vec<String>> {
        Ok(self
            .manager
            .installed()?
            .into_keys()
            .filter(|name| journal.transaction.changes.contains_key(name))
            .collect())
    }

    fn displaced(
        &self,
        journal: &Journal,
        side: Side,
        edited: &BTreeSet<String>,
    ) -> io::Result<BTreeSet<String>> {
        let mut displaced = if let Some(begun) = &journal.rollback {
            let now = snapshot::observe(edited)?;
            let is_new = |path: &&String| {
                [&begun.found, &begun.target].iter().all(|known| known.get(*path) != now.get(*path))
            };
            edited.iter().filter(is_new).cloned().collect()
        } else if side == Side::Old && journal.has_begun {
            restoration(journal, edited)?.displaced
        } else {
            let files = journal.transaction.target(side, self.store()).files();
            self.manager.replaced(&self.present(journal)?, &files, edited)?
        };
        displaced.retain(|path| !matches!(snapshot::fingerprint(Path::new(path)), Ok(None)));
        Ok(displaced)
    }

    fn affected_files(&self, journal: &Journal, side: Side) -> io::Result<Vec<String>> {
        let (present, incoming) =
            (self.present(journal)?, journal.transaction.target(side, self.store()).files());
        let installed = present.iter().flat_map(|name| self.manager.files(name));
        Ok(installed.chain(incoming.iter().flat_map(|file| self.manager.files_in(file))).collect())
    }

    pub(super) fn carry_out(&self) -> io::Result<()> {
        let (mut journal, side) = self.pending()?;
        let _locks = shared_mounts::lock(&self.affected_files(&journal, side)?)?;
        let edited = self.manager.edited(&self.present(&journal)?)?;
        let Release { version, replaces, .. } = self.release;
        for path in self.displaced(&journal, side, &edited)? {
            let copy = snapshot::set_aside(
                &path,
                &self.store().join(crate::release::store::SITE_FILES).join(replaces.as_str()),
            )?;
            note(&format!(
                "{path} was edited here, and the switch to {version} replaces it; the edited file is kept as {}",
                copy.display()
            ));
        }
        match side {
            Side::New => self.upgrade(&mut journal, &edited)?,
            Side::Old => self.roll_back(&mut journal, &edited)?,
        }
        remove(&self.unfinished())?;
        sync_directory(self.store())?;
        if side == Side::Old { self.forget(replaces) } else { Ok(()) }
    }

    fn upgrade(&self, journal: &mut Journal, edited: &BTreeSet<String>) -> io::Result<()> {
        let copies = Copies(self.undo_directory(&self.release.version));
        if !journal.has_begun {
            self.forget(&self.release.version)?;
            self.record_host(journal, edited)?;
            copies.save(&journal.before)?;
        }
        let mut restored = journal.rollback.as_ref().map(|begun| begun.found.clone()).unwrap_or_default();
        if journal.after.is_none() {
            // Neither switch has finished, so the manager still has to do its work on these files.
            copies.restore(&std::mem::take(&mut restored), |path| has_directory(path))?;
            journal.rollback = None;
        }
        // What has changed since an interrupted attempt may be the site's work, so it is not recorded as the upgrade's.
        let mut unchanged = snapshot::observe(journal.before.keys())?;
        unchanged.retain(|path, now| journal.before.get(path) == Some(now));
        self.install(journal, Side::New, &copies, &restored)?;
        if journal.after.is_none() {
            journal.after = Some(snapshot::observe(unchanged.keys())?);
        }
        journal.rollback = None;
        write_record(&copies.0.join(JOURNAL), journal)
    }

    fn record_host(&self, journal: &mut Journal, edited: &BTreeSet<String>) -> io::Result<()> {
        let mut paths = self.manager.configuration(&self.present(journal)?)?;
        journal.patched = edited - &paths;
        journal.marks = self.manager.marks(&journal.transaction.names())?;
        let mut of_added = BTreeSet::new();
        for (name, change) in &journal.transaction.changes {
            let Some(new) = &change.new else { continue };
            let shipped = self.manager.configuration_in(&self.store().join(&new.file).to_string_lossy())?;
            if change.old.is_none() {
                journal.marks.automatic.insert(name.clone());
                of_added.extend(&shipped - &paths);
            }
            paths.extend(shipped);
        }
        // dpkg writes through a link.
        let links = paths.iter().map(Path::new).filter(|path| path.is_symlink());
        let linked: Vec<String> = links
            .filter_map(|link| Some(crate::trusted::resolve(link).ok()?.display().to_string()))
            .collect();
        paths.extend(linked);
        let leftovers: Vec<String> = paths
            .iter()
            .flat_map(|path| self.manager.leftovers().iter().map(move |end| format!("{path}{end}")))
            .collect();
        journal.before = snapshot::observe(paths.iter().chain(&leftovers).chain(edited))?;
        // An added package takes its configuration with it, or has to stay and needs it.
        journal.before.retain(|path, found| found.is_some() || !of_added.contains(path));
        journal.has_begun = true;
        Ok(())
    }

    fn roll_back(&self, journal: &mut Journal, edited: &BTreeSet<String>) -> io::Result<()> {
        let copies = Copies(self.undo_directory(&self.release.replaces));
        let begun = match journal.rollback.take() {
            Some(begun) => begun,
            None => {
                let found = snapshot::observe(
                    journal.before.keys().filter(|path| !journal.patched.contains(*path)).chain(edited),
                )?;
                copies.save(&snapshot::observe(found.keys().chain(&journal.patched))?)?;
                Rollback {
                    found,
                    target: restoration(journal, edited)?.target,
                    marks: self.marks_for_rollback(journal)?,
                }
            }
        };
        journal.rollback = Some(begun.clone());
        self.install(journal, Side::Old, &copies, &begun.target)
    }

    /// The present marks, and the earlier ones of packages that return.
    fn marks_for_rollback(&self, journal: &Journal) -> io::Result<Marks> {
        if journal.has_begun && self.unfinished().exists() {
            return Ok(journal.marks.clone());
        }
        let mut marks = self.manager.marks(&journal.transaction.names())?;
        let returning = journal.transaction.target(Side::New, self.store()).remove;
        marks.automatic.extend(returning.into_iter().filter(|name| journal.marks.automatic.contains(name)));
        marks.residual.clone_from(&journal.marks.residual);
        Ok(marks)
    }

    /// Brings the packages to one end of the transaction, and the files of `restored` to that state.
    fn install(&self, journal: &Journal, side: Side, copies: &Copies, restored: &Snapshot) -> io::Result<()> {
        let (is_resumed, is_rollback) = (self.unfinished().exists(), side == Side::Old);
        write_record(&copies.0.join(JOURNAL), journal)?;
        fs::write(self.unfinished(), "")?;
        sync_directory(self.store())?;
        // Scripts read the configuration, so it returns before they run. dpkg also forgets a conffile only if that is gone.
        let is_early = |path: &String| !journal.patched.contains(path) && has_directory(path);
        copies.restore(restored, is_early)?;
        let migration = &self.spec.migration;
        let skips = |call: &traced::Call| {
            if super::rpm::is_scriptlet(call) {
                // rpm has put its defaults in place again.
                copies.restore(restored, |path| is_early(path) && restored[path].is_some())?;
            }
            let is_skipped = is_migration(migration, call, &HostFiles);
            if is_skipped {
                let _nobody_listens = writeln!(
                    io::stderr(),
                    "lockkeeper: skipped the migration in a package script; it is a step of its own"
                );
            }
            Ok(is_skipped)
        };
        let is_traced = !migration.is_empty() || traced::check().is_ok();
        let transaction = &journal.transaction;
        let how = Installation {
            is_rollback,
            is_resumed,
            order: &transaction.order,
            marks: journal.rollback.as_ref().map_or(&journal.marks, |begun| &begun.marks),
            outgoing: &transaction
                .target(if is_rollback { Side::New } else { Side::Old }, self.store())
                .files(),
            log: &copies.0.join("messages").display().to_string(),
            run: &|command| {
                let command = [&WITHOUT_STARTS, command].concat();
                if is_traced { traced::run(&command, &skips) } else { run(&command) }
            },
        };
        self.manager.apply(&transaction.target(side, self.store()), &how)?;
        copies.restore(restored, |_| true)?;
        sync_host()
    }
}

fn restoration(journal: &Journal, edited: &BTreeSet<String>) -> io::Result<Restoration> {
    let now = snapshot::observe(journal.before.keys().chain(edited))?;
    Ok(restore::plan(&journal.before, journal.after.as_ref().unwrap_or(&Snapshot::new()), &now, edited))
}

/// A missing directory is left to its package, which knows its owner and mode.
fn has_directory(path: &str) -> bool {
    Path::new(path).parent().is_some_and(Path::is_dir)
}

/// Neither rpm nor scripts sync what they write. A plain `sync` would also wait for every share and backup disk.
fn sync_host() -> io::Result<()> {
    let places =
        ["/", "/etc", "/opt", "/srv", "/usr", "/usr/local", "/var", "/var/lib", "/var/opt", "/var/www"];
    let places: Vec<String> =
        places.into_iter().filter(|place| Path::new(place).is_dir()).map(String::from).collect();
    run(&with(&["sync", "--file-system"], &places))
}
