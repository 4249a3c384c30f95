//! What the migration did to the tables of the copy.

use super::{
    open,
    run::{Outcome, Run, append},
};
use lockkeeper_core::plan::trial::{LostRows, Outline, changes, table_losses};

impl Run<'_> {
    /// A trial that cannot count rows is inconclusive: it would miss an emptied table.
    pub(super) async fn outline(&self) -> Outcome<Outline> {
        self.copy.outline().await.map_err(|refusal| {
            open(
                refusal
                    .code
                    .refuse(format!("the tables of the copy could not be read: {}", refusal.text))
                    .into(),
            )
        })
    }

    /// Reports what has changed since `before`. The trial's output names every table that lost rows, however many did.
    pub(super) async fn compare_tables(&self, before: &Outline) -> Outcome<()> {
        let after = self.outline().await?;
        let (changes, losses) = (changes(before, &after), table_losses(before, &after));
        if !losses.is_empty() {
            let lines = losses.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
            append(
                &self.tries.output(),
                &format!("== {}: tables that lost all or most rows\n{lines}\n\n", self.database),
            );
        }
        let lost = LostRows::of(losses, &self.order.setup.settings.may_empty);
        self.report(|report| (report.changes, report.lost_rows) = (changes, Some(lost)));
        Ok(())
    }
}
