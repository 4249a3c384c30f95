//! The balancers that lead to the application.

use super::{
    DiscoveredSite,
    draft::{Basis, Draft, list, literal, table},
    kernel::{end, is_local},
    pools::{Kind, Pool, admin_socket, manager_path, pools},
    survey::{ProxyKind, Survey},
};
use lockkeeper_core::step::endpoint;
use lockkeeper_setup::nginx::Configuration;

/// Proxies whose configuration is not read.
const UNREAD: [&str; 6] = ["caddy", "traefik", "envoy", "varnishd", "keepalived", "pound"];

/// Where the application itself takes requests on a member.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Entrance {
    /// A port that other hosts can reach.
    Port(u16),
    /// A port of the loopback address.
    LocalPort(u16),
    /// The path of a Unix socket.
    Socket(String),
}

impl Entrance {
    fn of((host, port): (&str, u16)) -> Self {
        if is_local(host) { Entrance::LocalPort(port) } else { Entrance::Port(port) }
    }

    pub(super) const fn port(&self) -> Option<u16> {
        match self {
            Entrance::Port(port) | Entrance::LocalPort(port) => Some(*port),
            Entrance::Socket(_) => None,
        }
    }
}

/// `/var/run` is a link to `/run`.
pub(super) fn is_same_socket(one: &str, other: &str) -> bool {
    one.trim_start_matches("/var") == other.trim_start_matches("/var")
}

