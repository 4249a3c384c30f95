//! Nobody who may do the step is heard of.

use super::{Wait, executor, remedy, upgrader};
use crate::rollout::advice::manual;
use crate::{
    ids::MemberName,
    plan::{Step, Who},
    rollout::{
        command::Command,
        next::Facts,
        state::{GrantState, Rollout},
        word::Word,
    },
};

pub(super) type Nobody = (Word, String);

/// Who does the step now, or what must be committed before anybody can.
pub(in crate::rollout) fn choose(rollout: &Rollout, facts: &Facts, step: &Step) -> Result<Command, Wait> {
    let by = |member: &MemberName, may: bool| {
        if may && facts.is_alive(member, rollout) {
            return Ok(Command::Assign { rollout: rollout.id, step: step.id, member: member.clone() });
        }
        Err((Word::MemberAway, format!("{member} has been unreachable for {}", facts.silence(member))))
    };
    let chosen = match &step.who {
        Who::Member(member) => by(member, true),
        Who::MigratingNode(database) => match rollout.grants.get(database) {
            Some(grant) if grant.state != GrantState::Closed => {
                by(&grant.member, grant.state == GrantState::Open)
            }
            Some(_) | None => upgrader::elect(rollout, facts, step, database),
        },
        Who::Executor => {
            let never = rollout.grant_before(step).map(|grant| &grant.member);
            executor::assign(rollout, facts, step, never)
        }
        Who::ExecutorNotMigrating => {
            let migrating_node = step.grant.as_ref().and_then(|d| rollout.grants.get(d)).map(|g| &g.member);
            executor::assign(rollout, facts, step, migrating_node)
        }
    };
    chosen.map_err(|(word, text)| {
        let back = manual("bring its agent back, see lockkeeper members");
        let remedy = match &step.who {
            Who::Member(member) if let Some(without) = remedy::without_silent(rollout, member) => {
                vec![without, back]
            }
            Who::Member(member) => remedy::or(back, remedy::without(rollout, member)),
            Who::MigratingNode(_) | Who::Executor | Who::ExecutorNotMigrating => vec![back],
        };
        // Who waits for a migration attempt waits for its first step.
        Wait { holds: word != Word::NoGrant, ..Wait::for_person(word, text, remedy) }
    })
}
