//! Lockkeeper on a bed: an agent on every member, worked by its command line alone. Knows file places and words of
//! the command line; links nothing of Lockkeeper.

use super::{
    CLIENT,
    host::{Daemon, Host},
    postgres::COORDINATOR,
    process::{Ran, wait_for},
};
use anyhow::{Context, Result, ensure};
use lockkeeper_kit::cluster::{self, HostFile, Members};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

/// Any command of the operator that does not follow a rollout.
const COMMAND_WITHIN: Duration = Duration::from_secs(360);
/// A start of an agent until it is in the group.
const JOIN_WITHIN: Duration = Duration::from_secs(120);
/// A check whose hosts have all told what they see.
const CHECK_WITHIN: Duration = Duration::from_secs(300);
/// Where the collector of traces listens, on the client's host.
const OTLP_PORT: u16 = 4317;
/// Operators' home on the hosts.
const HOME: &str = "HOME=/etc/lockkeeper/operators";
/// The operator's context on the first member.
pub const OLA: &str = "/etc/lockkeeper/operators/ola/library.toml";
/// The approver's.
pub const BEA: &str = "/etc/lockkeeper/operators/bea/library.toml";

/// What a site is put on.
pub trait Ground {
    /// The members' hosts, in their order.
    fn hosts(&self) -> Vec<&Host>;
    /// The host of those who ask.
    fn desk(&self) -> &Host;
    fn files(&self) -> &Path;
    /// What an operator of this cluster would write.
    fn cluster_file(&self) -> String;
    /// The profile that goes with it, unless Lockkeeper has it built in.
    fn profile(&self) -> Option<&str> {
        None
    }
    /// The code of a warning that the manual tells this site's operator to skip.
    fn skipped(&self) -> Option<&str> {
        None
    }
    /// The release it is to be taken to.
    fn target(&self) -> &str;
    /// How many of its hosts vote once all have joined. Of an even number one has no vote.
    fn voters(&self) -> usize {
        (self.hosts().len() - 1) | 1
    }
    /// What `agent.toml` says on every member beside name and addresses.
    fn agent_settings(&self) -> String {
        format!("[traces]\notlp = \"http://{CLIENT}:{OTLP_PORT}\"\n")
    }
}

/// The agents and the collector.
pub struct Site {
    binary: String,
    /// Agents by member, in the bed's order; none while one is down.
    pub agents: Vec<Option<Daemon>>,
    collector: Option<Daemon>,
    traces: PathBuf,
    /// `check` was content once. Every `apply` tries the same again.
    checked: AtomicBool,
}

/// A site while its cluster is formed.
struct OnGround<'a>(&'a mut Site, &'a dyn Ground);

impl Members for OnGround<'_> {
    fn name(&self, at: usize) -> String {
        self.1.hosts()[at].name().to_owned()
    }

    fn file(&self, at: usize, name: &str) -> HostFile {
        HostFile::on(self.1.hosts()[at], name)
    }

    fn lockkeeper(&self, at: usize, words: &[&str]) -> Result<String> {
        Ok(self.0.run(self.1.hosts()[at], words)?.stdout)
    }

    fn start(&mut self, at: usize) -> Result<()> {
        self.0.start_agent(self.1, at)
    }
}

/// The binary under test, as `tests/run` names it.
pub fn binary() -> Result<String> {
    std::env::var("LOCKKEEPER_BIN")
        .context("LOCKKEEPER_BIN is not set: tests/run sets it to the built binary")
}

impl Site {
    /// Installs and starts everything: `init` on the first member, the cluster file, `join` on the others, and
    /// certificates for an operator and an approver. Returns when all three vote.
    /// `receiver` is the collector's program.
    pub fn start(bed: &dyn Ground, receiver: &str) -> Result<Self> {
        let traces = bed.files().join("traces.jsonl");
        let listen = format!("{CLIENT}:{OTLP_PORT}");
        let collector = bed.desk().daemon("otlp", &[receiver, &listen, &traces.display().to_string()])?;
        let mut site = Self {
            binary: binary()?,
            agents: Vec::new(),
            collector: Some(collector),
            traces,
            checked: AtomicBool::new(false),
        };
        site.found(bed)?;
        Ok(site)
    }

