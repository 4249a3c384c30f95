//! The one place that speaks to systemd. It asks by systemd's own tools, and parses no unit file.

mod ask;
pub(crate) mod environment;
pub(crate) mod exits;
mod graph;
#[cfg(unix)]
pub(crate) mod inventory;
mod manager;
pub(crate) mod service;
pub(crate) mod transient;
mod units;

pub use ask::Properties;
pub use manager::{Manager, ManagerError, UnitFacts};
pub use units::{Units, state};

use lockkeeper_core::plan::action::{CommandSpec, ServiceSpec};
use std::path::Path;

/// They have a daemon start the application.
const MANAGERS: [&str; 9] =
    ["systemctl", "service", "supervisorctl", "docker", "docker-compose", "podman", "sv", "snap", "ssh"];

/// Whether systemd manages this host, and can be reached from here.
pub(crate) fn is_running() -> bool {
    cfg!(unix) && Path::new("/run/systemd/system").is_dir() && !crate::spawn::is_in_sandbox()
}

/// Has systemd read its units again, if it runs. Blocks.
pub(crate) fn reload() -> std::io::Result<()> {
    if is_running() { crate::spawn::blocking::run(&["systemctl", "daemon-reload"]) } else { Ok(()) }
}

/// The units that these timers start.
pub(crate) async fn triggered_by(timers: &[String]) -> Vec<String> {
    ask::show(timers, "Triggers").await.iter().flatten().flat_map(|timer| timer.list("Triggers")).collect()
}

/// How systemd ends a unit's processes, such as `control-group`.
pub(crate) async fn kill_mode(unit: &str) -> Option<String> {
    let shown =
        tokio::time::timeout(std::time::Duration::from_secs(2), ask::show(&[unit.to_owned()], "KillMode"))
            .await;
    Some(shown.ok()?.ok()?.pop()?.text("KillMode").to_owned())
}

/// A unit's `User`, `Group` and `SupplementaryGroups`.
pub(crate) async fn account_of(unit: &str) -> Option<Properties> {
    if !is_running() {
        return None;
    }
    let shown = ask::show(&[unit.to_owned()], "User,Group,SupplementaryGroups").await.ok()?.pop();
    shown.filter(|shown| shown.text("LoadState") == "loaded")
}

fn manager(program: &str) -> Option<&str> {
    let name = ["/usr/local/bin/", "/usr/bin/", "/usr/sbin/", "/bin/", "/sbin/", ""]
        .iter()
        .find_map(|place| program.strip_prefix(place))?;
    MANAGERS.contains(&name).then_some(name)
}

/// The units that a site's start command names, or else the manager that it asks. None if it runs the application itself.
pub(crate) fn started_by(start: &CommandSpec) -> Option<Result<Vec<String>, &str>> {
    let is_wrapper =
        |word: &&str| ["sudo", "env", "sh", "bash"].iter().any(|name| Path::new(word).ends_with(name));
    let all = || start.argv.iter().flat_map(|word| word.split_whitespace());
    let words: Vec<&str> = all().filter(|word| !word.starts_with('-')).skip_while(is_wrapper).collect();
    let (program, rest) = words.split_first()?;
    let is_name = |word: &&str| word.chars().all(|c| c.is_ascii_alphanumeric() || ":-_.\\@".contains(c));
    let is_local = !all()
        .any(|word| ["--user", "--host", "--machine", "-H", "-M"].iter().any(|far| word.starts_with(far)));
    Some(match (manager(program)?, rest) {
        ("systemctl", ["start" | "restart", units @ ..])
            if is_local && !units.is_empty() && units.iter().all(is_name) =>
        {
            Ok(units.iter().map(|unit| (*unit).to_owned()).collect())
        }
        ("service", [unit, "start" | "restart"]) => Ok(vec![(*unit).to_owned()]),
        (manager, _) => Err(manager),
    })
}

/// The units behind a service, as far as the cluster file tells.
pub(crate) fn units_of(service: &ServiceSpec) -> Vec<String> {
    match service {
        ServiceSpec::Systemd { units, .. } => units.clone(),
        ServiceSpec::Command { start, .. } => started_by(start).and_then(Result::ok).unwrap_or_default(),
        ServiceSpec::Process { .. } | ServiceSpec::Windows(_) | ServiceSpec::Compose { .. } => Vec::new(),
    }
}

/// Whether a unit, file or command line is the boot guard's, of this release or an earlier one.
fn is_guard(text: &str) -> bool {
    text.contains("lockkeeper-guard") || text.contains(" agent guard")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_command_names_its_units_or_its_manager() {
        for (line, wanted) in [
            ("/usr/bin/systemctl start shop worker", Some(Ok("shop worker"))),
            ("sudo -n service shop restart", Some(Ok("shop"))),
            ("systemctl --user start shop", Some(Err("systemctl"))),
            ("sh -c systemctl start shop && sleep 1", Some(Err("systemctl"))),
            ("docker start shop", Some(Err("docker"))),
            ("/srv/shop/systemctl start shop", None),
        ] {
            let start = CommandSpec::plain(line.split(' ').map(str::to_owned).collect(), Default::default());
            let found = started_by(&start).map(|units| units.map(|units| units.join(" ")));
            assert_eq!(found, wanted.map(|units| units.map(str::to_owned)), "{line}");
        }
    }
}
