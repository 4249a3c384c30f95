//! The three products that live on Windows, each by the `[parameters]` of its sample in `deploy/sample` and with no script of a site:
//! a rollout whose upgrade fails and is restored, then one that goes well and is rolled back afterwards.
//! A person does what is asked, where it is asked.
//!
//! Members, balancer and databases are the bed's, so PostgreSQL stands for SQL Server. With `wine`, the directory of the programs for
//! Windows, the first member has that agent. If the sample names a share, so has the second, which manages the database and copies.

mod profisee;
mod prysm;
mod uwm;
mod uwm_new_servers;

pub use profisee::profisee;
pub use prysm::prysm;
pub use uwm::{uwm, uwm_named_instance, uwm_unattended};
pub use uwm_new_servers::uwm_on_new_servers;

use crate::bed::{
    DB,
    host::Host,
    nodes::Nodes,
    postgres::COORDINATOR,
    process::wait_for,
    server::Server,
    site::{BEA, Ground, Site},
    tools,
    wine::Wine,
};
use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    time::{Duration, Instant},
};

/// A whole rollback may pass without a question.
const WITHIN: Duration = Duration::from_secs(900);

/// An automatic rollback begins with a halt, which lasts until the hosts have counted what was written.
const POLICY_DECIDES_WITHIN: Duration = Duration::from_secs(90);

/// The share that samples name. It is the bed's shared storage.
const SHARE: &str = r"\\files\Profisee";

/// Runs the Linux client of PostgreSQL with this name. Files that Wine creates are too public for it.
const POSTGRES_CLIENT: &str =
    "#!/bin/sh\n[ -z \"$PGPASSFILE\" ] || chmod 600 \"$PGPASSFILE\"\nexec \"${0##*/}\" \"$@\"\n";

/// Which rollouts a sample goes through.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Course {
    /// An upgrade, and the rollback after its completion.
    Short,
    /// Before those, an upgrade that fails and its rollback.
    Whole,
}

/// What a person is asked for.
struct Asked<'a> {
    server: &'a Server<'a>,
    /// The lines of the step.
    acts: &'a str,
    /// What is to be confirmed afterwards.
    word: Option<&'a str>,
    /// What `manual show` prints.
    shown: &'a str,
}

impl Asked<'_> {
    /// The login that is shown is typed into the dialog: answers the file that the stand-in reads.
    fn type_login(&self, product: &str) -> Result<String> {
        let shown = |what: &str| {
            let value = self.shown.lines().find_map(|line| line.trim().strip_prefix(what));
            value.with_context(|| format!("no {what} in {}", self.shown))
        };
        let etc = self.server.host.directory().join("etc").join(product);
        let answers = fs::read_to_string(etc.join("answers.template"))?;
        ensure!(answers.contains(&DB.to_string()), "{answers}");
        let answers = answers.replace("{credential.user}", shown("login: ")?);
        fs::write(etc.join("typed"), answers.replace("{credential.password}", shown("password: ")?))?;
        Ok(format!("/etc/{product}/typed"))
    }
}

/// Does it, and answers whether the vendor's dialog has succeeded.
type Person<'p> = &'p dyn Fn(&Asked<'_>) -> Result<bool>;

/// A bed with its servers, by its members on Linux.
struct Sampled<'a> {
    nodes: &'a Nodes,
    servers: Vec<Server<'a>>,
    file: String,
    /// Unless it is built in.
    profile: Option<String>,
    skipped: Option<&'static str>,
}

impl Ground for Sampled<'_> {
    fn hosts(&self) -> Vec<&Host> {
        self.servers.iter().filter(|server| server.wine.is_none()).map(|server| server.host).collect()
    }

    fn desk(&self) -> &Host {
        self.nodes.desk()
    }

    fn files(&self) -> &Path {
        self.nodes.files()
    }

    fn cluster_file(&self) -> String {
        self.file.clone()
    }

    fn profile(&self) -> Option<&str> {
        self.profile.as_deref()
    }

    fn skipped(&self) -> Option<&str> {
        self.skipped
    }

    fn target(&self) -> &str {
        self.nodes.target()
    }

    /// The cluster file has three members, so two vote as well.
    fn voters(&self) -> usize {
        self.hosts().len()
    }

    fn agent_settings(&self) -> String {
        String::new()
    }
}

