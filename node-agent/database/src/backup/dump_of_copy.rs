//! The dump that is made of a backup's copy after the outage. It is a backup set of its own, `SET-dump`, because a set never changes
//! once the log has its digest.

use super::{
    manifest::{BackupVerification, DUMP_OF, Manifest},
    set::{BackupSet, Draft, place},
};
use crate::{Answer, shared::durable};
use std::path::PathBuf;

/// In the draft of a dump: why the last attempt failed.
const FAILURE: &str = "failure.txt";

impl BackupSet {
    fn dump_name(&self) -> String {
        format!("{}-dump", self.manifest.set)
    }

    fn dump_directory(&self) -> PathBuf {
        self.directory.with_file_name(self.dump_name())
    }

    /// The name by which the log knows this backup.
    pub fn name_in_log(&self) -> &str {
        self.manifest.make.get(DUMP_OF).unwrap_or(&self.manifest.set)
    }

    /// The verified dump of this set's copy, if there is one.
    pub fn dump(&self) -> Answer<Option<BackupSet>> {
        let Some(dump) = BackupSet::open(&self.dump_directory())? else { return Ok(None) };
        let is_ours = dump.name_in_log() == self.manifest.set && dump.manifest.token == self.manifest.token;
        Ok((is_ours && dump.proof()?.is_some()).then_some(dump))
    }

    /// The directory of a dump that was begun and is not verified, with the reason if that has failed.
    pub fn unfinished_dump(&self) -> Option<(PathBuf, Option<String>)> {
        let directory = Draft::directory_for(&self.dump_directory());
        let failure = std::fs::read_to_string(directory.join(FAILURE)).ok();
        directory.is_dir().then_some((directory, failure))
    }

    /// Begins the dump anew.
    pub(crate) fn begin_dump(&self) -> Answer<Draft> {
        self.remove_dump()?;
        Draft::begin(self.directory.parent().unwrap_or(&self.directory), &self.dump_name())
    }

    /// Makes a set of the draft, which is restored with `make` and was verified as `proof` says.
    pub(crate) fn finish_dump(&self, draft: Draft, make: Make, proof: BackupVerification) -> Answer<()> {
        let (set, files) = (self.dump_name(), Draft::seal_files(&draft.directory)?);
        let mut manifest = Manifest { set, files, make, ..self.manifest.clone() };
        manifest.make.insert(DUMP_OF.to_owned(), self.manifest.set.clone());
        let dump = draft.finish(&manifest)?;
        dump.keep_proof(&BackupVerification { manifest: dump.digest.clone(), ..proof })
    }

    /// Replaces what a failed attempt has written with the reason.
    pub(crate) fn note_failed_dump(&self, why: &str) -> Answer<()> {
        let file = self.begin_dump()?.directory.join(FAILURE);
        durable::write_private(&file, why.as_bytes()).map_err(|error| place("write", &file, &error))
    }

    /// Removes the dump, finished or not.
    pub(crate) fn remove_dump(&self) -> Answer<()> {
        let (dump, draft) = (self.dump_directory(), Draft::directory_for(&self.dump_directory()));
        let remove = || {
            durable::remove_dir_if_there(&draft)?;
            // So that half of it is never taken for the whole.
            if dump.exists() {
                durable::rename(&dump, &draft)?;
            }
            durable::remove_dir_if_there(&draft)
        };
        remove().map_err(|error| place("remove", &dump, &error))
    }
}

/// See [`Manifest::make`].
pub(crate) type Make = std::collections::BTreeMap<String, String>;
