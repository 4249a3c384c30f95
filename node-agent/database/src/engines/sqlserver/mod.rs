//! SQL Server 2012 and later: lockout method `login`, an advisory fencing table in a database of its own, backup and restore
//! beside by the server itself. **Not verified on a real server**: docs/internals/decisions/0020-sqlserver.md.
//!
//! Every act keeps one connection and one lock of the server, and writes what it is about to do first. In the target the
//! administrator makes and drops the user of a grant; every other change there belongs to that user.

mod backup;
mod browser;
pub(crate) mod by_hand;
mod capable;
mod catalog;
mod fencing_table;
mod foreign;
mod logins;
mod media;
mod neighbours;
mod principals;
mod restore;
mod self_test;
mod session;
mod snapshot;
mod sql;
mod state;
mod swap;
mod switched;
mod sysadmin;
mod tables;
mod trial;
mod unknown_clients;
mod wire;
mod writes;

use crate::{
    Answer, Copier, DatabaseCode, ServerSettings,
    acts::{Dialect, LoginAdapter},
    advisory::{
        self, Engine, Words,
        fencing_table::{AdminServer, FENCING_DATABASE},
    },
    lockout::{grant_secrets::Verifier, salted, sessions::DatabaseSession},
    shared::{instance::Instance, purpose::Purpose},
};
use async_trait::async_trait;
use lockkeeper_core::cluster::DatabaseSpec;

/// SQL Server, for what is shared with other engines.
#[derive(Default)]
pub struct MsSql;

pub type SqlServer = LoginAdapter<MsSql>;

type Found = advisory::ConnectedServer<MsSql>;

impl Dialect for MsSql {
    const LOGIN: &'static str = "login";
    const NOBODY: &'static str =
        "no session that can write, no job or replication that would, and no prepared transaction";
    const COPY: &'static str = "backup";
    const BYTES_OF: &'static str = "receipt of ";
    const TAKES: Purpose = Purpose::Restore;
    const NOW: &'static str = "select convert(nvarchar(23), sysutcdatetime(), 126) + N'Z'";
    /// Older servers do not tell where their log stands.
    const POSITION: &'static str = Self::NOW;
    const VERSION: &'static str = "select convert(nvarchar(128), serverproperty('ProductVersion'))";
    const VERIFIER: Verifier = salted::verifier;

    fn check(verifier: &str) -> Answer<&str> {
        salted::check(verifier)
    }

    fn migration_sessions(_spec: &DatabaseSpec) -> Option<u32> {
        None
    }
}

#[async_trait]
impl Engine for MsSql {
    const WORDS: Words = Words { engine: "SQL Server", a_login: "a login", off: "disabled", on: "enabled" };
    const RESERVED: &'static [&'static str] =
        &["master", "model", "msdb", "tempdb", "distribution", FENCING_DATABASE];

    fn accepts(spec: &DatabaseSpec) -> Answer<()> {
        if spec.unproven.is_empty() {
            return Err(DatabaseCode::Unsupported.refuse(
                "SQL Server support is not tested on a real server; accept that with `accept_untested` \
                 in the cluster file",
            ));
        }
        Ok(())
    }

    /// The owner of a database has no rights outside of it, unless the database is TRUSTWORTHY.
    async fn confine(session: &session::SqlServerSession, database: &str, _query: &str) -> Answer<()> {
        session.run("execute as user = N'dbo' with no revert").await.map_err(|refusal| match refusal.code {
            DatabaseCode::Unreachable => refusal,
            code => code.refuse(format!(
                "queries run as the user dbo of {database}: {}. If its login is gone, run: alter authorization on database::{} to sa",
                refusal.text,
                sql::name(database)
            )),
        })
    }

    async fn resolve(spec: &DatabaseSpec) -> Answer<Option<Instance>> {
        let Some(named) = spec.named_instance() else { return Ok(None) };
        let tls = spec.tls.clone();
        Ok(Some(Instance { host: named.host.to_owned(), port: browser::port(named).await?, tls }))
    }

    fn identify(spec: &DatabaseSpec, server: &mut AdminServer<MsSql>) -> Answer<()> {
        state::identify(spec, server)
    }

    fn elevate(spec: &DatabaseSpec, login: &str) -> Option<String> {
        sysadmin::is_accepted(spec).then(|| sql::elevate(login))
    }

    fn demote(spec: &DatabaseSpec, login: &str) -> Option<String> {
        sysadmin::is_accepted(spec).then(|| sql::demote(login))
    }

    async fn fit(spec: &DatabaseSpec, server: &AdminServer<MsSql>) -> Answer<()> {
        state::fit(spec, server).await
    }

    fn copier(adapter: &SqlServer) -> Option<&dyn Copier> {
        Some(adapter)
    }

    fn settings(adapter: &SqlServer) -> Option<&dyn ServerSettings> {
        Some(adapter)
    }

    fn is_switched_off(spec: &DatabaseSpec, seen: &DatabaseSession) -> bool {
        switched::ends(spec, seen)
    }
}
