//! Release directories, the link that names the one in use, and files that all members share.

use super::shell::word;
use crate::release::Task;
use lockkeeper_core::plan::{
    Targets,
    action::{CleanUp, CopyFiles, Leftover, StageRelease, SwitchRelease},
};

pub fn stage(stage: &StageRelease) -> Vec<String> {
    if let Some(release) = &stage.release {
        return task(&Task::Stage(release.clone(), stage.tree.clone()));
    }
    if stage.assembly.is_some() {
        let (directory, archive) = (word(&stage.directory), word(&stage.source));
        return vec![format!(
            "ls {directory}   # if it is missing, install it from {archive} by the vendor's guide"
        )];
    }
    if stage.source.is_empty() {
        return vec![format!("ls {}   # staged by the operator: it must exist", word(&stage.directory))];
    }
    vec![format!(
        "test -e {directory} || cp -a {} {directory}",
        word(&stage.source),
        directory = word(&stage.directory)
    )]
}

/// The original stays, so a rollback has nothing to copy.
pub fn copy(copy: &CopyFiles) -> Vec<String> {
    if copy.ahead {
        return vec!["# nothing to do: a later step copies all of it".to_owned()];
    }
    vec![format!("test -e {to} || cp -a {} {to}", word(&copy.from), to = word(&copy.to))]
}

/// A link is never followed, and a directory that a process uses stays.
pub fn remove(targets: &Targets, gone: &CleanUp) -> Vec<String> {
    if let Leftover::Database { database, rollout, .. } = &gone.holds {
        let name = word(&targets.name_of(gone));
        return vec![format!(
            "# drop database {name}, the failed copy of {database} that rollout {rollout} kept"
        )];
    }
    let directory = word(&gone.directory);
    vec![
        format!("lsof +D {directory}   # expect nothing"),
        format!("test -L {directory} || rm -r --one-file-system {directory}"),
    ]
}

/// The link is replaced by rename, so that it never is missing.
pub fn switch(switch: &SwitchRelease, captured: Option<&str>) -> Vec<String> {
    if let Some(release) = &switch.release {
        return task(&Task::Switch(release.clone()));
    }
    let target = captured.unwrap_or(&switch.directory);
    if target.is_empty() {
        return vec![format!("rm {}   # there was no link before", word(&switch.link))];
    }
    let beside = format!("{}.by-hand", switch.link);
    let data = switch.data.iter().map(|path| {
        let [old, new] = [&switch.link, &switch.directory].map(|release| word(&format!("{release}/{path}")));
        format!("test ! -e {old} || test {old} -ef {new} || ln -sT \"$(readlink -f {old})\" {new}   # if this fails, move {new} away")
    });
    data.chain([format!(
        "ln -sfn {} {beside} && mv -T {beside} {}",
        word(target),
        word(&switch.link),
        beside = word(&beside)
    )])
    .collect()
}

/// The program does it without an agent or a quorum.
pub fn task(task: &Task) -> Vec<String> {
    vec![task.argv("lockkeeper".as_ref()).iter().map(|part| word(part)).collect::<Vec<_>>().join(" ")]
}
