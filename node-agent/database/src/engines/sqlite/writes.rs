//! Whether a file still holds what its set holds. SQLite counts commits, also those that changed nothing, so the content is compared.

use super::{Sqlite, content::Content, fencing_table};
use crate::{
    Answer, DatabaseAdapter,
    adapter::left::{UNMARKED, Written, left, schema_query},
    lockout::captured::is_locked_out,
};
use lockkeeper_agent::host::{Done, Work};
use lockkeeper_core::plan::StepValue;

/// The `act` of the audit row that holds the content before an unlock.
const BASELINE: &str = "write-record";

impl Sqlite {
    /// Stores the content while nobody can open the file. Once the link is back, an earlier attempt's baseline stays.
    pub(super) fn store_baseline(&self, work: &Work) -> Answer<()> {
        let rows = fencing_table::look(&self.place)?;
        rows.may_open(&work.cluster, work.token)?;
        let locked = rows
            .lockout(&work.cluster)
            .filter(|_| is_locked_out(work, &rows))
            .map(|lockout| self.place.file(&lockout.live));
        let Some(file) = locked.filter(|file| file.exists()) else { return Ok(()) };
        let content = Content::read(&file)?.counter();
        fencing_table::act(&self.place, |act| {
            act.rows.may_open(&work.cluster, work.token)?;
            if self.place.linked()?.is_none() { act.audit(work, BASELINE, &content) } else { Ok(()) }
        })
    }

    /// Empty if there is none, so that nothing equals it.
    pub(super) fn stored_baseline(&self, work: &Work) -> Answer<String> {
        Ok(fencing_table::last_audited(&self.place, work, BASELINE)?.unwrap_or_default())
    }

    /// Adds what the attempt of a grant left.
    pub(super) async fn left(&self, work: &Work, done: Done) -> Done {
        let Some(query) = schema_query(&self.name, work) else { return done };
        let read = self.query_value(query).await;
        left(&self.name, work, done, read, self.written(work)).await
    }

    async fn written(&self, work: &Work) -> Answer<Written> {
        let Some(held) = work.inputs.get(&StepValue::BackupMark.of(&self.name)).cloned() else {
            return Ok(Written::Perhaps(UNMARKED.to_owned()));
        };
        self.on_files(work, move |this, _work| {
            Ok(Written::compared(&held, &Content::read(&this.live_path()?)?.counter()))
        })
        .await
    }
}
