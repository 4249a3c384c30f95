//! Scanning what a log gained since a mark: whole, also when it was rotated or truncated meanwhile.
//!
//! The mark is the file (device and inode) and its length. If the name leads to another file now, the marked one is looked
//! for beside it, also compressed, and read to its end first. Lines that cannot be found any more cannot be proven harmless, so then the
//! probe does not pass.

use super::ProbeResult;
use crate::files::tree::walker;
use crate::{code::HostCode, files::wildcard, trusted};
use flate2::read::MultiGzDecoder;
use lockkeeper_core::{ids::Digest, output::quoted};
use lockkeeper_platform::fs::file_id;
use regex::Regex;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
};

/// The most that is read of one log since its mark, in bytes. More than that in one start is itself a finding.
const SCAN_MAX: u64 = 64 * 1024 * 1024;

/// A longer log is not looked for among compressed ones: each look would take seconds.
const COMPRESSED_MAX: u64 = 4 * SCAN_MAX;

/// So many of the newest compressed files are tried. An application may roll several logs over at one start.
const COMPRESSED_TRIED: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mark {
    Absent,
    /// This file, this long.
    At {
        device: u64,
        inode: u64,
        /// Its length in bytes.
        length: u64,
        /// Digest of its last bytes before that, so that a file that was truncated and has grown again is not taken
        /// for one that only grew.
        before: Digest,
    },
    /// The files that a path with wildcards matched.
    Each(BTreeMap<PathBuf, Mark>),
}

/// How many bytes before the mark are remembered: some lines of a log with times in them.
const BEFORE: u64 = 512;

impl Mark {
    pub fn of(path: &Path) -> io::Result<Self> {
        if wildcard::is_pattern(path) && !path.exists() {
            let marks = wildcard::files(path)?.into_iter().map(|file| Ok((file.clone(), Self::of(&file)?)));
            return marks.collect::<io::Result<_>>().map(Mark::Each);
        }
        match fs::metadata(path) {
            Ok(meta) => {
                let (length, (device, inode)) = (meta.len(), file_id(path)?);
                Ok(Mark::At { device, inode, length, before: before(path, length)? })
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Mark::Absent),
            Err(e) => Err(e),
        }
    }
}

fn before(path: &Path, length: u64) -> io::Result<Digest> {
    let mut file = trusted::open(path)?;
    file.seek(SeekFrom::Start(length.saturating_sub(BEFORE)))?;
    let mut bytes = Vec::new();
    file.take(length.min(BEFORE)).read_to_end(&mut bytes)?;
    Ok(Digest::of(&bytes))
}

/// What a log is held to, as regular expressions.
#[derive(Debug, Clone, Copy)]
pub struct Lines<'a> {
    /// Each must match some line.
    pub must: &'a [String],
    /// None may match any line,
    pub must_not: &'a [String],
    /// but for lines that one of these matches.
    pub harmless: &'a [String],
}

/// Scans once. No mark, no proof: then it is not known what is new.
pub fn look(file: &str, mark: Option<&Mark>, lines: &Lines<'_>) -> ProbeResult {
    let compile = |texts: &[String]| -> Result<Vec<Regex>, regex::Error> {
        texts.iter().map(|t| Regex::new(t)).collect()
    };
    let compiled =
        compile(lines.must).and_then(|must| Ok((must, compile(lines.must_not)?, compile(lines.harmless)?)));
    let (must, must_not, harmless) = match compiled {
        Ok(compiled) => compiled,
        Err(error) => {
            return ProbeResult::Never(HostCode::ProbeInvalid.failure(format!("log {file}: {error}")));
        }
    };
    let Some(mark) = mark else {
        return ProbeResult::Missed(format!("{file}: its position was not recorded when the attempt began"));
    };
    let logs = match gained_by_file(Path::new(file), mark) {
        Ok(logs) => logs,
        Err(error) => return ProbeResult::Missed(format!("{file}: {error}")),
    };
    // A forbidden line is reported with its own file; a wanted one may be in any.
    for (log, text) in logs.iter().filter(|(log, _)| log != Path::new(file)) {
        if let never @ ProbeResult::Never(_) =
            check_log(&log.to_string_lossy(), text, &[], (&must_not, &harmless))
        {
            return never;
        }
    }
    let lines: Vec<&str> = logs.iter().flat_map(|(_, text)| text.lines()).collect();
    check_log(file, &lines.join("\n"), &must, (&must_not, &harmless))
}

