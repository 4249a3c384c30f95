//! The rollout as a whole stands still: a person paused it, or something is wrong.

use super::{Wait, failed, remedy, twin, upgrade};
use crate::rollout::advice::{Advice, Choice};
use crate::{
    ids::MemberName,
    plan::ActionKind,
    rollout::{
        absent,
        apply::failed_steps,
        automatic::{self, PolicyStage},
        command::{Command, HaltCause},
        next::Facts,
        state::{Decision, Rollout, Status, StepPhase},
        word::Word,
    },
    time::LogTime,
    wording,
};

/// Why it stands still and since when; none if it does not.
pub(in crate::rollout) fn wait(rollout: &Rollout, facts: &Facts) -> Option<(LogTime, Wait)> {
    match rollout.status() {
        Status::Paused(Decision { by, reason, since }) => {
            let text = format!("paused by {by}: {reason}");
            Some((since, Wait::for_person(Word::Paused, text, [Choice::Resume.into()])))
        }
        Status::Halted { cause, since } => {
            let mut wait = with_policy(rollout, facts, &cause);
            if rollout.is_reopened_by_hand() {
                wait.text.push_str("; the reopened site stays up until you continue or roll back");
            }
            Some((since, wait))
        }
        Status::Running
        | Status::Aborting
        | Status::Restoring
        | Status::Completed { .. }
        | Status::Aborted { .. }
        | Status::Restored { .. } => None,
    }
}

/// Adds what `on_failure` makes of the halt.
fn with_policy(rollout: &Rollout, facts: &Facts, cause: &HaltCause) -> Wait {
    let by_itself = |how: &str| {
        Wait::for_rollout(Word::AutomaticRollback, format!("{}; {how}", describe(rollout, cause)))
    };
    let (stage, missing) = (automatic::stage(rollout), automatic::missing(rollout, facts));
    // Only the leader decides that an agent is silent, so a follower's facts do not lead to its choice.
    let is_left_behind =
        |member: &MemberName| !is_back(rollout, facts, member) && absent::course(rollout, member).is_some();
    if rollout.plan.bound.members.keys().any(is_left_behind)
        || matches!(automatic::choose(rollout, facts), Some(Command::AutoContinue { .. }))
    {
        return by_itself("continuing automatically");
    }
    let wait = halted(rollout, facts, cause);
    let (more, first) = match (stage, missing) {
        (None, _) => return wait,
        (Some(PolicyStage::Declined(reason)), _) if matches!(cause, HaltCause::BackInService { .. }) => {
            (format!("no rollback: {}", crate::rollout::closing::obstacle(rollout, &reason)), None)
        }
        (Some(PolicyStage::Declined(reason)), _) => (format!("no automatic rollback: {reason}"), None),
        // The policy does the rest.
        (Some(_), Some(member)) => (
            format!("the automatic rollback waits for the agent of {member}"),
            remedy::without_silent(rollout, member),
        ),
        (Some(_), None) => return by_itself("rolling back automatically"),
    };
    let is_other = |advice: &&Advice| first.is_none() || !matches!(advice.choice, Choice::Exclude { .. });
    let actions = first.iter().chain(wait.actions.iter().filter(is_other)).cloned().collect();
    Wait { text: format!("{}; {more}", wait.text), actions, ..wait }
}

/// As long as a step is failed, only trying that again helps, whatever the first cause was.
fn halted(rollout: &Rollout, facts: &Facts, cause: &HaltCause) -> Wait {
    let (code, text) = (cause.code(), describe(rollout, cause));
    if let HaltCause::UpgraderLost { database, .. } = cause
        && let Some(wait) = upgrade::after_grant(rollout, database, code, &text)
    {
        return wait;
    }
    let failed = failed_steps(rollout).next().and_then(|id| rollout.step(id));
    if let Some(step) = failed.filter(|step| {
        step.action.kind() == ActionKind::UpgradeDatabase
            || rollout.has_refused_loss(step)
            || rollout.has_found_no_place(step)
    }) && !matches!(cause, HaltCause::TwinGroup { .. })
    {
        return failed::wait(rollout, step, code, &text);
    }
    let next = failed.map_or(Choice::Resume, |step| Choice::Retry { step: step.id });
    if let HaltCause::MemberLost { member, .. } | HaltCause::UpgraderLost { member, .. } = cause
        && is_back(rollout, facts, member)
    {
        return Wait::for_person(code, format!("{text}; {member}'s agent is back"), [next.into()]);
    }
    let (first, without) = match cause {
        HaltCause::StepFailed { .. } => (remedy::FIX.to_owned(), failed.and_then(remedy::without_balancer)),
        HaltCause::MemberLost { member, .. }
            if let Some(without) = remedy::without_silent(rollout, member) =>
        {
            let back = next.after(format!("bring {member}'s agent back"));
            return Wait::for_person(code, text, [without, back]);
        }
        HaltCause::MemberLost { member, .. } | HaltCause::NoAnswer { member, .. } => {
            (format!("bring {member}'s agent back"), remedy::without(rollout, member))
        }
        HaltCause::MemberFailed { member, .. } => (remedy::FIX.to_owned(), remedy::without(rollout, member)),
        HaltCause::UpgraderLost { member, .. } => (format!("bring {member}'s agent back"), None),
        HaltCause::RevertDiffers { key } => (format!("fix {key} by hand"), None),
        HaltCause::Recovered { .. } => ("join the lost members again".to_owned(), None),
        HaltCause::OutageTooLong { .. } => return Wait::for_person(code, text, [next.into()]),
        HaltCause::ErrorsRose { .. } | HaltCause::BackInService { .. } => {
            let accept = next.after("if the errors are acceptable");
            return Wait::for_person(code, text, remedy::rollback(rollout).into_iter().chain([accept]));
        }
        HaltCause::ReopenedByHand { .. } => ("if users may be put out again".to_owned(), None),
        HaltCause::TwinGroup { .. } => return twin::wait(rollout, code, &text),
    };
    Wait::for_person(code, text, remedy::or(next.after(first), without))
}

/// The cause of a halt; for a failed step also what it does and where it ran.
pub(crate) fn describe(rollout: &Rollout, cause: &HaltCause) -> String {
    if let HaltCause::StepFailed { step: id, code } = cause
        && let (Some(step), Some(StepPhase::Failed { member, .. })) = (rollout.step(*id), rollout.phase(*id))
    {
        let title = wording::step_title(step.action.kind());
        return format!("step {id} failed on {member}: {title} ({}), {code}", step.target);
    }
    cause.to_string()
}

/// Whether its agent was heard. That it counts as alive is too little: a new leader lets everybody count so for a while.
pub(in crate::rollout) fn is_back(rollout: &Rollout, facts: &Facts, member: &MemberName) -> bool {
    let seen = facts.members.get(member).and_then(|sight| sight.last_seen);
    *member == facts.me || seen.is_some_and(|seen| facts.now.since(seen) < rollout.plan.policy.lost_after)
}
