//! Three nodes of a stand-in on one PostgreSQL behind one HAProxy, and the verification of their rollouts. Knows no
//! product.

use super::{
    DB,
    cluster_file::{PRODUCTION, Place, cluster_file},
    haproxy::Haproxy,
    host::Host,
    hosts::{Directory, Hosts},
    network::{Guard, Switch},
    postgres::Postgres,
    process::{self, Ran, wait_for},
    site::Ground,
    tools::{self, Share},
};
use anyhow::{Context as _, Result, ensure};
use std::{
    cell::Cell,
    fs::{self, File},
    net::Ipv4Addr,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

/// A start with an upgrade in it takes about three seconds.
const WITHIN: Duration = Duration::from_secs(180);
/// What nodes do by themselves they do several times a second.
const NOTICED_WITHIN: Duration = Duration::from_secs(120);
/// A node that is in no cluster file, as it calls itself at the database.
const FORGOTTEN: &str = "forgotten";
/// Asks until its host's end, each time by a new connection. Whoever is not served says nothing. One curl counts through fragments,
/// which are not sent: to start one for each request took a tenth of a processor.
const USER: &str = "exec curl -s -m 2 -o /dev/null --rate 5/s -H 'Connection: close' \"$0#[1-1000000]\"";

/// What is known of a stand-in beforehand.
#[derive(Debug, Clone, Copy)]
pub struct Product {
    pub name: &'static str,
    /// What it starts with, and what it is taken to, hop by hop.
    pub releases: &'static [&'static str],
    pub databases: &'static [(&'static str, &'static str)],
    /// What its program is told, with `{release}`.
    pub arguments: &'static str,
    /// Login and password of its nodes.
    pub login: (&'static str, &'static str),
    /// Where they answer.
    pub port: u16,
    /// What they answer when they are up.
    pub health: &'static str,
    /// The cluster's name, and the profile that it is upgraded by.
    pub cluster: (&'static str, &'static str),
    /// What an operator writes under `[parameters]`, with `{db}`, `{store}` and the list `{members}`.
    pub parameters: &'static str,
}

impl Product {
    /// Works the site's script on a host.
    pub fn control(&self, host: &Host, words: &[&str]) -> Result<()> {
        let script = format!("/opt/{0}/{0}ctl", self.name);
        let argv: Vec<&str> = std::iter::once(script.as_str()).chain(words.iter().copied()).collect();
        host.run(WITHIN, &argv)?.ok().map(drop)
    }

    /// Starts the node of a host and waits until it answers.
    pub fn bring_up(&self, host: &Host) -> Result<()> {
        self.control(host, &["start"])?;
        let url = format!("http://127.0.0.1:{}{}", self.port, self.health);
        let answers = || host.run(WITHIN, &["curl", "-sSf", "-m", "5", &url])?.ok().map(Some);
        wait_for(&format!("{} on {}", self.name, host.name()), WITHIN, answers)
            .with_context(|| format!("see the logs below {}", host.directory().join("log").display()))
            .map(drop)
    }

    /// The release that a host uses from its next start on.
    pub fn switch(&self, host: &Host, release: &str) -> Result<()> {
        let opt = host.directory().join("opt").join(self.name);
        symlink(release, opt.join("next"))?;
        Ok(fs::rename(opt.join("next"), opt.join("current"))?)
    }

    fn install(&self, host: &Host, python: &Path) -> Result<()> {
        let name = self.name;
        for folder in ["etc", "log"] {
            fs::create_dir_all(host.directory().join(folder).join(name))?;
        }
        let opt = host.directory().join("opt").join(name);
        let node = tools::standin(name, &format!("{name}.py"));
        for release in self.releases {
            fs::create_dir_all(opt.join(release).join("bin"))?;
            fs::write(opt.join(release).join("VERSION"), format!("{release}\n"))?;
            let told = self.arguments.replace("{release}", &format!("/opt/{name}/{release}"));
            let program = format!("exec {} {} {told}\n", tools::path(python)?, tools::path(&node)?);
            let program = format!("#!/bin/sh\nexport PYTHONDONTWRITEBYTECODE=1\n{program}");
            tools::script(&opt.join(release).join("bin").join(name), &program)?;
        }
        let control = format!("{name}ctl");
        let common = fs::read_to_string(tools::standin("common", "control.sh"))?;
        let own = fs::read_to_string(tools::standin(name, &format!("{control}.sh")))?;
        tools::script(&opt.join(control), &format!("{common}\n{own}"))?;
        self.switch(host, self.releases[0])
    }
}

