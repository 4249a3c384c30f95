//! A copy of the live database, made while its users work, and a login with the rights on it that a migration would have.
//!
//! A statement may name any database of the server, so only privileges keep the tool apart: its login has them on the copy alone,
//! and every trigger, routine, event and view of the copy acts as that login.

mod hand_over;
mod rollback;

use super::{
    Found, Maria, MariaDb,
    capable::place,
    disks::server_room,
    dump::{ActingAs, Content, FILES},
    inventory::DEFINER,
    marks,
    programs::acting_as,
    references::TIES,
    relay::{asks_of, pass},
    restore::{drop_database, made_as, made_with},
    session::MariadbSession,
    sql, tables, writes,
};
use crate::{
    Answer, Copied, Copier, DatabaseCode, Disks, MigrationRecord, TrialCopy,
    acts::{Carrier as _, Dialect as _, Reach},
    advisory::{logins::Logins, session::Protocol},
    backup::{space, verify},
    shared::{durable, instance::Login, purpose::Purpose, workspace::Workspace},
    trial::{
        add_rows,
        disks::numbers,
        loaded, outline, random,
        relay::{self, ClientTls, RelayRefusals, Route},
        throttle::{Rate, Throttle},
    },
};
use async_trait::async_trait;
use lockkeeper_core::{
    cluster::DatabaseSpec,
    inventory::Inventory,
    plan::trial::{BackupChoice, KeptWrites, Outline, TrialPart},
};
use secrecy::SecretString;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::net::UnixListener;

/// Seconds for which a session of ours that was broken off may hold the lock of a trial.
const LET_GO_WITHIN: u32 = 30;

/// Seconds for which a copy is waited for while the server takes back what was broken off in it.
const DROP_WITHIN: u32 = 3600;

/// Columns and indexes of tables.
const PARTS: &str = "
select table_name, 'column', column_name, concat_ws(' ', column_type, if(is_nullable = 'NO', 'not null', null),
                                                    concat('default ', nullif(column_default, 'NULL')))
from information_schema.columns where table_schema = {database}
  and table_name not in (select table_name from information_schema.views where table_schema = {database})
union all
select table_name, 'index', index_name, concat(if(min(non_unique), '', 'unique '), '(', group_concat(column_name order by seq_in_index), ')')
from information_schema.statistics where table_schema = {database} group by table_name, index_name";

/// A hash of each object that is no table.
const DEFINITIONS: &str = "
select sha2(concat_ws(' ', table_name, view_definition), 256) from information_schema.views where table_schema = {database}
union all select sha2(concat_ws(' ', routine_name, routine_definition, last_altered), 256)
          from information_schema.routines where routine_schema = {database}
union all select sha2(concat_ws(' ', trigger_name, created), 256) from information_schema.triggers where trigger_schema = {database}
union all select sha2(concat_ws(' ', event_name, last_altered), 256) from information_schema.events where event_schema = {database}
union all select sha2(constraint_name, 256) from information_schema.table_constraints where constraint_schema = {database}
order by 1";

/// Each table with each partition whose rows are counted separately, or with an empty name.
const PARTITIONS: &str = "
    select table_name, if(partition_method regexp '^(RANGE|LIST)', partition_name, '') from information_schema.partitions
    where table_schema = {database}";

/// Sessions at work, without ours and those of trials.
const ACTIVE: &str = "
    select count(*) from information_schema.processlist where command in ('Query', 'Execute')
      and user not in (substring_index(current_user(), '@', 1), 'system user') and user not regexp '^lk_trial_'";

/// See the module. Database and login have the same name.
#[derive(Clone)]
struct Copy {
    route: Arc<Route>,
    /// The live and the copy's name of each database that the tool reaches, beginning with its own.
    names: Vec<[String; 2]>,
    login: Login,
    listed: Vec<crate::shared::instance::Instance>,
    sockets: Vec<String>,
    bytes: u64,
    differences: Vec<String>,
    backup: Option<BackupChoice>,
    /// Keeps others from trying the same.
    alone: Arc<Found>,
    adapter: Arc<MariaDb>,
    /// The directory of its dump.
    dump: PathBuf,
}

#[async_trait]
impl TrialCopy for Copy {
    async fn include(&mut self, other: &dyn TrialCopy) -> Answer<()> {
        let Route { live, copy, .. } = crate::trial::of_same_engine::<Self>(other)?.route.as_ref();
        let (database, login) = (sql::pattern(copy), sql::account(&self.login.user));
        self.alone.server.session.run(&format!("grant all privileges on {database}.* to {login}")).await?;
        self.names.push([live.clone(), copy.clone()]);
        Ok(())
    }

    fn bytes(&self) -> u64 {
        self.bytes
    }

    fn backup(&self) -> Option<BackupChoice> {
        self.backup.clone()
    }

