//! Which database the application uses: by its connections and the server's sessions, and else by its configuration.

use super::{
    application::{Application, Origin},
    draft::Basis,
    kernel::{Socket, end, is_local},
    survey::{Subject, Survey},
};
use lockkeeper_core::{login::Login, step::endpoint};
use lockkeeper_setup::Family;
use percent_encoding::percent_decode_str;
use std::{collections::BTreeMap, str::FromStr};

/// The value of `--database`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedDatabase {
    family: Family,
    host: String,
    port: u16,
    pub(super) name: String,
}

impl FromStr for NamedDatabase {
    type Err = String;

    fn from_str(url: &str) -> Result<Self, String> {
        let expected =
            || "write postgres://HOST[:PORT]/NAME, or mariadb:// or mysql://, without a login".to_owned();
        let (scheme, rest) = url.split_once("://").ok_or_else(expected)?;
        let (family, usual) = match scheme {
            "postgres" | "postgresql" => (Family::Postgres, 5432),
            "mariadb" | "mysql" => (Family::Mysql, 3306),
            _ => return Err(expected()),
        };
        let (place, name) = rest.split_once('/').ok_or_else(expected)?;
        let (host, port) = endpoint(place);
        if name.is_empty() || rest.contains(['@', '?']) || !lockkeeper_core::document::is_host(host) {
            return Err(expected());
        }
        let port = if place.ends_with(&format!(":{port}")) { port } else { usual };
        Ok(Self {
            family,
            host: host.to_owned(),
            port,
            name: percent_decode_str(name).decode_utf8_lossy().into_owned(),
        })
    }
}

/// The application's database, as far as it is known. Not `Debug`: the login has a password.
#[derive(Clone)]
pub struct Target {
    /// Unknown if nothing but a port that no engine usually has is known.
    pub family: Option<Family>,
    /// The server as the application names it.
    pub host: String,
    pub port: u16,
    /// Empty if unknown.
    pub name: String,
    /// The application's login, if its configuration has it.
    pub login: Option<Login>,
    /// The login's name; empty if unknown.
    pub(super) user: String,
    pub(super) basis: Basis,
    pub(super) source: String,
}

impl Target {
    pub(super) fn instance(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    /// As `--database` would name it.
    pub(super) fn named(&self) -> Option<NamedDatabase> {
        Some(NamedDatabase {
            family: self.family?,
            host: self.host.clone(),
            port: self.port,
            name: self.name.clone(),
        })
    }

    /// Without a login.
    pub(super) fn url(&self) -> Option<String> {
        let scheme = if self.family? == Family::Postgres { "postgresql" } else { "mysql" };
        let name = percent_encoding::utf8_percent_encode(&self.name, URL_PATH);
        (!self.name.is_empty()).then(|| format!("{scheme}://{}/{name}", self.instance()))
    }
}

const URL_PATH: &percent_encoding::AsciiSet =
    &percent_encoding::NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');

/// A login and a database.
type Session<'a> = (&'a str, &'a str);

impl Survey {
    /// The port and protocol of each database server that runs here.
    pub fn database_servers(&self) -> BTreeMap<u16, Family> {
        self.listeners()
            .filter_map(|socket| Some((socket.local.1, Family::of_program(socket.program)?)))
            .collect()
    }

    /// The client's address or name, its port, and the session, for the server at a port.
    fn sessions(&self, port: u16) -> impl Iterator<Item = (&str, u16, Session<'_>)> {
        self.sessions.get(&port).into_iter().flatten().map(|session| {
            let (host, port) = end(&session.client);
            (host, port, (session.user.as_str(), session.database.as_str()))
        })
    }
}

/// A host's connections that a database server on one of `hosts` has as sessions.
pub(super) fn logged_in<'a>(hosts: &'a [Survey], client: &'a Survey) -> Vec<(Socket<'a>, Session<'a>)> {
    let mut found = Vec::new();
    for (server, port) in
        hosts.iter().flat_map(|server| server.database_servers().into_keys().map(move |port| (server, port)))
    {
        // MySQL may give the client's name instead of its address.
        let is_own = |host: &str| {
            client.is(host)
                || (is_local(host) && client.ssh == server.ssh)
                || host.parse::<core::net::IpAddr>().is_err()
        };
        let sessions: BTreeMap<u16, Session<'_>> = server
            .sessions(port)
            .filter(|(host, ..)| is_own(host))
            .map(|(_, port, session)| (port, session))
            .collect();
        let to_it = client
            .connections()
            .filter(|socket| socket.peer.1 == port && server.is_reached(client, socket.peer.0));
        found.extend(to_it.filter_map(|socket| Some((socket, *sessions.get(&socket.local.1)?))));
    }
    found
}