/// The running bed. Fields drop in order: what runs on the hosts first, then the hosts, then the files.
#[derive(Debug)]
pub struct Nodes {
    /// The balancer.
    pub haproxy: Haproxy,
    /// The database.
    pub postgres: Postgres,
    /// `n1`, `n2`, `n3`.
    pub members: Vec<Host>,
    /// The host of those who ask.
    pub client: Host,
    product: Product,
    /// The release that it is to be taken to next.
    target: Cell<&'static str>,
    switch: Switch,
    _guard: Guard,
    _lock: Vec<File>,
    directory: Directory,
}

impl Nodes {
    /// Installs both releases everywhere and starts the first, node by node. `settle_in` writes what else a host needs; it
    /// gets the storage that all members share.
    pub fn start(product: Product, settle_in: impl Fn(&Host, &Path) -> Result<()>) -> Result<Self> {
        // Its Python has the PostgreSQL driver that the nodes need.
        let python = tools::releases()?.environment(super::NEW).join("bin/python");
        let Hosts { front, db, client, members, switch, guard, lock, directory } =
            Hosts::start(Share::Light)?;
        let postgres = Postgres::start(db, directory.path())?;
        let databases: Vec<&str> = product.databases.iter().map(|(_, database)| *database).collect();
        postgres.make(&databases, product.login)?;
        for host in &members {
            product.install(host, &python)?;
            settle_in(host, &store(&directory))?;
            product.bring_up(host)?;
        }
        let all: Vec<&Host> = members.iter().collect();
        let haproxy = Haproxy::start(front, &all, product.port, product.health)?;
        for host in &members {
            haproxy.wait_up(host.name())?;
        }
        Ok(Self {
            haproxy,
            postgres,
            members,
            client,
            product,
            target: Cell::new(product.releases[1]),
            switch,
            _guard: guard,
            _lock: lock,
            directory,
        })
    }

    /// Another host on the same network, which knows `all` by name. It has to end before this bed.
    pub fn plug(&self, (name, address): (&str, Ipv4Addr), all: &[(&str, Ipv4Addr)]) -> Result<Host> {
        let host = Host::start(name, address, self.files(), all)?;
        self.switch.plug(&host)?;
        Ok(host)
    }

    /// What an operator would write of this product at another place, whose members share `store`.
    pub fn cluster_file_at(&self, place: &Place, store: &Path) -> String {
        let (db, store) = (place.db.to_string(), store.display().to_string());
        let members: Vec<&str> = place.members.iter().map(|(name, _)| *name).collect();
        let parameters = self.product.parameters.replace("{db}", &db).replace("{store}", &store);
        let parameters = parameters.replace("{members}", &format!("{members:?}"));
        let (cluster, profile) = self.product.cluster;
        let databases = (self.product.databases, self.product.login.0);
        cluster_file(place, cluster, profile, databases, &parameters)
    }

    /// From here on plans are made for another release.
    pub fn aim_at(&self, release: &'static str) {
        self.target.set(release);
    }

    /// The test passed: the bed's files go when it is dropped.
    pub fn passed(mut self) {
        self.directory.passed();
    }

    /// The wall clock as the nodes write it.
    pub fn now() -> Result<f64> {
        Ok(SystemTime::UNIX_EPOCH.elapsed()?.as_secs_f64())
    }

    /// Storage that all members share.
    pub fn store(&self) -> PathBuf {
        store(&self.directory)
    }

    /// From here on somebody asks the balancer for a page all the time.
    pub fn users_come(&self, page: &str) -> Result<()> {
        let url = self.haproxy.url()? + page;
        self.client.daemon("user", &["sh", "-c", USER, &url]).map(drop)
    }

    /// Whether the balancer sends no users to some member because somebody said so.
    pub fn somebody_is_out(&self) -> Result<bool> {
        Ok(self.haproxy.servers()?.iter().any(|(_, server)| server.admin != 0))
    }

    /// Somebody takes another node for forgotten and starts it by hand while the database is upgraded. Answers which one, once
    /// the database has refused it.
    pub fn start_beside_the_upgrade(&self, since: f64) -> Result<&str> {
        let migrating_node = wait_for("the upgrade of the database", WITHIN, || {
            let begun = self.members.iter().map(|host| self.happened(host, "upgrade-begin", since));
            Ok(begun.collect::<Result<Vec<_>>>()?.iter().position(|begun| *begun))
        })?;
        let other = &self.members[(migrating_node + 1) % self.members.len()];
        // The script may say that it did not start: by then it may be gone again.
        if let Err(error) = self.product.control(other, &["start"]) {
            println!("{}, started by hand: {error:#}", other.name());
        }
        let refused = || Ok(self.happened(other, "refused", since)?.then_some(()));
        wait_for(&format!("{} to be refused", other.name()), WITHIN, refused)?;
        Ok(other.name())
    }

