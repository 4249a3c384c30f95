//! Three hosts with an agent each, a host that stands for production's database, and machines whose disk is a copy of
//! a member's: each in namespaces of its own, every packet of a copy counted where it arrives.

mod members;

use crate::bed::{
    arrivals::{self, AGENTS, Arrived},
    host::{Daemon, Host},
    network::{Guard, Switch},
    process::{self, Ran, wait_for},
    site::binary,
    tools::{self, Share},
};
use anyhow::{Context as _, Result, ensure};
use lockkeeper_agent::{data::ISOLATION, isolation::IsolationNote};
use lockkeeper_kit::cluster;
use std::{
    collections::BTreeMap, fs, fs::File, net::Ipv4Addr, os::unix::fs::symlink, path::Path, time::Duration,
};

/// Any command.
const WITHIN: Duration = Duration::from_secs(60);
/// An agent's start until its socket answers, one way or the other.
const START_WITHIN: Duration = Duration::from_secs(120);

/// Production's database.
pub const DATABASE: &str = "10.77.0.20:5432";
/// The operator's desk, which a copy may talk to.
pub const DESK: &str = "10.77.0.30:8080";
/// Where a copy is.
const COPY: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 40);

const HOSTS: [(&str, [u8; 4]); 6] = [
    ("n1", [10, 77, 0, 11]),
    ("n2", [10, 77, 0, 12]),
    ("n3", [10, 77, 0, 13]),
    ("db", [10, 77, 0, 20]),
    ("desk", [10, 77, 0, 30]),
    ("copy", [10, 77, 0, 40]),
];

/// Which signs a machine shows of itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signs {
    /// A hypervisor's UUID beside machine id and card.
    Hypervisor,
    /// Machine id and card only.
    CardOnly,
}

/// What a copy keeps of the signs that lie outside its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kept {
    /// Nothing, as usual.
    Nothing,
    /// All: nothing tells it from the original.
    All,
}

/// Everything. Fields drop in order: programs end with their hosts.
pub struct CloneBed {
    hosts: BTreeMap<&'static str, Host>,
    agents: BTreeMap<String, Daemon>,
    _listeners: Vec<Daemon>,
    binary: String,
    signs: Signs,
    switch: Switch,
    _guard: Guard,
    _directory: tempfile::TempDir,
    _lock: Vec<File>,
}

impl CloneBed {
    /// Three agents in one group, a database that listens, a desk that listens.
    pub fn start(signs: Signs) -> Result<Self> {
        tools::require_root()?;
        let lock = tools::hold(Share::Light)?;
        let directory = tempfile::Builder::new().prefix("lk-clones-").tempdir()?;
        tools::let_all_pass(directory.path())?;
        let guard = Guard::set()?;
        let switch = Switch::start(directory.path())?;
        let mut bed = Self {
            hosts: BTreeMap::new(),
            agents: BTreeMap::new(),
            _listeners: Vec::new(),
            binary: binary()?,
            signs,
            switch,
            _guard: guard,
            _directory: directory,
            _lock: lock,
        };
        for (name, address) in HOSTS.into_iter().filter(|(name, _)| *name != "copy") {
            bed.plug(name, address.into())?;
        }
        for (name, at) in [("db", DATABASE), ("desk", DESK)] {
            let (address, port) = at.split_once(':').context("an address with a port")?;
            let argv = ["python3", "-m", "http.server", port, "--bind", address, "--directory", "/opt"];
            let daemon = bed.host(name).daemon("listener", &argv)?;
            bed._listeners.push(daemon);
        }
        for (name, card) in [("n1", 1), ("n2", 2), ("n3", 3)] {
            machine(bed.host(name), signs, card)?;
            settings(bed.host(name), name)?;
        }
        bed.found()?;
        Ok(bed)
    }

