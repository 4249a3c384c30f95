//! MariaDB 10.6 and later, and MySQL 8 as its dialect: lockout method `login`, an advisory fencing table in a database of its
//! own, dump and restore beside.
//!
//! Account changes commit by themselves, so every act keeps one connection and one lock of the server, and writes what it
//! is about to do first. In the target nothing but reading is done by the administrator; changes there belong to the login
//! of the grant.

mod application;
mod backup;
pub(crate) mod by_hand;
mod by_login;
mod capable;
mod carry;
mod catalog;
#[cfg(unix)]
mod copy;
mod copy_dump;
mod counters;
mod definers;
#[cfg_attr(windows, path = "disks/windows.rs")]
mod disks;
mod dump;
mod fencing_table;
mod flavor;
mod foreign;
mod galera;
mod grants;
mod handover;
mod inventory;
mod invokers;
mod logins;
mod managed;
mod marks;
mod method;
mod mysql;
#[cfg_attr(windows, expect(dead_code, reason = "no trials there"))]
mod packet;
mod principals;
mod privileges;
mod programs;
mod references;
#[cfg(unix)]
mod relay;
pub(crate) mod removal;
mod restore;
mod self_test;
mod server_copy;
mod session;
pub(crate) mod sql;
mod structure;
mod swap;
mod tables;
mod tablespaces;
mod tokens;
mod topology;
mod tunnel;
mod unknown_clients;

mod writes;

pub use mysql::password::verifier as mysql_verifier;

use crate::{
    Answer,
    acts::{Dialect, LoginAdapter, Repair},
    advisory::{self, Engine, Words, fencing_table::FENCING_DATABASE},
    lockout::{grant_secrets::Verifier, native},
};
use async_trait::async_trait;
use flavor::Flavor;
use lockkeeper_agent::host::Work;
use session::MariadbSession;

/// MariaDB, for what is shared with other engines.
#[derive(Default)]
pub struct Maria;

pub type MariaDb = LoginAdapter<Maria>;

type Found = advisory::ConnectedServer<Maria>;

impl Dialect for Maria {
    const LOGIN: &'static str = "account";
    const NOBODY: &'static str =
        "no session that can write, no event that would, and no prepared transaction";
    const COPY: &'static str = "dump";
    const NOW: &'static str = "select date_format(utc_timestamp(3), '%Y-%m-%dT%H:%i:%s.%fZ')";
    /// Each server executes only one of the two comments.
    const POSITION: &'static str =
        "select coalesce(/*M! @@gtid_current_pos */ /*!80000 @@global.gtid_executed */, '')";
    const VERSION: &'static str = "select version()";
    const VERIFIER: Verifier = native::verifier;
    const REPAIR: Option<Repair> =
        Some(Repair { remove_login: by_hand::remove_login, unlock: by_hand::unlock });

    fn uptime(spec: &lockkeeper_core::cluster::DatabaseSpec) -> &'static str {
        Flavor::declared(spec).pick(
            "select variable_value from information_schema.global_status where variable_name = 'UPTIME'",
            "select variable_value from performance_schema.global_status where variable_name = 'Uptime'",
        )
    }

    fn check(verifier: &str) -> Answer<&str> {
        if verifier.starts_with('$') { mysql::password::check(verifier) } else { native::check(verifier) }
    }

    fn verifier_for(spec: &lockkeeper_core::cluster::DatabaseSpec) -> Verifier {
        Flavor::declared(spec).pick(Self::VERIFIER, mysql::password::verifier)
    }
}

#[async_trait]
impl Engine for Maria {
    const WORDS: Words = Words { engine: "MariaDB", a_login: "an account", off: "locked", on: "unlocked" };
    const RESERVED: &'static [&'static str] =
        &["mysql", "sys", "information_schema", "performance_schema", FENCING_DATABASE];
    const CLUSTERS: bool = true;

    async fn find(
        listed: &[crate::shared::instance::Instance],
        login: &crate::shared::instance::Login,
        name: &str,
        purpose: crate::shared::purpose::Purpose,
    ) -> Answer<advisory::fencing_table::AdminServer<Self>> {
        galera::find(listed, login, name, purpose).await
    }

    async fn replication(
        listed: &[crate::shared::instance::Instance],
        found: &Found,
    ) -> Answer<Option<lockkeeper_core::observe::Replication>> {
        galera::replication(listed, found).await
    }

    #[cfg(unix)]
    fn copier(adapter: &MariaDb) -> Option<&dyn crate::Copier> {
        Some(adapter)
    }

    fn check_engine(
        spec: &lockkeeper_core::cluster::DatabaseSpec,
        server: &advisory::fencing_table::AdminServer<Self>,
    ) -> Answer<()> {
        flavor::check_engine(spec, &server.instance, server.session.version())
    }

    async fn prepare_login(
        spec: &lockkeeper_core::cluster::DatabaseSpec,
        instance: &crate::shared::instance::Instance,
        login: &crate::shared::instance::Login,
    ) {
        if Flavor::declared(spec) == Flavor::MySql {
            session::cache_password(instance, login).await;
        }
    }

    async fn confine(session: &MariadbSession, database: &str, query: &str) -> Answer<()> {
        invokers::not_in(session, database, query).await
    }

    async fn lend(adapter: &MariaDb, session: &MariadbSession, work: &Work, login: &str) -> Answer<()> {
        adapter.lend(session, work, login).await
    }

    async fn hand_over(adapter: &MariaDb, session: &MariadbSession, logins: &[String]) -> Answer<()> {
        adapter.retire(session, logins).await
    }
}
