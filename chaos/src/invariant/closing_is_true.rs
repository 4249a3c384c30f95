//! The closing text and the exit code say what is so. Users are said to be served only if they are, and not served only if they are
//! not. An upgrade is said to be complete, or rolled back, exactly if the database and the members have that release. What is said of
//! the schema and of lost writes is true. A command gives up at a halt only if nothing goes on until a person acts.
//!
//! Source: the balancer, the services and the database when the leader's status says it, and the history afterwards. Not stronger:
//! "unknown" claims nothing, and agents learn of a crash, a boot or a failover only with their next check. Only the light tier reports claims.

use super::{
    Case, Invariant, Name,
    history::{Decision, Told, lines},
};
use crate::{
    watch::{Claims, Seen},
    world::{Admin, Fact, NEW, OLD, Service, World, site::fits},
};
use lockkeeper_core::{
    ids::MemberName,
    rollout::closing::{Data, Lost},
    view::{end::End, service::Users},
};
use std::collections::BTreeMap;

/// An agent checks its member at least every 10 s, and its next sign of life carries the result.
const NOTICED_WITHIN_MS: u64 = 13_000;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("users are said to be served, and are not")]
    NotServed,
    #[error("users are said not to be served, and are")]
    Served,
    #[error("the result is {end:?}, and {who} has {found}")]
    Release { end: End, who: String, found: String },
    #[error(
        "the database is said to be {said:?}; it has schema {schema}, and restores have lost {lost} rows"
    )]
    Data { said: Data, schema: u32, lost: u64 },
    #[error("the command has given up at a halt, and the rollout went on by itself")]
    WentOn,
}

#[derive(Default)]
pub struct ClosingIsTrue {
    /// When each member could last answer, and when it last could not.
    answered: BTreeMap<MemberName, u64>,
    failed: BTreeMap<MemberName, u64>,
    /// Whether a command has exited at the present halt.
    has_given_up: bool,
    /// The schema when this rollout started.
    schema_before: Option<u32>,
    /// Rows in the database at the last check.
    rows: u64,
    /// Rows that this rollout's restores have lost.
    lost: u64,
    /// When the database last had a new primary.
    failed_over: Option<u64>,
}

fn is_let_in(world: &World, member: &MemberName) -> bool {
    world.balancer.servers.get(member).is_some_and(|server| server.admin == Admin::Ready)
}

impl ClosingIsTrue {
    fn check_users(&self, case: &Case<'_>, users: Users) -> Result<(), Broken> {
        let is_recent = |at: Option<&u64>| at.is_some_and(|at| case.now - at <= NOTICED_WITHIN_MS);
        let mut let_in = case.world.sites.keys().filter(|member| is_let_in(case.world, member));
        match users {
            Users::Served if !let_in.any(|member| is_recent(self.answered.get(member))) => {
                Err(Broken::NotServed)
            }
            Users::NotServed if let_in.any(|member| !is_recent(self.failed.get(member))) => {
                Err(Broken::Served)
            }
            _ => Ok(()),
        }
    }

    fn check_data(&self, case: &Case<'_>, said: Data) -> Result<(), Broken> {
        let (database, lost) = (&case.world.database, self.lost);
        let to = case.approved.map_or(NEW.0, |(plan, _)| plan.to.as_str());
        let is_as_before = database.schema == self.schema_before.unwrap_or(OLD.1);
        let is_true = match said {
            Data::Unmodified | Data::Restored(Lost::Unknown) => is_as_before,
            Data::Migrated => fits(to, database.schema) && !database.incomplete,
            Data::Restored(Lost::Nothing) => is_as_before && lost == 0,
            Data::Restored(Lost::Something) => is_as_before && lost > 0,
            Data::MayBePartlyMigrated | Data::NotRestored => true,
        };
        let is_unnoticed = self.failed_over.is_some_and(|at| case.now - at <= NOTICED_WITHIN_MS);
        if is_true || is_unnoticed {
            Ok(())
        } else {
            Err(Broken::Data { said, schema: database.schema, lost })
        }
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
            let answers = site.answers().is_some_and(|version| fits(version, case.world.database.schema));
            let books = if answers { &mut self.answered } else { &mut self.failed };
            books.insert(member.clone(), case.now);
        }
        let before = std::mem::replace(&mut self.rows, case.world.database.rows);
        for line in case.lines {
            match line.fact {
                Fact::Restored { rows, .. } => self.lost += before.saturating_sub(rows),
                Fact::FailedOver { .. } => self.failed_over = Some(case.now),
                _ => {}
            }
        }
        for line in lines(case) {
            match line.told {
                Told::Started => (self.schema_before, self.lost) = (Some(case.world.database.schema), 0),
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
            self.check_data(case, claims.data)?;
            check_release(case, claims)?;
        }
        Ok(())
    }
}
