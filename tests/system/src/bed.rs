//! Three Kinto members on one PostgreSQL behind one HAProxy, each on a host of its own, with a client that never
//! stops asking. The bed knows the real products and the hosts they run on; it does not know Lockkeeper: a test puts
//! that on top by its command line.
//!
//! A bed belongs to the thread that started it: its hosts lose their power when that thread ends, however it ends.

pub mod arrivals;
pub mod canary;
pub mod cluster_file;
pub mod haproxy;
pub mod hosts;
pub mod kinto;
pub mod load;
pub mod nodes;
pub mod oracle;
pub mod postgres;
pub mod server;
pub mod site;
pub mod telemetry;
pub mod tools;
pub mod wine;

pub use lockkeeper_kit::{host, network, process, systemd};

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use self::haproxy::Haproxy;
use self::host::{Daemon, Host};
use self::hosts::{Directory, Hosts};
use self::kinto::Member;
use self::load::Load;
use self::network::{Guard, Switch};
use self::postgres::{APP, DATABASE, Postgres};
use self::site::Ground;
use self::tools::Share;

/// The release the bed starts with.
pub const OLD: &str = "20.6.1";
/// The release the bed is taken to.
pub const NEW: &str = "26.5.0";
/// Schema versions that belong to [`OLD`] and [`NEW`].
pub const OLD_SCHEMA: u32 = 23;
/// See [`OLD_SCHEMA`].
pub const NEW_SCHEMA: u32 = 26;

/// Addresses of the hosts. Members are `.11` to `.13`.
pub const FRONT: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 10);
/// The database host, also the place of a witness.
pub const DB: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 20);
/// Where the load comes from; also the operator's desk.
pub const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 30);
/// First member.
const MEMBERS: [(&str, Ipv4Addr); 3] = [
    ("n1", Ipv4Addr::new(10, 77, 0, 11)),
    ("n2", Ipv4Addr::new(10, 77, 0, 12)),
    ("n3", Ipv4Addr::new(10, 77, 0, 13)),
];

/// A member that nobody remembers: in no cluster file, in no balancer.
const FORGOTTEN: (&str, Ipv4Addr) = ("old4", Ipv4Addr::new(10, 77, 0, 14));
/// A database server outside of production.
const TRIAL_SERVER: (&str, Ipv4Addr) = ("db-test", Ipv4Addr::new(10, 77, 0, 29));
/// One that replays production's.
const STANDBY: (&str, Ipv4Addr) = ("db2", Ipv4Addr::new(10, 77, 0, 28));

#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Requests per second of the client, open loop. Each costs 15 ms of a processor, mostly Kinto's: who counts lost requests takes more.
    pub rate: u32,
    /// How long the test-only trigger holds each of the three migration steps (23-24, 24-25, 25-26).
    pub slow_step: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self { rate: 20, slow_step: Duration::from_secs(1) }
    }
}

/// The running bed. Fields drop in order: what runs on the hosts first, then the hosts, then the files.
#[derive(Debug)]
pub struct Bed {
    /// The balancer on host `front`.
    pub haproxy: Haproxy,
    /// The database on host `db1`.
    pub postgres: Postgres,
    /// `n1`, `n2`, `n3`.
    pub members: Vec<Member>,
    /// The host the load comes from.
    pub client: Host,
    options: Options,
    samples: Option<Daemon>,
    switch: Switch,
    _guard: Guard,
    _lock: Vec<File>,
    directory: Directory,
}

impl Bed {
    /// Builds the hosts, installs both Kinto releases on every member, and starts database, balancer and the old
    /// release everywhere. Waits until all three members are in the balancer. Takes about 12 s when the virtual
    /// environments are there already.
    pub fn start(options: Options) -> Result<Self> {
        let releases = tools::releases()?;
        let Hosts { front, db, client, members: hosts, switch, guard, lock, directory } =
            Hosts::start(Share::Heavy)?;
        let postgres = Postgres::start(db, directory.path())?;
        postgres.make(&[DATABASE], APP)?;
        let members = hosts
            .into_iter()
            .map(|host| Member::install(host, &releases, &postgres))
            .collect::<Result<Vec<_>>>()?;
        members[0].migrate_as_owner(OLD)?;
        postgres.slow_migration(options.slow_step)?;
        for member in &members {
            member.start()?;
        }
        let served: Vec<&Host> = members.iter().map(|member| &member.host).collect();
        let haproxy = Haproxy::start(front, &served, kinto::PORT, "/v1/__heartbeat__")?;
        for member in &members {
            member.wait_ready(OLD)?;
            haproxy.wait_up(member.name())?;
        }
        Ok(Self {
            haproxy,
            postgres,
            members,
            client,
            options,
            samples: None,
            switch,
            _guard: guard,
            _lock: lock,
            directory,
        })
    }

