//! Whether anything was written in a database since an earlier reading.

use super::{Dialect, Found, LoginAdapter, Reach, Watches};
use crate::{
    Answer, DatabaseCode,
    adapter::left::{Written, left, proven_content, schema_query},
    backup::{manifest::BackupVerification, set::BackupSet},
    shared::blocking,
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Done, Failure, Work};
use lockkeeper_core::plan::{Action, StepValue};
use std::{collections::BTreeMap, path::PathBuf, time::Duration};

/// What is said when something was written that the server does not count.
pub(super) const UNCOUNTED: &str = "uncounted";

/// Tables whose writes no statistic shows are read instead, if together they hold at most this many bytes. Users are out meanwhile.
pub const SCAN_MAX: u64 = 1 << 30;

/// Time for that reading. The shortest step that needs it has a minute, and reads twice.
pub const SCAN_LIMIT: Duration = Duration::from_secs(20);

/// What has happened to the rows of a database since a reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowChange {
    /// So many were written.
    Rows(u64),
    /// Some have changed.
    Uncounted,
    /// Nothing shows a change, but one could have been missed.
    Unknown,
}

impl RowChange {
    pub const fn rows(self) -> Option<u64> {
        if let Self::Rows(rows) = self { Some(rows) } else { None }
    }
}

#[async_trait]
pub trait Writes: Watches {
    /// Equal texts: nothing was written in the database in between, as long as the server did not forget anything.
    async fn counter(&self, found: &Self::Found) -> Answer<String>;

    /// Whether two counters are equal in that sense.
    fn same_counter(before: &str, now: &str) -> bool {
        before == now
    }

    /// Equal texts: nothing was written either, whatever the counter says. Empty where the counter never moves by itself.
    async fn unwritten(&self, _found: &Self::Found) -> Answer<String> {
        Ok(String::new())
    }

    /// Says that the counter of a backup is another one now.
    fn moved(backup: &str, now: &str) -> String;

    /// Where the writes stand, for [`Writes::rows_since`]. An engine that can leaves the `exempt` tables out.
    async fn standing(&self, found: &Self::Found, exempt: &[String]) -> Answer<String>;

    /// What was written since they stood there.
    async fn rows_since(&self, found: &Self::Found, earlier: &str, exempt: &[String]) -> Answer<RowChange>;

    /// The size of the tables whose writes the server's statistics may miss; none if they see every write.
    async fn uncounted_bytes(&self, found: &Self::Found) -> Answer<Option<u64>>;

    /// The id, name and count of written rows of each table that has any; empty if the server does not count by table.
    async fn table_counters(&self, _found: &Self::Found) -> Answer<Vec<(String, String, u64)>> {
        Ok(Vec::new())
    }

    /// Where the writes stand while the database holds `content`, for [`Writes::written`].
    async fn held(&self, found: &Self::Found, content: &str) -> Answer<String>;

    /// What the database holds now, what the proof says of the same, and what is to be noted for [`Writes::held`].
    async fn holds(
        &self,
        found: &Self::Found,
        proof: &BackupVerification,
    ) -> Answer<(String, String, String)>;

    /// What shows, without comparing rows with the backup, that nothing was written since `held` was noted.
    async fn unwritten_since(&self, found: &Self::Found, held: &str) -> Answer<Option<&'static str>>;

