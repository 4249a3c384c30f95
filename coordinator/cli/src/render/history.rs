//! `history` as text: one line a rollout; with `--diff` what each of them changed.

use super::{
    moment::{Moment, span},
    picture, source,
    table::Table,
    visible,
};
use lockkeeper_core::view::{ChangeState, HistoryRollout, HistoryView, StepState};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// One line.
    Line,
    /// Steps, settings and events as well.
    Diff,
}

/// The rollouts, oldest first.
pub fn text(view: &HistoryView, detail: Detail, moment: &Moment, verbose: bool) -> String {
    let mut text = String::new();
    if view.rollouts.is_empty() {
        text.push_str("no rollout yet\n");
    } else {
        let mut table = Table::new([
            "ROLLOUT",
            "STARTED",
            "TOOK",
            "FROM",
            "TO",
            "STATE",
            "OUTAGE",
            "MIGRATED ON",
            "BY",
            "PLAN",
        ]);
        for entry in &view.rollouts {
            let r = &entry.rollout;
            let took = r.ended.unwrap_or(moment.now).saturating_sub(r.started);
            let upgraders: Vec<&str> = r.grant.values().map(|g| g.member.as_str()).collect();
            table.row([
                r.id.to_string(),
                moment.stamp(r.started),
                span(took),
                r.from.clone(),
                r.to.clone(),
                r.state.to_string(),
                picture::outage_ms(r, moment.now).map(span).unwrap_or_default(),
                upgraders.join(","),
                r.by.clone(),
                r.plan.chars().take(8).collect(),
            ]);
        }
        text.push_str(&table.text());
        text.extend(view.rollouts.iter().flat_map(|entry| decisions(entry, moment)));
        if detail == Detail::Diff {
            view.rollouts.iter().for_each(|r| text.push_str(&diff(r, moment, verbose)));
        }
        text.push('\n');
    }
    text + &source::line(&view.stamp, moment) + "\n"
}

/// Who turned a rollout back and who accepted a loss, a line each. The table names only who started it.
fn decisions(entry: &HistoryRollout, moment: &Moment) -> Vec<String> {
    let line = |what: &str, by: &str, at: u64, reason: &str| {
        let line = format!("rollout {}: {what} by {by} at {}: {reason}", entry.rollout.id, moment.stamp(at));
        format!("{}\n", visible::line(line.trim_end_matches(": ")))
    };
    let turn =
        entry.rollout.turned_back.iter().map(|turn| line(turn.word(), &turn.by, turn.at, &turn.reason));
    let accepted = entry.restore.iter().flat_map(|restore| &restore.acceptances);
    let accepted =
        accepted.map(|one| line(&format!("loss of {} accepted", one.loss), &one.by, one.at, &one.reason));
    turn.chain(accepted).collect()
}

/// `+` was done, `-` was given back, `*` is or stays changed, `!` failed.
fn diff(entry: &HistoryRollout, moment: &Moment, verbose: bool) -> String {
    let r = &entry.rollout;
    let mut text = format!("\nrollout {} ({} -> {}), plan {}\n", r.id, r.from, r.to, r.plan);
    let forecast = entry.forecast_outage;
    if let Some(outage) = picture::outage_ms(r, moment.now).filter(|_| forecast > 0) {
        let than = if outage > forecast { "longer" } else { "shorter" };
        let difference = span(outage.abs_diff(forecast));
        let (outage, forecast) = (span(outage), span(forecast));
        text.push_str(&format!("  outage {outage}, forecast {forecast}: {difference} {than}\n"));
    }
    for approval in &entry.approvals {
        let origin = match &approval.certificate {
            Some(c) => {
                format!("certificate {} issued by {}, {}", c.id, c.issued_by, moment.stamp(c.issued.0))
            }
            None => "no certificate on record".to_owned(),
        };
        text.push_str(&format!(
            "  approved by {}, {}; {origin}
",
            approval.by,
            moment.stamp(approval.at)
        ));
    }
    for halt in &entry.halts {
        let lasted = halt
            .ended
            .map(|ended| format!(" for {}", span(ended.saturating_sub(halt.since))))
            .unwrap_or_default();
        text.push_str(&format!(
            "  ! halted at {}{lasted} ({}): {}\n",
            moment.stamp(halt.since),
            halt.code,
            halt.cause
        ));
    }
    for step in entry.runs() {
        let mark = match (step.state, step.undo) {
            (StepState::Failed, _) => '!',
            (StepState::Done, false) => '+',
            (StepState::Done, true) => '-',
            _ => '*',
        };
        let by = step.member.as_deref().map(|m| format!(" by {m}")).unwrap_or_default();
        let said = if step.text.is_empty() { String::new() } else { format!(": {}", step.text) };
        text.push_str(&format!(
            "  {mark} step {} {} {}{by}{said}\n",
            step.id,
            super::step::name(&step.action),
            step.target
        ));
    }
    for change in &r.temporary_changes {
        let mark = if matches!(change.state, ChangeState::Restored | ChangeState::Kept) { '-' } else { '*' };
        text.push_str(&format!(
            "  {mark} {} was {}: {}\n",
            change.key,
            change.captured,
            super::temporary_changes::state(change.state)
        ));
    }
    for event in entry.events.iter().filter(|event| verbose || !event.detail) {
        text.push_str(&format!("    {} log {} {}\n", moment.stamp(event.time.0), event.index, event.text));
    }
    text
}
