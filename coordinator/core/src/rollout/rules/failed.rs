//! The last attempt at a step failed.

use super::{Wait, remedy, twin, upgrade};
use crate::{
    plan::{ActionKind, Direction, Step, Who},
    rollout::{
        apply::{Takeover, may_take_over},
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
    let retry = format!("lockkeeper retry {}", step.id);
    let Some(database) = step.grant.as_ref().filter(|_| step.action.kind() == ActionKind::UpgradeDatabase)
    else {
        let also = remedy::may_restore(rollout) && rollout.way() != Direction::Restore;
        let restore = also.then(|| "lockkeeper restore --reason R".to_owned());
        let without = match &step.who {
            Who::Member(member) => remedy::without(rollout, member),
            Who::Executor | Who::ExecutorNotHolder | Who::Holder(_) => remedy::without_balancer(step),
        };
        return Wait::for_person(code, text, remedy::or(retry, without.into_iter().chain(restore)));
    };
    let lost = rollout.grants.get(database).is_some_and(|grant| grant.lost);
    match upgrade::wait(rollout, database, code, text) {
        Some(wait) if !lost && may_take_over(rollout, database) == Ok(Takeover::Further) => {
            let remedy = format!("mend the cause, then {retry} (or: {})", wait.remedy);
            Wait { remedy, ..wait }
        }
        Some(wait) => wait,
        // Nobody gets another grant before this one is closed.
        None => match upgrade::failed_close(rollout, database) {
            Some(close) => {
                Wait::for_person(code, text, format!("mend the cause, then lockkeeper retry {}", close.id))
            }
            None => Wait::for_person(code, text, retry),
        },
    }
}
