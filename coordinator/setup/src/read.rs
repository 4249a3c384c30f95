//! Reads `hosts.toml`; every fault at once, each with its place, what was found, what is allowed and what to do.

use super::{Host, Hosts, Isolation, NoService, database, service_name};
use core::net::{IpAddr, SocketAddr};
use lockkeeper_core::{
    cluster::{ClusterSpec, MemberSpec, SecretRef, read_secret},
    decode::trimmed,
    document::{Document, Item, Section, bad_name, canonical_host, split_address},
    fault::{Fault, FaultCode, Report},
    identity::Role,
    ids::{ActorName, ClusterName, MemberName},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// A host with the places of its name and its address.
struct Placed {
    host: Host,
    name_at: Range<usize>,
    address_at: Range<usize>,
    ssh_at: Range<usize>,
}

/// Reads the text. Once the cluster file that it names is known, both must tell of the same hosts.
pub fn read_hosts(file: &str, text: &str, cluster: Option<&ClusterSpec>) -> Result<(Hosts, Report), Report> {
    let (document, root) = Document::parse(file, text);
    let hosts = hosts(&document.section(String::new(), &root, 0..0), cluster);
    match hosts {
        Some(hosts) if !document.failed() => Ok((hosts, document.finish())),
        Some(_) | None => Err(document.finish()),
    }
}

/// The cluster file and the profile that the text names; they are read first. None of a text with a syntax error, where a name may
/// have been misread.
pub fn named_files(text: &str) -> [Option<String>; 2] {
    let (document, root) = Document::parse("", text);
    if document.has(&[FaultCode::Syntax]) {
        return [None, None];
    }
    let top = document.section(String::new(), &root, 0..0);
    ["cluster_file", "profile_file"].map(|key| top.get(key).and_then(|item| item.filled().map(str::to_owned)))
}

fn hosts(top: &Section<'_>, cluster: Option<&ClusterSpec>) -> Option<Hosts> {
    // A file that leaves the name to the cluster file takes the hosts from there too.
    let given = cluster.filter(|_| top.get("cluster").is_none());
    let name = given.map(|spec| (spec.cluster.clone(), 0..0)).or_else(|| {
        let item = top.need("cluster", "write cluster = \"NAME\"")?;
        Some((item.name::<ClusterName>()?, item.span()))
    });
    let text = |key| top.get(key).and_then(|item| item.filled().map(str::to_owned));
    let (cluster_file, profile_file) = (text("cluster_file"), text("profile_file"));
    let shared_unit = top.get("unit").and_then(|item| unit(&item));
    let members = agents(top, "members", shared_unit.as_deref(), given.map(|spec| &spec.members));
    let witnesses = agents(top, "witnesses", None, given.map(|spec| &spec.witnesses));
    if members.is_empty() && !top.document().failed() {
        top.fault(
            Fault::new(FaultCode::NoMembers, "there is no member")
                .help("write [members.n1] with its address for every host that runs the application"),
        );
    }
    // A copy of a site that is one host may have nobody to talk to.
    let is_alone = members.len() + witnesses.len() == 1 && top.get("isolation").is_none();
    let isolation = if is_alone { Isolation::default() } else { isolation(top) };
    let people = people(top);
    let secrets = secrets(top);
    let all: Vec<Placed> = members.into_iter().chain(witnesses).collect();
    let database = database::read(top, &all.iter().map(|placed| &placed.host).collect::<Vec<_>>());
    top.check_keys();
    told_once(top.document(), &all);
    let (name, name_at) = name?;
    if let Some(spec) = cluster {
        same_cluster(top, spec, (&name, name_at), &all);
    }
    Some(Hosts {
        cluster: name,
        cluster_file,
        profile_file,
        isolation,
        hosts: all.into_iter().map(|placed| placed.host).collect(),
        people,
        secrets,
        database,
    })
}

fn agents(
    top: &Section<'_>,
    key: &'static str,
    shared_unit: Option<&str>,
    given: Option<&BTreeMap<MemberName, MemberSpec>>,
) -> Vec<Placed> {
    let table = top.get(key).and_then(|item| item.table());
    let usual = |name, address: String| {
        let ssh = split_address(&address)?.0.trim_matches(['[', ']']).to_owned();
        let units = Vec::from_iter(shared_unit.map(str::to_owned));
        Some(Host {
            name,
            address,
            ssh,
            units,
            upstreams: Vec::new(),
            hold_targets: Vec::new(),
            withheld: Vec::new(),
        })
    };
    let one = |(name, name_at, item): (String, Range<usize>, Item<'_>)| {
        let name = MemberName::new(name.as_str())
            .map_err(|error| top.document().at(name_at.clone(), bad_name(&name, &error)))
            .ok();
        let section = item.table()?;
        let help = "write address = \"HOST:7440\", where its agent will listen";
        let address = match name.as_ref().and_then(|name| given?.get(name)) {
            Some(agent) if section.get("address").is_none() => Some((agent.address.clone(), name_at.clone())),
            _ => section.need("address", help).and_then(|item| Some((item.address()?, item.span()))),
        };
        let ssh = section.get("ssh").map(|item| (target(&item), item.span()));
        // A witness has no application.
        let own = if key == "members" { section.get("unit").and_then(|item| unit(&item)) } else { None };
        section.finish();
        let (address, address_at) = address?;
        let host = usual(name?, address)?;
        let (ssh, ssh_at) = ssh.unwrap_or_else(|| (Some(host.ssh.clone()), address_at.clone()));
        let units = own.map_or_else(|| host.units.clone(), |own| vec![own]);
        Some(Placed { host: Host { ssh: ssh?, units, ..host }, name_at, address_at, ssh_at })
    };
    let mut all: Vec<Placed> = table.iter().flat_map(Section::entries).filter_map(one).collect();
    let listed = BTreeSet::from_iter(all.iter().map(|placed| placed.host.name.clone()));
    for (name, agent) in given.into_iter().flatten() {
        if !listed.contains(name) {
            all.extend(usual(name.clone(), agent.address.clone()).map(|host| Placed {
                host,
                name_at: 0..0,
                address_at: 0..0,
                ssh_at: 0..0,
            }));
        }
    }
    all
}

/// What `ssh` takes for a host. One that begins with a dash would be an option.
fn target(item: &Item<'_>) -> Option<String> {
    let text = item.filled()?;
    if !text.starts_with('-') && !text.contains(|c: char| c.is_whitespace() || c.is_control()) {
        return Some(text.to_owned());
    }
    item.fault(
        Fault::new(FaultCode::BadAddress, format!("{:?} is not a valid ssh destination", item.path()))
            .found(format!("{text:?}"))
            .allowed("HOST, USER@HOST, ssh://USER@HOST:PORT, or a name from your ssh configuration")
            .help("put options in your ssh configuration (~/.ssh/config)"),
    );
    None
}

fn unit(item: &Item<'_>) -> Option<String> {
    let text = item.filled()?;
    let wrong = match service_name(text) {
        Ok(name) => return Some(name),
        Err(NoService::OtherUnit) => "no service",
        Err(NoService::BadName) => "not the name of a unit",
    };
    item.fault(
        Fault::new(FaultCode::BadText, format!("{:?} is {wrong}", item.path()))
            .found(format!("{text:?}"))
            .allowed("the name of a systemd service, such as \"kinto\"")
            .help("systemctl list-units --type=service shows them"),
    );
    None
}

fn isolation(top: &Section<'_>) -> Isolation {
    let help = "write allow = [\"IP\"] with the address from which you administer these hosts: without it a copy of one of them \
                would talk to production";
    let Some(table) = top.need("isolation", help).and_then(|item| item.table()) else {
        return Isolation::default();
    };
    let port = |text: &str| text.parse::<SocketAddr>().is_ok();
    let address = |text: &str| text.parse::<IpAddr>().is_ok() || port(text);
    let allow =
        table.need("allow", help).map(|item| (item.span(), addresses(&item, address, "IP, or IP:PORT")));
    let forbidden = table.get("forbidden").map(|item| addresses(&item, port, "IP:PORT")).unwrap_or_default();
    table.finish();
    let (at, allow) = allow.unwrap_or_default();
    if allow.is_empty() && !top.document().failed() {
        let fault = Fault::new(FaultCode::BadText, "\"isolation.allow\" is empty").allowed("[\"IP\"]");
        top.document().at(at, fault.help("an isolated machine would be unreachable"));
    }
    Isolation { allow, forbidden }
}

/// Numbers only: names are not resolved while a machine is isolated.
fn addresses(item: &Item<'_>, good: impl Fn(&str) -> bool, allowed: &str) -> Vec<String> {
    let one = |item: &Item<'_>| {
        let text = item.filled()?;
        if good(text) {
            return Some(text.to_owned());
        }
        item.fault(
            Fault::new(FaultCode::BadAddress, format!("{:?} is not an IP address", item.path()))
                .found(format!("{text:?}"))
                .allowed(allowed)
                .help("use IP addresses: names are not resolved while a machine is isolated"),
        );
        None
    };
    item.list().unwrap_or_default().iter().filter_map(one).collect()
}

