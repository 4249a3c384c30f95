//! `[balancers.X]`.

use super::{
    databases,
    values::{self, Reference},
};
use crate::{
    cluster::{BalancerKind, BalancerSpec},
    document::{Item, Section, bad_name, is_host, is_loopback, split_address},
    fault::{Fault, FaultCode},
    ids::{BalancerName, MemberName},
    spec::Hold,
    step::{endpoint, limits},
    time::Millis,
};
use core::net::IpAddr;
use std::{collections::BTreeMap, ops::Range};

#[derive(Debug)]
pub(super) struct ReadBalancer {
    pub(super) spec: BalancerSpec,
    pub(super) name_at: Range<usize>,
    /// Member, place of its name, server, place of the server.
    pub(super) servers: Vec<(Reference, String, Range<usize>)>,
    pub(super) maintenance_at: Option<Range<usize>>,
    pub(super) executors: Vec<Reference>,
    /// One of its servers could not be read.
    pub(super) missing: bool,
}

pub(super) fn read(top: &Section<'_>) -> BTreeMap<BalancerName, ReadBalancer> {
    let Some(table) = top.get("balancers").and_then(|item| item.table()) else { return BTreeMap::new() };
    let mut all = BTreeMap::new();
    for (name, span, item) in table.entries() {
        let balancer = balancer(&item, span.clone());
        match (BalancerName::new(name.as_str()), balancer) {
            (Ok(name), Some(balancer)) => {
                all.insert(name, balancer);
            }
            (Ok(_), None) => {}
            (Err(error), _) => table.document().at(span, bad_name(&name, &error)),
        }
    }
    all
}

/// Keys that only some kinds have.
const OWN_KEYS: &[(&str, &[&str])] = &[
    ("socket", &["haproxy"]),
    ("backend", &["haproxy"]),
    ("command", &["program", "nginx"]),
    ("maintenance", &["haproxy"]),
    ("admit_at_once", &["haproxy"]),
    ("hold", &["haproxy", "nginx"]),
    ("hold_pace", &["haproxy", "nginx"]),
    ("upstream", &["nginx"]),
    ("port", &["health", "nlb"]),
    ("https", &["health"]),
    ("server_name", &["health"]),
    ("ca", &["health", "apache"]),
    ("manager", &["apache"]),
    ("balancer", &["apache"]),
    ("login", &["apache"]),
    ("address", &["nlb"]),
    ("path", &["health"]),
    ("fall", &["health"]),
    ("rise", &["health"]),
];

fn kind(table: &Section<'_>) -> BalancerKind {
    let kind = table
        .need("kind", "write kind = \"haproxy\", \"nginx\", \"apache\", \"nlb\", \"health\" or \"program\"")
        .and_then(|item| {
            item.word(&["haproxy", "nginx", "apache", "nlb", "health", "program"].map(|word| (word, word)))
        });
    // Whoever mistypes the kind is not told of keys that are missing or misplaced.
    for (key, kinds) in OWN_KEYS {
        if let Some(item) = table.get(key).filter(|_| kind.is_some_and(|kind| !kinds.contains(&kind))) {
            let text = format!("{key:?} is only for kind = \"{}\"", kinds.join("\" or \""));
            item.fault(
                Fault::new(FaultCode::UnknownKey, text).help(format!("delete {key}, or change the kind")),
            );
        }
    }
    let need = |key, help| if kind.is_some() { table.need(key, help) } else { table.get(key) };
    let name = |key, help| need(key, help).and_then(|item| word(&item)).unwrap_or_default();
    let program = |item: Option<Item<'_>>| item.and_then(|item| values::program(&item)).unwrap_or_default();
    let count = |key, default| table.get(key).and_then(|item| item.number(1..=100)).unwrap_or(default);
    let port = || {
        let item = need("port", "name a free port of the members, such as port = 7480");
        item.and_then(|item| item.number(1..=65535)?.try_into().ok()).unwrap_or_default()
    };
    match kind {
        Some("program") => BalancerKind::Program {
            command: program(need("command", "write command = [\"/usr/local/lib/lockkeeper/nlb\"]")),
        },
        Some("nginx") => BalancerKind::Nginx {
            upstream: name("upstream", "name the upstream the members' servers are in"),
            command: program(table.get("command")),
        },
        Some("health") => {
            let https = table.get("https").and_then(|item| item.flag()).unwrap_or_default();
            let path = if https { table.need("path", "write path = \"/health\"") } else { table.get("path") };
            let for_tls = |key| only_with_tls(table, key, https, "write https = true");
            BalancerKind::Health {
                port: port(),
                path: path.and_then(|item| url_path(&item)).unwrap_or_default(),
                https,
                ca: for_tls("ca").and_then(|item| values::path(&item)),
                server_name: for_tls("server_name").and_then(|item| {
                    address_like(&item, "a host name", "a name such as \"app.example\"", is_host)
                }),
                fall: count("fall", 3),
                rise: count("rise", 2),
            }
        }
        Some("apache") => {
            let is_web = |text: &str| matches!(url_scheme(text), Some("http" | "https"));
            let manager =
                need("manager", "write manager = \"http://HOST/balancer-manager\"").and_then(|item| {
                    address_like(
                        &item,
                        "the URL of a balancer-manager",
                        "http://HOST/PATH or https://HOST/PATH, without a login",
                        is_web,
                    )
                });
            let https = manager.as_ref().is_none_or(|url| url.starts_with("https:"));
            BalancerKind::Apache {
                manager: manager.unwrap_or_default(),
                balancer: name("balancer", "for balancer://app write balancer = \"app\""),
                login: table.get("login").and_then(|item| databases::admin(&item)),
                ca: only_with_tls(table, "ca", https, "begin manager with https://")
                    .and_then(|item| values::path(&item)),
            }
        }
        Some("nlb") => BalancerKind::Nlb {
            address: need("address", "write the cluster's primary IP address: address = \"10.0.0.10\"")
                .and_then(|item| {
                    address_like(&item, "an IP address", "the cluster's primary IP address", |text| {
                        text.parse::<IpAddr>().is_ok()
                    })
                })
                .unwrap_or_default(),
            port: port(),
        },
        _ => {
            let help = "write socket = \"unix:/run/haproxy/admin.sock\" or \"tcp://HOST:PORT\"";
            let socket = need("socket", help).and_then(|item| socket(&item)).unwrap_or_default();
            BalancerKind::Haproxy {
                socket,
                backend: name("backend", "name the backend the members' servers are in"),
            }
        }
    }
}

