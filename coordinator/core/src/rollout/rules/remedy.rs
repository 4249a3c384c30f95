//! Advice that several rules give. Asks the same questions as `apply`, so that what is advised is accepted.

use crate::{
    ids::MemberName,
    plan::{ActionKind, Direction, Step},
    rollout::{
        absent::unguarded_key,
        advice::{Advice, Choice, manual},
        apply::{may_exclude, stopped_by_rollout},
        automatic,
        excluded::worked,
        rollback::Method,
        state::{Rollout, StepPhase},
    },
};

/// What comes before most retries.
pub(super) const FIX: &str = "fix the cause";

/// The best advice, with what else a person may do.
pub(super) fn or(best: impl Into<Advice>, others: impl IntoIterator<Item = Advice>) -> Vec<Advice> {
    [best.into()].into_iter().chain(others).collect()
}

/// For a member whose agent is silent.
pub(super) fn away(rollout: &Rollout, member: &MemberName) -> Vec<Advice> {
    or(manual(format!("bring {member}'s agent back")), without(rollout, member))
}

/// How a rollout goes on without a member, if it can.
pub(super) fn without(rollout: &Rollout, member: &MemberName) -> Option<Advice> {
    let exclude = Choice::Exclude { member: member.clone(), powered_off: false };
    may_exclude(rollout, member, false).ok()?;
    Some(Advice { admin: may_exclude(rollout, member, true).is_err(), ..exclude.into() })
}

/// The one command that ends an outage which waits for a silent agent; none while users are served, and can wait for it.
pub(super) fn without_silent(rollout: &Rollout, member: &MemberName) -> Option<Advice> {
    let is_out = automatic::outage_began(rollout).is_some()
        && (rollout.serving().is_empty() || !automatic::has_let_users_in(rollout));
    let advice = without(rollout, member).filter(|_| is_out && rollout.automatic.recovers)?;
    if stopped_by_rollout(rollout, member).is_some() && !rollout.outputs.contains_key(&unguarded_key(member))
    {
        return Some(advice);
    }
    let off = Choice::Exclude { member: member.clone(), powered_off: true };
    Some(Advice {
        admin: advice.admin,
        ..off.after(format!("make sure that {member} is off, and stays off"))
    })
}

/// How a rollout goes on without the balancer that a step works.
pub(super) fn without_balancer(step: &Step) -> Option<Advice> {
    let balancer = worked(step)?;
    Some(
        Choice::ExcludeBalancer { balancer: balancer.clone() }
            .after(format!("if {balancer} is gone for good")),
    )
}

/// How a rollout returns to the old release, if it can.
pub(in crate::rollout) fn rollback(rollout: &Rollout) -> Option<Advice> {
    let (plan, method) = (&rollout.plan, rollout.rollback_method());
    let restores = method == Method::Restore;
    if rollout.way() != Direction::Forward || (restores && plan.restore.is_empty()) {
        return None;
    }
    if !restores && (plan.adopt.is_some() || plan.from == plan.to) {
        return Some(Choice::Abort.into());
    }
    let loss = match method {
        Method::Abort => "no data is lost",
        // The log does not know what people have done to the database since.
        Method::Restore => "shows first what data would be lost",
        // Only the hosts can tell about files.
        Method::SwitchBack => "no rows are lost",
    };
    Some(Advice { effect: format!("return to {}; {loss}", plan.from), ..Choice::Rollback { method }.into() })
}

/// How a rollback gets the consent that it waits for.
pub(in crate::rollout) fn rollback_again(rollout: &Rollout) -> Advice {
    let effect = format!("return to {}; shows first what data would be lost", rollout.plan.from);
    Advice { effect, ..Choice::Rollback { method: Method::Restore }.into() }
}

/// How it is given up instead.
pub(in crate::rollout) fn give_up(rollout: &Rollout) -> Advice {
    let effect = format!("give up the rollback, and put {} back in service", rollout.plan.to);
    Advice { effect, ..Choice::Resume.into() }
}

/// What can be done about any step that an agent has, or has failed at.
pub(in crate::rollout) fn of_attempt(
    rollout: &Rollout,
    step: &Step,
    agent_lives: impl Fn(&MemberName) -> bool,
) -> Vec<Advice> {
    use ActionKind::{ChangeSetting, RestoreSetting, Run, StartService, StopService, UpgradeDatabase};
    let prints = matches!(
        step.action.kind(),
        UpgradeDatabase | Run | StartService | StopService | ChangeSetting | RestoreSetting
    );
    let logs = prints.then(|| Choice::Logs { step: step.id }.into());
    let cancel = (!rollout.is_cancelled(step.id)).then(|| Choice::Cancel { step: step.id }.into());
    match rollout.phase(step.id) {
        Some(StepPhase::Assigned { member, .. }) if agent_lives(member) => {
            logs.into_iter().chain(cancel).collect()
        }
        Some(StepPhase::Failed { member, .. }) if agent_lives(member) => logs.into_iter().collect(),
        _ => Vec::new(),
    }
}
