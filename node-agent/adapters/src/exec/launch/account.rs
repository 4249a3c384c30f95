//! Accounts, and which of them a command has to run as because it can change what the command runs.

use super::{Command, Identity};
use crate::{
    exec::{Job, SEARCH_PATH},
    files::trusted,
    systemd::environment::Environment,
};
use lockkeeper_core::rollout::old_processes::is_interpreter;
use nix::unistd::{Gid, Group, Uid, User, getgrouplist};
use std::{
    ffi::CString,
    io,
    path::{Path, PathBuf},
};

/// The command that follows one of these is run.
const WRAPPERS: [&str; 13] =
    ["env", "timeout", "nice", "flock", "nohup", "setsid", "exec", "if", "then", "else", "do", "while", "!"];

/// Their members can become root anyway.
const ADMINISTRATORS: [&str; 2] = ["sudo", "wheel"];

const NOBODY: u32 = 65534;

/// A user as the system knows it.
pub(super) struct Account {
    pub identity: Identity,
    /// What systemd tells a service about it.
    pub variables: Environment,
}

fn unknown(what: &str, name: &str) -> io::Error {
    io::Error::other(format!("there is no {what} {name}"))
}

/// The number of a group, by its name or number.
pub(super) fn gid_of(group: &str) -> io::Result<u32> {
    match group.parse() {
        Ok(gid) => Ok(gid),
        Err(_) => Ok(Group::from_name(group)?.ok_or_else(|| unknown("group", group))?.gid.as_raw()),
    }
}

/// The number of a user, by its name or number.
pub(crate) fn uid_of(user: &str) -> io::Result<u32> {
    Account::of(user, "", &[]).map(|account| account.identity.uid)
}

impl Account {
    /// With its usual group unless another is named, the groups that list it, and `more`.
    pub(super) fn of(user: &str, group: &str, more: &[String]) -> io::Result<Self> {
        let number = user.parse().ok();
        let known = number.map_or_else(|| User::from_name(user), |uid| User::from_uid(Uid::from_raw(uid)))?;
        let uid =
            known.as_ref().map(|known| known.uid.as_raw()).or(number).ok_or_else(|| unknown("user", user))?;
        let gid = if group.is_empty() {
            known.as_ref().map_or(uid, |known| known.gid.as_raw())
        } else {
            gid_of(group)?
        };
        let (mut groups, mut variables) =
            (more.iter().map(|name| gid_of(name)).collect::<io::Result<Vec<_>>>()?, Environment::new());
        if let Some(known) = known {
            if gid != 0 {
                groups.extend(
                    getgrouplist(&CString::new(known.name.clone())?, Gid::from_raw(gid))?
                        .iter()
                        .map(|gid| gid.as_raw()),
                );
            }
            let [home, shell] = [known.dir, known.shell].map(|path| path.display().to_string());
            let has_home = home != "/" && known.name != "nobody";
            let has_shell = !["/nologin", "/false", "/true"].iter().any(|none| shell.ends_with(none));
            variables.extend(has_home.then(|| ("HOME".to_owned(), home)));
            variables.extend(has_shell.then(|| ("SHELL".to_owned(), shell)));
            variables.extend(["USER", "LOGNAME"].map(|name| (name.to_owned(), known.name.clone())));
        }
        groups.sort_unstable();
        groups.dedup();
        Ok(Self { identity: Identity { uid, gid, groups }, variables })
    }

    fn is_administrator(&self) -> bool {
        ADMINISTRATORS
            .iter()
            .filter_map(|name| gid_of(name).ok())
            .any(|gid| self.identity.groups.contains(&gid))
    }
}

fn name(word: &str) -> &str {
    word.rsplit('/').next().unwrap_or_default()
}

/// Where a word of a command stands.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    Program,
    Script,
    /// After `cd`.
    Directory,
}

/// The words that say what a command runs.
fn programs(argv: &[String]) -> Vec<(&str, Role)> {
    let (mut found, mut role) = (Vec::new(), Some(Role::Program));
    let mut next = |word, role: Role| {
        let is_module = role == Role::Script && word == "-m";
        found.extend(is_module.then_some((".", role)));
        let is_option = |word: &str| {
            word.starts_with('-')
                || (!word.starts_with('/') && word.contains('='))
                || word.trim_end_matches('s').parse::<f64>().is_ok()
        };
        if is_option(word) {
            return Some(role).filter(|_| !is_module);
        }
        found.push((word, role));
        match word {
            _ if is_interpreter(word) => Some(Role::Script),
            "." | "source" if role != Role::Directory => Some(Role::Script),
            "cd" => Some(Role::Directory),
            _ => WRAPPERS.contains(&name(word)).then_some(Role::Program),
        }
    };
    for (nth, argument) in argv.iter().enumerate() {
        let Some(now) = role else { break };
        let option = nth.checked_sub(1).and_then(|before| argv[before].strip_prefix('-'));
        if !option.is_some_and(|option| option.ends_with('c') && !option.starts_with('-')) {
            role = next(argument.as_str(), now);
            continue;
        }
        // A shell's script.
        for command in argument.split(|c| ";|&()`\n".contains(c)) {
            let mut words = command
                .split(|c: char| c.is_whitespace() || "\"'{".contains(c))
                .filter(|word| !word.is_empty());
            words.try_fold(Role::Program, |role, word| next(word, role));
        }
        break;
    }
    found
}