/// What each file that `path` names has gained.
fn gained_by_file(path: &Path, mark: &Mark) -> io::Result<Vec<(PathBuf, String)>> {
    let Mark::Each(marks) = mark else { return Ok(vec![(path.to_owned(), gained(path, mark)?)]) };
    let files = wildcard::files(path)?;
    if files.is_empty() {
        return Err(io::Error::other("no file matches"));
    }
    let read = |file: PathBuf| {
        // Rotation may have given a marked file another name that matches too.
        let id = file_id(&file)?;
        let is_same =
            |mark: &&Mark| matches!(mark, Mark::At { device, inode, .. } if (*device, *inode) == id);
        let mark = marks.values().find(is_same).or(marks.get(&file)).unwrap_or(&Mark::Absent);
        gained(&file, mark).map(|text| (file, text))
    };
    files.into_iter().map(read).collect()
}

fn check_log(
    file: &str,
    text: &str,
    must: &[Regex],
    (must_not, harmless): (&[Regex], &[Regex]),
) -> ProbeResult {
    let harms = |line: &&str| !harmless.iter().any(|pattern| pattern.is_match(line));
    for pattern in must_not {
        if let Some(line) = text.lines().filter(harms).find(|l| pattern.is_match(l)) {
            let line = quoted(&String::from_iter(line.chars().take(300)));
            let text = format!(
                "{file}: found {line:?}, which matches the forbidden pattern {pattern}; if that does no \
                 harm, list it as harmless and amend the plan"
            );
            return ProbeResult::Never(HostCode::LogForbidden.failure(text));
        }
    }
    if let Some(pattern) = must.iter().find(|p| !text.lines().any(|l| p.is_match(l))) {
        return ProbeResult::Missed(format!(
            "{file}: no line matches {pattern} in {} new lines",
            text.lines().count()
        ));
    }
    ProbeResult::Passed(format!(
        "{file}: {} new lines, {} of {} wanted patterns found, none of {} forbidden",
        text.lines().count(),
        must.len(),
        must.len(),
        must_not.len()
    ))
}