    /// A second cluster beside one that has the collector.
    pub fn beside(bed: &dyn Ground) -> Result<Self> {
        let mut site = Self {
            binary: binary()?,
            agents: Vec::new(),
            collector: None,
            traces: PathBuf::new(),
            checked: AtomicBool::new(false),
        };
        site.found(bed)?;
        Ok(site)
    }

    fn found(&mut self, bed: &dyn Ground) -> Result<()> {
        for host in bed.hosts() {
            settings(bed, host)?;
        }
        let first = bed.hosts()[0];
        cluster::found(&mut OnGround(self, bed), "library", "/etc/lockkeeper/root.pem")?;
        let mut words = vec!["cluster", "apply", "/etc/lockkeeper/cluster.toml"];
        if let Some(profile) = bed.profile() {
            fs::write(first.directory().join("etc/lockkeeper/profile.toml"), profile)?;
            words.extend(["--profile", "/etc/lockkeeper/profile.toml"]);
        }
        self.command(bed, 0, &words)?;
        for at in 1..bed.hosts().len() {
            cluster::join(&mut OnGround(self, bed), at)?;
        }
        for (name, role, files) in [("ola", "operator", OLA), ("bea", "approver", BEA)] {
            let directory = files.trim_end_matches("/library.toml");
            self.command(bed, 0, &["operator", "create", name, "--role", role, "--output", directory])?;
        }
        self.wait_for_voters(bed, bed.voters())
    }

    /// Waits until exactly so many vote.
    pub fn wait_for_voters(&self, bed: &dyn Ground, wanted: usize) -> Result<()> {
        wait_for("all voters", JOIN_WITHIN, || {
            let members = self.json(bed, 0, &["members", "--json"])?;
            let voters = members["members"]
                .as_array()
                .map_or(0, |all| all.iter().filter(|m| m["voter"] == true).count());
            Ok((voters == wanted).then_some(()))
        })
    }

    /// Starts the agent of a member and waits for its socket.
    pub fn start_agent(&mut self, bed: &dyn Ground, at: usize) -> Result<()> {
        let host = bed.hosts()[at];
        let daemon =
            host.daemon("agent", &[&self.binary, "agent", "run", "--config", "/etc/lockkeeper/agent.toml"])?;
        while self.agents.len() <= at {
            self.agents.push(None);
        }
        self.agents[at] = Some(daemon);
        wait_for("the agent answers", JOIN_WITHIN, || {
            let ran = host.run(COMMAND_WITHIN, &[&self.binary, "status", "--json"])?;
            Ok((ran.code == 0).then_some(()))
        })
    }

    /// `kill -9` of a member's agent, and nothing else on its host.
    pub fn kill_agent(&mut self, at: usize) -> Result<()> {
        let daemon = self.agents[at].take().context("the agent runs")?;
        daemon.signal("KILL")?;
        daemon.wait(COMMAND_WITHIN).map(drop)
    }

