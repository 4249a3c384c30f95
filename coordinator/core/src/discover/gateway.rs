//! The web server of an application that does not speak HTTP itself, such as nginx before php-fpm.

use super::{
    application::file_name,
    kernel::is_local,
    pools::{Kind, pools},
    survey::Survey,
};
use crate::{nginx::Configuration, step::endpoint};
use std::collections::BTreeSet;

/// Whether a host's nginx or Apache passes requests on by FastCGI, uwsgi or SCGI.
fn translates(host: &Survey, program: &str) -> bool {
    match program {
        "nginx" => {
            let configuration = Configuration::read(host.text("nginx"));
            let passes = ["fastcgi_pass", "uwsgi_pass", "scgi_pass"];
            configuration.directives().iter().any(|(_, directive)| passes.contains(&directive.word(0)))
        }
        "apache2" | "httpd" => {
            let mut lines = host.text("apache").lines().filter(|line| !line.trim_start().starts_with('#'));
            lines.any(|line| ["fcgi://", "uwsgi://", "scgi://"].iter().any(|scheme| line.contains(scheme)))
        }
        _ => false,
    }
}

/// A web server that also leads to other hosts must keep running during an upgrade.
fn balances(host: &Survey, program: &str) -> bool {
    let is_own = |kind: Kind| match kind {
        Kind::Nginx | Kind::PlainNginx => program == "nginx",
        Kind::Apache | Kind::PlainApache => program != "nginx",
        Kind::Haproxy => false,
    };
    let is_here = |address: &str| {
        let name = host.resolved(endpoint(address).0);
        address.starts_with("unix:") || is_local(name) || host.is(name)
    };
    let mut servers = pools(host).into_iter().filter(|pool| is_own(pool.kind)).flat_map(|pool| pool.servers);
    servers.any(|(_, address)| !is_here(&address))
}

/// The services through which alone these units can be asked. They are a part of the application, since neither a health
/// check nor a trial reaches it without them.
pub(super) fn gateways<'h>(host: &'h Survey, units: &[&str]) -> Vec<&'h str> {
    let needs_one = units.iter().filter_map(|unit| host.unit(unit)).any(|unit| {
        let program = unit.words().into_iter().next().unwrap_or_default();
        ["php-fpm", "uwsgi"].iter().any(|name| file_name(&program).starts_with(name))
    });
    let others: BTreeSet<(&str, &str)> = host
        .listeners()
        .filter(|socket| needs_one && socket.unit.ends_with(".service") && !units.contains(&socket.unit))
        .map(|socket| (socket.unit, socket.program))
        .collect();
    let found =
        others.into_iter().filter(|(_, program)| translates(host, program) && !balances(host, program));
    let mut found: Vec<&str> = found.map(|(unit, _)| unit).collect();
    found.dedup();
    found
}
