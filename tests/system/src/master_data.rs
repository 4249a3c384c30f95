//! Three nodes of the Profisee stand-in (`tests/standins/profisee`) on one PostgreSQL and one shared file
//! repository behind HAProxy, with somebody who asks all the time. Knows the stand-in and its checker; links
//! nothing of Lockkeeper.

use crate::bed::{
    DB,
    host::Host,
    nodes::{Nodes, Product},
    process::{Ran, wait_for},
    site::Ground as _,
    tools,
};
use anyhow::{Context as _, Result, ensure};
use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

/// The release the bed starts with.
pub const OLD: &str = "23.2.0";
/// The release it is taken to.
pub const NEW: &str = "24.1.0";

/// What operators get for people who work Configuration Manager.
const SHIPPED: &str = include_str!("../../../deploy/sample/profisee-by-hand");
/// From the word that a person has to upgrade the database until the login for it is shown.
const SHOWN_WITHIN: Duration = Duration::from_secs(120);

/// A database of somebody else's, on the same server.
const ELSEWHERE: &str = "elsewhere";

const PROFISEE: Product = Product {
    name: "profisee",
    releases: &[OLD, NEW],
    databases: &[("main", "profisee")],
    arguments: "\"$@\" --release {release}",
    login: ("profisee", "master-data-of-the-bed"),
    port: 80,
    health: "/Profisee/rest/health",
    cluster: ("master-data", "profisee-v2"),
    parameters: PARAMETERS,
};

#[derive(Debug)]
pub struct MasterData {
    /// Its nodes, balancer and database. `n1` is the primary.
    pub nodes: Nodes,
}

impl MasterData {
    /// Installs both releases everywhere, makes instances of the old one and starts them, the primary first.
    pub fn start() -> Result<Self> {
        let nodes = Nodes::start(PROFISEE, |host, store| {
            if host.name() == "n1" {
                fill(store)?;
            }
            tools::script(&host.directory().join("opt/profisee/by-hand"), SHIPPED)?;
            let etc = host.directory().join("etc/profisee");
            fs::write(etc.join("answers"), answers(host, store, PROFISEE.login))?;
            let placeholders = ("{credential.user}", "{credential.password}");
            Ok(fs::write(etc.join("answers.template"), answers(host, store, placeholders))?)
        })?;
        nodes.users_come("/Profisee/")?;
        Ok(Self { nodes })
    }

    /// Somebody saves the strategy for addresses.
    pub fn save_strategy(&self, valid: bool) -> Result<()> {
        let sql = format!("update strategy set valid = {valid} where name = 'Addresses'");
        self.nodes.postgres.ask(PROFISEE.name, &sql).map(drop)
    }

    /// Whether the upgrade will find a record that it cannot convert.
    pub fn damage(&self, damaged: bool) -> Result<()> {
        let sql = if damaged {
            "insert into record values ('damaged', null, 'somebody')"
        } else {
            "delete from record where id = 'damaged'"
        };
        self.nodes.postgres.ask(PROFISEE.name, sql).map(drop)
    }

    /// The cluster file of a site where people work Configuration Manager.
    pub fn file_by_hand(&self) -> Result<String> {
        let mut file = self.nodes.cluster_file();
        for (commands, hand) in BY_HAND {
            ensure!(file.contains(commands), "{commands:?} is not in {file}");
            file = file.replace(commands, hand);
        }
        Ok(file)
    }

    /// Somebody removes a secondary's instance with the old release.
    pub fn remove_by_hand(&self, host: &Host) -> Result<()> {
        PROFISEE.control(host, &["remove", "/opt/profisee/current"])
    }

