//! The copy on which a trial rehearses the rollback.

use super::{Copy, hand_over};
use crate::{
    Answer, MigrationRecord, TrialCopy as _,
    acts::Carrier as _,
    carry::Writer,
    engines::postgres::{
        carry::writer::TableWriter,
        restore::{Source, drop_database, settle},
        sequences,
        session::Purpose,
    },
    trial::random,
};
use lockkeeper_core::plan::trial::KeptWrites;
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

/// A trial's dump, with what a dump leaves out.
#[derive(Clone)]
pub(super) struct Dump {
    pub file: PathBuf,
    make: BTreeMap<String, String>,
    properties: Vec<String>,
}

impl Dump {
    pub fn new(file: PathBuf, (make, properties): (BTreeMap<String, String>, Vec<String>)) -> Self {
        Self { file, make, properties }
    }

    pub fn source(&self) -> Source<'_> {
        Source { dump: &self.file, make: &self.make, properties: &self.properties }
    }
}

impl Copy {
    pub(super) async fn restore_again(&self, record: Option<&MigrationRecord>) -> Answer<(Self, KeptWrites)> {
        let (adapter, server, id) = (&self.adapter, self.locks.copies(), random(6));
        let found = adapter.find_to_try(Purpose::Restore).await?;
        if record.is_some() {
            adapter.may_carry(&found).await?;
        }
        let (name, (instance, login), source) =
            (format!("lk_trial_{id}"), found.copies(), self.dump.source());
        adapter.restore_as(server, instance, login, source, &name, &adapter.mark_beside(&found)).await?;
        settle(server, login, source, &name).await?;
        let relay = Arc::new(adapter.hand_over(&found, &self.locks, &name, &id).await?.0);
        let restored = Self { relay, others: Vec::new(), owner: hand_over::stand_in(&id), ..self.clone() };

        let kept = match record {
            Some(record) => {
                let writer = async {
                    let writer = TableWriter::begin(restored.session(Purpose::Restore).await?).await?;
                    Answer::<Box<dyn Writer>>::Ok(Box::new(writer))
                };
                record.carry(self, restored.tables().await?, writer).await?
            }
            None => KeptWrites::default(),
        };
        let positions = sequences::reached(&self.session(Purpose::Inspect).await?).await?;
        let inside = restored.session(Purpose::Restore).await?;
        inside.run_many(&sequences::advancing(&inside, &[positions]).await?).await?;
        drop_database(server, &self.relay.route.copy).await?;
        Ok((restored, kept))
    }
}
