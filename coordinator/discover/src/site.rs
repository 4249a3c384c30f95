//! All hosts together: who is a member, in which role, and the cluster file for them.

use super::{
    NamedDatabase, Product, Proposal, Target,
    application::{Application, Origin, file_name},
    connection::{self, logged_in},
    draft::{Basis, Draft, list, literal, name, table},
    gateway::gateways,
    kernel::{LOOPBACK, is_local},
    pools::server_names,
    survey::{Subject, Survey, Unit},
    units::may_be_application,
};
use core::net::{IpAddr, SocketAddr};
use lockkeeper_core::login::Login;
use lockkeeper_setup::THIS_HOST;
use std::collections::{BTreeMap, BTreeSet};

const AGENT_PORT: u16 = 7440;

/// What a person has said about the site.
#[derive(Debug, Clone, Default)]
pub struct Given {
    /// The application's service.
    pub unit: String,
    pub database: Option<NamedDatabase>,
    pub products: Vec<Product>,
}

/// What was read so far.
pub struct DiscoveredSite<'a> {
    pub(super) hosts: &'a [Survey],
    pub(super) given: &'a Given,
    pub(super) application: Application<'a>,
    /// The logins in its configuration, the most likely first.
    pub(super) logins: Vec<(Login, Origin<'a>)>,
    pub target: Option<Target>,
    /// The products that are recognised. The first has the last word.
    pub(super) products: Vec<&'a Product>,
    /// The application's units, by the `ssh` of each member.
    units: BTreeMap<&'a str, Vec<&'a str>>,
    names: BTreeMap<&'a str, String>,
}

/// Each host's name in the files, by its `ssh`.
fn names(hosts: &[Survey]) -> Result<BTreeMap<&str, String>, String> {
    let (mut addresses, mut names, mut taken) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
    for (nth, host) in hosts.iter().enumerate() {
        let address = host.address().ok_or_else(|| {
            let unread = host.unknown.iter().find(|unknown| unknown.subject == Subject::Addresses);
            format!(
                "{}: {}",
                host.ssh,
                unread.map_or("it has no network address".into(), ToString::to_string)
            )
        })?;
        if let Some(other) = addresses.insert(address, &host.ssh) {
            return Err(format!("{other} and {} are the same host", host.ssh));
        }
        let own = name(host.hostname.split('.').next().unwrap_or_default());
        names.insert(
            host.ssh.as_str(),
            if taken.insert(own.clone()) { own } else { format!("{own}-{}", nth + 1) },
        );
    }
    Ok(names)
}

/// What may have hidden the application, each part after a semicolon.
pub(super) fn unread(hosts: &[Survey]) -> String {
    let each = hosts.iter().flat_map(|host| {
        let own = host
            .unknown
            .iter()
            .filter(|unknown| [Subject::Units, Subject::Containers].contains(&unknown.subject));
        own.map(|unknown| format!("; on {} {unknown}", host.hostname))
    });
    each.collect()
}

