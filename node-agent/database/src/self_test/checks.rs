//! The checks on a database server, in the order of an upgrade that is rolled back.

use super::{
    CheckOutcome, Directory, Extras, Recorder, ScratchNames, check, left_behind,
    server::{Client, Reachable, Scratch, Server, remove_all},
    steps::{INSTALL, MIGRATE, Steps, WRITE},
    unexpected,
};
use crate::{DatabaseAdapter, DatabaseCode, shared::instance::Login};
use lockkeeper_agent::host::Failure;
use secrecy::ExposeSecret as _;

/// Without one of these a login could create what it cannot remove.
const TO_CLEAN_UP: [&str; 2] = ["DROP", "DELETE"];

/// The checks between the creation of the scratch objects and their removal.
const OF_AN_UPGRADE: [&str; 7] = [
    check::END_SESSION,
    check::LOCKOUT,
    check::BACKUP,
    check::VERIFICATION,
    check::TEMPORARY_LOGIN,
    check::RESTORE,
    check::UNLOCK,
];

pub(super) async fn run(
    reachable: &dyn Reachable,
    adapter: &dyn DatabaseAdapter,
    extras: Extras,
    names: &ScratchNames,
    directory: Directory,
    recorder: &mut Recorder<'_>,
) {
    let Some(server) = connect(reachable, recorder).await else {
        let rest = [check::PRIVILEGES, check::LEFTOVERS, check::SCRATCH]
            .into_iter()
            .chain(OF_AN_UPGRADE)
            .chain(extras.checks());
        rest.for_each(|name| recorder.skip(name, CheckOutcome::NotTried, "there is no connection"));
        return;
    };
    let server = &*server;
    let may_drop = privileges(server, recorder).await;
    let mut may_list = false;
    let sweep = async {
        let found = server.leftovers().await?;
        may_list = true;
        let count = found.len();
        remove_all(server, found).await?;
        Ok(if count == 0 {
            "none".to_owned()
        } else {
            format!("{count} objects of an earlier run were removed")
        })
    };
    recorder.check(check::LEFTOVERS, &[], sweep).await;
    if !(may_drop && may_list) {
        let rest = [check::SCRATCH].into_iter().chain(OF_AN_UPGRADE).chain(extras.checks());
        rest.for_each(|name| {
            recorder.skip(name, CheckOutcome::NotTried, "nothing is created that may not be removed")
        });
        return;
    }
    upgrade(server, Steps::new(adapter, names), &Scratch::new(names), recorder).await;
    reachable.try_extras(extras, names, recorder).await;
    let clean_up = async {
        let unknown = |refusal: crate::Refusal| {
            left_behind(format!("what is named after {} may remain: {}", names.database(), refusal.text))
        };
        let on_server = async { remove_all(server, server.leftovers().await.map_err(unknown)?).await }.await;
        on_server.and(directory.remove())?;
        Ok("nothing is left on the server or on this host".to_owned())
    };
    recorder.always(check::CLEAN_UP, clean_up).await;
}

/// The server, once it is this run's turn.
async fn connect<'a>(
    reachable: &'a dyn Reachable,
    recorder: &mut Recorder<'_>,
) -> Option<Box<dyn Server + 'a>> {
    let connected = async {
        let server = reachable.server().await?;
        let has_turn = recorder.wait_for_turn(async || Ok(server.take_turn().await?)).await?;
        Ok::<_, Failure>(has_turn.then_some(server))
    };
    let connected = connected.await;
    let said = connected.as_ref().map(|_| "the administrator logged in".to_owned()).map_err(Failure::clone);
    let passed = recorder.check(check::CONNECT, &[], async { said }).await;
    let server = connected.ok().flatten().filter(|_| passed)?;
    recorder.version(server.version());
    Some(server)
}

/// A missing privilege stops no other check, so the report also shows what works without it. Answers whether the run could clean up.
async fn privileges(server: &dyn Server, recorder: &mut Recorder<'_>) -> bool {
    let mut missing = Vec::new();
    let ask = async {
        missing = server.missing_privileges().await?;
        if missing.is_empty() {
            return Ok("the administrator has all that the manual asks for".to_owned());
        }
        Err(DatabaseCode::Admin.refuse(format!("the login lacks {}", missing.join(", "))).into())
    };
    recorder.check(check::PRIVILEGES, &[], ask).await;
    let may_drop = !missing.iter().any(|privilege| TO_CLEAN_UP.contains(&privilege.as_str()));
    recorder.missing(missing);
    may_drop
}

async fn upgrade(
    server: &dyn Server,
    mut steps: Steps<'_>,
    scratch: &Scratch<'_>,
    recorder: &mut Recorder<'_>,
) {
    let mut clients = Clients { server, scratch, application: None, neighbour: None };
    recorder.check(check::SCRATCH, &[], clients.create()).await;
    recorder.check(check::END_SESSION, &[check::SCRATCH], clients.end_session(&mut steps)).await;
    // If it could not be ended, it leaves as a stopped application does.
    clients.application = None;
    recorder.check(check::LOCKOUT, &[check::SCRATCH], clients.lock_out(&mut steps)).await;
    recorder.check(check::BACKUP, &[check::SCRATCH], steps.back_up()).await;
    recorder.check(check::VERIFICATION, &[check::BACKUP], steps.verify()).await;
    recorder.check(check::TEMPORARY_LOGIN, &[check::LOCKOUT], clients.migrate(&mut steps)).await;
    recorder.check(check::RESTORE, &[check::VERIFICATION, check::TEMPORARY_LOGIN], steps.restore()).await;
    recorder.check(check::UNLOCK, &[check::LOCKOUT], clients.unlock(&mut steps)).await;
}

