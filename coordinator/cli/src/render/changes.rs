//! What changed between two status views, one line each: the form of `--follow` where there is no terminal.

use super::{
    moment::{reminders, span},
    picture,
    step::name,
};
use lockkeeper_core::{
    plan::ActionKind,
    view::{RolloutState, RolloutView, StatusView, StepState, StepView},
};

/// Lines for everything that is new in `now`; `before` is what was shown last.
#[cfg(unix)]
pub fn lines(before: Option<&StatusView>, now: &StatusView, verbose: bool) -> Vec<String> {
    timed(before, now, verbose).into_iter().map(|(_, line)| line).collect()
}

/// The same, each with its time. What happened before the watching began keeps its own time and order.
pub fn timed(before: Option<&StatusView>, now: &StatusView, verbose: bool) -> Vec<(u64, String)> {
    let old = before.and_then(|view| view.rollout.as_ref());
    let Some(new) = &now.rollout else { return Vec::new() };
    let old = old.filter(|old| old.id == new.id);
    let at = |time: Option<u64>| time.filter(|_| old.is_none()).unwrap_or(now.stamp.as_of);
    let mut events = Vec::new();
    if old.is_none() {
        let line = format!(
            "rollout {} {} -> {} started by {}, {} steps",
            new.id, new.from, new.to, new.by, new.total
        );
        events.push((new.started, line));
    }
    // Who begins to watch a rollback is not told the upgrade again.
    for step in new
        .steps
        .iter()
        .filter(|step| old.is_some() || !new.goes_back || step.undo || step.state != StepState::Done)
    {
        let was = old.and_then(|old| old.steps.iter().find(|s| s.id == step.id));
        let line = step_line(was, step, verbose).or_else(|| still_running(step, before, now));
        let Some((line, output)) = line.map(|line| super::visible::with_output(&line, &step.output)) else {
            continue;
        };
        events.extend([line].into_iter().chain(output).map(|line| (at(step.ended), line)));
    }
    if new.point_of_no_return.is_some() && old.and_then(|o| o.point_of_no_return).is_none() {
        let line = "point of no return passed: from here a rollback restores the backup";
        events.push((at(new.point_of_no_return), line.to_owned()));
    }
    let turned =
        new.second_outage_ended.or(new.second_outage_began).or(new.outage_ended).or(new.outage_began);
    events.extend(outage(old, new).map(|line| (at(turned), line)));
    events.sort_by_key(|(time, _)| *time);
    let mut lines = Vec::new();
    for (database, text) in &new.failovers {
        if old.and_then(|old| old.failovers.get(database)) != Some(text) {
            lines.push(text.clone());
        }
    }
    for (database, grant) in new.grant.iter().filter(|_| verbose) {
        let was = old.and_then(|o| o.grant.get(database));
        if was.is_none_or(|was| (&was.state, &was.token) != (&grant.state, &grant.token)) {
            lines.push(format!(
                "{database}: migration attempt {} on {}, token {}",
                grant.state, grant.member, grant.token
            ));
        }
    }
    for change in new.temporary_changes.iter().filter(|_| verbose) {
        let was = old.and_then(|o| o.temporary_changes.iter().find(|w| w.key == change.key));
        if was.is_none_or(|was| was.state != change.state) {
            lines.push(format!(
                "{} {} (was {})",
                change.key,
                super::temporary_changes::state(change.state),
                change.captured
            ));
        }
    }
    if old.is_none_or(|old| old.state != new.state) && !(old.is_none() && new.state == RolloutState::Running)
    {
        lines.push(format!("rollout {}", new.state));
    }

    if let Some(before) = before {
        if verbose && before.stamp.leader != now.stamp.leader {
            let who = now.stamp.leader.as_deref().unwrap_or("unknown");
            lines.push(format!("leader: {who}, term {}", now.stamp.term));
        }
        if !before.stamp.stale && now.stamp.stale {
            lines.push(format!("STALE: {} has no quorum", now.stamp.source));
        }
    }
    events.extend(lines.into_iter().map(|line| (now.stamp.as_of, line)));
    events
}

