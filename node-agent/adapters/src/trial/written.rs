//! What commands have written into the layers of a sandbox. All of it blocks.

use crate::files::tree::walker;
use crate::{sandbox::LOWER, spawn::transcript::masked, trusted};
use lockkeeper_platform::fs::MetadataExt as _;
use std::{
    collections::BTreeMap,
    fs,
    io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom},
    path::{Path, PathBuf},
};

/// Logs that are shown, and bytes from the end of each.
const LOGS_MAX: usize = 20;
const LOG_MAX: u64 = 256 << 10;

/// Each file and directory: where the sandbox saw it, where it is, and what it is.
fn entries(layers: &Path) -> impl Iterator<Item = (PathBuf, PathBuf, fs::Metadata)> {
    all_entries(layers).filter(|(.., found)| found.is_file() || found.is_dir())
}

/// With links, and the marks of what was removed.
pub(super) fn all_entries(layers: &Path) -> impl Iterator<Item = (PathBuf, PathBuf, fs::Metadata)> {
    let layers = fs::read_dir(layers).into_iter().flatten().flatten().filter_map(|layer| {
        Some((fs::read_link(layer.path().join(LOWER)).ok()?, layer.path().join("upper")))
    });
    layers.flat_map(|(lower, upper)| {
        walker(&upper).min_depth(1).into_iter().flatten().filter_map(move |entry| {
            let found = entry.path().symlink_metadata().ok()?;
            Some((lower.join(entry.path().strip_prefix(&upper).ok()?), entry.into_path(), found))
        })
    })
}

/// What now belongs to root in a directory of another user, who may have to write it.
pub(super) fn owned_by_root(layers: &Path) -> Vec<PathBuf> {
    let owner = |path: &Path| path.metadata().ok().map(|found| found.uid());
    let new = entries(layers).filter(|(seen, kept, found)| {
        found.uid() == 0 && kept.parent().and_then(owner) != Some(0) && owner(seen) != Some(0)
    });
    // Python does without its cache.
    new.map(|(seen, ..)| seen).filter(|seen| !seen.iter().any(|part| part == "__pycache__")).collect()
}

/// The lengths of the logs in the layers, before a command.
pub(super) struct Logs {
    layers: PathBuf,
    lengths: BTreeMap<PathBuf, u64>,
}

fn logs(layers: &Path) -> impl Iterator<Item = (PathBuf, PathBuf, u64)> {
    let is_log =
        |path: &Path| path.extension().is_some_and(|end| end == "log" || end == "out" || end == "err");
    entries(layers)
        .filter(move |(seen, _, found)| found.is_file() && is_log(seen))
        .map(|(seen, kept, found)| (seen, kept, found.len()))
}

impl Logs {
    pub(super) fn of(layers: PathBuf) -> Self {
        let lengths = logs(&layers).map(|(seen, _, length)| (seen, length)).collect();
        Self { layers, lengths }
    }

    /// What was added since to all but the one that is `shown` already, with secrets masked.
    pub(super) fn added(&self, shown: &Path) -> String {
        let added =
            logs(&self.layers).filter(|(seen, ..)| seen != shown).filter_map(|(seen, kept, length)| {
                let earlier =
                    self.lengths.get(&seen).map(|earlier| if *earlier <= length { *earlier } else { 0 });
                let from = earlier.unwrap_or_else(|| common_lines(&seen, &kept).unwrap_or(0));
                let (mut file, mut text) = (trusted::open(&kept).ok()?, Vec::new());
                file.seek(SeekFrom::Start(from.max(length.saturating_sub(LOG_MAX))))
                    .and_then(|_| file.read_to_end(&mut text))
                    .ok()?;
                (!text.is_empty()).then(|| format!("\n-- {}\n{}", seen.display(), masked(&text)))
            });
        added.take(LOGS_MAX).collect()
    }
}

/// How many bytes two files begin with alike, in whole lines: the live application writes on to its own.
fn common_lines(live: &Path, copy: &Path) -> io::Result<u64> {
    let lines =
        |path| trusted::open(path).map(|file| BufReader::new(file).split(b'\n').map_while(Result::ok));
    Ok(lines(live)?
        .zip(lines(copy)?)
        .take_while(|(one, other)| one == other)
        .map(|(line, _)| line.len() as u64 + 1)
        .sum())
}

/// No migration is tried on Windows.
#[cfg(windows)]
pub(super) fn on_local_disks(_paths: &[String]) -> Vec<String> {
    Vec::new()
}

/// Those of these paths that no other host can see.
#[cfg(unix)]
pub(super) fn on_local_disks(paths: &[String]) -> Vec<String> {
    let table = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let mounts = Vec::from_iter(crate::mountinfo::parse(&table));
    let is_local = |path: &&String| {
        let above = mounts.iter().filter(|mount| std::path::Path::new(path).starts_with(&mount.mount_point));
        let nearest = above.max_by_key(|mount| mount.mount_point.as_os_str().len());
        nearest.is_some_and(|mount| lockkeeper_core::observe::DirectoryFacts::is_local(&mount.fs_type))
    };
    paths.iter().filter(is_local).cloned().collect()
}
