//! A balancer by hand: HAProxy's runtime socket by `socat`, others by their program; the same commands as the adapter's, in
//! the same order.

use super::shell::word;
use crate::balancer::{
    HealthUrls,
    hold::{HIGH_LIMIT, Saved},
};
use lockkeeper_core::{
    cluster::BalancerKind,
    ids::BalancerName,
    plan::{
        Targets,
        action::{BalancerServer, MaintenanceServer},
    },
};

/// The three states a balancer is set to; anything else that was captured is not put into a command.
const STATES: [&str; 3] = ["ready", "drain", "maint"];

#[derive(Clone, Copy)]
struct Way<'p> {
    name: &'p str,
    kind: &'p BalancerKind,
}

/// How a balancer is worked, or the line that says why nobody knows.
fn way<'p>(targets: &'p Targets, balancer: &'p BalancerName) -> Result<Way<'p>, String> {
    let spec = targets.balancers.get(balancer);
    spec.map(|spec| Way { name: balancer.as_str(), kind: &spec.kind })
        .ok_or_else(|| format!("# balancer {balancer} is not among the plan's targets"))
}

/// One command to HAProxy.
fn ask(socket: &str, command: &str) -> String {
    let place = match socket.split_once(':') {
        Some(("unix", path)) => format!("UNIX-CONNECT:{}", path.strip_prefix("//").unwrap_or(path)),
        Some(("tcp", rest)) => format!("TCP:{}", rest.trim_start_matches('/')),
        Some((_, _)) | None => return format!("# {socket:?} is not a runtime socket"),
    };
    format!("echo {} | socat -t5 - {}", word(command), word(&place))
}

/// One call of a program.
fn call(command: &[String], arguments: &[&str]) -> String {
    let all = command.iter().map(String::as_str).chain(arguments.iter().copied());
    all.map(word).collect::<Vec<_>>().join(" ")
}

fn nginx(arguments: &[&str], command: &[String]) -> String {
    let own = if command.is_empty() { String::new() } else { format!(" -- {}", call(command, &[])) };
    format!("lockkeeper nginx server {}{own}", call(&[], arguments))
}

fn look(way: Way<'_>, server: &str) -> String {
    match way.kind {
        BalancerKind::Haproxy { socket, backend } => ask(socket, &format!("show servers state {backend}")),
        BalancerKind::Program { command } => call(command, &["state", server]),
        BalancerKind::Nginx { upstream, command } => nginx(&[upstream, server], command),
        BalancerKind::Health { port, .. } => {
            format!("curl {}", word(&HealthUrls { port: *port }.url(server, "state")))
        }
    }
}

fn set(way: Way<'_>, server: &str, state: &str) -> String {
    match way.kind {
        BalancerKind::Haproxy { socket, backend } => {
            ask(socket, &format!("set server {backend}/{server} state {state}"))
        }
        BalancerKind::Program { command } => call(command, &["set", server, state]),
        BalancerKind::Nginx { upstream, command } => {
            let state = if state == "ready" { state } else { "maint" };
            format!("{}   # on nginx's host", nginx(&[upstream, server, "--set", state], command))
        }
        BalancerKind::Health { .. } => {
            let verb = if state == "ready" { state } else { "drain" };
            format!("lockkeeper health {verb} {}   # on the host of {server}", way.name)
        }
    }
}

/// Sets it and reads it back.
fn bring(way: Way<'_>, server: &str, state: &str) -> Vec<String> {
    let column = match way.kind {
        BalancerKind::Haproxy { .. } => ": srv_admin_state",
        _ => "",
    };
    vec![set(way, server, state), format!("{}   # read it back{column}", look(way, server))]
}

fn strange(way: Way<'_>, server: &str, captured: &str) -> Vec<String> {
    vec![
        format!("# the saved state {captured:?} is none of {STATES:?}; choose the state yourself"),
        look(way, server),
    ]
}

/// Out: drain, look until nobody is left, maintenance.
pub fn drain(targets: &Targets, server: &BalancerServer) -> Vec<String> {
    way(targets, &server.balancer).map_or_else(|line| vec![line], |way| out(way, &server.server))
}