    /// The test passed: the bed's files go when it is dropped. Without this they are kept.
    pub fn passed(mut self) {
        self.directory.passed();
    }

    /// One Kinto more on a host of its own, on the same database, with the application's login and open sessions.
    /// Answers when it serves.
    pub fn start_forgotten(&mut self) -> Result<Member> {
        let host = self.plug(FORGOTTEN, self.path())?;
        let member = Member::install(host, &tools::releases()?, &self.postgres)?;
        member.start()?;
        member.wait_ready(OLD)?;
        Ok(member)
    }

    /// A second database server, with its host's files below `files`, and the cluster file that names it for trials. It has to end
    /// before this bed.
    pub fn start_trial_server(&self, files: &Path, standby: Option<&Postgres>) -> Result<(Postgres, String)> {
        let server = Postgres::start(self.plug(TRIAL_SERVER, files)?, files)?;
        let file = site::Ground::cluster_file(self);
        let admin = file.lines().find(|line| line.starts_with("admin ")).context("the database's admin")?;
        let mut keys = format!("instance = \"{}:5432\", {admin}", server.address()?);
        if let Some(standby) = standby {
            keys += &format!(", standby = \"{}:5432\"", standby.address()?);
        }
        Ok((server, file.replace(admin, &format!("{admin}\ntrial_server = {{ {keys} }}"))))
    }

    /// A standby of the database server, in the same way.
    pub fn start_standby(&self, files: &Path) -> Result<Postgres> {
        self.postgres.standby(self.plug(STANDBY, files)?, files)
    }

    fn plug(&self, (name, address): (&str, Ipv4Addr), files: &Path) -> Result<Host> {
        let host = Host::start(name, address, files, &[(name, address), ("db1", DB)])?;
        self.switch.plug(&host)?;
        Ok(host)
    }

    /// The directory that holds every host's files and all logs.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Starts the client and the sampler of the balancer's states; returns when `acknowledged` writes are in.
    pub fn start_load(&mut self, acknowledged: usize) -> Result<Load> {
        self.samples = Some(self.haproxy.sample(&self.path().join("states.jsonl"))?);
        let load = Load::start(&self.client, self.options.rate, &self.path().join("client.jsonl"))?;
        load.wait_acknowledged(acknowledged)?;
        Ok(load)
    }

    /// How many requests the client has an answer to, and those that failed.
    pub fn requests(&self) -> Result<(usize, Vec<String>)> {
        Ok(load::outcomes(&load::entries(&self.path().join("client.jsonl"))?))
    }

    /// Collects what the oracle reads, into `evidence/` below [`Bed::path`]. `since` is the database's clock when the
    /// rollout began (see [`Postgres::now`]).
    pub fn evidence(&mut self, since: &str) -> Result<oracle::Evidence> {
        if let Some(samples) = self.samples.take() {
            samples.stop()?;
        }
        let evidence = oracle::Evidence::at(self.path().join("evidence"), since)?;
        self.postgres.rows(&evidence.file("rows-after.jsonl"))?;
        fs::rename(self.path().join("rows-before.jsonl"), evidence.file("rows-before.jsonl"))
            .context("rows before the rollout: call Bed::note_rows_before first")?;
        fs::copy(self.postgres.csvlog(), evidence.file("postgresql.csv"))?;
        fs::copy(self.haproxy.log(), evidence.file("haproxy.log"))?;
        for name in ["client.jsonl", "states.jsonl"] {
            fs::copy(self.path().join(name), evidence.file(name))?;
        }
        let mut served = serde_json::Map::new();
        for member in &self.members {
            served.insert(member.name().to_owned(), member.served_version()?.into());
        }
        fs::write(evidence.file("served.json"), serde_json::to_vec(&served)?)?;
        fs::write(evidence.file("schema.txt"), self.postgres.schema_version()?.to_string())?;
        Ok(evidence)
    }

    /// Dumps every row as it is now, and returns the database's clock: the start of what the oracle looks at.
    pub fn note_rows_before(&self) -> Result<String> {
        self.postgres.rows(&self.path().join("rows-before.jsonl"))?;
        self.postgres.now()
    }
}

impl Ground for Bed {
    fn hosts(&self) -> Vec<&Host> {
        self.members.iter().map(|member| &member.host).collect()
    }

    fn desk(&self) -> &Host {
        &self.client
    }

    fn files(&self) -> &Path {
        self.path()
    }

    fn cluster_file(&self) -> String {
        kinto::cluster_file()
    }

    fn target(&self) -> &str {
        NEW
    }
}