impl DiscoveredSite<'_> {
    /// All that the application's units have open on a member, those that other hosts can reach first.
    pub(super) fn entrances(&self, member: &Survey) -> Vec<Entrance> {
        let units = self.units_of(member);
        let own = || units.iter().filter_map(|unit| member.unit(unit));
        let mut all: Vec<Entrance> = member
            .listeners()
            .filter(|socket| units.contains(&socket.unit))
            .map(|socket| Entrance::of(socket.local))
            .collect();
        all.extend(
            member
                .unix_listeners()
                .filter(|(_, unit)| units.contains(unit))
                .map(|(path, _)| Entrance::Socket(path.to_owned())),
        );
        all.extend(own().flat_map(|unit| &unit.listens).map(|address| {
            if address.starts_with('/') {
                Entrance::Socket(address.to_owned())
            } else {
                Entrance::of(end(address))
            }
        }));
        let runs = own().filter_map(|unit| lockkeeper_core::container::ContainerRun::parse(&unit.words));
        all.extend(
            runs.flat_map(|run| run.ports().map(|(port, _)| Entrance::Port(port)).collect::<Vec<_>>()),
        );
        all.sort();
        all.dedup();
        all
    }

    /// The entrance of a member that an address leads to, for a process on `from`.
    fn directly(&self, from: &Survey, address: &str, member: &Survey) -> Option<Entrance> {
        let (all, is_here) = (|| self.entrances(member).into_iter(), from.ssh == member.ssh);
        if let Some(path) = address.strip_prefix("unix:") {
            let is_it = |own: Entrance| matches!(own, Entrance::Socket(own) if is_same_socket(&own, path));
            return (is_here && all().any(is_it)).then(|| Entrance::Socket(path.to_owned()));
        }
        let (host, port) = endpoint(address);
        let is_open = |own: &Entrance| *own == Entrance::Port(port) || (is_here && own.port() == Some(port));
        member.is_reached(from, host).then(|| all().find(is_open)).flatten()
    }

    /// The entrance that a proxy on the member itself passes requests to.
    pub(super) fn behind_own_proxy(&self, member: &Survey) -> Option<Entrance> {
        pools(member)
            .iter()
            .flat_map(|pool| &pool.servers)
            .find_map(|(_, address)| self.directly(member, address, member))
    }

    /// The member and entrance that a server of a balancer on `from` leads to.
    pub(super) fn behind(&self, from: &Survey, address: &str) -> Option<(&Survey, Entrance)> {
        self.members().find_map(|member| {
            let (host, port) = endpoint(address);
            let is_proxy = |program: &str| ProxyKind::of_program(program).is_some();
            let through_proxy = || {
                let has_proxy =
                    member.listeners().any(|socket| socket.local.1 == port && is_proxy(socket.program));
                (has_proxy && member.is_reached(from, host)).then(|| self.behind_own_proxy(member)).flatten()
            };
            Some((member, self.directly(from, address, member).or_else(through_proxy)?))
        })
    }

    /// The pools that lead to the application. A member's own proxy has nowhere else to send users, so it counts only on a site of
    /// one member with no other proxy. There it can still hold requests and count errors.
    pub(super) fn pools(&self) -> Vec<Pool<'_>> {
        let leads_away = |pool: &Pool<'_>| {
            pool.servers.iter().any(|(_, address)| {
                self.behind(pool.host, address).is_some_and(|(member, _)| member.ssh != pool.host.ssh)
            })
        };
        let (away, own): (Vec<_>, Vec<_>) = self.hosts.iter().flat_map(pools).partition(leads_away);
        if !away.is_empty() || self.members().count() > 1 {
            return away;
        }
        let first = self.first();
        let leads_here = |pool: &Pool<'_>| {
            pool.servers.iter().any(|(_, address)| self.directly(pool.host, address, first).is_some())
        };
        own.into_iter().filter(|pool| pool.kind != Kind::PlainApache && leads_here(pool)).collect()
    }

    pub(super) fn balancers(&self, draft: &mut Draft) {
        let (mut nth, ours) = (0, self.pools());
        for pool in &ours {
            if pool.kind == Kind::PlainApache {
                let text = format!(
                    "{} on {} leads to the application, and only a balancer can be drained (docs/how-to/balancers.md)",
                    pool.title(),
                    self.name(pool.host)
                );
                draft.notes.push(text);
                continue;
            }
            nth += 1;
            self.balancer(draft, pool, &if nth == 1 { "front".to_owned() } else { format!("front-{nth}") });
        }
        self.other_pools(draft, &ours);
        if nth == 0 {
            draft.notes.push(
                "no balancer was recognised, so users are not drained or held. If there is one, name its host too, or add it by hand (docs/how-to/balancers.md)".to_owned(),
            );
        }
    }

    /// Says what may lead to the application as well.
    fn other_pools(&self, draft: &mut Draft, ours: &[Pool<'_>]) {
        for host in self.hosts {
            let others = pools(host).into_iter().filter(|pool| {
                !ours.iter().any(|own| own.host.ssh == host.ssh && own.servers == pool.servers)
            });
            for pool in others {
                let to_member = |address: &&String| {
                    self.members()
                        .any(|member| member.ssh != host.ssh && member.is_reached(host, endpoint(address).0))
                };
                draft.notes.extend(pool.servers.iter().map(|(_, address)| address).find(to_member).map(|address| {
                    format!("{} on {} leads to {address}, where no unit of the application was seen to listen; it is not drained", pool.title(), self.name(host))
                }));
            }
            let is_unread = |program: &&str| UNREAD.contains(program);
            let own = host.listeners().filter(|socket| host.container(socket.unit).is_none());
            draft.notes.extend(own.map(|socket| socket.program).find(is_unread).map(|program| {
                format!(
                    "{program} runs on {}; its configuration was not read, and it cannot hold requests",
                    self.name(host)
                )
            }));
        }
    }

    fn balancer(&self, draft: &mut Draft, pool: &Pool<'_>, name: &str) {
        draft.table(&format!("balancers.{name}"));
        let host = self.name(pool.host);
        let source = format!("{} on {host} leads to the application's port", pool.title());
        let mut known: Vec<(&str, &String)> = Vec::new();
        for (server, address) in &pool.servers {
            match self.behind(pool.host, address).map(|(member, _)| self.name(member)) {
                Some(member) if known.iter().all(|(other, _)| *other != member) => {
                    known.push((member, server))
                }
                Some(member) => draft.notes.push(format!(
                    "{} has a second server on {member}, {address}; it is not drained",
                    pool.title()
                )),
                // The server that holds requests.
                None if is_local(endpoint(address).0) => {}
                None => draft.notes.push(format!(
                    "{} also has {address}, which is no member; name it too if it runs the application",
                    pool.title()
                )),
            }
        }
        match pool.kind {
            Kind::Haproxy => {
                draft.observed("kind", literal("haproxy"), &source);
                draft.observed("backend", literal(&pool.name), &source);
                match admin_socket(pool.proxy) {
                    Some(socket) => draft.observed("socket", literal(socket), "its stats socket"),
                    None => draft.ask(
                        "socket",
                        literal("unix:/run/haproxy/admin.sock"),
                        "add a stats socket with level admin to HAProxy",
                    ),
                }
            }
            Kind::Nginx => {
                draft.observed("kind", literal("nginx"), &source);
                draft.observed("upstream", literal(&pool.name), &source);
            }
            Kind::PlainNginx => {
                draft.observed("kind", literal("nginx"), &source);
                let upstream = format!("{}-{name}", self.cluster_name()).replace('-', "_");
                draft.chosen("upstream", literal(upstream), "setup makes this upstream of the proxy_pass");
            }
            Kind::Apache | Kind::PlainApache => {
                draft.observed("kind", literal("apache"), &source);
                draft.observed("balancer", literal(&pool.name), &source);
                let path = manager_path(pool.proxy);
                let url = literal(format!("http://127.0.0.1{}", path.unwrap_or("/balancer-manager")));
                let basis = if path.is_some() { Basis::Guessed } else { Basis::Missing };
                draft.put(
                    basis,
                    "manager",
                    url,
                    "the URL of the balancer manager, in the virtual host that serves users",
                );
            }
        }
        if !pool.proxy.command.is_empty() {
            draft.observed("command", list(&pool.proxy.command), "its master process");
        }
        draft.observed("servers", table(known), &source);
        draft.chosen("executors", list([host]), "the balancer's host");
        match cannot_hold(pool) {
            None => draft.chosen("hold", literal("auto"), "requests wait during an upgrade instead of failing"),
            Some(why) => draft.notes.push(format!(
                "requests will fail during an upgrade, because {} cannot hold them: {why} (docs/how-to/hold.md)",
                pool.title()
            )),
        }
    }
}

/// Why `setup` could not prepare a pool for `hold = "auto"`.
fn cannot_hold(pool: &Pool<'_>) -> Option<String> {
    match pool.kind {
        Kind::Haproxy => {
            lockkeeper_setup::haproxy::edit::add(std::slice::from_ref(&pool.proxy.text), &pool.name, "").err()
        }
        Kind::Nginx => (!Configuration::read(&pool.proxy.text).passes_http_to(&pool.name))
            .then(|| "no location passes requests to it".to_owned()),
        Kind::PlainNginx => None,
        Kind::Apache | Kind::PlainApache => Some("only HAProxy and nginx can".to_owned()),
    }
}
