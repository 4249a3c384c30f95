//! Whether a command that declares no account may have root.

use super::{
    Command, Identity,
    account::uid_of,
    writers::{self, Writer},
};
use crate::{spawn::SEARCH_PATH, trusted};
use lockkeeper_core::command_line::{Host, Named, Usage, parts};
use std::{
    collections::BTreeSet,
    io::Read as _,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// How much of a script is read, in bytes.
const SCRIPT_MAX: u64 = 256 << 10;

impl Host for Command {
    fn is_account(&self, word: &str) -> bool {
        uid_of(word).is_ok()
    }

    fn script(&self, program: &str) -> Option<String> {
        let mut text = Vec::new();
        let file = trusted::open(&Path::new("/").join(&self.dir).join(program)).ok()?;
        file.take(SCRIPT_MAX).read_to_end(&mut text).ok()?;
        text.starts_with(b"#!").then(|| String::from_utf8_lossy(&text).into_owned())
    }
}

/// The part of a path before its first variable or wildcard.
fn fixed_part(word: &str) -> &str {
    match word.find(['$', '*', '?', '{']) {
        Some(open) => &word[..word[..open].rfind('/').map_or(0, |slash| slash + 1)],
        None => word,
    }
}

/// The paths that a command involves, also missing ones: they could be there by the time it runs.
fn involved(command: &Command, mut named: Named) -> BTreeSet<(Usage, PathBuf)> {
    let values = command.env.values().flat_map(|value| parts(value)).filter(|part| part.starts_with('/'));
    named.paths.extend(values.map(|part| (part.to_owned(), Usage::Data)));
    named.paths.insert(0, (".".to_owned(), Usage::Data));
    let search = command.env.get("PATH").map_or(SEARCH_PATH, String::as_str);
    let start = Path::new("/").join(&command.dir);
    // The command may change to any directory that it has named.
    let (mut all, mut directories) = (BTreeSet::new(), BTreeSet::from([start.clone()]));
    for (word, usage) in &named.paths {
        let word = if Path::new(word).exists() { word } else { fixed_part(word) };
        if word.is_empty() {
            continue;
        }
        let is_path = word.starts_with('/') || (word.contains('/') && !word.contains([' ', '=', ':']));
        let places = directories.iter().map(|directory| directory.join(word));
        let mut paths: Vec<PathBuf> =
            places.filter(|path| is_path || path.symlink_metadata().is_ok()).collect();
        if *usage <= Usage::Code && !word.contains('/') {
            paths.extend(
                search.split(':').map(|place| start.join(place).join(word)).find(|path| path.is_file()),
            );
        }
        if *usage != Usage::Parameter {
            directories
                .extend(paths.iter().filter(|path| path.is_dir()).flat_map(|path| path.canonicalize()));
        }
        all.extend(paths.into_iter().map(|path| match (usage, path.parent()) {
            // What it held does not matter, but a link could take its place.
            (Usage::Output, Some(directory)) => (*usage, directory.to_owned()),
            _ => (*usage, path),
        }));
    }
    let ours = std::env::current_exe().ok();
    all.retain(|(_, path)| {
        !path.starts_with("/proc") && !path.canonicalize().is_ok_and(|path| Some(path) == ours)
    });
    all
}

/// The account that the command gets instead of root, and why; none if it may have root. Blocks.
pub(super) fn instead_of_root(
    command: &Command,
    of_application: bool,
    service: Option<&Identity>,
) -> Option<Writer> {
    if !lockkeeper_platform::process::is_root() {
        return None;
    }
    let named = Named::by(&command.argv, command);
    // Such a command needs root, and its inputs are meant for the other account.
    let (has_inputs, mut other) = (of_application && !named.changes_account, None);
    for (usage, path) in involved(command, named) {
        let is_executable = path.metadata().is_ok_and(|found| found.is_file() && found.mode() & 0o111 != 0);
        let may_run = usage <= Usage::Code || (usage == Usage::Argument && is_executable);
        let is_input = has_inputs && !(usage == Usage::Parameter && path.is_dir());
        let suspect = service.filter(|service| is_input || (may_run && !writers::is_administrator(service)));
        if let Some(writer) = suspect.and_then(|service| writers::change_by(service, &path)) {
            return Some(writer);
        }
        // Other accounts count for code, and for all inputs while any of them may be the application's. A server's socket is neither.
        let is_socket = ["/run", "/var/run"].iter().any(|top| path.starts_with(top)) && !path.is_file();
        let counts = if service.is_some() { may_run && !path.is_dir() } else { may_run || is_input };
        if other.is_none() && (usage == Usage::Program || (counts && !is_socket)) {
            other = writers::of(&path).into_iter().find(|writer| !writers::is_administrator(&writer.account));
            if let Some((writer, service)) = other.as_mut().zip(service)
                && of_application
                && writers::has_access(service, if is_executable { "-x" } else { "-r" }, &path)
            {
                writer.account = service.clone();
            }
        }
    }
    other
}
