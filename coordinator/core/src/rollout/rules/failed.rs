//! The last attempt at a step failed.

use super::{Wait, remedy, twin, upgrade};
use crate::rollout::advice::Choice;
use crate::{
    plan::{ActionKind, Step, Who},
    rollout::{
        marks::TWIN_GROUP,
        state::{Rollout, StepPhase},
    },
};

/// `code` and `text` are what people are told of it.
pub(in crate::rollout) fn wait(rollout: &Rollout, step: &Step, code: &str, text: &str) -> Wait {
    let phase = rollout.phase(step.id);
    if matches!(phase, Some(StepPhase::Failed { code, .. }) if code == TWIN_GROUP) {
        return twin::wait(rollout, code, text);
    }
    if let Some(database) = step.grant.as_ref().filter(|_| step.action.kind() == ActionKind::UpgradeDatabase)
    {
        return upgrade::failed(rollout, step, database, code, text);
    }
    if rollout.has_refused_loss(step) {
        return Wait::for_person(code, text, [Choice::AcceptLoss { rows: None }.into()]);
    }
    if rollout.has_found_no_place(step) {
        return Wait::for_person(code, text, [remedy::rollback_again(rollout)]);
    }
    // A retry is refused until the rollback has halted.
    if rollout.goes_on() && rollout.goes_on_past(step) {
        return Wait::for_rollout(
            code,
            format!("{text}; the rollback continues with the other members first"),
        );
    }
    if rollout.goes_on() && rollout.passed_over_for(step).is_some() {
        return Wait::for_rollout(
            code,
            format!("{text}; the upgrade continues with the other members first"),
        );
    }
    let restore = remedy::rollback(rollout).filter(|_| rollout.may_restore());
    let without = match &step.who {
        Who::Member(member) => remedy::without(rollout, member),
        Who::Executor | Who::ExecutorNotMigrating | Who::MigratingNode(_) => remedy::without_balancer(step),
    };
    let retry = Choice::Retry { step: step.id };
    Wait::for_person(code, text, remedy::or(retry, without.into_iter().chain(restore)))
}
