//! `[accounts]`, from the account that the application runs as.

use super::{
    DiscoveredSite,
    balancers::{Entrance, is_same_socket},
    draft::{Draft, literal},
};

impl DiscoveredSite<'_> {
    pub(super) fn accounts(&self, draft: &mut Draft) {
        let unit = self.application.unit;
        // A container's account need not exist on the host.
        if self.application.container.is_some() {
            return;
        }
        if unit.has_dynamic_user {
            if draft.get("profile").is_some_and(|profile| profile.value == literal("linux")) {
                draft.table("parameters.ready");
                draft.observed("unit", literal(&unit.id), "only systemd can give a command its dynamic user");
            }
            return;
        }
        let user = unit.user.as_str();
        if self.members().filter_map(|host| host.unit(&unit.id)).any(|other| other.user != user) {
            draft.notes.push(format!(
                "{} has different users on the members, so accounts.service was not set",
                unit.id
            ));
            return;
        }
        let is_root = |user| ["", "root", "0"].contains(&user);
        draft.table("accounts");
        match if is_root(user) { self.first().installation.account.as_str() } else { user } {
            account if is_root(account) => {
                draft.suggest(
                    "service",
                    literal("root"),
                    "the application runs as root; this gives root to all its commands",
                );
            }
            account => draft.observed(
                "service",
                literal(account),
                "the application runs as this account, and so will its commands",
            ),
        }
        if is_root(user) && draft.get("parameters.upgrade.user").is_none() {
            draft.observed("migration", literal("root"), "the unit starts as root");
        }
        if let Some(owner) = self.owner_of_health_socket(draft).filter(|owner| *owner != user) {
            draft.chosen("health", literal(owner), "it owns the socket that the health check connects to");
        }
    }

    /// systemd hands the application its socket already open, so the application's account need not be allowed to connect.
    fn owner_of_health_socket(&self, draft: &Draft) -> Option<&str> {
        let Entrance::Socket(path) = self.health()?.entrance else { return None };
        draft.get("parameters.ready.command").filter(|command| command.value.contains(&literal(&path)))?;
        let units = self.units_of(self.first());
        let mut own = units.iter().filter_map(|unit| self.first().unit(unit));
        own.find(|unit| unit.listens.iter().any(|address| is_same_socket(address, &path)))?
            .socket_owner
            .as_deref()
    }
}
