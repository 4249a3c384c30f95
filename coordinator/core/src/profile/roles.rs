//! Members whose label `role` gives them other parameters, or one part of the databases to migrate.

use super::{Eligible, Profile, resolve::TemplateScope};
use crate::{
    ids::{DatabaseName, MemberName},
    spec::{ClusterSpec, Parameter},
};

fn role<'a>(spec: &'a ClusterSpec, member: &MemberName) -> Option<&'a String> {
    spec.members.get(member)?.labels.get("role")
}

impl<'a> TemplateScope<'a> {
    /// The parameter `role.ROLE.KEY`, which replaces `KEY` on a member with that role.
    pub(super) fn of_role(&self, key: &str) -> Option<&'a Parameter> {
        let role = self.member?.1.labels.get("role")?;
        super::resolve::parameter(self.profile, self.spec, &format!("role.{role}.{key}"))
    }
}

impl Profile {
    /// The role that migrates a database, if the profile elects by role.
    pub(crate) fn role_for(&self, spec: &ClusterSpec, database: &DatabaseName) -> Option<&String> {
        let Eligible::ByRole(roles) = &self.upgrader else { return None };
        let order = TemplateScope::new(self, spec).list(&self.databases).unwrap_or_default();
        let at = order.iter().position(|name| name == database.as_str());
        at.and_then(|at| roles.get(at)).or(roles.last())
    }

    /// The members that may be elected to migrate a database. One with none of the profile's roles has them all. It is passed
    /// over if others have the role alone, because their commands differ and a plan has only one.
    pub(crate) fn migrating(&self, spec: &ClusterSpec, database: &DatabaseName) -> Vec<MemberName> {
        let all = spec.members.keys().filter(|member| self.may_migrate(spec, member)).cloned();
        let Eligible::ByRole(roles) = &self.upgrader else { return all.collect() };
        let (mut own, general): (Vec<_>, Vec<_>) =
            all.partition(|member| role(spec, member).is_some_and(|role| roles.contains(role)));
        let wanted = self.role_for(spec, database);
        own.retain(|member| role(spec, member) == wanted);
        if own.is_empty() { general } else { own }
    }
}
