//! The self-test's work on a PostgreSQL server.
//!
//! Each scratch database has a role of its own name, of which its clients are members: `samerole` in `pg_hba.conf` admits them.

use super::{
    Postgres,
    fencing_table::{self, FENCING_DATABASE, MADE, MAINTENANCE},
    restore::drop_database,
    session::{Instance, Login, PostgresSession, Purpose},
    sql::{literal, name},
};
use crate::{
    Answer, DatabaseCode,
    lockout::{scram, sessions::Sessions as _},
    self_test::{
        names::PREFIX,
        server::{Client, FencingUse, Leftover, Reachable, Scratch, Server, leftovers},
    },
};
use async_trait::async_trait;

/// An advisory lock belongs to one database; every run takes it in the same.
const TAKE_TURN: &str = "select pg_try_advisory_lock(hashtextextended('lockkeeper self-test', 0))::text";

/// What the manual asks for of a login that is no superuser.
const MISSING: &str = "
    select needed.name from pg_roles r, lateral (values
        ('CREATEROLE', r.rolcreaterole), ('CREATEDB', r.rolcreatedb),
        ('pg_read_all_stats', pg_has_role('pg_read_all_stats', 'usage')),
        ('pg_signal_backend', pg_has_role('pg_signal_backend', 'usage'))) needed (name, held)
    where r.rolname = current_user and not r.rolsuper and not needed.held";

const DATABASES: &str = "select datname::text from pg_database";

struct Tested {
    admin: Login,
    version: String,
    /// Holds the lock, and does nothing else.
    turn: PostgresSession,
}

/// A session in a database that every server has, and that the self-test never drops.
async fn maintenance(instance: &Instance, admin: &Login, purpose: Purpose) -> Answer<PostgresSession> {
    for database in MAINTENANCE {
        if let Some(session) = PostgresSession::open(instance, database, admin, purpose).await? {
            return Ok(session);
        }
    }
    Err(DatabaseCode::Admin
        .refuse(format!("{instance} has none of the databases {}", MAINTENANCE.join(", "))))
}

#[async_trait]
impl Reachable for Postgres {
    /// That no second instance takes writes is for the adapter's steps to find.
    async fn server<'a>(&'a self) -> Answer<Box<dyn Server + 'a>> {
        let admin = self.login().await?;
        for instance in self.instances()? {
            let turn = maintenance(&instance, &admin, Purpose::FencingTable).await?;
            if !turn.is_standby(&instance).await? {
                let version = turn.value("select version()", &[]).await?;
                return Ok(Box::new(Tested { admin, version, turn }));
            }
        }
        Err(DatabaseCode::Primary.refuse("no instance takes writes"))
    }
}

impl Tested {
    async fn session(&self) -> Answer<PostgresSession> {
        maintenance(&self.turn.instance, &self.admin, Purpose::Restore).await
    }

    /// A session in the fencing table's database, with the names that it lists; none if there is no such database.
    async fn fencing(&self) -> Answer<Option<(PostgresSession, FencingUse)>> {
        let found =
            fencing_table::ServerSession::open(&self.turn.instance, &self.admin, Purpose::FencingTable)
                .await?;
        if !found.has_fencing_table {
            return Ok(None);
        }
        let listed = match found.session.value(MADE, &[]).await?.as_str() {
            "true" => found.session.column("select name from ledger_1.target", &[]).await?,
            _ => Vec::new(),
        };
        Ok(Some((found.session, FencingUse::of(&listed))))
    }

    async fn drop_fencing_database(&self) -> Answer<()> {
        let session = self.session().await?;
        let Some((inside, listed)) = self.fencing().await? else { return Ok(()) };
        drop(inside);
        if listed.others {
            return Err(DatabaseCode::FencingTable.refuse("an upgrade has just begun to use it"));
        }
        // Not by force: the server refuses while an agent is connected.
        session.run(&format!("drop database {FENCING_DATABASE}")).await
    }
}

#[async_trait]
impl Server for Tested {
    fn version(&self) -> &str {
        &self.version
    }

    async fn take_turn(&self) -> Answer<bool> {
        Ok(self.turn.value(TAKE_TURN, &[]).await? == "true")
    }

    async fn missing_privileges(&self) -> Answer<Vec<String>> {
        self.session().await?.column(MISSING, &[]).await
    }

