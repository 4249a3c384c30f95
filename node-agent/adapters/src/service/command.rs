//! An application that its own commands start, stop and look at. Exit 0 of the look means running, 3 stopped (as
//! `systemctl is-active` and the LSB say it), anything else is not an answer. What it prints counts too, where that is the state in
//! one word: systemd ends with 3 also for a unit that it will start again in a moment, and with 0 if one of several is active;
//! `docker inspect` always ends with 0.

use crate::{
    code::HostCode,
    exec::{Job, direct},
    service_state::ServiceState,
    spawn::End,
};
use lockkeeper_core::output::quoted;

/// Exit status of the look that means running.
pub const RUNNING: i32 = 0;

/// Exit status of the look that means stopped.
pub const STOPPED: i32 = 3;

/// Runs the look. `job` is the filled status command.
pub async fn state(job: &Job) -> ServiceState {
    let program = job.argv.first().cloned().unwrap_or_default();
    match direct::run(job).await {
        Err(failure) => ServiceState::Unknown { code: HostCode::ServiceUnknown, why: failure.message() },
        Ok(result) => match result.end.clone() {
            End::Exited(RUNNING) => {
                let evidence = |text| {
                    format!("{program} exited with status {RUNNING}{text}{}", first_line(&result.stdout))
                };
                match printed(&result.stdout) {
                    Printed::Running => ServiceState::Running { version: None, evidence: evidence("") },
                    Printed::Partly => {
                        ServiceState::Partly { evidence: evidence(", but not all of it runs") }
                    }
                    Printed::Stopped => ServiceState::Stopped { evidence: evidence("") },
                }
            }
            End::Exited(STOPPED) if is_on_its_way(&result.stdout) => ServiceState::Partly {
                evidence: format!(
                    "{program} exited with status {STOPPED}, but it is not stopped{}",
                    first_line(&result.stdout)
                ),
            },
            End::Exited(STOPPED) => ServiceState::Stopped {
                evidence: format!("{program} reports that it is stopped{}", first_line(&result.stdout)),
            },
            other => ServiceState::Unknown {
                code: HostCode::ServiceUnknown,
                why: format!(
                    "{program}: {other:?}{}; known answers: status {RUNNING} running, {STOPPED} stopped",
                    first_line(result.errors())
                ),
            },
        },
    }
}

/// What a look that ended with 0 printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Printed {
    /// Nothing that says otherwise.
    Running,
    /// One of several things does not run, or is on its way.
    Partly,
    /// Nothing runs.
    Stopped,
}

/// By the words of `systemctl is-active` and of Docker's `.State.Running` and `.State.Status`, a line for each unit or container. A
/// unit that is inactive beside an active one may be so for good, such as one that a timer starts.
fn printed(stdout: &str) -> Printed {
    let lines: Vec<&str> = stdout.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let is = |words: &[&str]| lines.iter().filter(|line| words.contains(line)).count();
    let (off, moves) = (
        is(&["false", "exited", "created", "dead", "removing"]),
        is(&["activating", "deactivating", "failed", "restarting"]),
    );
    let runs = is(&["active", "reloading", "refreshing", "inactive", "true", "running", "paused"]);
    match (off, moves) {
        // Something else was printed, too.
        _ if off + moves + runs < lines.len() => Printed::Running,
        (0, 0) => Printed::Running,
        (off, 0) if off == lines.len() => Printed::Stopped,
        (_, _) => Printed::Partly,
    }
}

/// As `systemctl is-active` and `systemctl status` print it.
fn is_on_its_way(stdout: &str) -> bool {
    stdout.lines().any(|line| {
        let state = line.trim().trim_start_matches("Active: ");
        matches!(state.split(' ').next(), Some("activating" | "deactivating"))
    })
}

fn first_line(text: &str) -> String {
    /// Characters of a status command's answer that are worth keeping.
    const KEEP: usize = 120;
    match text.lines().map(str::trim).find(|l| !l.is_empty()) {
        Some(line) => format!(": {}", quoted(&String::from_iter(line.chars().take(KEEP)))),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_printed_counts_where_the_status_says_nothing() {
        for (stdout, wanted) in [
            ("", Printed::Running),
            ("active\n", Printed::Running),
            ("active\ninactive\n", Printed::Running),
            ("active\nfailed\n", Printed::Partly),
            ("active\nactivating\n", Printed::Partly),
            ("true\n", Printed::Running),
            ("false\n", Printed::Stopped),
            ("exited\nexited\n", Printed::Stopped),
            ("true\nfalse\n", Printed::Partly),
            ("restarting\n", Printed::Partly),
            ("tomcat is running\nfailed\n", Printed::Running),
        ] {
            assert_eq!(printed(stdout), wanted, "{stdout:?}");
        }
    }
}
