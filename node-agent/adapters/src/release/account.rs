//! As whom the commands of a release run: never as root if another account decides what they do.

use crate::{
    exec::{
        Job,
        blocking::ask,
        launch::{account::owner_of, chooses_user},
    },
    files::trusted::{self, Account},
};
use lockkeeper_core::time::Millis;
use std::path::{Path, PathBuf};

/// The words of a command. An argument may be a script for a shell.
pub(super) fn words(command: &[String]) -> impl Iterator<Item = &str> {
    command.iter().flat_map(|argument| {
        argument.split(|c: char| c.is_whitespace() || "\"'=;&|<()".contains(c)).chain([argument.as_str()])
    })
}

/// Where a command starts, and where its script changes to.
fn directories(command: &[String], start: &Path) -> Vec<PathBuf> {
    let words: Vec<&str> = words(command).filter(|word| !word.is_empty()).collect();
    let entered = words.windows(2).filter(|pair| pair[0] == "cd").map(|pair| start.join(pair[1]));
    entered.chain([start.to_owned()]).collect()
}

/// An account that can change a program or script of the command.
pub(super) fn foreign_program(command: &[String], start: &Path) -> Option<Account> {
    let job = Job { dir: start.display().to_string(), ..Job::look(command.to_vec(), Millis(0)) };
    let [user, group] = owner_of(&job)?;
    user.parse().ok().zip(group.parse().ok())
}

/// An account that can change any file that a command names, which might be a link to a secret. For commands that only read.
pub(super) fn foreign_input(command: &[String], start: &Path) -> Option<Account> {
    if words(command).any(chooses_user) {
        return None;
    }
    let named = |directory: &PathBuf| words(command).find_map(|word| trusted::writer(&directory.join(word)));
    foreign_program(command, start).or_else(|| directories(command, start).iter().find_map(named))
}

/// What runs a command as this account, in this directory. It gets root's group only if that is its own. Blocks.
pub(super) fn prefix((user, group): Account, directory: &Path) -> Vec<String> {
    let account = ask(&["getent", "passwd", &user.to_string()]).unwrap_or_default();
    let (own_group, home) = (account.split(':').nth(3), account.split(':').nth(5));
    let group =
        if group == 0 && user != 0 { own_group.unwrap_or("65534").to_owned() } else { group.to_string() };
    vec![
        // Not by the command's own search path.
        ["/usr/bin/setpriv", "/bin/setpriv"]
            .into_iter()
            .find(|path| Path::new(path).exists())
            .unwrap_or("setpriv")
            .to_owned(),
        format!("--reuid={user}"),
        format!("--regid={group}"),
        if home.is_some() { "--init-groups" } else { "--clear-groups" }.to_owned(),
        "/usr/bin/env".to_owned(),
        format!("--chdir={}", directory.display()),
        format!("HOME={}", home.unwrap_or("/")),
    ]
}
