//! The texts that put the boot guard before an application's start, and how they are found in a file again. Pure.
//!
//! The guard has a unit of its own, which leaves a file if the start is allowed. The application's unit wants that unit and
//! names the file as `EnvironmentFile=`. systemd itself reads that before any command, so nothing runs with the application's
//! settings, and a refusal is a failure that `Restart=` repeats.

use super::Unit;

/// What a person finds in the samples is what is written.
const SAMPLE: &str = include_str!("../../../../deploy/sample/app.service.d/lockkeeper.conf");
const SAMPLE_UNIT: &str = include_str!("../../../../deploy/sample/lockkeeper-guard-app.service");
const SAMPLE_PROGRAM: &str = "/usr/local/bin/lockkeeper";
/// The settings that the guard reads when none are named.
const SETTINGS: &str = "/etc/lockkeeper/agent.toml";
/// The first systemd that lets a unit of `Type=oneshot` have `Restart=`.
const ONESHOT_RESTARTS: u32 = 244;
/// The first that knows `StartLimitIntervalSec=`.
pub const OLDEST: u32 = 230;
/// Before an application's unit name, this gives the name of its guard's unit.
pub const PREFIX: &str = "lockkeeper-guard-";
/// The line that makes a start depend on the guard's decision.
pub const GATE: &str = "EnvironmentFile=/run/lockkeeper-guard-%n.allowed";
/// The lines that run the guard's unit first.
const ORDER: [&str; 2] = ["Wants=lockkeeper-guard-%n", "After=lockkeeper-guard-%n"];

/// The command that decides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GuardCommand {
    pub program: String,
    pub settings: String,
}

impl GuardCommand {
    /// The one that a line of a unit's file starts.
    pub fn of(line: &str) -> Option<Self> {
        let (before, after) = line.split_once(" agent guard")?;
        let program = before.rsplit([' ', '\'', '"', '=', '+', '!']).next()?;
        let mut words = after.split([' ', '\'', '"', '=', ';']).take_while(|word| *word != "--");
        let settings = words.find(|word| *word == "--config").and_then(|_| words.next()).unwrap_or(SETTINGS);
        program.starts_with('/').then(|| Self { program: program.to_owned(), settings: settings.to_owned() })
    }

    /// Which of its paths would need quotes of their own, between those of systemd and the shell.
    pub fn unfit(&self) -> Option<&str> {
        let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+:@,".contains(c);
        let paths = [self.program.as_str(), self.settings.as_str()];
        paths.into_iter().find(|path| !path.starts_with('/') || !path.chars().all(plain))
    }

    /// The guard's unit for an application's unit. That of a template is a template.
    pub fn unit(&self, application: &str) -> String {
        let Self { program, settings } = self;
        let named = if settings == SETTINGS { String::new() } else { format!(" --config {settings}") };
        let text = SAMPLE_UNIT.replace("app.service", &application.replace("@.", "@%i."));
        text.replace(SAMPLE_PROGRAM, program).replace(" agent guard;", &format!(" agent guard{named};"))
    }
}

/// The file that lets a unit start, below the root directory. Both the shell and systemd drop a backslash from it.
pub fn allowed(unit: &str) -> String {
    format!("run/{PREFIX}{}.allowed", unit.replace('\\', ""))
}

fn sample(restart: bool, delay: bool) -> String {
    let lines = SAMPLE.lines().filter(|line| {
        (restart || !line.starts_with("Restart=")) && (delay || !line.starts_with("RestartSec="))
    });
    lines.collect::<Vec<_>>().join("\n") + "\n"
}

/// The drop-in for this unit. `Restart=` is the unit's own business if it restarts already, or could not be loaded with it.
pub fn text(unit: &Unit, version: u32) -> String {
    let restarts = !["", "no"].contains(&unit.restart.as_str());
    let too_old = unit.kind == "oneshot" && version < ONESHOT_RESTARTS;
    let adds_restart = !(restarts || too_old || unit.timed);
    // Without a start limit, a refused start would be repeated ten times a second.
    sample(adds_restart, adds_restart || (restarts && unit.restarts_at_once))
}

/// Today's form of a drop-in that has a guard. What it says about restarts stays, and so does what a person added.
pub fn renewed(there: &str, unit: &Unit) -> String {
    let has = |key: &str| there.lines().any(|line| line.starts_with(key));
    if others(there).is_none() {
        // 0.2.0 wrote no delay.
        let hurries = unit.restarts_at_once && !["", "no"].contains(&unit.restart.as_str());
        return sample(has("Restart="), has("RestartSec=") || hurries);
    }
    let lines = there.lines().map(|line| if starts_guard(line) { GATE } else { line });
    let order =
        if ORDER.into_iter().all(has) { String::new() } else { format!("[Unit]\n{}\n\n", ORDER.join("\n")) };
    order + &lines.collect::<Vec<_>>().join("\n") + "\n"
}

fn starts_guard(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("Exec") && line.contains("lockkeeper") && line.contains(" agent guard")
}

fn is_guards(line: &str) -> bool {
    starts_guard(line) || line.trim() == GATE || ORDER.contains(&line.trim())
}

/// The line of a file that starts the guard.
pub fn command_of(text: &str) -> Option<&str> {
    text.lines().find(|line| starts_guard(line))
}

/// Whether a file puts a guard before its unit, in either way.
pub fn guards(text: &str) -> bool {
    text.lines().any(|line| starts_guard(line) || line.trim() == GATE)
}

/// Whether a file of an application's unit starts the guard with more rights than the application has, as 0.3.0 did.
pub fn is_outdated(text: &str) -> bool {
    text.lines().filter(|line| starts_guard(line)).filter_map(|line| line.split_once('=')).any(
        |(key, command)| {
            command.split('/').next().is_some_and(|marks| marks.contains(['+', '!']))
                || (key.trim() != "ExecStart" && text.contains("PermissionsStartOnly"))
        },
    )
}

