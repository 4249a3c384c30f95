//! All hosts together: who is a member, in which role, and the files for them.

use super::{
    PASSWORD_FILE,
    application::Application,
    draft::{Draft, Value, list, literal, name, table},
    survey::Survey,
};
use crate::step::endpoint;
use core::net::{IpAddr, SocketAddr};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

const AGENT_PORT: u16 = 7440;

/// What was read so far.
pub struct Site<'a> {
    pub(super) hosts: &'a [Survey],
    pub(super) application: Application<'a>,
    /// The application's units, by the `ssh` of each member.
    units: BTreeMap<&'a str, Vec<&'a str>>,
    names: BTreeMap<&'a str, String>,
}

/// The result. It holds no password.
#[derive(Debug, Serialize)]
pub struct Proposal {
    /// The text of `cluster.toml`.
    #[serde(skip)]
    pub cluster_file: String,
    /// The text of `hosts.toml`.
    #[serde(skip)]
    pub hosts_file: String,
    /// The values of both.
    pub values: Vec<Value>,
    /// What else a person should know.
    pub notes: Vec<String>,
    /// Creates Lockkeeper's login.
    pub sql: String,
    /// The commands up to a running cluster.
    pub next: Vec<String>,
}

impl<'a> Site<'a> {
    /// Fails if no host runs the unit, or two are the same.
    pub fn new(hosts: &'a [Survey], unit: &str) -> Result<Self, String> {
        let running = hosts.iter().find_map(|host| {
            Some(Application::new(host, host.unit(unit).filter(|unit| unit.get("ActiveState") == "active")?))
        });
        let application = running.ok_or_else(|| {
            let known = hosts
                .iter()
                .flat_map(Survey::units)
                .map(|unit| unit.get("Id"))
                .filter(|other| *other != unit);
            let hint = crate::document::closest(unit, known)
                .map(|other| format!("; did you mean {other}?"))
                .unwrap_or_default();
            format!("{unit} is not running on any of these hosts{hint}")
        })?;
        let (mut addresses, mut names, mut taken) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        for (nth, host) in hosts.iter().enumerate() {
            if let Some(other) = addresses.insert(
                host.address().ok_or_else(|| format!("{} has no network address", host.ssh))?,
                &host.ssh,
            ) {
                return Err(format!("{other} and {} are the same host", host.ssh));
            }
            let own = name(host.text("hostname").split('.').next().unwrap_or_default());
            names.insert(
                host.ssh.as_str(),
                if taken.insert(own.clone()) { own } else { format!("{own}-{}", nth + 1) },
            );
        }
        let units = hosts
            .iter()
            .map(|host| (host.ssh.as_str(), application.units_on(host)))
            .filter(|(_, units)| !units.is_empty())
            .collect();
        Ok(Self { hosts, application, units, names })
    }

    /// The member from which the application's values are taken.
    pub const fn first(&self) -> &Survey {
        self.application.host
    }

    pub(super) fn name(&self, host: &Survey) -> &str {
        self.names.get(host.ssh.as_str()).map_or("", String::as_str)
    }

