//! Secrets that must be told nowhere: they are watched for in every process's arguments while a rollout runs, and looked for
//! in every file of the bed afterwards. Knows where each may stand; links nothing of Lockkeeper.

use super::{Bed, postgres::COORDINATOR};
use anyhow::{Result, ensure};
use regex::bytes::Regex;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};

/// A grant's secret lives as long as its grant, an argument as long as its process: some hundred milliseconds at least.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Where secrets of grants are kept, below a host's own `/var/lib`.
const GRANTS: &str = "lib/lockkeeper/grants";

/// What was seen: each secret's text, how many command lines, and those that held one.
#[derive(Debug, Default)]
struct Seen {
    secrets: BTreeSet<String>,
    processes: usize,
    arguments: Vec<String>,
}

/// The watch during a rollout.
#[derive(Debug)]
pub struct Canaries {
    over: Arc<AtomicBool>,
    watch: JoinHandle<Seen>,
}

impl Canaries {
    /// Begins to watch the members' hosts and all processes there.
    pub fn watch(bed: &Bed) -> Self {
        let over = Arc::new(AtomicBool::new(false));
        let grants: Vec<PathBuf> = bed.members.iter().map(|m| m.host.directory().join(GRANTS)).collect();
        let hosts: BTreeSet<PathBuf> =
            bed.members.iter().filter_map(|m| network(&m.host.pid().to_string())).collect();
        let until = over.clone();
        let watch = std::thread::spawn(move || {
            let mut seen = Seen::default();
            seen.secrets.insert(COORDINATOR.1.to_owned());
            while !until.load(Ordering::Relaxed) {
                seen.secrets.extend(grants.iter().flat_map(|grants| grant_secrets(grants)));
                let lines: Vec<String> = command_lines(&hosts).collect();
                seen.processes += lines.len();
                let told =
                    lines.into_iter().filter(|line| seen.secrets.iter().any(|secret| line.contains(secret)));
                seen.arguments.extend(told);
                std::thread::sleep(LOOK_EVERY);
            }
            seen
        });
        Self { over, watch }
    }

    /// Ends the watch and searches every file of the bed. Answers how many secrets were looked for in how many files.
    pub fn verify(self, bed: &Bed) -> Result<(usize, usize)> {
        self.over.store(true, Ordering::Relaxed);
        let seen = self.watch.join().map_err(|_| anyhow::anyhow!("the watch ended early"))?;
        ensure!(seen.secrets.len() > 1, "no secret of a grant was seen: nothing was looked for");
        ensure!(seen.processes > 0, "no process of the members was seen");
        ensure!(seen.arguments.is_empty(), "secrets in arguments: {:?}", seen.arguments);
        let searches = seen.secrets.iter().map(|secret| Ok((secret, Regex::new(&regex::escape(secret))?)));
        let searches = searches.collect::<Result<Vec<_>>>()?;
        let mut files = 0;
        let mut told = BTreeMap::new();
        every_file(bed.path(), &mut |path| {
            let Ok(bytes) = fs::read(path) else { return };
            files += 1;
            let told_here =
                |(secret, search): &&(&String, Regex)| !may_hold(path, secret) && search.is_match(&bytes);
            let count = searches.iter().filter(told_here).count();
            if count > 0 {
                told.insert(path.to_path_buf(), count);
            }
        });
        ensure!(told.is_empty(), "secrets in files: {told:?}");
        Ok((seen.secrets.len(), files))
    }
}

/// Where a secret belongs: a grant's with its grant; the administrator's in the file that the cluster file names, and in the
/// log of the database in which the bed made the login.
fn may_hold(path: &Path, secret: &str) -> bool {
    let path = path.to_string_lossy();
    if secret == COORDINATOR.1 {
        path.ends_with("lockkeeper/secrets/pg") || path.contains("postgresql")
    } else {
        path.contains(GRANTS)
    }
}

/// The secrets below one host's directory of grants.
fn grant_secrets(grants: &Path) -> Vec<String> {
    let each = fs::read_dir(grants).into_iter().flatten().flatten();
    each.filter_map(|grant| fs::read_to_string(grant.path().join("secret")).ok())
        .filter(|s| !s.is_empty())
        .collect()
}

/// Which host a process is on. Another bed's people may write the same password where everybody sees it.
fn network(process: &str) -> Option<PathBuf> {
    fs::read_link(format!("/proc/{process}/ns/net")).ok()
}

/// Every process's arguments, as anybody on its host sees them.
fn command_lines(hosts: &BTreeSet<PathBuf>) -> impl Iterator<Item = String> {
    let each = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ours = each.filter(|process| {
        process.file_name().to_str().and_then(network).is_some_and(|network| hosts.contains(&network))
    });
    ours.filter_map(|process| fs::read(process.path().join("cmdline")).ok())
        .map(|line| String::from_utf8_lossy(&line).replace('\0', " "))
}

fn every_file(directory: &Path, look: &mut impl FnMut(&Path)) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => every_file(&entry.path(), look),
            Ok(kind) if kind.is_file() => look(&entry.path()),
            Ok(_) | Err(_) => {}
        }
    }
}
