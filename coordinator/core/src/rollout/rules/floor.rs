//! The capacity floor of a rolling plan: a member is taken out only while enough others are in the balancer.
//!
//! The serial run keeps a second member from being taken out; here those count as out, too, whose agents are silent and
//! those whose drain is not reverted yet. Time and silence only ever make it wait.

use super::{Sight, Wait, remedy};
use crate::rollout::advice::manual;
use crate::{
    ids::MemberName,
    plan::{ActionKind, ChangeKey, Direction, Step, Target},
    rollout::word::Word,
};

/// Too few would be left in the balancer, or nobody could bring the member through and back in.
pub(super) fn holds(sight: &Sight<'_>, step: &Step) -> Option<Wait> {
    const REMEDY: &str = "bring the missing agents back, see lockkeeper members";
    let (rollout, facts) = (sight.rollout, sight.facts);
    let floor = usize::try_from(rollout.plan.policy.capacity_floor?).unwrap_or(usize::MAX);
    let Target::Balancer(balancer, member) = &step.target else { return None };
    // In a rollback the member that is drained is the one that is out already.
    if step.action.kind() != ActionKind::Drain || rollout.way_of(step.id) != Direction::Forward {
        return None;
    }
    if !facts.is_alive(member, rollout) {
        let text =
            format!("{member} has been unreachable for {}, so it is not drained", facts.silence(member));
        // An excluded member serves nobody, so nobody is missed.
        return (!rollout.excluded.has(member))
            .then(|| Wait::for_person(Word::MemberAway, text, remedy::away(rollout, member)));
    }
    let servers = &rollout.plan.targets.balancers.get(balancer)?.servers;
    let (away, present): (Vec<&MemberName>, Vec<&MemberName>) =
        servers.keys().filter(|other| *other != member).partition(|other| {
            let drained = |key: &&ChangeKey| key.0 == format!("{balancer}/{other}");
            let out =
                rollout.excluded.has(other) || rollout.changes_to_revert().any(|(key, _)| drained(&key));
            out || !facts.is_alive(other, rollout)
        });
    (present.len() < floor).then(|| {
        let away = away.iter().map(|member| member.as_str()).collect::<Vec<_>>().join(" ");
        let left = present.len();
        let text = format!(
            "without {member} only {left} would be left in {balancer}, the minimum is {floor}; missing: {away}"
        );
        Wait::for_person(Word::CapacityFloor, text, [manual(REMEDY)])
    })
}
