//! The text that puts the boot guard before an application's start, and how it is found in a file again. Pure.

use super::Unit;

/// What a person finds in the samples is what is written.
const SAMPLE: &str = include_str!("../../../../deploy/sample/app.service.d/lockkeeper.conf");
/// The settings that the guard reads when none are named.
const SETTINGS: &str = "/etc/lockkeeper/agent.toml";
/// The first systemd that lets a unit of `Type=oneshot` have `Restart=`.
const ONESHOT_RESTARTS: u32 = 244;
/// The first that knows `ExecCondition=`.
const CONDITIONS: u32 = 243;
/// The first that knows `+`.
pub const FULL_RIGHTS: u32 = 231;

/// The command that the unit runs first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Guard {
    /// The program.
    pub program: String,
    /// This node's settings.
    pub settings: String,
}

impl Guard {
    /// The line of `[Service]`. With the program gone it does nothing. A unit's own commands before its start, such as a migration,
    /// come before those of a drop-in, so there the guard is a condition: that is the first of all. Only 255 makes it fail and
    /// be tried again.
    pub fn line(&self, unit: &Unit, version: u32) -> String {
        let Self { program, settings } = self;
        let named = if settings == SETTINGS { String::new() } else { format!(" --config {settings}") };
        if unit.prepares && version >= CONDITIONS {
            return format!(
                "ExecCondition=+/bin/sh -c '[ ! -x {program} ] || {program} agent guard{named} || exit 255'"
            );
        }
        format!("ExecStartPre=+/bin/sh -c '[ ! -x {program} ] || exec {program} agent guard{named}'")
    }

    /// Whether something of this unit runs before the guard can be asked.
    pub const fn comes_late(unit: &Unit, version: u32) -> bool {
        unit.prepares && version < CONDITIONS
    }

    /// Which of its paths would need quotes of their own, between those of systemd and the shell.
    pub fn unfit(&self) -> Option<&str> {
        let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+:@,".contains(c);
        let paths = [self.program.as_str(), self.settings.as_str()];
        paths.into_iter().find(|path| !path.starts_with('/') || !path.chars().all(plain))
    }

    /// The drop-in for this unit. `Restart=` is the unit's own business if it restarts already, or could not be loaded with it.
    pub fn text(&self, unit: &Unit, version: u32) -> String {
        let restarts = !["", "no"].contains(&unit.restart.as_str());
        let too_old = unit.kind == "oneshot" && version < ONESHOT_RESTARTS;
        let adds_restart = !(restarts || too_old || unit.timed);
        // Without a start limit, a refused start would be repeated ten times a second.
        let adds_delay = adds_restart || (restarts && unit.restarts_at_once);
        let lines = SAMPLE.lines().filter(|line| {
            (adds_restart || !line.starts_with("Restart="))
                && (adds_delay || !line.starts_with("RestartSec="))
        });
        with_guard(&lines.collect::<Vec<_>>().join("\n"), &self.line(unit, version))
    }
}

/// Whether a line of a unit's file starts the guard.
fn is_guard(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("Exec") && line.contains("lockkeeper") && line.contains(" agent guard")
}

/// The line of a file that starts the guard.
pub fn guard_of(text: &str) -> Option<&str> {
    text.lines().find(|line| is_guard(line))
}

/// The program that such a line starts.
pub fn program_of(line: &str) -> Option<&str> {
    let before = line.split(" agent guard").next()?;
    let word = before.rsplit([' ', '\'', '"', '=', '+']).next()?;
    word.starts_with('/').then_some(word)
}

/// The same file with this line in place of the guard that it has.
pub fn with_guard(text: &str, guard: &str) -> String {
    let lines = text.lines().map(|line| if is_guard(line) { guard } else { line });
    lines.collect::<Vec<_>>().join("\n") + "\n"
}

/// Whether a file takes away what stands before a start in files that are read before it.
pub fn empties(text: &str) -> bool {
    text.lines().any(|line| matches!(line.replace(' ', "").as_str(), "ExecStartPre=" | "ExecCondition="))
}