/// An occasional line about a step that takes long.
fn still_running(step: &StepView, before: Option<&StatusView>, now: &StatusView) -> Option<String> {
    let (began, member) =
        step.began.zip(step.member.as_ref()).filter(|_| step.state == StepState::Assigned)?;
    let elapsed = |view: &StatusView| view.stamp.as_of.saturating_sub(began);
    let state = if step.text.is_empty() { "running" } else { "blocked" };
    (reminders(elapsed(now)) > reminders(before.map_or(0, elapsed))).then(|| {
        format!(
            "step {} {} {} still {state} on {member}, {} so far",
            step.id,
            name(&step.action),
            step.target,
            span(elapsed(now))
        )
    })
}

fn step_line(was: Option<&StepView>, step: &StepView, verbose: bool) -> Option<String> {
    let same = was.is_some_and(|w| {
        (&w.state, w.attempts, &w.text, &w.not_yet) == (&step.state, step.attempts, &step.text, &step.not_yet)
    });
    if same || step.state == StepState::Pending || step.state == StepState::NotNeeded {
        return None;
    }
    let what = format!("step {} {} {}", step.id, name(&step.action), step.target);
    let by = step.member.as_deref().unwrap_or("nobody");
    let text = if step.text.is_empty() { String::new() } else { format!(": {}", step.text) };
    // The start and the result of these matter to an operator.
    let major = matches!(
        step.kind(),
        Some(
            ActionKind::Backup
                | ActionKind::ProveBackup
                | ActionKind::UpgradeDatabase
                | ActionKind::RestoreDatabase
        )
    );
    Some(match step.state {
        StepState::Assigned if !step.not_yet.is_empty() => {
            format!("{what} has not passed yet on {by}: {}", step.not_yet)
        }
        StepState::Assigned if step.text.is_empty() && !verbose => {
            return major.then(|| format!("{what} started on {by}"));
        }
        StepState::Assigned if step.text.is_empty() => {
            let token = step.token.as_deref().map(|t| format!(", token {t}")).unwrap_or_default();
            let tries = if step.attempts > 1 { format!(", try {}", step.attempts) } else { String::new() };
            format!("{what} assigned to {by}{token}{tries}")
        }
        StepState::Assigned => format!("{what} BLOCKED on {by}{text}"),
        StepState::Done => {
            let text = if verbose || major { text.as_str() } else { "" };
            let took = step.began.zip(step.ended).map(|(b, e)| format!(" in {}", span(e.saturating_sub(b))));
            format!("{what} done by {by}{}{text}", took.unwrap_or_default())
        }
        other => format!("{what} {} on {by}{text}", other.as_str().to_uppercase()),
    })
}

fn outage(old: Option<&RolloutView>, new: &RolloutView) -> Option<String> {
    if let Some(began) = new.second_outage_began {
        let is_news = old.is_none_or(|old| {
            (old.second_outage_began, old.second_outage_ended) != (Some(began), new.second_outage_ended)
        });
        let ended = new
            .second_outage_ended
            .map(|ended| format!("outage ends after {}", span(ended.saturating_sub(began))));
        return is_news.then(|| ended.unwrap_or_else(|| "outage begins".to_owned()));
    }
    if old.is_none() && new.goes_back && new.outage_ended.is_some() {
        return None;
    }
    // Without a balancer nobody is admitted, and the outage lasts as long as the rollout.
    let end = |rollout: &RolloutView| rollout.outage_ended.or(rollout.ended);
    if let (Some(ended), None) = (end(new), old.and_then(end)) {
        // One member after another: users never met one.
        let took = picture::outage_ms(new, ended)?;
        return Some(format!("outage ends after {}", span(took)));
    }
    (new.outage_began.is_some() && old.and_then(|o| o.outage_began).is_none())
        .then(|| "outage begins".to_owned())
}
