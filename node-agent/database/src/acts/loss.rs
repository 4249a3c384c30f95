//! What a rollback would lose, table by table: the server's counters now, less those when the database was unlocked.

use super::{Dialect, Found, LoginAdapter, RowChange, Writes};
use crate::Answer;
use lockkeeper_core::{observe::WrittenRows, plan::StepValue};
use std::collections::BTreeMap;

/// Counters in one output of a step, which has 4096 bytes.
const TABLES_PER_OUTPUT: usize = 138;

/// With more written tables only the sum is known: they fill 12 of a step's 16 outputs.
const TABLES_MAX: usize = 1_656;

impl<E: Dialect> LoginAdapter<E>
where
    Self: Writes,
{
    fn table_mark(&self, part: usize) -> String {
        format!("{}.{part}", StepValue::OpenedMark.of(&self.name))
    }

    /// The counters as outputs of the step that unlocks the database.
    pub(super) async fn table_marks(&self, found: &Found<Self>) -> Answer<BTreeMap<String, String>> {
        let counters = self.table_counters(found).await?;
        if counters.len() > TABLES_MAX {
            return Ok(BTreeMap::new());
        }
        let parts = counters.chunks(TABLES_PER_OUTPUT).enumerate();
        Ok(parts
            .map(|(at, part)| {
                (self.table_mark(at), part.iter().map(|(id, _, rows)| format!("{id}:{rows} ")).collect())
            })
            .collect())
    }

    pub(super) async fn written_since_unlock(
        &self,
        found: &Found<Self>,
        outputs: &BTreeMap<String, String>,
    ) -> Answer<WrittenRows> {
        let Some(earlier) = outputs.get(&StepValue::OpenedMark.of(&self.name)) else {
            // The database is still locked, so only a write that shows counts.
            let migrated = outputs.get(&StepValue::MigratedMark.of(&self.name)).map_or("", String::as_str);
            let change = self.change_since(found, migrated).await?;
            let rows = if change == RowChange::Unknown { Some(0) } else { change.rows() };
            return Ok(WrittenRows { rows, ..WrittenRows::default() });
        };
        let rows = self.change_since(found, earlier).await?.rows();
        let noted = (0..TABLES_MAX)
            .map_while(|part| outputs.get(&self.table_mark(part)))
            .flat_map(|part| part.split(' '));
        let before: BTreeMap<&str, u64> = noted
            .filter_map(|entry| entry.split_once(':'))
            .filter_map(|(id, rows)| Some((id, rows.parse().ok()?)))
            .collect();
        let now = if before.is_empty() { Vec::new() } else { self.table_counters(found).await? };
        // Where the sum is unknown, as after a reset of the counters, each difference is still a lower bound.
        let tables = now.into_iter().map(|(id, name, rows)| {
            (name, rows.saturating_sub(before.get(id.as_str()).copied().unwrap_or(0)))
        });
        let all_exempt = rows != Some(0) && self.only_exempt(found, outputs).await?;
        Ok(WrittenRows { rows, all_exempt, tables: tables.filter(|(_, rows)| *rows > 0).collect() })
    }
}
