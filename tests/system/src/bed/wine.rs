//! A host of the bed whose agent is the one for Windows, as a service under Wine. Knows no product.

use super::{
    arrivals::AGENTS,
    host::Host,
    process::{self, Ran, wait_for},
    tools::{self, path},
};
use anyhow::{Context as _, Result, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// Wine's first start takes a quarter of a minute.
const WITHIN: Duration = Duration::from_secs(300);
/// The directory that is `C:`, as the host sees it.
const DRIVE: &str = "/var/lib/wine/drive_c";
/// Where the agent's program is installed.
pub const AGENT: &str = r"C:\Program Files\Lockkeeper\lockkeeper.exe";
/// The agent's installer package.
const PACKAGE: &str = r"C:\lockkeeper.msi";
/// The command line of a service that only runs.
pub const IDLE: &str = r"C:\library.exe idle";

/// Ends with its host.
#[derive(Debug)]
pub struct Wine<'a> {
    host: &'a Host,
    /// Where `lockkeeper.msi`, `library.exe` and `linux.exe` were built.
    programs: &'a Path,
}

impl<'a> Wine<'a> {
    /// `shared` are the host's directories that are on `C:` too, at the same paths.
    pub fn start(host: &'a Host, programs: &'a Path, shared: &[&str]) -> Result<Self> {
        let (script, runner) = (script("wine.sh"), script("linux.py"));
        host.run(WITHIN, &[&[path(&script)?, "install"], shared].concat())?.ok()?;
        host.daemon("wine", &[path(&script)?, "session"])?;
        host.daemon("linux", &["python3", "-ISB", path(&runner)?, DRIVE])?;
        // Whoever comes first starts Wine's own services, and they would keep a command's output open.
        wait_for("Wine to be up", WITHIN, || {
            Ok(fs::read_to_string(host.directory().join("log/wine.out"))?.contains('>').then_some(()))
        })?;
        let wine = Self { host, programs };
        fs::copy(programs.join("library.exe"), wine.drive().join("library.exe"))?;
        Ok(wine)
    }

    /// `C:`, seen from the machine.
    fn drive(&self) -> PathBuf {
        self.host.directory().join("lib/wine/drive_c")
    }

    /// Wine has no IIS. From here on its `appcmd.exe` is this script of Linux.
    pub fn offer_appcmd(&self, script: &str) -> Result<()> {
        // Linux finds it in whichever way it was spelt.
        std::os::unix::fs::symlink("system32", self.drive().join("windows/System32"))?;
        self.offer("inetsrv/appcmd", script)
    }

    /// From here on `NAME.exe` below `system32` is this Linux script.
    pub fn offer(&self, name: &str, script: &str) -> Result<()> {
        let place = self.drive().join("windows/system32").join(name);
        fs::create_dir_all(place.parent().context("a file has a directory")?)?;
        fs::copy(self.programs.join("linux.exe"), place.with_added_extension("exe"))?;
        tools::script(&place, script)
    }

    /// Makes a directory of the host the share `\\SERVER\NAME`.
    pub fn share(&self, unc: &str, directory: &Path) -> Result<()> {
        self.host.run(WITHIN, &[path(&script("wine.sh"))?, "share", unc, path(directory)?])?.ok().map(drop)
    }

    /// Removes the agent's package. Its program and service must be gone then, and its data still there.
    pub fn uninstall(&self) -> Result<()> {
        self.run(&["msiexec", "/x", PACKAGE, "/qn"])?;
        ensure!(
            !self.drive().join("Program Files/Lockkeeper/lockkeeper.exe").exists(),
            "the program remains"
        );
        let service = r"HKLM\System\CurrentControlSet\Services\lockkeeper";
        wait_for("the agent's service to be removed", WITHIN, || {
            Ok((self.try_run(&["reg", "query", service])?.code != 0).then_some(()))
        })?;
        ensure!(self.drive().join("Agent Data/raft.redb").exists(), "the agent's data was removed");
        Ok(())
    }

    /// What `docs/how-to/windows.md` tells an administrator to do, with the agent's data at a place of the site's own.
    pub fn join(&self, token: &str) -> Result<()> {
        let home = self.drive().join("ProgramData/Lockkeeper");
        fs::create_dir_all(&home)?;
        fs::copy(self.programs.join("lockkeeper.msi"), self.drive().join("lockkeeper.msi"))?;
        let (name, address) = (self.host.name(), self.host.address().context("a member has an address")?);
        let settings =
            format!("name = '{name}'\r\nlisten = '{address}:{AGENTS}'\r\ndata = 'C:\\Agent Data'\r\n");
        fs::write(home.join("agent.toml"), settings)?;
        fs::write(home.join("token"), token)?;
        self.run(&["msiexec", "/i", PACKAGE, "/qn", r"TOKENFILE=C:\ProgramData\Lockkeeper\token"])?;
        wait_for("the agent on Windows to answer", WITHIN, || self.run(&[AGENT, "status"]).map(Some))
            .map(drop)
    }

    /// A program of Windows that must succeed.
    pub fn run(&self, argv: &[&str]) -> Result<String> {
        self.try_run(argv)?.ok().with_context(|| format!("{argv:?} under Wine"))
    }

    /// The same, whatever it ends with.
    pub fn try_run(&self, argv: &[&str]) -> Result<Ran> {
        self.host.run(WITHIN, &[&[path(&script("wine.sh"))?, "run"], argv].concat())
    }
}

/// Makes the package that `FILE.json` describes.
pub fn package(file: &Path) -> Result<()> {
    process::run(WITHIN, &[path(&script("package.sh"))?, path(file)?])?.ok().map(drop)
}

fn script(name: &str) -> PathBuf {
    tools::scripts().join("windows").join(name)
}