/// Whether a file takes away the environment files of those that are read before it.
pub fn empties(text: &str) -> bool {
    text.lines().any(|line| line.replace(' ', "") == "EnvironmentFile=")
}

/// What of a file is not the guard's: settings that a person added.
pub fn others(text: &str) -> Option<String> {
    let ours = |line: &str| is_guards(line) || SAMPLE.lines().any(|known| known == line.trim_end());
    let theirs = text
        .lines()
        .any(|line| !ours(line) && !line.trim().is_empty() && !line.trim_start().starts_with('#'));
    let rest = text.lines().filter(|line| !is_guards(line));
    theirs.then(|| rest.collect::<Vec<_>>().join("\n") + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "[Unit]\nStartLimitIntervalSec=0\n\n[Service]\n\
        ExecStartPre=+/bin/sh -c '[ ! -x /opt/lockkeeper ] || exec /opt/lockkeeper agent guard --config /srv/a.toml'\n";

    fn guard(program: &str, settings: &str) -> GuardCommand {
        GuardCommand { program: program.to_owned(), settings: settings.to_owned() }
    }

    fn unit(kind: &str, restart: &str) -> Unit {
        Unit { kind: kind.to_owned(), restart: restart.to_owned(), ..Unit::default() }
    }

    #[test]
    fn the_samples_are_what_is_written() {
        assert_eq!(text(&unit("simple", "no"), 252), SAMPLE);
        assert_eq!(guard(SAMPLE_PROGRAM, SETTINGS).unit("app.service"), SAMPLE_UNIT);
        assert!(ORDER.iter().chain([&GATE]).all(|ours| SAMPLE.lines().any(|line| line == *ours)));
        assert!(!SAMPLE.contains("\nExec"), "it would get the application's environment");
    }

    #[test]
    fn a_unit_that_restarts_by_itself_keeps_its_way() {
        let restarts = |unit: &Unit, version| text(unit, version).contains("\nRestart=");
        assert!(restarts(&unit("simple", "no"), 252));
        assert!(!restarts(&unit("simple", "always"), 252));
        assert!(!restarts(&unit("oneshot", "no"), 241), "systemd would not load it");
        assert!(restarts(&unit("oneshot", "no"), 252));
        assert!(!restarts(&Unit { timed: true, ..unit("oneshot", "no") }, 252), "its timer starts it again");
        let delays = |restarts_at_once| {
            text(&Unit { restarts_at_once, ..unit("simple", "on-failure") }, 252).contains("\nRestartSec=15s")
        };
        assert!(delays(true) && !delays(false));
    }

    #[test]
    fn settings_elsewhere_are_named_and_odd_paths_are_refused() {
        for guard in [guard("/usr/bin/lockkeeper", SETTINGS), guard("/opt/lockkeeper", "/srv/lk/agent.toml")]
        {
            let text = guard.unit("web@.service");
            assert!(text.contains("\nPartOf=web@%i.service\n"), "{text}");
            assert_eq!(guard.unfit(), None);
            assert_eq!(command_of(&text).and_then(GuardCommand::of), Some(guard));
        }
        assert_eq!(guard("/opt/my apps/lockkeeper", SETTINGS).unfit(), Some("/opt/my apps/lockkeeper"));
    }

    #[test]
    fn an_old_drop_in_keeps_its_restarts_and_what_a_person_added() {
        assert_eq!(command_of(OLD).and_then(GuardCommand::of), Some(guard("/opt/lockkeeper", "/srv/a.toml")));
        // systemd reports the drop-in's own Restart= as the unit's.
        let restarting = unit("simple", "on-failure");
        assert_eq!(renewed(&format!("{OLD}Restart=on-failure\nRestartSec=15s\n"), &restarting), SAMPLE);
        assert_eq!(renewed(OLD, &restarting), sample(false, false));
        assert_eq!(renewed(OLD, &Unit { restarts_at_once: true, ..restarting.clone() }), sample(false, true));
        let edited = renewed(&format!("{OLD}MemoryMax=2G\n"), &restarting);
        assert!(
            edited.ends_with(&format!("{GATE}\nMemoryMax=2G\n")) && edited.contains(ORDER[0]),
            "{edited}"
        );
        assert_eq!(renewed(&edited, &restarting), edited);
        let rest = others(&edited).unwrap();
        assert!(rest.contains("MemoryMax=2G") && !rest.contains(PREFIX), "{rest}");
    }

    #[test]
    fn a_guard_with_more_rights_than_its_unit_is_outdated() {
        for (lines, outdated) in [
            (OLD, true),
            (
                "ExecCondition=+/bin/sh -c '[ ! -x /bin/lockkeeper ] || /bin/lockkeeper agent guard || exit 255'",
                true,
            ),
            ("ExecStart=!/bin/lockkeeper agent guard -- runuser -u app serve", true),
            ("PermissionsStartOnly=yes\nExecStartPre=/bin/lockkeeper agent guard", true),
            ("ExecStart=/bin/lockkeeper agent guard -- /opt/c++/serve --config /etc/app", false),
        ] {
            assert!(guards(lines) && command_of(lines).and_then(GuardCommand::of).is_some(), "{lines}");
            assert_eq!(is_outdated(lines), outdated, "{lines}");
        }
        assert!(guards(SAMPLE) && !is_outdated(SAMPLE));
        assert!(!guards(
            "# ExecStartPre=+/usr/bin/lockkeeper agent guard\nExecStart=/usr/bin/lockkeeper agent run\n"
        ));
    }
}