    fn plug(&mut self, name: &'static str, address: Ipv4Addr) -> Result<()> {
        let all: Vec<(&str, Ipv4Addr)> = HOSTS.into_iter().map(|(name, at)| (name, at.into())).collect();
        let host = Host::start(name, address, self._directory.path(), &all)?;
        self.switch.plug(&host)?;
        self.hosts.insert(name, host);
        Ok(())
    }

    fn found(&mut self) -> Result<()> {
        let cluster = cluster_file();
        fs::write(self.host("n1").directory().join("etc/lockkeeper/cluster.toml"), cluster)?;
        cluster::found(self, "library", "/etc/lockkeeper/root.pem")?;
        wait_for("a leader", START_WITHIN, || {
            let ran = self.run("n1", &["cluster", "apply", "/etc/lockkeeper/cluster.toml"])?;
            Ok((ran.code == 0).then_some(()))
        })?;
        (1..3).try_for_each(|at| cluster::join(self, at))?;
        self.whole()
    }

    /// Waits until all three vote and each knows the two others.
    pub fn whole(&self) -> Result<()> {
        wait_for("three voters whose peers are noted", START_WITHIN, || {
            let view: serde_json::Value =
                serde_json::from_str(&self.must("n1", &["members", "--json"])?.stdout)?;
            let voters =
                view["members"].as_array().map_or(0, |all| all.iter().filter(|m| m["voter"] == true).count());
            let noted = |name| fs::read_to_string(self.data(name).join("peers.json")).unwrap_or_default();
            let whole = ["n1", "n2", "n3"].iter().all(|name| noted(name).matches(":7440").count() == 2);
            Ok((voters == 3 && whole).then_some(()))
        })
    }

    /// Installs an application of which a plan can be made: version 1.0 in use, 2.0 beside it.
    pub fn install(&self) -> Result<()> {
        for name in ["n1", "n2", "n3"] {
            let app = self.host(name).directory().join("opt/app");
            for version in ["1.0", "2.0"] {
                fs::create_dir_all(app.join(version))?;
                fs::write(app.join(version).join("VERSION"), format!("{version}\n"))?;
            }
            symlink("1.0", app.join("current"))?;
        }
        // A plan needs one member that sees the database.
        let db = self.host("n1").directory().join("opt/db");
        fs::create_dir(&db)?;
        self.must("n1", &["demo-part", "app", "seed", "--database", "/opt/db/library.db"])?;
        Ok(symlink("library.db", db.join("current"))?)
    }

    /// The disk of a member that is down is found in another machine, whose number is `card`.
    pub fn move_to(&self, name: &str, card: u8) -> Result<()> {
        machine(self.host(name), self.signs, card)
    }

    /// A machine whose disk is that of `member` as it is now. Unless its `signs` are kept too its cards are others, and
    /// where there is a hypervisor it has another UUID.
    pub fn copy(&mut self, member: &str, signs: Kept) -> Result<()> {
        // What a disk holds is older than the boot of its copy.
        let data = self._directory.path().join("disk");
        copied(&self.data(member), &data)?;
        self.plug("copy", COPY)?;
        copied(&data, &self.data("copy"))?;
        let (from, to) = (self.host(member).directory(), self.host("copy").directory());
        for part in ["opt", "etc/lockkeeper", "etc/machine-id"] {
            let (source, target) = (from.join(part), to.join(part));
            if source.is_dir() {
                fs::create_dir_all(&target)?;
                copied(&source.join("."), &target)?;
            } else {
                copied(&source, &target)?;
            }
        }
        if signs == Kept::Nothing {
            machine(self.host("copy"), self.signs, 40)?;
        }
        for name in ["n1", "n2", "n3", "db"] {
            self.count(name)?;
        }
        // Kept beside the host, where nothing of it comes: what the copy was at its first boot.
        copied(&to.join("lib/lockkeeper"), &self.before())
    }

