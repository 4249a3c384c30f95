//! A copy of the live database, made while its users work, and a login with the rights on it that a migration would have.
//!
//! What belongs to the application's owner in the live database belongs to a role of our own in the copy. So no statement that names a
//! database or a role can change the live one.

mod hand_over;
mod outline;
mod rollback;

use super::{
    ConnectedServers, Postgres, carry, confined, digest,
    dump::What,
    fencing_table::ServerSession,
    login_triggers,
    relay::{Relay, pass},
    restore::{DUMP, drop_database, settle},
    restore_point::RestorePoint,
    rights::readable,
    session::{Login, PostgresSession, Purpose, servers_limits},
    sql,
    structure::unkept,
    trial_server, trial_standby,
};
use crate::{
    Answer, Copied, Copier, DatabaseCode, Disks, MigrationRecord, Refusal, TrialCopy,
    acts::Reach,
    lockout::sessions::PROGRAM,
    shared::{durable, instance::Instance},
    trial::{loaded, random, relay, throttle::Rate},
};
use async_trait::async_trait;
use lockkeeper_core::{
    cluster::BackupMethod,
    plan::trial::{BackupChoice, KeptWrites, Outline, TrialPart},
};
use rollback::Dump;
use secrecy::SecretString;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{net::UnixListener, time::Instant};

/// Whether no other trial has `$1` now, which is a database or a whole trial server; it ends with the session.
const ALONE: &str = "select pg_try_advisory_lock(hashtextextended('lockkeeper trial ' || $1::text, 0))::text";

/// How long a session of ours that was broken off may hold that.
const LET_GO_WITHIN: Duration = Duration::from_secs(30);

/// Time between two tries to get it.
const TRY_EVERY: Duration = Duration::from_millis(200);

/// Databases and roles of trials, by what they say of themselves. Logins come before the owners that they act as. A copy that was
/// broken off before it got its mark is known by its owner, if that is a role of a trial's, which could not be dropped otherwise.
const LEFT: &str = "
    select 'database', datname::text from pg_database where shobj_description(oid, 'pg_database') = $1
        or datname ~ '^lk_trial_' and shobj_description(datdba, 'pg_authid') = $1
    union all
    select 'role', rolname::text from pg_roles where shobj_description(oid, 'pg_authid') = $1
    order by 1, 2 desc";

/// Sessions at work, without ours (`$1`) and those of trials.
const ACTIVE: &str = "
    select count(*)::text from pg_stat_activity where state = 'active' and backend_type = 'client backend'
      and application_name <> $1 and usename !~ '^lk_trial_' and pid <> pg_backend_pid()";

/// Tables are named as in an outline.
const WRITE_MARKS: &str = "
    select concat(nullif(schemaname, 'public') || '.', relname), (n_tup_ins + n_tup_upd + n_tup_del)::text
    from pg_stat_user_tables where n_tup_ins + n_tup_upd + n_tup_del > 0 and schemaname !~ '^pg_'";

/// Beside a trial's dump: the restore point that it saved, for whoever cleans up.
const POINT: &str = "point.json";

/// See the module.
#[derive(Clone)]
struct Copy {
    relay: Arc<Relay>,
    /// Those of the copies that it includes.
    others: Vec<Arc<Relay>>,
    differences: Vec<String>,
    servers: Vec<(String, u16)>,
    sockets: Vec<String>,
    bytes: u64,
    backup: Option<BackupChoice>,
    locks: Arc<Locks>,
    adapter: Arc<Postgres>,
    dump: Dump,
    /// The role that stands in for the application's.
    owner: String,
}

impl Copy {
    async fn session(&self, purpose: Purpose) -> Answer<PostgresSession> {
        let Relay { route, admin, .. } = self.relay.as_ref();
        PostgresSession::open(&route.instance, &route.copy, admin, purpose)
            .await?
            .ok_or_else(|| vanished(&route.copy))
    }
}

