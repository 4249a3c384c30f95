//! PostgreSQL 13 and later: lockout method `login`, fencing table in a database of its own, dump and restore beside.
//!
//! Roles are changed only in the fencing database, in one transaction with its rows. The administrator only reads in
//! the target; changes there belong to the migration's login.

mod admit;
mod backup;
pub(crate) mod by_hand;
mod capable;
mod carry;
mod catalog;
mod clients;
mod clone;
mod close;
mod confined;
mod connect;
#[cfg(unix)]
mod copy;
mod copy_check;
mod copy_dump;
mod copy_renamed;
mod digest;
mod discover;
#[cfg(unix)]
mod disks;
mod dump;
mod equal;
mod errors;
mod extensions;
mod fencing_table;
mod foreign;
mod functions;
mod further;
mod invalid;
mod load;
mod lock_out;
mod login_triggers;
mod loss;
mod lost_copy;
mod managed;
mod marked;
#[cfg(unix)]
mod method;
mod moved;
mod open;
mod order;
mod principals;
mod recent;
mod refused;
#[cfg(unix)]
mod relay;
pub(crate) mod removal;
mod restore;
mod restore_point;
mod rights;
mod room;
mod row_versions;
mod self_test;
mod sequences;
mod session;
mod settings;
mod shared;
mod slots;
pub(crate) mod sql;
mod standby_sessions;
mod standbys;
mod structure;
mod swap;
mod taken;
mod timescale;
mod trial;
#[cfg(unix)]
mod trial_server;
#[cfg(unix)]
mod trial_standby;
mod unfit;
mod unknown_clients;
mod watch;
mod wrappers;
mod writes;

#[cfg(unix)]
pub use relay::ssl_mode;

use crate::{
    Answer, DatabaseCode, Refusal,
    acts::{Dialect, LoginAdapter, Reach, Reached, Repair},
    lockout::{fencing_table::FencingRows, grant_secrets::Verifier, principals::Sorted, scram},
};
use async_trait::async_trait;
use fencing_table::{DatabaseLocation, FencedTransaction, ServerSession};
use lockkeeper_agent::host::Work;
use lockkeeper_core::observe::Replication;
use session::{Instance, Login, PostgresSession, Purpose};
use std::{collections::BTreeSet, time::Duration};

/// PostgreSQL, for what is shared with other engines.
pub struct Pg {
    /// How long `check` may try the structure.
    structure_limit: Duration,
    /// How fast rows are dumped, restored and compared; none: as fast as the server can.
    rate: Option<crate::trial::throttle::Rate>,
}

impl Default for Pg {
    fn default() -> Self {
        Self { structure_limit: capable::STRUCTURE_LIMIT, rate: None }
    }
}

pub type Postgres = LoginAdapter<Pg>;

/// The servers of a database as they were found, with one session on each.
pub struct ConnectedServers {
    primary: ServerSession,
    standbys: Vec<ServerSession>,
    /// Listed instances that did not answer.
    silent: Vec<String>,
    place: DatabaseLocation,
    login: Login,
    /// Where a trial makes its copy instead of the primary, and who logs in there.
    trial_server: Option<(Instance, Login)>,
}

impl ConnectedServers {
    /// Where copies of the database are restored, and by whom.
    fn copies(&self) -> (&Instance, &Login) {
        let primary = (&self.primary.instance, &self.login);
        self.trial_server.as_ref().map_or(primary, |(instance, login)| (instance, login))
    }
}

impl Dialect for Pg {
    const LOGIN: &'static str = "login";
    const NOBODY: &'static str = "no session that can write and no prepared transaction";
    const COPY: &'static str = "dump";
    const MOVES: &'static str = "counters";
    const COUNTER: &'static str = "writes ";
    const NOW: &'static str =
        "select to_char(clock_timestamp() at time zone 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS.MS\"Z\"')";
    const POSITION: &'static str = "select pg_current_wal_insert_lsn()::text";
    const VERSION: &'static str = "select version()";
    const VERIFIER: Verifier = scram::salted;
    const REPAIR: Option<Repair> =
        Some(Repair { remove_login: by_hand::remove_login, unlock: by_hand::unlock });

    fn uptime(_spec: &lockkeeper_core::cluster::DatabaseSpec) -> &'static str {
        "select extract(epoch from now() - pg_postmaster_start_time())::bigint::text"
    }

    fn check(verifier: &str) -> Answer<&str> {
        scram::check(verifier)
    }
}

#[async_trait]
impl Reached for ConnectedServers {
    type Session = PostgresSession;

    fn session(&self) -> &PostgresSession {
        &self.primary.session
    }

    fn login(&self) -> &Login {
        &self.login
    }

    fn instance(&self) -> &Instance {
        &self.primary.instance
    }

    /// `system identifier/database oid`.
    fn identity(&self) -> String {
        format!("{}/{}", self.place.system, self.place.database)
    }