/// What of a file is not the guard's: settings that a person added.
pub fn others(text: &str) -> Option<String> {
    let ours = |line: &str| is_guard(line) || SAMPLE.lines().any(|known| known == line.trim_end());
    let theirs = text
        .lines()
        .any(|line| !ours(line) && !line.trim().is_empty() && !line.trim_start().starts_with('#'));
    let rest = text.lines().filter(|line| !is_guard(line));
    theirs.then(|| rest.collect::<Vec<_>>().join("\n") + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The program's path in the sample.
    const SAMPLE_PROGRAM: &str = "/usr/local/bin/lockkeeper";

    fn guard() -> Guard {
        Guard { program: "/usr/bin/lockkeeper".to_owned(), settings: SETTINGS.to_owned() }
    }

    fn unit(kind: &str, restart: &str) -> Unit {
        Unit { kind: kind.to_owned(), restart: restart.to_owned(), ..Unit::default() }
    }

    #[test]
    fn the_sample_is_what_is_written() {
        let by_hand = Guard { program: SAMPLE_PROGRAM.to_owned(), ..guard() };
        assert_eq!(by_hand.text(&unit("simple", "no"), 252), SAMPLE);
        let packaged = guard().text(&unit("simple", "no"), 252);
        assert_eq!(packaged, SAMPLE.replace(SAMPLE_PROGRAM, "/usr/bin/lockkeeper"));
        assert_eq!(guard_of(&packaged).and_then(program_of), Some("/usr/bin/lockkeeper"));
    }

    #[test]
    fn a_unit_that_restarts_by_itself_keeps_its_way() {
        let restarts = |unit: &Unit, version| guard().text(unit, version).contains("\nRestart=");
        assert!(restarts(&unit("simple", "no"), 252));
        assert!(!restarts(&unit("simple", "always"), 252));
        assert!(!restarts(&unit("oneshot", "no"), 241), "systemd would not load it");
        assert!(restarts(&unit("oneshot", "no"), 252));
        assert!(!restarts(&Unit { timed: true, ..unit("oneshot", "no") }, 252), "its timer starts it again");
        let delays = |restarts_at_once| {
            guard()
                .text(&Unit { restarts_at_once, ..unit("simple", "on-failure") }, 252)
                .contains("\nRestartSec=15s")
        };
        assert!(delays(true) && !delays(false));
    }

    /// A drop-in's `ExecStartPre=` comes after that of the unit, which may be a migration.
    #[test]
    fn the_guard_comes_before_a_units_own_commands() {
        let prepares = Unit { prepares: true, ..unit("simple", "no") };
        let text = guard().text(&prepares, 252);
        let line = guard_of(&text).unwrap();
        assert!(line.starts_with("ExecCondition=+") && line.ends_with("agent guard || exit 255'"), "{line}");
        assert_eq!(program_of(line), Some("/usr/bin/lockkeeper"));
        assert!(guard_of(&guard().text(&prepares, 239)).unwrap().starts_with("ExecStartPre=+"));
        assert!(Guard::comes_late(&prepares, 239) && !Guard::comes_late(&prepares, 252));
    }

    #[test]
    fn settings_elsewhere_are_named_and_odd_paths_are_refused() {
        let elsewhere = Guard { settings: "/srv/lk/agent.toml".to_owned(), ..guard() };
        let line = elsewhere.line(&unit("simple", "no"), 252);
        assert!(line.ends_with("agent guard --config /srv/lk/agent.toml'"), "{line}");
        assert_eq!(elsewhere.unfit(), None);
        let odd = Guard { program: "/opt/my apps/lockkeeper".to_owned(), ..guard() };
        assert_eq!(odd.unfit(), Some("/opt/my apps/lockkeeper"));
    }

    #[test]
    fn what_a_person_added_is_told_from_what_is_ours() {
        let text = guard().text(&unit("simple", "no"), 252);
        assert_eq!(others(&text), None);
        let edited = text.replace("RestartSec=15s", "RestartSec=15s\nMemoryMax=2G");
        let rest = others(&edited).unwrap();
        assert!(rest.contains("MemoryMax=2G") && guard_of(&rest).is_none(), "{rest}");
        let elsewhere = Guard { program: "/opt/lockkeeper".to_owned(), ..guard() };
        let moved = with_guard(&edited, &elsewhere.line(&unit("simple", "no"), 252));
        assert_eq!(guard_of(&moved).and_then(program_of), Some("/opt/lockkeeper"));
        assert!(moved.contains("MemoryMax=2G"));
    }

    #[test]
    fn a_guard_before_a_start_command_is_found_too() {
        let unit = "[Service]\nExecStart=/usr/bin/lockkeeper agent guard -- /opt/app/bin/serve\n";
        assert_eq!(guard_of(unit).and_then(program_of), Some("/usr/bin/lockkeeper"));
        assert_eq!(guard_of("# ExecStartPre=/usr/bin/lockkeeper agent guard\n"), None);
        assert_eq!(guard_of("[Service]\nExecStart=/usr/bin/lockkeeper agent run\n"), None);
    }
}
