//! A copy of the live database, made while its users work, and a login that is to it what an upgrade's login is at night.
//!
//! What belongs to the application's owner in the live database belongs to a role of our own in the copy. A tool that changes a
//! database or a role by its name is refused then, where it would change the live one.

use super::{
    Found, Postgres, digest,
    dump::What,
    ledger::Server,
    login_triggers,
    relay::pass,
    restore::{DUMP, Source, drop_database, settle},
    restore_point::RestorePoint,
    rights::readable,
    session::{Instance, Login, Purpose, Session, servers_limits},
    settings::{Settings, written},
    shared, sql,
    structure::unkept,
    trial_server,
};
use crate::{
    Answer, Copied, Copier, DatabaseCode, Disks, Refusal, TrialCopy,
    acts::{Admits, Reach},
    backup::durable,
    door::{scram, sessions::PROGRAM},
    relay::{self, Refused, Route},
    throttle::Rate,
    trial::{loaded, random},
};
use async_trait::async_trait;
use lockkeeper_core::{cluster::WayBack, plan::trial::TrialPart};
use secrecy::SecretString;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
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

/// What the role `$1` owns in the session's database, as `alter … owner` names it. A column's sequence goes with its table, and the
/// owner of an extension cannot be changed.
const OWNED: &str = "
    select format('alter %s %s owner to ', case
               when i.type in ('function', 'procedure', 'aggregate') then 'routine'
               when i.type = 'composite type' then 'type'
               when i.type = 'statistics object' then 'statistics'
               when i.type = 'procedural language' then 'language'
               else i.type end, i.identity)
    from pg_shdepend d, lateral pg_identify_object(d.classid, d.objid, d.objsubid) i
    where d.dbid = (select oid from pg_database where datname = current_database()) and d.deptype = 'o'
      and d.refclassid = 'pg_authid'::regclass and d.refobjid = (select oid from pg_roles where rolname = $1)
      and i.type not in ('extension', 'default acl', 'user mapping', 'subscription', 'foreign-data wrapper', 'event trigger')
      and not exists (select from pg_depend o where o.classid = d.classid and o.objid = d.objid and o.deptype in ('a', 'i')
                      and o.classid = 'pg_class'::regclass and o.refclassid = 'pg_class'::regclass and o.refobjsubid > 0)
    order by i.type <> 'schema', 1";

/// What others let the role `$1` do with their objects.
const GRANTED: &str = "
    with o as (select oid from pg_roles where rolname = $1)
    select format('grant %s on %s %s to ', a.privilege_type, case c.relkind when 'S' then 'sequence' else 'table' end,
                  c.oid::regclass)
    from o, pg_class c, aclexplode(c.relacl) a where a.grantee = o.oid and c.relowner <> o.oid
    union all
    select format('grant %s on schema %I to ', a.privilege_type, n.nspname)
    from o, pg_namespace n, aclexplode(n.nspacl) a where a.grantee = o.oid and n.nspowner <> o.oid
    union all
    select format('grant %s on routine %s to ', a.privilege_type, p.oid::regprocedure)
    from o, pg_proc p, aclexplode(p.proacl) a where a.grantee = o.oid and p.proowner <> o.oid";

/// Roles that the role `$1` acts as besides.
const MEMBER_OF: &str = "
    select pg_get_userbyid(roleid)::text from pg_auth_members where member = (select oid from pg_roles where rolname = $1)";

/// Those of the roles `$1` that own nothing outside of a single database.
const HARMLESS: &str = "
    select r.rolname::text from pg_roles r where r.rolname = any ($1::text[]) and not r.rolcanlogin and not r.rolsuper
      and not r.rolcreaterole and r.rolname !~ '^pg_(signal|execute|write|read_server|checkpoint|maintain|create)'
      and not exists (select from pg_database d where d.datdba = r.oid)
      and not exists (select from pg_tablespace t where t.spcowner = r.oid)";

/// Who may enter the database `$1`, beside its owner.
const MAY_ENTER: &str = "
    select distinct case a.grantee when 0 then 'public' else quote_ident(pg_get_userbyid(a.grantee)) end
    from pg_database d, aclexplode(coalesce(d.datacl, acldefault('d', d.datdba))) a where d.datname = $1";

/// With these a statement in the copy could reach another server.
const MAPPINGS: &str =
    "select format('drop user mapping for %s server %I', case u.umuser when 0 then 'public'
    else quote_ident(u.usename) end, u.srvname) from pg_user_mappings u";

