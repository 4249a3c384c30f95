//! Forms a cluster of real agents by the commands that an administrator types.

use anyhow::Result;
use std::{fs, io::Write as _, os::unix::fs::OpenOptionsExt as _, path::PathBuf};

#[derive(Debug)]
pub struct HostFile {
    /// Its path for the test.
    pub outside: PathBuf,
    /// Its path for commands on that host.
    pub inside: String,
}

impl HostFile {
    /// A file in `/etc/lockkeeper` of a host.
    pub fn on(host: &crate::host::Host, name: &str) -> Self {
        Self {
            outside: host.directory().join("etc/lockkeeper").join(name),
            inside: format!("/etc/lockkeeper/{name}"),
        }
    }
}

/// Hosts whose agents have their settings. The first founds the cluster.
pub trait Members {
    fn name(&self, at: usize) -> String;
    /// A file in the directory of its `agent.toml`.
    fn file(&self, at: usize, name: &str) -> HostFile;
    /// Runs `lockkeeper` there, and returns what it printed. It must succeed.
    fn lockkeeper(&self, at: usize, words: &[&str]) -> Result<String>;
    fn start(&mut self, at: usize) -> Result<()>;
}

/// Creates the cluster on the first member, and starts its agent. The root certificate goes to `root`.
pub fn found(members: &mut impl Members, cluster: &str, root: &str) -> Result<()> {
    let (name, config) = (members.name(0), members.file(0, "agent.toml").inside);
    members.lockkeeper(
        0,
        &["init", "--cluster", cluster, "--name", &name, "--config", &config, "--ca-out", root],
    )?;
    members.start(0)
}

/// Creates a token for a member, and returns the arguments with which it joins.
pub fn invite(members: &impl Members, at: usize) -> Result<[String; 5]> {
    let token = members.lockkeeper(0, &["token", "create", &members.name(at)])?;
    let file = members.file(at, "token");
    let mut options = fs::File::options();
    options.create(true).write(true).truncate(true).mode(0o600);
    options.open(&file.outside)?.write_all(token.as_bytes())?;
    let config = members.file(at, "agent.toml").inside;
    Ok(["join".into(), "--token-file".into(), file.inside, "--config".into(), config])
}

/// Lets a member join, and starts its agent.
pub fn join(members: &mut impl Members, at: usize) -> Result<()> {
    let words = invite(members, at)?;
    members.lockkeeper(at, &words.each_ref().map(String::as_str))?;
    members.start(at)
}