/// The sessions that keep others from trying the same, and from using the same trial server.
struct Locks {
    live: PostgresSession,
    trial_server: Option<PostgresSession>,
}

impl Locks {
    /// The one on the server of the copy.
    fn copies(&self) -> &PostgresSession {
        self.trial_server.as_ref().unwrap_or(&self.live)
    }
}

#[async_trait]
impl TrialCopy for Copy {
    async fn include(&mut self, other: &dyn TrialCopy) -> Answer<()> {
        let other = crate::trial::of_same_engine::<Self>(other)?;
        let relay = other.relay.beside(&self.relay);
        // SCRAM does not depend on the login's name, so the relay can put that of the other copy in its place.
        let (role, verifier) =
            (sql::name(&relay.login.user), crate::lockout::scram::salted(&relay.login.password));
        other.locks.copies().run(&format!("alter role {role} password {}", sql::literal(&verifier))).await?;
        self.others.push(Arc::new(relay));
        Ok(())
    }

    fn bytes(&self) -> u64 {
        self.bytes
    }

    fn backup(&self) -> Option<BackupChoice> {
        self.backup.clone()
    }

    fn values(&self) -> BTreeMap<String, SecretString> {
        self.relay.login.values(&self.relay.primary, &self.relay.route.live)
    }

    fn servers(&self) -> Vec<(String, u16)> {
        self.servers.clone()
    }

    fn sockets(&self) -> Vec<String> {
        self.sockets.clone()
    }

    async fn relay(&self, listener: UnixListener) {
        relay::serve(listener, |tool| pass(tool, self.relay.clone(), self.others.clone())).await;
    }

    fn offer_tls(&self, hosts: &[String]) -> Answer<Option<String>> {
        self.relay.encrypts.then(|| self.relay.route.offer_tls(hosts)).transpose()
    }

    fn admit_application(&self) {
        self.relay.route.admit_application();
    }

    fn differences(&self) -> Vec<String> {
        self.differences.clone()
    }

    async fn write_marks(&self) -> Answer<BTreeMap<String, String>> {
        outline::write_marks(&self.session(Purpose::ReadAll).await?).await
    }

    async fn other_marks(&self) -> Answer<String> {
        outline::other_marks(&self.session(Purpose::ReadAll).await?).await
    }

    async fn outline(&self) -> Answer<Outline> {
        outline::read(&self.session(Purpose::ReadAll).await?).await
    }

    fn last_error(&self) -> Option<String> {
        self.relay.route.refused.last_error()
    }

    fn refused(&self) -> Option<String> {
        self.relay.route.refused.why()
    }

    async fn lost(&self) -> Option<Refusal> {
        trial_server::lost(self.locks.trial_server.as_ref()).await
    }

    async fn value(&self, sql: &str) -> Answer<String> {
        let session = self.session(Purpose::Value).await?;
        confined::operators_value(session, &self.adapter.spec, Some(&self.owner), sql).await
    }

    async fn tables(&self) -> Answer<crate::carry::Source> {
        carry::tables(self.session(Purpose::ReadAll).await?, false).await
    }

    async fn rolled_back(
        &self,
        record: Option<&MigrationRecord>,
    ) -> Answer<(Box<dyn TrialCopy>, KeptWrites)> {
        let (copy, kept) = self.restore_again(record).await?;
        Ok((Box::new(copy), kept))
    }

    fn forget_dump(&self) -> Answer<()> {
        self.adapter.remove_trial_directory()
    }
}

fn vanished(name: &str) -> Refusal {
    DatabaseCode::Statement.refuse(format!("{name} disappeared during the trial"))
}