/// The value that is there most often.
fn commonest<T: Ord>(all: impl Iterator<Item = T>) -> Option<(T, usize)> {
    let mut counts = BTreeMap::new();
    all.for_each(|one| *counts.entry(one).or_insert(0usize) += 1);
    let distinct = counts.len();
    counts.into_iter().rev().max_by_key(|(_, count)| *count).map(|(one, _)| (one, distinct))
}

struct Search<'a> {
    hosts: &'a [Survey],
    application: &'a Application<'a>,
    logins: Vec<(Login, Origin<'a>)>,
}

impl Search<'_> {
    fn family_at(&self, host: &str, port: u16) -> Option<Family> {
        let server = self.hosts.iter().find(|server| server.is_reached(self.application.host, host))?;
        server.database_servers().get(&port).copied()
    }

    fn leads_to(&self, login: &Login, (host, port): (&str, u16)) -> bool {
        let (first, (named, own)) = (self.application.host, login.server());
        let same = |server: &Survey| server.is_reached(first, named) && server.is_reached(first, host);
        // Without an engine, the usual port is unknown.
        (own == port || !login.has_port())
            && (first.resolved(named) == first.resolved(host) || self.hosts.iter().any(same))
    }

    fn target(
        &self,
        (host, port): (&str, u16),
        name: &str,
        login: Option<&Login>,
        basis: Basis,
        source: String,
    ) -> Target {
        let family =
            self.family_at(host, port).or(login.and_then(Family::of_login)).or(Family::of_port(port));
        let user = login.map(|login| login.user.clone()).unwrap_or_default();
        // The configuration's name for a server outlasts its address.
        let host =
            login.filter(|login| self.leads_to(login, (host, port))).map_or(host, |login| login.server().0);
        Target {
            family,
            host: host.to_owned(),
            port,
            name: name.to_owned(),
            login: login.cloned(),
            user,
            basis,
            source,
        }
    }

    fn login_to(&self, name: &str) -> Option<&Login> {
        let all = || self.logins.iter().map(|(login, _)| login);
        all().find(|login| login.database == name).or(all().find(|login| login.database.is_empty()))
    }

    fn by_flag(&self, named: &NamedDatabase) -> Target {
        let service = self.application.server_named(&named.host).map(|server| server.host());
        let named = &NamedDatabase { host: service.unwrap_or_else(|| named.host.clone()), ..named.clone() };
        // The password goes to no other server than the one that it is for.
        let login =
            self.login_to(&named.name).filter(|login| self.leads_to(login, (&named.host, named.port)));
        let target = self.target(
            (&named.host, named.port),
            &named.name,
            login,
            Basis::Chosen,
            "--database".to_owned(),
        );
        Target { family: Some(named.family), host: named.host.clone(), ..target }
    }

    /// A service of its own project.
    fn by_project(&self) -> Option<Target> {
        let found = self.logins.iter().find_map(|(login, origin)| {
            Some((self.application.server_named(login.server().0)?, login, origin))
        });
        let (server, login, origin) = found?;
        let family = Family::of_container(server)?;
        Some(Target {
            family: Some(family),
            host: server.host(),
            port: if login.has_port() { login.server().1 } else { family.usual_port() },
            name: login.database.clone(),
            login: Some(login.clone()),
            user: login.user.clone(),
            basis: Basis::Observed,
            source: format!("{}, which names the service {}", origin.text(), server.service()),
        })
    }

    /// For an application whose account the server on its host knows at a Unix socket, without a password.
    fn by_socket(&self) -> Option<Target> {
        let first = self.application.host;
        let sessions = first.database_servers().into_keys().flat_map(|port| {
            let own = first.sessions(port).filter(|(client, at, (user, _))| {
                (*client, *at, *user) == ("localhost", 0, &first.installation.account)
            });
            own.map(move |(.., session)| (port, session))
        });
        let ((port, (user, name)), distinct) = commonest(sessions)?;
        let source = "a session of its account at the server's socket".to_owned();
        Some(Target {
            user: user.to_owned(),
            ..self.target(("localhost", port), name, None, Basis::observed_if(distinct == 1), source)
        })
    }

    fn by_session(&self) -> Option<Target> {
        let own = logged_in(self.hosts, self.application.host).into_iter();
        let own = own.filter(|(socket, _)| socket.unit == self.application.unit.id);
        let ((peer, (user, name)), distinct) =
            commonest(own.map(|(socket, session)| (socket.peer, session)))?;
        let source = if distinct == 1 {
            "the server has a session from its process"
        } else {
            "most of its sessions; it has others too"
        };
        let target = self.target(
            peer,
            name,
            self.login_to(name),
            Basis::observed_if(distinct == 1),
            source.to_owned(),
        );
        Some(Target { user: user.to_owned(), ..target })
    }

    /// For a server that was not read, or one behind a pooler.
    fn by_connection(&self) -> Option<Target> {
        let configured = |peer: (&str, u16)| -> Vec<&(Login, Origin<'_>)> {
            let fits = |login: &Login| {
                self.leads_to(login, peer) && (login.has_port() || Family::of_port(peer.1).is_some())
            };
            self.logins.iter().filter(|(login, _)| fits(login)).collect()
        };
        let own =
            self.application.host.connections().filter(|socket| socket.unit == self.application.unit.id);
        let is_database = |peer: &(&str, u16)| {
            self.family_at(peer.0, peer.1).or(Family::of_port(peer.1)).is_some()
                || !configured(*peer).is_empty()
        };
        let (peer, distinct) = commonest(own.map(|socket| socket.peer).filter(is_database))?;
        let logins = configured(peer);
        let Some((login, origin)) = logins.first() else {
            return Some(self.target(
                peer,
                "",
                None,
                Basis::observed_if(distinct == 1),
                "its process is connected there".to_owned(),
            ));
        };
        let is_certain = distinct == 1 && logins.iter().all(|(other, _)| other.database == login.database);
        let source = format!("{}, and its process is connected there", origin.text());
        Some(self.target(peer, &login.database, Some(login), Basis::observed_if(is_certain), source))
    }

    /// Whether a login is for a host that was read, and has nothing that could take it. Samples and defaults often are.
    fn leads_nowhere(&self, login: &Login) -> bool {
        let (host, port) = login.server();
        self.hosts.iter().find(|server| server.is_reached(self.application.host, host)).is_some_and(
            |server| {
                let is_open = server.listeners().any(|socket| socket.local.1 == port);
                !is_open
                    && server.database_servers().is_empty()
                    && !server.is_unknown(|subject| *subject == Subject::Sockets)
            },
        )
    }

    /// For an application that connects only while it serves a request, or from a container's network.
    fn by_configuration(&self) -> Option<Target> {
        let mut logins: Vec<_> = self.logins.iter().filter(|(login, _)| !self.leads_nowhere(login)).collect();
        if logins.is_empty() {
            logins.extend(&self.logins);
        }
        let (login, origin) = logins.first()?;
        let (host, mut port) = login.server();
        let server = self.hosts.iter().find(|server| server.is_reached(self.application.host, host));
        let running = server.map(Survey::database_servers).unwrap_or_default();
        if !login.has_port() && login.engine.is_none() && running.len() == 1 {
            port = running.into_keys().next()?;
        }
        let is_only =
            logins.iter().all(|(other, _)| other.database == login.database && other.server().0 == host);
        let source = format!("{}; no connection was seen", origin.text());
        let mut target =
            self.target((host, port), &login.database, Some(login), Basis::observed_if(is_only), source);
        if !login.has_port() && login.engine.is_none() && self.family_at(host, port).is_none() {
            target.family = None;
        }
        Some(target)
    }

    /// Who logs in from the member, if nothing is known of the application itself.
    fn by_host(&self) -> Option<Target> {
        let first = self.application.host;
        let servers = self
            .hosts
            .iter()
            .flat_map(|server| server.database_servers().into_keys().map(move |port| (server, port)));
        let sessions = servers.flat_map(|(server, port)| {
            let own = server
                .sessions(port)
                .filter(|(client, _, (user, _))| first.is(client) && *user != "lockkeeper");
            own.filter_map(move |(.., session)| Some((server.address()?.to_string(), port, session)))
        });
        let ((host, port, (user, name)), _) = commonest(sessions)?;
        let target =
            self.target((&host, port), name, None, Basis::Guessed, "a session from its host".to_owned());
        Some(Target { user: user.to_owned(), ..target })
    }
}

/// The strongest evidence decides.
pub(super) fn find<'a>(
    hosts: &'a [Survey],
    application: &'a Application<'a>,
    named: Option<&NamedDatabase>,
) -> Option<Target> {
    let search = Search { hosts, application, logins: application.logins() };
    named
        .map(|named| search.by_flag(named))
        .or_else(|| search.by_project())
        .or_else(|| search.by_session())
        .or_else(|| search.by_connection())
        .or_else(|| search.by_configuration())
        .or_else(|| search.by_socket())
        .or_else(|| search.by_host())
}
