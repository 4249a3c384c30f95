//! The failure screen: what failed and why, the state of data and users, and the commands that work now.

use super::{impact, moment::Moment, paint::Paint, picture, step, visible};
use crate::pages;
use lockkeeper_core::{
    plan::ActionKind,
    rollout::{
        Why, Word,
        advice::{Advice, Choice},
    },
    view::{RolloutState, RolloutView, StatusView, StepState, StepView},
};

/// The code of a halt that only repeats what its failed step says.
const STEP_FAILED: &str = "step-failed";

/// How long a step may fail its own check before the operator is shown the choices.
const PATIENCE_MS: u64 = 60_000;

/// Whether a reason is a step that has not passed its check for long. It may yet, so the rollout keeps waiting.
fn is_overdue(rollout: &RolloutView, why: &Why, now: u64) -> bool {
    let step = picture::step_of(why).and_then(|id| rollout.steps.iter().find(|step| step.id == id));
    let began = step
        .filter(|step| step.state == StepState::Assigned && !step.not_yet.is_empty())
        .and_then(|step| step.began);
    began.is_some_and(|began| now.saturating_sub(began) >= PATIENCE_MS)
}

fn reasons(view: &StatusView) -> impl Iterator<Item = &Why> {
    view.rollout
        .iter()
        .flat_map(|rollout| rollout.why.iter().filter(|why| covers(rollout, why, view.stamp.as_of)))
}

/// The screen, if it has a reason that it lacked `before`. A halt has none: it ends the watching, which prints the screen.
pub fn news(before: Option<&StatusView>, now: &StatusView, moment: &Moment) -> Vec<String> {
    let known = |why: &Why| {
        before.into_iter().flat_map(reasons).any(|was| (&was.subject, &was.code) == (&why.subject, &why.code))
    };
    if now.rollout.as_ref().is_none_or(|rollout| rollout.state == RolloutState::Halted)
        || reasons(now).all(known)
    {
        return Vec::new();
    }
    lines(now, moment, Paint(false), usize::MAX)
}

/// Whether this screen covers a reason: it needs an operator, is overdue, or is why the rollout has halted.
pub fn covers(rollout: &RolloutView, why: &Why, now: u64) -> bool {
    let is_halt = rollout.state == RolloutState::Halted && why.subject == format!("rollout {}", rollout.id);
    picture::is_persons(why)
        || is_halt
        || Word::is_long_outage(&why.code)
        || failed_step(rollout, why).is_some()
        || is_overdue(rollout, why, now)
}

/// The screen, with at most `limit` causes; empty if nothing is wrong.
pub fn lines(view: &StatusView, moment: &Moment, paint: Paint, limit: usize) -> Vec<String> {
    let Some(rollout) = view.rollout.as_ref().filter(|rollout| !picture::is_over(rollout)) else {
        return Vec::new();
    };
    let reasons: Vec<&Why> = reasons(view).collect();
    let (failed, others): (Vec<&Why>, Vec<&Why>) =
        reasons.iter().copied().partition(|why| failed_step(rollout, why).is_some());
    let repeats = |why: &Why| {
        picture::step_of(why).is_none()
            && failed.iter().any(|step| why.code == STEP_FAILED || why.code == step.code)
    };
    let causes: Vec<&Why> =
        others.into_iter().filter(|why| !repeats(why)).chain(failed.iter().copied()).collect();
    let Some(first) = causes.first() else { return Vec::new() };
    let mut lines: Vec<String> =
        causes.iter().take(limit).flat_map(|why| cause(rollout, why, paint)).collect();
    if causes.len() > limit {
        lines.push(format!("And {} more; see lockkeeper status --why", causes.len() - limit));
    }
    lines.extend(impact::data(rollout));
    lines.push(impact::users(view, rollout, moment));
    let is_said = |reason: &&String| lines.iter().any(|line| line.contains(reason.as_str()));
    let declined = rollout.no_automatic_rollback.as_ref().filter(|reason| !is_said(reason));
    lines.extend(declined.map(|reason| format!("No automatic rollback: {reason}.")));
    let lost = failed.iter().filter(|why| why.code == Word::UpgraderLost.as_str());
    lines.extend(lost.filter_map(|why| failed_step(rollout, why)?.member.as_ref()).filter(|name| view.members.iter().any(|member| member.name == **name && member.excluded.is_none())).map(|name| format!("Upgrade and rollback both need {name}: make sure its agent runs, or see lockkeeper exclude --help.")));
    let mut commands = commands(&reasons);
    if reasons.iter().any(|why| picture::is_persons(why)) {
        lines.push(format!("Waiting for an operator since {}. You can:", moment.since(first.since.0)));
    } else if reasons.iter().all(|why| is_overdue(rollout, why, view.stamp.as_of)) {
        lines.push(
            "Lockkeeper waits until the step times out. To retry or roll back sooner, cancel it first:"
                .to_owned(),
        );
    } else if rollout.state != RolloutState::Halted
        && reasons.iter().any(|why| Word::is_long_outage(&why.code))
    {
        lines.push("Lockkeeper continues. You can:".to_owned());
    } else {
        lines.push("Lockkeeper is still handling this failure. You can:".to_owned());
        commands.push(("lockkeeper status --watch".to_owned(), "wait for the result".to_owned()));
    }
    if pages::page(&first.code).is_some() {
        commands.push((format!("lockkeeper explain {}", first.code), "read more about this".to_owned()));
    }
    lines.extend(command_list(&commands));
    lines
}

