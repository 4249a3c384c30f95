//! Titles of steps, and the labels that plans take from the planner and the built-in profiles.

use super::pattern::{Table, reword, verbatim};
use crate::step::ActionKind;

/// Names of stages, descriptions and undo notes.
pub(super) const LABELS: Table = &[
    ("admit", "enable in balancer"),
    ("admit again", "enable in balancer again"),
    ("admit the new ones", "enable upgraded members"),
    ("prove the new ones", "check upgraded members"),
    ("shut the door", "lock out clients"),
    ("reopen", "unlock"),
    ("reopen the door", "unlock database"),
    ("reopen the doors", "unlock databases"),
    ("judge", "check schema"),
    ("judge again", "check schema again"),
    ("ask", "check"),
    ("look", "check"),
    ("look again", "check again"),
    ("look around", "check hosts"),
    ("room", "check directories"),
    ("make room", "stop the old site"),
    ("the places of the copies are empty", "the target directories of the copies are empty"),
    ("{checks..}, before anybody is put out", "{checks}, before the outage"),
    ("maintenance answer", "maintenance page"),
    ("restart the upgrader", "restart the migrating node"),
    ("shut the first start out", "revoke temporary login"),
    ("take everybody out", "drain all members"),
    ("stop everybody", "stop all members"),
    ("change what is shared", "change shared settings"),
    ("what all members share can be changed", "shared settings can be changed"),
    ("{advice..}, and plan anew{more..}", "{advice}, and plan again{more}"),
    ("put back", "roll back"),
    ("back in", "re-enable"),
    ("back to what it was", "revert"),
    ("its start makes it anew", "recreated at start"),
    ("left for the next try", "kept for a retry"),
    ("restore the set", "restore backup"),
    ("restore the set, {more..}", "restore backup, {more}"),
    ("restore the sets, {more..}", "restore backups, {more}"),
];

/// Names of preflight checks. They are fixed because the results of agents of different releases are grouped by them.
pub(super) const CHECKS: Table = &[
    ("room for two copies", "disk space for two copies"),
    ("room for a copy", "disk space for a copy"),
    ("room on the server", "disk space on the server"),
    ("read what the database is made of", "read the catalog"),
    ("keep everybody out", "lock out all clients"),
    ("make and drop a login", "create and drop a login"),
    ("let the declared holders in", "enable the migration accounts"),
    ("answer as ready", "health check"),
    ("look at {what..}", "check {what}"),
];

/// The name of a preflight check in plain words.
pub fn check(name: &str) -> String {
    reword(CHECKS, name, verbatim)
}

/// A stage name, description or undo note of a step in plain words.
pub fn label(stored: &str) -> String {
    reword(LABELS, stored, verbatim)
}

/// A command as a message names it. A script is cut after its first line, because summaries keep only a message's first line.
pub fn command(argv: &[impl AsRef<str>]) -> String {
    let whole = Vec::from_iter(argv.iter().map(AsRef::as_ref)).join(" ");
    let whole = whole.trim_end();
    whole.split_once('\n').map_or_else(|| whole.to_owned(), |(first, _)| format!("{} ...", first.trim_end()))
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
        ActionKind::ShutDoor => "lock out clients",
        ActionKind::MintCredential => "create temporary login",
        ActionKind::AdmitHolder => "enable temporary login",
        ActionKind::UpgradeDatabase => "migrate database",
        ActionKind::CloseGrant => "revoke temporary login",
        ActionKind::OpenDoor => "unlock database",
        ActionKind::Prove => "health check",
        ActionKind::Run => "run command",
        ActionKind::RestoreDatabase => "restore database",
        ActionKind::JudgeSchema => "check schema version",
        ActionKind::MaintenanceOn => "maintenance mode on",
        ActionKind::MaintenanceOff => "maintenance mode off",
        ActionKind::CopyFiles => "copy files",
        ActionKind::ChangeSetting => "change setting",
        ActionKind::RestoreSetting => "revert setting",
        ActionKind::KeepSetting => "keep setting",
        ActionKind::CleanUp => "clean up",
    }
}

/// The title of a kind as views name it (`shut-door`). A kind of a newer release is returned as it is.
pub fn title_of(kind: &str) -> &str {
    ActionKind::ALL.into_iter().find(|known| known.as_str() == kind).map_or(kind, |known| step_title(known))
}