    /// The copy's disk as it was at its first boot, also what its application left; its agent is killed if it runs.
    pub fn back_to_first_boot(&mut self) -> Result<()> {
        if self.agents.contains_key("copy") {
            self.kill_agent("copy")?;
        }
        fs::remove_dir_all(self.data("copy"))?;
        copied(&self.before(), &self.data("copy"))?;
        for left in ["opt/started", "opt/runs"] {
            drop(fs::remove_file(self.host("copy").directory().join(left)));
        }
        Ok(())
    }

    /// Takes `[isolation]` and all behind it out of a host's settings: a site that never heard of it.
    pub fn never_isolated(&self, name: &str) -> Result<()> {
        let file = self.host(name).directory().join("etc/lockkeeper/agent.toml");
        let text = fs::read_to_string(&file)?;
        let (before, _) = text.split_once("[isolation]").context("a section [isolation]")?;
        Ok(fs::write(&file, before)?)
    }

    /// The unit of a host's application: the boot guard, and behind it what the application is, which reaches for the database.
    pub fn start_unit(&self, name: &str) -> Result<Daemon> {
        let application = format!("touch /opt/started /opt/runs; curl -s -m 2 http://{DATABASE}/");
        let argv = [self.binary.as_str(), "agent", "guard", "--", "sh", "-c", &application];
        self.host(name).daemon("unit", &argv)
    }

    fn before(&self) -> std::path::PathBuf {
        self._directory.path().join("before")
    }

    /// What of the copy's store and journal changed since the copying: nothing is voted and nothing is started without a
    /// record there first.
    pub fn changed(&self) -> Result<Vec<String>> {
        let mut changed = Vec::new();
        for part in ["raft.redb", "journal", "spool", "services"] {
            let (was, is) = (self.before().join(part), self.data("copy").join(part));
            if !was.exists() && !is.exists() {
                continue;
            }
            let ran = process::run(WITHIN, &["diff", "-r", tools::path(&was)?, tools::path(&is)?])?;
            if ran.code != 0 {
                changed.push(format!("{part}: {}{}", ran.stdout, ran.stderr));
            }
        }
        Ok(changed)
    }

    /// Counts the copy's packets on a production host, from now on.
    pub fn count(&self, name: &str) -> Result<()> {
        arrivals::count(self.host(name), &[COPY])
    }

    /// What arrived there.
    pub fn arrived(&self, name: &str) -> Result<Arrived> {
        arrivals::arrived(self.host(name))
    }

    pub fn host(&self, name: &str) -> &Host {
        &self.hosts[name]
    }

    /// A host's data directory, seen from the machine.
    pub fn data(&self, name: &str) -> std::path::PathBuf {
        self.host(name).directory().join("lib/lockkeeper")
    }

    pub fn start_agent(&mut self, name: &str) -> Result<()> {
        let argv = [self.binary.as_str(), "agent", "run", "--config", "/etc/lockkeeper/agent.toml"];
        let daemon = self.host(name).daemon("agent", &argv)?;
        self.agents.insert(name.to_owned(), daemon);
        Ok(())
    }

    /// `kill -9` of an agent.
    pub fn kill_agent(&mut self, name: &str) -> Result<()> {
        let daemon = self.agents.remove(name).context("the agent runs")?;
        daemon.signal("KILL")?;
        daemon.wait(WITHIN).map(drop)
    }

    /// Stops an agent where it is (`STOP`), or lets it go on (`CONT`).
    pub fn signal_agent(&self, name: &str, signal: &str) -> Result<()> {
        self.agents.get(name).context("the agent runs")?.signal(signal)
    }

    /// Whether an agent says in its log that it led in this term.
    pub fn led(&self, name: &str, term: u64) -> Result<bool> {
        let log = fs::read_to_string(self.host(name).directory().join("log/agent.err"))?;
        let term = format!("term={term}");
        Ok(log
            .lines()
            .any(|line| line.contains(" leading ") && line.split_whitespace().any(|word| word == term)))
    }

