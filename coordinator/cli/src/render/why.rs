//! `status --why`: what waits, since when, who can end it, and how.

use super::{halt, moment::Moment, paint::Paint, picture, source};
use lockkeeper_core::{
    rollout::{Why, advice::Advice, why::Owner},
    view::{RolloutState, StatusView},
};

/// Every reason, people's business first.
pub fn text(view: &StatusView, moment: &Moment, paint: Paint) -> String {
    let mut lines = Vec::new();
    match &view.rollout {
        None => lines.push("nothing is waiting: there is no rollout".to_owned()),
        Some(rollout) if picture::is_over(rollout) => {
            lines.push(format!("nothing is waiting: rollout {} is {}", rollout.id, rollout.state));
        }
        Some(rollout) => {
            let word = paint.state(rollout.state, &rollout.state.as_str().to_uppercase());
            let of = if rollout.goes_back { " of its rollback" } else { "" };
            let steps = format!("{} of {} steps{of} done", rollout.done, rollout.total);
            lines
                .push(format!("{word}: rollout {}, {} -> {}, {steps}", rollout.id, rollout.from, rollout.to));
            lines.extend(halt::lines(view, moment, paint, usize::MAX));
            let (turns, told): (Vec<&Why>, Vec<&Why>) = rollout
                .why
                .iter()
                .filter(|why| !halt::covers(rollout, why, view.stamp.as_of))
                .partition(|why| picture::waits_its_turn(why));
            if !told.is_empty() || !turns.is_empty() {
                lines.push("\nIn progress or queued:".to_owned());
            }
            lines.extend(told.into_iter().map(|why| one(why, moment)));
            lines.extend(in_line(&turns));
            if rollout.why.is_empty() {
                lines.push("  nothing is waiting".to_owned());
            }
            let (_, open) = picture::change_counts(rollout);
            if open > 0 {
                lines.push(format!(
                    "{open} temporary changes left for Lockkeeper to revert; see lockkeeper changes"
                ));
            }
        }
    }
    lines.extend(failing(view));
    lines.push(source::line(&view.stamp, moment));
    lines.join("\n") + "\n"
}

/// One line for all that wait their turn.
fn in_line(turns: &[&Why]) -> Option<String> {
    let steps: Vec<String> =
        turns.iter().filter_map(|why| picture::step_of(why)).map(|id| id.to_string()).collect();
    let ends = match steps.as_slice() {
        [] => return None,
        [only] => format!("step {only} waits its turn"),
        [first, .., last] => format!("{} steps wait their turn, {first} to {last}", steps.len()),
    };
    Some(format!("  {ends}; for one of them: lockkeeper explain STEP"))
}

/// One reason.
fn one(why: &Why, moment: &Moment) -> String {
    let who = match &why.owner {
        Owner::Person => "an operator".to_owned(),
        Owner::Agent(name) => format!("the agent of {name}"),
        Owner::Rollout => "the rollout itself".to_owned(),
    };
    let (best, others) = why.advice();
    let width = others
        .iter()
        .filter(|advice| advice.first.is_empty())
        .map(|advice| advice.to_string().len())
        .max()
        .unwrap_or(0);
    let line = |advice: &Advice| {
        format!("\n       {:width$}   {}", advice.to_string(), advice.effect).trim_end().to_owned()
    };
    let effect = why
        .actions
        .first()
        .filter(|first| first.command == best)
        .map(|first| format!("   ({})", first.effect));
    format!(
        "  {}\n     {}: {}\n     since {}   waiting for: {who}   then: {best}{}{}",
        why.subject,
        why.code,
        why.text,
        moment.since(why.since.0),
        effect.unwrap_or_default(),
        others.iter().map(line).collect::<String>()
    )
}

/// Members that do not serve although no rollout is under way.
fn failing(view: &StatusView) -> Vec<String> {
    let members = view.members.iter().filter(|_| view.rollout.as_ref().is_none_or(picture::is_over));
    let mut lines: Vec<String> = members
        .filter_map(|member| {
            let health = member.health.as_ref().filter(|health| health.state.is_failure())?;
            Some(format!("  {} failed its health check {} ago: {}", member.name, health.age, health.text))
        })
        .collect();
    if !lines.is_empty() {
        lines.push("     read the application's log there, and start it".to_owned());
        let upgraded = view
            .rollout
            .as_ref()
            .filter(|rollout| rollout.state == RolloutState::Completed && rollout.from != rollout.to);
        lines.extend(upgraded.map(|rollout| {
            format!(
                "       lockkeeper rollback   return to {}; it first says what would be lost",
                rollout.from
            )
        }));
    }
    lines
}
