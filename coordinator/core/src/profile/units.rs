//! Which systemd units a member has, by its role.

use super::{
    Profile,
    model::ServiceTemplate,
    resolve::{TemplateScope, Unfilled},
};
use crate::{ids::MemberName, spec::ClusterSpec};

/// `app` is `app.service`.
fn full_name(name: &str) -> Result<String, Unfilled> {
    let plain = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || ":-_.\\@".contains(c));
    match name.rsplit_once('.') {
        _ if !plain => Err(Unfilled::NotA(name.to_owned(), "the name of a unit")),
        Some((_, "service" | "timer" | "socket" | "path")) => Ok(name.to_owned()),
        // A target is inactive whether or not its services have stopped.
        Some((_, "target" | "mount" | "slice" | "scope")) => {
            Err(Unfilled::NotA(name.to_owned(), "a service, timer, socket or path unit"))
        }
        _ => Ok(format!("{name}.service")),
    }
}

/// The full name of the service that a command runs like; empty stays empty.
pub(super) fn service_name(name: &str) -> Result<String, Unfilled> {
    if name.is_empty() {
        return Ok(String::new());
    }
    let service = Some(full_name(name)?).filter(|unit| unit.ends_with(".service"));
    service.ok_or_else(|| Unfilled::NotA(name.to_owned(), "a service"))
}

impl TemplateScope<'_> {
    /// The unit that serves users; none unless systemd runs the application.
    pub(crate) fn main_unit(&self) -> Option<String> {
        let ServiceTemplate::Systemd { units, .. } = self.choose(&self.profile.service)? else { return None };
        self.list(units).ok()?.iter().flat_map(|unit| full_name(unit)).find(|unit| unit.ends_with(".service"))
    }

    /// This member's units; none unless systemd runs the application.
    pub(crate) fn units(&self) -> Result<Vec<String>, Unfilled> {
        let Some(ServiceTemplate::Systemd { units, roles, .. }) = self.choose(&self.profile.service) else {
            return Ok(Vec::new());
        };
        let (role, roles) = (self.member.and_then(|(_, spec)| spec.labels.get("role")), self.table(roles)?);
        match role.and_then(|role| roles.get(role)) {
            Some(own) => own.split_whitespace().map(full_name).collect(),
            None => self.list(units)?.iter().map(|unit| full_name(unit)).collect(),
        }
    }

    /// This member's services, if Compose runs the application and its role has others than the release names.
    pub(crate) fn services_of_role(&self) -> Result<Option<Vec<String>>, Unfilled> {
        let Some(ServiceTemplate::Compose { roles, .. }) = self.choose(&self.profile.service) else {
            return Ok(None);
        };
        let (role, roles) = (self.member.and_then(|(_, spec)| spec.labels.get("role")), self.table(roles)?);
        Ok(role
            .and_then(|role| roles.get(role))
            .map(|own| own.split_whitespace().map(str::to_owned).collect()))
    }

    /// Whether this member's role lacks the unit or the service that serves users.
    pub(crate) fn is_worker(&self) -> bool {
        if let Ok(Some(own)) = self.services_of_role() {
            return self.list(&self.profile.release.services).is_ok_and(|usual| usual.first() != own.first());
        }
        self.main_unit().is_some_and(|main| self.units().is_ok_and(|own| !own.contains(&main)))
    }
}

impl Profile {
    pub fn units(&self, spec: &ClusterSpec, member: &MemberName) -> Vec<String> {
        TemplateScope::new(self, spec).of_member(member).units().unwrap_or_default()
    }

    /// Whether Docker's daemon may start the old release on a member that has missed an upgrade. An only member misses none.
    pub fn needs_container_guard(&self, spec: &ClusterSpec) -> bool {
        spec.members.len() > 1
            && matches!(
                TemplateScope::new(self, spec).choose(&self.service),
                Some(ServiceTemplate::Compose { .. })
            )
    }

    pub(crate) fn may_migrate(&self, spec: &ClusterSpec, member: &MemberName) -> bool {
        match &self.upgrader {
            super::Eligible::Any | super::Eligible::ByRole(_) => {
                !TemplateScope::new(self, spec).of_member(member).is_worker()
            }
            super::Eligible::Pinned(role) => {
                spec.members.get(member).is_some_and(|own| own.labels.get("role") == Some(role))
            }
        }
    }
}
