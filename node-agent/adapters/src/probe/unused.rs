//! Whether processes use a directory: have something in it open or mapped, run from there or work there.
//!
//! What cannot be looked at proves nothing. Knows nothing of other hosts: on storage that members share each of them looks for
//! itself. A link in the directory that leads out of it is not followed.

use super::{
    ProbeResult,
    mounts::{Mounts, Place},
};
use crate::spawn::proc;
use std::{
    collections::{BTreeMap, btree_map::Entry},
    ffi::OsStr,
    fmt, fs, io,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

/// So many are named; the others are counted. Whoever ends the first ones looks again anyway.
const NAMED: usize = 3;

/// Looks once, on a thread that may wait: there may be thousands of processes.
pub(super) async fn look(directory: &str) -> ProbeResult {
    let path = PathBuf::from(directory);
    match tokio::task::spawn_blocking(move || suspects(&path)).await {
        Ok(Ok(suspects)) => check_suspects(directory, &suspects),
        // Also if it is not there: then another one was meant.
        Ok(Err(error)) => ProbeResult::Missed(format!("{directory}: {error}")),
        Err(error) => ProbeResult::Missed(format!("{directory}: the check was interrupted: {error}")),
    }
}

/// Why a directory of this host is in use: something is mounted in it, or a process is seen to use it. Who may not be
/// looked at does not count.
pub(crate) fn user(directory: &Path) -> io::Result<Option<String>> {
    let directory = fs::canonicalize(directory)?;
    if let Some(point) = Mounts::of(Path::new("/proc/self"))?.below(&directory) {
        return Ok(Some(format!("{} is mounted", point.display())));
    }
    still(|| {
        let suspects = suspects(&directory)?;
        Ok(suspects.iter().find(|suspect| suspect.uses.is_some()).map(ToString::to_string))
    })
}

/// Who is seen at a second look too: until its own program begins, a child of this process has open what this process had.
fn still(mut look: impl FnMut() -> io::Result<Option<String>>) -> io::Result<Option<String>> {
    if look()?.is_none() { Ok(None) } else { look() }
}

/// A process that uses the directory, or may do so.
struct Suspect {
    pid: u32,
    program: String,
    /// The first thing it was found to use; none: this agent may not look at it.
    uses: Option<PathBuf>,
}

impl Suspect {
    fn new(pid: u32, uses: Option<PathBuf>) -> Self {
        // Its name alone: arguments may hold secrets.
        let program = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
        Self { pid, program: program.trim().to_owned(), uses }
    }
}

impl fmt::Display for Suspect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (pid {}) ", self.program, self.pid)?;
        match &self.uses {
            Some(what) => write!(f, "uses {}", what.display()),
            None => f.write_str("cannot be inspected"),
        }
    }
}

/// Looks at all processes but this one.
fn suspects(directory: &Path) -> io::Result<Vec<Suspect>> {
    let mut names = Names::of(crate::files::squashed::reach(directory, || fs::canonicalize(directory))?)?;
    let mut suspects = Vec::new();
    // A `/proc` that hides the processes of others hides the first one too.
    if !Path::new("/proc/1").exists() {
        suspects.push(Suspect::new(1, None));
    }
    for process in proc::all()?.into_iter().filter(|process| process.pid != std::process::id()) {
        match used(&PathBuf::from(format!("/proc/{}", process.pid)), &mut names) {
            Ok(None) => {}
            Ok(uses) => suspects.push(Suspect::new(process.pid, uses)),
            // It ended while it was looked at.
            Err(_gone) if proc::process(process.pid).is_none() => {}
            Err(_closed) => suspects.push(Suspect::new(process.pid, None)),
        }
    }
    // An agent without rights may look at few, and those it found shall be named.
    suspects.sort_by_key(|suspect| suspect.uses.is_none());
    Ok(suspects)
}

fn check_suspects(directory: &str, suspects: &[Suspect]) -> ProbeResult {
    if suspects.is_empty() {
        return ProbeResult::Passed(format!("{directory}: no process of this host uses it"));
    }
    let mut told: Vec<String> = suspects.iter().take(NAMED).map(ToString::to_string).collect();
    if suspects.len() > NAMED {
        told.push(format!("and {} more", suspects.len() - NAMED));
    }
    ProbeResult::Missed(format!("{directory}: {}", told.join(", ")))
}

/// The directory's names, by mount namespace.
struct Names {
    directory: PathBuf,
    place: Option<Place>,
    known: BTreeMap<PathBuf, Vec<PathBuf>>,
}

