//! When a rollout is completed or aborted, everything it changed is as it was: the balancer's settings, the services'
//! running, the lockout, and every setting that the plan does not keep.
//!
//! Source: a dump of everything that can be changed, taken before the rollout and at its end. What only a person can settle
//! (a rollout that needs a restore) is not over. Not stronger: a service that its machine's power loss ended is compared by
//! whether it starts with the machine. What was taken from a member that people left out stays so, by their name.

use super::{Case, Invariant, Name, history::LeftOut};
use crate::{
    people::Outcome,
    world::{AS_FOUND, Admin, Service, World},
};
use lockkeeper_core::{ids::MemberName, plan::Action};
use std::collections::BTreeMap;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("{what} was {before} and is {after}")]
    Differs { what: String, before: String, after: String },
    #[error("{member} has release {found} after {outcome:?}")]
    Release { member: MemberName, found: String, outcome: Outcome },
    #[error("the holder's login is still there")]
    LoginLeft,
    #[error("the first start still runs on {0}")]
    FirstStartLeft(MemberName),
}

/// Everything that a rollout may change and must revert.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dump {
    admin: BTreeMap<MemberName, Admin>,
    enabled: BTreeMap<MemberName, bool>,
    open: bool,
    replication: String,
}

#[derive(Default)]
pub struct ChangesReverted {
    before: Option<Dump>,
    left_out: LeftOut,
}

impl Dump {
    pub fn of(world: &World) -> Self {
        let members = world.sites.iter().filter(|(_, site)| site.service != Service::None);
        Self {
            admin: world.balancer.servers.iter().map(|(m, server)| (m.clone(), server.admin)).collect(),
            enabled: members.map(|(member, site)| (member.clone(), site.enabled)).collect(),
            open: world.database.open,
            replication: world.database.replication.clone(),
        }
    }

    /// Each value that is not as it was.
    pub fn differences(&self, after: &Self) -> Vec<String> {
        self.compare(after).err().map(|broken| broken.to_string()).into_iter().collect()
    }

    /// What is left to revert once members have been excluded.
    fn without(&self, left_out: &LeftOut) -> Self {
        let mut rest = self.clone();
        rest.admin.retain(|member, _| !left_out.has(member));
        rest.enabled.retain(|member, _| !left_out.has(member));
        rest
    }

    fn compare(&self, now: &Self) -> Result<(), Broken> {
        for (member, admin) in &self.admin {
            compare(format!("the balancer's {member}"), &Some(admin), &now.admin.get(member))?;
        }
        for (member, enabled) in &self.enabled {
            compare(format!("the start of {member}"), &Some(enabled), &now.enabled.get(member))?;
        }
        compare("replication", &self.replication, &now.replication)?;
        compare("the door", &self.open, &now.open)
    }
}

fn compare<T: PartialEq + std::fmt::Debug>(
    what: impl Into<String>,
    before: &T,
    after: &T,
) -> Result<(), Broken> {
    if before == after {
        return Ok(());
    }
    Err(Broken::Differs { what: what.into(), before: format!("{before:?}"), after: format!("{after:?}") })
}

/// Settings of the members' own.
fn settings_are_back(case: &Case<'_>, left_out: &LeftOut) -> Result<(), Broken> {
    let done = case.approved.filter(|_| case.over == Some(&Outcome::Completed));
    let is_kept = |name: &str| {
        let keeps = |action: &Action| matches!(action, Action::KeepSetting(set) if set.name.as_str() == name);
        done.is_some_and(|(plan, _)| plan.steps.iter().any(|step| keeps(&step.action)))
    };
    for (member, site) in case.world.sites.iter().filter(|(member, _)| !left_out.has(member)) {
        for (name, found) in site.settings.iter().filter(|(name, _)| !is_kept(name)) {
            compare(format!("{name} of {member}"), &AS_FOUND, &found.as_str())?;
        }
    }
    Ok(())
}

impl Invariant for ChangesReverted {
    fn name(&self) -> Name {
        Name::ChangesReverted
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        self.left_out.learn(case);
        let before = self.before.get_or_insert_with(|| Dump::of(case.world));
        let Some(version) = case.version_at_end() else { return Ok(()) };
        before.without(&self.left_out).compare(&Dump::of(case.world))?;
        settings_are_back(case, &self.left_out)?;
        if case.world.database.admitted.is_some() || case.world.database.kept.is_some() {
            return Err(Broken::LoginLeft.into());
        }
        let members = case.world.sites.iter().filter(|(_, site)| site.service != Service::None);
        for (member, site) in members.filter(|(member, _)| !self.left_out.has(member)) {
            if site.first_start.is_some() {
                return Err(Broken::FirstStartLeft(member.clone()).into());
            }
            if site.link != version {
                let (found, outcome) = (site.link.clone(), case.over.cloned().unwrap_or(Outcome::Completed));
                return Err(Broken::Release { member: member.clone(), found, outcome }.into());
            }
        }
        Ok(())
    }
}