/// Everything written since the mark.
fn gained(path: &Path, mark: &Mark) -> io::Result<String> {
    let mut bytes = Vec::new();
    match mark {
        Mark::Absent | Mark::Each(_) => read_from(path, 0, &mut bytes)?,
        Mark::At { device, inode, length, before: was } => {
            let now = fs::metadata(path)?;
            let same = file_id(path)? == (*device, *inode);
            match (same, now.len() >= *length && before(path, *length)? == *was) {
                (true, true) => read_from(path, *length, &mut bytes)?,
                (same, _) => {
                    // The number of a file that was removed is given again.
                    let is_it = |file: &PathBuf| before(file, *length).is_ok_and(|found| found == *was);
                    let rotated = beside(path, *device, *inode).filter(is_it);
                    match (rotated, same) {
                        (Some(rotated), _) => read_from(&rotated, *length, &mut bytes)?,
                        (None, _) if let Some(rest) = compressed(path, *length, was) => {
                            read_rest(rest, &mut bytes)?
                        }
                        // Truncated: all that is there is new. What was written between mark and truncation is lost, but a log
                        // is truncated when it was copied away, and the copy is not known here.
                        (None, true) => return read_from(path, 0, &mut bytes).map(|()| text(&bytes)),
                        (None, false) => {
                            return Err(io::Error::other(
                                "it was rotated, and the old file is no longer in its directory",
                            ));
                        }
                    }
                    bytes.push(b'\n');
                    read_from(path, 0, &mut bytes)?;
                }
            }
        }
    }
    Ok(text(&bytes))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn read_from(path: &Path, from: u64, into: &mut Vec<u8>) -> io::Result<()> {
    let mut file = trusted::open(path)?;
    file.seek(SeekFrom::Start(from))?;
    read_rest(file, into)
}

fn read_rest(file: impl Read, into: &mut Vec<u8>) -> io::Result<()> {
    let read = file.take(SCAN_MAX + 1).read_to_end(into)?;
    if u64::try_from(read).unwrap_or(u64::MAX) > SCAN_MAX {
        return Err(io::Error::other(format!("more than {SCAN_MAX} bytes are new, too many to scan")));
    }
    Ok(())
}

fn directory(path: &Path) -> &Path {
    path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// The marked log from its mark on, if it was compressed since: Log4j and Logback do that at a start, also into a directory for the
/// month. It is known by the bytes before the mark, so one that was empty cannot be known.
fn compressed(path: &Path, length: u64, before: &Digest) -> Option<impl Read + use<>> {
    if !(1..=COMPRESSED_MAX).contains(&length) {
        return None;
    }
    let all = walker(directory(path)).max_depth(2).into_iter().flatten();
    let all = all
        .filter(|entry| entry.file_type().is_file() && entry.path().extension().is_some_and(|e| e == "gz"));
    let mut all: Vec<_> =
        all.filter_map(|entry| Some((entry.metadata().ok()?.modified().ok()?, entry.into_path()))).collect();
    all.sort();
    all.iter().rev().take(COMPRESSED_TRIED).find_map(|(_, file)| {
        let mut log = MultiGzDecoder::new(trusted::open(file).ok()?);
        io::copy(&mut log.by_ref().take(length.saturating_sub(BEFORE)), &mut io::sink()).ok()?;
        let mut last = Vec::new();
        log.by_ref().take(length.min(BEFORE)).read_to_end(&mut last).ok()?;
        (Digest::of(&last) == *before).then_some(log)
    })
}

fn beside(path: &Path, device: u64, inode: u64) -> Option<PathBuf> {
    fs::read_dir(directory(path))
        .ok()?
        .flatten()
        .find(|e| {
            e.metadata().is_ok_and(|m| m.is_file())
                && file_id(&e.path()).is_ok_and(|id| id == (device, inode))
        })
        .map(|e| e.path())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn append(path: &Path, text: &str) {
        let mut file = fs::OpenOptions::new().create(true).append(true).open(path).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    fn scan(path: &Path, mark: &Mark) -> ProbeResult {
        let (must, must_not) = (["started in \\d+ s".to_owned()], ["ERROR".to_owned()]);
        let lines =
            Lines { must: &must, must_not: &must_not, harmless: &["ERROR: no mail server$".to_owned()] };
        look(path.to_str().unwrap(), Some(mark), &lines)
    }

    fn passed(sight: &ProbeResult) -> bool {
        matches!(sight, ProbeResult::Passed(_))
    }

    #[test]
    fn a_pattern_watches_every_matching_log() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        let pattern = at("**/app*.log");
        let none = Lines { must: &[], must_not: &[], harmless: &[] };
        assert!(!passed(&look(pattern.to_str().unwrap(), Mark::of(&pattern).ok().as_ref(), &none)));
        append(&at("app.log"), "started in 1 s\nERROR of last week\n");
        let mark = Mark::of(&pattern).unwrap();
        assert!(!passed(&scan(&pattern, &mark)));
        fs::rename(at("app.log"), at("app-1.log")).unwrap();
        append(&at("app.log"), "started in 2 s\n");
        assert!(passed(&scan(&pattern, &mark)), "old lines stay old after a rotation");
        fs::create_dir(at("auth")).unwrap();
        append(&at("auth/app.log"), "ERROR now\n");
        assert!(
            matches!(scan(&pattern, &mark), ProbeResult::Never(failure) if failure.text.contains("auth/app.log"))
        );
    }

    #[test]
    fn only_what_is_new_counts() {
        let root = tempfile::tempdir().unwrap();
        let log = root.path().join("app.log");
        append(&log, "started in 1 s\nERROR of last week\n");
        let mark = Mark::of(&log).unwrap();
        assert!(!passed(&scan(&log, &mark)), "the old start proves nothing");
        append(&log, "started in 2 s\n");
        assert!(passed(&scan(&log, &mark)));
        append(&log, "ERROR now");
        assert!(!passed(&scan(&log, &mark)), "an unfinished line counts too");
    }

    #[test]
    fn a_harmless_line_is_no_error_and_hides_none() {
        let root = tempfile::tempdir().unwrap();
        let log = root.path().join("app.log");
        let mark = Mark::of(&log).unwrap();
        append(&log, "ERROR: no mail server\nstarted in 1 s\n");
        assert!(passed(&scan(&log, &mark)));
        append(&log, "ERROR: no mail server, and no disk\n");
        let ProbeResult::Never(why) = scan(&log, &mark) else { panic!("the error went by unseen") };
        assert!(why.text.contains("and no disk") && why.text.contains("list it as harmless"), "{why}");
    }

    #[test]
    fn a_rotated_log_is_followed_and_a_vanished_one_proves_nothing() {
        let root = tempfile::tempdir().unwrap();
        let log = root.path().join("app.log");
        append(&log, "old\n");
        let mark = Mark::of(&log).unwrap();
        append(&log, "ERROR before the rotation\n");
        fs::rename(&log, root.path().join("app.log.1")).unwrap();
        append(&log, "started in 3 s\n");
        let ProbeResult::Never(why) = scan(&log, &mark) else { panic!("the error went by unseen") };
        assert!(why.text.contains("before the rotation"), "{why}");
        fs::remove_file(root.path().join("app.log.1")).unwrap();
        assert!(!passed(&scan(&log, &mark)));
    }

    #[test]
    fn a_log_that_the_start_compresses_is_followed() {
        for (between, is_good) in [("", true), ("ERROR before the rotation\n", false)] {
            let root = tempfile::tempdir().unwrap();
            let (log, month) = (root.path().join("app.log"), root.path().join("2026-12"));
            fs::create_dir(&month).unwrap();
            let gzip = |name: &str| {
                fs::rename(&log, month.join(name)).unwrap();
                append(&log, "");
                assert!(std::process::Command::new("gzip").arg(month.join(name)).status().unwrap().success());
            };
            append(&log, &"ERROR of last week\n".repeat(200));
            gzip("app-2.log");
            append(&log, &format!("started in 1 s\n{}", "ERROR of yesterday\n".repeat(100)));
            let mark = Mark::of(&log).unwrap();
            append(&log, between);
            gzip("app-1.log");
            assert!(!passed(&scan(&log, &mark)), "the old start proves nothing");
            append(&log, "started in 2 s\n");
            assert_eq!(passed(&scan(&log, &mark)), is_good);
            fs::remove_file(month.join("app-1.log.gz")).unwrap();
            assert!(!passed(&scan(&log, &mark)), "another compressed log is not this one");
        }
    }

    #[test]
    fn a_truncated_log_a_new_log_and_no_log() {
        let root = tempfile::tempdir().unwrap();
        let log = root.path().join("app.log");
        let absent = Mark::of(&log).unwrap();
        assert!(!passed(&scan(&log, &absent)), "no log is no proof");
        append(&log, "a rather long first line\nstarted in 4 s\n");
        assert!(passed(&scan(&log, &absent)));
        let mark = Mark::of(&log).unwrap();
        fs::write(&log, "started in 5 s\n").unwrap();
        assert!(passed(&scan(&log, &mark)));
        // Truncated, and longer again than it was: nothing of the new content goes by unseen.
        fs::write(
            &log,
            "ERROR at the very beginning\nand then many lines that make it long again\nstarted in 6 s\n",
        )
        .unwrap();
        let ProbeResult::Never(why) = scan(&log, &mark) else { panic!("the error went by unseen") };
        assert!(why.text.contains("very beginning"), "{why}");
        let nothing = Lines { must: &[], must_not: &[], harmless: &[] };
        for wrong in [
            Lines { must: &["(".into()], ..nothing },
            Lines { must_not: &["(".into()], ..nothing },
            Lines { harmless: &["(".into()], ..nothing },
        ] {
            assert!(matches!(look("x", Some(&mark), &wrong), ProbeResult::Never(_)));
        }
        assert!(matches!(look(log.to_str().unwrap(), None, &nothing), ProbeResult::Missed(_)));
    }
}