    /// Puts a member's data back to what `keep` returned, under another generation id, as a hypervisor does.
    pub fn take_back(&mut self, name: &str, to: &Path) -> Result<()> {
        self.kill_agent(name)?;
        fs::remove_dir_all(self.data(name))?;
        copied(to, &self.data(name))?;
        generation(self.host(name), 99)
    }

    /// Gives the people of one host's contexts to another, as somebody who carries them there.
    pub fn lend_context(&self, from: &str, to: &str) -> Result<()> {
        let place = |name: &str| self.host(name).directory().join("etc/lockkeeper/operators/.config");
        copied(&place(from), &place(to))
    }

    /// A snapshot of a member's data.
    pub fn keep(&self, name: &str) -> Result<std::path::PathBuf> {
        let kept = self._directory.path().join(format!("kept-{name}"));
        copied(&self.data(name), &kept)?;
        Ok(kept)
    }

    /// Wipes a member and enrols it anew, with a new token.
    pub fn enrol_anew(&mut self, name: &str) -> Result<()> {
        self.kill_agent(name)?;
        fs::remove_dir_all(self.data(name))?;
        let at = (0..3).find(|at| cluster::Members::name(self, *at) == name).context("a member")?;
        cluster::join(self, at)
    }

    /// Waits for an agent to end by itself; answers its exit status and its log.
    pub fn ends(&mut self, name: &str) -> Result<(i32, String)> {
        let status = self.agents.remove(name).context("the agent runs")?.wait(WITHIN)?;
        Ok((status, fs::read_to_string(self.host(name).directory().join("log/agent.err"))?))
    }

    /// Waits until an agent answers a status.
    pub fn answers(&self, name: &str) -> Result<()> {
        wait_for(&format!("the agent of {name} answers"), START_WITHIN, || {
            Ok((self.run(name, &["status", "--json"])?.code == 0).then_some(()))
        })
    }

    /// Waits until an agent answers that it stands in quarantine, and gives its words.
    pub fn quarantined(&self, name: &str, code: &str) -> Result<String> {
        wait_for(&format!("{name} stands in quarantine by {code}"), START_WITHIN, || {
            let ran = self.run(name, &["status"])?;
            Ok((ran.code == 3 && ran.stderr.contains(code)).then_some(ran.stderr))
        })
    }

    /// A command by the socket of a host.
    pub fn run(&self, name: &str, arguments: &[&str]) -> Result<Ran> {
        let argv: Vec<&str> = ["env", "HOME=/etc/lockkeeper/operators", &self.binary]
            .into_iter()
            .chain(arguments.iter().copied())
            .collect();
        self.host(name).run(WITHIN, &argv)
    }

    /// One that must succeed.
    pub fn must(&self, name: &str, arguments: &[&str]) -> Result<Ran> {
        let ran = self.run(name, arguments)?;
        ensure!(
            ran.code == 0,
            "{arguments:?} on {name} ended with {}:\n{}{}",
            ran.code,
            ran.stdout,
            ran.stderr
        );
        Ok(ran)
    }

    /// A program on a host that connects to an address, says nothing, and fails when its connection is cut.
    pub fn connected(&self, name: &str, at: &str) -> Result<Daemon> {
        const HOLD: &str = "import socket, sys\n\
                            held = socket.create_connection((sys.argv[1], int(sys.argv[2])))\n\
                            print('connected', flush=True)\nheld.recv(1)";
        let (address, port) = at.split_once(':').context("an address with a port")?;
        let daemon = self.host(name).daemon("held", &["python3", "-c", HOLD, address, port])?;
        let said = self.host(name).directory().join("log/held.out");
        wait_for("the connection", START_WITHIN, || {
            Ok(fs::read_to_string(&said)?.contains("connected").then_some(()))
        })?;
        Ok(daemon)
    }

