//! Applies a merged change to a live tree by renaming, so that the power may fail at any moment.
//!
//! All old files are taken out before the first new one is put in, so two versions never mix. The journal's name says which half
//! is under way. After a crash, the first half is taken back and the second is finished; both only put files in.

use super::{Root, Writer};
use crate::{
    release::{fail, record},
    trusted,
};
use lockkeeper_core::tree::{Merged, TreeChange, content, inverse, name::listed};
use serde::{Deserialize, Serialize};
use std::{
    io,
    path::{Path, PathBuf},
};

const TAKING_OUT: &str = ".taking-out";
const PUTTING_IN: &str = ".putting-in";

/// The journal's last name, beside the files that were taken out.
const DONE: &str = "exchange";

/// One exchange, and its journal. There, paths below the journal's directory are relative to it.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::release) struct Exchange {
    pub live: PathBuf,
    /// Has the new files, at their paths.
    pub incoming: PathBuf,
    /// Gets the old ones.
    pub outgoing: PathBuf,
    /// Gets a copy of the site's side of each conflict.
    pub aside: PathBuf,
    pub merged: Merged,
}

impl Exchange {
    fn with_paths(mut self, change: impl Fn(&Path) -> PathBuf) -> Self {
        for path in [&mut self.incoming, &mut self.outgoing, &mut self.aside] {
            *path = change(path);
        }
        self
    }

    fn read(journals: &Path, name: &str) -> io::Result<Option<Self>> {
        Ok(record::read::<Self>(&journals.join(name))?
            .map(|found| found.with_paths(|path| journals.join(path))))
    }

    /// The finished exchange that filled a directory.
    pub(in crate::release) fn finished(outgoing: &Path) -> io::Result<Option<Self>> {
        record::read(&outgoing.with_file_name(DONE))
    }

    pub(in crate::release) fn has_finished(outgoing: &Path) -> bool {
        outgoing.with_file_name(DONE).exists()
    }

    /// Whether one with its journal in this directory is under way, or was interrupted.
    pub(in crate::release) fn is_unfinished(journals: &Path) -> bool {
        [TAKING_OUT, PUTTING_IN].iter().any(|name| journals.join(name).exists())
    }

    /// Fails unless a directory has every file that a change puts in.
    pub(in crate::release) fn check(change: &TreeChange, incoming: &Path) -> io::Result<()> {
        let incoming = Root::at(incoming)?;
        for (path, _) in change.iter().filter(|(_, edit)| edit.incoming().is_some()) {
            if !incoming.has(path)? {
                return fail(format!("{} is missing", incoming.show(path)));
            }
        }
        Ok(())
    }

    /// Returns what people should know.
    pub(in crate::release) fn run(self, journals: &Path) -> io::Result<Option<String>> {
        Self::check(&self.merged.change, &self.incoming)?;
        let journal = self.with_paths(|path| path.strip_prefix(journals).unwrap_or(path).to_owned());
        record::write(&journals.join(TAKING_OUT), &journal)?;
        let exchange = journal.with_paths(|path| journals.join(path));
        if let Err(error) = exchange.take_out() {
            return Self::recover(journals).and(Err(error));
        }
        record::rename(&journals.join(TAKING_OUT), &journals.join(PUTTING_IN))?;
        exchange.finish(journals)
    }

    /// Leaves the tree of an interrupted exchange wholly old or wholly new.
    pub(in crate::release) fn recover(journals: &Path) -> io::Result<Option<String>> {
        if let Some(exchange) = Self::read(journals, TAKING_OUT)? {
            let mut back = inverse(exchange.merged.change.clone());
            // The first half changes no permissions.
            back.values_mut().filter(|edit| !edit.replaces()).for_each(|edit| edit.old.clone_from(&edit.new));
            let in_the_way = exchange.put_in(&back, &exchange.outgoing)?;
            crate::release::remove(&exchange.outgoing)?;
            std::fs::remove_file(journals.join(TAKING_OUT))?;
            lockkeeper_platform::fs::sync_directory(journals)?;
            return Ok(exchange.note(&in_the_way));
        }
        Self::read(journals, PUTTING_IN)?.map_or(Ok(None), |exchange| exchange.finish(journals))
    }

    fn take_out(&self) -> io::Result<()> {
        let (mut live, mut outgoing) = (Writer::at(&self.live)?, Writer::at(&self.outgoing)?);
        for path in &self.merged.conflicts {
            if let Some(file) = live.root.open(path)?
                && !file.metadata()?.is_dir()
            {
                Writer::at(&self.aside)?.replace(path, &file)?;
            }
        }
        for (path, edit) in self.merged.change.iter().rev().filter(|(_, edit)| edit.replaces()) {
            match &edit.old {
                Some(old) if old.is_directory() => live.remove_if_empty(path)?,
                Some(_) => outgoing.take(path, &mut live)?,
                None => {}
            }
        }
        outgoing.flush().and_then(|()| live.flush())
    }

    fn finish(&self, journals: &Path) -> io::Result<Option<String>> {
        let mut conflicts = Root::at(&self.live)?.show_all(&self.merged.conflicts);
        conflicts.extend(self.put_in(&self.merged.change, &self.incoming)?);
        record::rename(&journals.join(PUTTING_IN), &self.outgoing.with_file_name(DONE))?;
        Ok(self.note(&conflicts))
    }

    /// Moves in what `source` still has of a change. Returns the paths at which something new was in the way.
    fn put_in(&self, change: &TreeChange, source: &Path) -> io::Result<Vec<String>> {
        let (mut live, mut source, mut in_the_way) =
            (Writer::at(&self.live)?, Writer::at(source)?, Vec::new());
        let mut aside = self.aside.clone();
        while aside.symlink_metadata().is_ok() {
            aside.as_mut_os_string().push("+");
        }
        for (path, edit) in change {
            let Some(new) = &edit.new else { continue };
            let is_missing = if new.is_directory() {
                !live.root.is_directory(path)?
            } else {
                edit.replaces() && source.root.has(path)?
            };
            if is_missing
                && content(live.root.entry(path)?.as_ref()).is_some_and(|found| *found != new.content)
            {
                let mut aside = Writer::at(&aside)?;
                aside.take(path, &mut live).and_then(|()| aside.flush())?;
                in_the_way.push(live.root.show(path));
            }
            if is_missing && new.is_directory() {
                live.make_directory(path)?;
            } else if is_missing {
                source.give_permissions(path, new)?;
                live.take(path, &mut source)?;
            }
            if is_missing || (edit.old != edit.new && edit.incoming().is_none()) {
                live.give_permissions(path, new)?;
            }
            if new.is_directory() {
                live.flush_too(path);
            }
        }
        live.flush().and_then(|()| source.flush())?;
        Ok(in_the_way)
    }

    fn note(&self, conflicts: &[String]) -> Option<String> {
        let kept = if self.aside.exists() {
            format!("; the site's versions are in {}", trusted::shown(&self.aside).display())
        } else {
            String::new()
        };
        (!conflicts.is_empty())
            .then(|| format!("changes of the site were replaced: {}{kept}", listed(conflicts)))
    }
}