    /// With the copy's own name: tools put the one that they are told before their tables.
    fn values(&self) -> BTreeMap<String, SecretString> {
        self.login.values(&self.route.instance, &self.route.copy)
    }

    fn servers(&self) -> Vec<(String, u16)> {
        let peers = self.alone.server.session.peers.iter().map(|peer| &peer.instance);
        let all = self.listed.iter().chain([&self.route.instance]).chain(peers);
        let distinct: BTreeSet<_> = all.map(|at| (at.host.clone(), at.port)).collect();
        distinct.into_iter().collect()
    }

    fn sockets(&self) -> Vec<String> {
        self.sockets.clone()
    }

    async fn relay(&self, listener: UnixListener) {
        let flavor = self.alone.server.session.flavor();
        relay::serve(listener, |tool| {
            pass(tool, self.route.clone(), self.names.clone(), self.login.clone(), flavor)
        })
        .await;
    }

    fn offer_tls(&self, hosts: &[String]) -> Answer<Option<String>> {
        // Each greeting of the server says whether it does.
        self.route.offer_tls(hosts).map(Some)
    }

    fn admit_application(&self) {
        self.route.admit_application();
    }

    fn differences(&self) -> Vec<String> {
        self.differences.clone()
    }

    async fn write_marks(&self) -> Answer<BTreeMap<String, String>> {
        writes::marks(&self.alone.server.session, &self.route.copy).await
    }

    async fn other_marks(&self) -> Answer<String> {
        let definitions =
            self.alone.server.session.texts::<1>(&sql::about(DEFINITIONS, &self.route.copy)).await?;
        Ok(format!("{:?} {definitions:?}", self.write_marks().await?))
    }

    async fn outline(&self) -> Answer<Outline> {
        let (session, copy) = (&self.alone.server.session, &self.route.copy);
        let mut outline = outline(session.texts(&sql::about(PARTS, copy)).await?);
        // Subpartitions repeat their partition, and the server would compare names without their case.
        for [table, partition] in BTreeSet::from_iter(session.texts(&sql::about(PARTITIONS, copy)).await?) {
            let (part, only) = match partition.as_str() {
                "" => (table.clone(), String::new()),
                partition => {
                    (format!("{table}#{partition}"), format!(" partition ({})", sql::name(partition)))
                }
            };
            let count = format!("select count(*) from {}.{}{only}", sql::name(copy), sql::name(&table));
            // MySQL lists views too.
            let Some(whole) = outline.get_mut(&table) else { continue };
            let [count] = numbers([session.value(&count).await?])?;
            whole.rows[0] += count;
            add_rows(&mut outline, &table, &part, count);
        }
        Ok(outline)
    }

    fn last_error(&self) -> Option<String> {
        self.route.refused.last_error()
    }

    fn refused(&self) -> Option<String> {
        self.route.refused.why()
    }

    /// With the trial's login: a query that names the live database would else answer of that.
    async fn value(&self, sql: &str) -> Answer<String> {
        let Route { instance, live, copy, refused, .. } = self.route.as_ref();
        let vanished = || DatabaseCode::Statement.refuse(format!("{copy} disappeared during the trial"));
        let session = Maria::open(instance, Some(copy), &self.login, Purpose::Value).await?;
        let answer = session.ok_or_else(vanished)?.value(sql).await;
        if asks_of(sql.as_bytes(), live)
            || answer.as_ref().is_err_and(|denied| denied.code == DatabaseCode::Admin)
        {
            let why = "schema.query names a database, so it does not read the copy";
            refused.note(why);
            return Err(DatabaseCode::Statement.refuse(why));
        }
        answer
    }

