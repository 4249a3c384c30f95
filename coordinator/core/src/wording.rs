//! Titles for people, given the names that plans store. `apply` and the planner must never store what this module returns.

use crate::step::ActionKind;

/// The title of a stage or of a step's note, as the planner and the built-in profiles name it. Those names stay, because they are part
/// of a plan's hash, and scripts and timings files identify a stage by its name.
pub fn label(name: &str) -> &str {
    match name {
        "admit" => "enable in balancer",
        "admit again" => "enable in balancer again",
        "admit the new ones" => "enable upgraded members",
        "prove the new ones" => "check upgraded members",
        "shut the door" => "lock out clients",
        "reopen" => "unlock",
        "reopen the door" => "unlock database",
        "judge" => "check schema",
        "judge again" => "check schema again",
        "ask" | "look" => "check",
        "make room" => "stop the old site",
        "maintenance answer" => "maintenance mode",
        "restart the upgrader" => "restart the migrating node",
        "shut the first start out" => "revoke temporary login",
        "take everybody out" => "drain all members",
        "stop everybody" => "stop all members",
        "change what is shared" => "change shared settings",
        "put back" => "roll back",
        "restore the set" => "restore backup",
        "back in" => "re-enable",
        "back to what it was" => "revert",
        "left for the next try" => "kept for a retry",
        "what all members share can be changed" => "shared settings can be changed",
        "the places of the copies are empty" => "the target directories of the copies are empty",
        own => own,
    }
}

/// A command as a message names it. A script is cut after its first line, because summaries keep only a message's first line.
pub fn command(argv: &[impl AsRef<str>]) -> String {
    let whole = Vec::from_iter(argv.iter().map(AsRef::as_ref)).join(" ");
    let whole = whole.trim_end();
    whole.split_once('\n').map_or_else(|| whole.to_owned(), |(first, _)| format!("{} ...", first.trim_end()))
}

/// A number with its noun: `1 row`, `2 rows`.
pub fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// A temporary change, given its key. Other keys than that of a lockout explain themselves.
pub fn change(key: &str) -> String {
    key.strip_suffix("/door").map_or_else(|| key.to_owned(), |database| format!("the lockout of {database}"))
}

/// What a kind of step does, in two or three words.
pub const fn step_title(kind: ActionKind) -> &'static str {
    match kind {
        ActionKind::StageRelease => "prepare release",
        ActionKind::SwitchRelease => "switch release",
        ActionKind::Drain => "drain",
        ActionKind::Admit => "enable in balancer",
        ActionKind::StopService => "stop application",
        ActionKind::StartService => "start application",
        ActionKind::ProveNoWriters => "check for clients",
        ActionKind::Backup => "back up database",
        ActionKind::ProveBackup => "verify backup",
        ActionKind::LockOut => "lock out clients",
        ActionKind::CreateLogin => "create temporary login",
        ActionKind::AdmitMigration => "enable temporary login",
        ActionKind::UpgradeDatabase => "migrate database",
        ActionKind::CloseGrant => "revoke temporary login",
        ActionKind::Unlock => "unlock database",
        ActionKind::Prove => "health check",
        ActionKind::Run => "run command",
        ActionKind::RestoreDatabase => "restore database",
        ActionKind::CheckSchema => "check schema version",
        ActionKind::MaintenanceOn => "maintenance mode on",
        ActionKind::MaintenanceOff => "maintenance mode off",
        ActionKind::CopyFiles => "copy files",
        ActionKind::ChangeSetting => "change setting",
        ActionKind::RestoreSetting => "revert setting",
        ActionKind::KeepSetting => "keep setting",
        ActionKind::CleanUp => "clean up",
        ActionKind::WaitForJobs => "wait for jobs",
    }
}

/// The title of a kind as views name it (`shut-door`). A kind of a newer release is returned as it is.
pub fn title_of(kind: &str) -> &str {
    ActionKind::ALL.into_iter().find(|known| known.as_str() == kind).map_or(kind, |known| step_title(known))
}
