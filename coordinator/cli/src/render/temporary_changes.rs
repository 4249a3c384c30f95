//! `changes` as text: every setting that was changed, with the value it had.

use super::{moment::Moment, source, table::Table};
use lockkeeper_core::view::{ChangeState, ChangeView, Stamp};
use serde::Deserialize;

/// `changes --json`.
#[derive(Debug, Deserialize)]
pub struct ChangeList {
    #[serde(flatten)]
    pub stamp: Stamp,
    /// Changed settings of the shown rollout.
    #[serde(rename = "owed")]
    pub temporary_changes: Vec<ChangeView>,
}

/// Longest captured value that is shown; `--json` has all of it.
const CAPTURED_MAX: usize = 60;

/// The temporary changes, those to be reverted first.
pub fn text(list: &ChangeList, moment: &Moment) -> String {
    let open = list.temporary_changes.iter().filter(|o| o.state == ChangeState::ToRevert).count();
    let mut text = String::new();
    if list.temporary_changes.is_empty() {
        text.push_str("no temporary changes\n");
    } else {
        let mut table = Table::new(["KEY", "STATE", "STEP", "SINCE", "VALUE BEFORE"]);
        let (first, then): (Vec<_>, Vec<_>) =
            list.temporary_changes.iter().partition(|o| o.state == ChangeState::ToRevert);
        for change in first.into_iter().chain(then) {
            table.row([
                change.key.clone(),
                state(change.state).to_owned(),
                change.step.to_string(),
                moment.since(change.since),
                cut(&change.captured),
            ]);
        }
        text.push_str(&table.text());
        text.push_str(&format!("\n{open} to revert, {} resolved\n", list.temporary_changes.len() - open));
    }
    text + &source::line(&list.stamp, moment) + "\n"
}

/// A temporary change's state in plain words.
pub fn state(state: ChangeState) -> &'static str {
    match state {
        ChangeState::ToRevert => "to revert",
        ChangeState::Restored => "reverted",
        other => other.as_str(),
    }
}

fn cut(value: &str) -> String {
    let shown: String = value.chars().take(CAPTURED_MAX).collect();
    if shown.len() < value.len() { shown + "..." } else { shown }
}
