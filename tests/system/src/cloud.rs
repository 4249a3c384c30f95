//! Three servers of the Prysm stand-in (`tests/standins/prysm`) on one PostgreSQL behind HAProxy. Knows the stand-in and its
//! checker; links nothing of Lockkeeper.

use crate::bed::{
    DB,
    host::Host,
    nodes::{Nodes, Product},
    process::Ran,
    tools,
};
use anyhow::Result;
use std::{fs, time::Duration};

/// The releases that may be taken to [`NEW`].
pub const SOURCES: [&str; 2] = ["2.2", "2.3.1"];
/// The release the bed is taken to.
pub const NEW: &str = "2.7";
/// A release that the vendor knows no way from.
const BETWEEN: &str = "2.3.0";
/// A service account as it has to be: its last day, and its group on the host.
pub const ACCOUNT: &str = "2099-01-01 administrator";
/// One that has expired.
pub const EXPIRED: &str = "2020-01-01 administrator";
/// Whose credentials a host has to have and lacks: nobody's.
pub const NOTHING: &str = "nothing";

const PRYSM: Product = Product {
    name: "prysm",
    releases: &[SOURCES[0], NEW, SOURCES[1], BETWEEN],
    databases: &[("main", "prysm")],
    arguments: "\"$@\" --package {release}",
    login: ("prysm", "synthesis-of-the-bed"),
    port: 80,
    health: "/macroviewer/service",
    cluster: ("cloud", "prysm-chc-v2"),
    parameters: PARAMETERS,
};
const INSTALL_WITHIN: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub struct Cloud {
    /// Its servers, balancer and database.
    pub nodes: Nodes,
}

impl Cloud {
    /// Installs an old release everywhere and starts it, server by server.
    pub fn start(release: &str) -> Result<Self> {
        Self::start_as(PRYSM, release)
    }

    /// The same with the License Database.
    pub fn with_licensing(release: &str) -> Result<Self> {
        let databases = &[("main", "prysm"), ("licensing", "licensing")];
        let bed = Self::start_as(Product { databases, ..PRYSM }, release)?;
        let setup = format!("/opt/prysm/{release}/bin/prysm");
        for host in &bed.nodes.members {
            host.run(INSTALL_WITHIN, &[&setup, "setup", "--features", "licensing"])?.ok()?;
        }
        Ok(bed)
    }

    fn start_as(product: Product, release: &str) -> Result<Self> {
        let nodes = Nodes::start(product, |host, store| {
            let etc = host.directory().join("etc/prysm");
            fs::create_dir_all(store)?;
            let facts = [
                ("cloud-port", "4433"),
                ("other-port", "8080"),
                ("logging", "auto"),
                ("autostart", "true"),
                ("account", ACCOUNT),
                ("missing", NOTHING),
            ];
            for (name, value) in facts {
                fs::write(etc.join(name), format!("{value}\n"))?;
            }
            fs::write(etc.join("answers"), answers(PRYSM.login))?;
            fs::write(etc.join("answers.template"), answers(("{credential.user}", "{credential.password}")))?;
            install(host, release, &["--database"])
        })?;
        Ok(Self { nodes })
    }

    /// Support has `confirmed` the upgrade, or `maintained` the database for it.
    pub fn support_has(&self, done: &str) -> Result<()> {
        Ok(fs::write(self.nodes.store().join(done), "PRY-4711\n")?)
    }

    /// Whether the upgrade will find something in the database that it cannot convert.
    pub fn damage(&self, damaged: bool) -> Result<()> {
        self.nodes.postgres.ask(PRYSM.name, &format!("update product set damaged = {damaged}")).map(drop)
    }

    /// Writes down something else of a host: `account`, its service account's last day and group; `other-port`, where a site of
    /// somebody else's is; `logging`, the start type of its log service; `missing`, whose credentials it lacks.
    pub fn note(&self, host: &Host, what: &str, value: &str) -> Result<()> {
        Ok(fs::write(host.directory().join("etc/prysm").join(what), format!("{value}\n"))?)
    }

    /// Somebody works the site's script on every server.
    pub fn control(&self, words: &[&str]) -> Result<()> {
        self.nodes.members.iter().try_for_each(|host| PRYSM.control(host, words))
    }

    /// What a host's page of services says.
    pub fn services(&self, host: &Host) -> Result<String> {
        let url = format!("http://127.0.0.1:{}{}", PRYSM.port, PRYSM.health);
        host.run(INSTALL_WITHIN, &["curl", "-sSf", "-m", "60", &url])?.ok()
    }

