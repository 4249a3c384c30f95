//! The self-test's work on a server of MariaDB, MySQL or SQL Server. Scratch logins are created as temporary ones are.

use super::{
    Extras, Recorder, ScratchNames,
    names::PREFIX,
    server::{Client, FencingUse, Leftover, Reachable, Scratch, Server, leftovers, new_login},
};
use crate::{
    Answer, DatabaseCode,
    acts::LoginAdapter,
    advisory::{
        Engine,
        fencing_table::FENCING_DATABASE,
        session::{AdvisorySession, Protocol},
    },
    lockout::sessions::Sessions as _,
    shared::{
        instance::{Instance, Login},
        purpose::Purpose,
    },
};
use async_trait::async_trait;
use lockkeeper_core::cluster::DatabaseSpec;

/// The fencing table's list of databases. Its rows are removed last, since they tell that there are others.
const TARGETS: &str = "target_1";

/// What differs between these engines.
#[async_trait]
pub(crate) trait Statements: Engine {
    /// A database that every server has.
    const HOME: &'static str;
    /// Tries to take the self-tests' lock for the session; answers `1` if it got it.
    const TAKE_TURN: &'static str;
    const DATABASES: &'static str;
    const LOGINS: &'static str;
    /// Lists the tables in the fencing table's database that have the column `name`.
    const FENCING_TABLES: &'static str;

    /// See [`Server::missing_privileges`].
    async fn missing_privileges(session: &AdvisorySession<Self>) -> Answer<Vec<String>>;

    fn create_database(name: &str) -> Vec<String>;

    /// Drops a scratch database, whoever is in it.
    async fn drop_database(session: &AdvisorySession<Self>, name: &str) -> Answer<()>;

    /// Drops a scratch login, with its sessions.
    async fn drop_login(session: &AdvisorySession<Self>, name: &str) -> Answer<()>;

    /// The databases of which the server keeps backups by itself.
    async fn backed_up(_session: &AdvisorySession<Self>) -> Answer<Vec<String>> {
        Ok(Vec::new())
    }

    /// Removes those of one.
    async fn remove_backups(_session: &AdvisorySession<Self>, _database: &str) -> Answer<()> {
        Ok(())
    }

    /// The server's jobs that belong to scratch databases.
    async fn jobs(_session: &AdvisorySession<Self>) -> Answer<Vec<String>> {
        Ok(Vec::new())
    }

    /// Removes one, unless it is gone.
    async fn remove_job(_session: &AdvisorySession<Self>, _name: &str) -> Answer<()> {
        Ok(())
    }

    /// See [`Reachable::try_extras`].
    async fn try_extras(
        _adapter: &LoginAdapter<Self>,
        _extras: Extras,
        _names: &ScratchNames,
        _recorder: &mut Recorder<'_>,
    ) {
    }
}

struct Tested<'a, E: Protocol> {
    spec: &'a DatabaseSpec,
    instance: Instance,
    admin: Login,
    version: String,
    /// Holds the lock, and does nothing else.
    turn: AdvisorySession<E>,
}

#[async_trait]
impl<E: Statements> Reachable for LoginAdapter<E> {
    async fn server<'a>(&'a self) -> Answer<Box<dyn Server + 'a>> {
        let mut listed = self.listed()?;
        listed.extend(E::resolve(&self.spec).await?);
        let admin = self.login().await?;
        let mut found = E::find(&listed, &admin, E::HOME, Purpose::FencingTable).await?;
        E::identify(&self.spec, &mut found)?;
        E::check_engine(&self.spec, &found)?;
        let version = found.session.value(E::VERSION).await?;
        Ok(Box::new(Tested {
            spec: &self.spec,
            instance: found.instance,
            admin,
            version,
            turn: found.session,
        }))
    }

    async fn try_extras(&self, extras: Extras, names: &ScratchNames, recorder: &mut Recorder<'_>) {
        E::try_extras(self, extras, names, recorder).await;
    }
}