    /// Another node of the product, which nobody wrote down anywhere, is connected to a database until
    /// [`Nodes::stop_the_forgotten`].
    pub fn forget_one(&self, database: &str) -> Result<()> {
        let (login, password) = self.product.login;
        let to = format!("postgresql://{login}:{password}@{DB}/{database}?application_name={FORGOTTEN}");
        self.client.daemon(FORGOTTEN, &["psql", "-X", &to, "-c", "select pg_sleep(600)"])?;
        let query = format!("select count(*) from pg_stat_activity where application_name = '{FORGOTTEN}'");
        wait_for("the forgotten node to be connected", WITHIN, || {
            Ok((self.postgres.ask("postgres", &query)? == "1").then_some(()))
        })
    }

    /// Somebody found it and switched it off.
    pub fn stop_the_forgotten(&self) -> Result<()> {
        let end = format!(
            "select pg_terminate_backend(pid) from pg_stat_activity where application_name = '{FORGOTTEN}'"
        );
        self.postgres.ask("postgres", &end).map(drop)
    }

    /// Somebody looks into the database as its superuser in the middle of the upgrade, by a program that nobody declared.
    pub fn visit_beside_the_upgrade(&self, database: &str) -> Result<()> {
        let to = format!("dbname={database} application_name=visitor");
        let visit = self.postgres.ask(&to, "select pg_sleep(600)").err().context("the visitor stayed")?;
        ensure!(
            format!("{visit:#}").contains("terminating connection"),
            "the visitor was not ended: {visit:#}"
        );
        Ok(())
    }

    /// Whether the node on a host has told of this event since then.
    pub fn happened(&self, host: &Host, event: &str, since: f64) -> Result<bool> {
        let events = fs::read_to_string(self.events(host))?;
        let lines =
            events.lines().map(serde_json::from_str).collect::<Result<Vec<serde_json::Value>, _>>()?;
        Ok(lines.iter().any(|line| line["event"] == event && line["t"].as_f64() >= Some(since)))
    }

    /// What the node on a host really did, whatever anybody believes.
    fn events(&self, host: &Host) -> PathBuf {
        host.directory().join("log").join(self.product.name).join("events.jsonl")
    }

    /// Runs the product's checker over the nodes' own events since `since`. `more` writes what else it reads and answers its arguments.
    pub fn verify(
        &self,
        since: f64,
        (version, upgrades): (&str, u32),
        more: impl FnOnce(&Path) -> Result<Vec<String>>,
    ) -> Result<Ran> {
        let evidence = self.files().join(format!("evidence-{since}"));
        fs::create_dir_all(&evidence)?;
        let checker = tools::standin(self.product.name, "check.py");
        let mut argv = vec![tools::path(&checker)?.to_owned(), "--events".to_owned()];
        // Events first: what is written after this may be missing in them, and never in what `more` asks for.
        for host in &self.members {
            let copy = evidence.join(host.name());
            fs::copy(self.events(host), &copy)?;
            argv.push(tools::path(&copy)?.to_owned());
        }
        for (word, value) in [
            ("--since", since.to_string()),
            ("--version", version.to_owned()),
            ("--upgrades", upgrades.to_string()),
        ] {
            argv.extend([word.to_owned(), value]);
        }
        argv.extend(more(&evidence)?);
        process::run(WITHIN, &argv.iter().map(String::as_str).collect::<Vec<_>>())
    }
}

impl Ground for Nodes {
    fn hosts(&self) -> Vec<&Host> {
        self.members.iter().collect()
    }

    fn desk(&self) -> &Host {
        &self.client
    }

    fn files(&self) -> &Path {
        self.directory.path()
    }

    fn cluster_file(&self) -> String {
        self.cluster_file_at(&PRODUCTION, &self.store())
    }

    fn target(&self) -> &str {
        self.target.get()
    }
}

/// Shows what a checker said, and fails unless everything held.
pub fn good(verdict: Result<Ran>) -> Result<()> {
    let ran = verdict?;
    println!("\n{}", ran.stdout);
    ensure!(ran.code == 0, "{}{}", ran.stdout, ran.stderr);
    Ok(())
}

/// The control: waits until a checker notices all of these wrongs. One that never finds anything would let everything pass.
pub fn noticed(verify: impl Fn() -> Result<Ran>, wrongs: &[&str]) -> Result<()> {
    let ran = wait_for("the checker to notice everything", NOTICED_WITHIN, || {
        let ran = verify()?;
        for wrong in wrongs {
            ensure!(ran.code == 1 && ran.stdout.contains(wrong), "{wrong:?} is not in\n{}", ran.stdout);
        }
        Ok(Some(ran))
    })?;
    println!("\n{}", ran.stdout);
    Ok(())
}

fn store(bed: &Directory) -> PathBuf {
    bed.path().join("shared")
}
