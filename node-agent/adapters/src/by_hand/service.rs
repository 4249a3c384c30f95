//! The application itself.

use super::{database, shell};
use crate::windows::application::{ApplicationPart, parts};
use lockkeeper_core::{
    compose::UP,
    plan::{
        Plan,
        action::{CommandSpec, ServiceAction, ServiceSpec},
    },
};

pub fn jobs(plan: &Plan, action: &ServiceAction) -> Vec<String> {
    let mut lines = vec!["# wait until no job is running, also none that a timer has started".to_owned()];
    if let Some(jobs) = &action.jobs {
        let databases = plan.targets.databases.keys().filter(|_| !jobs.query.is_empty());
        lines
            .extend(databases.map(|name| format!("{}   # expect 0", database::ask(plan, name, &jobs.query))));
        lines.extend(
            jobs.command.iter().map(|list| format!("{}   # expect nothing", shell::command(plan, list))),
        );
    }
    lines
}

pub fn stop(plan: &Plan, action: &ServiceAction) -> Vec<String> {
    match &action.service {
        ServiceSpec::Command { stop, status, .. } => {
            vec![shell::command(plan, stop), format!("{}   # 3: stopped", shell::command(plan, status))]
        }
        ServiceSpec::Process { command, .. } => {
            let program = command.argv.join(" ");
            vec![
                "# started by Lockkeeper in a session of its own; its process id is in services/MEMBER/process.json".to_owned(),
                format!("pgrep -a -f -- {}", shell::word(&shell::filled(plan, &program))),
                "kill -TERM PID".to_owned(),
            ]
        }
        ServiceSpec::Windows(service) => on_windows(parts(service), ApplicationPart::stop),
        ServiceSpec::Systemd { units, .. } => systemctl("stop", units),
        ServiceSpec::Compose { project, .. } => vec![
            format!(
                "docker update --restart=no $({})",
                line(&project.for_services(&["ps", "--all", "--quiet"]))
            ),
            line(&project.for_services(&["stop"])),
        ],
    }
}

/// Captured is `running` for an application that served before; one that did not stays stopped.
pub fn start(plan: &Plan, action: &ServiceAction, captured: Option<&str>) -> Vec<String> {
    if captured.is_some_and(|word| word != "running") {
        return vec![format!("# it was {} before: nothing to start", captured.unwrap_or_default())];
    }
    match &action.service {
        ServiceSpec::Command { start, status, .. } => {
            vec![shell::command(plan, start), format!("{}   # 0: running", shell::command(plan, status))]
        }
        ServiceSpec::Process { command, log, .. } => {
            let log = if log.is_empty() { "/dev/null".to_owned() } else { shell::filled(plan, log) };
            let dir = if command.dir.is_empty() { "/" } else { command.dir.as_str() };
            vec![format!(
                "cd {} && setsid sh -c {} >>{} 2>&1 </dev/null &",
                shell::word(&shell::filled(plan, dir)),
                shell::word(&format!(
                    "exec {}",
                    shell::command(plan, &CommandSpec { dir: String::new(), ..command.clone() })
                )),
                shell::word(&log)
            )]
        }
        ServiceSpec::Windows(service) => {
            on_windows(parts(service).into_iter().rev().collect(), ApplicationPart::start)
        }
        ServiceSpec::Systemd { units, .. } => systemctl("restart", units),
        // A new container has the project's restart policy again.
        ServiceSpec::Compose { project, .. } => {
            vec![line(&project.for_services(&[&UP[..], &["--detach", "--force-recreate"]].concat()))]
        }
    }
}

/// What each part is told, and the look at it, as a console of Windows reads them.
fn on_windows<'a>(
    parts: Vec<ApplicationPart<'a>>,
    tell: impl Fn(&ApplicationPart<'a>) -> Vec<String>,
) -> Vec<String> {
    let word = |text: &String| if text.contains(' ') { format!("\"{text}\"") } else { text.clone() };
    let line = |argv: Vec<String>| argv.iter().map(word).collect::<Vec<_>>().join(" ");
    parts.iter().flat_map(|part| [line(tell(part)), line(part.look())]).collect()
}

fn line(words: &[String]) -> String {
    words.iter().map(|word| shell::word(word)).collect::<Vec<_>>().join(" ")
}

fn systemctl(verb: &str, units: &[String]) -> Vec<String> {
    let units = line(units);
    vec![format!("systemctl {verb} {units}"), format!("systemctl is-active {units}")]
}
