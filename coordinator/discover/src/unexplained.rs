//! What a host shows of the application that the cluster file does not explain.

use super::{
    application::Application,
    kernel::Socket,
    pools::{pools, server_names},
    survey::{Survey, Unit},
    units::may_be_application,
};
use core::net::IpAddr;
use lockkeeper_core::{
    observe::{Overlooked, SiteQuery},
    path::lies_in,
    step::endpoint,
};
use std::collections::{BTreeMap, BTreeSet};

/// The names that the host must resolve first.
pub fn names_to_compare(host: &Survey, file: &SiteQuery) -> BTreeSet<String> {
    let mut all = server_names(host);
    all.extend(
        file.databases.iter().map(|server| endpoint(server).0.to_owned()).chain(file.members.iter().cloned()),
    );
    all.retain(|name| !name.is_empty() && name.parse::<IpAddr>().is_err());
    all
}

/// The units and poolers of a host that an upgrade does not stop, and what may keep its services from starting the new release.
pub fn overlooked(host: &Survey, file: &SiteQuery) -> Vec<Overlooked> {
    // systemd's own relations stop these with the application.
    let is_known = |name: &str| {
        let tied = host.unit(name).into_iter();
        let tied = tied.flat_map(|unit| unit.triggers.iter().chain(&unit.needs).chain(&unit.part_of));
        tied.map(String::as_str).chain([name]).any(|name| {
            file.units.iter().any(|own| own == name || name.strip_suffix(".service") == Some(own))
        })
    };
    let own = Vec::from_iter(
        file.units.iter().filter_map(|unit| host.unit(unit).or(host.unit(&format!("{unit}.service")))),
    );
    let related =
        own.first().map(|unit| Application::new(host, unit).units_on(host, &[])).unwrap_or_default();
    let mut units = BTreeMap::from_iter(related.into_iter().map(|unit| (unit, BTreeSet::new())));
    let mut pooled = BTreeSet::new();
    let leads_to_server = |socket: &Socket<'_>| {
        file.databases.iter().map(|server| endpoint(server)).any(|(name, port)| {
            port == socket.peer.1
                && host
                    .resolved(name)
                    .parse::<IpAddr>()
                    .is_ok_and(|address| socket.peer.0.parse() == Ok(address))
        })
    };
    for socket in host.connections().filter(leads_to_server) {
        let end = (socket.local.0.to_owned(), socket.local.1);
        if socket.program == "pgbouncer" {
            pooled.insert(end);
        } else if may_be_application(socket.unit, socket.program) {
            units.entry(socket.unit).or_default().insert(end);
        }
    }
    // Such as Patroni, which runs the server and watches it.
    for socket in host.listeners().filter(|socket| !may_be_application(socket.unit, socket.program)) {
        units.remove(socket.unit);
    }
    let units = units.into_iter().filter(|(unit, _)| !is_known(unit));
    let mut all =
        Vec::from_iter(units.map(|(unit, sockets)| Overlooked::Unit { unit: unit.to_owned(), sockets }));
    all.extend((!pooled.is_empty()).then_some(Overlooked::Pooler { sockets: pooled }));
    all.extend(
        file.release
            .as_ref()
            .filter(|_| !own.is_empty())
            .and_then(|release| without_link(host, &own, release)),
    );
    all
}

/// None if the `units` name the link, or else a web server does.
fn without_link(host: &Survey, units: &[&Unit], (directory, link): &(String, String)) -> Option<Overlooked> {
    // A word may be an option, a search path or a script for a shell.
    let names = |text: &String, place: &str| {
        text.split([' ', '\t', '\n', '"', '\'', ';', '&', '=', ':']).any(|path| lies_in(path, place))
    };
    let words = || units.iter().flat_map(|unit| &unit.words);
    let around = units.iter().flat_map(|unit| unit.environment.values().chain([&unit.directory]));
    if words().chain(around).any(|text| names(text, link)) {
        return None;
    }
    if !words().any(|word| names(word, directory)) {
        // Its whole configuration, because the root may come from a variable.
        if host.proxies.iter().any(|proxy| names(&proxy.text, link)) {
            return None;
        }
        if !host.document_roots().iter().any(|(root, _)| lies_in(root, directory)) {
            return Some(Overlooked::UnusedLink { link: link.clone() });
        }
    }
    Some(Overlooked::FixedRelease { directory: directory.clone(), link: link.clone() })
}

/// A sentence for each balancer that an upgrade would overlook, and for what could not be observed.
pub fn unexplained(host: &Survey, file: &SiteQuery) -> Vec<String> {
    let mut found: Vec<String> = host.unknown.iter().map(ToString::to_string).collect();
    for pool in pools(host).into_iter().filter(|pool| !file.pools.contains(&pool.name)) {
        let to_member = |address: &&String| {
            let target = host.resolved(endpoint(address).0);
            !host.is(target) && file.members.iter().any(|member| host.resolved(member) == target)
        };
        let address = pool.servers.iter().map(|(_, address)| address).find(to_member);
        found.extend(address.map(|address| {
            format!(
                "{} sends requests to the member at {address}, and an upgrade does not drain it",
                pool.title()
            )
        }));
    }
    found
}
