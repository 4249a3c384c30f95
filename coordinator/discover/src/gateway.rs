//! The web server of an application that does not speak HTTP itself, such as nginx before php-fpm.

use super::{
    application::file_name,
    kernel::is_local,
    pools::pools,
    survey::{ProxyKind, Survey},
};
use lockkeeper_core::step::endpoint;
use lockkeeper_setup::nginx::Configuration;
use std::collections::BTreeSet;

/// Whether a host's nginx or Apache passes requests on by FastCGI, uwsgi or SCGI.
fn translates(host: &Survey, kind: ProxyKind) -> bool {
    host.proxies(kind).any(|proxy| match kind {
        ProxyKind::Nginx => {
            let configuration = Configuration::read(&proxy.text);
            let passes = ["fastcgi_pass", "uwsgi_pass", "scgi_pass"];
            configuration.directives().iter().any(|(_, directive)| passes.contains(&directive.word(0)))
        }
        ProxyKind::Apache => {
            let mut lines = proxy.text.lines().filter(|line| !line.trim_start().starts_with('#'));
            lines.any(|line| ["fcgi://", "uwsgi://", "scgi://"].iter().any(|scheme| line.contains(scheme)))
        }
        ProxyKind::Haproxy => false,
    })
}

/// A web server that also leads to other hosts must keep running during an upgrade.
fn balances(host: &Survey, kind: ProxyKind) -> bool {
    let is_here = |address: &str| {
        let name = host.resolved(endpoint(address).0);
        address.starts_with("unix:") || is_local(name) || host.is(name)
    };
    let mut servers =
        pools(host).into_iter().filter(|pool| pool.proxy.kind == kind).flat_map(|pool| pool.servers);
    servers.any(|(_, address)| !is_here(&address))
}

/// The services through which alone these units can be asked. They are a part of the application, since neither a health
/// check nor a trial reaches it without them.
pub(super) fn gateways<'h>(host: &'h Survey, units: &[&str]) -> Vec<&'h str> {
    let needs_one = units.iter().filter_map(|unit| host.unit(unit)).any(|unit| {
        let program = unit.words.first().map_or("", String::as_str);
        ["php-fpm", "uwsgi"].iter().any(|name| file_name(program).starts_with(name))
    });
    let others: BTreeSet<(&str, &str)> = host
        .listeners()
        .filter(|socket| needs_one && socket.unit.ends_with(".service") && !units.contains(&socket.unit))
        .map(|socket| (socket.unit, socket.program))
        .collect();
    let is_gateway = |kind| translates(host, kind) && !balances(host, kind);
    let found =
        others.into_iter().filter(|(_, program)| ProxyKind::of_program(program).is_some_and(is_gateway));
    let mut found: Vec<&str> = found.map(|(unit, _)| unit).collect();
    found.dedup();
    found
}
