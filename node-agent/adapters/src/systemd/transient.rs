//! The transient unit in which systemd runs a command with a service's settings. It has none of the service's dependencies and
//! restrictions, so it starts nothing else, and may write where the account may.

use super::{
    environment::{self, Environment},
    service::{Exec, Service, Source},
};
use crate::spawn::{
    blocking::{ASK_WITHIN, answer, unit_mark, wait_for},
    direct,
    transient::PREFIX,
};
use std::{io, path::Path};

/// The first systemd that appends a transient unit's output to a file.
pub(crate) const SINCE: u32 = 240;

/// The first that takes a `+` before a transient unit's command.
const FLAGS_SINCE: u32 = 243;

/// An `ExecStartPre=` may wait for the database, from which it is locked out. This is systemd's usual limit of a start.
pub(crate) const PREPARE_WITHIN: std::time::Duration = std::time::Duration::from_secs(90);

/// They are given as `systemctl show` prints them.
const COPIED: [&str; 10] = [
    "User",
    "Group",
    "SupplementaryGroups",
    "DynamicUser",
    "UMask",
    "PassEnvironment",
    "UnsetEnvironment",
    "ReadWritePaths",
    "BindPaths",
    "BindReadOnlyPaths",
];

fn ask(argv: &[&str]) -> io::Result<String> {
    let argv: Vec<String> = argv.iter().map(|word| (*word).to_owned()).collect();
    answer(&argv, &wait_for(direct::tool(&argv, &unit_mark(), "", ASK_WITHIN))?)
}

/// How a unit's command has failed.
pub(crate) enum Failed {
    Status(u8),
    Signal(u8),
    /// It never began, or somebody stopped the unit.
    Unfinished,
}

/// Reads that, and removes the unit. Blocks.
pub(crate) fn collect(name: &str) -> io::Result<Failed> {
    let shown = ask(&["systemctl", "show", "--property=ExecMainCode,ExecMainStatus", name]);
    for verb in ["stop", "reset-failed"] {
        let _may_be_gone = ask(&["systemctl", verb, name]);
    }
    let shown = shown?;
    let number = |key: &str| shown.lines().find_map(|line| line.strip_prefix(key)?.parse::<u8>().ok());
    // The codes are those of waitid.
    Ok(match (number("ExecMainCode="), number("ExecMainStatus=")) {
        (Some(1), Some(status @ 1..)) => Failed::Status(status),
        (Some(2 | 3), Some(signal)) => Failed::Signal(signal),
        _ => Failed::Unfinished,
    })
}

/// Removes the failed units that nobody has collected. Blocks.
pub(crate) fn collect_all() {
    let _none_may_have_failed = ask(&["systemctl", "reset-failed", &format!("{PREFIX}*")]);
}

fn quoted(word: &str) -> String {
    format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\""))
}

pub(crate) struct Transient<'a> {
    pub name: &'a str,
    pub service: &'a Service,
    /// Runs first, and may fail.
    pub prepare: &'a [Exec],
    /// They hold for the command whatever the service's files say, and may be secret.
    pub variables: Environment,
    /// Files, each with the one that the command sees in its place.
    pub replaced: &'a [(String, String)],
    /// A directory that only root reads.
    pub private: &'a str,
}

impl Transient<'_> {
    /// The arguments of `systemd-run` up to the command, and the files to write first. Secrets stand only in the files.
    pub(crate) fn arguments(&self) -> (Vec<String>, Vec<(String, Vec<u8>)>) {
        let (shown, mut files) = (&self.service.shown, Vec::new());
        let mut private = |content: Vec<u8>| {
            let path = format!("{}/setting-{}", self.private, files.len());
            files.push((path.clone(), content));
            path
        };
        let mut set: Vec<String> = Vec::new();
        let is_set = |name: &&str| !shown.text(name).is_empty();
        set.extend(COPIED.into_iter().filter(is_set).map(|name| format!("{name}={}", shown.text(name))));
        set.extend(
            shown.list("ImportCredential").iter().map(|pattern| format!("ImportCredential={pattern}")),
        );
        set.push(format!("LimitNOFILE={}:{}", shown.text("LimitNOFILESoft"), shown.text("LimitNOFILE")));
        set.extend(
            is_set(&"WorkingDirectory")
                .then(|| format!("WorkingDirectory={}", self.service.working_directory())),
        );

        set.push(format!(
            "EnvironmentFile={}",
            private(environment::file(&self.service.own_variables()).into())
        ));
        for (file, is_optional) in self.service.environment_files() {
            set.push(format!("EnvironmentFile={}{file}", if is_optional { "-" } else { "" }));
        }
        set.push(format!("EnvironmentFile={}", private(environment::file(&self.variables).into())));

        // systemd would give them, with all that they hold, to the other user.
        for directory in self.service.directories().iter().filter(|_| !self.service.is_borrowed) {
            let kind = directory.kind;
            set.push(format!("{kind}Directory={}", quoted(&directory.name)));
            set.push(format!("{kind}DirectoryMode={:04o}", directory.mode));
            // One that has outlasted the service's stop belongs to another unit too.
            let stays = self.service.may_run
                || shown.text("RuntimeDirectoryPreserve") == "yes"
                || Path::new(&directory.path()).exists();
            set.extend((kind == "Runtime" && stays).then(|| "RuntimeDirectoryPreserve=yes".to_owned()));
        }

        for credential in &self.service.credentials {
            let file = match &credential.source {
                Source::File(file) => self
                    .replaced
                    .iter()
                    .find(|(original, _)| original == file)
                    .map_or(file, |(_, copy)| copy)
                    .clone(),
                Source::Bytes(bytes) => private(bytes.clone()),
            };
            let kind = if credential.is_encrypted { "Encrypted" } else { "" };
            set.push(format!("LoadCredential{kind}={}:{file}", credential.name));
        }
        // `%d` in the service's settings means its own directory.
        let own = format!("/run/credentials/{}", self.name);
        set.extend(
            self.service
                .credentials_directory()
                .map(|at| format!("BindReadOnlyPaths=-{own}:{}", quoted(&at))),
        );
        set.extend(self.replaced.iter().map(|(file, copy)| format!("BindPaths={copy}:{}", quoted(file))));

        for exec in self.prepare {
            let flags = [(exec.as_root, "+"), (!exec.expands, ":")].into_iter();
            let flags = flags.filter(|(is_set, _)| *is_set && self.service.version >= FLAGS_SINCE);
            let words: Vec<String> = exec.argv.iter().map(|word| quoted(word).replace('\n', "\\n")).collect();
            let flags: String = flags.map(|(_, flag)| flag).collect();
            // systemd kills what is left of it before it runs the next command.
            let limit = format!("/usr/bin/timeout --kill-after=5 {}", PREPARE_WITHIN.as_secs());
            set.push(format!("ExecStartPre=-{flags}{limit} {}", words.join(" ")));
        }

        let options = [
            "--quiet".to_owned(),
            "--service-type=oneshot".to_owned(),
            format!("--unit={}", self.name),
            format!("--description=Lockkeeper: a command of {}", self.service.name()),
        ];
        (
            options.into_iter().chain(set.iter().map(|setting| format!("--property={setting}"))).collect(),
            files,
        )
    }
}
