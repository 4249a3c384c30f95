//! Tries what a rollout needs of the server, by real but harmless operations. The upgrade is too late to learn that the
//! administrator may not create logins, or that the programs are older than the server.

use super::{
    ConnectedServers, Postgres, catalog,
    dump::What,
    equal::otherwise,
    fencing_table::ServerSession,
    restore::drop_database,
    rights::readable,
    session::{PostgresSession, Purpose},
    slots, sql,
};
use crate::{
    Answer, DatabaseCode,
    acts::Checks,
    backup::{space, verify},
    shared::workspace::Workspace,
};
use async_trait::async_trait;
use lockkeeper_core::{cluster::BackupMethod, observe::BACKUP_ADVICE, plan::trial::faster_backup};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Rows of the table that is dumped and restored.
const ROWS: u32 = 100;

/// Whether nobody else tries the structure of the database `$1` now.
const ALONE: &str = "select pg_try_advisory_lock(hashtextextended('lockkeeper check ' || $1::text, 0))::text";

/// How long the structure of the database may take by day; a host has 34 s for all it can say.
pub(super) const STRUCTURE_LIMIT: Duration = Duration::from_secs(20);

/// How often the structure is tried while somebody changes it.
const STRUCTURE_TRIES: u32 = 3;

/// What a check that crashed left is removed by a later one after this long; a check takes seconds.
const LEFT_AFTER: Duration = Duration::from_secs(3_600);

/// What the databases of a check are called before their random part, and say of themselves before their time.
const PREFIX: &str = "lk_check_";

enum Tried {
    /// It came back.
    Whole(String),
    /// Nobody can tell now, and why.
    Open(String),
}

#[async_trait]
impl Checks for Postgres {
    /// A restore costs the server a database, whose end is a checkpoint for everybody on it.
    async fn try_out(&self, found: &ConnectedServers, restores: bool) -> Vec<(&'static str, Answer<String>)> {
        let session = &found.primary.session;
        let rights = match self.rights(session, &found.login.user).await {
            Ok(told) => self.enters_copies(found).await.map(|()| told),
            lacks => lacks,
        };
        let mut acts = vec![
            ("rights of the login", rights),
            ("create and drop a login", make_login(session).await),
            ("lock out all clients", self.can_lock_out(found).await),
            ("end a session", self.end_session(found).await),
        ];
        let dumps = self.spec.backup_method != BackupMethod::Copy;
        let locks = async { super::room::locks::enough(&self.inspector(found).await?, dumps).await }.await;
        let sessions = match self.parallel_jobs().filter(|_| dumps) {
            Some(jobs) => {
                async { super::room::sessions::enough(&self.inspector(found).await?, jobs).await }.await
            }
            None => Ok(()),
        };
        let restores = restores && locks.is_ok() && sessions.is_ok();
        acts.extend(locks.err().map(|refusal| ("lock all tables", Err(refusal))));
        acts.extend(sessions.err().map(|refusal| ("open a session for each job", Err(refusal))));
        match self.spec.backup_method {
            BackupMethod::Copy => acts.push(("copy the database's files", self.may_copy(found).await)),
            // A restore point comes back by a dump, too.
            BackupMethod::Dump
            | BackupMethod::Auto
            | BackupMethod::Program(_)
            | BackupMethod::Snapshot
            | BackupMethod::Tablespaces { .. } => {
                acts.push(("work with the engine's programs", self.programs(found).await));
                if restores {
                    acts.extend(self.come_back(found).await);
                }
                acts.push(("disk space for two copies", self.room(found).await));
            }
        }
        acts.extend(self.backup_advice(found).await.map(|advice| (BACKUP_ADVICE, Ok(advice))));
        if matches!(self.spec.backup_method, BackupMethod::Program(_)) {
            acts.push(("ask the backup program", self.could_save(found).await));
        }
        acts.push(("disk space on the server", self.check_server_room(found).await));
        if let Err(refusal) = async { super::invalid::none(&self.inspector(found).await?).await }.await {
            acts.push(("find every index valid", Err(refusal)));
        }
        if let Err(refusal) = self.could_end_standby_sessions(found).await {
            acts.push(("end sessions on its standbys", Err(refusal)));
        }
        if let Some(slots) = slots::told(session, &self.spec.name).await.transpose() {
            acts.push(("replication slots", slots));
        }
        acts.extend(self.try_managed(found, restores).await);
        acts
    }
}

