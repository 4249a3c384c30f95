//! Three nodes of a real Keycloak on one PostgreSQL behind HAProxy, with people who use them, and the judge of their nights. Knows
//! the product; links nothing of Lockkeeper.

pub mod mysql;

use crate::bed::{
    haproxy::Haproxy,
    host::{Daemon, Host},
    hosts::{Directory, Hosts},
    load::Load,
    network::{Guard, Switch},
    postgres::Postgres,
    process::{Ran, run, wait_for},
    site::{Ground, Site},
    tools::{self, Share},
};
use anyhow::{Context as _, Result};
use std::{
    fs::{self, File, OpenOptions},
    io::Write as _,
    os::unix::fs::{chown, symlink},
    path::{Path, PathBuf},
    time::Duration,
};

/// The release the bed starts with.
pub const OLD: &str = "26.4.0";
/// The release it is taken to.
pub const NEW: &str = "26.7.3";

/// Its database, which also is the name of the database's owner.
pub(crate) const DATABASE: &str = "keycloak";
const PASSWORD: &str = "keycloak-of-the-bed";
/// Starts and stops it on every host.
pub(crate) const CONTROL: &str = "/opt/keycloak/keycloakctl";
const PORT: u16 = 8080;
/// Where it tells whether it is well.
const MANAGEMENT: u16 = 9000;
const READY: &str = "/health/ready";
/// Who is stopped goes out by Lockkeeper's word. One that is merely busy may say for a moment that it is not well.
const CHECKS: &str = "port 9000 inter 1s rise 1 fall 20";
/// Its user on every host.
const USER: u32 = 7700;
/// Requests a second. More would keep the machine from starting members.
const RATE: u32 = 6;
/// The first start makes the database: 20 s on an idle machine.
const READY_WITHIN: Duration = Duration::from_secs(900);
/// One question, or one copy of a release.
const WITHIN: Duration = Duration::from_secs(120);
/// What operators get to start from.
const CLUSTER: &str = include_str!("../../../deploy/sample/keycloak.toml");

/// Each of its Java programs runs for a minute or two: neither the better compiler nor a look at every class pays for itself.
const JAVA: &str = "-XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote";

const SETTINGS: &str = "db-username=keycloak
http-enabled=true
hostname-strict=false
proxy-headers=xforwarded
db-pool-initial-size=10
db-pool-min-size=10
log=console,file
";

/// Everything that people have in it, and how far its structure came. A migration leaves accounts and their passwords as they are.
const ROWS: [(&str, &str); 6] = [
    ("user_entity", "id"),
    ("credential", "id"),
    ("realm", "id"),
    ("client", "id"),
    ("migration_model", "id"),
    ("databasechangelog", "concat_ws(' ', id, author, filename)"),
];

const FACTS: &str = "select json_build_object(
  'version', (select version from migration_model order by update_time desc limit 1),
  'owners', (select json_agg(distinct tableowner) from pg_tables where schemaname = 'public'),
  'minted', (select coalesce(json_agg(rolname), '[]') from pg_roles where starts_with(rolname, 'lk_')),
  'nodes', (select coalesce(json_agg(name order by name), '[]') from jgroups_ping))";

/// The running bed. Fields drop in order: what runs on the hosts first, then the hosts, then the files.
#[derive(Debug)]
pub struct Keycloak {
    /// The balancer.
    pub haproxy: Haproxy,
    /// The database.
    pub postgres: Postgres,
    /// `n1`, `n2`, `n3`.
    pub members: Vec<Host>,
    client: Host,
    _switch: Switch,
    _guard: Guard,
    _lock: Vec<File>,
    directory: Directory,
}

/// One night with people at work.
#[derive(Debug)]
pub struct Night {
    load: Load,
    samples: Daemon,
    evidence: PathBuf,
    since: String,
}

impl Keycloak {
    /// Installs both releases everywhere and starts the old one. The first node makes the database, the others follow together.
    pub fn start() -> Result<Self> {
        let releases = tools::keycloaks()?;
        let Hosts { front, db, client, members, switch, guard, lock, directory } =
            Hosts::start(Share::Heavy)?;
        let postgres = Postgres::start(db, directory.path())?;
        postgres.make(&[DATABASE], (DATABASE, PASSWORD))?;
        let url = format!("jdbc:postgresql://{}:5432/{DATABASE}", postgres.address()?);
        let haproxy = start_nodes(&members, front, &releases, &url)?;
        let (_switch, _guard, _lock) = (switch, guard, lock);
        Ok(Self { haproxy, postgres, members, client, _switch, _guard, _lock, directory })
    }

