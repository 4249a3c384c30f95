//! Processes of a release that was replaced, such as a cron job that keeps trying to connect. One that is alive when the database
//! is unlocked would write to a schema that it does not know, so a switch is not done until they are gone.

use super::state::Rollout;
use crate::{
    command_line::is_interpreter,
    plan::{Action, Step},
    time::Millis,
};
use std::collections::BTreeMap;

/// Input of a switch during a lockout: after how many milliseconds such processes are ended; empty: never.
pub const OLD_PROCESSES: &str = "old-processes";

/// How long a switch waits for them, beyond its own time limit and the time after which the plan ends them.
const WAIT: Millis = Millis::from_secs(600);

fn are_awaited(rollout: &Rollout, step: &Step) -> bool {
    matches!(step.action, Action::SwitchRelease(_))
        && rollout
            .temporary_changes
            .iter()
            .any(|(key, change)| key.0.ends_with("/door") && change.state.is_open())
}

pub(super) fn input(rollout: &Rollout, step: &Step) -> Option<(String, String)> {
    let wait = || rollout.plan.policy.end_old_processes.map(|wait| wait.0.to_string());
    are_awaited(rollout, step).then(|| (OLD_PROCESSES.to_owned(), wait().unwrap_or_default()))
}

pub(super) fn time_limit(rollout: &Rollout, step: &Step) -> Millis {
    let wait = WAIT.0.saturating_add(rollout.plan.policy.end_old_processes.unwrap_or_default().0);
    Millis(step.deadline.hard.0.saturating_add(if are_awaited(rollout, step) { wait } else { 0 }))
}

/// How long they may go on before they are ended; none if the plan does not end them.
pub fn ended_after(inputs: &BTreeMap<String, String>) -> Option<Millis> {
    inputs.get(OLD_PROCESSES)?.parse().ok().map(Millis)
}

#[derive(Debug, Clone, Default)]
pub struct ProcessFacts {
    pub program: String,
    /// The files that it has mapped as code.
    pub mapped: Vec<String>,
    /// Its arguments, the first of which is the name that it was started by.
    pub argv: Vec<String>,
    pub directory: String,
}

impl ProcessFacts {
    /// The path by which it runs code of a release, if it does. A person's shell, pager or editor that is merely in the release's
    /// directory, or has one of its files open, does not.
    pub fn code_in(&self, is_of_release: impl Fn(&str) -> bool) -> Option<&str> {
        // A virtualenv's interpreter is a link, so only its name tells.
        let programs = [&self.program].into_iter().chain(self.argv.first()).chain(&self.mapped);
        let mut paths: Vec<&str> = programs.map(String::as_str).collect();
        let operands: Vec<&String> = self.argv.iter().skip(1).filter(|word| !word.starts_with('-')).collect();
        if is_interpreter(&self.program) && !operands.is_empty() {
            // A class path names several. Relative ones lie in the working directory.
            paths.extend(operands.into_iter().flat_map(|word| word.split(':')));
            paths.push(&self.directory);
        }
        paths.into_iter().find(|path| is_of_release(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_a_release_is_told_from_looking_at_it() {
        for (line, directory, runs) in [
            ("/opt/shop/bin/worker", "/", true),
            ("/usr/bin/python3.11 /opt/shop/manage.py mail", "/", true),
            ("/usr/bin/php8.2 cron.php", "/opt/shop/", true),
            ("/usr/bin/bash /etc/cron.d/job", "/opt/shop/tmp", true),
            ("/usr/bin/java -cp /usr/lib/a.jar:/opt/shop/b.jar Main", "/", true),
            ("/usr/bin/python3 /opt/shopping/manage.py", "/opt", false),
            ("/usr/bin/bash --login", "/opt/shop/", false),
            ("/usr/bin/tail -f /opt/shop/log", "/opt/shop/", false),
            ("/usr/bin/shred /opt/shop/key", "/", false),
        ] {
            let argv: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let seen =
                ProcessFacts { program: argv[0].clone(), argv, directory: directory.into(), mapped: vec![] };
            assert_eq!(seen.code_in(|path| path.starts_with("/opt/shop/")).is_some(), runs, "{line}");
        }
    }
}
