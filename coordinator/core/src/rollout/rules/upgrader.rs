//! Nobody who may upgrade a database is heard of; and else who is elected. A score is a type.

use super::{executor, worker::Nobody};
use crate::{
    ids::{DatabaseName, MemberName},
    plan::{Action, SharedTarget, Step},
    rollout::{apply::grant_first_step, command::Command, next::Facts, state::Rollout, word::Word},
};
use std::cmp::Reverse;

/// Elects who upgrades the database, and hands its lockout to another agent first.
pub(super) fn elect(
    rollout: &Rollout,
    facts: &Facts,
    step: &Step,
    database: &DatabaseName,
) -> Result<Command, Nobody> {
    // Only the migration attempt's first step asks for an election; the others wait for it by their
    // order.
    if grant_first_step(rollout, database).map(|s| s.id) != Some(step.id) {
        return Err((Word::NoGrant, format!("no migration of {database} is in progress")));
    }
    let Some((member, other)) = best(rollout, facts, database) else {
        let text = match rollout.successors.get(database) {
            Some(named) => format!(
                "{named}, chosen to take over the migration of {database}, is unreachable; choose another with `lockkeeper takeover`"
            ),
            None => format!("no member that may migrate {database} is reachable"),
        };
        return Err((Word::NoUpgrader, text));
    };
    let target = SharedTarget::Database(database.clone());
    if rollout.executors.get(&target) != Some(&member) || rollout.plan.policy.is_sole_agent(&target, &member)
    {
        return Ok(Command::Elect { rollout: rollout.id, database: database.clone(), member });
    }
    match other {
        Some(other) => Ok(Command::SetExecutor { rollout: rollout.id, target, member: other }),
        None => {
            let text = format!(
                "{member} cannot both migrate {database} and manage its lockout; a second agent is needed"
            );
            Err((Word::NoExecutor, text))
        }
    }
}

/// What speaks for a member as upgrader, the most important first. The greatest is chosen.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct UpgraderScore {
    /// Another agent can manage the database's lockout meanwhile. Without that no migration attempt begins.
    manages_lockout: bool,
    /// It was not lost with the migration attempt before this one.
    not_lost: bool,
    /// Users get to it again. Who was taken out by hand before stays out, and the first one back shall end the outage.
    comes_back: bool,
    /// It does not keep the database's backup: one accident shall not cost the upgrade and the rollback.
    not_keeper: bool,
    /// The trial ran there. Another host may have another runtime or configuration.
    tried: bool,
    /// It manages the database's lockout; changing that costs a hand-over.
    not_executor: bool,
    /// Losing the leader and losing the upgrader should be two accidents, not one.
    not_leader: bool,
    order: Reverse<usize>,
}

/// The member that should upgrade `database`, and who could manage its lockout meanwhile; none if no candidate is heard of.
fn best(
    rollout: &Rollout,
    facts: &Facts,
    database: &DatabaseName,
) -> Option<(MemberName, Option<MemberName>)> {
    let candidates = rollout.plan.policy.upgraders.get(database)?;
    let target = SharedTarget::Database(database.clone());
    let at_lockout = rollout.executors.get(&target);
    let lost = rollout.grants.get(database).filter(|grant| grant.lost).map(|grant| &grant.member);
    candidates
        .iter()
        .enumerate()
        .filter(|(_, m)| facts.is_alive(m, rollout) && !rollout.excluded.has(m))
        .filter(|(_, m)| rollout.successors.get(database).is_none_or(|named| named == *m))
        .map(|(at, m)| {
            let comes_back = comes_back(rollout, m);
            let other = executor::candidate(rollout, facts, &target, |other| other != m);
            let score = UpgraderScore {
                manages_lockout: other.is_some(),
                not_lost: lost != Some(m),
                comes_back,
                tried: rollout.trials.get(database).is_some_and(|trial| trial.on == *m),
                not_keeper: rollout.keeper(database) != Some(m),
                not_executor: at_lockout != Some(m),
                not_leader: facts.me != *m,
                order: Reverse(at),
            };
            (score, m, other)
        })
        .max()
        .map(|(_, m, other)| (m.clone(), other))
}

/// Whether a member is behind no balancer, or gets users of one again.
fn comes_back(rollout: &Rollout, member: &MemberName) -> bool {
    let drained = rollout
        .plan
        .steps
        .iter()
        .filter(|step| matches!(&step.action, Action::Drain(server) if server.member == *member));
    let mut changes =
        drained.filter_map(|step| rollout.temporary_changes.get(step.makes_change.as_ref()?)).peekable();
    changes.peek().is_none() || changes.any(|change| !change.was_out())
}
