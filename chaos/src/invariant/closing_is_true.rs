//! The closing text and the exit code say what is so. Users are said to be served only if they are.
//! An upgrade is said to be complete, or rolled back, exactly if the database and the members have that release. A command
//! gives up at a halt only if nothing goes on until a person acts.
//!
//! Source: the balancer, the services and the schema when the leader's status says it, and the history afterwards. Not stronger:
//! "not served" is not checked, "unknown" claims nothing, and agents learn of a crash or a boot only with their next health check. Only the light tier reports claims.

use super::{
    Case, Invariant, Name,
    history::{Decision, Told, lines},
};
use crate::{
    watch::{Claims, Seen},
    world::{Admin, NEW, OLD, Service, World, site::fits},
};
use lockkeeper_core::{
    ids::MemberName,
    view::{end::End, service::Users},
};
use std::collections::BTreeMap;

/// An agent checks its member at least every 10 s, and its next sign of life carries the result.
const NOTICED_WITHIN_MS: u64 = 13_000;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("users are said to be served, and are not")]
    NotServed,
    #[error("the result is {end:?}, and {who} has {found}")]
    Release { end: End, who: String, found: String },
    #[error("the command has given up at a halt, and the rollout went on by itself")]
    WentOn,
}

#[derive(Default)]
pub struct ClosingIsTrue {
    /// When each member could last answer.
    answered: BTreeMap<MemberName, u64>,
    /// Whether a command has exited at the present halt.
    has_given_up: bool,
}

fn is_let_in(world: &World, member: &MemberName) -> bool {
    world.balancer.servers.get(member).is_some_and(|server| server.admin == Admin::Ready)
}

impl ClosingIsTrue {
    fn check_users(&self, case: &Case<'_>, users: Users) -> Result<(), Broken> {
        let is_recent = |at: Option<&u64>| at.is_some_and(|at| case.now - at <= NOTICED_WITHIN_MS);
        let mut let_in = case.world.sites.keys().filter(|member| is_let_in(case.world, member));
        let are_served = let_in.any(|member| is_recent(self.answered.get(member)));
        if users == Users::Served && !are_served { Err(Broken::NotServed) } else { Ok(()) }
    }
}

fn check_release(case: &Case<'_>, claims: &Claims) -> Result<(), Broken> {
    let to = case.approved.map_or(NEW.0, |(plan, _)| plan.to.as_str());
    let (end, version) = match claims.end {
        Some(end @ End::Completed) => (end, to),
        Some(end @ (End::RolledBack | End::Failed)) => (end, OLD.0),
        Some(End::Halted) | None => return Ok(()),
    };
    let schema = case.world.database.schema;
    if !fits(version, schema) {
        return Err(Broken::Release {
            end,
            who: "the database".to_owned(),
            found: format!("schema {schema}"),
        });
    }
    let mut members = case.world.sites.iter().filter(|(_, site)| site.service != Service::None);
    match members.find(|(member, site)| site.link != version && !claims.without.contains(member.as_str())) {
        Some((member, site)) => {
            Err(Broken::Release { end, who: member.to_string(), found: site.link.clone() })
        }
        None => Ok(()),
    }
}

impl Invariant for ClosingIsTrue {
    fn name(&self) -> Name {
        Name::ClosingIsTrue
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        for (member, site) in &case.world.sites {
            if site.answers().is_some_and(|version| fits(version, case.world.database.schema)) {
                self.answered.insert(member.clone(), case.now);
            }
        }
        for line in lines(case) {
            match line.told {
                Told::Decided(
                    Decision::Automatic | Decision::GoesOn | Decision::Plan | Decision::Reinstated,
                ) if self.has_given_up => {
                    return Err(Broken::WentOn.into());
                }
                Told::Decided(_) | Told::Paused => self.has_given_up = false,
                _ => {}
            }
        }
        // An earlier one is of a state that the lines above have overtaken.
        let news = case.seen.iter().rev().take_while(|seen| !matches!(seen.seen, Seen::Event { .. }));
        for observation in news {
            let Seen::Closing(claims) = &observation.seen else { continue };
            self.has_given_up |= claims.end == Some(End::Halted);
            self.check_users(case, claims.users)?;
            check_release(case, claims)?;
        }
        Ok(())
    }
}
