//! The boot guard as a unit of its own: when it decides, and how its words get into the application's journal.

use super::{
    Systemd,
    drop_in::{PREFIX, allowed},
};
use lockkeeper_adapters::systemd::Properties;
use std::time::Duration;

/// Names the guard's unit. A build that does not know it still decides.
const VARIABLE: &str = "LOCKKEEPER_GUARD";
const POLL: Duration = Duration::from_millis(250);

/// What the guard's unit has to do. systemd runs it for each request to start the application, and as early as it can.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// The application starts next.
    Decide,
    /// It runs already, and needs the file for its other commands.
    Running,
    /// systemd waits out `RestartSec=` and asks again then. A decision now would use up an override for one start.
    Later,
}

/// The application's unit, if this process runs in its guard's.
#[expect(clippy::disallowed_methods, reason = "an option would stop older builds")]
pub fn guarded_unit() -> Option<String> {
    std::env::var(VARIABLE).ok()?.strip_prefix(PREFIX).map(str::to_owned)
}

/// From the unit's properties and the list of jobs; none while the application itself would still wait.
fn turn(unit: &str, shown: &Properties, jobs: &[String]) -> Option<Turn> {
    let before = shown.list("After");
    if jobs.iter().any(|other| other.strip_prefix(PREFIX) != Some(unit) && before.contains(other)) {
        return None;
    }
    match (shown.text("ActiveState"), shown.text("SubState")) {
        ("deactivating", _) => None,
        (_, "auto-restart") => Some(Turn::Later),
        ("active" | "reloading" | "refreshing", _)
        | ("activating", "condition" | "start-pre" | "start" | "start-post") => Some(Turn::Running),
        _ => Some(Turn::Decide),
    }
}

impl Systemd {
    /// Waits for all that the application is ordered after, such as the network, its mounts and its database.
    pub async fn wait_for_turn(&self, unit: &str) -> Turn {
        let found = loop {
            // If systemd does not answer, the guard decides at once.
            let jobs = self.manager.jobs().unwrap_or_default();
            let shown = self.manager.show(unit, "ActiveState,SubState,After").unwrap_or_default();
            match turn(unit, &shown, &jobs) {
                Some(found) => break found,
                None => tokio::time::sleep(POLL).await,
            }
        };
        if found != Turn::Running {
            // A guard that is killed must not leave its last decision in force.
            let _none_yet = std::fs::remove_file(self.root.join(allowed(unit)));
        }
        found
    }

    /// Logs a text so that `systemctl status UNIT` and `journalctl -u UNIT` show it. False if there is no journal.
    #[cfg(unix)]
    pub fn log_for(&self, unit: &str, text: &str) -> bool {
        let journal = self.root.join("run/systemd/journal/socket");
        std::os::unix::net::UnixDatagram::unbound().is_ok_and(|socket| {
            text.lines().all(|line| {
                let entry = format!(
                    "MESSAGE={line}\nPRIORITY=5\nSYSLOG_IDENTIFIER=lockkeeper-guard\nOBJECT_SYSTEMD_UNIT={unit}\n"
                );
                socket.send_to(entry.as_bytes(), &journal).is_ok()
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(active: &str, sub: &str) -> Properties {
        let after = r#"lockkeeper-guard-app.service network-online.target "srv-my\\x2dapp.mount""#;
        Properties::of(&format!("ActiveState={active}\nSubState={sub}\nAfter={after}\n"))
    }

    #[test]
    fn the_guard_waits_for_what_the_application_is_ordered_after() {
        let jobs = |other: &str| ["app.service", "lockkeeper-guard-app.service", other].map(str::to_owned);
        let with = |job| turn("app.service", &shown("inactive", "dead"), &jobs(job));
        assert_eq!(with("network-online.target"), None);
        assert_eq!(with(r"srv-my\x2dapp.mount"), None);
        assert_eq!(with("multi-user.target"), Some(Turn::Decide));
    }

    #[test]
    fn only_a_start_that_will_happen_is_decided() {
        for (active, sub, wanted) in [
            ("failed", "failed", Some(Turn::Decide)),
            ("activating", "auto-restart-queued", Some(Turn::Decide)),
            ("", "", Some(Turn::Decide)),
            ("activating", "auto-restart", Some(Turn::Later)),
            ("activating", "start-pre", Some(Turn::Running)),
            ("active", "running", Some(Turn::Running)),
            ("deactivating", "stop-post", None),
        ] {
            assert_eq!(turn("app.service", &shown(active, sub), &[]), wanted, "{sub}");
        }
    }
}
