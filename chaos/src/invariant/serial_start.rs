//! At most one member is between its start and its health check.
//!
//! Source: the processes' starts and ends, and the probes' record. A start that failed or was lost is over. Not
//! stronger: starts of a machine by itself (its power came back) are not Lockkeeper's. In a rollback a start has also
//! failed once the history says that its health check has: the other members must not wait for it for ever. Nor
//! must they wait for a member that is excluded, also if a start that it had begun takes effect a moment later.

use super::{
    Case, Invariant, Name,
    history::{Decision, Told, lines},
};
use crate::{watch::Seen, world::Fact};
use lockkeeper_core::ids::MemberName;
use std::collections::BTreeSet;

#[derive(Debug, thiserror::Error)]
#[error("{member} is started while {other} is started and not proven")]
struct Broken {
    member: MemberName,
    other: MemberName,
}

#[derive(Default)]
pub struct SerialStart {
    inside: Option<MemberName>,
    goes_back: bool,
    excluded: BTreeSet<String>,
}

impl Invariant for SerialStart {
    fn name(&self) -> Name {
        Name::SerialStart
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        for line in lines(case) {
            match line.told {
                Told::Started => {
                    self.goes_back = false;
                    self.excluded.clear();
                }
                Told::Decided(Decision::Abort | Decision::Restore | Decision::Automatic) => {
                    self.goes_back = true
                }
                _ => {}
            }
        }
        for observation in case.seen {
            if let Seen::Event { text, .. } = &observation.seen {
                self.excluded
                    .extend(text.split_once(" is excluded by ").map(|(member, _)| member.to_owned()));
                self.inside.take_if(|member| {
                    (self.goes_back && text.starts_with(&format!("prove {member} failed")))
                        || self.excluded.contains(member.as_str())
                });
            }
        }
        for line in case.lines {
            let site = line.site.as_ref().filter(|member| !self.excluded.contains(member.as_str()));
            let Some(member) = site else { continue };
            match &line.fact {
                Fact::Starting { by_itself: false, .. } => match self.inside.replace(member.clone()) {
                    Some(other) if other != *member => {
                        return Err(Broken { member: member.clone(), other }.into());
                    }
                    Some(_) | None => {}
                },
                Fact::Proved { .. } | Fact::Refused { .. } | Fact::Ended | Fact::Power { .. }
                    if self.inside.as_ref() == Some(member) =>
                {
                    self.inside = None;
                }
                _ => {}
            }
        }
        Ok(())
    }
}
