//! The hosts of a bed with their cables: balancer, database, clients and three members. Knows no product.

use super::{
    CLIENT, DB, FRONT, MEMBERS,
    host::Host,
    network::{Guard, Switch},
    tools::{self, Share},
};
use anyhow::{Context, Result};
use std::{
    fs::File,
    net::Ipv4Addr,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

/// Empty hosts that reach each other.
#[derive(Debug)]
pub struct Hosts {
    pub front: Host,
    pub db: Host,
    /// Where the load comes from; also the operator's desk.
    pub client: Host,
    /// `n1`, `n2`, `n3`.
    pub members: Vec<Host>,
    /// What they are plugged into.
    pub switch: Switch,
    /// Keeps their packets on this machine.
    pub guard: Guard,
    /// Held as long as the bed is there.
    pub lock: Vec<File>,
    pub directory: Directory,
}

impl Hosts {
    /// Starts them all, as soon as there is room for them on the machine.
    pub fn start(share: Share) -> Result<Self> {
        tools::require_root()?;
        let lock = tools::hold(share)?;
        let directory = Directory::new()?;
        let guard = Guard::set()?;
        let names: Vec<(&str, Ipv4Addr)> =
            [("front", FRONT), ("db1", DB), ("client", CLIENT)].into_iter().chain(MEMBERS).collect();
        let switch = Switch::start(directory.path())?;
        let plugged = |name: &str, address| -> Result<Host> {
            let host = Host::start(name, address, directory.path(), &names)?;
            switch.plug(&host)?;
            Ok(host)
        };
        let (front, db, client) = (plugged("front", FRONT)?, plugged("db1", DB)?, plugged("client", CLIENT)?);
        let members = MEMBERS.iter().map(|(name, at)| plugged(name, *at)).collect::<Result<Vec<_>>>()?;
        Ok(Self { front, db, client, members, switch, guard, lock, directory })
    }
}

/// The bed's files: removed when the test said it passed, else kept for whoever looks for the reason.
#[derive(Debug)]
pub struct Directory {
    files: Option<TempDir>,
    path: PathBuf,
    passed: bool,
}

impl Drop for Directory {
    fn drop(&mut self) {
        let keep = !self.passed || std::env::var_os("LOCKKEEPER_BED_KEEP").is_some();
        if keep && let Some(files) = self.files.take() {
            // Straight to standard error: a failing test has no subscriber, and this line is what one looks for.
            eprintln!("the bed's files are kept: {}", files.keep().display());
        }
    }
}

impl Directory {
    fn new() -> Result<Self> {
        let files = tempfile::Builder::new().prefix("lk-bed-").tempdir().context("the bed's directory")?;
        let path = files.path().to_path_buf();
        tools::let_all_pass(&path)?;
        Ok(Self { files: Some(files), path, passed: false })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The test passed: the files go with this value.
    pub const fn passed(&mut self) {
        self.passed = true;
    }
}