/// The programs and scripts that a command names, also missing ones: they could be there by the time it runs. What they run in
/// turn cannot be known.
fn code_of(command: &Command) -> Vec<PathBuf> {
    let programs = programs(&command.argv);
    if programs.iter().any(|(word, _)| super::chooses_user(word)) {
        return Vec::new();
    }
    let (mut code, mut dir) = (Vec::new(), Path::new("/").join(&command.dir));
    let search = command.env.get("PATH").map_or(SEARCH_PATH, String::as_str);
    for (word, role) in programs.into_iter().filter(|(word, _)| !word.contains(['$', '}', '<', '>'])) {
        match role {
            Role::Directory => dir = dir.join(word),
            Role::Program if !word.contains('/') => {
                let mut places = search.split(':').map(|place| dir.join(place).join(word));
                code.extend(places.find(|path| path.is_file()));
            }
            Role::Program | Role::Script => code.push(dir.join(word)),
        }
    }
    code
}

/// The unprivileged account that can change what a command of root would run: the numbers of user and group.
pub(crate) fn owner_of(job: &Job) -> Option<[String; 2]> {
    let (ours, command) = (std::env::current_exe().ok(), Command::of(job));
    let code = code_of(&command).into_iter().filter(|path| path.canonicalize().ok() != ours);
    code.filter_map(|path| trusted::writer(&path)).find_map(|(uid, gid)| {
        let account = Account::of(&uid.to_string(), "", &[]).ok();
        // Where only a group may write, the user is nobody.
        let usual = account.as_ref().map(|account| account.identity.gid).filter(|_| uid != NOBODY);
        let gid = usual.or(Some(gid)).filter(|gid| *gid != 0).unwrap_or(NOBODY);
        (!account.is_some_and(|account| account.is_administrator()))
            .then(|| [uid, gid].map(|id| id.to_string()))
    })
}

/// The job as that account, if there is one. For a job whose environment is the cluster file's.
pub(crate) fn as_owner(job: Job) -> Job {
    let Some([uid, gid]) = owner_of(&job) else { return job };
    let (groups, variables) = Account::of(&uid, &gid, &[])
        .map(|account| (account.identity.groups, account.variables))
        .unwrap_or_default();
    let groups: Vec<String> = groups.iter().map(u32::to_string).chain([gid.clone()]).collect();
    let setpriv = [
        "/usr/bin/setpriv".to_owned(),
        format!("--reuid={uid}"),
        format!("--regid={gid}"),
        format!("--groups={}", groups.join(",")),
    ];
    let Command { argv, env, .. } = Command::of(&job);
    Job {
        argv: [setpriv.into(), argv].concat(),
        env: variables.into_iter().chain(env).collect(),
        shell: false,
        ..job
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_told_from_a_file_that_is_only_named() {
        let root = tempfile::tempdir().unwrap();
        let tool = root.path().join("tool");
        std::fs::write(&tool, "").unwrap();
        lockkeeper_platform::fs::set_mode(&tool, 0o755).unwrap();
        for (line, runs) in [
            ("TOOL migrate", true),
            ("./tool", true),
            ("python3 -u tool", true),
            ("python3 -m shop", true),
            ("env A=b timeout 5 TOOL", true),
            ("sh -c 'cd /; A=b exec \"TOOL\" >log'", true),
            ("sh -c 'if true; then . TOOL; fi'", true),
            ("TOOL-missing", true),
            ("bash -ec 'cd /; cd TOOL/.. && ./tool'", true),
            ("timeout 5s cp TOOL /backup", false),
            ("sh -c 'cd / && ls' sh TOOL", false),
            ("cp TOOL /backup", false),
            ("sh -c 'test -x TOOL && cp TOOL /backup'", false),
            ("runuser -u shop TOOL", false),
            ("sh -c 'sudo -u shop TOOL'", false),
        ] {
            let argv = shlex::split(&line.replace("TOOL", tool.to_str().unwrap())).unwrap();
            let code =
                code_of(&Command { argv, dir: root.path().display().to_string(), ..Command::default() });
            assert_eq!(code.iter().any(|path| path.starts_with(root.path())), runs, "{line}");
        }
    }
}
