//! `[balancers.X]`.

use super::values::{self, Reference};
use crate::{
    cluster::{BalancerKind, BalancerSpec},
    document::{Item, Section, bad_name, split_address},
    fault::{Fault, FaultCode},
    ids::{BalancerName, MemberName},
    step::limits,
    time::Millis,
};
use std::{collections::BTreeMap, ops::Range};

/// A balancer with its places.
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

/// The words of `kind`.
#[derive(Clone, Copy)]
enum Kind {
    Haproxy,
    Program,
}

fn kind(table: &Section<'_>) -> BalancerKind {
    let kind = table
        .need("kind", "write kind = \"haproxy\", or \"program\" for another balancer")
        .and_then(|item| item.word(&[("haproxy", Kind::Haproxy), ("program", Kind::Program)]));
    let (socket_item, backend_item, command_item) = match kind {
        Some(Kind::Haproxy) => {
            misplaced(table, &["command"], "program");
            let help = "write socket = \"unix:/run/haproxy/admin.sock\" or \"tcp://HOST:PORT\"";
            let socket = table.need("socket", help);
            (socket, table.need("backend", "name the backend the members' servers are in"), None)
        }
        Some(Kind::Program) => {
            misplaced(table, &["socket", "backend", "maintenance", "admit_at_once"], "haproxy");
            let help = "write command = [\"/usr/local/lib/lockkeeper/nlb\"]";
            (None, None, table.need("command", help))
        }
        // Whoever mistypes the kind is not told of keys that are missing or misplaced.
        None => (table.get("socket"), table.get("backend"), table.get("command")),
    };
    let socket = socket_item.and_then(|item| socket(&item)).unwrap_or_default();
    let backend = backend_item.and_then(|item| word(&item)).unwrap_or_default();
    let command = command_item.and_then(|item| values::program(&item)).unwrap_or_default();
    match kind {
        Some(Kind::Program) => BalancerKind::Program { command },
        Some(Kind::Haproxy) | None => BalancerKind::Haproxy { socket, backend },
    }
}

/// Refuses keys that only balancers of another kind have.
fn misplaced(table: &Section<'_>, keys: &[&'static str], other: &str) {
    for key in keys.iter().copied() {
        if let Some(item) = table.get(key) {
            item.fault(
                Fault::new(FaultCode::UnknownKey, format!("{key:?} is only for kind = {other:?}"))
                    .help(format!("delete {key}, or change the kind")),
            );
        }
    }
}

fn balancer(item: &Item<'_>, name_at: Range<usize>) -> Option<ReadBalancer> {
    let table = item.table()?;
    let kind = kind(&table);
    let servers_item = table.need("servers", "write servers = { MEMBER = \"SERVER\" }");
    let servers = servers_item.as_ref().map(servers).unwrap_or_default();
    let missing =
        servers_item.is_none_or(|item| item.value().as_table().is_none_or(|all| all.len() > servers.len()));
    let drain_wait = table.get("drain").and_then(|item| drain(&item)).unwrap_or(limits::DRAIN_WAIT);
    let admit_at_once = table.get("admit_at_once").and_then(|item| item.flag()).unwrap_or_default();
    let maintenance_item = table.get("maintenance");
    let maintenance = maintenance_item.as_ref().and_then(|item| Some((word(item)?, item.span())));
    let executors = table.get("executors").map(|item| values::references(&item)).unwrap_or_default();
    table.finish();
    let spec = BalancerSpec {
        kind,
        servers: servers.iter().map(|(m, server, _)| (m.name.clone(), server.clone())).collect(),
        maintenance: maintenance.as_ref().map(|(server, _)| server.clone()),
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

fn servers(item: &Item<'_>) -> Vec<(Reference, String, Range<usize>)> {
    let Some(table) = item.table() else { return Vec::new() };
    let mut out = Vec::new();
    for (name, span, item) in table.entries() {
        let server = word(&item);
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