    pub(super) fn is_member(&self, host: &Survey) -> bool {
        self.units.contains_key(host.ssh.as_str())
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Survey> {
        self.hosts.iter().filter(|host| self.is_member(host))
    }

    /// The port for users, and whether it is open only on the loopback address.
    pub fn port(&self) -> Option<(u16, bool)> {
        let (own, pools) = (self.application.ports(), self.pools());
        let balanced = pools
            .iter()
            .flat_map(|pool| &pool.servers)
            .next()
            .map(|(_, address)| (endpoint(address).1, false));
        balanced.filter(|port| own.contains(port)).or(own.first().copied()).or(balanced)
    }

    /// The files, and what is left to do.
    pub fn proposal(&self) -> Proposal {
        let (mut draft, application) = (Draft::default(), &self.application);
        let unit = application.unit.get("Id").trim_end_matches(".service");
        let keycloak = application.program().strip_suffix("/current/bin/kc.sh");
        draft.text = format!(
            "# Written by lockkeeper discover. Comments say where a value came from; the application was read on {}.\n\n",
            self.name(self.first())
        );
        draft.set("cluster", literal(name(unit)), "the unit's name");
        draft.set("profile", literal(if keycloak.is_some() { "keycloak" } else { "linux" }), "ExecStart");
        let roles = self.agents(&mut draft);
        draft.table("policy");
        draft.set(
            "on_failure",
            literal("rollback"),
            "a failed upgrade is rolled back, unless a write could be lost",
        );
        draft.suggest(
            "longest_outage",
            literal("10min"),
            "a longer outage counts as a failure, such as a migration that hangs",
        );
        draft.set(
            "prefer_rolling",
            literal(true),
            "no pause for versions in schema.same, if the trial agrees",
        );
        draft.set("settle_in_service", literal(true), "users do not wait for ready.settle; the trial does");
        draft.set("approvals", literal(0), "upgrade asks only you; raise it once hosts.toml has [people]");
        self.balancers(&mut draft);
        self.database(&mut draft);
        if let Some(root) = keycloak {
            draft.table("parameters");
            draft.set("root", literal(root), "ExecStart");
            draft.set("unit", literal(unit), "--unit");
            draft.set(
                "user",
                literal(Some(application.unit.get("User")).filter(|user| !user.is_empty()).unwrap_or("root")),
                "the unit",
            );
            draft.set("stays", literal(false), "the unit may have settings that keycloak.conf lacks");
            draft
                .notes
                .push("this profile needs the settings and ports of docs/products/keycloak.md".to_owned());
        } else {
            draft.table("parameters.service");
            draft.set(
                "units",
                list(application.units_on(self.first())),
                "--unit, and active units that start it or share its environment file, directory or program",
            );
            if !roles.is_empty() {
                draft.set(
                    "roles",
                    table(roles.iter().map(|(units, role)| (role, units.join(" ")))),
                    "members with other units",
                );
            }
            let version = application.release(&mut draft, &self.members().collect::<Vec<_>>());
            application.migration(&mut draft, self.login().as_ref(), &self.answers("column"));
            application.health(&mut draft, self.port(), &version);
        }
        let hosts = self.hosts_file(keycloak.map(|_| unit));
        let next = self.preparation().into_iter().chain(["lockkeeper setup hosts.toml".to_owned()]).collect();
        Proposal {
            cluster_file: draft.text,
            hosts_file: hosts.text,
            values: [draft.values, hosts.values].concat(),
            notes: draft.notes,
            sql: self.login_sql(),
            next,
        }
    }

    fn table_of(&self, host: &Survey) -> String {
        format!("{}.{}", if self.is_member(host) { "members" } else { "witnesses" }, self.name(host))
    }

    /// Writes members and witnesses, and returns the role of each set of units that differs from the first member's.
    fn agents(&self, draft: &mut Draft) -> BTreeMap<&[&str], String> {
        let (mut roles, main) = (BTreeMap::new(), self.application.unit.get("Id"));
        for host in self.hosts {
            draft.table(&self.table_of(host));
            draft.set(
                "address",
                literal(host.address().map(|address| SocketAddr::new(address, AGENT_PORT).to_string())),
                "the address that ssh reached",
            );
            let units = self.units.get(host.ssh.as_str());
            if let Some(units) = units.filter(|_| units != self.units.get(self.first().ssh.as_str())) {
                let kind = if units.contains(&main) { "web" } else { "worker" };
                let new = if roles.values().any(|role| role == kind) {
                    format!("{kind}{}", roles.len() + 1)
                } else {
                    kind.to_owned()
                };
                draft.set(
                    "labels",
                    table([("role", roles.entry(units.as_slice()).or_insert(new))]),
                    "its units",
                );
            }
            if host
                .unit(main)
                .is_some_and(|unit| units.is_some() && unit.words().first() != self.application.words.first())
            {
                draft.notes.push(format!(
                    "{main} runs another program on {} than on {}; members need the same paths",
                    self.name(host),
                    self.name(self.first())
                ));
            }
            if !host.has_program("nft") {
                draft.notes.push(format!(
                    "install nftables on {}, so that a clone of it can be isolated",
                    self.name(host)
                ));
            }
        }
        if self.hosts.len() < 3 {
            draft.notes.push("with fewer than three hosts, losing one stops an upgrade: name a third, such as the database's".to_owned());
        }
        roles
    }

    fn hosts_file(&self, unit: Option<&str>) -> Draft {
        let mut draft = Draft::default();
        draft.set("cluster_file", literal("cluster.toml"), "it has the name, the hosts and their units");
        if let Some(unit) = unit {
            draft.set("unit", literal(unit), "--unit");
        }
        draft.table("isolation");
        let clients = self
            .hosts
            .iter()
            .filter_map(|host| host.text("connection").split(' ').next()?.parse::<IpAddr>().ok());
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
            draft.set("allow", list(clients), "where ssh came from; it may still reach an isolated clone");
        }
        if let (Some(login), Some(server)) = (
            self.login(),
            self.first().text("resolved").parse::<IpAddr>().ok().filter(|server| !server.is_loopback()),
        ) {
            draft.set(
                "forbidden",
                list([SocketAddr::new(server, login.server().1).to_string()]),
                "the database",
            );
        }
        for host in self
            .hosts
            .iter()
            .filter(|host| host.address().is_some_and(|address| address.to_string() != host.ssh))
        {
            draft.table(&self.table_of(host));
            draft.set("ssh", literal(&host.ssh), "as you named it");
        }
        draft.table("secrets");
        draft.set("database", literal(format!("file:{PASSWORD_FILE}")), "generated");
        draft
    }
}
