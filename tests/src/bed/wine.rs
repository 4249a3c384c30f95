//! A host of the bed whose agent is the one for Windows, as a service under Wine. Knows no product.

use super::{
    arrivals::AGENTS,
    host::Host,
    process::wait_for,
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
const AGENT: &str = r"C:\ProgramData\Lockkeeper\lockkeeper.exe";

/// Ends with its host.
#[derive(Debug)]
pub struct Wine<'a> {
    host: &'a Host,
    /// Where `lockkeeper.exe` and `linux.exe` were built.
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
        Ok(Self { host, programs })
    }

    /// From here on Windows can run this program of Linux, by the same path.
    pub fn offer(&self, program: &str) -> Result<()> {
        let (standin, exe) = (self.programs.join("linux.exe"), format!("{DRIVE}{program}.exe"));
        self.host.run(WITHIN, &["install", "-D", path(&standin)?, &exe])?.ok().map(drop)
    }

    /// What `docs/windows.md` tells an administrator to do, with the agent's data at a place of the site's own.
    pub fn join(&self, token: &str) -> Result<()> {
        let home = self.host.directory().join("lib/wine/drive_c/ProgramData/Lockkeeper");
        fs::create_dir_all(&home)?;
        fs::copy(self.programs.join("lockkeeper.exe"), home.join("lockkeeper.exe"))?;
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

    fn run(&self, argv: &[&str]) -> Result<String> {
        let ran = self.host.run(WITHIN, &[&[path(&script("wine.sh"))?, "run"], argv].concat())?;
        ran.ok().with_context(|| format!("{argv:?} under Wine"))
    }
}

fn script(name: &str) -> PathBuf {
    tools::scripts().join("windows").join(name)
}
