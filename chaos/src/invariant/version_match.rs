//! No member runs a release against a schema that the release does not fit, and Lockkeeper starts none that would. So no
//! application writes into a database that was upgraded and opened without it: whoever has a session writes, and one that was
//! cut off has one again as soon as its link is back and the database unlocked.
//!
//! Source: each member's running release and its session, and the database's version row, sampled after every tick; the
//! releases that effects start. The application's own refusal to serve is not relied on. Not stronger: an application that
//! its machine starts by itself may find a schema that is not its own, as long as it does not run on it.

use super::{Case, Invariant, Name};
use crate::world::{Fact, NEW, OLD, Service};
use lockkeeper_core::ids::MemberName;

#[derive(Debug, thiserror::Error)]
#[error("{member} {does} {version} on schema {schema}")]
struct Broken {
    member: MemberName,
    does: &'static str,
    version: String,
    schema: u32,
}

#[derive(Default)]
pub struct VersionMatch;

impl Invariant for VersionMatch {
    fn name(&self) -> Name {
        Name::VersionMatch
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        let database = &case.world.database;
        let check = |member: &MemberName, does, version: &str| {
            if [OLD, NEW].contains(&(version, database.schema)) {
                return Ok(());
            }
            let (version, schema) = (version.to_owned(), database.schema);
            Err(Broken { member: member.clone(), does, version, schema })
        };
        for line in case.lines {
            if let (Some(member), Fact::Starting { version, by_itself: false }) = (&line.site, &line.fact) {
                check(member, "is started with", version)?;
            }
        }
        for (member, site) in &case.world.sites {
            if let Service::Serving { version, session: Some(session) } = &site.service
                && database.sessions.contains_key(session)
            {
                check(member, "runs", version)?;
            }
        }
        Ok(())
    }
}
