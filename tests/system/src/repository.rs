//! Three nodes of the Alfresco stand-in (`tests/standins/alfresco`) on one PostgreSQL and one shared content store behind
//! HAProxy. Knows the stand-in and its checker; links nothing of Lockkeeper.

pub mod clones;
mod mistakes;
pub mod mysql;

use crate::bed::{
    DB,
    host::Host,
    nodes::{Nodes, Product},
    process::{Ran, run, wait_for},
    site::Ground,
    tools,
};
use anyhow::{Context as _, Result};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// The release the bed starts with.
pub const OLD: &str = "7.3.1";
/// The release it is taken to.
pub const NEW: &str = "7.4.1.3";

const ALFRESCO: Product = Product {
    name: "alfresco",
    releases: &[OLD, NEW],
    databases: &[("main", "alfresco")],
    arguments: "run --release {release} ${1:+--properties \"$1\"}",
    login: ("alfresco", "repository-of-the-bed"),
    port: 8080,
    health: "/alfresco/service/api/server",
    cluster: ("documents", "alfresco-v2"),
    parameters: PARAMETERS,
};
const COPY_WITHIN: Duration = Duration::from_secs(180);
/// Place and database of the empty repository that the new release is tried on.
const BLANK: &str = "blank";
/// Settings of an installation, and of its Solr's two cores, from its directory on.
const SETTINGS: &str = "tomcat/shared/classes/alfresco-global.properties";
const SOLR_SETTINGS: [&str; 2] =
    ["solrhome/alfresco/conf/solrcore.properties", "solrhome/archive/conf/solrcore.properties"];
/// The cluster file that operators get to start from.
const SAMPLE: &str = include_str!("../../../deploy/sample/by-scripts/alfresco.toml");
/// A file of the store: no node gets to the end of its start while it is there.
const STARTING: &str = "starting";
/// The database as somebody saved it by hand.
const SAVED: &str = "saved";

#[derive(Debug)]
pub struct Repository {
    /// Its nodes, balancer and database.
    pub nodes: Nodes,
}

impl Repository {
    /// Installs both releases everywhere and starts the old one, node by node.
    pub fn start() -> Result<Self> {
        let nodes = Nodes::start(ALFRESCO, |host, store| {
            for release in [OLD, NEW] {
                let installation = host.directory().join("opt/alfresco").join(release);
                // Nobody extended it.
                for folder in ["shared/classes/alfresco/extension", "webapps", "logs"] {
                    fs::create_dir_all(installation.join("tomcat").join(folder))?;
                }
                let settings = properties((release, ALFRESCO.name), store, ALFRESCO.login)
                    + &format!("standin.starts_while={}\n", store.join(STARTING).display());
                fs::write(installation.join(SETTINGS), settings)?;
                for core in SOLR_SETTINGS.map(|core| installation.join(core)) {
                    fs::create_dir_all(core.parent().context("it is in a directory")?)?;
                    fs::write(core, format!("data.dir.root: {}/solr\n", store.join(release).display()))?;
                }
            }
            tools::script(&host.directory().join("opt/alfresco/alfresco-run"), RUN)?;
            let blank = properties((BLANK, BLANK), store, ALFRESCO.login) + BESIDE;
            Ok(fs::write(host.directory().join("etc/alfresco/blank.properties"), blank)?)
        })?;
        let (login, _) = ALFRESCO.login;
        nodes.postgres.ask("postgres", &format!("create database {BLANK} owner {login}"))?;
        Ok(Self { nodes })
    }

    /// From here on every start of the new release logs an error that does no harm.
    pub fn let_solr_be_early(&self) -> Result<()> {
        for host in &self.nodes.members {
            let file = host.directory().join("opt/alfresco").join(NEW).join(SETTINGS);
            fs::write(&file, fs::read_to_string(&file)? + "standin.solr_is_early=1\n")?;
        }
        Ok(())
    }

    /// From here on no start ends before [`Self::let_starts_end`].
    pub fn hold_starts(&self) -> Result<()> {
        Ok(fs::write(self.nodes.store().join(STARTING), "")?)
    }

    /// Whoever is starting comes up.
    pub fn let_starts_end(&self) -> Result<()> {
        Ok(fs::remove_file(self.nodes.store().join(STARTING))?)
    }

