//! nginx upstreams and HAProxy backends that lead to the members.

use super::{
    Site,
    database::is_local,
    draft::{Draft, list, literal, table},
    survey::Survey,
};
use crate::step::endpoint;

/// One upstream or backend.
pub(super) struct Pool<'a> {
    host: &'a Survey,
    /// The kind of balancer, and its word for a pool.
    kind: [&'static str; 2],
    name: String,
    /// Each server's name and address.
    pub servers: Vec<(String, String)>,
}

fn haproxy_lines(host: &Survey) -> impl Iterator<Item = Vec<&str>> {
    host.all("haproxy")
        .flat_map(|(_, text)| text.lines())
        .filter_map(|line| Some(line.split('#').next()?.split_whitespace().collect()))
}

fn pools(host: &Survey) -> Vec<Pool<'_>> {
    let mut all: Vec<Pool<'_>> = Vec::new();
    for words in haproxy_lines(host) {
        match (words.as_slice(), all.last_mut()) {
            (["backend" | "listen", name, ..], _) => all.push(Pool {
                host,
                kind: ["haproxy", "backend"],
                name: (*name).to_owned(),
                servers: Vec::new(),
            }),
            (["server", name, address, ..], Some(pool)) => {
                pool.servers.push(((*name).to_owned(), (*address).to_owned()))
            }
            _ => {}
        }
    }
    all.extend(crate::nginx::upstreams(host.text("nginx")).into_iter().map(|upstream| {
        let servers =
            upstream.servers.into_iter().map(|server| (server.address.clone(), server.address)).collect();
        Pool { host, kind: ["nginx", "upstream"], name: upstream.name, servers }
    }));
    all
}

fn admin_socket(host: &Survey) -> Option<String> {
    haproxy_lines(host).find_map(|words| match words.as_slice() {
        ["stats", "socket", place, options @ ..]
            if options.windows(2).any(|pair| pair == ["level", "admin"]) =>
        {
            Some(match place.rsplit('@').next()? {
                path if path.starts_with('/') => format!("unix:{path}"),
                address if address.starts_with([':', '*']) => {
                    format!("tcp://127.0.0.1{}", address.trim_start_matches('*'))
                }
                address => format!("tcp://{address}"),
            })
        }
        _ => None,
    })
}

impl Site<'_> {
    /// The member that a server of a balancer on `host` leads to.
    fn behind(&self, host: &Survey, address: &str) -> Option<&Survey> {
        let ((server, port), ports) = (endpoint(address), self.application.ports());
        // A proxy on the member may stand between.
        let fits = ports.iter().any(|(own, _)| *own == port)
            || (!is_local(server) && ports.iter().all(|(_, local)| *local));
        self.members()
            .find(|member| fits && (member.is(server) || (is_local(server) && member.ssh == host.ssh)))
    }

    /// Without a member's own reverse proxy, which has nowhere else to send users.
    pub(super) fn pools(&self) -> Vec<Pool<'_>> {
        let leads_away = |pool: &Pool<'_>| {
            pool.servers.iter().any(|(_, address)| {
                self.behind(pool.host, address).is_some_and(|member| member.ssh != pool.host.ssh)
            })
        };
        self.hosts.iter().flat_map(pools).filter(leads_away).collect()
    }

    pub(super) fn balancers(&self, draft: &mut Draft) {
        let pools = self.pools();
        if pools.is_empty() {
            draft.notes.push("no nginx or HAProxy on these hosts leads to the members: name its host too, or add your balancer by hand (docs/how-to/balancers.md)".to_owned());
        }
        for (nth, Pool { host, kind: [kind, word], name: pool, servers }) in pools.iter().enumerate() {
            draft.table(&format!(
                "balancers.{}",
                if nth == 0 { "front".to_owned() } else { format!("front-{}", nth + 1) }
            ));
            let source = format!("the configuration of {kind} on {}", self.name(host));
            draft.set("kind", literal(kind), &source);
            draft.set(word, literal(pool), &source);
            match (*kind == "haproxy").then(|| admin_socket(host)) {
                Some(Some(socket)) => draft.set("socket", literal(socket), &source),
                Some(None) => draft.ask(
                    "socket",
                    literal("unix:/run/haproxy/admin.sock"),
                    "add a stats socket with level admin to HAProxy",
                ),
                None => {}
            }
            let known = servers
                .iter()
                .filter_map(|(server, address)| Some((self.name(self.behind(host, address)?), server)));
            draft.set("servers", table(known), &source);
            draft.set("executors", list([self.name(host)]), "the balancer's host");
            draft.suggest(
                "hold",
                literal("30s"),
                "requests wait during an upgrade instead of failing; read docs/how-to/hold.md",
            );
            let unknown = servers.iter().filter(|(_, address)| self.behind(host, address).is_none());
            draft.notes.extend(unknown.map(|(_, address)| format!("{word} {pool} also has {address}, which is no member; name it too if it runs the application")));
        }
    }
}
