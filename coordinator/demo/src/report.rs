//! The demo's last words: the picture of who did what when, and the figures. Text only; the figures come with it.

use super::{
    fault::FaultKind,
    figures::{Figures, Lane},
    result::{DemoOutcome, DemoResult},
};
use std::path::Path;

/// Columns before the picture.
const LABEL: usize = 8;

/// Marks on the time axis.
const MARKS: u64 = 6;

/// The report. `kept` is where the files stay, if they do; `busy` what the machine has to do with the figures.
pub fn text(result: &DemoResult, figures: &Figures, kept: Option<&Path>, busy: Option<String>) -> String {
    let mut lines = vec![
        format!(
            "{} -> {} on {} members in {}{}",
            result.from,
            result.to,
            result.members.len(),
            seconds(result.wall_ms),
            match result.state {
                DemoOutcome::Completed => "",
                DemoOutcome::Aborted => ": ABORTED",
                DemoOutcome::Restored => ": RESTORED",
                DemoOutcome::Halted => ": HALTED",
                DemoOutcome::Blocked => ": BLOCKED",
            }
        ),
        String::new(),
    ];
    lines.extend(picture(result, figures));
    lines.push(String::new());
    lines.extend(summary(result));
    lines.push(match kept {
        Some(directory) => format!("files: {}", directory.display()),
        None => "files: removed; keep them with --keep DIR".to_owned(),
    });
    lines.extend(busy);
    if result.fault.kind == FaultKind::None && result.shortcomings().is_empty() {
        lines.push("try: lockkeeper demo --fault kill-leader".to_owned());
    }
    lines.join("\n") + "\n"
}

fn picture(result: &DemoResult, figures: &Figures) -> Vec<String> {
    let (from, to) = (figures.client.from, figures.client.to);
    let width = figures.lanes.first().map_or(0, |lane| lane.picture.chars().count() as u64);
    let mut lines = vec![format!("{:LABEL$}{}", "", axis(to.saturating_sub(from), width))];
    let upgrader = |lane: &Lane| result.upgrader.as_ref() == Some(&lane.member);
    for lane in &figures.lanes {
        let mark = if upgrader(lane) { " *" } else { "" };
        lines.push(format!("{:LABEL$}{}", format!("{}{mark}", lane.member), lane.picture));
    }
    let out = |column: u64| {
        let moment = from + to.saturating_sub(from) * column / width.max(1);
        figures.windows.iter().any(|window| window.from <= moment && moment < window.to)
    };
    let front: String = (0..width).map(|column| if out(column) { '-' } else { '=' }).collect();
    lines.push(format!("{:LABEL$}{front}   outage {}", "front", seconds(result.outage_ms)));
    lines.push(format!(
        "{:LABEL$}= in the balancer  d draining  . stopped  U upgrading  s starting  P health check",
        ""
    ));
    lines
}

/// `0s        2         4`: whole seconds, at most [`MARKS`] of them.
fn axis(length_ms: u64, width: u64) -> String {
    let step = (length_ms / 1_000 / MARKS + 1) * 1_000;
    let mut axis = String::new();
    let mut at = 0;
    while at <= length_ms && width > 0 {
        let column = usize::try_from(at * width / length_ms.max(1)).unwrap_or(0);
        let label = if at == 0 { "0s".to_owned() } else { (at / 1_000).to_string() };
        if column as u64 + label.len() as u64 <= width {
            axis.push_str(&" ".repeat(column.saturating_sub(axis.chars().count())));
            axis.push_str(&label);
        }
        at += step;
    }
    axis
}

fn summary(result: &DemoResult) -> Vec<String> {
    let counts = format!(
        "{} of the live database, {}",
        count(result.database_upgrades, "upgrade"),
        count(result.attempts, "attempt")
    );
    let migration = match (&result.upgrader, &result.token) {
        (Some(member), Some(token)) => format!("upgrader {member}, token {token} · {counts}"),
        (Some(member), None) => format!("upgrader {member} · {counts}"),
        // The counts come from the live database, and the restored one knows of no attempt.
        (None, _) if result.state == DemoOutcome::Restored => "the backup was restored".to_owned(),
        (None, _) => format!("nobody upgraded · {counts}"),
    };
    let requests = &result.requests;
    let outside = requests.failed_outside_outage;
    let failed = requests.total.saturating_sub(requests.ok);
    let outside = if failed > 0 { format!(" ({outside} outside the outage)") } else { String::new() };
    let held = result
        .hold
        .map(|hold| format!(" · {} held for at most {}", hold.held, seconds(hold.longest_wait_ms)));
    let held = held.unwrap_or_default();
    let change_count = result.temporary_changes.len();
    // The time of a step that has failed is not on the critical path, and is no coordination either.
    let coordination = (result.state == DemoOutcome::Completed).then(|| {
        let spent = hundredths(result.wall_ms.saturating_sub(result.critical_path_ms));
        format!(" · coordination {spent} of {}", seconds(result.wall_ms))
    });
    let violated = result.invariants.violated.len();
    let late = &result.late_writes;
    let mut lines = vec![
        format!("{migration} · {}", count(result.leader_changes, "leader change")),
        format!(
            "requests {}: {} ok, {} failed{outside}{held}",
            grouped(requests.total),
            grouped(requests.ok),
            grouped(failed)
        ),
        format!(
            "temporary changes {}, reverted {} · invariants {} checked, {violated} violated{}",
            result.changed,
            result.changed - change_count.min(result.changed),
            result.invariants.checked,
            coordination.unwrap_or_default()
        ),
    ];
    if result.tokens.len() > 1 {
        lines.push(format!(
            "tokens {} · late writes: {} attempted, {} landed in the live database",
            result.tokens.join(" < "),
            late.attempted,
            late.landed
        ));
    }
    if let (Some(victim), Some(step)) = (&result.fault.victim, &result.fault.during_step) {
        let agent = |word: &str| format!("the agent of {victim} was {word}");
        let what = match result.fault.kind {
            FaultKind::None => agent("untouched"),
            FaultKind::KillLeader | FaultKind::KillUpgrader => agent("killed"),
            FaultKind::Partition => agent("cut off"),
            FaultKind::PauseLeader | FaultKind::PauseUpgrader => agent("paused"),
            FaultKind::Clone => agent("copied and started elsewhere"),
            FaultKind::FailMigration => format!("the migration on {victim} failed"),
        };
        lines.push(format!("fault: {what} during step {step}: {}", result.fault.effect));
    }
    lines
}

fn count(number: u64, word: &str) -> String {
    format!("{number} {word}{}", if number == 1 { "" } else { "s" })
}

fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1_000, ms % 1_000 / 100)
}

fn hundredths(ms: u64) -> String {
    format!("{}.{:02} s", ms / 1_000, ms % 1_000 / 10)
}

/// `1,412`.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_read_well() {
        assert_eq!([0, 999, 1_412, 1_000_000].map(grouped), ["0", "999", "1,412", "1,000,000"]);
        assert_eq!((seconds(11_249), hundredths(311)), ("11.2 s".to_owned(), "0.31 s".to_owned()));
        assert_eq!(
            (count(1, "attempt"), count(0, "attempt")),
            ("1 attempt".to_owned(), "0 attempts".to_owned())
        );
    }

    #[test]
    fn the_axis_marks_whole_seconds_within_the_picture() {
        assert_eq!(axis(11_200, 60), "0s        2          4          6         8          10");
        assert_eq!(axis(900, 60), "0s");
        assert!(axis(61_000, 60).len() <= 60);
        assert_eq!(axis(0, 0), "");
    }
}
