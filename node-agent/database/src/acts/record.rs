//! Accounts for every moment from the backup to the unlock or the restore: did anybody but the migration write?
//!
//! That time is a chain of periods. While nobody should write, a period begins with a baseline, and any change counts. While the
//! migration or a restore writes, only a [`SessionWatch`] can tell. A period's readings are taken before those that end the previous one, so
//! no write falls between them. The record is kept in the fencing table's audit, where any agent can continue it after a crash.

use super::{Acting, Dialect, Found, LoginAdapter, Reach, Reached, RowChange, SessionWatch, Watches, Writes};
use crate::{Answer, DatabaseCode, lockout::captured::is_locked_out, shared::evidence};
use lockkeeper_agent::host::{Done, Work};
use lockkeeper_core::{
    ids::Token,
    plan::{Action, StepValue},
    rollout::{
        exempt::EXEMPT_TABLES,
        limits::TEXT_MAX,
        other_writes::{LOSS_ACCEPTED, OtherWrites, WATCH, WATCH_UNTIL_UNLOCK},
    },
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The `act` of the audit rows that hold a record. The newest row of a rollout counts.
const WRITE_RECORD: &str = "write-record";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    /// The result of all periods that have ended.
    others: OtherWrites,
    /// [`Writes::standing`] at the start of this period; empty if there is none.
    baseline: String,
    watch: Option<SessionWatch>,
    /// [`Watches::activity`] at the start of this period, if the watch has lasted since.
    activity: Option<String>,
    /// The token of the lockout that was lifted last, and the outputs of its unlock.
    unlock: Option<(Token, BTreeMap<String, String>)>,
}

/// Who may write in a period.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writer {
    Nobody,
    /// The migration, or a restore.
    Ours,
}

fn is_watched(work: &Work) -> bool {
    work.inputs.contains_key(WATCH)
}

/// A reading that fails proves nothing, but keeps no user out. A server that is away fails the step, which can be repeated.
fn or_unknown<T>(reading: Answer<T>, unknown: T) -> Answer<T> {
    match reading {
        Err(refusal) if refusal.code != DatabaseCode::Unreachable => {
            tracing::warn!(%refusal, "cannot read what was written to the database");
            Ok(unknown)
        }
        other => other,
    }
}