impl Postgres {
    /// For `check`: what would make the outage much shorter.
    async fn backup_advice(&self, found: &ConnectedServers) -> Option<String> {
        if !matches!(self.spec.backup_method, BackupMethod::Dump | BackupMethod::Auto) {
            return None;
        }
        let advice = faster_backup(self.storage(found).await.ok()?.bytes)?;
        match (self.may_copy(found).await, self.spec.backup_method.is_dump()) {
            (Ok(_), true) => Some(advice),
            (Ok(_), false) => None,
            (Err(refusal), true) => Some(format!("{advice}, but {}", refusal.text)),
            (Err(refusal), false) => {
                Some(format!("it is dumped during the outage, because {}", refusal.text))
            }
        }
    }

    /// The structure goes the way of a backup. Where it does not come back, a table of our own tells whether that lies in this
    /// database or in the server.
    async fn come_back(&self, found: &ConnectedServers) -> Vec<(&'static str, Answer<String>)> {
        match self.structure(found).await {
            Ok(Tried::Whole(told)) => vec![("dump and restore its structure", Ok(told))],
            Ok(Tried::Open(why)) => vec![("check its structure", Ok(why))],
            Err(refusal) => vec![
                ("dump and restore a table", self.dump_and_restore(found).await),
                ("dump and restore its structure", Err(refusal)),
            ],
        }
    }

    /// Whether this host's programs are there, get in and understand the server. They take no object and make none.
    async fn programs(&self, found: &ConnectedServers) -> Answer<String> {
        let (instance, login) = (&found.primary.instance, &found.login);
        let live = self.target(instance, login, Purpose::Inspect).await?;
        let workspace = Workspace::below(&self.means.data)?;
        let [dump, list] = ["nothing.dump", "nothing.list"].map(|name| workspace.path().join(name));
        self.can_restore_into(live.version).await?;
        self.dump(login, &dump, &live, What::Nothing).await?;
        self.list(login, &dump, &list, &live).await?;
        Ok(format!("pg_dump and pg_restore support PostgreSQL {}", live.version))
    }

    /// What is in the live database, without its rows, goes the way that its backup will go. What cannot be restored is
    /// found here, and not with users out.
    async fn structure(&self, found: &ConnectedServers) -> Answer<Tried> {
        let server =
            ServerSession::open(&found.primary.instance, &found.login, Purpose::Restore).await?.session;
        // Two people may ask at once, and one answer is enough: the server has other work. It ends with the session.
        if server.value(ALONE, &[&self.spec.name]).await? != "true" {
            return Ok(Tried::Open("another check is restoring it right now".to_owned()));
        }
        sweep(&server).await?;
        let name = format!("{PREFIX}{}", uuid::Uuid::now_v7().simple());
        match tokio::time::timeout(self.engine.structure_limit, self.try_structure(found, &server, &name))
            .await
        {
            Ok(tried) => tried,
            Err(_elapsed) => {
                drop_database(&server, &name).await?;
                Ok(Tried::Open(format!(
                    "not fully restored, as it takes longer than {} s: restore a dump by hand once",
                    self.engine.structure_limit.as_secs()
                )))
            }
        }
    }

    async fn try_structure(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        name: &str,
    ) -> Answer<Tried> {
        let live = self.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?;
        readable(&live).await?;
        let mut before = catalog::read(&live).await?;
        for _try in 0..STRUCTURE_TRIES {
            let copied = self.copy_structure(found, server, &live, name, &mark(now())).await?;
            let mut after = catalog::read(&live).await?;
            if before.outline() != after.outline() {
                // The application makes a table now and then; the copy may be of either state.
                before = after;
                continue;
            }
            let mut otherwise = otherwise(&live, &after, &copied.inside, &copied.left_out).await?;
            after.forget(&copied.left_out.iter().map(|extension| extension.name.clone()).collect::<Vec<_>>());
            otherwise.extend(super::managed::overlook_grants(&live, &mut after, &copied.inside).await?);
            otherwise.extend(self.same(&after.outline(), &copied.inside.outline())?);
            self.same(&catalog::frame(server, &self.spec.name).await?.facts(), &copied.frame.facts())?;
            self.rows_fit(found).await?;
            return Ok(Tried::Whole(format!("{after} were restored{}", verify::but(&otherwise))));
        }
        Ok(Tried::Open("not compared, as it keeps changing: check again later".to_owned()))
    }

    async fn end_session(&self, found: &ConnectedServers) -> Answer<String> {
        let victim = self.target(&found.primary.instance, &found.login, Purpose::Inspect).await?;
        let pid = victim.value("select pg_backend_pid()::text", &[]).await?;
        let end = "select pg_terminate_backend($1::text::integer)::text";
        match found.primary.session.value(end, &[&pid]).await?.as_str() {
            "true" => Ok("a test session was ended".to_owned()),
            other => Err(DatabaseCode::Admin.refuse(format!("pg_terminate_backend answered {other}"))),
        }
    }

