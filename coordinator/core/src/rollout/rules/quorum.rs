//! A voter's host is rebooted only while the other voters are a majority.

use super::{Sight, Wait, remedy, stopped::is_back};
use crate::{
    plan::Step,
    plan::{Action, ActionKind, Direction, Target},
    rollout::word::Word,
};

pub(super) fn holds(sight: &Sight<'_>, step: &Step) -> Option<Wait> {
    let (rollout, member) = (sight.rollout, &step.serial.as_ref()?.member);
    // It is not taken out of service for a reboot that would have to wait.
    let leads_there =
        matches!(step.action.kind(), ActionKind::Drain | ActionKind::StopService | ActionKind::Run);
    if !leads_there || rollout.way() != Direction::Forward || rollout.excluded.has(member) {
        return None;
    }
    let voters = rollout.plan.steps.iter().find_map(|step| match (&step.action, &step.target) {
        (Action::Run(run), Target::Member(host)) if host == member => run.reboot.as_ref(),
        _ => None,
    })?;
    let (present, away): (Vec<_>, Vec<_>) = voters
        .iter()
        .filter(|voter| *voter != member)
        .partition(|voter| is_back(rollout, sight.facts, voter));
    let missing = away.first().filter(|_| present.len() <= voters.len() / 2)?;
    let text = format!("rebooting {member} would lose the quorum, because {missing} is unreachable");
    Some(if sight.facts.is_alive(missing, rollout) {
        // A new leader has not heard everybody yet.
        Wait::for_rollout(Word::MemberAway, text)
    } else {
        Wait::for_person(Word::MemberAway, text, remedy::away(rollout, missing))
    })
}