/// What the steps call, in their order.
impl<E: Dialect> LoginAdapter<E>
where
    Self: Writes,
{
    /// Begins the record. What was written before is in the backup.
    pub(super) async fn record_backup(&self, work: &Work) -> Answer<()> {
        if !is_watched(work) {
            return Ok(());
        }
        let found = Self::with_fencing_table(self.find().await?).await?;
        let watch = self.load_record(work, &found).await?.watch;
        let record = Record { watch, baseline: self.baseline(&found).await?, ..Record::default() };
        self.store_unwatched(work, &found, record).await
    }

    /// Before the migration's login is created.
    pub(super) async fn record_migration(&self, work: &Work, found: &Found<Self>) -> Answer<()> {
        if !is_watched(work) {
            return Ok(());
        }
        let mut record = self.load_watched(work, found).await?;
        // A repeated step finds that period begun, and perhaps its own login connected.
        if !record.baseline.is_empty() || record.activity.is_none() {
            self.next_period(work, found, &mut record, Writer::Ours).await?;
            self.store_record(work, found, &record).await?;
        }
        Ok(())
    }

    /// While the migration runs as `login`: notes a session that may be gone by its end.
    pub(super) async fn record_sessions(&self, work: &Work, found: &Found<Self>, login: &str) -> Answer<()> {
        let mut record = self.load_record(work, found).await?;
        if let Some(watch) = record.watch.as_ref().filter(|_| !matches!(record.others, OtherWrites::Seen(_)))
            && let seen @ OtherWrites::Seen(_) = self.writer_present(found, watch, Some(login)).await?
        {
            record.others = seen;
            self.store_record(work, found, &record).await?;
        }
        Ok(())
    }

    /// After the migration's login is locked out, or a restore has replaced the database. If this fails, the period goes on
    /// until the next step ends it.
    pub(super) async fn record_end_of_writing(&self, work: &Work) {
        let recorded = async {
            let found = self.find().await?;
            let mut record = self.load_record(work, &found).await?;
            self.next_period(work, &found, &mut record, Writer::Nobody).await?;
            if work.inputs.contains_key(WATCH_UNTIL_UNLOCK) {
                self.store_record(work, &found, &record).await
            } else {
                self.store_unwatched(work, &found, record).await
            }
        };
        if is_watched(work)
            && let Err(refusal) = Box::pin(recorded).await
        {
            tracing::warn!(database = %self.name, %refusal, "cannot record whether others have written");
        }
    }

    /// Before the unlock: stores the baseline from which a rollback counts its loss. A repeated step keeps the first one, because
    /// some logins may be unlocked already.
    pub(super) async fn record_unlock(&self, work: &Work, found: &Found<Self>) -> Answer<()> {
        let rows = found.fencing_rows().await?;
        // A refusal is left to the unlock itself.
        let unlocks = is_locked_out(work, &rows) && rows.may_open(&work.cluster, work.token).is_ok();
        let Some(lockout) =
            rows.lockout(&work.cluster).filter(|_| unlocks).map(|lockout_row| lockout_row.token)
        else {
            return Ok(());
        };
        let mut record = self.load_record(work, found).await?;
        if record.unlock.as_ref().is_some_and(|(lifted, _)| *lifted == lockout) {
            return Ok(());
        }
        let earlier = record.baseline.clone();
        // Before the other readings, which so cover the time until it is taken.
        let mut not_exempt = self.baseline_not_exempt(work, found).await?;
        self.next_period(work, found, &mut record, Writer::Nobody).await?;
        // Somebody may have unlocked it by hand, and another database's unlock may have enabled a login that both share.
        let first_start = work.inputs.get(&StepValue::StayLogin.of(&self.name)).map(String::as_str);
        if record.baseline != earlier && !self.sorted(found, first_start).await?.disable.is_empty() {
            (record.baseline, not_exempt) = (earlier, None);
        }
        let mut outputs = or_unknown(self.table_marks(found).await, BTreeMap::new())?;
        outputs.insert(StepValue::OpenedMark.of(&self.name), record.baseline.clone());
        outputs.extend(not_exempt);
        record.unlock = Some((lockout, outputs));
        self.store_unwatched(work, found, record).await
    }

    /// After the lockout that precedes a restore.
    pub(super) async fn record_lockout(&self, work: &Work, found: &Found<Self>) -> Answer<()> {
        if !is_watched(work) {
            return Ok(());
        }
        let mut record = self.load_watched(work, found).await?;
        let before = record.others.clone();
        self.next_period(work, found, &mut record, Writer::Nobody).await?;
        // What was written since the unlock is the step's `loss`, which an operator can accept by its number.
        if work.inputs.contains_key(&StepValue::OpenedMark.of(&self.name)) {
            record.others = before;
        }
        self.store_record(work, found, &record).await
    }

    /// Directly before a restore changes the live database, which may be hours after the loss was counted. Refuses if a write would
    /// be lost. Returns the watch, which has to go on in the restored database.
    pub(crate) async fn record_swap(&self, work: &Work, found: &Found<Self>) -> Answer<Option<SessionWatch>> {
        if !is_watched(work) {
            return Ok(None);
        }
        let mut record = self.load_watched(work, found).await?;
        self.next_period(work, found, &mut record, Writer::Ours).await?;
        self.store_record(work, found, &record).await?;
        self.refuse_loss(work, found).await.map(|()| record.watch)
    }

    /// Refuses a restore if the record has a write whose loss nobody has accepted.
    pub(super) async fn refuse_loss(&self, work: &Work, found: &Found<Self>) -> Answer<()> {
        if is_watched(work)
            && !work.inputs.contains_key(LOSS_ACCEPTED)
            && let OtherWrites::Seen(what) = self.load_record(work, found).await?.others
        {
            return Err(DatabaseCode::WrittenSinceBackup.refuse(format!(
                "the backup of {} may lack writes: {what}. To go on without them: lockkeeper restore --reason R --accept-loss all",
                self.spec.name
            )));
        }
        Ok(())
    }

    /// Adds what the record says to a step's result.
    pub(super) async fn with_record(&self, work: &Work, found: &Found<Self>, mut done: Done) -> Answer<Done> {
        let unlocks = matches!(work.action, Action::Unlock(_));
        if !unlocks && !is_watched(work) {
            return Ok(done);
        }
        let record = self.load_record(work, found).await?;
        if matches!(work.action, Action::LockOut(_)) {
            // An unlock that was handed out and never reported has left no baseline in the log.
            let is_covered = record.unlock.is_none() || record.others == OtherWrites::None;
            let loss = if is_covered { "0" } else { super::writes::UNCOUNTED };
            done.outputs.entry(StepValue::Loss.of(&self.name)).or_insert_with(|| loss.to_owned());
        }
        if unlocks {
            // Without a stored baseline nothing can be counted.
            done.outputs.insert(StepValue::OpenedMark.of(&self.name), String::new());
            done.outputs.extend(record.unlock.into_iter().flat_map(|(_, outputs)| outputs));
        } else {
            done.outputs.insert(StepValue::MigratedMark.of(&self.name), record.baseline);
        }
        if is_watched(work) {
            done.outputs.extend([record.others.output(&self.name)]);
            if let OtherWrites::Seen(text) | OtherWrites::Unknown(text) = &record.others {
                done.evidence = evidence::clip(format!("{}; {text}", done.evidence));
            }
        }
        Ok(done)
    }
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Writes,
{
    /// Ends the present period, adds its result to the record, and begins one in which `writer` may write.
    async fn next_period(
        &self,
        work: &Work,
        found: &Found<Self>,
        record: &mut Record,
        writer: Writer,
    ) -> Answer<()> {
        let activity = match &record.watch {
            Some(watch) => or_unknown(self.activity(found, watch).await.map(Some), None)?,
            None => None,
        };
        let change = or_unknown(self.change_since(found, &record.baseline).await, RowChange::Unknown)?;
        if writer == Writer::Ours {
            record.baseline.clear();
        } else if change != RowChange::Rows(0) {
            record.baseline = self.baseline(found).await?;
        }
        let unknown =
            || OtherWrites::Unknown("writes could not be counted for a part of the lockout".to_owned());
        let result = match (change, &record.watch, std::mem::replace(&mut record.activity, activity)) {
            (RowChange::Rows(0), ..) => OtherWrites::None,
            (RowChange::Rows(rows), ..) => OtherWrites::Seen(format!(
                "{rows} rows were written during the lockout, not by the migration"
            )),
            (RowChange::Uncounted, ..) => {
                OtherWrites::Seen("tables were changed during the lockout, not by the migration".to_owned())
            }
            (RowChange::Unknown, Some(watch), Some(earlier)) => {
                or_unknown(self.written_under(work, found, watch, &earlier).await, unknown())?
            }
            (RowChange::Unknown, ..) => unknown(),
        };
        record.others = std::mem::take(&mut record.others).and(result);
        Ok(())
    }

    async fn baseline(&self, found: &Found<Self>) -> Answer<String> {
        or_unknown(self.standing(found, &[]).await, String::new())
    }

    /// The output with a baseline that leaves out the exempt tables, if the plan has any.
    async fn baseline_not_exempt(
        &self,
        work: &Work,
        found: &Found<Self>,
    ) -> Answer<Option<(String, String)>> {
        let exempt =
            work.inputs.get(EXEMPT_TABLES).and_then(|json| serde_json::from_str::<Vec<String>>(json).ok());
        let Some(exempt) = exempt else { return Ok(None) };
        let baseline = or_unknown(self.standing(found, &exempt).await, String::new())?;
        let json = serde_json::json!([exempt, baseline]).to_string();
        Ok((json.len() <= TEXT_MAX).then(|| (StepValue::OpenedNotExempt.of(&self.name), json)))
    }

    async fn load_record(&self, work: &Work, found: &Found<Self>) -> Answer<Record> {
        let stored = found.last_audited(work, WRITE_RECORD).await?;
        Ok(stored.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_else(|| Record {
            others: OtherWrites::Unknown("writes during the lockout were not recorded".to_owned()),
            ..Record::default()
        }))
    }

    /// The record, with a watch that has taken effect.
    async fn load_watched(&self, work: &Work, found: &Found<Self>) -> Answer<Record> {
        let mut record = self.load_record(work, found).await?;
        if record.watch.is_none() {
            let logins = self.sorted(found, None).await?.writing;
            let act = self.begin_fenced(work, found).await?;
            record.watch = Some(self.begin_watch(&act, logins).await?);
            finish(act, work, &record).await?;
        }
        if let (Some(watch), None) = (&record.watch, &record.activity) {
            self.disconnect(found, watch).await?;
        }
        Ok(record)
    }

    async fn store_record(&self, work: &Work, found: &Found<Self>, record: &Record) -> Answer<()> {
        finish(self.begin_fenced(work, found).await?, work, record).await
    }

    /// Stores the record, and ends its watch.
    async fn store_unwatched(&self, work: &Work, found: &Found<Self>, mut record: Record) -> Answer<()> {
        let watch = record.watch.take().unwrap_or_default();
        let act = self.begin_fenced(work, found).await?;
        self.end_watch(work, &act, &watch).await?;
        finish(act, work, &Record { activity: None, ..record }).await?;
        self.disconnect(found, &watch).await
    }

    /// An agent that was overtaken changes neither record nor watch.
    async fn begin_fenced<'f>(
        &self,
        work: &Work,
        found: &'f Found<Self>,
    ) -> Answer<<Self as Reach>::Act<'f>> {
        let act = self.begin(found).await?;
        if matches!(work.action, Action::AdmitMigration(_) | Action::UpgradeDatabase(_)) {
            act.rows().may_admit(&work.cluster, work.token)?;
        } else {
            act.rows().nobody_else(&work.cluster)?;
            act.rows().fresh(&work.cluster, work.token, "record the database's writes")?;
        }
        Ok(act)
    }
}

async fn finish(act: impl Acting, work: &Work, record: &Record) -> Answer<()> {
    let text = serde_json::to_string(record).map_err(|error| {
        DatabaseCode::FencingTable.refuse(format!("the record of writes cannot be stored: {error}"))
    })?;
    act.finish(work, WRITE_RECORD, &text).await
}