#[async_trait]
impl Copier for Postgres {
    async fn copy(&self, rate: Option<u32>, begins: &(dyn Fn(TrialPart) + Send + Sync)) -> Answer<Copied> {
        let found = self.find_to_try(Purpose::Restore).await?;
        let Some(live) = self.alone(&found, Duration::ZERO).await? else { return Ok(Copied::Elsewhere) };
        self.sweep_live(&live).await?;
        let mut locks = Locks { live, trial_server: None };
        if let Some(server) = &found.trial_server {
            let there = trial_server::open(server, Purpose::Restore).await?;
            self.fits(&found, &there).await?;
            if !swept(&there, Duration::ZERO).await? {
                return Ok(Copied::Occupied(there.instance.to_string()));
            }
            trial_server::stand_in_roles(&locks.live, &there).await?;
            locks.trial_server = Some(there);
        }
        self.dump_room(&found).await?;
        match self.server_room(&found).await {
            Err(full) if found.trial_server.is_some() => Err(trial_server::of_trial_server(full)),
            room => room,
        }?;
        let (backup, sockets) = (self.choose_method().await?, self.sockets(&found).await?);
        let id = random(6);
        let name = format!("lk_trial_{id}");
        let mut slowed = Self::new(self.name.clone(), self.spec.clone(), self.means.clone());
        slowed.engine.rate = rate.map(Rate::megabytes);
        let copied = slowed.copy_live(&found, locks.copies(), &name, begins).await;
        let forgotten = self.forget_trial_point().await;
        let handed = async {
            let (bytes, mut dump) = copied?;
            forgotten?;
            if let Some(BackupChoice::Copy { dump: place }) = &backup {
                self.keep_dump(place).await?;
                dump.file = std::path::Path::new(place).join(DUMP);
            }
            Ok(((bytes, dump), self.hand_over(&found, &locks, &name, &id).await))
        };
        let ((bytes, dump), (relay, differences)) = match handed.await {
            Ok((copied, Ok(handed))) => (copied, handed),
            // No rollout does this.
            Ok((_, Err(refusal))) => {
                return Ok(Copied::NotApart(format!("the copy could not be prepared: {refusal}")));
            }
            Err(refusal) => {
                return Err(trial_server::lost(locks.trial_server.as_ref()).await.unwrap_or(refusal));
            }
        };
        Ok(Copied::Ready(Box::new(Copy {
            relay: Arc::new(relay),
            others: Vec::new(),
            differences,
            servers: self.instances()?.into_iter().map(|instance| (instance.host, instance.port)).collect(),
            sockets: sockets.iter().map(|at| format!("{}/.s.PGSQL.{}", at.host, at.port)).collect(),
            bytes,
            backup,
            locks: Arc::new(locks),
            adapter: Arc::new(slowed),
            dump,
            owner: hand_over::stand_in(&id),
        })))
    }

    async fn disks(&self) -> Answer<Disks> {
        self.trial_disks(self.find_to_try(Purpose::Inspect).await?).await
    }

    async fn loaded(&self, most: u32) -> Answer<u32> {
        let found = self.find_for(Purpose::Inspect).await?;
        loaded(most, || found.primary.session.value(ACTIVE, &[&PROGRAM])).await
    }

    async fn write_marks(&self) -> Answer<BTreeMap<String, String>> {
        let found = self.find_for(Purpose::Inspect).await?;
        let live = self.target(&found.primary.instance, &found.login, Purpose::Inspect).await?;
        Ok(live.texts::<2>(WRITE_MARKS).await?.into_iter().map(Into::into).collect())
    }

    async fn clean(&self) -> Answer<()> {
        let live = async {
            let found = self.find_for(Purpose::Restore).await?;
            // Then it is another host's to clean up.
            let Some(server) = self.alone(&found, LET_GO_WITHIN).await? else { return Ok(()) };
            self.sweep_live(&server).await
        };
        let there = async {
            let Some(server) = self.trial_server().await? else { return Ok(()) };
            swept(&trial_server::open(&server, Purpose::Restore).await?, LET_GO_WITHIN).await.map(drop)
        };
        // Production's rows stay on neither because the other server is away.
        let (live, there) = futures::join!(live, there);
        live.and(there)
    }
}

/// Whether the session got `what` for itself.
async fn holds(server: &PostgresSession, what: &str, within: Duration) -> Answer<bool> {
    let until = Instant::now() + within;
    while server.value(ALONE, &[&what]).await? != "true" {
        if Instant::now() >= until {
            return Ok(false);
        }
        tokio::time::sleep(TRY_EVERY).await;
    }
    Ok(true)
}

