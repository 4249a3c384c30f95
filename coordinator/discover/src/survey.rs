//! What was observed on one host. What could not be observed is in [`Survey::unknown`], with the reason.

use super::kernel::HeldSocket;
use core::{fmt, net::IpAddr};
use lockkeeper_core::compose::Container;
use lockkeeper_setup::THIS_HOST;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// See the module. Not `Debug`: configuration files hold passwords.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Survey {
    /// How ssh reaches the host.
    #[serde(skip)]
    pub ssh: String,
    /// How the host sees that login.
    pub arrival: Arrival,
    /// As the kernel has it.
    pub hostname: String,
    /// Those that other hosts may reach.
    pub addresses: Vec<IpAddr>,
    /// Its services, and what can start them.
    pub units: Vec<Unit>,
    /// Those of its processes.
    pub sockets: Vec<HeldSocket>,
    /// Those of Docker Compose's projects.
    pub containers: Vec<Container>,
    /// The web servers and balancers that run.
    pub proxies: Vec<Proxy>,
    /// The tools that are installed, of those that Lockkeeper uses.
    pub programs: BTreeSet<String>,
    /// Path and text of the unit files that start containers.
    pub unit_files: Vec<(String, String)>,
    /// Directory and URL prefix of each PHP application that is served.
    pub pages: Vec<(String, String)>,
    /// The owners of the application's files.
    pub packages: Vec<Packages>,
    /// Empty unless the application runs here.
    pub installation: Installation,
    /// The address that each name has on this host.
    pub resolved: BTreeMap<String, String>,
    /// Who is logged in to its database servers, by their ports.
    pub sessions: BTreeMap<u16, Vec<ClientSession>>,
    /// What the application's database has answered here.
    pub database: Option<DatabaseAnswers>,
    /// Status and body, by URL.
    pub responses: BTreeMap<String, (u16, String)>,
    pub unknown: Vec<Unknown>,
}