/// A key that would be without effect over plain HTTP.
fn only_with_tls<'d>(table: &Section<'d>, key: &'static str, tls: bool, help: &str) -> Option<Item<'d>> {
    let item = table.get(key)?;
    if !tls {
        let fault = Fault::new(FaultCode::UnknownKey, format!("{key:?} is only for HTTPS"));
        item.fault(fault.help(format!("{help}, or delete {key}")));
    }
    Some(item)
}

fn address_like(
    item: &Item<'_>,
    what: &str,
    allowed: &str,
    is_good: impl Fn(&str) -> bool,
) -> Option<String> {
    let text = item.text()?;
    if is_good(text) {
        return Some(text.to_owned());
    }
    let fault =
        Fault::new(FaultCode::BadAddress, format!("{:?} is not {what}", item.path())).allowed(allowed);
    // It may hold a password.
    if text.contains('@') {
        item.hide();
        item.fault(fault);
    } else {
        item.fault(fault.found(format!("{text:?}")));
    }
    None
}

/// The scheme of `SCHEME://HOST[:PORT][/PATH]`.
fn url_scheme(text: &str) -> Option<&str> {
    let (scheme, rest) = text.split_once("://")?;
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    let good = !scheme.is_empty()
        && scheme.chars().all(|c| c.is_ascii_alphanumeric())
        && (split_address(host).is_some() || split_address(&format!("{host}:1")).is_some())
        && path.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '?' | '#'));
    good.then_some(scheme)
}

fn url_path(item: &Item<'_>) -> Option<String> {
    let text = item.text()?;
    if text.starts_with('/') && text.chars().all(|c| c.is_ascii_graphic()) {
        return Some(text.to_owned());
    }
    let fault = Fault::new(FaultCode::BadAddress, format!("{:?} is not the path of a URL", item.path()));
    item.fault(fault.found(format!("{text:?}")).help("write path = \"/health\""));
    None
}

fn server(item: &Item<'_>, kind: &BalancerKind) -> Option<String> {
    match kind {
        BalancerKind::Haproxy { .. } | BalancerKind::Program { .. } => word(item),
        // Port 80 may be left out.
        BalancerKind::Nginx { .. } if is_host(item.text()?) => word(item),
        BalancerKind::Nginx { .. } | BalancerKind::Health { .. } => item.address(),
        BalancerKind::Apache { .. } => {
            let is_worker = |text: &str| url_scheme(text).is_some();
            address_like(
                item,
                "the URL of a worker",
                "what follows BalancerMember, such as \"ajp://10.0.0.11:8009\"",
                is_worker,
            )
        }
        BalancerKind::Nlb { address, .. } => {
            let is_own = |text: &str| {
                split_address(&format!("{text}:1")).is_some() && text.trim_matches(['[', ']']) != address
            };
            address_like(
                item,
                "the member's own host",
                "its name or dedicated IP address, without a port",
                is_own,
            )
        }
    }
}

