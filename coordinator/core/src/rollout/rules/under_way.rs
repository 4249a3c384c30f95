//! An agent has the step.

use super::{Wait, remedy};
use crate::rollout::advice::{Advice, Choice, manual};
use crate::{
    ids::MemberName,
    plan::Step,
    rollout::{
        command::BlockedReport,
        excluded::FORGOTTEN_NODE,
        next::Facts,
        state::{Rollout, StepPhase},
        why::Owner,
        word::Word,
    },
};

/// None for a step that no agent has.
pub(in crate::rollout) fn wait(rollout: &Rollout, facts: &Facts, step: &Step) -> Option<Wait> {
    let record = rollout.record(step.id)?;
    let StepPhase::Assigned { member, blocked, .. } = &record.phase else { return None };
    if let Some(report) = blocked.as_ref().filter(|report| !report.goes_on()) {
        let remedy = if report.is_missed() {
            missed(rollout, member)
        } else {
            remedy::or(
                manual(report.remedy.clone() + &perhaps_excluded(rollout, report)),
                remedy::rollback(rollout).filter(|_| report.code == Word::CapacityFloor.as_str()),
            )
        };
        // An agent sees who is out of the balancer for other reasons.
        let holds = report.code == Word::CapacityFloor.as_str();
        return Some(Wait { holds, ..Wait::for_person(&report.code, &report.text, remedy) });
    }
    let silent = facts.silence(member);
    let spent = facts.assigned.get(&(step.id, record.attempt)).map(|since| facts.now.since(*since));
    // Past it people shall know; only the hard limit ends the attempt.
    let late = if spent.is_some_and(|spent| spent >= step.deadline.soft) {
        let hard = crate::rollout::old_processes::time_limit(rollout, step);
        format!("; slower than the expected {}, times out after {hard}", step.deadline.soft)
    } else {
        String::new()
    };
    if !step.dialog().is_empty() {
        // Its command waits for somebody, and nobody can tell from outside whether that is over.
        let text = format!("waiting for a manual step on {member}, last contact {silent} ago{late}");
        let remedy = format!("on {member}: {}", step.dialog().join("; "));
        return Some(Wait::for_person(Word::ByHand, text, [manual(remedy)]));
    }
    let seen = blocked.as_ref().map(|b| format!("; not healthy yet: {}", b.text)).unwrap_or_default();
    let text = format!("running on {member}, last contact {silent} ago{late}{seen}");
    Some(Wait { owner: Owner::Agent(member.to_string()), ..Wait::for_rollout(Word::UnderWay, text) })
}

/// A member that is left out may run still: then its sessions are an unknown client's.
fn perhaps_excluded(rollout: &Rollout, blocked: &BlockedReport) -> String {
    let names: Vec<&str> = rollout.excluded.members.keys().map(MemberName::as_str).collect();
    if blocked.code != FORGOTTEN_NODE || names.is_empty() {
        return String::new();
    }
    format!(
        "; if it is {}, which is excluded: stop its application there, or power off its host",
        names.join(" or ")
    )
}

/// For an agent that is missed while it closes a migration attempt, which everything else waits
/// for.
pub(super) fn missed(rollout: &Rollout, member: &MemberName) -> Vec<Advice> {
    let witness = !rollout.plan.bound.members.contains_key(member);
    let remove = witness.then(|| {
        let keeps = rollout.plan.targets.databases.keys().any(|d| rollout.keeper(d) == Some(member));
        Choice::RemoveMember { member: member.clone() }.after(if keeps {
            "if you do not need the backup stored on it"
        } else {
            ""
        })
    });
    remedy::away(rollout, member).into_iter().chain(remove).collect()
}