impl<'a> Sampled<'a> {
    /// `changes` are the places and pages that the bed has otherwise than the sample. `process` is for [`Server::new`].
    fn new(
        nodes: &'a Nodes,
        wine: Option<&'a Path>,
        (sample, changes): (&str, &[(&str, &str)]),
        process: &str,
    ) -> Result<Self> {
        let own = nodes.cluster_file();
        let (head, _) = own.split_once("[parameters]\n").context("the bed has parameters")?;
        let (_, parameters) = sample.split_once("\n[parameters]\n").context("the sample has parameters")?;
        let parameters = changes.iter().try_fold(parameters.to_owned(), |text, (was, is)| {
            ensure!(text.contains(was), "{was:?} is not in the sample");
            Ok(text.replace(was, is))
        })?;
        let parameters =
            if wine.is_some() { parameters } else { mounted(&parameters, tools::path(&nodes.store())?) };
        let has_share = parameters.contains(&format!("'{SHARE}"));
        let (on_wine, executors) = if has_share { (2, ["n2", "n1"]) } else { (1, ["n2", "n3"]) };
        let head = head.replace("door      =", &format!("executors = {executors:?}\ndoor      ="));
        let file = format!("{head}[parameters]\nsettle = \"1s\"\n{parameters}");
        let (store, mut servers) = (nodes.store(), Vec::new());
        for (at, host) in nodes.members.iter().enumerate() {
            // As Windows has them: no file of a release is executable, and a junction holds a whole path.
            let as_on_windows =
                "chmod a-x /opt/*/*/bin/* && for l in /opt/*/current; do ln -sfn \"$(realpath $l)\" $l; done";
            host.run(WITHIN, &["sh", "-c", as_on_windows])?.ok()?;
            let shared = ["/opt", "/etc", "/var/log", tools::path(&store)?];
            let wine = wine.filter(|_| at < on_wine).map(|programs| Wine::start(host, programs, &shared));
            if let Some(Ok(wine)) = wine.as_ref().filter(|_| has_share) {
                wine.share(SHARE, &store)?;
                ["pg_dump", "pg_restore"]
                    .into_iter()
                    .try_for_each(|name| wine.offer(name, POSTGRES_CLIENT))?;
            }
            servers.push(Server::new(host, wine.transpose()?, process)?);
        }
        Ok(Self { nodes, servers, file, profile: None, skipped: None })
    }

    fn start_agents(&self) -> Result<Site> {
        let site = Site::beside(self)?;
        for server in &self.servers {
            let Some(wine) = &server.wine else { continue };
            let secrets = server.host.directory().join("etc/lockkeeper/secrets");
            fs::create_dir_all(&secrets)?;
            fs::write(secrets.join("pg"), COORDINATOR.1)?;
            wine.join(&site.command(self, 0, &["token", "create", server.host.name()])?.stdout)?;
        }
        site.wait_for_voters(self, self.servers.len())?;
        Ok(site)
    }

    /// Does what one reason to wait asks for. False: the command that waits is not so far yet.
    #[allow(clippy::print_stdout, reason = "a night that fails is read by what was asked in it")]
    fn answer(&self, why: &Value, person: Person<'_>) -> Result<bool> {
        let said = |key: &str| why[key].as_str().unwrap_or_default();
        let (member, acts) =
            said("remedy").trim_start_matches("on ").split_once(": ").context("no member")?;
        let server = self.servers.iter().find(|server| server.host.name() == member).context("no server")?;
        let word = said("text").split_once("lockkeeper manual confirm ").map(|(_, rest)| rest);
        let word = word.and_then(|rest| rest.split(|c: char| c.is_whitespace() || "\"\\".contains(c)).next());
        let waits = !said("text").contains("not yet");
        let shown = if waits { server.lockkeeper(&["manual", "show"])? } else { String::new() };
        if waits && shown.is_empty() {
            return Ok(false);
        }
        println!("{}: {}", said("subject"), said("remedy"));
        let succeeded = person(&Asked { server, acts, word, shown: &shown })?;
        match word {
            Some(word) => server.lockkeeper(&["manual", "confirm", word])?,
            None if !waits => String::new(),
            None if succeeded => server.lockkeeper(&["manual", "done"])?,
            None => server.lockkeeper(&["manual", "failed", "--reason", "the dialog says Failed"])?,
        };
        Ok(true)
    }