    async fn tables(&self) -> Answer<crate::carry::Source> {
        self.adapter.read_tables(&self.alone, &self.route.copy).await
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

#[async_trait]
impl Copier for MariaDb {
    async fn copy(&self, rate: Option<u32>, begins: &(dyn Fn(TrialPart) + Send + Sync)) -> Answer<Copied> {
        let Some(found) = self.alone(0).await? else { return Ok(Copied::Elsewhere) };
        self.sweep_trials(&found.server.session).await?;
        let bytes = self.size(&found).await?;
        if let Some(why) = self.obstacle(&found, rate).await? {
            return Ok(Copied::NotApart(why));
        }
        space::enough(&self.backups()?, bytes)?;
        server_room(&found.server.session, bytes).await?;
        let (login, backup) = (self.new_trial_login(&found), self.choose_method(&found).await?);
        self.copy_live(&login, rate, begins).await?;
        let dump = match &backup {
            Some(BackupChoice::Tablespaces { dump, .. }) => {
                self.keep_dump(dump).await.map(|()| dump.into())?
            }
            _ => self.trial_directory()?,
        };
        // Replication filters go by the session's database.
        let inside = self.inside(&found, &login.user, Purpose::Restore).await?;
        if let Some(why) = self.hand_over(&inside, &login.user).await? {
            return Ok(Copied::NotApart(why));
        }
        let route = self.route(&found, &login);
        let events = "select concat('the event ', event_name, ' is switched off in the copy') from information_schema.events \
                      where event_schema = {database} and status = 'ENABLED'";
        let mut differences = self.match_row_formats(&inside, &login.user).await?;
        differences.extend(found.server.session.column(&sql::about(events, &self.spec.name)).await?);
        let mut sockets = found.server.session.column("select coalesce(@@socket, '')").await?;
        let is_here = lockkeeper_core::document::is_loopback(&found.server.instance.host);
        sockets.retain(|path| is_here && path.starts_with('/'));
        Ok(Copied::Ready(Box::new(Copy {
            names: vec![[route.live.clone(), route.copy.clone()]],
            route,
            sockets,
            differences,
            backup,
            login,
            listed: self.listed()?,
            bytes,
            alone: Arc::new(found),
            adapter: Arc::new(Self::new(self.name.clone(), self.spec.clone(), self.means.clone())),
            dump,
        })))
    }

    async fn disks(&self) -> Answer<Disks> {
        self.trial_disks(self.find_for(Purpose::Inspect).await?).await
    }

    async fn loaded(&self, most: u32) -> Answer<u32> {
        let found = self.find_for(Purpose::Inspect).await?;
        loaded(most, || found.server.session.value(ACTIVE)).await
    }

    async fn write_marks(&self) -> Answer<BTreeMap<String, String>> {
        writes::times(&self.find_for(Purpose::Inspect).await?.server.session, &self.spec.name).await
    }

    async fn clean(&self) -> Answer<()> {
        // Then it is another host's to clean up.
        let Some(found) = self.alone(LET_GO_WITHIN).await? else { return Ok(()) };
        self.sweep_trials(&found.server.session).await
    }
}

/// With its login.
async fn drop_copy(session: &MariadbSession, name: &str) -> Answer<()> {
    session.run(&format!("set session lock_wait_timeout = {DROP_WITHIN}")).await?;
    session.run(&format!("drop user if exists {}", sql::account(name))).await?;
    // The server goes on with a statement whose client is gone.
    let at_work = "select id from information_schema.processlist where {database} in (user, db)";
    for id in session.column(&sql::about(at_work, name)).await? {
        let _perhaps_gone = super::managed::kill(session, &id).await?;
    }
    drop_database(session, name).await
}

impl MariaDb {
    /// The server, with a session beside which nobody else tries an upgrade of this database; none while somebody does.
    async fn alone(&self, seconds: u32) -> Answer<Option<Found>> {
        let found = self.find_for(Purpose::Restore).await?;
        let (session, name) = (&found.server.session, format!("md5({})", sql::literal(&self.trial_mark())));
        let alone = session.value(&format!("select get_lock({name}, {seconds})")).await? == "1"
            && super::galera::free_elsewhere(session, &name, seconds).await?;
        Ok(alone.then_some(found))
    }

    fn trial_mark(&self) -> String {
        format!("lockkeeper trial of {}", self.spec.name)
    }

    /// Its name is also that of the copy.
    fn new_trial_login(&self, found: &Found) -> Login {
        let name = marks::name(&found.server.session, &format!("lk_trial_{}", random(6)), &self.trial_mark());
        Login::new(name, SecretString::from(random(32)))
    }

    fn route(&self, found: &Found, login: &Login) -> Arc<Route> {
        Arc::new(Route {
            instance: found.server.instance.clone(),
            live: self.spec.name.clone(),
            copy: login.user.clone(),
            login: login.user.clone(),
            refused: RelayRefusals::default(),
            admits_application: Arc::default(),
            tls: ClientTls::default(),
        })
    }

    /// Why no copy can be kept apart from production.
    async fn obstacle(&self, found: &Found, rate: Option<u32>) -> Answer<Option<String>> {
        if rate.is_some() && found.server.instance.tls.is_some() {
            return Ok(Some(format!(
                "{}'s programs cannot be rate-limited while `tls` verifies the server; try it without --rate",
                self.spec.engine.capabilities().title
            )));
        }
        if let Some(why) = super::galera::trial_obstacle(&found.server.session, &self.spec.name).await? {
            return Ok(Some(why));
        }
        let ties = found.server.session.column(&sql::about(TIES, &self.spec.name)).await?;
        Ok(ties
            .first()
            .map(|tie| format!("a copy would reach into production: {tie}; rehearse it on isolated clones")))
    }

    /// Removes what trials of this database left. An account has no comment, so its database stands for it and goes last.
    async fn sweep_trials(&self, session: &MariadbSession) -> Answer<()> {
        let left = format!(
            "select schema_name from information_schema.schemata where schema_name regexp '^lk_trial_' and {}",
            marks::condition(session, &self.trial_mark())
        );
        for name in session.column(&left).await? {
            drop_copy(session, &name).await?;
        }
        self.remove_trial_directory()
    }

    /// Dumps the live database, loads that beside under the name of `login`, and compares both.
    async fn copy_live(
        &self,
        login: &Login,
        rate: Option<u32>,
        begins: &(dyn Fn(TrialPart) + Send + Sync),
    ) -> Answer<()> {
        let mut found = self.find_for(Purpose::Restore).await?;
        let mut throttle = None;
        if let Some(rate) = rate {
            let instance = &mut found.server.instance;
            let slow = throttle.insert(Throttle::before(instance, Rate::megabytes(rate)).await?).address;
            (instance.host, instance.port) = (slow.ip().to_string(), slow.port());
        }
        let (session, live, copy) = (&found.server.session, self.spec.name.as_str(), login.user.as_str());
        let directory = self.trial_directory()?;
        durable::make_private_dir(&directory).map_err(|error| place("make", &directory, &error))?;
        let (began, memory) = (session.value("select now()").await?, writes::memory(session).await?);
        begins(TrialPart::Backup);
        self.dump_content(&found, &directory, live, Content::InUse).await?;
        begins(TrialPart::ProveBackup);
        self.load_tables(&found, &directory, login).await?;
        self.load_programs(&found, &directory, copy).await?;
        // Everything in the copy acts as the trial's login.
        let own = |text: String| String::from_utf8_lossy(&acting_as(text.as_bytes(), copy)).into_owned();
        let alike =
            |of: Inventory| of.map_content(|kind, line| (kind != DEFINER).then(|| own(line))).map_values(own);
        let (there, here) = self.structures(&found, copy).await?;
        verify::same(&alike(there), &alike(here), &self.name, &self.spec)?;
        // The server would read them at full speed.
        if rate.is_some() {
            return Ok(());
        }
        let differing = self.differing(&found, copy, &began).await?;
        if differing.is_empty() || memory.is_empty() || memory != writes::memory(session).await? {
            return Ok(());
        }
        let tables = differing.join(", ");
        Err(DatabaseCode::BackupDiffers
            .refuse(format!("rows of {tables} change when they are dumped and restored")))
    }

    /// Makes the copy and its login.
    async fn load_tables(&self, found: &Found, directory: &Path, login: &Login) -> Answer<()> {
        let (session, copy) = (&found.server.session, login.user.as_str());
        let made = made_as(&made_with(session, &self.spec.name).await?);
        session
            .run(&format!(
                "create database {} {made} {}",
                sql::name(copy),
                marks::comment(session, &self.trial_mark())
            ))
            .await?;
        let spec = DatabaseSpec { name: copy.to_owned(), owner: String::new(), ..self.spec.clone() };
        let verifier = Maria::verifier_for(&spec)(&login.password);
        for statement in Maria::made(&spec, copy, &verifier) {
            session.run(&statement).await?;
        }
        self.copy_plugin(session, copy, &verifier).await?;
        self.load(found, directory, &FILES[..1], copy, ActingAs::Dumped).await
    }

    /// Triggers, routines, events and views.
    async fn load_programs(&self, found: &Found, directory: &Path, copy: &str) -> Answer<()> {
        // The dump itself stays as it is, because it may be kept.
        let changed = Workspace::below(&self.means.data)?;
        for name in &FILES[1..] {
            let file = directory.join(name);
            let text = std::fs::read(&file).map_err(|error| place("read", &file, &error))?;
            changed.write(name, &acting_as(&text, copy))?;
        }
        self.load(found, changed.path(), &FILES[1..], copy, ActingAs::Dumped).await
    }

    /// Tables whose copy has other rows, although nobody wrote them since the dump `began`. Of the others nothing can be said: the
    /// server lets no second session read as of the dump's moment.
    async fn differing(&self, found: &Found, copy: &str, began: &str) -> Answer<Vec<String>> {
        let (session, name) = (&found.server.session, self.spec.name.as_str());
        let live = self.inside(found, name, Purpose::ReadAll).await?;
        let beside = self.inside(found, copy, Purpose::ReadAll).await?;
        let mut differing = Vec::new();
        for table in tables::all(session, name).await?.into_iter().filter(|table| !table.is_rounded()) {
            let digest = table.digest();
            let (there, here) = futures::try_join!(live.texts::<2>(&digest), beside.texts::<2>(&digest))?;
            if there != here && writes::is_older(session, name, &table.name, began).await? {
                differing.push(table.name);
            }
        }
        Ok(differing)
    }
}