    /// How often the new release was tried on a repository of its own and stopped again, by what it did itself.
    pub fn tries(&self) -> Result<usize> {
        let mut tries = 0;
        for host in &self.nodes.members {
            let events = host.directory().join("log").join(BLANK).join("events.jsonl");
            if events.exists() {
                tries += fs::read_to_string(events)?.matches(r#""event": "stop""#).count();
            }
        }
        Ok(tries)
    }

    /// Somebody has tested the customisations, and does what `lockkeeper status --why` says.
    pub fn sign(&self) -> Result<()> {
        let signature = self.signature();
        self.nodes.members[0].run(COPY_WITHIN, &["touch", tools::path(&signature)?])?.ok().map(drop)
    }

    /// Removes the signature of an earlier rollout.
    pub fn unsign(&self) -> Result<()> {
        let signature = self.signature();
        if signature.exists() {
            fs::remove_file(signature)?;
        }
        Ok(())
    }

    fn signature(&self) -> PathBuf {
        self.nodes.store().join("signed")
    }

    /// Writes what the first start of the new release is told, on every member. `more` are knobs of the stand-in.
    pub fn tell_first_start(&self, more: &str) -> Result<()> {
        let login = ("{credential.user}", "{credential.password}");
        let text = properties((NEW, ALFRESCO.name), &self.nodes.store(), login) + more;
        for host in &self.nodes.members {
            fs::write(host.directory().join("etc/alfresco/first-start.properties.template"), &text)?;
        }
        Ok(())
    }

    /// What somebody does who takes a cluster for a single server: one node is upgraded beside the others.
    pub fn upgrade_one_beside_the_others(&self) -> Result<()> {
        let host = &self.nodes.members[0];
        ALFRESCO.control(host, &["stop"])?;
        ALFRESCO.switch(host, NEW)?;
        self.copy(OLD, NEW)?;
        // It may find documents of the others' missing and go again: the harm is done by then.
        ALFRESCO.control(host, &["start"])
    }

    /// What somebody does who restores the parts of two sets: content that is older than the database.
    pub fn restore_content_of_another_moment(&self) -> Result<()> {
        let written = || self.nodes.postgres.ask(ALFRESCO.name, "select count(*) from alf_content");
        self.copy(OLD, "early")?;
        let before = written()?;
        wait_for("another document", COPY_WITHIN, || Ok((written()? != before).then_some(())))?;
        self.stop_all()?;
        self.content_is("early", "late")
    }

    /// Puts back the content that [`Self::restore_content_of_another_moment`] took away.
    pub fn restore_the_right_content(&self) -> Result<()> {
        self.content_is("late", "early")
    }

    fn content_is(&self, now: &str, aside: &str) -> Result<()> {
        let store = self.nodes.store();
        fs::rename(store.join(OLD), store.join(aside))?;
        Ok(fs::rename(store.join(now), store.join(OLD))?)
    }

    /// What somebody does who saves the database before the last write, and then has to go back to that. All members must be
    /// stopped.
    pub fn restore_a_backup_before_the_last_write(&self) -> Result<()> {
        self.copy_database(ALFRESCO.name, SAVED)?;
        let written = || self.nodes.postgres.ask(ALFRESCO.name, "select count(*) from alf_content");
        let (forgotten, before) = (&self.nodes.members[0], written()?);
        ALFRESCO.control(forgotten, &["start"])?;
        wait_for("another document", COPY_WITHIN, || Ok((written()? != before).then_some(())))?;
        ALFRESCO.control(forgotten, &["stop"])?;
        self.database_is(SAVED, "late")
    }

    /// Puts back the database that [`Self::restore_a_backup_before_the_last_write`] took away.
    pub fn restore_the_right_database(&self) -> Result<()> {
        self.database_is("late", SAVED)
    }

    fn database_is(&self, now: &str, aside: &str) -> Result<()> {
        let rename = |from: &str, to: &str| {
            self.nodes.postgres.ask("postgres", &format!("alter database {from} rename to {to}")).map(drop)
        };
        rename(ALFRESCO.name, aside)?;
        rename(now, ALFRESCO.name)
    }

    fn copy_database(&self, from: &str, to: &str) -> Result<()> {
        let copy = format!("create database {to} template {from} owner {}", ALFRESCO.login.0);
        self.nodes.postgres.ask("postgres", &copy).map(drop)
    }

    /// What somebody does who tries the upgrade on a copy of a member, of its database and of its content, where production
    /// can be reached. All members must be stopped.
    pub fn start_a_copy_beside_the_others(&self) -> Result<()> {
        self.copy_database(ALFRESCO.name, "copied")?;
        let (copy, others) = self.nodes.members.split_last().context("there are members")?;
        for host in others {
            ALFRESCO.control(host, &["start"])?;
        }
        let file = copy.directory().join("opt/alfresco").join(OLD).join(SETTINGS);
        fs::write(&file, fs::read_to_string(&file)?.replace("5432/alfresco", "5432/copied"))?;
        ALFRESCO.control(copy, &["start"])
    }

    /// What somebody does who is in a hurry: all nodes of the new release are started at once.
    pub fn start_all_at_once(&self) -> Result<()> {
        self.stop_all()?;
        self.copy(OLD, NEW)?;
        for host in &self.nodes.members {
            ALFRESCO.switch(host, NEW)?;
        }
        self.nodes.members.iter().try_for_each(|host| ALFRESCO.control(host, &["start"]))
    }

    /// What somebody does who takes everything along: a file of the old release is copied over the new one's.
    pub fn copy_the_old_release_over_the_new(&self) -> Result<()> {
        let host = &self.nodes.members[1];
        ALFRESCO.control(host, &["stop"])?;
        let opt = host.directory().join("opt/alfresco");
        fs::copy(opt.join(OLD).join("VERSION"), opt.join(NEW).join("VERSION"))?;
        ALFRESCO.control(host, &["start"])
    }

    /// What somebody does who follows the vendor's list to the letter on the next node: the data that all nodes have goes once
    /// more, and the backup of [`Self::restore_a_backup_before_the_last_write`] takes its place.
    pub fn repeat_the_steps_with_data(&self) -> Result<()> {
        let newer = format!("select count(*) > 0 from alf_content where written_by = '{NEW}'");
        let written = || Ok((self.nodes.postgres.ask(ALFRESCO.name, &newer)? == "t").then_some(()));
        wait_for("a document of the new release", COPY_WITHIN, written)?;
        self.stop_all()?;
        self.delete_the_data_again()?.ok()?;
        self.copy_database(SAVED, ALFRESCO.name)?;
        self.copy(OLD, NEW)
    }

    /// What somebody does who tidies up before the new release has proven itself: its upgrade fails, and there is nothing to
    /// go back to.
    pub fn delete_the_old_installation_first(&self) -> Result<()> {
        self.stop_all()?;
        let (host, store) = (&self.nodes.members[0], self.nodes.store());
        let opt = host.directory().join("opt/alfresco");
        fs::rename(store.join(OLD), store.join(NEW))?;
        fs::remove_dir_all(opt.join(OLD))?;
        let settings = opt.join(NEW).join(SETTINGS);
        fs::write(&settings, fs::read_to_string(&settings)? + "standin.fail_at=fill-content-size\n")?;
        ALFRESCO.switch(host, NEW)?;
        ALFRESCO.control(host, &["start"])?;
        let gone = || Ok(ALFRESCO.control(host, &["status"]).err());
        wait_for("the upgrade to fail", COPY_WITHIN, gone)?;
        ALFRESCO.switch(host, OLD)?;
        let refused = ALFRESCO.control(host, &["start"]).err().context("a deleted release started")?;
        println!("{refused:#}");
        Ok(())
    }

    fn stop_all(&self) -> Result<()> {
        self.nodes.members.iter().try_for_each(|host| ALFRESCO.control(host, &["stop"]))
    }

    fn copy(&self, from: &str, to: &str) -> Result<()> {
        let (from, to) = (self.nodes.store().join(from), self.nodes.store().join(to));
        copied(&from, &to)
    }

    /// Checks the nodes' own events since `since`, the rows and the content that serve now. `kept`: releases whose documents
    /// must be there, empty for all.
    pub fn verify(&self, since: f64, version: &str, upgrades: u32, kept: &[&str]) -> Result<Ran> {
        self.nodes.verify(since, (version, upgrades), |evidence| {
            let ask = |sql: &str| self.nodes.postgres.ask(ALFRESCO.name, sql);
            let (rows, corrupt) = (evidence.join("rows"), evidence.join("corrupt"));
            fs::write(&rows, ask("select url || '|' || hash from alf_content")?)?;
            let reasons = match ask("select to_regclass('standin_corrupt')")?.as_str() {
                "" => String::new(),
                _ => ask("select distinct reason from standin_corrupt")?,
            };
            fs::write(&corrupt, reasons)?;
            let repository = self.nodes.store().join(version);
            let mut more = vec![
                "--rows".to_owned(),
                tools::path(&rows)?.to_owned(),
                "--corrupt".to_owned(),
                tools::path(&corrupt)?.to_owned(),
                "--content".to_owned(),
                tools::path(&repository.join("alf_data/contentstore"))?.to_owned(),
                "--index".to_owned(),
                tools::path(&repository.join("solr"))?.to_owned(),
            ];
            if !kept.is_empty() {
                more.push("--kept".to_owned());
                more.extend(kept.iter().map(|release| (*release).to_owned()));
            }
            Ok(more)
        })
    }
}

/// The bed with the cluster file that operators get, in which nothing but paths and the members' names is filled in.
#[derive(Debug)]
pub struct BySample<'a>(pub &'a Repository);