/// An ssh login, from the host's side.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Arrival {
    /// The client's address.
    pub from: Option<IpAddr>,
    /// The host's own.
    pub to: Option<IpAddr>,
    /// Whether it needed sudo to become root.
    pub by_sudo: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Unit {
    pub id: String,
    /// Whether it has a valid file.
    pub is_loaded: bool,
    /// Whether it runs, listens or waits.
    pub is_active: bool,
    /// Whether it starts at a boot.
    pub is_enabled: bool,
    pub file: String,
    /// Its last start command, with variables as they are written.
    pub words: Vec<String>,
    /// Its working directory, without a slash at the end.
    pub directory: String,
    /// Without the boot guard's.
    pub environment_files: Vec<String>,
    /// Its variables. They are read only for the application's unit.
    pub environment: BTreeMap<String, String>,
    /// `User=`.
    pub user: String,
    /// `DynamicUser=`.
    pub has_dynamic_user: bool,
    /// The service that it starts, if it is a socket, timer or path.
    pub triggers: Option<String>,
    /// The reverse.
    pub triggered_by: Vec<String>,
    /// `PartOf=`.
    pub part_of: Vec<String>,
    /// `Requires=` and `BindsTo=`.
    pub needs: Vec<String>,
    /// The stream addresses of a socket unit.
    pub listens: Vec<String>,
    /// Who owns its Unix sockets, if not everybody may connect to them.
    pub socket_owner: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProxyKind {
    Haproxy,
    Nginx,
    Apache,
}

impl ProxyKind {
    /// By the file name of an executable, which may be that of a build, such as `nginx-debug` or `haproxy-2.8`.
    pub fn of_program(program: &str) -> Option<Self> {
        let is_build =
            |(_, end): &(&str, &str)| *end == "debug" || end.starts_with(|c: char| c.is_ascii_digit());
        match program.split_once('-').filter(is_build).map_or(program, |(name, _)| name) {
            "haproxy" => Some(Self::Haproxy),
            "nginx" => Some(Self::Nginx),
            "apache2" | "httpd" => Some(Self::Apache),
            _ => None,
        }
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Proxy {
    pub kind: ProxyKind,
    /// The program and the options that address it; empty for the usual one.
    pub command: Vec<String>,
    /// Its whole configuration; of nginx as `nginx -T` prints it.
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PackageKind {
    Deb,
    Rpm,
}

impl PackageKind {
    /// As in a cluster file, and at the end of a package's file name.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Deb => "deb",
            Self::Rpm => "rpm",
        }
    }
}

/// The package that owns a file, and the others of its source and version.
#[derive(Clone, Serialize, Deserialize)]
pub struct Packages {
    /// Who installed them.
    pub kind: PackageKind,
    /// The file by which they were found.
    pub file: String,
    /// Name and version of each.
    pub each: Vec<(String, String)>,
    /// The services that they install.
    pub units: Vec<String>,
    /// What the owner runs after it is unpacked.
    pub script: String,
    /// Whether a repository has the owner.
    pub is_offered: bool,
    /// How the owner uses Debian's dbconfig-common, if it does.
    #[serde(default)]
    pub dbconfig: Option<Dbconfig>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Dbconfig {
    /// The package's name there.
    pub name: String,
    /// The files in which it keeps the login.
    pub logins: Vec<String>,
    /// Whether the site lets it upgrade the database.
    pub upgrades: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Installation {
    /// The user of its processes.
    pub account: String,
    /// The words of their command lines.
    pub arguments: Vec<String>,
    /// The files that they have open for writing.
    pub written: Vec<String>,
    /// The jars and wars that they have open.
    pub archives: Vec<String>,
    /// The host's mount points.
    pub mounts: Vec<String>,
    /// Links to a numbered directory on the way to its files, each with its target.
    pub links: Vec<(String, String)>,
    /// The first virtualenv on that way.
    pub virtualenv: Option<String>,
    /// Name and version of what is installed there.
    pub distributions: Vec<(String, String)>,
    /// The names in its directories, and in their `bin`.
    pub listings: BTreeMap<String, Vec<String>>,
    /// Path and text of the files that may hold its settings, the most likely first.
    pub files: Vec<(String, String)>,
    /// `catalina.base`, if Tomcat runs it.
    pub tomcat: Option<String>,
    /// Name and path of what that has deployed.
    pub wars: Vec<(String, String)>,
}

/// A session of a database server, over TCP.
#[derive(Clone, Serialize, Deserialize)]
pub struct ClientSession {
    /// The client's address or name, and its port.
    pub client: String,
    pub user: String,
    pub database: String,
}

/// The answers to [`super::DiscoveredSite::questions`].
#[derive(Clone, Serialize, Deserialize)]
pub struct DatabaseAnswers {
    /// Whether the server's administrator was asked, rather than the application's login.
    pub by_administrator: bool,
    /// Each has one value.
    pub rows: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    Addresses,
    Units,
    /// The sockets, and which processes hold them.
    Sockets,
    Containers,
    /// The configuration of one that runs.
    Proxy(ProxyKind),
    /// Which package owns this file.
    Package(String),
    /// The variables of the application's unit.
    Environment,
    /// The application's files and directories.
    Files,
    /// One of them.
    File(String),
    /// The address of this name.
    Name(String),
    /// The sessions of the server with this port.
    Sessions(u16),
    Database,
    /// What this server answers to requests.
    Responses(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unknown {
    pub subject: Subject,
    pub why: String,
}

impl fmt::Display for Unknown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            Subject::Addresses => f.write_str("the host's addresses"),
            Subject::Units => f.write_str("the units"),
            Subject::Containers => f.write_str("containers"),
            Subject::Sockets => f.write_str("the ports and connections"),
            Subject::Proxy(ProxyKind::Haproxy) => f.write_str("the configuration of a running HAProxy"),
            Subject::Proxy(ProxyKind::Nginx) => f.write_str("the configuration of a running nginx"),
            Subject::Proxy(ProxyKind::Apache) => f.write_str("the configuration of a running Apache"),
            Subject::Package(file) => write!(f, "the package of {file}"),
            Subject::Environment => f.write_str("the unit's variables"),
            Subject::Files => f.write_str("the application's files"),
            Subject::File(path) => f.write_str(path),
            Subject::Name(name) => write!(f, "the address of {name}"),
            Subject::Sessions(port) => write!(f, "the sessions of the database server on port {port}"),
            Subject::Database => f.write_str("the application's database"),
            Subject::Responses(server) => write!(f, "the responses of {server}"),
        }?;
        write!(f, " could not be read: {}", self.why)
    }
}

impl Installation {
    pub(super) fn file(&self, path: &str) -> Option<&str> {
        self.files.iter().find(|(found, _)| found == path).map(|(_, text)| text.trim())
    }

    /// The names in one of its directories.
    pub(super) fn listing(&self, directory: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.listings.get(directory).into_iter().flatten().map(String::as_str)
    }
}

impl Survey {
    /// The value of an observation. If it has failed, the reason is kept instead.
    pub fn take<T>(&mut self, subject: Subject, observed: Result<T, String>) -> Option<T> {
        observed.map_err(|why| self.unknown.push(Unknown { subject, why })).ok()
    }

    pub fn absorb(&mut self, later: Survey) {
        self.resolved.extend(later.resolved);
        self.sessions.extend(later.sessions);
        self.database = later.database.or(self.database.take());
        self.responses.extend(later.responses);
        self.unknown.extend(later.unknown);
    }

    pub(super) fn is_unknown(&self, is_it: impl Fn(&Subject) -> bool) -> bool {
        self.unknown.iter().any(|unknown| is_it(&unknown.subject))
    }

    /// Whether a configuration file of the application was read here.
    pub fn has_read(&self, file: &str) -> bool {
        let mut mounted = self.containers.iter().flat_map(|one| &one.files);
        self.installation.file(file).is_some() || mounted.any(|(path, _)| path == file)
    }

    pub(super) fn proxies(&self, kind: ProxyKind) -> impl Iterator<Item = &Proxy> {
        self.proxies.iter().filter(move |proxy| proxy.kind == kind)
    }

    /// Its address: the one that ssh came to, else its first.
    pub fn address(&self) -> Option<IpAddr> {
        let outer =
            self.arrival.to.iter().chain(&self.addresses).copied().find(|address| !address.is_loopback());
        outer.or((self.ssh == THIS_HOST).then_some(super::kernel::LOOPBACK))
    }

    /// Whether this is its address or name.
    pub(super) fn is(&self, host: &str) -> bool {
        let short = |name: &str| name.split('.').next().map(str::to_ascii_lowercase);
        let is_own = match host.parse() {
            Ok(address) => self.addresses.contains(&address),
            Err(_) => short(host) == short(&self.hostname),
        };
        is_own || self.ssh.rsplit('@').next() == Some(host)
    }

    /// The address that a name has on this host, or else the name.
    pub(super) fn resolved<'a>(&'a self, name: &'a str) -> &'a str {
        self.resolved.get(name).map_or(name, String::as_str)
    }

    /// Whether a process on `from` that connects to `host` reaches this host.
    pub(super) fn is_reached(&self, from: &Survey, host: &str) -> bool {
        let address = from.resolved(host);
        if super::kernel::is_local(address) { self.ssh == from.ssh } else { self.is(address) }
    }

    /// The unit of this name, if it has a valid file.
    pub fn unit(&self, name: &str) -> Option<&Unit> {
        self.units.iter().find(|unit| unit.id == name && unit.is_loaded)
    }
}