    fn place(&self) -> String {
        let known = self.place.has_positions().then(|| self.place.timeline.to_string());
        format!("{} (timeline {})", self.primary.instance, known.as_deref().unwrap_or("unknown"))
    }

    fn timeline(&self) -> u64 {
        self.place.timeline
    }

    fn has_positions(&self) -> bool {
        self.place.has_positions()
    }

    async fn fencing_rows(&self) -> Answer<FencingRows> {
        fencing_table::look(&self.primary, &self.place).await
    }

    /// By the database's name, because a restore gives it another oid.
    async fn last_audited(&self, work: &Work, act: &str) -> Answer<Option<String>> {
        let newest = "select detail from ledger_1.audit join ledger_1.target using (system, database)
            where system = $1 and name = (select name from ledger_1.target where system = $1 and database = $2)
              and grp = $3 and rollout::text = $4 and act = $5 order by id desc limit 1";
        let (session, DatabaseLocation { system, database, .. }) = (self.session(), &self.place);
        if session.value(fencing_table::MADE, &[]).await? != "true" {
            return Ok(None);
        }
        Ok(session
            .column(newest, &[system, database, &work.cluster.0, &work.rollout.0.to_string(), &act])
            .await?
            .pop())
    }

    async fn ask(&self, sql: &str) -> Answer<String> {
        self.primary.session.value(sql, &[]).await
    }
}

#[async_trait]
impl Reach for Postgres {
    type Found = ConnectedServers;
    type Act<'f> = FencedTransaction<'f>;

    /// With a history, only the primary that the log knows will do, and it is the log that waits for silent instances.
    async fn find_answering(&self, purpose: Purpose) -> Answer<(ConnectedServers, Vec<Refusal>)> {
        let (found, silent) = self.discover(purpose).await?;
        let Some(history) = &self.history else { return Ok((found, silent)) };
        discover::on_timeline(&found, history.timeline())?;
        Ok((found, Vec::new()))
    }

    async fn find_current(&self) -> Answer<ConnectedServers> {
        Ok(self.discover(Purpose::Inspect).await?.0)
    }

    async fn replication(&self, found: &ConnectedServers) -> Answer<Option<Replication>> {
        standbys::observe(found).await.map(Some)
    }

    async fn find_to_start(&self) -> Answer<ConnectedServers> {
        self.find_current().await
    }

    async fn with_fencing_table(found: ConnectedServers) -> Answer<ConnectedServers> {
        Ok(ConnectedServers { primary: found.primary.into_fencing_table(&found.login).await?, ..found })
    }

    async fn begin<'f>(&self, found: &'f ConnectedServers) -> Answer<FencedTransaction<'f>> {
        FencedTransaction::begin(&found.primary, &found.place, &self.spec.name).await
    }

    async fn writers(&self, found: &ConnectedServers) -> Answer<BTreeSet<String>> {
        let target = self.inspector(found).await?;
        principals::writers(&target).await
    }

    async fn sorted(&self, found: &ConnectedServers, migration_login: Option<&str>) -> Answer<Sorted> {
        let writers = self.writers(found).await?;
        self.sorted_by(&found.primary.session, &found.login, &writers, migration_login).await
    }

    async fn value(&self, found: &ConnectedServers, sql: &str) -> Answer<String> {
        let target = self.target(&found.primary.instance, &found.login, Purpose::Value).await?;
        confined::operators_value(target, &self.spec, None, sql).await
    }
}

impl Postgres {
    /// The same with another limit for trying the structure, for whoever may wait longer than `check`.
    pub fn trying_for(self, structure_limit: Duration) -> Self {
        Self { engine: Pg { structure_limit, ..self.engine }, ..self }
    }

    fn instances(&self) -> Answer<Vec<Instance>> {
        if self.spec.name == fencing_table::FENCING_DATABASE {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "the database name {} is reserved for the fencing table",
                fencing_table::FENCING_DATABASE
            )));
        }
        let instance = |text: &String| Ok(Instance { tls: self.spec.tls.clone(), ..Instance::parse(text)? });
        self.spec.instances.iter().map(instance).collect()
    }

    /// A session that reads the primary's catalog of the target, for whoever changes no setting and begins no transaction.
    async fn inspector(&self, found: &ConnectedServers) -> Answer<PostgresSession> {
        let (instance, login) = (&found.primary.instance, &found.login);
        // Boxed, or every step's future would hold a whole login.
        let open = Box::pin(self.target(instance, login, Purpose::Inspect));
        match &self.means.recent {
            Some(recent) => recent.inspector((instance, &self.spec.name), login, open).await,
            None => open.await,
        }
    }

    /// A session in the target.
    async fn target(&self, instance: &Instance, login: &Login, purpose: Purpose) -> Answer<PostgresSession> {
        PostgresSession::open(instance, &self.spec.name, login, purpose).await?.ok_or_else(|| {
            DatabaseCode::Statement.refuse(format!("{instance} has no database {}", self.spec.name))
        })
    }
}