/// The clients by which the steps are observed.
struct Clients<'a> {
    server: &'a dyn Server,
    scratch: &'a Scratch<'a>,
    application: Option<Box<dyn Client>>,
    /// Connected from the same address to another database, from the beginning to the end.
    neighbour: Option<Box<dyn Client>>,
}

impl Clients<'_> {
    async fn create(&mut self) -> Result<String, Failure> {
        let Scratch { names, application, neighbour } = self.scratch;
        self.server.create(self.scratch).await?;
        let application = self.enter(application, &names.database()).await?;
        for statement in INSTALL {
            application.execute(statement).await?;
        }
        self.application = Some(application);
        self.neighbour = Some(self.enter(neighbour, &names.neighbour()).await?);
        Ok(format!("{} and a neighbouring database were created, each with a login", names.database()))
    }

    async fn end_session(&self, steps: &mut Steps<'_>) -> Result<String, Failure> {
        let Some(address) = self.server.address_of(&self.scratch.application.user).await? else {
            return Err(DatabaseCode::Admin.refuse("the login does not see the sessions of others").into());
        };
        if !steps.finds_unknown_client().await? {
            return Err(unexpected("the application's session was not noticed"));
        }
        if !is_connected(self.application.as_deref()).await {
            return Err(unexpected("the application's session ended before that was allowed"));
        }
        steps.end_sessions_from(address.parse().map_err(|error| unexpected(format!("{error}")))?).await?;
        if is_connected(self.application.as_deref()).await {
            return Err(unexpected("the application's session still works after it was ended"));
        }
        self.neighbour_is_unharmed().await?;
        Ok("the application's session was noticed and ended; the neighbour's survived".to_owned())
    }

    async fn lock_out(&self, steps: &mut Steps<'_>) -> Result<String, Failure> {
        steps.lock_out().await?;
        self.is_refused(&self.scratch.application).await?;
        self.neighbour_is_unharmed().await?;
        Ok("the application's login is refused; the neighbour's is not".to_owned())
    }

    async fn migrate(&self, steps: &mut Steps<'_>) -> Result<String, Failure> {
        let migrated = async {
            let values = steps.open_attempt().await?;
            let (Some(user), Some(password)) =
                (values.get("credential.user"), values.get("credential.password"))
            else {
                return Err(unexpected("the migration was given no login"));
            };
            let login = Login::new(user.expose_secret().to_owned(), password.clone());
            let tool = self.enter(&login, &self.scratch.names.database()).await?;
            for statement in MIGRATE {
                tool.execute(statement).await?;
            }
            self.is_refused(&self.scratch.application).await?;
            Ok((login, tool))
        };
        let migrated = migrated.await;
        // The tool is still connected, like one that hangs.
        let closed = steps.close_attempt().await;
        let (login, tool) = migrated?;
        closed?;
        if tool.ping().await.is_ok() {
            return Err(unexpected("the temporary login's session still works after its attempt was closed"));
        }
        self.is_refused(&login).await?;
        steps.expect_version("2", "the migration").await?;
        Ok("it changed a table and a row; then its session was ended, and it is refused".to_owned())
    }

    async fn unlock(&self, steps: &mut Steps<'_>) -> Result<String, Failure> {
        steps.unlock().await?;
        self.enter(&self.scratch.application, &self.scratch.names.database()).await?.execute(WRITE).await?;
        steps.expect_version("3", "the application's write").await?;
        self.neighbour_is_unharmed().await?;
        Ok("the application logs in and writes again; the neighbour's session survived it all".to_owned())
    }

    async fn enter(&self, login: &Login, database: &str) -> Result<Box<dyn Client>, Failure> {
        let client = self.server.log_in(login, database).await?;
        client.ok_or_else(|| unexpected(format!("{} cannot open {database}", login.user)))
    }

    /// Only the server's refusal counts: a server that does not answer keeps nobody out.
    async fn is_refused(&self, login: &Login) -> Result<(), Failure> {
        match self.server.log_in(login, &self.scratch.names.database()).await {
            Ok(Some(_)) => Err(unexpected(format!("{} can log in despite the lockout", login.user))),
            Err(refusal) if refusal.code != DatabaseCode::Admin => Err(refusal.into()),
            Ok(None) | Err(_) => Ok(()),
        }
    }

    async fn neighbour_is_unharmed(&self) -> Result<(), Failure> {
        if !is_connected(self.neighbour.as_deref()).await {
            return Err(unexpected("the session in the neighbouring database was ended"));
        }
        self.enter(&self.scratch.neighbour, &self.scratch.names.neighbour()).await.map(drop)
    }
}

async fn is_connected(client: Option<&dyn Client>) -> bool {
    match client {
        Some(client) => client.ping().await.is_ok(),
        None => false,
    }
}
