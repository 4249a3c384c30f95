//! The hosts file for `setup`.

use super::{
    DiscoveredSite, PASSWORD_FILE, SQL_FILE,
    draft::{Draft, list, literal},
};
use core::net::SocketAddr;
use lockkeeper_setup::THIS_HOST;
use std::collections::BTreeSet;

/// Why a person must confirm what `setup` would do on the database server.
const WEAKER: &str =
    "Lockkeeper logs in with a password, where the application needs a certificate or a ticket";

impl DiscoveredSite<'_> {
    /// `names_unit`: the cluster file's profile may not tell `setup` the application's unit.
    pub(super) fn hosts_file(&self, names_unit: bool) -> Draft {
        let mut draft = Draft::default();
        draft.chosen("cluster_file", literal("cluster.toml"), "it has the name, the hosts and their units");
        if names_unit {
            draft.chosen("unit", literal(self.application.unit.id.trim_end_matches(".service")), "--unit");
        }
        if !self.is_self_contained() {
            self.isolation(&mut draft);
        }
        for host in self
            .hosts
            .iter()
            .filter(|host| host.address().is_some_and(|address| address.to_string() != host.ssh))
        {
            draft.table(&self.table_of(host));
            let why = if host.ssh == THIS_HOST {
                "the host that setup runs on, without ssh"
            } else {
                "as you named it"
            };
            draft.chosen("ssh", literal(&host.ssh), why);
        }
        for (host, unit) in self.members().filter_map(|host| Some((host, self.launcher(host)?))) {
            draft.table(&self.table_of(host));
            draft.observed(
                "unit",
                literal(&unit.id),
                "it starts the project at a boot, and gets the boot guard",
            );
        }
        if let Some((host, target, family)) = self.administered() {
            draft.table("database");
            draft.observed("host", literal(self.name(host)), "the server runs there");
            draft.observed("port", literal(target.port), "its port");
            draft.observed("engine", literal(family.as_str()), "its protocol");
            if self.application_needs_certificate() {
                draft.guess("login", literal(SQL_FILE), WEAKER);
            } else {
                draft.chosen(
                    "login",
                    literal(SQL_FILE),
                    "setup shows it and asks, before it creates the login",
                );
            }
            if let Some(server) = self.database_container() {
                draft.observed("service", literal(server.host()), "its container, whose client setup uses");
            } else if let Some(missing) = self.added_rules() {
                if missing.are_weaker {
                    draft.guess(
                        "rules",
                        list(missing.lines),
                        format!("pg_hba.conf lacks them, but {WEAKER}"),
                    );
                } else {
                    draft.observed("rules", list(missing.lines), "pg_hba.conf lacks them");
                }
            }
        }
        draft.table("secrets");
        draft.chosen("database", literal(format!("file:{PASSWORD_FILE}")), "generated");
        draft
    }

    fn isolation(&self, draft: &mut Draft) {
        draft.table("isolation");
        let clients = self.hosts.iter().filter_map(|host| host.arrival.from);
        let clients: BTreeSet<String> =
            clients.filter(|client| !client.is_loopback()).map(|client| client.to_string()).collect();
        // A clone that may talk to a host of the site is not isolated.
        if clients.is_empty() || clients.iter().any(|client| self.hosts.iter().any(|host| host.is(client))) {
            draft.ask(
                "allow",
                list(["ADDRESS"]),
                "an administration host outside the site, which may still reach an isolated clone",
            );
        } else {
            draft.chosen("allow", list(clients), "where ssh came from; it may still reach an isolated clone");
        }
        let server = self.target.as_ref().and_then(|target| {
            Some(SocketAddr::new(self.first().resolved(&target.host).parse().ok()?, target.port))
        });
        if let Some(server) = server.filter(|server| !server.ip().is_loopback()) {
            draft.chosen("forbidden", list([server.to_string()]), "the database");
        }
    }
}