    /// Starts the agents, with a balancer that holds requests for a little less than patient clients wait.
    pub fn with_hold(&mut self) -> Result<Site> {
        self.haproxy.hold_behind_tls(155)?;
        let site = Site::beside(self)?;
        site.put_cluster(
            self,
            &self.cluster_file().replace("[balancers.front]", "[balancers.front]\nhold = '150s'"),
        )?;
        Ok(site)
    }

    /// From here on a migration finds no room for what it writes, once `sets` change sets are through. Keycloak records each.
    pub fn fill_the_disk(&self, sets: u32) -> Result<()> {
        let rule = format!(
            "create schema bed;
             create function bed.no_room() returns trigger language plpgsql as $$ begin
               if (select count(*) from public.databasechangelog where deployment_id = new.deployment_id) >= {sets} then
                 raise exception 'could not extend file: No space left on device' using errcode = 'disk_full';
               end if;
               return new;
             end $$;
             create trigger no_room before insert on public.databasechangelog for each row execute function bed.no_room();"
        );
        self.postgres.ask(DATABASE, &rule).map(drop)
    }

    /// Somebody has bought a larger disk.
    pub fn make_room(&self) -> Result<()> {
        self.postgres.ask(DATABASE, "drop schema bed cascade").map(drop)
    }

    /// People come to work. Returns when `accounts` of theirs are acknowledged.
    pub fn night(&self, name: &str, accounts: usize) -> Result<Night> {
        let evidence = self.files().join(name);
        fs::create_dir_all(&evidence)?;
        let samples = self.haproxy.sample(&evidence.join("states.jsonl"))?;
        let load = Load::of("keycloak/people.py", &self.client, RATE, &evidence.join("client.jsonl"))?;
        load.wait_acknowledged(accounts)?;
        self.rows(&evidence.join("rows-before.jsonl"))?;
        Ok(Night { load, samples, evidence, since: self.postgres.now()? })
    }

    /// Waits for `accounts` more, sends people home, and has the night judged by what others wrote down.
    pub fn judge(&self, night: Night, accounts: usize, more: &[&str]) -> Result<Judged> {
        let Night { load, samples, evidence, since } = night;
        load.wait_acknowledged(accounts)?;
        load.stop()?;
        samples.stop()?;
        self.rows(&evidence.join("rows-after.jsonl"))?;
        fs::write(evidence.join("facts.json"), self.postgres.ask(DATABASE, FACTS)?)?;
        fs::copy(self.postgres.csvlog(), evidence.join("postgresql.csv"))?;
        fs::copy(self.haproxy.log(), evidence.join("haproxy.log"))?;
        let served = self.members.iter().map(|host| Ok((host.name().to_owned(), served(host)?.into())));
        let served: serde_json::Map<_, _> = served.collect::<Result<_>>()?;
        fs::write(evidence.join("served.json"), serde_json::to_vec(&served)?)?;
        let judged = Judged { evidence, since };
        crate::bed::nodes::good(judged.by(more))?;
        Ok(judged)
    }

    fn rows(&self, file: &Path) -> Result<()> {
        let tables = ROWS.map(|(table, key)| {
            format!("select json_build_object('table', '{table}', 'key', {key}, 'row', to_jsonb(t)) from {table} t")
        });
        Ok(fs::write(file, self.postgres.ask(DATABASE, &tables.join(" union all "))? + "\n")?)
    }

    /// How many accounts the database has, and the version that each member serves.
    pub fn accounts_and_versions(&self) -> Result<(u64, Vec<String>)> {
        let accounts = self.postgres.ask(DATABASE, "select count(*) from user_entity")?.trim().parse()?;
        Ok((accounts, self.members.iter().map(served).collect::<Result<_>>()?))
    }

    /// People create at least so many accounts.
    pub fn create_accounts(&self, name: &str, accounts: usize) -> Result<()> {
        let Night { load, samples, .. } = self.night(name, accounts)?;
        load.stop()?;
        samples.stop().map(drop)
    }

    /// The databases that belong to it.
    pub fn databases(&self) -> Result<Vec<String>> {
        let query =
            format!("select datname from pg_database where starts_with(datname, '{DATABASE}') order by 1");
        Ok(self.postgres.ask("postgres", &query)?.lines().map(str::to_owned).collect())
    }

