//! Whether a file still holds what its set holds. SQLite counts commits, also those that changed nothing, so the content is compared.

use super::{Sqlite, content::Content};
use crate::{
    Answer, DatabaseAdapter,
    left::{UNMARKED, Written, left},
    schema_query,
};
use lockkeeper_agent::host::{Done, Work};
use lockkeeper_core::plan::StepValue;

impl Sqlite {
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
