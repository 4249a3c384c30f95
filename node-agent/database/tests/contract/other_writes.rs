//! No write of anybody but the migration goes unnoticed between backup and restore.

use crate::engine::*;
use lockkeeper_agent::host::{Done, Postcheck};
use lockkeeper_core::rollout::other_writes::{LOSS_ACCEPTED, OtherWrites, WATCH, WATCH_UNTIL_UNLOCK};
use lockkeeper_database::DatabaseAdapter;

pub const WRITE: &str = "insert into record (body) values ('job')";

/// A rollout whose steps watch the admitted logins.
pub struct Watched {
    pub bed: Bed,
    pub rollout: Rollout,
}

impl Watched {
    /// With a verified backup.
    pub async fn backed_up(bed: Bed, inputs: &[&str]) -> Self {
        let mut rollout = Rollout::new("c-1");
        rollout.inputs.extend(inputs.iter().map(|input| ((*input).to_owned(), String::new())));
        for (what, value) in [("query", SCHEMA), ("before", "23"), ("after", "26")] {
            rollout.inputs.insert(format!("schema.main.{what}"), value.to_owned());
        }
        let mut site = Self { bed, rollout };
        for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
            site.step(what, index).await;
        }
        site
    }

    /// The migration has changed a row, and still runs.
    pub async fn migrating(bed: Bed, inputs: &[&str]) -> Self {
        let mut site = Self::backed_up(bed, inputs).await;
        site.migrate(20, "update metadata set value = '24'").await;
        site
    }

    pub async fn migrate(&mut self, index: u64, sql: &str) {
        self.rollout = self.rollout.clone().granted("n2", token(index));
        self.rollout.step(&self.bed.adapter("n2"), "n2", Do::CreateLogin, token(index)).await;
        self.step(Do::Admit, index).await;
        let login = credential(&self.bed.adapter("n2"), &self.rollout.work("n2", Do::CreateLogin, token(index))).await;
        let ran = client(&login, sql).output().unwrap();
        assert!(ran.status.success(), "{ran:?}");
    }

    /// Each step by a new adapter, as after a restart of the agent.
    pub async fn step(&mut self, what: Do, index: u64) -> Done {
        self.rollout.step(&self.bed.adapter("n1"), "n1", what, token(index)).await
    }

    /// What the step reports.
    pub async fn others(&mut self, what: Do, index: u64) -> OtherWrites {
        serde_json::from_str(&self.step(what, index).await.outputs["others.main.writes"]).unwrap()
    }

    fn jobs(&self) -> String {
        self.bed.server.sql("appdb", &format!("{OVERRIDE}select count(*) from record where body = 'job'"))
    }

    /// The restore refuses to discard the job's row until that is accepted.
    async fn restore_needs_acceptance(&mut self) {
        for index in [31, 32] {
            let restore = self.rollout.work("n1", Do::Restore, token(index));
            assert_eq!(act_refused(&self.bed.adapter("n1"), &restore).await.code, "LK5223");
        }
        assert_eq!(self.jobs(), "1");
        self.rollout.inputs.insert(LOSS_ACCEPTED.into(), String::new());
        assert!(matches!(self.others(Do::Restore, 33).await, OtherWrites::Seen(_)));
        assert_eq!(self.jobs(), "0");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_directly_after_the_unlock_counts() {
    let mut site = Watched::migrating(Bed::new(), &[]).await;
    site.step(Do::Close, 20).await;
    let (executor, unlock) = (site.bed.adapter("n1"), site.rollout.work("n1", Do::Open, token(21)));
    executor.perform(&unlock).await.unwrap();
    site.bed.server.sql("appdb", WRITE);
    let Postcheck::Proven(done) = executor.postcheck(&unlock).await else { panic!("not unlocked") };
    assert_ne!(executor.written_rows(&done.outputs).await.unwrap().rows, Some(0));
    // Another attempt, as after the loss of that agent.
    site.step(Do::Open, 22).await;
    assert_ne!(site.step(Do::LockOut, 30).await.outputs["loss.main"], "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_write_every_step_knows_that_and_the_server_ends_as_it_was() {
    let bed = Bed::new();
    let before = bed.watch_settings();
    let mut site = Watched::backed_up(bed, &[WATCH, WATCH_UNTIL_UNLOCK]).await;
    site.migrate(20, HANDED_OVER).await;
    assert_eq!(site.bed.server.sql("appdb", "select 1"), "1");
    for (what, index) in [(Do::Close, 20), (Do::Open, 21), (Do::LockOut, 30), (Do::Restore, 31), (Do::Open, 32)] {
        assert_eq!(site.others(what, index).await, OtherWrites::None, "{what:?} {index}");
    }
    assert_eq!(site.rollout.inputs["loss.main"], "0");
    assert_eq!(site.bed.watch_settings(), before);
    assert!(site.bed.superuser_runs(WRITE));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_superusers_write_during_the_migration_is_refused_or_reported() {
    let mut site = Watched::migrating(Bed::new(), &[WATCH]).await;
    let is_committed = site.bed.superuser_runs(WRITE);
    let report = site.others(Do::Close, 20).await;
    assert_eq!(site.jobs() == "1", is_committed);
    assert!(if is_committed { matches!(report, OtherWrites::Seen(_)) } else { report == OtherWrites::None }, "{report:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_between_verification_and_migration_is_reported() {
    let mut site = Watched::backed_up(Bed::new(), &[WATCH]).await;
    site.bed.server.sql("appdb", WRITE);
    site.migrate(20, "update metadata set value = '24'").await;
    assert!(matches!(site.others(Do::Close, 20).await, OtherWrites::Seen(_)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_during_a_halt_shows_in_the_preview_and_stops_the_restore() {
    let mut site = Watched::migrating(Bed::new(), &[WATCH]).await;
    site.step(Do::Close, 20).await;
    let executor = site.bed.adapter("n1");
    assert_eq!(executor.written_rows(&site.rollout.inputs).await.unwrap().rows, Some(0));
    site.bed.server.sql("appdb", WRITE);
    assert!(matches!(site.rollout.clone().step(&executor, "n1", Do::LockOut, token(30)).await.outputs.get("others.main.writes"), Some(report) if report.contains("seen")));
    assert_ne!(executor.written_rows(&site.rollout.inputs).await.unwrap().rows, Some(0));
    site.restore_needs_acceptance().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_after_the_last_count_stops_the_restore() {
    let mut site = Watched::migrating(Bed::new(), &[WATCH]).await;
    site.step(Do::Close, 20).await;
    assert_eq!(site.step(Do::LockOut, 30).await.outputs["loss.main"], "0", "it was never unlocked");
    site.bed.server.sql("appdb", &format!("{OVERRIDE}{WRITE}"));
    site.restore_needs_acceptance().await;
}