fn balancer(item: &Item<'_>, name_at: Range<usize>) -> Option<ReadBalancer> {
    let table = item.table()?;
    let kind = kind(&table);
    let servers_item = table.need("servers", "write servers = { MEMBER = \"SERVER\" }");
    let servers = servers_item.as_ref().map(|item| servers(item, &kind)).unwrap_or_default();
    let missing =
        servers_item.is_none_or(|item| item.value().as_table().is_none_or(|all| all.len() > servers.len()));
    let drain_wait = table.get("drain").and_then(|item| drain(&item)).unwrap_or(limits::DRAIN_WAIT);
    let admit_at_once = table.get("admit_at_once").and_then(|item| item.flag()).unwrap_or_default();
    let maintenance_item = table.get("maintenance");
    let maintenance = maintenance_item.as_ref().and_then(|item| Some((word(item)?, item.span())));
    let mut names =
        servers.iter().map(|(_, server, _)| server).chain(maintenance.iter().map(|(server, _)| server));
    let taken = names.any(|name| name == Hold::SERVER)
        || servers.iter().any(|(m, _, _)| m.name.as_str() == "maintenance");
    let can_hold = kind.capabilities().holds;
    let (hold, hold_if_prepared) = (hold(&table, taken), can_hold && !taken && table.get("hold").is_none());
    let executors = table.get("executors").map(|item| values::references(&item)).unwrap_or_default();
    if matches!(&kind, BalancerKind::Apache { manager, .. } if is_loopback(endpoint(manager).0))
        && executors.len() != 1
    {
        let fault = Fault::new(FaultCode::MissingKey, "this manager's URL leads each agent to its own host");
        table
            .fault(fault.help(
                "write Apache's address into manager, or name only the agent on its host in executors",
            ));
    }
    table.finish();
    let spec = BalancerSpec {
        kind,
        servers: servers.iter().map(|(m, server, _)| (m.name.clone(), server.clone())).collect(),
        maintenance: maintenance.as_ref().map(|(server, _)| server.clone()),
        hold,
        hold_if_prepared,
        drain_wait,
        admit_at_once,
        executors: executors.iter().map(|r| r.name.clone()).collect(),
    };
    let maintenance_at = maintenance.map(|(_, at)| at);
    Some(ReadBalancer { spec, name_at, servers, maintenance_at, executors, missing })
}

/// A name of the balancer's; anything else could smuggle a second command into HAProxy's socket.
fn word(item: &Item<'_>) -> Option<String> {
    let text = item.filled()?;
    let good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ':');
    if text.len() <= 128 && text.chars().all(good) {
        return Some(text.to_owned());
    }
    item.fault(
        Fault::new(FaultCode::BadName, format!("{:?} is not a valid backend or server name", item.path()))
            .found(format!("{text:?}"))
            .allowed("up to 128 of a-z, A-Z, 0-9, '-', '_', '.', ':'"),
    );
    None
}

fn socket(item: &Item<'_>) -> Option<String> {
    let text = item.text()?;
    let good = match (text.strip_prefix("tcp://"), text.strip_prefix("unix:")) {
        (Some(address), _) => split_address(address).is_some(),
        (None, Some(path)) => path.starts_with('/'),
        (None, None) => false,
    };
    if good {
        return Some(text.to_owned());
    }
    item.fault(
        Fault::new(FaultCode::BadAddress, format!("{:?} is not a runtime socket", item.path()))
            .found(format!("{text:?}"))
            .allowed("tcp://HOST:PORT, unix:/PATH"),
    );
    None
}

fn servers(item: &Item<'_>, kind: &BalancerKind) -> Vec<(Reference, String, Range<usize>)> {
    let Some(table) = item.table() else { return Vec::new() };
    let mut out = Vec::new();
    for (name, span, item) in table.entries() {
        let server = server(&item, kind);
        match (MemberName::new(name.as_str()), server) {
            (Ok(name), Some(server)) => out.push((Reference { name, span }, server, item.span())),
            (Ok(_), None) => {}
            (Err(error), _) => table.document().at(span, bad_name(&name, &error)),
        }
    }
    out
}

fn drain(item: &Item<'_>) -> Option<Millis> {
    let table = item.table()?;
    let wait = table.need("wait", "write wait = \"60s\"").and_then(|item| item.duration());
    // The only way out that loses no persistent client; the key is there so that the file says it.
    table.get("then").and_then(|item| item.word(&[("maint", ())]));
    table.finish();
    wait
}

fn hold(table: &Section<'_>, name_is_taken: bool) -> Option<Hold> {
    let pace = table.get("hold_pace");
    let item = if pace.is_some() {
        table.need("hold", "write hold = \"auto\", or delete hold_pace")
    } else {
        table.get("hold")
    }?;
    if item.value().as_bool() == Some(false) {
        return None;
    }
    let auto = item.is_auto() || item.value().is_bool();
    let budget = if auto { Hold::AUTO_MAX } else { item.duration()? };
    if !(Millis::from_secs(1)..=Millis::from_secs(600)).contains(&budget) {
        item.fault(
            Fault::new(FaultCode::OutOfRange, format!("{:?} is out of range", item.path()))
                .allowed("1s to 10min, or auto"),
        );
    }
    if name_is_taken {
        let text = "with hold, no other server may be called \"hold\" and no member \"maintenance\"";
        item.fault(Fault::new(FaultCode::SharedServer, text).help("rename it"));
    }
    Some(Hold {
        budget,
        pace: pace.and_then(|item| item.number(1..=10_000)).unwrap_or(Hold::AUTO.pace),
        auto,
    })
}
