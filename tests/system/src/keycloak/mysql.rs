//! Those three nodes on MySQL 8.4, with its default authentication and binary log.

use super::{CLUSTER, CONTROL, DATABASE, JAVA, NEW, PASSWORD, RATE, WITHIN, served, start_nodes};
use crate::bed::{
    haproxy::Haproxy,
    host::{Daemon, Host},
    hosts::{Directory, Hosts},
    load::Load,
    network::{Guard, Switch},
    postgres::COORDINATOR,
    process::wait_for,
    site::Ground,
    tools::{self, Share},
};
use anyhow::{Context as _, Result, ensure};
use lockkeeper_kit::mariadb;
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

const HOME: &str = "/var/lib/mysql";
const SOCKET: &str = "--socket=/var/lib/mysql/s.sock";

#[derive(Debug)]
pub struct MySql {
    _server: Daemon,
    host: Host,
    programs: PathBuf,
}

impl MySql {
    pub(crate) fn start(host: Host, programs: PathBuf) -> Result<Self> {
        mariadb::create(Some(&programs), &host.directory().join("lib/mysql"));
        let argv = mariadb::serve(
            Some(&programs),
            HOME,
            &["--innodb-flush-method=nosync", "--innodb-redo-log-capacity=100M"],
        );
        let mysql =
            Self { _server: host.daemon("mysql", &lockkeeper_kit::process::words(&argv))?, host, programs };
        wait_for("MySQL", WITHIN, || mysql.ask("select 1").map(Some))?;
        let (admin, secret) = COORDINATOR;
        mysql.ask(&format!(
            "create user {admin} identified by '{secret}'; grant all on *.* to {admin} with grant option;
             create database {DATABASE} character set utf8mb4;
             create user keycloak identified by '{PASSWORD}'; grant all on {DATABASE}.* to keycloak"
        ))?;
        Ok(mysql)
    }

    /// Runs statements as `root`.
    pub fn ask(&self, sql: &str) -> Result<String> {
        let client = self.programs.join("mysql");
        let argv = [tools::path(&client)?, "--no-defaults", SOCKET, "-uroot", "-NBe", sql];
        Ok(self.host.run(WITHIN, &argv)?.ok()?.trim().to_owned())
    }
}

/// The running bed. Fields drop in order: what runs on the hosts first, then the hosts, then the files.
#[derive(Debug)]
pub struct KeycloakOnMySql {
    _haproxy: Haproxy,
    pub mysql: MySql,
    members: Vec<Host>,
    client: Host,
    _network: (Switch, Guard, Vec<File>),
    directory: Directory,
}

impl KeycloakOnMySql {
    /// Installs both releases everywhere and starts the old one.
    pub fn start() -> Result<Self> {
        let (releases, programs) = (tools::keycloaks()?, tools::mysql("8.4")?);
        let Hosts { front, db, client, members, switch, guard, lock, directory } =
            Hosts::start(Share::Heavy)?;
        let url = format!("jdbc:mysql://{}:3306/{DATABASE}", db.address().context("it has an address")?);
        let mysql = MySql::start(db, programs)?;
        let _haproxy = start_nodes(&members, front, &releases, &url)?;
        Ok(Self { _haproxy, mysql, members, client, _network: (switch, guard, lock), directory })
    }

    /// People create `accounts` before and after `work`, and keep trying during it. Fails unless the database then has every account
    /// that Keycloak acknowledged; returns their number.
    pub fn with_people(
        &self,
        name: &str,
        accounts: usize,
        work: impl FnOnce() -> Result<()>,
    ) -> Result<usize> {
        let log = self.files().join(format!("{name}.jsonl"));
        let load = Load::of("keycloak/people.py", &self.client, RATE, &log)?;
        load.wait_acknowledged(accounts)?;
        work()?;
        load.wait_acknowledged(accounts)?;
        load.stop()?;
        let stored = self.mysql.ask("select username from keycloak.USER_ENTITY")?;
        let mut acknowledged = 0;
        for line in fs::read_to_string(log)?.lines() {
            let request: serde_json::Value = serde_json::from_str(line)?;
            if request["ok"] == true && !request["hash"].is_null() {
                ensure!(stored.lines().any(|account| request["record"] == account), "lost: {line}");
                acknowledged += 1;
            }
        }
        ensure!(acknowledged >= 2 * accounts, "only {acknowledged} accounts were acknowledged");
        Ok(acknowledged)
    }

    /// The version that each member serves.
    pub fn versions(&self) -> Result<Vec<String>> {
        self.members.iter().map(served).collect()
    }

    /// The test passed: the bed's files go when it is dropped.
    pub fn passed(mut self) {
        self.directory.passed();
    }
}

impl Ground for KeycloakOnMySql {
    fn hosts(&self) -> Vec<&Host> {
        self.members.iter().collect()
    }

    fn desk(&self) -> &Host {
        &self.client
    }

    fn files(&self) -> &Path {
        self.directory.path()
    }

    /// The sample, changed as docs/products/keycloak.md says. A failure halts, so that a test can look at it.
    fn cluster_file(&self) -> String {
        let cluster = crate::bed::haproxy::without_agent(CLUSTER)
            .replace("login = \"postgres\"", "login = \"root\"")
            .replace("\"postgres\"", "\"mysql\"")
            .replace(":5432", ":3306")
            .replace("on_failure = \"rollback\"", "on_failure = \"halt\"")
            .replace("\nowner ", "\n# owner ");
        format!("{cluster}control = \"{CONTROL}\"\njava = \"{JAVA}\"\n")
    }

    fn target(&self) -> &str {
        NEW
    }

    fn agent_settings(&self) -> String {
        format!("database_programs = \"{}\"\n", self.mysql.programs.display())
    }
}
