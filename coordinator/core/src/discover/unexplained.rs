//! What a host shows of the application that the cluster file does not explain.

use super::{
    application::Application,
    pools::{pools, server_names},
    survey::Survey,
    units::may_be_application,
};
use crate::{observe::SiteQuery, step::endpoint};
use core::net::IpAddr;
use std::collections::BTreeSet;

/// The names that the host must resolve first.
pub fn names_to_compare(host: &Survey, file: &SiteQuery) -> BTreeSet<String> {
    let mut all = server_names(host);
    all.extend(
        file.databases.iter().map(|server| endpoint(server).0.to_owned()).chain(file.members.iter().cloned()),
    );
    all.retain(|name| !name.is_empty() && name.parse::<IpAddr>().is_err());
    all
}

/// A sentence for each unit and each balancer that an upgrade would overlook, and for what could not be observed.
pub fn unexplained(host: &Survey, file: &SiteQuery) -> Vec<String> {
    let mut found: Vec<String> = host.unknown.iter().map(ToString::to_string).collect();
    // systemd's own relations stop these with the application.
    let is_known = |name: &str| {
        let tied = host.unit(name).into_iter();
        let tied = tied.flat_map(|unit| unit.triggers.iter().chain(&unit.needs).chain(&unit.part_of));
        tied.map(String::as_str).chain([name]).any(|name| {
            file.units.iter().any(|own| own == name || name.strip_suffix(".service") == Some(own))
        })
    };
    let main = file.units.first().and_then(|unit| host.unit(unit).or(host.unit(&format!("{unit}.service"))));
    let related = main.map(|unit| Application::new(host, unit).units_on(host, &[])).unwrap_or_default();
    // Such as Patroni, which runs the server and watches it.
    let mut told: BTreeSet<&str> = host
        .listeners()
        .filter(|socket| !may_be_application(socket.unit, socket.program))
        .map(|socket| socket.unit)
        .collect();
    for socket in host.connections().filter(|socket| may_be_application(socket.unit, socket.program)) {
        let is_peer = |server: &&String| {
            let (name, port) = endpoint(server);
            let address = host.resolved(name);
            port == socket.peer.1
                && address.parse::<IpAddr>().is_ok_and(|address| socket.peer.0.parse() == Ok(address))
        };
        if let Some(server) =
            file.databases.iter().find(is_peer).filter(|_| !is_known(socket.unit) && told.insert(socket.unit))
        {
            found.push(format!(
                "{} is connected to the database server {server}, and an upgrade does not stop it",
                socket.unit
            ));
        }
    }
    let left = related.into_iter().filter(|unit| !is_known(unit) && !told.contains(unit));
    found.extend(left.map(|unit| {
        format!(
            "{unit} runs from the application's installation or settings, and an upgrade does not stop it"
        )
    }));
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
