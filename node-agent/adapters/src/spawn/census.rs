//! Every process of the host, by what the kernel knows of it. A process can choose its title, but none of this.

use super::proc;
use lockkeeper_platform::fs::MetadataExt as _;
use std::{fs, io, path::PathBuf};

pub(crate) struct Running {
    pub pid: u32,
    /// Its real user.
    pub uid: u32,
    /// Its service; empty if it has none.
    pub unit: String,
    /// Its executable, which may have been replaced since.
    pub program: PathBuf,
}

/// In the order of their ids. Kernel threads are left out, and so are processes that end meanwhile.
pub(crate) fn all() -> io::Result<Vec<Running>> {
    let read = |pid: u32| {
        let text =
            |file| Some(String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/{file}")).ok()?).into_owned());
        let program = fs::read_link(format!("/proc/{pid}/exe")).ok()?.display().to_string();
        let uid = text("status")?.split_once("\nUid:")?.1.split_whitespace().next()?.parse().ok()?;
        let unit = proc::service_of(pid).unwrap_or_default();
        Some(Running { pid, uid, unit, program: program.trim_end_matches(" (deleted)").into() })
    };
    let pids = fs::read_dir("/proc")?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    Ok(pids.filter_map(read).collect())
}

impl Running {
    /// The file name of its executable.
    pub(crate) fn name(&self) -> &str {
        self.program.file_name().and_then(|name| name.to_str()).unwrap_or_default()
    }

    /// The words of its command line. A title has them in one.
    pub(crate) fn words(&self) -> Vec<String> {
        proc::argv(self.pid).iter().flat_map(|word| word.split_whitespace()).map(str::to_owned).collect()
    }

    /// The values of one of its options, as absolute paths.
    pub(crate) fn paths_after(&self, option: &str) -> Vec<PathBuf> {
        let (words, directory) = (self.words(), proc::directory(self.pid).unwrap_or_default());
        words.windows(2).filter(|pair| pair[0] == option).map(|pair| directory.join(&pair[1])).collect()
    }

    /// Whether it runs in a container. A chroot alone is none.
    pub(crate) fn is_contained(&self) -> bool {
        let place = |path: &str| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
        let differs = |what| {
            place(&format!("/proc/{}/{what}", self.pid))
                .is_some_and(|its| Some(its) != place(&format!("/proc/self/{what}")))
        };
        differs("root") && differs("ns/pid")
    }

    /// What it has open, and whether for writing.
    pub(crate) fn open_files(&self) -> Vec<(String, bool)> {
        let one = |entry: fs::DirEntry| {
            let is_written = entry.metadata().ok()?.mode() & 0o200 != 0;
            Some((fs::read_link(entry.path()).ok()?.display().to_string(), is_written))
        };
        fs::read_dir(format!("/proc/{}/fd", self.pid))
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(one)
            .collect()
    }
}