    /// Somebody reads on the primary what is shown there, and does it with the login that is shown.
    pub fn upgrade_by_hand(&self) -> Result<()> {
        let host = &self.nodes.members[0];
        let file = host.directory().join("run/profisee-by-hand");
        let shown = wait_for("the login to be shown", SHOWN_WITHIN, || Ok(fs::read_to_string(&file).ok()))?;
        ensure!(shown.contains("must be ticked") && shown.contains("user="), "this is shown: {shown}");
        let mode = fs::metadata(&file)?.permissions().mode();
        ensure!(mode & 0o777 == 0o600, "others can read the login: {mode:o}");
        PROFISEE.control(host, &["upgrade", NEW, "/run/profisee-by-hand"])
    }

    /// Somebody makes a host's instance anew, unless it is as it shall be.
    pub fn configure_by_hand(&self, host: &Host) -> Result<()> {
        PROFISEE.control(host, &["configure"])
    }

    /// Somebody puts subscribers that were built for `release` into the new release's folder.
    pub fn new_subscribers(&self, release: &str) -> Result<()> {
        Ok(fs::write(subscriber(&self.nodes.store(), NEW), format!("{release}\n"))?)
    }

    /// Whether a secondary that is in no cluster file has an instance on this database. It never answers.
    pub fn undeclared_secondary(&self, registered: bool) -> Result<()> {
        let sql = if registered {
            "insert into meta.tSystemCluster values ('CLIENT')"
        } else {
            "delete from meta.tSystemCluster where ServerName = 'CLIENT'"
        };
        self.nodes.postgres.ask(PROFISEE.name, sql).map(drop)
    }

    /// Restarts a server: its service comes back if it starts by itself.
    pub fn restart(&self, host: &Host) -> Result<()> {
        PROFISEE.control(host, &["boot"])
    }

    /// Somebody chooses Create a New Cluster on a secondary, with an empty database.
    pub fn choose_another_database(&self, host: &Host) -> Result<()> {
        let sql = format!("create database {ELSEWHERE} owner {}", PROFISEE.login.0);
        self.nodes.postgres.ask("postgres", &sql)?;
        choose(host, ("secondary", PROFISEE.name), ("primary", ELSEWHERE))
    }

    /// From here on it is told the right one again.
    pub fn choose_the_existing_database(&self, host: &Host) -> Result<()> {
        choose(host, ("primary", ELSEWHERE), ("secondary", PROFISEE.name))
    }

    /// Members that Configuration Manager has made an instance on.
    pub fn instances(&self) -> Vec<&str> {
        let made = |host: &&Host| host.directory().join("etc/profisee/instance").exists();
        self.nodes.members.iter().filter(made).map(Host::name).collect()
    }

    /// What somebody does who reads the vendor's page too fast: the primary goes first, and the new folder
    /// gets old subscribers.
    pub fn upgrade_the_primary_alone(&self) -> Result<()> {
        let host = &self.nodes.members[0];
        self.new_subscribers(OLD)?;
        PROFISEE.control(host, &["stop"])?;
        PROFISEE.control(host, &["upgrade", NEW, "/etc/profisee/answers"])?;
        PROFISEE.switch(host, NEW)?;
        PROFISEE.control(host, &["start"])
    }

    /// What somebody does who has no backup and is in a hurry, in the right order: the upgrade fails, and the old release is
    /// asked to go on.
    pub fn upgrade_without_a_backup(&self) -> Result<()> {
        for host in self.nodes.members.iter().rev() {
            PROFISEE.control(host, &["stop"])?;
            if host.name() != "n1" {
                PROFISEE.control(host, &["remove", "/opt/profisee/current"])?;
            }
        }
        let primary = &self.nodes.members[0];
        let failed = PROFISEE.control(primary, &["upgrade", NEW, "/etc/profisee/answers"]);
        let failed = format!("{:#}", failed.err().context("the upgrade did not fail")?);
        ensure!(failed.contains("Invalid: Addresses"), "it failed for another reason: {failed}");
        println!("{failed}");
        let refused = PROFISEE.control(primary, &["start"]);
        println!("{:#}", refused.err().context("the old release took what is left")?);
        Ok(())
    }