    /// Whether anything was written since the database held what its set holds; `held` was noted then, if anything was.
    async fn written(&self, work: &Work, found: &Self::Found, held: Option<&str>) -> Answer<Written>;
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Writes,
{
    /// Refuses when something was written since the counter stood at `earlier`. If it moved, `standing` of then is asked for.
    pub(super) async fn none_since(
        &self,
        earlier: &str,
        standing: impl Future<Output = String> + Send,
        found: &Found<Self>,
    ) -> Answer<()> {
        let now = self.counter(found).await?;
        if Self::same_counter(earlier, &now) || self.still_stands(found, &standing.await).await? {
            return Ok(());
        }
        Err(DatabaseCode::WrittenSinceBackup.refuse(Self::moved(earlier, &now)))
    }

    /// Whether the database is as it was by [`Writes::unwritten`]; not if that is not known.
    pub(super) async fn still_stands(&self, found: &Found<Self>, standing: &str) -> Answer<bool> {
        Ok(!standing.is_empty() && self.unwritten(found).await? == standing)
    }

    /// For the lockout: checks that nothing was written since this rollout's backup, if there is one already.
    pub(crate) async fn written_since(&self, work: &Work, found: &Found<Self>) -> Answer<String> {
        let Some(counter) = work.inputs.get(&StepValue::BackupMark.of(&self.name)) else {
            return Ok("no backup of this rollout to compare with".to_owned());
        };
        if self.failed_over_since_backup() {
            return Err(DatabaseCode::WrittenSinceBackup.refuse("the primary has changed since the backup"));
        }
        self.none_since(counter, self.standing_at_backup(work), found).await?;
        Ok("nothing was written since the backup".to_owned())
    }

    /// Whether statistics that see every write show none since the backup of this rollout.
    pub(crate) async fn is_as_backed_up(&self, work: &Work, found: &Found<Self>) -> Answer<bool> {
        Ok(work.inputs.contains_key(&StepValue::BackupMark.of(&self.name))
            && self.uncounted_bytes(found).await?.is_none()
            && self.written_since(work, found).await.is_ok())
    }

    /// What was written since a `baseline`, which is empty if none could be taken.
    pub(super) async fn change_since(&self, found: &Found<Self>, baseline: &str) -> Answer<RowChange> {
        self.change_beside(found, baseline, &[]).await
    }

    /// Whether only exempt tables were written since the unlock that left these outputs.
    pub(super) async fn only_exempt(
        &self,
        found: &Found<Self>,
        outputs: &BTreeMap<String, String>,
    ) -> Answer<bool> {
        let noted = outputs.get(&StepValue::OpenedNotExempt.of(&self.name));
        let Some((exempt, baseline)) =
            noted.and_then(|json| serde_json::from_str::<(Vec<String>, String)>(json).ok())
        else {
            return Ok(false);
        };
        Ok(self.change_beside(found, &baseline, &exempt).await? == RowChange::Rows(0))
    }

    async fn change_beside(
        &self,
        found: &Found<Self>,
        baseline: &str,
        exempt: &[String],
    ) -> Answer<RowChange> {
        if baseline.is_empty() {
            return Ok(RowChange::Unknown);
        }
        match self.rows_since(found, baseline, exempt).await {
            // Somebody writes too often for the server's state to be read.
            Err(refusal) if refusal.code == DatabaseCode::WrittenSinceBackup => Ok(RowChange::Uncounted),
            change => change,
        }
    }

    /// Why no baseline could show that nothing was written, if that is so.
    pub(super) async fn why_uncounted(&self, found: &Found<Self>) -> Answer<Option<String>> {
        Ok(self.uncounted_bytes(found).await?.filter(|bytes| *bytes > SCAN_MAX).map(|bytes| {
            let [held, most] = [bytes, SCAN_MAX].map(|bytes| bytes.div_ceil(1 << 20));
            format!("its tables without reliable write statistics hold {held} MiB, and only {most} MiB are compared")
        }))
    }

    /// How many rows were written since this rollout's unlock, and then how many of them outside the exempt tables;
    /// nothing if there was no unlock.
    pub(super) async fn loss(&self, work: &Work, found: &Found<Self>) -> Answer<Vec<(String, String)>> {
        let Some(earlier) = work.inputs.get(&StepValue::OpenedMark.of(&self.name)) else {
            return Ok(Vec::new());
        };
        let rows = self.change_since(found, earlier).await?.rows();
        let text = |rows: Option<u64>| rows.map_or(UNCOUNTED.to_owned(), |rows| rows.to_string());
        let mut outputs = vec![(StepValue::Loss.of(&self.name), text(rows))];
        if work.inputs.contains_key(&StepValue::OpenedNotExempt.of(&self.name)) {
            let is_none = rows == Some(0) || self.only_exempt(found, &work.inputs).await?;
            outputs.push((StepValue::LossNotExempt.of(&self.name), text(is_none.then_some(0))));
        }
        Ok(outputs)
    }

    /// Adds the write counters, to determine later whether the attempt modified the database. The first attempt's reading
    /// holds for all attempts, until a backup is restored.
    pub(super) async fn noting_held(&self, work: &Work, found: &Found<Self>, mut done: Done) -> Done {
        if !work.inputs.contains_key(&StepValue::HeldMark.of(&self.name))
            && self.written_since(work, found).await.is_ok()
        {
            done.outputs.extend(self.held_now(found, &self.proven_content(work).await).await);
        }
        done
    }

    /// Where the writes of a database stand that holds `content`.
    pub(super) async fn held_now(&self, found: &Found<Self>, content: &str) -> Answer<(String, String)> {
        Ok((StepValue::HeldMark.of(&self.name), self.held(found, content).await?))
    }

    /// Adds what the attempt of a grant left.
    pub(super) async fn left(&self, work: &Work, found: &Found<Self>, done: Done) -> Done {
        let Some(query) = schema_query(&self.name, work) else { return done };
        let query = crate::shared::fingerprint::or_default(self.spec.engine, query);
        let read = self.value(found, query).await.map_err(Failure::from);
        let held = work.inputs.get(&StepValue::HeldMark.of(&self.name)).map(String::as_str);
        left(&self.name, work, done, read, self.written(work, found, held)).await
    }
}

impl<E> LoginAdapter<E> {
    /// What this rollout's set says of the database before it was copied; empty if the set is not on this host.
    async fn standing_at_backup(&self, work: &Work) -> String {
        let noted = |value: StepValue| work.inputs.get(&value.of(&self.name)).cloned();
        let (set, digest) = (noted(StepValue::BackupSet), noted(StepValue::BackupDigest));
        let opened = move || BackupSet::expected(&PathBuf::from(set.unwrap_or_default()), digest.as_ref());
        blocking(opened).await.map(|set| set.manifest.standing).unwrap_or_default()
    }

    /// The verified content of the backup from which the migration starts; empty if unknown.
    pub(crate) async fn proven_content(&self, work: &Work) -> String {
        match &work.action {
            Action::AdmitMigration(action) | Action::CloseGrant(action) => {
                proven_content(&self.name, work, self.set_directory(action)).await
            }
            _ => String::new(),
        }
    }
}