    /// When the isolation of a host was last proven, unix ms; none if it is not.
    pub fn proven(&self, name: &str) -> Result<Option<u64>> {
        Ok(IsolationNote::load(&self.data(name).join(ISOLATION))?.and_then(|note| note.proven_ms))
    }

    /// Whether a host gets an answer from an address.
    pub fn reaches(&self, name: &str, at: &str) -> Result<bool> {
        let ran = self
            .host(name)
            .run(WITHIN, &["curl", "-s", "-m", "2", "-o", "/dev/null", &format!("http://{at}/")])?;
        Ok(ran.code == 0)
    }
}

fn copied(from: &Path, to: &Path) -> Result<()> {
    process::run(WITHIN, &["cp", "-a", tools::path(from)?, tools::path(to)?])?.ok().map(drop)
}

/// The signs of a machine, in a directory that stands for its `/sys` and `/etc`; `card` is its number.
fn machine(host: &Host, signs: Signs, card: u8) -> Result<()> {
    let root = host.directory().join("opt/machine");
    let put = |path: &str, text: String| -> Result<()> {
        let path = root.join(path);
        fs::create_dir_all(path.parent().context("a parent")?)?;
        Ok(fs::write(path, text)?)
    };
    fs::create_dir_all(root.join("sys/class/net/eth0/device"))?;
    put("sys/class/net/eth0/address", format!("02:00:00:00:00:{card:02x}\n"))?;
    if signs == Signs::Hypervisor {
        put("sys/class/dmi/id/product_uuid", format!("564d7a1c-93be-40f2-8d55-6e0b7c21a4{card:02}\n"))?;
        generation(host, card)?;
    }
    let id = root.join("etc/machine-id");
    if !id.exists() {
        put("etc/machine-id", format!("{card:02}23456789abcdef0123456789abcdef\n"))?;
    }
    Ok(())
}

/// What QEMU shows of the generation id: 16 bytes in the middle of a page.
fn generation(host: &Host, number: u8) -> Result<()> {
    let path = host.directory().join("opt/machine/sys/firmware/qemu_fw_cfg/by_name/etc/vmgenid_guid/raw");
    fs::create_dir_all(path.parent().context("a parent")?)?;
    let mut page = vec![0; 4096];
    page[40..56].fill(number);
    Ok(fs::write(path, page)?)
}

fn settings(host: &Host, name: &str) -> Result<()> {
    let etc = host.directory().join("etc/lockkeeper");
    fs::create_dir_all(etc.join("operators"))?;
    let address = host.address().context("a member has an address")?;
    let text = format!(
        r#"name      = "{name}"
listen    = "0.0.0.0:{AGENTS}"
advertise = "{address}:{AGENTS}"

[socket]
group = ""

[identity]
root = "/opt/machine"

[isolation]
allow     = ["{DESK}"]
forbidden = ["{DATABASE}"]
"#
    );
    Ok(fs::write(etc.join("agent.toml"), text)?)
}

fn cluster_file() -> String {
    let members: String = [("n1", 11), ("n2", 12), ("n3", 13)]
        .iter()
        .map(|(name, at)| format!("[members.{name}]\naddress = \"10.77.0.{at}:{AGENTS}\"\n"))
        .collect();
    format!(
        r#"cluster = "library"
profile = "generic"

{members}
[policy]
on_failure = "halt"
approvals  = 1

[databases.main]
engine    = "sqlite"
instances = ["/opt/db"]
name      = "library"
backups   = "/opt/backups"

[parameters]
release = {{ directory = "/opt/app" }}
version = {{ file = "{{release.link}}/VERSION" }}
schema  = {{ query = "select version from schema_version", after = "2" }}
service = {{ kind = "process", command = ["/opt/app/run"], log = "/opt/app.out" }}
upgrade = {{ command = ["/opt/app/migrate"] }}
ready   = {{ http = "http://127.0.0.1:9/health" }}
"#
    )
}
