//! A balancer by hand: each kind's own commands, in the order in which the adapter acts.

use crate::balancer::{
    Admin, Balancer, Haproxy, Nginx,
    hold::{HIGH_LIMIT, Saved},
    open,
};
use lockkeeper_core::{
    ids::BalancerName,
    plan::{
        Targets,
        action::{BalancerServer, MaintenanceServer},
    },
};

/// The three states a balancer is set to; anything else that was captured is not put into a command.
const STATES: [&str; 3] = ["ready", "drain", "maint"];

/// The lines for a balancer of the plan, or the one that says why there are none.
fn at(
    targets: &Targets,
    name: &BalancerName,
    lines: impl FnOnce(&dyn Balancer, &str) -> Vec<String>,
) -> Vec<String> {
    match targets.balancers.get(name).map(|spec| open(&spec.kind)) {
        Some(Ok(balancer)) => lines(&*balancer, name.as_str()),
        Some(Err(failure)) => vec![format!("# {}", failure.message())],
        None => vec![format!("# balancer {name} is not among the plan's targets")],
    }
}

/// Sets it and reads it back.
fn bring(balancer: &dyn Balancer, entry: &str, server: &str, state: &str) -> Vec<String> {
    let read = balancer.read_by_hand(server);
    let Ok(admin) = Admin::parse(state) else {
        return vec![
            format!("# the saved state {state:?} is none of {STATES:?}; choose the state yourself"),
            read,
        ];
    };
    let field = balancer.state_field().map(|field| format!(": {field}")).unwrap_or_default();
    vec![balancer.set_by_hand(entry, server, admin), format!("{read}   # read it back{field}")]
}

/// Out: drain, look until nobody is left, maintenance.
pub fn drain(targets: &Targets, server: &BalancerServer) -> Vec<String> {
    at(targets, &server.balancer, |balancer, entry| balancer.drain_by_hand(entry, &server.server))
}

/// Back to the captured state.
pub fn admit(targets: &Targets, server: &BalancerServer, captured: Option<&str>) -> Vec<String> {
    at(targets, &server.balancer, |balancer, entry| {
        back(balancer, entry, &server.server, captured.unwrap_or("ready"))
    })
}

fn back(balancer: &dyn Balancer, entry: &str, server: &str, wanted: &str) -> Vec<String> {
    let first = if wanted == "ready" { balancer.before_ready_by_hand(entry, server) } else { Vec::new() };
    [first, bring(balancer, entry, server, wanted)].concat()
}

/// The maintenance answer on (`ready`), or back to the captured state.
pub fn answer(targets: &Targets, server: &MaintenanceServer, wanted: &str) -> Vec<String> {
    at(targets, &server.balancer, |balancer, entry| {
        if balancer.as_kind::<Nginx>().is_some() {
            return vec![
                "# nothing to do: the gate leaves the upstream when a server is set to ready".to_owned(),
            ];
        }
        match (balancer.as_kind::<Haproxy>(), Saved::parse(wanted)) {
            (Some(haproxy), Ok(saved)) => end_hold(haproxy, entry, &saved),
            _ => bring(balancer, entry, &server.server, wanted),
        }
    })
}

fn end_hold(haproxy: &Haproxy, entry: &str, saved: &Saved) -> Vec<String> {
    let limit = |(server, limit): &(String, u64)| {
        haproxy.by_hand(&format!("set maxconn server {} {limit}", haproxy.name_of(server)))
    };
    let states =
        saved.states.iter().flat_map(|(server, state)| bring(haproxy, entry, server, state.as_str()));
    // A queue that is left when a limit goes is never served. Each change of the limit releases up to 200 requests.
    let unlimited = saved.limits.iter().filter(|(_, own)| *own == 0);
    let emptying = unlimited
        .map(|(server, _)| format!("for i in $(seq 50); do {}; done", limit(&(server.clone(), HIGH_LIMIT))));
    emptying.chain(saved.limits.iter().map(limit)).chain(states).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balancer::program::Program;

    #[test]
    fn haproxy_is_told_by_its_socket_and_others_by_their_program() {
        let haproxy = Haproxy::new("unix:/run/lb.sock", "app").unwrap();
        let tell = |command: &str| format!("echo '{command}' | socat -t5 - UNIX-CONNECT:/run/lb.sock");
        assert_eq!(
            haproxy.drain_by_hand("front", "n1"),
            [
                tell("set server app/n1 state drain"),
                format!("{}   # until scur of n1 is 0", tell("show stat app 4 -1")),
                tell("set server app/n1 state maint"),
            ]
        );
        let program = Program::new(&["/opt/f5".into(), "my pool".into()]);
        assert_eq!(
            program.drain_by_hand("front", "WEB-01"),
            [
                "/opt/f5 'my pool' set WEB-01 drain",
                "/opt/f5 'my pool' state WEB-01   # until its last word is 0",
                "/opt/f5 'my pool' set WEB-01 maint",
            ]
        );
        assert_eq!(
            back(&program, "front", "WEB-01", "ready"),
            [
                "# the application must answer first",
                "/opt/f5 'my pool' set WEB-01 ready",
                "/opt/f5 'my pool' state WEB-01   # read it back",
            ]
        );
        assert_eq!(back(&program, "front", "WEB-01", "x; reboot").len(), 2, "never put into a command");
    }
}
