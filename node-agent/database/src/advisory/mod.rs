//! Servers whose logins cannot change in one transaction with the fencing table: MariaDB and SQL Server. This module has
//! what they share beyond the order common to all engines. What differs is behind [`Engine`].
//!
//! Every act keeps one connection and one lock of the server, and writes what it is about to do first.

mod activity;
mod content;
pub mod fencing_table;
mod foreign;
mod lockout;
pub mod logins;
pub mod nodes;
pub mod session;
mod watch;
mod writes;

pub use activity::{Activity, CounterScope, SessionLocation};
pub use content::Catalog;
pub use foreign::Tables;
pub use watch::{Counting, LoginActivity};
pub use writes::TABLE_IDS;

use crate::{
    Answer, Copier, DatabaseCode, Refusal, ServerSettings,
    acts::{Dialect, LoginAdapter, Reach, Reached},
    lockout::{
        fencing_table::FencingRows,
        principals::Sorted,
        sessions::{DatabaseSession, Sessions},
    },
    shared::instance::{Instance, Login},
};
use async_trait::async_trait;
use fencing_table::{AccountLock, AdminServer};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{cluster::DatabaseSpec, observe::Replication};
use logins::writers;
use session::{AdvisorySession, Protocol, Purpose};
use std::collections::BTreeSet;

pub struct Words {
    pub engine: &'static str,
    /// What a lockout disables, with its article.
    pub a_login: &'static str,
    /// What it is while it is kept out.
    pub off: &'static str,
    /// What it is otherwise.
    pub on: &'static str,
}

#[async_trait]
pub trait Engine: Activity + Catalog + Tables + Dialect {
    const WORDS: Words;
    /// The server's databases and ours: whoever can write there could lift the lockout.
    const RESERVED: &'static [&'static str];

    /// Whether several nodes may take writes, so that [`Engine::find`] chooses among them.
    const CLUSTERS: bool = false;

    /// Logs in to the server on which the database `name` is changed.
    async fn find(
        listed: &[Instance],
        login: &Login,
        name: &str,
        purpose: Purpose,
    ) -> Answer<AdminServer<Self>> {
        let [only] = listed else {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "{} with {} instances; name the one that takes writes",
                Self::WORDS.engine,
                listed.len()
            )));
        };
        Self::reach(only, login, name, purpose).await
    }

    /// The nodes of the cluster, if the server belongs to one.
    async fn replication(
        _listed: &[Instance],
        _found: &ConnectedServer<Self>,
    ) -> Answer<Option<Replication>> {
        Ok(None)
    }

    /// Who copies the live database for a trial, where that can be done.
    fn copier(_adapter: &LoginAdapter<Self>) -> Option<&dyn Copier> {
        None
    }

    /// Who switches settings of the server, where it has any.
    fn settings(_adapter: &LoginAdapter<Self>) -> Option<&dyn ServerSettings> {
        None
    }

    /// Whether a rollout switches this writer off before it looks for unknown clients.
    fn is_switched_off(_spec: &DatabaseSpec, _seen: &DatabaseSession) -> bool {
        false
    }

    /// Keeps the administrator's rights from the application's code that an operator's `query` runs next in the session, or refuses it.
    async fn confine(session: &AdvisorySession<Self>, database: &str, query: &str) -> Answer<()>;

    /// Gives the temporary `login` what the application's account has beyond the database.
    async fn lend(
        _adapter: &LoginAdapter<Self>,
        _session: &AdvisorySession<Self>,
        _work: &Work,
        _login: &str,
    ) -> Answer<()> {
        Ok(())
    }

    /// Gives the application's account what these temporary logins created, and drops them. It has its privileges back by now.
    async fn hand_over(
        _adapter: &LoginAdapter<Self>,
        _session: &AdvisorySession<Self>,
        _logins: &[String],
    ) -> Answer<()> {
        Ok(())
    }

    /// Where the server listens now, if the cluster file has a name that must be looked up.
    async fn resolve(_spec: &DatabaseSpec) -> Answer<Option<Instance>> {
        Ok(None)
    }

    /// Compares the server that answered with that name.
    fn identify(_spec: &DatabaseSpec, _server: &mut AdminServer<Self>) -> Answer<()> {
        Ok(())
    }

    /// What makes the migration's login an administrator of the server, if the cluster file consents.
    fn elevate(_spec: &DatabaseSpec, _login: &str) -> Option<String> {
        None
    }

    /// What reverts that. It can be repeated, also when the login is gone.
    fn demote(_spec: &DatabaseSpec, _login: &str) -> Option<String> {
        None
    }

    /// Refuses what the cluster file says of the database, if the engine needs more.
    fn accepts(_spec: &DatabaseSpec) -> Answer<()> {
        Ok(())
    }

    /// Refuses a server that speaks the engine's protocol but is another product than the cluster file says.
    fn check_engine(_spec: &DatabaseSpec, _server: &AdminServer<Self>) -> Answer<()> {
        Ok(())
    }

    /// Prepares the server for the migration tool's first use of the temporary login.
    async fn prepare_login(_spec: &DatabaseSpec, _instance: &Instance, _login: &Login) {}

    /// Refuses a database that cannot be worked, where logging in did not look at it.
    async fn fit(_spec: &DatabaseSpec, _server: &AdminServer<Self>) -> Answer<()> {
        Ok(())
    }
}