    /// Follows the rollout until it is in this state. Answers what `status --json` says of it then.
    fn follow(&self, site: &Site, person: Person<'_>, state: &str) -> Result<String> {
        let mut answered = BTreeSet::new();
        // Only a new question starts the time anew, and what the person cannot do ends the test at once.
        loop {
            let mut last_going = Instant::now();
            let rollout = wait_for(&format!("a question, or the rollout to be {state}"), WITHIN, || {
                let rollout = site.json(self, 0, &["status", "--json"])?["rollout"].take();
                if rollout["state"] != "halted" {
                    last_going = Instant::now();
                }
                let may_turn = !self.file.contains("on_failure = \"halt\"")
                    && last_going.elapsed() < POLICY_DECIDES_WITHIN;
                let is_over = rollout["state"] == state || (rollout["state"] == "halted" && !may_turn);
                ensure!(is_over || questions(&rollout, &answered).next().is_some(), "{:#}", rollout["why"]);
                Ok(Some(rollout))
            })?;
            match rollout["state"].as_str() {
                Some(now) if now == state => return Ok(rollout.to_string()),
                Some("halted") => bail!("it has halted: {:#}", rollout["why"]),
                _ => {}
            }
            for (key, why) in questions(&rollout, &answered).collect::<Vec<_>>() {
                if self.answer(why, person).with_context(|| why.to_string())? {
                    answered.insert(key);
                }
            }
        }
    }

    /// Each tool of Windows is a Python here, and on a busy machine a look at all of them may pass its limit.
    fn begin(&self, site: &Site) -> Result<()> {
        wait_for("looks that end in time", WITHIN, || match site.begin(self) {
            Err(slow) if format!("{slow:#}").contains("timed out after") => Err(slow),
            begun => Ok(Some(begun)),
        })?
    }

    /// The person says that the dialog has failed, and the operator restores.
    fn failing_rollout(&self, site: &Site, person: Person<'_>) -> Result<()> {
        self.begin(site)?;
        let halted = self.follow(site, person, "halted")?;
        ensure!(halted.contains("the dialog says Failed"), "it has halted for another reason: {halted}");
        site.told(self, WITHIN, &["lockkeeper rollback"])?;
        wait_for("the failed attempt to be closed", WITHIN, || {
            match site.operator(self, &["restore", "--reason", "it cannot be converted"]) {
                Err(early) if early.to_string().contains("LK3016") => Err(early),
                answered => Ok(Some(answered)),
            }
        })??;
        self.follow(site, person, "restored")?;
        site.ends(self, WITHIN, "restored")
    }

    fn good_rollout(&self, site: &Site, person: Person<'_>) -> Result<String> {
        let (since, first) = (Nodes::now()?, &self.servers[0]);
        self.begin(site)?;
        let completed = self.follow(site, person, "completed")?;
        site.ends(self, WITHIN, "completed")?;
        let upgraded = self.nodes.happened(first.host, "upgrade-begin", since)?;
        ensure!(upgraded || first.wine.is_none(), "the member on Windows did not upgrade");
        Ok(completed)
    }

    /// Rolls the completed upgrade back. This ends a scenario: members on Windows then remove the agent's package.
    fn rollback_after_completion(&self, site: &Site, person: Person<'_>) -> Result<()> {
        site.as_person(self, 0, BEA, &["rollback", "--approve"])?.ok()?;
        site.operator(self, &["rollback", "--yes", "--reason", "users report errors"])?;
        self.follow(site, person, "restored")?;
        site.ends(self, WITHIN, "restored")?;
        self.servers.iter().filter_map(|server| server.wine.as_ref()).try_for_each(Wine::uninstall)
    }
}

/// The parameters for Linux members, which have [`SHARE`] mounted at `directory`.
fn mounted(parameters: &str, directory: &str) -> String {
    let local = |text: &str| match text.strip_prefix(SHARE) {
        Some(rest) => format!("{directory}{}", rest.replace('\\', "/")),
        None => text.to_owned(),
    };
    parameters.split('\'').map(local).collect::<Vec<_>>().join("'")
}

/// Reasons to wait that ask for a person and have no answer yet, each with what tells it from others.
fn questions<'r>(
    rollout: &'r Value,
    answered: &BTreeSet<String>,
) -> impl Iterator<Item = (String, &'r Value)> {
    let all = rollout["why"].as_array().into_iter().flatten().filter(|why| why["code"] == "by-hand");
    all.map(|why| (format!("{} {}", why["subject"], why["remedy"]), why))
        .filter(|(key, _)| !answered.contains(key))
}