/// Removes what trials left on the server under this mark.
async fn sweep(server: &PostgresSession, mark: &str) -> Answer<()> {
    for row in server.rows(LEFT, &[&mark]).await? {
        match row.as_slice() {
            [Some(kind), Some(name)] if kind == "database" => drop_database(server, name).await?,
            [_, Some(name)] => server.run(&format!("drop role {}", sql::name(name))).await?,
            _ => {}
        }
    }
    Ok(())
}

/// Whether the session got a trial server for itself; then nothing is left there of other trials.
async fn swept(there: &PostgresSession, within: Duration) -> Answer<bool> {
    if !holds(there, trial_server::MARK, within).await? {
        return Ok(false);
    }
    sweep(there, trial_server::MARK).await.map(|()| true).map_err(trial_server::of_trial_server)
}

impl Postgres {
    /// The sockets that the cluster file names, and those that a server on this host has. An application may use either.
    async fn sockets(&self, found: &ConnectedServers) -> Answer<Vec<Instance>> {
        // Only some logins see this row.
        const DIRECTORIES: &str = "select trim(unnest(string_to_array(setting, ','))) from pg_settings \
                                   where name = 'unix_socket_directories'";
        let mut places = Vec::from_iter(self.instances()?.into_iter().map(|at| (at.host, at.port)));
        let primary = &found.primary;
        if lockkeeper_core::document::is_loopback(&primary.instance.host) {
            let directories = primary.session.column(DIRECTORIES, &[]).await?;
            places.extend(directories.into_iter().map(|directory| (directory, primary.instance.port)));
        }
        places.retain(|(directory, _)| directory.starts_with('/'));
        Ok(places.into_iter().map(|(host, port)| Instance { host, port, tls: None }).collect())
    }

    /// The servers, with the one that is to hold the copy.
    async fn find_to_try(&self, purpose: Purpose) -> Answer<ConnectedServers> {
        let (trial_server, found) = (self.trial_server().await?, self.find_for(purpose).await?);
        // A trial server has the same major version, and its login is a superuser.
        let without_event_triggers = found.primary.session.version >= login_triggers::SINCE;
        let trial_server =
            trial_server.map(|(instance, login)| (instance, Login { without_event_triggers, ..login }));
        Ok(ConnectedServers { trial_server, ..found })
    }

    /// A session on the server beside which nobody else tries an upgrade of this database; none while somebody does.
    async fn alone(&self, found: &ConnectedServers, within: Duration) -> Answer<Option<PostgresSession>> {
        let server =
            ServerSession::open(&found.primary.instance, &found.login, Purpose::Restore).await?.session;
        Ok(holds(&server, &self.spec.name, within).await?.then_some(server))
    }

    fn trial_mark(&self) -> String {
        format!("lockkeeper trial of {}", self.spec.name)
    }

    /// What the copy and its roles say of themselves.
    fn mark_beside(&self, found: &ConnectedServers) -> String {
        if found.trial_server.is_some() { trial_server::MARK.to_owned() } else { self.trial_mark() }
    }

    /// Removes what trials of this database left on the live server and on this host.
    async fn sweep_live(&self, server: &PostgresSession) -> Answer<()> {
        sweep(server, &self.trial_mark()).await?;
        self.drop_point_roles(server).await?;
        self.forget_trial_point().await?;
        self.remove_trial_directory()
    }

    /// Gives up the restore point that the dump was made from.
    async fn forget_trial_point(&self) -> Answer<()> {
        let file = self.trial_directory()?.join(POINT);
        if let (BackupMethod::Program(_), Some(point)) = (&self.spec.backup_method, RestorePoint::kept(&file))
        {
            self.forget_point(&point).await?;
        }
        durable::remove_file_if_there(&file).map_err(|error| unkept(&file, &error))
    }