pub struct ConnectedServer<E: Protocol> {
    pub server: AdminServer<E>,
    pub login: Login,
}

#[async_trait]
impl<E: Engine> Reached for ConnectedServer<E> {
    type Session = AdvisorySession<E>;

    fn session(&self) -> &AdvisorySession<E> {
        &self.server.session
    }

    fn login(&self) -> &Login {
        &self.login
    }

    fn instance(&self) -> &Instance {
        &self.server.instance
    }

    /// `host:port/name`, by the server's own words.
    fn identity(&self) -> String {
        format!("{}/{}", self.server.address, self.server.name)
    }

    fn place(&self) -> String {
        format!("{} (fencing table: advisory)", self.server.instance)
    }

    async fn fencing_rows(&self) -> Answer<FencingRows> {
        fencing_table::look(&self.server).await
    }

    async fn last_audited(&self, work: &Work, act: &str) -> Answer<Option<String>> {
        fencing_table::last_audited(&self.server, work, act).await
    }

    async fn ask(&self, sql: &str) -> Answer<String> {
        self.server.session.value(sql).await
    }
}

#[async_trait]
impl<E: Engine> Reach for LoginAdapter<E> {
    type Found = ConnectedServer<E>;
    type Act<'f> = AccountLock<'f, E>;

    async fn find_answering(&self, purpose: Purpose) -> Answer<(ConnectedServer<E>, Vec<Refusal>)> {
        let (found, silent) = self.find_renamed(purpose).await?;
        E::fit(&self.spec, &found.server).await?;
        Ok((found, silent))
    }

    async fn find_renamed(&self, purpose: Purpose) -> Answer<(ConnectedServer<E>, Vec<Refusal>)> {
        let mut listed = self.listed()?;
        listed.extend(E::resolve(&self.spec).await?);
        let login = self.login().await?;
        let mut server = E::find(&listed, &login, &self.spec.name, purpose).await?;
        E::identify(&self.spec, &mut server)?;
        E::check_engine(&self.spec, &server)?;
        Ok((ConnectedServer { server, login }, Vec::new()))
    }

    async fn replication(&self, found: &ConnectedServer<E>) -> Answer<Option<Replication>> {
        E::replication(&self.listed()?, found).await
    }

    async fn begin<'f>(&self, found: &'f ConnectedServer<E>) -> Answer<AccountLock<'f, E>> {
        AccountLock::begin(&found.server, &found.login).await
    }

    async fn writers(&self, found: &ConnectedServer<E>) -> Answer<BTreeSet<String>> {
        Ok(writers(&nodes::accounts(&found.server.session, &self.spec.name).await?))
    }

    async fn sorted(&self, found: &ConnectedServer<E>, migration_login: Option<&str>) -> Answer<Sorted> {
        let accounts = nodes::accounts(&found.server.session, &self.spec.name).await?;
        Ok(self.sort(found, &accounts, migration_login))
    }

    async fn value(&self, found: &ConnectedServer<E>, sql: &str) -> Answer<String> {
        let session = self.inside(found, &self.spec.name, Purpose::Value).await?;
        if sql != crate::shared::fingerprint::or_default(self.spec.engine, "") {
            E::confine(&session, &self.spec.name, sql).await?;
        }
        session.value(sql).await
    }
}

impl<E: Engine> LoginAdapter<E> {
    pub(crate) fn listed(&self) -> Answer<Vec<Instance>> {
        if E::RESERVED.iter().any(|name| name.eq_ignore_ascii_case(&self.spec.name)) {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "the database name {} is reserved for the server or the fencing table",
                self.spec.name
            )));
        }
        E::accepts(&self.spec)?;
        // Its address comes from `Engine::resolve`.
        if self.spec.named_instance().is_some() {
            return Ok(Vec::new());
        }
        let parse = |text: &String| Ok(Instance { tls: self.spec.tls.clone(), ..Instance::parse(text)? });
        self.spec.instances.iter().map(parse).collect()
    }

    /// A session in a database of the server.
    pub(super) async fn inside(
        &self,
        found: &ConnectedServer<E>,
        database: &str,
        purpose: Purpose,
    ) -> Answer<AdvisorySession<E>> {
        let instance = &found.server.instance;
        E::open(instance, Some(database), &found.login, purpose)
            .await?
            .ok_or_else(|| DatabaseCode::Statement.refuse(format!("{instance} has no database {database}")))
    }

    /// Ends a session of our own, whose number `id` asks for; without `right` the server does not show it.
    pub(super) async fn end_session(
        &self,
        found: &ConnectedServer<E>,
        id: &str,
        right: &str,
    ) -> Answer<String> {
        let victim = self.inside(found, &self.spec.name, Purpose::Inspect).await?;
        let id = victim.value(id).await?;
        let session = &found.server.session;
        let everybody = session.of_login(&found.login.user).await?;
        let seen = everybody.iter().find(|seen| seen.pid == id).ok_or_else(|| {
            DatabaseCode::Admin
                .refuse(format!("the administrator's login does not see all sessions; grant it {right}"))
        })?;
        session.end(seen).await?;
        Ok("a test session was ended".to_owned())
    }
}