    async fn create(&self, scratch: &Scratch<'_>) -> Answer<()> {
        let (session, names) = (self.session().await?, scratch.names);
        let [owner, application, neighbour] =
            [names.database(), names.application(), names.neighbour()].map(|text| name(&text));
        let password = |login: &Login| literal(&scram::salted(&login.password));
        if !session.column(DATABASES, &[]).await?.iter().any(|database| database == FENCING_DATABASE) {
            session.run(&format!("create role {}", name(&names.fencing_marker()))).await?;
        }
        for statement in [
            format!("create role {owner}; grant {owner} to current_user"),
            format!(
                "create role {application} login password {} in role {owner}",
                password(&scratch.application)
            ),
            format!("alter role {application} set role {owner}"),
            format!("create role {neighbour} login password {}", password(&scratch.neighbour)),
            format!("create database {owner} template template0 owner {owner}"),
            format!("create database {neighbour} template template0"),
            // A monitor that visits every database would be in the way.
            format!("revoke all on database {owner}, {neighbour} from public"),
            format!("grant connect on database {neighbour} to {neighbour}"),
        ] {
            session.run(&statement).await?;
        }
        for login in [names.application(), names.neighbour()] {
            super::admit::join_temporary_group(&session, &login).await?;
        }
        // On Azure the schema belongs to the provider's role, and not to the owner of the database.
        if super::managed::provider(&session).await?.is_some()
            && let Some(inside) =
                PostgresSession::open(&session.instance, &names.database(), &self.admin, Purpose::Restore)
                    .await?
        {
            inside.run(&format!("grant all on schema public to {owner}")).await?;
        }
        Ok(())
    }

    async fn log_in(&self, login: &Login, database: &str) -> Answer<Option<Box<dyn Client>>> {
        let opened = PostgresSession::open(&self.turn.instance, database, login, Purpose::FencingTable).await;
        let opened = opened.map_err(|mut refusal| {
            if refusal.text.contains("pg_hba.conf") {
                refusal.text +=
                    "; the self-test needs the role lockkeeper_temporary, and this line there, with host instead of hostssl if the server has no \
                     TLS: hostssl samerole +lockkeeper_temporary ADDRESS scram-sha-256";
            }
            refusal
        });
        let Some(session) = opened? else { return Ok(None) };
        session.run("set search_path = public").await?;
        Ok(Some(Box::new(session)))
    }

    async fn address_of(&self, login: &str) -> Answer<Option<String>> {
        Ok(self.session().await?.of_login(login).await?.into_iter().next().map(|seen| seen.address))
    }

    async fn leftovers(&self) -> Answer<Vec<Leftover>> {
        let session = self.session().await?;
        let roles = super::connect::roles(&session).await?.into_iter().collect();
        let fencing = self.fencing().await?.map(|(_, listed)| listed);
        Ok(leftovers(session.column(DATABASES, &[]).await?, roles, fencing))
    }

    async fn remove(&self, leftover: &Leftover) -> Answer<()> {
        match leftover {
            Leftover::Database(database) => {
                let session = self.session().await?;
                // The lockout makes it one, and a template cannot be dropped.
                let is_template = "select datistemplate::text from pg_database where datname = $1";
                if session.column(is_template, &[database]).await? == ["true"] {
                    session.run(&format!("alter database {} is_template false", name(database))).await?;
                }
                drop_database(&session, database).await
            }
            Leftover::Login(role) => {
                self.session().await?.run(&format!("drop role if exists {}", name(role))).await
            }
            Leftover::FencingRows => {
                let Some((session, _)) = self.fencing().await? else { return Ok(()) };
                let columns = [
                    ("upgrade_grant", "grp"),
                    ("door", "grp"),
                    ("mark", "grp"),
                    ("audit", "grp"),
                    ("target", "name"),
                ];
                let deletes = columns.map(|(table, column)| {
                    format!("delete from ledger_1.{table} where starts_with({column}, {})", literal(PREFIX))
                });
                session.run_many(&deletes).await
            }
            Leftover::FencingDatabase => self.drop_fencing_database().await,
            // A copy on the server is a database.
            Leftover::Backups(_) | Leftover::Job(_) => Ok(()),
        }
    }
}

#[async_trait]
impl Client for PostgresSession {
    async fn execute(&self, sql: &str) -> Answer<()> {
        self.run(sql).await
    }
}