impl<'a> DiscoveredSite<'a> {
    /// Fails if no host runs the unit, or two are the same.
    pub fn new(hosts: &'a [Survey], given: &'a Given) -> Result<Self, String> {
        let unit = given.unit.as_str();
        let running = hosts
            .iter()
            .find_map(|host| Some(Application::new(host, host.unit(unit).filter(|unit| unit.is_active)?)));
        let application = running.ok_or_else(|| {
            let known = hosts.iter().flat_map(|host| &host.units).map(|unit| unit.id.as_str());
            let known = known.filter(|other| *other != unit);
            let hint = lockkeeper_core::document::closest(unit, known)
                .map(|other| format!("; did you mean {other}?"))
                .unwrap_or_default();
            format!("{unit} was not seen running on any of these hosts{hint}{}", unread(hosts))
        })?;
        let target = connection::find(hosts, &application, given.database.as_ref());
        let units_on = |host: &'a Survey| {
            if let Some(main) = application.composed {
                return (host.ssh.as_str(), Application::services_on(main, host));
            }
            let is_own = |session: &(&str, &str)| {
                target.as_ref().is_some_and(|target| *session == (&*target.user, &*target.name))
            };
            let sockets = logged_in(hosts, host)
                .into_iter()
                .filter(|(_, session)| is_own(session))
                .map(|(socket, _)| socket);
            let clients: Vec<&str> = sockets
                .filter(|socket| may_be_application(socket.unit, socket.program))
                .map(|socket| socket.unit)
                .collect();
            let mut units = application.units_on(host, &clients);
            units.extend(gateways(host, &units));
            (host.ssh.as_str(), units)
        };
        let units = hosts.iter().map(units_on).filter(|(_, units)| !units.is_empty()).collect();
        let (logins, names) = (application.logins(), names(hosts)?);
        let mut site = Self { hosts, given, application, logins, target, products: Vec::new(), units, names };
        site.products = given.products.iter().filter(|product| product.is_on(&site)).collect();
        // Those profiles are for an installation on the host.
        site.products.retain(|product| product.profile.is_none() || site.application.composed.is_none());
        site.products.sort_by_key(|product| product.rank());
        if site.products.first().is_some_and(|product| product.profile.is_some()) {
            site.products.truncate(1);
        }
        Ok(site)
    }

    /// The member from which the application's values are taken.
    pub const fn first(&self) -> &Survey {
        self.application.host
    }

    /// If the unit is only a web server for the pages of a product that has a service of its own: that service.
    pub fn better_unit(&self) -> Option<&str> {
        self.application.own_service()
    }

    /// The names that a host should resolve: those of its balancers' servers, and of the application's databases.
    pub fn names_to_resolve(&self, host: &Survey) -> BTreeSet<String> {
        let mut all = server_names(host);
        if host.ssh == self.first().ssh {
            all.extend(self.logins.iter().map(|(login, _)| login.server().0.to_owned()));
            all.extend(self.target.iter().map(|target| target.host.clone()));
        }
        all.retain(|name| !name.is_empty() && !is_local(name) && name.parse::<IpAddr>().is_err());
        all
    }

    pub(super) fn name(&self, host: &Survey) -> &str {
        self.names.get(host.ssh.as_str()).map_or("", String::as_str)
    }

    pub(super) fn units_of(&self, host: &Survey) -> &[&'a str] {
        self.units.get(host.ssh.as_str()).map_or(&[], Vec::as_slice)
    }

    pub(super) fn is_member(&self, host: &Survey) -> bool {
        self.units.contains_key(host.ssh.as_str())
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Survey> {
        self.hosts.iter().filter(|host| self.is_member(host))
    }

    /// Where the configuration has a login to the application's database.
    pub(super) fn own_logins(&self) -> impl Iterator<Item = Origin<'a>> {
        let is_own = |login: &Login| {
            self.target
                .as_ref()
                .is_some_and(|target| login.database.is_empty() || login.database == target.name)
        };
        self.logins.iter().filter(move |(login, _)| is_own(login)).map(|(_, origin)| *origin)
    }

    /// Several applications may run under the same unit of a server, so the name of a product or of what is deployed is better.
    pub(super) fn cluster_name(&self) -> String {
        if let Some(main) = self.application.composed {
            return name(&main.project.name);
        }
        let deployed = || {
            let own = file_name(self.application.root()?.0).trim_end_matches(".war");
            (!["html", "www", "ROOT"].contains(&own)).then_some(own)
        };
        let better = self.products.first().map(|product| product.name.as_str()).or_else(deployed);
        let unit = self.application.unit.id.trim_end_matches(".service");
        name(better.filter(|_| self.application.is_server()).unwrap_or(unit))
    }

    /// The files, and what is left to do.
    pub fn proposal(&self) -> Proposal {
        let (mut draft, application) = (Draft::default(), &self.application);
        draft.chosen("cluster", literal(self.cluster_name()), "the name of its unit or product");
        let own_profile =
            self.products.first().and_then(|product| Some((product.profile.as_ref()?, &product.name)));
        match own_profile {
            Some((profile, product)) => draft.put(Basis::Documented, "profile", literal(profile), product),
            None => draft.chosen("profile", literal("linux"), "it takes a site as it is installed"),
        }
        let roles = self.agents(&mut draft);
        policy(&mut draft);
        self.balancers(&mut draft);
        self.database(&mut draft);
        if own_profile.is_none() {
            draft.table("parameters.service");
            let why = "--unit, and active units that start or serve it, use its database login, or share its files or packages";
            // A worker may be known only by its connections.
            let is_whole = !self.first().is_unknown(|subject| *subject == Subject::Sockets);
            if application.composed.is_none() {
                draft.put(Basis::observed_if(is_whole), "units", list(self.units_of(self.first())), why);
            }
            if !roles.is_empty() {
                draft.observed(
                    "roles",
                    table(roles.iter().map(|(units, role)| (role, self.service_names(units).join(" ")))),
                    "members with other units",
                );
            }
            let version = match application.composed {
                Some(main) => self.project(&mut draft, main),
                None => application.release(&mut draft, &self.members().collect::<Vec<_>>()),
            };
            self.migration(&mut draft);
            draft.table("parameters.ready");
            match self.health() {
                Some(health) => {
                    health.write(&mut draft, &version);
                    health.write_pages(&mut draft);
                }
                None => draft.ask(
                    "http",
                    literal("http://{member.host}:PORT/"),
                    "a URL that answers when it is ready; no port of its units was seen",
                ),
            }
        }
        self.products.iter().rev().for_each(|product| product.write(self, &mut draft));
        self.data(&mut draft);
        self.accounts(&mut draft);
        Proposal {
            heading: format!(
                "# Written by lockkeeper discover. Comments say where a value came from; the application was read on {}.\n\n",
                self.name(self.first())
            ),
            cluster: draft,
            hosts: self.hosts_file(own_profile.is_some()),
            products: self.products.iter().map(|product| product.name.clone()).collect(),
            sql: self.login_sql(),
            preparation: self.preparation(),
            read: self.target.as_ref().and_then(|target| Some((target.named()?, target.basis))),
        }
    }

    /// Whether the site is one host with its database, of which a clone could harm nothing.
    pub(super) fn is_self_contained(&self) -> bool {
        self.hosts.len() == 1 && self.has_local_database()
    }

    /// Whether the site is only the host that `discover` runs on, and the application answers on its loopback.
    fn is_private(&self) -> bool {
        let (first, units) = (self.first(), self.units_of(self.first()));
        let on_loopback =
            |address: &str| is_local(address) || address.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
        self.hosts.len() == 1
            && first.ssh == THIS_HOST
            && first
                .listeners()
                .filter(|socket| units.contains(&socket.unit))
                .all(|socket| on_loopback(socket.local.0))
    }

    pub(super) fn table_of(&self, host: &Survey) -> String {
        format!("{}.{}", if self.is_member(host) { "members" } else { "witnesses" }, self.name(host))
    }

    /// Writes members and witnesses, and returns the role of each set of units that differs from the first member's.
    fn agents(&self, draft: &mut Draft) -> BTreeMap<&[&str], String> {
        let (mut roles, main) = (BTreeMap::new(), self.application.unit.id.as_str());
        for host in self.hosts {
            draft.table(&self.table_of(host));
            let (address, source) = match host.ssh == THIS_HOST {
                _ if self.is_private() => (Some(LOOPBACK), "no other host has to reach this agent"),
                true => (host.address(), "this host's address"),
                false => (host.address(), "the address that ssh reached"),
            };
            draft.observed(
                "address",
                literal(address.map(|address| SocketAddr::new(address, AGENT_PORT).to_string())),
                source,
            );
            let units = self.units_of(host);
            if self.is_member(host) && units != self.units_of(self.first()) {
                let kind = if units.contains(&main) { "web" } else { "worker" };
                let new = if roles.values().any(|role| role == kind) {
                    format!("{kind}{}", roles.len() + 1)
                } else {
                    kind.to_owned()
                };
                draft.chosen(
                    "labels",
                    table([("role", roles.entry(units).or_insert(new))]),
                    "its units differ",
                );
            }
            let differs = |unit: &Unit| unit.words.first() != self.application.words.first();
            if units.contains(&main) && host.unit(main).is_some_and(differs) {
                draft.notes.push(format!(
                    "{main} runs another program on {} than on {}; members need the same paths",
                    self.name(host),
                    self.name(self.first())
                ));
            }
            if !self.is_member(host) && host.unit(main).is_some() {
                draft.notes.push(format!(
                    "{main} is installed on {}, but neither runs nor is enabled, so that host is not upgraded; if it should be, start it and run discover again",
                    self.name(host)
                ));
            }
            if !host.programs.contains("nft") && !self.is_self_contained() {
                draft.notes.push(format!(
                    "install nftables on {}, so that a clone of it can be isolated",
                    self.name(host)
                ));
            }
            draft
                .notes
                .extend(host.unknown.iter().map(|unknown| format!("on {}, {unknown}", self.name(host))));
        }
        if self.hosts.len() == 2 {
            draft.notes.push("with fewer than three hosts, losing one stops an upgrade: name a third, such as the database's".to_owned());
        }
        roles
    }
}

fn policy(draft: &mut Draft) {
    draft.table("policy");
    draft.chosen(
        "on_failure",
        literal("rollback"),
        "a failed upgrade is rolled back, unless a write could be lost",
    );
    draft.chosen(
        "longest_outage",
        literal("auto"),
        "an outage far beyond what the trial measured counts as a failure",
    );
    draft.chosen(
        "prefer_rolling",
        literal(true),
        "no pause for versions in schema.same, if the trial agrees",
    );
    draft.chosen("settle_in_service", literal(true), "users do not wait for ready.settle; the trial does");
    draft.chosen("keep_upgrades", literal(2), "older backups and releases are removed");
    draft.chosen("approvals", literal(0), "upgrade asks only you; raise it once hosts.toml has [people]");
}