impl Ground for BySample<'_> {
    fn hosts(&self) -> Vec<&Host> {
        self.0.nodes.hosts()
    }

    fn desk(&self) -> &Host {
        self.0.nodes.desk()
    }

    fn files(&self) -> &Path {
        self.0.nodes.files()
    }

    fn cluster_file(&self) -> String {
        let store = self.0.nodes.store().display().to_string();
        let paths = [
            ("/srv/alfresco/{to}/signed", "/srv/alfresco/signed"),
            ("/srv/alfresco/try/", "/srv/alfresco/blank/"),
            ("/srv/alfresco", store.as_str()),
            ("/alfresco_try\"", "/blank\""),
            ("/etc/alfresco/try.properties", "/etc/alfresco/blank.properties"),
            ("/etc/alfresco/login.template", "/etc/alfresco/first-start.properties.template"),
            ("/usr/local/lib/lockkeeper/alfresco-run", "/opt/alfresco/alfresco-run"),
            ("/usr/bin/systemctl", "/opt/alfresco/alfrescoctl"),
            ("\"systemctl ", "\"/opt/alfresco/alfrescoctl "),
            // The tests take the operator's way out of each halt.
            ("on_failure = \"rollback\"", "on_failure = \"halt\""),
            // Its nodes log names.
            ("\"10.77.0.11\", \"10.77.0.12\", \"10.77.0.13\"", "\"n1\", \"n2\", \"n3\""),
        ];
        paths.iter().fold(crate::bed::haproxy::without_agent(SAMPLE), |text, (theirs, ours)| {
            text.replace(theirs, ours)
        })
    }

    fn target(&self) -> &str {
        self.0.nodes.target()
    }
}