    /// Checks the nodes' own events since `since` and the records that are served now.
    pub fn verify(&self, since: f64, version: &str, upgrades: u32) -> Result<Ran> {
        self.nodes.verify(since, (version, upgrades), |evidence| {
            let records = evidence.join("records");
            fs::write(&records, self.nodes.postgres.ask(PROFISEE.name, "select id from record")?)?;
            Ok(vec!["--records".to_owned(), tools::path(&records)?.to_owned()])
        })
    }
}

/// What the dialog is told about role and database, from here on.
fn choose(host: &Host, was: (&str, &str), is: (&str, &str)) -> Result<()> {
    let file = host.directory().join("etc/profisee/answers");
    let database = |(role, name): (&str, &str)| format!("role={role}\ndatabase={DB}:5432/{name}\n");
    Ok(fs::write(&file, fs::read_to_string(&file)?.replace(&database(was), &database(is)))?)
}

/// A subscriber in the folder of a release.
fn subscriber(store: &Path, release: &str) -> PathBuf {
    store.join(release).join("Subscribers/Workflow.dll")
}

/// A file repository for each release.
fn fill(store: &Path) -> Result<()> {
    for release in [OLD, NEW] {
        fs::create_dir_all(store.join(release).join("Subscribers"))?;
        fs::write(subscriber(store, release), format!("{release}\n"))?;
    }
    fs::create_dir(store.join(OLD).join("Attachments"))?;
    Ok(fs::write(store.join(OLD).join("Attachments/contract.pdf"), "signed\n")?)
}

/// What the dialog of Configuration Manager is told on this host.
fn answers(host: &Host, store: &Path, (user, password): (&str, &str)) -> String {
    let role = if host.name() == "n1" { "primary" } else { "secondary" };
    let (database, files) = (format!("{DB}:5432/{}", PROFISEE.name), store.display());
    let (service_user, service_password) = PROFISEE.login;
    format!(
        "app=Profisee\nrole={role}\ndatabase={database}\nuser={user}\npassword={password}\nfiles={files}\n\
         service_user={service_user}\nservice_password={service_password}\nprimary=http://n1/Profisee\nclient_id=7c1e\n"
    )
}

/// What stands in [`PARAMETERS`], and what stands there where people work Configuration Manager.
const BY_HAND: [(&str, &str); 2] = [
    ("[parameters.instance]\n", "[parameters.instance]\ntool   = \"hand\"\n"),
    (
        r#"["/opt/profisee/profiseectl", "upgrade", "{to}", "{credential.file}"]"#,
        r#"["/opt/profisee/by-hand", "{credential.file}", "/opt/profisee/profiseectl", "upgraded", "{to}"]"#,
    ),
];

const PARAMETERS: &str = r#"[parameters]
address     = "http://{member.host}"
release     = { directory = "/opt/profisee" }
schema      = { query = "select schema from product", after = "2410" }
subscribers = { fit = ["{release}/bin/profisee", "subscribers"] }
attachments = { old = "{store}/{from}/Attachments", new = "{store}/{to}/Attachments" }
settle      = "800ms"

[parameters.service]
start  = ["/opt/profisee/profiseectl", "start"]
stop   = ["/opt/profisee/profiseectl", "stop"]
status = ["/opt/profisee/profiseectl", "status"]

[parameters.instance]
remove = ["/opt/profisee/profiseectl", "remove", "{release.link}"]
gone   = ["/opt/profisee/profiseectl", "gone"]
made   = ["/opt/profisee/profiseectl", "made", "{version}", "{db}:5432/profisee"]

[parameters.autostart]
read  = ["/opt/profisee/profiseectl", "autostart"]
write = ["/opt/profisee/profiseectl", "autostart", "{setting.value}"]

[parameters.upgrade]
run      = ["/opt/profisee/profiseectl", "upgrade", "{to}", "{credential.file}"]
login    = "/etc/profisee/answers.template"
estimate = "5s"

[parameters.strategies]
confirm = false
invalid = "select coalesce(string_agg(name, ', '), '') from strategy where not valid"
"#;
