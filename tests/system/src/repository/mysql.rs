//! The same nodes with their repository on MySQL 8.4.

use super::{ALFRESCO, NEW, OLD, Repository, SETTINGS};
use crate::{
    bed::{DB, host::Host, process::Ran, site::Ground, tools},
    keycloak::mysql::MySql,
};
use anyhow::Result;
use std::{
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 21);

/// A bed whose nodes were moved to a new repository on MySQL. It has to end before that bed.
#[derive(Debug)]
pub struct OnMySql<'a> {
    bed: &'a Repository,
    mysql: MySql,
    programs: PathBuf,
}

/// Replaces production's JDBC URL.
fn moved(text: &str) -> String {
    text.replace(&format!("postgresql://{DB}:5432/alfresco"), &format!("mysql://{ADDRESS}:3306/alfresco"))
}

impl<'a> OnMySql<'a> {
    /// Starts the server, and restarts the nodes on it.
    pub fn start(bed: &'a Repository) -> Result<Self> {
        bed.stop_all()?;
        let (programs, (user, password)) = (tools::mysql("8.4")?, ALFRESCO.login);
        let mysql = MySql::start(bed.nodes.plug(("mysql", ADDRESS), &[])?, programs.clone())?;
        mysql.ask(&format!(
            "create database alfresco character set utf8mb3 collate utf8mb3_bin;
             create user {user} identified by '{password}'; grant all on alfresco.* to {user}"
        ))?;
        for host in &bed.nodes.members {
            for release in [OLD, NEW] {
                let file = host.directory().join("opt/alfresco").join(release).join(SETTINGS);
                fs::write(&file, moved(&fs::read_to_string(&file)?))?;
            }
            fs::remove_file(host.directory().join("log/alfresco/events.jsonl"))?;
            ALFRESCO.bring_up(host)?;
            bed.nodes.haproxy.wait_up(host.name())?;
        }
        Ok(Self { bed, mysql, programs })
    }

    /// As [`Repository::tell_first_start`], with the URL that docs/products/alfresco.md asks for.
    pub fn tell_first_start(&self, more: &str) -> Result<()> {
        let url = "db.url=jdbc:mysql://{credential.host}:{credential.port}/{credential.database}\n";
        self.bed.tell_first_start(&format!("{url}{more}"))
    }

    /// As [`Repository::verify`]. The nodes' events also report any corruption.
    pub fn verify(&self, since: f64, version: &str, upgrades: u32) -> Result<Ran> {
        self.bed.nodes.verify(since, (version, upgrades), |evidence| {
            let (rows, repository) = (evidence.join("rows"), self.bed.nodes.store().join(version));
            fs::write(&rows, self.mysql.ask("select concat(url, '|', hash) from alfresco.alf_content")?)?;
            Ok(vec![
                format!("--rows={}", rows.display()),
                "--corrupt=/dev/null".to_owned(),
                format!("--content={}/alf_data/contentstore", repository.display()),
                format!("--index={}/solr", repository.display()),
            ])
        })
    }
}

impl Ground for OnMySql<'_> {
    fn hosts(&self) -> Vec<&Host> {
        self.bed.nodes.hosts()
    }

    fn desk(&self) -> &Host {
        self.bed.nodes.desk()
    }

    fn files(&self) -> &Path {
        self.bed.nodes.files()
    }

    fn cluster_file(&self) -> String {
        moved(&self.bed.nodes.cluster_file())
            .replace(r#""postgres", host = "local", program = "psql""#, "\"root\"")
            .replace("\"postgres\"", "\"mysql\"")
            .replace(&format!("\"{DB}:5432\""), &format!("\"{ADDRESS}:3306\""))
            .replace("\nowner ", "\n# owner ")
    }

    fn target(&self) -> &str {
        NEW
    }

    fn agent_settings(&self) -> String {
        format!("database_programs = \"{}\"\n", self.programs.display())
    }
}