fn people(top: &Section<'_>) -> BTreeMap<ActorName, Role> {
    let Some(table) = top.get("people").and_then(|item| item.table()) else { return BTreeMap::new() };
    let words = Role::ALL.map(|role| (role.as_str(), role));
    let one = |(name, at, item): (String, Range<usize>, Item<'_>)| {
        let role = item.word(&words);
        match ActorName::new(name.as_str()) {
            Ok(name) => Some((name, role?)),
            Err(error) => {
                table.document().at(at, bad_name(&name, &error));
                None
            }
        }
    };
    table.entries().into_iter().filter_map(one).collect()
}

fn secrets(top: &Section<'_>) -> BTreeMap<String, SecretRef> {
    let Some(table) = top.get("secrets").and_then(|item| item.table()) else { return BTreeMap::new() };
    let good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    let one = |(name, at, item): (String, Range<usize>, Item<'_>)| {
        if name.is_empty() || name.len() > 64 || name.starts_with(['.', '-']) || !name.chars().all(good) {
            table.document().at(
                at,
                Fault::new(FaultCode::BadName, format!("{name:?} is not the name of a file"))
                    .allowed("1 to 64 letters, digits, '-', '_' and '.', beginning with a letter or digit")
                    .help("pg = \"file:pg.password\" becomes /etc/lockkeeper/secrets/pg on every host"),
            );
        }
        // It is read on the machine where this file lies, so beside this file is a good place.
        let path = item.value().as_str().map(trimmed).and_then(|text| text.strip_prefix("file:"));
        let beside = path.filter(|path| !path.is_empty() && !path.starts_with('/') && !path.ends_with('/'));
        let secret = match beside {
            Some(path) => SecretRef(format!("file:{}", trimmed(path))),
            None => read_secret(&item)?,
        };
        Some((name, secret))
    };
    table.entries().into_iter().filter_map(one).collect()
}

