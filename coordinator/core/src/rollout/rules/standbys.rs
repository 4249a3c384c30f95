//! Nothing relies on a fact that a failover could still take away, or has taken away.

use super::{Refusal, Survey, Wait};
use crate::{
    ids::{DatabaseName, StepId},
    observe::Standby,
    plan::{ActionKind, Step, Target, trial::size},
    rollout::{
        Rejection, Rollout, Word,
        advice::Choice,
        replication::{Fact, FactKind, History, watch::lost_step},
        state::GrantState,
        why::Owner,
    },
    time::span,
};

pub(super) fn refuses<'a>(survey: &Survey<'a>, step: &Step) -> Option<Refusal<'a>> {
    let (waits_for, wait) = holds(survey.rollout, step)?;
    Some(Refusal::new(Rejection::NotReady { step: step.id, waits_for }, move |_, _| wait))
}

/// The step whose effect this one waits for, and why.
pub(in crate::rollout) fn holds(rollout: &Rollout, step: &Step) -> Option<(StepId, Wait)> {
    let kind = step.action.kind();
    rollout.databases.iter().find_map(|(database, history)| {
        let own = matches!(&step.target, Target::Database(name) if name == database);
        let lets_in = matches!(kind, ActionKind::Admit | ActionKind::MaintenanceOff)
            || (own && kind == ActionKind::Unlock);
        if !own && !lets_in {
            return None;
        }
        let migrates = own && step.grant.is_some() && kind != ActionKind::CloseGrant;
        let needs = |fact| match fact {
            FactKind::Migration | FactKind::Restore => migrates || lets_in,
            FactKind::Lockout => migrates || (own && kind == ActionKind::RestoreDatabase),
            FactKind::Backup | FactKind::Unlock => migrates,
        };
        let closing = || closing(rollout, database, history).filter(|_| kind != ActionKind::CloseGrant);
        repairing(rollout, database, history)
            .or_else(closing)
            .or_else(|| Some(lagging(database, history, history.unreplicated(needs)?)))
    })
}

/// The same for the end of the rollout, after which nobody would put anything back.
pub(in crate::rollout) fn holds_end(rollout: &Rollout) -> Option<(StepId, Wait)> {
    rollout.databases.iter().find_map(|(database, history)| {
        repairing(rollout, database, history)
            .or_else(|| Some(lagging(database, history, history.unreplicated(|_| true)?)))
    })
}

fn repairing(rollout: &Rollout, database: &DatabaseName, history: &History) -> Option<(StepId, Wait)> {
    let (step, _) = lost_step(rollout, database, history)?;
    let text = format!("{database} has failed over; step {step} is being repeated on the new primary");
    Some((step, Wait::for_rollout(Word::DatabaseFailover, text)))
}

/// A step with a higher token would fence the closing out.
fn closing(rollout: &Rollout, database: &DatabaseName, history: &History) -> Option<(StepId, Wait)> {
    rollout
        .grants
        .get(database)
        .filter(|grant| grant.state == GrantState::Closing && history.failed_over_since(grant.token))?;
    let last = rollout.plan.steps.iter().rfind(|step| step.grant.as_ref() == Some(database))?;
    Some((last.id, Wait::for_rollout(Word::Order, format!("waits for step {}", last.id))))
}

fn lagging(database: &DatabaseName, history: &History, (kind, fact): (FactKind, &Fact)) -> (StepId, Wait) {
    let state = |standby: &Standby| match standby.position {
        Some(position) => format!("{} is {} behind", standby.name, size(fact.position - position)),
        None => format!("{} is not connected", standby.name),
    };
    let states: Vec<String> = history.behind(fact.position).map(state).collect();
    let mut text =
        format!("the {} of {database} has not reached every standby: {}", kind.word(), states.join(", "));
    let stalled = history.is_stalled();
    if stalled {
        text.push_str(&format!("; no progress for {}", span(history.seen_at.0 - history.progress_at.0)));
    }
    let exclude = |standby: &Standby| {
        Choice::ExcludeInstance { instance: standby.name.clone() }
            .after(format!("bring {} back; or make sure that it cannot become the primary", standby.name))
    };
    let actions = history.behind(fact.position).filter(|_| stalled).map(exclude);
    let owner = if stalled { Owner::Person } else { Owner::Rollout };
    (fact.step, Wait { owner, holds: stalled, ..Wait::for_person(Word::StandbyBehind, text, actions) })
}
