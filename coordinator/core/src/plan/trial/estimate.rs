//! Estimates for the steps around a migration that a trial has timed.
//!
//! Without a trial every estimate is generous, since nothing is known. Their sum would be most of a short outage.

use super::{Trial, TrialHistory, counting};
use crate::{
    plan::{Action, ActionKind, Plan, Targets, auto::Timed},
    time::Millis,
};

/// What a step usually takes that does not depend on the data.
fn usual(action: &Action, targets: &Targets, stays: bool) -> Option<Millis> {
    use ActionKind as K;
    let balancer = match action {
        Action::Drain(server) | Action::Admit(server) => targets.balancers.get(&server.balancer),
        _ => None,
    };
    let reloads = balancer.is_some_and(|spec| spec.kind.is_set_by_reload());
    Some(Millis(match action.kind() {
        K::CreateLogin | K::SwitchRelease => 20,
        K::Drain if reloads => 500,
        K::Admit if reloads || balancer.is_some_and(|spec| spec.admit_at_once) => 300,
        K::Drain | K::ProveNoWriters | K::AdmitMigration | K::Unlock => 100,
        K::CloseGrant if stays => 100,
        K::LockOut => 150,
        K::CloseGrant => 400,
        K::StopService => 500,
        // The balancer's own health check comes first.
        K::Admit => 1_000,
        _ => return None,
    }))
}

/// Replaces the default estimates, and whatever was assumed of a start that the trial has measured.
pub(super) fn put_on(plan: &mut Plan, trial: &Trial) {
    let stays = plan.steps.iter().any(|step| step.begins_stay().is_some());
    // A window has to leave time for the slowest drain.
    let expects_drains = plan.policy.window.is_none();
    let mut steps = plan.steps.iter_mut().peekable();
    while let Some(step) = steps.next() {
        let kind = step.action.kind();
        if kind == ActionKind::StartService
            && let Some(took) = trial.report.start_took
            && let Some(check) = steps.next_if(|next| next.action.kind() == ActionKind::Prove)
        {
            (step.estimate, check.estimate) = (Millis(100), took);
        } else if let (Action::SwitchRelease(switch), Some(took)) = (&step.action, trial.report.switch_took)
            && switch.release.is_some()
        {
            step.estimate = took;
        } else if let (ActionKind::StageRelease, Some(took)) = (kind, trial.report.stage_took) {
            step.estimate = took;
        } else if step.estimate == kind.properties().limits.1 || (kind == ActionKind::Drain && expects_drains)
        {
            step.estimate = usual(&step.action, &plan.targets, stays).unwrap_or(step.estimate);
        }
    }
}

/// None unless the migration of every database has passed.
pub(in crate::plan) fn timed(plan: &Plan, trials: &TrialHistory) -> Option<Timed> {
    let trials = counting(plan, trials, plan.observed);
    let all = || trials.iter().map(|(_, trial)| trial);
    let passed = !trials.is_empty() && all().all(|trial| trial.passed() && !trial.report.backup_only);
    passed.then(|| Timed::Trial {
        took: Millis(all().map(|trial| trial.whole().0).sum()),
        start: all().any(|trial| trial.report.start_took.is_some()),
    })
}
