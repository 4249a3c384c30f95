//! Nobody is forgotten. At the end every member is verified to run the rollout's version since it was last stopped. And
//! an unknown client's session is no writer that somebody overlooks: no backup is taken before there was a moment
//! without any.
//!
//! Source: the probes' record, and the database's session list from its first to its last session. Not stronger: who
//! comes in between that moment and the lockout is put out with everybody else (`door_shut`). A member that people left
//! out by name is not forgotten.

use super::{Case, Invariant, Name, history::LeftOut};
use crate::world::{Fact, Principal, Service};
use lockkeeper_core::ids::MemberName;
use std::collections::BTreeMap;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("set {set} is taken, and there was always somebody in the database: {inside:?}")]
    Overlooked { set: String, inside: Vec<Principal> },
    #[error("{member} was forgotten: it is proven to run {found:?}, and everybody shall run {wanted}")]
    Forgotten { member: MemberName, found: Option<String>, wanted: String },
}

/// What is followed from the first check on.
struct Books {
    /// Who has how many sessions.
    inside: BTreeMap<Principal, u32>,
    /// There was a moment without any.
    empty: bool,
    /// The previous line began the first such moment.
    just_emptied: bool,
    /// The version that each member last passed its health check with; none once an effect has
    /// stopped it.
    proven: BTreeMap<MemberName, Option<String>>,
}

#[derive(Default)]
pub struct NobodyForgotten {
    books: Option<Books>,
    left_out: LeftOut,
}

impl Books {
    fn of(case: &Case<'_>) -> Self {
        let mut inside = BTreeMap::new();
        for login in case.world.database.writers() {
            *inside.entry(login.principal()).or_insert(0) += 1;
        }
        let members = case.world.sites.iter().filter(|(_, site)| site.service != Service::None);
        let proven = members.map(|(member, site)| (member.clone(), Some(site.link.clone()))).collect();
        Self { inside, empty: false, just_emptied: false, proven }
    }

    fn read(&mut self, line: &crate::world::Line) -> Result<(), Broken> {
        let just_emptied = std::mem::take(&mut self.just_emptied);
        match (&line.fact, &line.site) {
            // The lockout ends every session, so a database that it emptied shows nothing.
            (Fact::LockedOut, _) if just_emptied => self.empty = false,
            (Fact::Connected { who }, _) => *self.inside.entry(who.clone()).or_insert(0) += 1,
            (Fact::Disconnected { who }, _) => {
                let left = self.inside.remove(who).unwrap_or_default().saturating_sub(1);
                if left > 0 {
                    self.inside.insert(who.clone(), left);
                }
                self.just_emptied = !self.empty && self.inside.is_empty();
                self.empty |= self.inside.is_empty();
            }
            (Fact::BackupTaken { set, .. }, _) if !self.empty => {
                let inside = self.inside.keys().cloned().collect();
                return Err(Broken::Overlooked { set: set.clone(), inside });
            }
            (Fact::Stopping { .. }, Some(member)) => drop(self.proven.insert(member.clone(), None)),
            (Fact::Proved { version }, Some(member)) => {
                self.proven.insert(member.clone(), Some(version.clone()));
            }
            _ => {}
        }
        Ok(())
    }
}

impl Invariant for NobodyForgotten {
    fn name(&self) -> Name {
        Name::NobodyForgotten
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        self.left_out.learn(case);
        let Some(books) = &mut self.books else {
            self.books = Some(Books::of(case));
            return Ok(());
        };
        for line in case.lines {
            books.read(line)?;
        }
        let Some(wanted) = case.version_at_end() else { return Ok(()) };
        let mut all = books.proven.iter().filter(|(member, _)| !self.left_out.has(member));
        match all.find(|(_, found)| found.as_deref() != Some(wanted)) {
            None => Ok(()),
            Some((member, found)) => {
                let (member, found) = (member.clone(), found.clone());
                Err(Broken::Forgotten { member, found, wanted: wanted.to_owned() }.into())
            }
        }
    }
}
