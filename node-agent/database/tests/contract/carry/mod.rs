//! A rollback keeps what was written after the migration, or has named it before.

mod draw;
mod oracle;
mod property;
mod steps;

use super::other_writes::Watched;
use crate::engine::*;
use lockkeeper_agent::host::{Done, Work};
use lockkeeper_core::{
    carry::{CarryReport, Consent, Reason},
    rollout::{
        files::GOES_BACK,
        other_writes::{LOSS_ACCEPTED, WATCH, WATCH_UNTIL_UNLOCK},
    },
};
use lockkeeper_database::{Answer, DatabaseAdapter as _, backup::set::BackupSet};
use std::path::Path;

const RECORD: &str = "carry.main.record";
const RECORDED: &str = "carry.main.recorded";
const CONSENT: &str = "carry.main.consent";
const REPORT: &str = "carry.main.report";

/// A site whose upgrade has unlocked the database. Each step is done by a new adapter, as after a restart of the agent.
pub struct Upgraded {
    pub bed: Bed,
    rollout: Rollout,
    /// Of the last token.
    index: u64,
}

impl Upgraded {
    pub async fn by(bed: Bed, migration: &str) -> Self {
        Self::with(bed, &[WATCH, WATCH_UNTIL_UNLOCK], migration).await
    }

    /// `watch` are the inputs that make its steps look for writes of other logins.
    pub async fn with(bed: Bed, watch: &[&str], migration: &str) -> Self {
        let mut site = Watched::backed_up(bed, &[watch, &[RECORD][..]].concat()).await;
        site.migrate(20, migration).await;
        site.step(Do::Close, 20).await;
        site.rollout.grants.clear();
        let unlocked = site.step(Do::Open, 21).await;
        assert!(unlocked.outputs.contains_key(RECORDED), "{}", unlocked.evidence);
        Self { bed: site.bed, rollout: site.rollout, index: 30 }
    }

    pub fn read(&self, sql: &str) -> String {
        self.bed.server.sql("appdb", sql)
    }

    pub async fn preview(&self) -> Answer<CarryReport> {
        let set = BackupSet::expected(Path::new(&self.rollout.inputs["backup.main.set"]), None).unwrap();
        self.bed.adapter("n1").preview_carry(&set, &self.rollout.inputs[RECORDED]).await
    }

    async fn step(&mut self, what: Do) -> Done {
        self.index += 1;
        self.rollout.step(&self.bed.adapter("n1"), "n1", what, token(self.index)).await
    }

    pub async fn lock_out(&mut self) {
        self.rollout.inputs.insert(GOES_BACK.to_owned(), String::new());
        self.step(Do::LockOut).await;
    }

    fn accept(&mut self, consent: &Consent) {
        self.rollout.inputs.insert(CONSENT.to_owned(), serde_json::to_string(consent).unwrap());
        self.rollout.inputs.extend(consent.all.then(|| (LOSS_ACCEPTED.to_owned(), String::new())));
    }

    /// Another attempt at the restore.
    fn attempt(&mut self, consent: &Consent) -> Work {
        self.accept(consent);
        self.index += 1;
        self.rollout.work("n1", Do::Restore, token(self.index))
    }

    /// The code with which the restore fails.
    pub async fn refusal(&mut self, consent: &Consent) -> String {
        let work = self.attempt(consent);
        act_refused(&self.bed.adapter("n1"), &work).await.code
    }

    /// Restores and unlocks. There is no report if later writes were discarded.
    pub async fn restore(&mut self, consent: Option<&Consent>) -> Option<CarryReport> {
        if let Some(consent) = consent {
            self.accept(consent);
        }
        let done = self.step(Do::Restore).await;
        assert_eq!(self.bed.databases("lk_preview"), "");
        self.step(Do::Open).await;
        done.outputs.get(REPORT).filter(|json| !json.is_empty()).map(|json| serde_json::from_str(json).unwrap())
    }

    /// With consent for exactly the tables that the preview names. The restore must report the same.
    pub async fn roll_back(&mut self) -> CarryReport {
        let preview = self.preview().await.unwrap();
        self.lock_out().await;
        let consent = Consent { tables: preview.lost.keys().cloned().collect(), ..Consent::default() };
        assert_eq!(self.restore(Some(&consent)).await.as_ref(), Some(&preview));
        preview
    }
}

/// Table, rows and reason; a table is repeated for each of its reasons.
pub fn losses(report: &CarryReport) -> Vec<(&str, Option<u64>, Reason)> {
    let tables = report.lost.iter();
    tables.flat_map(|(table, lost)| lost.reasons.iter().map(move |why| (table.as_str(), lost.rows, *why))).collect()
}