    /// A command on a host that must succeed, by the default settings file.
    fn run(&self, host: &Host, arguments: &[&str]) -> Result<Ran> {
        let argv: Vec<&str> =
            ["env", HOME, &self.binary].into_iter().chain(arguments.iter().copied()).collect();
        let ran = host.run(COMMAND_WITHIN, &argv)?;
        ensure!(ran.code == 0, "{arguments:?} ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
        Ok(ran)
    }

    /// A command of the admin on a member's host that must succeed.
    pub fn command(&self, bed: &dyn Ground, at: usize, arguments: &[&str]) -> Result<Ran> {
        let ran = self.as_person(bed, at, "library", arguments)?;
        ensure!(ran.code == 0, "{arguments:?} ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
        Ok(ran)
    }

    /// Gives the group another cluster file.
    pub fn put_cluster(&self, bed: &dyn Ground, text: &str) -> Result<()> {
        fs::write(bed.hosts()[0].directory().join("etc/lockkeeper/cluster.toml"), text)?;
        self.command(bed, 0, &["cluster", "apply", "/etc/lockkeeper/cluster.toml"]).map(drop)
    }

    /// A command by a person's context, whatever it ends with.
    pub fn as_person(&self, bed: &dyn Ground, at: usize, context: &str, arguments: &[&str]) -> Result<Ran> {
        bed.hosts()[at].run(Duration::from_secs(180), &self.argv(context, arguments))
    }

    /// The same as an argument vector, for commands that take long or go on.
    pub fn argv<'a>(&'a self, context: &'a str, arguments: &[&'a str]) -> Vec<&'a str> {
        [&["env", HOME, &self.binary, "--context", context], arguments].concat()
    }

    /// A command of the operator on the first member that must succeed.
    pub fn operator(&self, bed: &dyn Ground, arguments: &[&str]) -> Result<String> {
        let ran = self.as_person(bed, 0, OLA, arguments)?;
        ensure!(ran.code == 0, "{arguments:?} ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
        Ok(ran.stdout)
    }

    /// Plans, has it approved by another person and starts it.
    pub fn begin(&self, bed: &dyn Ground) -> Result<()> {
        let plan = self.planned(bed)?;
        let mut words = vec!["apply", plan.as_str(), "--yes"];
        words.extend(bed.skipped().into_iter().flat_map(|code| ["--skip", code]));
        self.operator(bed, &words).map(drop)
    }

    /// Waits until people are told all of this.
    pub fn told(&self, bed: &dyn Ground, within: Duration, words: &[&str]) -> Result<()> {
        wait_for(&format!("people to be told {words:?}"), within, || {
            let why = self.as_person(bed, 0, OLA, &["status", "--why"])?.stdout;
            ensure!(words.iter().all(|word| why.contains(*word)), "{why}");
            println!("{why}");
            Ok(Some(()))
        })
    }

    /// Waits until people are told that a migration has logged this `error` and exited. Either may be noticed first.
    pub fn told_of_failed_migration(&self, bed: &dyn Ground, within: Duration, error: &str) -> Result<()> {
        self.told(bed, within, &[error, "lockkeeper rollback"])?;
        let why = self.as_person(bed, 0, OLA, &["status", "--why"])?.stdout;
        ensure!(why.contains("LK5010") || why.contains("LK5354"), "{why}");
        Ok(())
    }

    /// Waits for the rollout's end: everything that was taken is given back.
    pub fn ends(&self, bed: &dyn Ground, within: Duration, state: &str) -> Result<()> {
        let status = wait_for(&format!("the rollout to be {state}"), within, || {
            let status = self.json(bed, 0, &["status", "--json"])?;
            ensure!(status["rollout"]["state"] == state, "{:#}", status["rollout"]["why"]);
            Ok(Some(status))
        })?;
        let changes = status["rollout"]["owed"].as_array().map(Vec::as_slice).unwrap_or_default();
        // What belonged to the old release alone may stay as it is.
        let settled = |o: &serde_json::Value| o["state"] == "restored" || o["state"] == "kept";
        ensure!(!changes.is_empty() && changes.iter().all(settled), "owed: {changes:?}");
        Ok(())
    }

    pub fn json(&self, bed: &dyn Ground, at: usize, arguments: &[&str]) -> Result<serde_json::Value> {
        let ran = self.command(bed, at, arguments)?;
        serde_json::from_str(&ran.stdout).with_context(|| format!("{arguments:?} answered {}", ran.stdout))
    }

    /// Who leads, as an index into the bed's members; asks whoever lives, until an election that may be going on has ended.
    pub fn leader(&self, bed: &dyn Ground) -> Result<usize> {
        let hosts = bed.hosts();
        wait_for("a leader", JOIN_WITHIN, || {
            Ok((0..hosts.len()).find_map(|at| {
                let status = self.json(bed, at, &["status", "--json"]).ok()?;
                hosts.iter().position(|host| status["leader"] == host.name())
            }))
        })
    }

    /// Checks once, plans, has it approved by another person; answers the plan file's place on the first member.
    pub fn planned(&self, bed: &dyn Ground) -> Result<String> {
        let file = "/etc/lockkeeper/night.plan";
        if !self.checked.swap(true, Ordering::Relaxed) {
            self.check(bed)?;
        }
        self.plan(bed, file, &[])?;
        self.approve(bed, file)?;
        Ok(file.to_owned())
    }

    fn check(&self, bed: &dyn Ground) -> Result<()> {
        let checked = wait_for("a check that tells all", CHECK_WITHIN, || {
            let begun = Instant::now();
            let ran = self.as_person(bed, 0, OLA, &["check"])?;
            println!("check took {:.1} s", begun.elapsed().as_secs_f64());
            // A slow member is asked again. Any other finding is a failure.
            Ok((ran.code == 0 || !ran.stdout.contains("still checking")).then_some(ran))
        })?;
        let told = format!("{}{}", checked.stdout, checked.stderr);
        // These do not affect the exit code.
        let remarks = ["LK8012", "LK2031", "LK8029"];
        let counts = |line: &str| !remarks.iter().any(|code| line.contains(code));
        let mut warnings = told.lines().filter(|line| line.starts_with("WARN") && counts(line));
        let expected = bed.skipped().is_some_and(|code| warnings.all(|line| line.contains(code)));
        ensure!(
            checked.code == 0 || (checked.code == 2 && expected),
            "check ended with {}:\n{told}",
            checked.code
        );
        print!("{}", checked.stdout);
        Ok(())
    }

    /// Plans into a file on the first member, with more words for `plan`.
    pub fn plan(&self, bed: &dyn Ground, file: &str, more: &[&str]) -> Result<()> {
        let words = [&["plan", "--to", bed.target(), "--force", "-o", file][..], more].concat();
        let ran = self.as_person(bed, 0, OLA, &words)?;
        ensure!(ran.code == 2, "plan ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
        print!("{}", ran.stdout);
        Ok(())
    }

    /// Has a plan approved by another person.
    pub fn approve(&self, bed: &dyn Ground, file: &str) -> Result<()> {
        let ran =
            self.as_person(bed, 0, BEA, &["approve", file, "--as", "approver", "--reference", "CHG-26"])?;
        ensure!(ran.code == 0, "approve ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
        Ok(())
    }

    /// Leaves everything that can be asked or exported in the first member's `log`.
    pub fn tell_all(&self, bed: &dyn Ground) -> Result<()> {
        let views: [&[&str]; 8] = [
            &["status", "--json"],
            &["history", "--diff", "--json"],
            &["changes", "--json"],
            &["locks", "--json"],
            &["doctor", "--json"],
            &["cluster", "show", "--json"],
            &["emergency", "show"],
            &["audit", "show", "--json"],
        ];
        let log = bed.hosts()[0].directory().join("log");
        for view in views {
            let ran = self.as_person(bed, 0, "library", view)?;
            ensure!(
                ran.code <= 3 && !ran.stdout.is_empty(),
                "{view:?} ended with {}: {}",
                ran.code,
                ran.stderr
            );
            fs::write(log.join(format!("{}.told", view.join("-"))), ran.stdout + &ran.stderr)?;
        }
        self.command(bed, 0, &["record", "export", "--output", "/var/lib/lockkeeper/night.record"]).map(drop)
    }

    /// Every span the collector received, as JSON.
    pub fn spans(&mut self) -> Result<Vec<serde_json::Value>> {
        if let Some(collector) = self.collector.take() {
            collector.stop()?;
        }
        let text = fs::read_to_string(&self.traces)?;
        text.lines().map(|line| Ok(serde_json::from_str(line)?)).collect()
    }

    /// Ends all agents in good order, so that they send what they hold.
    pub fn stop_agents(&mut self) -> Result<()> {
        for agent in self.agents.iter_mut().filter_map(Option::take) {
            agent.stop()?;
        }
        Ok(())
    }
}

/// Starts an application as its unit would, behind the boot guard (`docs/how-to/boot-guard.md`), whatever that says.
pub fn behind_the_guard(host: &Host, argv: &[&str]) -> Result<Ran> {
    let lockkeeper = binary()?;
    let words = [&[lockkeeper.as_str(), "agent", "guard", "--"][..], argv].concat();
    host.run(COMMAND_WITHIN, &words)
}

/// The files of one host: settings, cluster file, the database password of the coordinator.
pub fn settings(bed: &dyn Ground, host: &Host) -> Result<()> {
    let etc = host.directory().join("etc/lockkeeper");
    fs::create_dir_all(etc.join("secrets"))?;
    fs::create_dir_all(etc.join("operators"))?;
    let (name, address) = (host.name(), host.address().context("a member has an address")?);
    let agent = format!(
        r#"name      = "{name}"
listen    = "{address}:7440"
advertise = "{address}:7440"
socket    = {{ group = "" }}

{}"#,
        bed.agent_settings()
    );
    fs::write(etc.join("agent.toml"), agent)?;
    fs::write(etc.join("cluster.toml"), bed.cluster_file())?;
    let secret = etc.join("secrets/pg");
    fs::write(&secret, COORDINATOR.1)?;
    fs::set_permissions(&secret, fs::Permissions::from_mode(0o600))?;
    Ok(())
}