/// Two hosts under one name, address or login are one host, and would be set up twice.
fn told_once(document: &Document<'_>, all: &[Placed]) {
    let (mut names, mut addresses, mut targets) = (BTreeSet::new(), BTreeMap::new(), BTreeMap::new());
    for placed in all {
        let host = &placed.host;
        if !names.insert(&host.name) {
            let fault =
                Fault::new(FaultCode::DuplicateMember, format!("{:?} is defined twice", host.name.as_str()));
            document.at(placed.name_at.clone(), fault.help("a host is a member or a witness, not both"));
        }
        let spelled = split_address(&host.address).map(|(host, port)| (canonical_host(host), port));
        let same_target = targets.insert(&host.ssh, placed);
        if let Some(other) = addresses.insert(spelled, placed) {
            let text = format!("{} has the address of {}", host.name, other.host.name);
            let fault = Fault::new(FaultCode::DuplicateAddress, text).found(format!("{:?}", host.address));
            document.at(placed.address_at.clone(), fault.help("give every agent an address of its own"));
        } else if let Some(other) = same_target {
            let text = format!("{} has the same ssh destination as {}", host.name, other.host.name);
            let fault = Fault::new(FaultCode::DuplicateAddress, text).found(format!("{:?}", host.ssh));
            document.at(
                placed.ssh_at.clone(),
                fault.help("one host runs one agent: correct `ssh` of one of them"),
            );
        }
    }
}

/// The cluster file must tell of the same hosts: it is what the agents go by.
fn same_cluster(
    top: &Section<'_>,
    spec: &ClusterSpec,
    (name, at): (&ClusterName, Range<usize>),
    all: &[Placed],
) {
    let document = top.document();
    if spec.cluster != *name {
        let fault = Fault::new(FaultCode::UnknownReference, "the cluster file belongs to another cluster");
        document.at(
            at,
            fault.found(format!("{:?}", name.as_str())).allowed(format!("{:?}", spec.cluster.as_str())),
        );
    }
    let agents = || spec.members.iter().chain(&spec.witnesses);
    for placed in all {
        let host = &placed.host;
        match spec.members.get(&host.name).or(spec.witnesses.get(&host.name)) {
            None if document.is_full(lockkeeper_core::fault::Severity::Error) => {}
            None => {
                let known: Vec<&str> = agents().map(|(name, _)| name.as_str()).collect();
                let text = format!("the cluster file has no {:?}", host.name.as_str());
                let fault = Fault::new(FaultCode::UnknownReference, text).allowed(known.join(", "));
                document.at(placed.name_at.clone(), fault.help("add it there, or delete it here"));
            }
            Some(agent) if agent.address != host.address => {
                let text = format!("the cluster file has a different address for {}", host.name);
                let fault = Fault::new(FaultCode::BadAddress, text).found(format!("{:?}", host.address));
                let fault =
                    fault.allowed(format!("{:?}", agent.address)).help("correct one of the two files");
                document.at(placed.address_at.clone(), fault);
            }
            Some(_) => {}
        }
    }
    let listed = BTreeSet::from_iter(all.iter().map(|placed| &placed.host.name));
    for (name, _) in agents().filter(|(name, _)| !listed.contains(name)) {
        top.fault(
            Fault::new(FaultCode::MissingKey, format!("the cluster file has {name}, and this file does not"))
                .help("add it, or it gets no agent"),
        );
    }
}
