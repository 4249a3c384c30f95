//! What stands in the way of a plan at this moment, from what every agent sees: it would be met with users out.

pub use super::balancers::nobody_in;

use super::{
    Finding, FindingVerdict, Looks, Needs, agents::unfinished, balancers::silence, code, foreign_locks,
};
use crate::{
    fault::{Fault, FaultCode, Report},
    ids::DatabaseName,
    observe::{ForeignLock, Late},
    plan::{
        Observed, Plan,
        trial::{self, TrialHistory, TrialObjection},
    },
    step::Precondition,
    time::LogTime,
};
use std::collections::BTreeSet;

/// Refuses to upgrade a database in which another tool left its lock: the migration would wait for it, with users out, and give
/// up. One whose owner may be alive can end by itself.
pub fn refuse(looks: &Looks, plan: &Plan) -> Result<(), Report> {
    let faults: Vec<Fault> = locks(looks, plan).filter_map(|(name, lock)| lock.fault(name)).collect();
    if faults.is_empty() { Ok(()) } else { Err(Report::new(faults, String::new())) }
}

/// What hosts have not looked at in time, of all that a plan touches: it is not known to be in order. A release is not among it,
/// because its own step reads it again while users are served.
pub fn unseen(looks: &Looks, needs: &Needs) -> Vec<Finding> {
    let late = looks
        .iter()
        .flat_map(|(member, look)| look.iter().flat_map(|facts| &facts.late).map(move |late| (member, late)));
    let needed = late.filter(|(_, late)| late.what != Late::RELEASE).filter_map(|(member, late)| {
        let subject = late.subject_on(member);
        let text = format!("check incomplete: {member} is still checking {late}");
        needs
            .concerns(subject)
            .then(|| Finding { verdict: FindingVerdict::Blocked, ..unfinished(subject, text) })
    });
    needed.collect()
}

/// Adds what is [`unseen`] to `findings`, in place of the warnings that say the same.
pub fn add_unseen(findings: &mut Vec<Finding>, looks: &Looks, needs: &Needs) {
    let unseen = unseen(looks, needs);
    findings
        .retain(|old| old.code != code::UNFINISHED || unseen.iter().all(|new| new.subject != old.subject));
    findings.extend(unseen);
}

/// What was observed, without whoever was left out since the plan's rollout began: that matters no more to it.
pub fn of_those_left(mut observed: Observed, plan: &Plan) -> Observed {
    let (before, since): (BTreeSet<_>, BTreeSet<_>) =
        observed.excluded.into_iter().partition(|member| plan.bound.excluded.contains(member));
    observed.excluded = before;
    observed.members.retain(|member, _| !since.contains(member));
    for servers in observed.balancers.values_mut() {
        servers.retain(|member, _| !since.contains(member));
    }
    observed
}

/// What may be in order again by the time that the plan is applied.
pub fn warn(looks: &Looks, plan: &Plan) -> Vec<Fault> {
    let held = locks(looks, plan).filter_map(|(name, lock)| lock.obstacle(name));
    let silent = plan.targets.balancers.keys().filter_map(|name| {
        let why = silence(looks, name)?;
        let text = format!("{name} cannot be queried now, so no member could be drained");
        let help = "fix this before lockkeeper apply; verify with lockkeeper check";
        Some(Fault::new(FaultCode::InTheWay, text).found(why).help(help.to_owned()))
    });
    held.chain(silent).chain(super::rollback::limits_of_plan(plan, looks)).collect()
}

/// Other tools' locks in databases that the plan upgrades.
fn locks<'a>(looks: &'a Looks, plan: &'a Plan) -> impl Iterator<Item = (&'a DatabaseName, &'a ForeignLock)> {
    let needs: BTreeSet<_> = plan.steps.iter().flat_map(|step| step.action.preconditions()).collect();
    let upgraded = plan
        .targets
        .databases
        .keys()
        .filter(move |name| needs.contains(&Precondition::Migratable((*name).clone())));
    let seen = upgraded.filter_map(|name| Some((name, foreign_locks(looks, name)?.ok()?)));
    seen.flat_map(|(name, seen)| seen.locks.iter().map(move |lock| (name, lock)))
}

/// Whether a finding would stop steps with these needs once users are out.
pub fn stops(finding: &Finding, needs: &Needs) -> bool {
    if [code::UNKNOWN_CLIENT, code::LOGIN_STAYS, code::STANDBY_AWAY, code::POOLER_QUEUES]
        .contains(&finding.code.as_str())
    {
        return DatabaseName::new(finding.subject.as_str())
            .is_ok_and(|name| needs.any(&Precondition::OnlyMembersWrite(name)));
    }
    finding.verdict == FindingVerdict::Blocked && needs.concerns(&finding.subject)
}

/// Refuses a plan for each finding that [`stops`] it and that no `CODE` or `CODE:SUBJECT` of `skipped` names.
pub fn would_stop(findings: &[Finding], needs: &Needs, skipped: &BTreeSet<String>) -> Result<(), Report> {
    let faults = findings.iter().filter(|finding| stops(finding, needs)).filter_map(|finding| {
        let name = format!("{}:{}", finding.code, finding.subject);
        let remedy = format!("{}; to start despite this finding, add --skip {name}", finding.remedy);
        (!skipped.contains(&finding.code) && !skipped.contains(&name))
            .then(|| Fault::would_stop(&finding.subject, finding.coded(), remedy))
    });
    let faults: Vec<Fault> = faults.collect();
    if faults.is_empty() { Ok(()) } else { Err(Report::new(faults, String::new())) }
}

/// Whether only another look can tell if a plan may begin. Not once something stops it: a host tells a failure that came late only once.
pub fn is_undecided(
    looks: &Looks,
    findings: impl FnOnce() -> Vec<Finding>,
    needs: &Needs,
    skipped: &BTreeSet<String>,
) -> bool {
    would_stop(&unseen(looks, needs), needs, skipped).is_err()
        && would_stop(&findings(), needs, skipped).is_ok()
}

/// What the known trials have against a plan. `required`: the policy demands a passed trial.
pub fn trials(plan: &Plan, known: &TrialHistory, now: LogTime, required: bool) -> Vec<Finding> {
    let again = format!("lockkeeper trial --to {}", plan.to);
    let found = trial::against(plan, known, now, required).into_iter().map(|(database, objection)| {
        let blocked = |code: &str, text: String, remedy: &str| {
            Finding::new(database.as_str(), FindingVerdict::Blocked, code, text, remedy)
        };
        match objection {
            TrialObjection::UnderWay(on) => blocked(
                code::TRIAL_RUNS,
                format!("a trial of its upgrade is running on {on}"),
                "wait for it to end, or press Ctrl-C where it was started",
            ),
            TrialObjection::Failed { on, told } => blocked(
                code::TRIAL_FAILED,
                format!("this upgrade was tried on a copy on {on} and failed: {told}"),
                &format!("fix that, then try again: {again}"),
            ),
            TrialObjection::NonePassed => blocked(
                &FaultCode::NotTried.to_string(),
                "no trial of this upgrade, with the files that are staged now, has passed in the last 7 days"
                    .to_owned(),
                &again,
            ),
        }
    });
    found.collect()
}

#[cfg(test)]
mod tests;