fn failed_step<'a>(rollout: &'a RolloutView, why: &Why) -> Option<&'a StepView> {
    let id = picture::step_of(why)?;
    rollout.steps.iter().find(|step| step.id == id && step.state == StepState::Failed)
}

fn cause(rollout: &RolloutView, why: &Why, paint: Paint) -> Vec<String> {
    let code = &why.code;
    let step = picture::step_of(why).and_then(|id| rollout.steps.iter().find(|step| step.id == id));
    let mut text = why.text.as_str();
    let head = match step {
        Some(step) if step.state == StepState::Failed => {
            // The reason goes on to the database's state, which has a line of its own here.
            if step.is(ActionKind::UpgradeDatabase)
                && rollout.grant.get(&step.target).is_some_and(|grant| grant.verdict.is_some())
            {
                text = step.text.strip_prefix(&format!("{code}: ")).unwrap_or(&step.text);
                text = lockkeeper_core::output::without_pending_verdict(text);
            }
            let host = step.member.as_ref().filter(|member| **member != step.target);
            let host = host.map(|member| format!(" on {member}")).unwrap_or_default();
            format!("{} failed{host} (step {}, {code})", step::title(step), step.id)
        }
        Some(step) if !step.not_yet.is_empty() => {
            format!("{} has not succeeded yet (step {})", step::title(step), step.id)
        }
        Some(step) => format!("{} is blocked (step {}, {code})", step::title(step), step.id),
        None if Word::is_long_outage(code) => format!("The outage is overdue ({code})"),
        None if why.subject.starts_with("rollout ") => {
            let what = if rollout.goes_back { "rollback" } else { "upgrade" };
            match rollout.state {
                RolloutState::Halted => format!("The {what} has halted ({code})"),
                _ => format!("The {what} is waiting ({code})"),
            }
        }
        None => format!("{} ({code})", why.subject),
    };
    let (text, output) = visible::with_output(text, step.map_or("", |step| &step.output));
    [format!("{}: {text}", paint.bad(&head))].into_iter().chain(output).collect()
}

/// Each action once, reading before changing. What needs no command has an empty one.
fn commands(reasons: &[&Why]) -> Vec<(String, String)> {
    let mut actions: Vec<&Advice> = Vec::new();
    for advice in reasons.iter().flat_map(|why| &why.actions) {
        let same = |other: &&Advice| {
            other.choice == advice.choice && (advice.choice != Choice::Manual || other.first == advice.first)
        };
        if !actions.iter().any(same) {
            actions.push(advice);
        }
    }
    actions.sort_by_key(|advice| !matches!(advice.choice, Choice::Logs { .. }));
    let entry = |advice: &Advice| {
        let then = if advice.first.is_empty() || advice.effect.is_empty() { "" } else { ", then " };
        let rest = match (advice.command.is_empty(), advice.admin) {
            (true, _) => " (the rollout then continues by itself)",
            (false, true) => " (admins only)",
            (false, false) => "",
        };
        (advice.command.clone(), format!("{}{then}{}{rest}", advice.first, advice.effect))
    };
    // Agents before 0.3.0 send only a sentence.
    let sentences = reasons.iter().filter(|why| why.actions.is_empty() && picture::is_persons(why));
    actions.into_iter().map(entry).chain(sentences.map(|why| (String::new(), why.remedy.clone()))).collect()
}

/// Commands and what they do, in two columns.
pub fn command_list(commands: &[(String, String)]) -> Vec<String> {
    let width = commands.iter().map(|(command, _)| command.chars().count()).max().unwrap_or(0);
    let line = |(command, effect): &(String, String)| {
        if command.is_empty() { format!("  {effect}") } else { format!("  {command:width$}   {effect}") }
    };
    commands.iter().map(line).collect()
}