/// Sessions at work, without ours (`$1`) and those of trials.
const ACTIVE: &str = "
    select count(*)::text from pg_stat_activity where state = 'active' and backend_type = 'client backend'
      and application_name <> $1 and usename !~ '^lk_trial_' and pid <> pg_backend_pid()";

/// Beside a trial's dump: the restore point that it saved, for whoever cleans up.
const POINT: &str = "point.json";

/// See the module.
struct Copy {
    name: String,
    /// The live database, as a tool's settings name it.
    live: String,
    admin: Login,
    login: Login,
    /// The server of the copy.
    instance: Instance,
    /// The server that the tool is told of, as at night.
    primary: Instance,
    servers: Vec<(String, u16)>,
    bytes: u64,
    refused: Refused,
    locks: Locks,
}

/// The sessions that keep others from trying the same, and from using the same trial server.
struct Locks {
    live: Session,
    trial_server: Option<Session>,
}

impl Locks {
    /// The one on the server of the copy.
    fn copies(&self) -> &Session {
        self.trial_server.as_ref().unwrap_or(&self.live)
    }
}

#[async_trait]
impl TrialCopy for Copy {
    fn bytes(&self) -> u64 {
        self.bytes
    }

    fn values(&self) -> BTreeMap<String, SecretString> {
        self.login.values(&self.primary, &self.live)
    }

    fn servers(&self) -> Vec<(String, u16)> {
        self.servers.clone()
    }

    async fn relay(&self, listener: UnixListener) {
        let way = Route {
            instance: self.instance.clone(),
            live: self.live.clone(),
            copy: self.name.clone(),
            login: self.login.user.clone(),
            refused: self.refused.clone(),
        };
        let way = Arc::new(way);
        relay::serve(listener, |tool| pass(tool, way.clone())).await;
    }

    fn refused(&self) -> Option<String> {
        self.refused.why()
    }

    async fn lost(&self) -> Option<Refusal> {
        trial_server::lost(self.locks.trial_server.as_ref()).await
    }

    async fn value(&self, sql: &str) -> Answer<String> {
        let session = Session::open(&self.instance, &self.name, &self.admin, Purpose::Value).await?;
        let session = session.ok_or_else(|| vanished(&self.name))?;
        session.operators_value(sql).await
    }
}