impl<E: Statements> Tested<'_, E> {
    async fn session(&self) -> Answer<AdvisorySession<E>> {
        Ok(E::reach(&self.instance, &self.admin, E::HOME, Purpose::Restore).await?.session)
    }

    /// A locked login with all privileges on `database`.
    async fn create_login(&self, session: &AdvisorySession<E>, login: &Login, database: &str) -> Answer<()> {
        let spec = DatabaseSpec { name: database.to_owned(), ..self.spec.clone() };
        for statement in E::made(&spec, &login.user, &E::verifier_for(&spec)(&login.password)) {
            session.run(&statement).await?;
        }
        Ok(())
    }

    async fn fencing_use(session: &AdvisorySession<E>) -> Answer<FencingUse> {
        if session.value(E::MADE).await? != "1" {
            return Ok(FencingUse::of(&[]));
        }
        Ok(FencingUse::of(&session.column(&format!("select name from {}{TARGETS}", E::SCHEMA)).await?))
    }
}

#[async_trait]
impl<E: Statements> Server for Tested<'_, E> {
    fn version(&self) -> &str {
        &self.version
    }

    async fn take_turn(&self) -> Answer<bool> {
        Ok(self.turn.value(E::TAKE_TURN).await? == "1")
    }

    async fn missing_privileges(&self) -> Answer<Vec<String>> {
        E::missing_privileges(&self.session().await?).await
    }

    async fn create(&self, scratch: &Scratch<'_>) -> Answer<()> {
        let (session, names) = (self.session().await?, scratch.names);
        for (database, login) in
            [(names.database(), &scratch.application), (names.neighbour(), &scratch.neighbour)]
        {
            for statement in E::create_database(&database) {
                session.run(&statement).await?;
            }
            self.create_login(&session, login, &database).await?;
            session.run(&E::on(&login.user)).await?;
        }
        if !session.column(E::DATABASES).await?.iter().any(|name| name.eq_ignore_ascii_case(FENCING_DATABASE))
        {
            self.create_login(&session, &new_login(names.fencing_marker()), &names.neighbour()).await?;
        }
        Ok(())
    }

    async fn log_in(&self, login: &Login, database: &str) -> Answer<Option<Box<dyn Client>>> {
        let session = E::open(&self.instance, Some(database), login, Purpose::FencingTable).await?;
        Ok(session.map(|session| Box::new(session) as Box<dyn Client>))
    }

    async fn address_of(&self, login: &str) -> Answer<Option<String>> {
        Ok(self.session().await?.of_login(login).await?.into_iter().next().map(|seen| seen.address))
    }

    async fn leftovers(&self) -> Answer<Vec<Leftover>> {
        let session = self.session().await?;
        let databases = session.column(E::DATABASES).await?;
        let has_fencing = databases.iter().any(|name| name == FENCING_DATABASE);
        let fencing = if has_fencing { Some(Self::fencing_use(&session).await?) } else { None };
        let mut all = leftovers(databases, session.column(E::LOGINS).await?, fencing);
        all.extend(E::backed_up(&session).await?.into_iter().map(Leftover::Backups));
        all.extend(E::jobs(&session).await?.into_iter().map(Leftover::Job));
        Ok(all)
    }

    async fn remove(&self, leftover: &Leftover) -> Answer<()> {
        let session = self.session().await?;
        match leftover {
            Leftover::Database(name) => E::drop_database(&session, name).await,
            Leftover::Login(name) => E::drop_login(&session, name).await,
            Leftover::Backups(name) => E::remove_backups(&session, name).await,
            Leftover::Job(name) => E::remove_job(&session, name).await,
            Leftover::FencingRows => {
                let mut tables = session.column(E::FENCING_TABLES).await?;
                tables.retain(|table| table.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_'));
                tables.sort_by_key(|table| table == TARGETS);
                let ours = format!("left(name, {}) = {}", PREFIX.len(), E::literal(PREFIX));
                for table in tables {
                    session.run(&format!("delete from {}{table} where {ours}", E::SCHEMA)).await?;
                }
                Ok(())
            }
            Leftover::FencingDatabase => {
                // Under this lock no upgrade can begin to use it.
                E::lock(&session).await?;
                if Self::fencing_use(&session).await?.others {
                    return Err(DatabaseCode::FencingTable.refuse("an upgrade has just begun to use it"));
                }
                session.run(&format!("drop database {FENCING_DATABASE}")).await?;
                E::release(&session).await
            }
        }
    }
}

#[async_trait]
impl<E: Protocol> Client for AdvisorySession<E> {
    async fn execute(&self, sql: &str) -> Answer<()> {
        self.run(sql).await
    }
}