    /// Backs the live database up as of one moment, restores that as `name`, and compares both. Answers its size and its dump.
    async fn copy_live(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        name: &str,
        begins: &(dyn Fn(TrialPart) + Send + Sync),
    ) -> Answer<(u64, Dump)> {
        let live = match self.trial_standby(found).await? {
            Some(standby) => standby,
            None => self.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?,
        };
        let (instance, login) = (&live.instance, &found.login);
        // A standby cancels queries for reasons of its own, which do not affect the upgrade.
        let of_reading = |refusal| {
            if *instance == found.primary.instance { refusal } else { trial_server::of_trial_server(refusal) }
        };
        readable(&live).await?;
        super::room::locks::enough(&live, true).await.map_err(of_reading)?;
        if let Some(jobs) = self.parallel_jobs() {
            super::room::sessions::enough(&live, jobs).await.map_err(of_reading)?;
        }
        let size = live.value("select pg_database_size(current_database())::text", &[]).await?;
        let bytes = size.parse().unwrap_or(0);
        let directory = self.trial_directory()?;
        durable::make_private_dir(&directory).map_err(|error| unkept(&directory, &error))?;
        let (file, mark) = (directory.join(DUMP), self.mark_beside(found));
        begins(TrialPart::Backup);
        // The upgrade trusts the backup program, so the whole restore is tried here.
        if matches!(self.spec.backup_method, BackupMethod::Program(_)) {
            self.could_save(found).await?;
            let dump = Dump::new(file, self.noted(found, &live).await?);
            let point = self.save_point(found).await?;
            point.keep(&directory.join(POINT))?;
            self.verify_point(&point).await?;
            begins(TrialPart::ProveBackup);
            self.recover(found, server, (&point, dump.source()), name, &mark).await?;
            return Ok((bytes, dump));
        }
        // The server keeps the moment for as long as the transaction that exported it. All that time it cleans up no old rows, and
        // those that users change often get slower and slower: so all that needs the moment comes first.
        let keeper = self.target(instance, login, Purpose::ReadAll).await?;
        for limit in servers_limits(keeper.version).chain(["idle_in_transaction_session_timeout"]) {
            keeper.run(&format!("set {limit} = 0")).await?;
        }
        keeper.run("begin isolation level repeatable read read only").await?;
        let moment = keeper.value("select pg_export_snapshot()", &[]).await?;
        self.dump(login, &file, &live, What::At(&moment)).await.map_err(of_reading)?;
        let dump = Dump::new(file, self.noted(found, &live).await?);
        begins(TrialPart::ProveBackup);
        let source = dump.source();
        // A rate is for the sake of the live server's users.
        let unslowed = Self::new(self.name.clone(), self.spec.clone(), self.means.clone());
        let restorer = if found.trial_server.is_some() { &unslowed } else { self };
        let (instance, login) = found.copies();
        let restore = restorer.restore_as(server, instance, login, source, name, &mark);
        if matches!(self.spec.backup_method, BackupMethod::Copy) {
            // The upgrade does not rely on a dump.
            drop(keeper);
            restore.await?;
            settle(server, login, source, name).await?;
            return Ok((bytes, dump));
        }
        let read = async {
            if live.instance != found.primary.instance {
                trial_standby::runs_no_code(&live).await?;
            }
            let rows = digest::read_at(&live, Some(&moment), self.engine.rate).await?;
            keeper.commit().await.map(|()| rows)
        };
        let (rows, left_out) = if restorer.engine.rate.is_some() {
            (read.await.map_err(of_reading)?, restore.await?)
        } else {
            // Run side by side, this takes as long as in the upgrade. No error drops the restore, which may
            // not have marked its database yet.
            let (rows, left_out) = futures::join!(read, restore);
            (rows.map_err(of_reading)?, left_out?)
        };
        let copy = (name, source, left_out.as_slice(), mark.as_str());
        restorer.compare(found, server, &live, Some(rows), copy).await?;
        Ok((bytes, dump))
    }
}