    /// The test passed: the bed's files go when it is dropped.
    pub fn passed(mut self) {
        self.directory.passed();
    }
}

/// What a night left behind.
#[derive(Debug)]
pub struct Judged {
    evidence: PathBuf,
    since: String,
}

impl Judged {
    /// The oracle's verdict, with more words for it.
    pub fn by(&self, more: &[&str]) -> Result<Ran> {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../oracle/keycloak.py");
        let words = ["python3", tools::path(&script)?, tools::path(&self.evidence)?, "--since", &self.since];
        run(WITHIN, &[&words[..], &["--version", OLD, NEW], more].concat())
    }
}

/// Installs and starts all nodes on the database at `url`, and their balancer.
fn start_nodes(members: &[Host], front: Host, releases: &Path, url: &str) -> Result<Haproxy> {
    for host in members {
        install(host, releases, url).with_context(|| format!("installing {}", host.name()))?;
    }
    let (first, others) = members.split_first().context("it has members")?;
    bring_up(std::slice::from_ref(first))?;
    bring_up(others)?;
    let all: Vec<&Host> = members.iter().collect();
    let haproxy = Haproxy::start_checking(front, &all, PORT, (READY, CHECKS))?;
    for host in members {
        haproxy.wait_up(host.name())?;
    }
    Ok(haproxy)
}

/// Lays out `/opt/keycloak` and the user that it runs as.
fn install(host: &Host, releases: &Path, url: &str) -> Result<()> {
    let etc = host.directory().join("etc");
    for (file, line) in [
        ("passwd", format!("keycloak:x:{USER}:{USER}::/var/lib/keycloak:/usr/sbin/nologin\n")),
        ("group", format!("keycloak:x:{USER}:\n")),
    ] {
        OpenOptions::new().append(true).open(etc.join(file))?.write_all(line.as_bytes())?;
    }
    fs::write(etc.join("keycloak.java"), JAVA)?;
    let opt = host.directory().join("opt/keycloak");
    fs::create_dir_all(&opt)?;
    for version in [OLD, NEW] {
        let release = opt.join(version);
        run(WITHIN, &["cp", "-r", tools::path(&releases.join(version))?, tools::path(&release)?])?.ok()?;
        fs::write(
            release.join("conf/keycloak.conf"),
            format!("db-url={url}\ndb-password={PASSWORD}\n{SETTINGS}"),
        )?;
        fs::create_dir_all(release.join("data"))?;
        chown(release.join("data"), Some(USER), Some(USER))?;
    }
    symlink(OLD, opt.join("current"))?;
    tools::script(&opt.join("keycloakctl"), include_str!("../scripts/keycloak/keycloakctl.sh"))
}

/// Starts these nodes and waits until all of them are well.
fn bring_up(hosts: &[Host]) -> Result<()> {
    for host in hosts {
        host.run(WITHIN, &[CONTROL, "start", "keycloak"])?.ok()?;
    }
    let url = format!("http://127.0.0.1:{MANAGEMENT}{READY}");
    for host in hosts {
        let answers = || host.run(WITHIN, &["curl", "-sSf", "-m", "10", &url])?.ok().map(Some);
        wait_for(&format!("Keycloak on {}", host.name()), READY_WITHIN, answers).with_context(|| {
            fs::read_to_string(host.directory().join("log/keycloak.log")).unwrap_or_default()
        })?;
    }
    Ok(())
}

/// The version that runs there, as it said itself when it was started last.
fn served(host: &Host) -> Result<String> {
    let log = fs::read_to_string(host.directory().join("log/keycloak.log"))?;
    let (_, last) = log.rsplit_once(") Keycloak ").context("it was never started")?;
    Ok(last.split_whitespace().next().unwrap_or_default().to_owned())
}

impl Ground for Keycloak {
    fn hosts(&self) -> Vec<&Host> {
        self.members.iter().collect()
    }

    fn desk(&self) -> &Host {
        &self.client
    }

    fn files(&self) -> &Path {
        self.directory.path()
    }

    /// The sample, by a script in place of systemd's.
    fn cluster_file(&self) -> String {
        format!("{CLUSTER}control = \"{CONTROL}\"\njava = \"{JAVA}\"\n")
            .replace("on_failure = \"rollback\"", "on_failure = \"halt\"")
    }

    fn target(&self) -> &str {
        NEW
    }
}
