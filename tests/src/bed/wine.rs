//! A host of the bed whose agent is the one for Windows, as a service under Wine. Knows no product.

use super::{
    arrivals::AGENTS,
    host::Host,
    process::{self, Ran, wait_for},
    tools::{self, path},
};
use anyhow::{Context as _, Result};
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
/// The command line of a service that only runs.
pub const IDLE: &str = r"C:\library.exe idle";

/// Ends with its host.
#[derive(Debug)]
pub struct Wine<'a> {
    host: &'a Host,
    /// Where `lockkeeper.exe`, `library.exe` and `linux.exe` were built.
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
        let place = self.drive().join("windows/system32/inetsrv");
        fs::create_dir_all(&place)?;
        fs::copy(self.programs.join("linux.exe"), place.join("appcmd.exe"))?;
        // Linux finds it in whichever way it was spelt.
        std::os::unix::fs::symlink("system32", self.drive().join("windows/System32"))?;
        tools::script(&place.join("appcmd"), script)
    }

    /// What `docs/how-to/windows.md` tells an administrator to do, with the agent's data at a place of the site's own.
    pub fn join(&self, token: &str) -> Result<()> {
        let [home, program] =
            ["ProgramData", "Program Files"].map(|place| self.drive().join(place).join("Lockkeeper"));
        [&home, &program].into_iter().try_for_each(fs::create_dir_all)?;
        fs::copy(self.programs.join("lockkeeper.exe"), program.join("lockkeeper.exe"))?;
        let (name, address) = (self.host.name(), self.host.address().context("a member has an address")?);
        let settings =
            format!("name = '{name}'\r\nlisten = '{address}:{AGENTS}'\r\ndata = 'C:\\Agent Data'\r\n");
        fs::write(home.join("agent.toml"), settings)?;
        fs::write(home.join("token"), token)?;
        self.run(&[AGENT, "join", "--token-file", r"C:\ProgramData\Lockkeeper\token"])?;
        self.run(&[AGENT, "agent", "install"])?;
        self.run(&["sc", "start", "lockkeeper"])?;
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