fn out(way: Way<'_>, server: &str) -> Vec<String> {
    let until = match way.kind {
        BalancerKind::Haproxy { socket, backend } => {
            format!("{}   # until scur of {server} is 0", ask(socket, &format!("show stat {backend} 4 -1")))
        }
        BalancerKind::Program { .. } => format!("{}   # until its last word is 0", look(way, server)),
        BalancerKind::Nginx { .. } | BalancerKind::Health { .. } => {
            let until =
                format!("{}   # until it has taken effect and no connection is left", look(way, server));
            return vec![set(way, server, "maint"), until];
        }
    };
    vec![set(way, server, "drain"), until, set(way, server, "maint")]
}

/// Back to the captured state.
pub fn admit(targets: &Targets, server: &BalancerServer, captured: Option<&str>) -> Vec<String> {
    let wanted = captured.unwrap_or("ready");
    way(targets, &server.balancer).map_or_else(|line| vec![line], |way| back(way, &server.server, wanted))
}

fn back(way: Way<'_>, server: &str, wanted: &str) -> Vec<String> {
    if !STATES.contains(&wanted) {
        return strange(way, server, wanted);
    }
    let mut lines = Vec::new();
    if wanted == "ready" {
        match way.kind {
            // `ready` straight after `maint` would be up without a check, so drain comes first.
            BalancerKind::Haproxy { .. } => lines.extend([
                set(way, server, "drain"),
                format!(
                    "{}   # until srv_check_result of {server} is 3 (passed): the application must answer first",
                    look(way, server)
                ),
            ]),
            _ => lines.push("# the application must answer first".to_owned()),
        }
    }
    lines.extend(bring(way, server, wanted));
    lines
}

/// The maintenance answer on (`ready`), or back to the captured state.
pub fn answer(targets: &Targets, server: &MaintenanceServer, wanted: &str) -> Vec<String> {
    let way = match way(targets, &server.balancer) {
        Ok(way) => way,
        Err(line) => return vec![line],
    };
    match (way.kind, Saved::parse(wanted)) {
        (BalancerKind::Nginx { .. }, _) => {
            return vec![
                "# nothing to do: the gate leaves the upstream when a server is set to ready".to_owned(),
            ];
        }
        (BalancerKind::Haproxy { socket, backend }, Ok(saved)) => {
            let limit = |(server, limit): &(String, u64)| {
                ask(socket, &format!("set maxconn server {backend}/{server} {limit}"))
            };
            let states = saved.states.iter().flat_map(|(server, state)| bring(way, server, state.as_str()));
            // A queue that is left when a limit goes is never served. Each change of the limit releases up to 200 requests.
            let unlimited = saved.limits.iter().filter(|(_, own)| *own == 0);
            let emptying = unlimited.map(|(server, _)| {
                format!("for i in $(seq 50); do {}; done", limit(&(server.clone(), HIGH_LIMIT)))
            });
            return emptying.chain(saved.limits.iter().map(limit)).chain(states).collect();
        }
        _ => {}
    }
    if STATES.contains(&wanted) {
        bring(way, &server.server, wanted)
    } else {
        strange(way, &server.server, wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn haproxy_is_told_by_its_socket_and_others_by_their_program() {
        let haproxy = BalancerKind::Haproxy { socket: "unix:/run/lb.sock".into(), backend: "app".into() };
        let tell = |command: &str| format!("echo '{command}' | socat -t5 - UNIX-CONNECT:/run/lb.sock");
        assert_eq!(
            out(Way { name: "front", kind: &haproxy }, "n1"),
            [
                tell("set server app/n1 state drain"),
                format!("{}   # until scur of n1 is 0", tell("show stat app 4 -1")),
                tell("set server app/n1 state maint"),
            ]
        );
        let program = BalancerKind::Program { command: vec!["/opt/f5".into(), "my pool".into()] };
        let program = Way { name: "front", kind: &program };
        assert_eq!(
            out(program, "WEB-01"),
            [
                "/opt/f5 'my pool' set WEB-01 drain",
                "/opt/f5 'my pool' state WEB-01   # until its last word is 0",
                "/opt/f5 'my pool' set WEB-01 maint",
            ]
        );
        assert_eq!(
            back(program, "WEB-01", "ready"),
            [
                "# the application must answer first",
                "/opt/f5 'my pool' set WEB-01 ready",
                "/opt/f5 'my pool' state WEB-01   # read it back",
            ]
        );
        assert_eq!(back(program, "WEB-01", "x; reboot").len(), 2, "never put into a command");
    }
}
