//! What a rollback would do and lose, as text.

use super::moment::{Moment, span};
use lockkeeper_core::{
    rollout::rollback::Method,
    view::rollback::{RollbackView, TABLES_SHOWN},
};
use std::cmp::Reverse;

pub fn text(view: &RollbackView, moment: &Moment) -> String {
    let ago = |at: u64| span(moment.now.saturating_sub(at));
    let when = view.ended.map(|at| format!(" {} ago", ago(at.0))).unwrap_or_default();
    let mut lines = vec![format!(
        "Rollback from {} to {} (rollout {}, {}{when})",
        view.from, view.to, view.rollout, view.state
    )];
    lines.push(String::from(match view.method {
        Method::Abort => {
            "This rollout has migrated no database. Its temporary changes are reverted; no data is lost."
        }
        Method::SwitchBack => {
            "One member after another returns to the old release. The database stays as it is."
        }
        Method::Restore if view.begun && view.backups.is_empty() => {
            "The restore has begun already. Failed steps are tried again; no more rows are lost."
        }
        Method::Restore if view.begun => "The rollback has begun, and has not restored the backup yet.",
        Method::Restore => {
            "All members will be stopped; the application is down until the backup is restored."
        }
    }));
    for (database, backup) in &view.backups {
        lines.push(format!(
            "The backup of {database} is {} old ({}, on {}). The newer database is {}.",
            ago(backup.taken.0),
            moment.stamp(backup.taken.0),
            backup.host,
            if backup.keeps_newer { "kept" } else { "OVERWRITTEN" }
        ));
        let writes = backup.about_writes();
        for (text, _, items) in &writes {
            lines.push(format!("  {text}"));
            lines.extend(items.iter().map(|item| format!("    {item}")));
        }
        if !writes.is_empty() {
            continue;
        }
        lines.push(match backup.lost.rows {
            Some(0) if !view.loses_rows() => "  It has been locked since; no rows are lost.".to_owned(),
            Some(rows) => format!(
                "  LOST: everything written since. The server has counted {}, not yet the latest.",
                lockkeeper_core::wording::count(rows, "row change")
            ),
            None if backup.lost.tables.is_empty() => {
                "  LOST: everything written since; how much is unknown.".to_owned()
            }
            None => "  LOST: everything written since; how much is unknown, but at least:".to_owned(),
        });
        let mut tables: Vec<_> = backup.lost.tables.iter().collect();
        tables.sort_by_key(|(_, rows)| Reverse(**rows));
        lines.extend(
            tables
                .iter()
                .take(TABLES_SHOWN)
                .map(|(table, rows)| format!("  {rows:>10}  {}", table.escape_debug()).replace("\\\"", "\"")),
        );
        lines.extend(
            tables
                .len()
                .checked_sub(TABLES_SHOWN + 1)
                .map(|more| format!("  and in {} more tables", more + 1)),
        );
    }
    lines.extend(view.about_files());
    if view.cluster_file_changed {
        lines.push(
            "The cluster file has changed since. The rollback runs the commands of the upgrade's plan."
                .to_owned(),
        );
    }
    if view.approvals_needed > 0 {
        let by =
            if view.approved_by.is_empty() { "nobody yet".to_owned() } else { view.approved_by.join(", ") };
        lines.push(format!("Approvals needed: {}; approved by {by}.", view.approvals_needed));
    }
    lines.extend(view.problems.iter().map(|problem| format!("PROBLEM: {problem}")));
    lines.join("\n")
}