/// What `deploy/sample/alfresco-run` is to the product. The stand-in has its ports in its settings.
const RUN: &str = "#!/bin/sh\nexec \"${1%/tomcat}/bin/alfresco\" \"$3\"\n";

/// A directory with all that is in it; not into the other one, should somebody have made that meanwhile.
fn copied(from: &Path, to: &Path) -> Result<()> {
    run(COPY_WITHIN, &["cp", "-aT", tools::path(from)?, tools::path(to)?])?.ok().map(drop)
}

/// Settings of a node whose repository is at this place of the store, and in this database.
fn properties((place, database): (&str, &str), store: &Path, (user, password): (&str, &str)) -> String {
    let place = store.join(place).display().to_string();
    format!(
        "dir.root={place}/alf_data\ndb.url=jdbc:postgresql://{DB}:5432/{database}\n\
         db.username={user}\ndb.password={password}\n"
    )
}

/// More settings of a node that runs beside the one that serves users, and is in no cluster.
const BESIDE: &str = "alfresco.port=8090\nalfresco.cluster.enabled=false\nstandin.name=blank\n";

const PARAMETERS: &str = r#"[parameters]
release  = { directory = "/opt/alfresco" }
settings = { database = "jdbc:postgresql://{db}:5432/alfresco" }
content  = { old = "{store}/{from}/alf_data", new = "{store}/{to}/alf_data" }
schema   = { after = "10200" }
cluster  = { members = {members} }
log      = { harmless = ["Solr tracked a repository that was not up yet"] }
settle   = "1s"
upgrade  = { estimate = "5s" }

[parameters.indexes]
old = "{store}/{from}/solr"
new = "{store}/{to}/solr"
home = "{release}/solrhome"

[parameters.blank]
run      = ["/opt/alfresco/{to}/bin/alfresco"]
settings = "/etc/alfresco/blank.properties"
database = "jdbc:postgresql://{db}:5432/blank"
content  = "{store}/blank/alf_data"
signed   = "{store}/signed"

[parameters.autostart]
read  = ["/opt/alfresco/alfrescoctl", "autostart"]
write = ["/opt/alfresco/alfrescoctl", "autostart", "{setting.value}"]

[parameters.service]
start  = ["/opt/alfresco/alfrescoctl", "start"]
stop   = ["/opt/alfresco/alfrescoctl", "stop"]
status = ["/opt/alfresco/alfrescoctl", "status"]
run    = ["{release}/bin/alfresco"]
login  = "/etc/alfresco/first-start.properties.template"
"#;
