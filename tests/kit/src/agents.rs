//! The hosts on which `kit found` and `kit join` form a cluster.

use anyhow::{Context as _, Result};
use lockkeeper_kit::{
    cluster::{self, HostFile, Members},
    host, process,
    wait::wait_for,
};
use std::{fs::File, path::PathBuf, process::Stdio, time::Duration};

const WITHIN: Duration = Duration::from_secs(90);

/// How Lockkeeper is installed on a script's hosts.
#[derive(clap::Args)]
pub struct Installation {
    /// Where agent.toml is on the hosts; root.pem and the token go there too
    #[arg(long, default_value = "/etc/lockkeeper")]
    directory: String,
    /// Run the agent with this log and print the id of its parent, instead of enabling the unit lockkeeper
    #[arg(long)]
    log: Option<PathBuf>,
    /// The command that runs Lockkeeper there
    #[arg(last = true, default_value = "lockkeeper")]
    program: Vec<String>,
}

/// Each host is a name and its process 1.
pub struct Agents(Installation, Vec<(String, u32)>);

fn run(init: u32, argv: &[&str]) -> Result<String> {
    let words = process::limited(WITHIN, argv);
    process::finish(host::command(init, &words[0]).args(&words[1..]))?.ok().with_context(|| argv.join(" "))
}

impl Agents {
    pub fn on(hosts: &[u32], installation: Installation) -> Result<Self> {
        let named = hosts.iter().map(|init| Ok((run(*init, &["uname", "-n"])?.trim().into(), *init)));
        Ok(Self(installation, named.collect::<Result<_>>()?))
    }

    /// Returns when the first agent answers.
    pub fn found(mut self, name: &str) -> Result<()> {
        let root = self.file(0, "root.pem").inside;
        cluster::found(&mut self, name, &root)?;
        wait_for("the first agent", WITHIN, || self.lockkeeper(0, &["members"]).map(|_| Some(())))
    }
}

impl Members for Agents {
    fn name(&self, at: usize) -> String {
        self.1[at].0.clone()
    }

    fn file(&self, at: usize, name: &str) -> HostFile {
        let inside = format!("{}/{name}", self.0.directory);
        HostFile { outside: format!("/proc/{}/root{inside}", self.1[at].1).into(), inside }
    }

    fn lockkeeper(&self, at: usize, words: &[&str]) -> Result<String> {
        run(self.1[at].1, &[&process::words(&self.0.program), words].concat())
    }

    #[allow(clippy::print_stdout, reason = "scripts read the answer")]
    fn start(&mut self, at: usize) -> Result<()> {
        let (Installation { log, program, .. }, init) = (&self.0, self.1[at].1);
        let Some(log) = log else {
            return run(init, &["systemctl", "enable", "--now", "lockkeeper"]).map(drop);
        };
        let log = File::create(log)?;
        let mut agent = host::command(init, &program[0]);
        agent.args(&program[1..]).args(["agent", "run", "--config", &self.file(at, "agent.toml").inside]);
        println!("{}", agent.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?.id());
        Ok(())
    }
}