    /// In two databases of its own, which are dropped again whatever happens.
    async fn dump_and_restore(&self, found: &ConnectedServers) -> Answer<String> {
        let server = ServerSession::open(&found.primary.instance, &found.login, Purpose::Restore).await?;
        let from = format!("{PREFIX}{}", uuid::Uuid::now_v7().simple());
        let to = format!("{from}_r");
        let workspace = Workspace::below(&self.means.data)?;
        let file = workspace.path().join("table.dump");
        let done = self.through(&server.session, found, &from, &to, &file).await;
        for name in [&from, &to] {
            drop_database(&server.session, name).await?;
        }
        done
    }

    async fn through(
        &self,
        session: &PostgresSession,
        found: &ConnectedServers,
        from: &str,
        to: &str,
        file: &std::path::Path,
    ) -> Answer<String> {
        let (instance, login) = (&found.primary.instance, &found.login);
        for name in [from, to] {
            session.run(&format!("create database {} template template0", sql::name(name))).await?;
            let mark = format!("comment on database {} is {}", sql::name(name), sql::literal(&mark(now())));
            session.run(&mark).await?;
        }
        let absent =
            |name: &str| DatabaseCode::Statement.refuse(format!("{name} vanished while it was used"));
        let source = PostgresSession::open(instance, from, login, Purpose::Restore)
            .await?
            .ok_or_else(|| absent(from))?;
        let fill = format!(
            "create table public.lk_check (id integer primary key, text text);
             insert into public.lk_check select n, md5(n::text) from generate_series(1, {ROWS}) n"
        );
        source.run(&fill).await?;
        self.dump(login, file, &source, What::Everything).await?;
        let copy =
            PostgresSession::open(instance, to, login, Purpose::Inspect).await?.ok_or_else(|| absent(to))?;
        self.load(login, file, &copy, None, true).await?;
        let digest = "select count(*)::text || ' rows, ' || md5(string_agg(text, ',' order by id)) from public.lk_check";
        let (there, here) = (source.value(digest, &[]).await?, copy.value(digest, &[]).await?);
        if there != here {
            return Err(DatabaseCode::BackupDiffers.refuse(format!("dumped {there}, restored {here}")));
        }
        Ok(format!("{ROWS} rows were restored unchanged"))
    }

    async fn room(&self, found: &ConnectedServers) -> Answer<String> {
        let target = self.target(&found.primary.instance, &found.login, Purpose::Inspect).await?;
        let size = target.value("select pg_database_size(current_database())::text", &[]).await?;
        let bytes: u64 = size.parse().map_err(|_| {
            DatabaseCode::QueryShape.refuse(format!("the database size is not a number: {size}"))
        })?;
        let directory = self.backups()?;
        space::enough(&directory, bytes.saturating_mul(2))?;
        Ok(format!("{} has space for twice {} MB", directory.display(), bytes.div_ceil(1_000_000)))
    }
}

/// In one transaction that is taken back: nobody ever sees the login.
async fn make_login(session: &PostgresSession) -> Answer<String> {
    let name = sql::name(&format!("{PREFIX}{}", uuid::Uuid::now_v7().simple()));
    let tried = session
        .run(&format!(
            "begin; create role {name} login password null; alter role {name} nologin; drop role {name}"
        ))
        .await;
    session.run("rollback").await?;
    tried.map(|()| {
        "a test login was created, locked and dropped in a transaction that was rolled back".to_owned()
    })
}

fn mark(at: Duration) -> String {
    format!("lockkeeper check {}", at.as_secs())
}

fn now() -> Duration {
    // A clock before 1970 makes everything young, so nothing is swept.
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

async fn sweep(session: &PostgresSession) -> Answer<()> {
    let marked = "select datname::text, shobj_description(oid, 'pg_database') from pg_database
                  where datname like 'lk\\_check\\_%' and shobj_description(oid, 'pg_database') like 'lockkeeper check %'";
    for row in session.rows(marked, &[]).await? {
        let [Some(name), Some(text)] = row.as_slice() else { continue };
        let made = text.rsplit(' ').next().and_then(|seconds| seconds.parse().ok()).map(Duration::from_secs);
        if made.is_some_and(|made| now().saturating_sub(made) > LEFT_AFTER) {
            drop_database(session, name).await?;
        }
    }
    Ok(())
}