    /// What a host's IIS and service manager say of the old release's sites and service.
    pub fn settings(&self, host: &Host) -> Result<String> {
        let said = |name: &str| fs::read_to_string(host.directory().join("etc/prysm").join(name));
        let [port, start, sites] = [said("cloud-port")?, said("logging")?, said("autostart")?];
        Ok(format!("{},{},{}", port.trim(), start.trim(), sites.trim()))
    }

    /// What somebody does who goes straight to the installer: neither site nor log service is out of its way, and nobody asks which
    /// release the last server has.
    pub fn install_at_once(&self) -> Result<()> {
        let (first, last) = (&self.nodes.members[0], &self.nodes.members[2]);
        PRYSM.control(first, &["stop"])?;
        PRYSM.control(first, &["log-service"])?;
        install(first, NEW, &["--database"])?;
        PRYSM.bring_up(first)?;
        install(last, BETWEEN, &[])?;
        install(last, NEW, &[])
    }

    /// The service account of a host expires, and the host is restarted.
    pub fn expire(&self, host: &Host) -> Result<()> {
        self.note(host, "account", EXPIRED)?;
        // The service may be gone before the script has seen it.
        if let Err(error) = PRYSM.control(host, &["restart"]) {
            println!("{}, restarted: {error:#}", host.name());
        }
        Ok(())
    }

    /// Checks the servers' own events since `since`, the records that are served now, and what the hosts say.
    pub fn verify(&self, since: f64, version: &str, upgrades: u32) -> Result<Ran> {
        self.nodes.verify(since, (version, upgrades), |evidence| {
            let records = evidence.join("records");
            fs::write(&records, self.nodes.postgres.ask(PRYSM.name, "select id from entry")?)?;
            let mut more =
                vec!["--records".to_owned(), tools::path(&records)?.to_owned(), "--host".to_owned()];
            for host in &self.nodes.members {
                more.push(format!("{}={}", host.name(), self.settings(host)?));
            }
            Ok(more)
        })
    }
}

fn install(host: &Host, release: &str, features: &[&str]) -> Result<()> {
    let installer = format!("/opt/prysm/{release}/bin/prysm");
    let argv = [&[installer.as_str(), "install"][..], features].concat();
    host.run(INSTALL_WITHIN, &argv)?.ok().map(drop)
}

fn answers((user, password): (&str, &str)) -> String {
    format!("database={DB}:5432/{}\nuser={user}\npassword={password}\n", PRYSM.name)
}

const PARAMETERS: &str = r#"[parameters]
databases      = ["main"]
package        = { directory = "/opt/prysm" }
schema         = { query = "select schema from product", after = "27" }
credentials    = { work = ["/opt/prysm/prysmctl", "credentials"] }
account        = { lasts = ["/opt/prysm/prysmctl", "account", "90"] }
maintenance    = { done = ["/usr/bin/test", "-s", "{store}/maintained"] }
licences       = { applied = ["/usr/bin/true"] }
support        = { ticket = "PRY-4711", confirmed = ["/usr/bin/test", "-s", "{store}/confirmed"] }
shown          = { administration = "Prysm-admin", services = '"Synthesis.Cloud": "started", "Prysm-admin": "started"' }
administration = "http://{member.host}:4433/"
services       = "http://{member.host}/macroviewer/service"
settle         = "800ms"

[parameters.service]
start  = ["/opt/prysm/prysmctl", "start"]
stop   = ["/opt/prysm/prysmctl", "stop"]
status = ["/opt/prysm/prysmctl", "status"]

[parameters.port]
read  = ["/opt/prysm/prysmctl", "cloud-port"]
write = ["/opt/prysm/prysmctl", "cloud-port", "{setting.value}"]
unclaimed = ["/opt/prysm/prysmctl", "free"]

[parameters.ports]
free = ["/opt/prysm/prysmctl", "free", "4433"]

[parameters.logging]
read  = ["/opt/prysm/prysmctl", "logging"]
write = ["/opt/prysm/prysmctl", "logging", "{setting.value}"]

[parameters.autostart]
read  = ["/opt/prysm/prysmctl", "autostart"]
write = ["/opt/prysm/prysmctl", "autostart", "{setting.value}"]
new   = ["/opt/prysm/prysmctl", "new-autostart"]

[parameters.installation]
read  = ["/opt/prysm/prysmctl", "installed"]
write = ["/opt/prysm/prysmctl", "installed", "{setting.value}"]

[parameters.upgrade]
tool     = "command"
run      = ["/opt/prysm/prysmctl", "upgrade", "{to}", "{credential.file}"]
login    = "/etc/prysm/answers.template"
estimate = "5s"
"#;