fn vanished(name: &str) -> Refusal {
    DatabaseCode::Statement.refuse(format!("{name} vanished while an upgrade was tried on it"))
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
        let id = random(6);
        let name = format!("lk_trial_{id}");
        let mut slowed = Self::new(self.name.clone(), self.spec.clone(), self.means.clone());
        slowed.engine.rate = rate.map(Rate::megabytes);
        let copied = slowed.copy_live(&found, locks.copies(), &name, begins).await;
        let forgotten = self.forget_dump().await;
        let handed = async {
            let bytes = copied?;
            forgotten?;
            Ok((bytes, self.hand_over(&found, &locks, &name, &id).await?))
        };
        let (bytes, login) = match handed.await {
            Ok(handed) => handed,
            Err(refusal) => {
                return Err(trial_server::lost(locks.trial_server.as_ref()).await.unwrap_or(refusal));
            }
        };
        Ok(Copied::Ready(Box::new(Copy {
            name,
            live: self.spec.name.clone(),
            admin: found.copies().1.clone(),
            login,
            instance: found.copies().0.clone(),
            primary: found.primary.instance.clone(),
            servers: self.instances()?.into_iter().map(|instance| (instance.host, instance.port)).collect(),
            bytes,
            refused: Refused::default(),
            locks,
        })))
    }

    async fn disks(&self) -> Answer<Disks> {
        self.trial_disks(self.find_to_try(Purpose::Inspect).await?).await
    }

    async fn loaded(&self, most: u32) -> Answer<u32> {
        let found = self.find_for(Purpose::Inspect).await?;
        loaded(most, || found.primary.session.value(ACTIVE, &[&PROGRAM])).await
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
async fn holds(server: &Session, what: &str, within: Duration) -> Answer<bool> {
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
async fn sweep(server: &Session, mark: &str) -> Answer<()> {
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
async fn swept(there: &Session, within: Duration) -> Answer<bool> {
    if !holds(there, trial_server::MARK, within).await? {
        return Ok(false);
    }
    sweep(there, trial_server::MARK).await.map(|()| true).map_err(trial_server::of_trial_server)
}

impl Postgres {
    /// The servers, with the one that is to hold the copy.
    async fn find_to_try(&self, purpose: Purpose) -> Answer<Found> {
        let (trial_server, found) = (self.trial_server().await?, self.find_for(purpose).await?);
        // A trial server has the same major version, and its login is a superuser.
        let without_event_triggers = found.primary.session.version >= login_triggers::SINCE;
        let trial_server =
            trial_server.map(|(instance, login)| (instance, Login { without_event_triggers, ..login }));
        Ok(Found { trial_server, ..found })
    }

    /// A session on the server beside which nobody else tries an upgrade of this database; none while somebody does.
    async fn alone(&self, found: &Found, within: Duration) -> Answer<Option<Session>> {
        let server = Server::open(&found.primary.instance, &found.login, Purpose::Restore).await?.session;
        Ok(holds(&server, &self.spec.name, within).await?.then_some(server))
    }

    fn trial_mark(&self) -> String {
        format!("lockkeeper trial of {}", self.spec.name)
    }

    /// What the copy and its roles say of themselves.
    fn mark_beside(&self, found: &Found) -> String {
        if found.trial_server.is_some() { trial_server::MARK.to_owned() } else { self.trial_mark() }
    }

    /// Removes what trials of this database left on the live server and on this host.
    async fn sweep_live(&self, server: &Session) -> Answer<()> {
        sweep(server, &self.trial_mark()).await?;
        self.drop_point_roles(server).await?;
        self.forget_dump().await
    }

    /// Removes the dump, and the restore point that it was made from.
    async fn forget_dump(&self) -> Answer<()> {
        let directory = self.trial_directory()?;
        if let (WayBack::Program(_), Some(point)) =
            (&self.spec.way_back, RestorePoint::kept(&directory.join(POINT)))
        {
            self.forget_point(&point).await?;
        }
        durable::remove_dir_if_there(&directory).map_err(|error| {
            DatabaseCode::BackupPlace.refuse(format!("cannot remove {}: {error}", directory.display()))
        })
    }

    /// Backs the live database up as of one moment, restores that as `name`, and compares both. Answers its size.
    async fn copy_live(
        &self,
        found: &Found,
        server: &Session,
        name: &str,
        begins: &(dyn Fn(TrialPart) + Send + Sync),
    ) -> Answer<u64> {
        let live = match self.trial_standby(found).await? {
            Some(standby) => standby,
            None => self.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?,
        };
        let (instance, login) = (&live.instance, &found.login);
        // A standby ends readings for reasons of its own, which the night does not meet.
        let of_reading = |refusal| {
            if *instance == found.primary.instance { refusal } else { trial_server::of_trial_server(refusal) }
        };
        readable(&live).await?;
        let size = live.value("select pg_database_size(current_database())::text", &[]).await?;
        let bytes = size.parse().unwrap_or(0);
        let directory = self.trial_directory()?;
        durable::make_private_dir(&directory).map_err(|error| unkept(&directory, &error))?;
        let (dump, mark) = (directory.join(DUMP), self.mark_beside(found));
        begins(TrialPart::Backup);
        // The night takes the program's word, so here the whole way back is tried.
        if matches!(self.spec.way_back, WayBack::Program(_)) {
            self.could_save(found).await?;
            let (make, properties) = self.noted(found, &live).await?;
            let point = self.save_point(found).await?;
            point.keep(&directory.join(POINT))?;
            self.verify_point(&point).await?;
            begins(TrialPart::ProveBackup);
            let source = Source { dump: &dump, make: &make, properties: &properties };
            return self.recover(found, server, (&point, source), name, &mark).await.map(|_| bytes);
        }
        // The server keeps the moment for as long as the transaction that exported it. All that time it cleans up no old rows, and
        // those that users change often get slower and slower: so all that needs the moment comes first.
        let keeper = self.target(instance, login, Purpose::ReadAll).await?;
        for limit in servers_limits(keeper.version).chain(["idle_in_transaction_session_timeout"]) {
            keeper.run(&format!("set {limit} = 0")).await?;
        }
        keeper.run("begin isolation level repeatable read read only").await?;
        let moment = keeper.value("select pg_export_snapshot()", &[]).await?;
        self.dump(login, &dump, &live, What::At(&moment)).await.map_err(of_reading)?;
        let (make, properties) = self.noted(found, &live).await?;
        begins(TrialPart::ProveBackup);
        let source = Source { dump: &dump, make: &make, properties: &properties };
        // A rate is for the sake of the live server's users.
        let unslowed = Self::new(self.name.clone(), self.spec.clone(), self.means.clone());
        let restorer = if found.trial_server.is_some() { &unslowed } else { self };
        let (instance, login) = found.copies();
        let restore = restorer.restore_as(server, instance, login, source, name, &mark);
        if matches!(self.spec.way_back, WayBack::Copy) {
            // At night no dump is relied on.
            drop(keeper);
            restore.await?;
            return settle(server, login, source, name).await.map(|()| bytes);
        }
        let read = async {
            let rows = digest::read_at(&live, Some(&moment), self.engine.rate).await?;
            keeper.commit().await.map(|()| rows)
        };
        let (rows, left_out) = if restorer.engine.rate.is_some() {
            (read.await.map_err(of_reading)?, restore.await?)
        } else {
            // Side by side it takes as long as at night. No error drops the restore, which may not have marked its database yet.
            let (rows, left_out) = futures::join!(read, restore);
            (rows.map_err(of_reading)?, left_out?)
        };
        let copy = (name, source, left_out.as_slice(), mark.as_str());
        restorer.compare(found, server, &live, Some(rows), copy).await.map(|_| bytes)
    }

    /// Gives the copy to an owner of its own, and makes the login that acts as it.
    async fn hand_over(&self, found: &Found, locks: &Locks, name: &str, id: &str) -> Answer<Login> {
        let (live, server, (instance, admin)) = (&locks.live, locks.copies(), found.copies());
        let owner = self.owner(live).await?;
        let ours = format!("lk_trial_owner_{id}");
        let login = Login::new(format!("lk_trial_{id}"), SecretString::from(random(32)));
        let path = self.usual_path(found).await?;
        let settings =
            Settings::of_application(live, &self.spec, &found.login.user, &owner, &path, &BTreeSet::new())
                .await?;
        let (role, user, copy) = (sql::name(&ours), sql::name(&login.user), sql::name(name));
        let mark = sql::literal(&self.mark_beside(found));
        let mut statements = vec![
            format!("create role {role} nologin"),
            format!("comment on role {role} is {mark}"),
            format!("grant {role} to current_user"),
            format!("create role {user}"),
            format!("comment on role {user} is {mark}"),
        ];
        let mut others = live.column(MEMBER_OF, &[&owner]).await?;
        // On a trial server the same name may be another role's.
        for each in [live].into_iter().chain(&locks.trial_server) {
            others = each.column(HARMLESS, &[&others]).await?;
        }
        statements.extend(others.iter().map(|other| format!("grant {} to {role}", sql::name(other))));
        if found.trial_server.is_some() {
            // The operator's query finds its tables as it does on the live server.
            let (admin, path) = (sql::name(&admin.user), written("search_path", &path));
            statements.push(format!("alter role {admin} in database {copy} set search_path to {path}"));
        }
        statements.push(self.as_upgrader(
            &login.user,
            &ours,
            &scram::salted(&login.password),
            name,
            &settings.statements(&login.user, name),
        ));
        // Whoever may enter the live database finds no second one.
        for other in server.column(MAY_ENTER, &[&name]).await? {
            statements.push(format!("revoke connect, temporary on database {copy} from {other}"));
        }
        statements.extend([
            format!("alter database {copy} owner to {role}"),
            format!("grant connect on database {copy} to {user}, {}", sql::name(&admin.user)),
            format!("alter database {copy} connection limit -1"),
        ]);
        server.begin().await?;
        let made = async {
            shared::lock(server).await?;
            server.run(&statements.join("; ")).await
        };
        match made.await {
            Ok(()) => server.commit().await?,
            Err(refusal) => {
                server.rollback().await?;
                return Err(refusal);
            }
        }
        let inside = Session::open(instance, name, admin, Purpose::Restore).await?;
        let inside = inside.ok_or_else(|| vanished(name))?;
        inside.without_event_triggers().await?;
        let mut own: Vec<String> = inside.column(MAPPINGS, &[]).await?;
        for question in [OWNED, GRANTED] {
            let of_owner = inside.column(question, &[&owner]).await?;
            own.extend(of_owner.into_iter().map(|statement| format!("{statement}{role}")));
        }
        inside.run_many(&own).await.map(|()| login)
    }
}