impl Names {
    fn of(directory: PathBuf) -> io::Result<Self> {
        let me = Path::new("/proc/self");
        let place = Mounts::of(me)?.place(&directory);
        let mut names = Self { directory, place, known: BTreeMap::new() };
        // First, so that whoever else sees these mounts has the names that this process reads in `/proc`.
        names.seen_by(me)?;
        Ok(names)
    }

    fn seen_by(&mut self, process: &Path) -> io::Result<&[PathBuf]> {
        match self.known.entry(fs::read_link(process.join("ns/mnt"))?) {
            Entry::Occupied(known) => Ok(known.into_mut().as_slice()),
            Entry::Vacant(new) => {
                let names = match &self.place {
                    Some(place) => Mounts::of(process)?.names(place),
                    None => vec![self.directory.clone()],
                };
                Ok(new.insert(names).as_slice())
            }
        }
    }
}

/// The first thing below one of these names that a process uses.
fn used(process: &Path, names: &mut Names) -> io::Result<Option<PathBuf>> {
    let names = names.seen_by(process)?;
    let mut links = Vec::from(["cwd", "root", "exe"].map(|link| process.join(link)));
    for entry in fs::read_dir(process.join("fd"))? {
        links.push(entry?.path());
    }
    for link in links {
        match fs::read_link(link) {
            Ok(path) if is_below(&path, names) => return Ok(Some(path)),
            Ok(_elsewhere) => {}
            // Closed meanwhile, or a thread of the kernel, which runs no file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    let maps = fs::read(process.join("maps"))?;
    Ok(maps.split(|byte| *byte == b'\n').filter_map(mapped).find(|path| is_below(path, names)))
}

/// The file of a line `FROM-TO RIGHTS OFFSET DEVICE INODE    PATH`.
fn mapped(line: &[u8]) -> Option<PathBuf> {
    let path = line.splitn(6, |byte| *byte == b' ').nth(5)?.trim_ascii_start();
    path.starts_with(b"/").then(|| PathBuf::from(OsStr::from_bytes(path)))
}

/// What is deleted counts: a process that has it still is left over all the same. The kernel marks its path.
fn is_below(path: &Path, names: &[PathBuf]) -> bool {
    let bytes = path.as_os_str().as_bytes();
    let path = Path::new(OsStr::from_bytes(bytes.strip_suffix(b" (deleted)").unwrap_or(bytes)));
    names.iter().any(|name| path.starts_with(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_are_named_and_who_may_not_be_looked_at_is_no_proof() {
        let java = |pid, uses: &str| Suspect {
            pid,
            program: "java".into(),
            uses: (!uses.is_empty()).then(|| uses.into()),
        };
        let told = |suspects: &[Suspect]| match check_suspects("/srv", suspects) {
            ProbeResult::Missed(why) => why,
            other @ (ProbeResult::Passed(_) | ProbeResult::Never(_)) => panic!("not missed: {other:?}"),
        };
        assert!(matches!(check_suspects("/srv", &[]), ProbeResult::Passed(_)));
        assert_eq!(told(&[java(7, "")]), "/srv: java (pid 7) cannot be inspected");
        let five = [java(1, "/srv/a"), java(2, "/srv/b"), java(3, "/srv"), java(4, "/srv"), java(5, "")];
        let few = "java (pid 1) uses /srv/a, java (pid 2) uses /srv/b, java (pid 3) uses /srv";
        assert_eq!(told(&five), format!("/srv: {few}, and 2 more"));
    }

    #[test]
    fn who_has_let_go_at_the_second_look_is_no_user() {
        let seen = |looks: [Option<&str>; 2]| {
            let mut looks = looks.into_iter();
            still(|| Ok(looks.next().unwrap().map(str::to_owned))).unwrap()
        };
        assert_eq!(seen([Some("lockkeeper"), None]), None);
        assert_eq!(seen([Some("sleep"), Some("sleep")]).as_deref(), Some("sleep"));
    }

    #[test]
    fn what_is_deleted_counts_and_a_neighbour_does_not() {
        let below = |path: &str| is_below(Path::new(path), &["/srv/app".into()]);
        assert!(below("/srv/app") && below("/srv/app (deleted)") && below("/srv/app/a b (deleted)"));
        assert!(!below("/srv/apple") && !below("/srv") && !below("socket:[7]"));
    }
}
