//! The ways into this crate that choose an engine by the cluster file.

pub mod by_hand;
pub mod removal;
pub mod row_counts;

#[cfg(unix)]
use crate::engines::sqlite;
use crate::{
    DatabaseAdapter, DatabaseCode, Means,
    engines::{mariadb, postgres, sqlserver},
    self_test::{Extras, Observer, Run, Section},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    cluster::{DatabaseSpec, Engine, LockoutMethod},
    ids::DatabaseName,
};
use std::ops::ControlFlow;

/// The adapter of the database called `name` in the cluster file; refused if its engine lacks that lockout method.
pub fn adapter(
    name: &DatabaseName,
    spec: &DatabaseSpec,
    means: &Means,
) -> Result<Box<dyn DatabaseAdapter>, Failure> {
    match (spec.engine, spec.lockout) {
        (Engine::Postgres, LockoutMethod::Login) => {
            Ok(Box::new(postgres::Postgres::new(name.clone(), spec.clone(), means.clone())))
        }
        (Engine::Mariadb | Engine::Mysql, LockoutMethod::Login) => {
            Ok(Box::new(mariadb::MariaDb::new(name.clone(), spec.clone(), means.clone())))
        }
        (Engine::Sqlserver, LockoutMethod::Login) => {
            Ok(Box::new(sqlserver::SqlServer::new(name.clone(), spec.clone(), means.clone())))
        }
        (Engine::Sqlite, LockoutMethod::PathPerEpoch)
            if matches!(spec.name.as_str(), "" | "ledger" | "current") =>
        {
            let why = format!("{name}: a SQLite database cannot be called {:?}", spec.name);
            Err(DatabaseCode::Unsupported.refuse(why).into())
        }
        #[cfg(windows)]
        (Engine::Sqlite, LockoutMethod::PathPerEpoch) => {
            let why = format!("{name}: an agent on Windows cannot manage a SQLite database");
            Err(DatabaseCode::Unsupported.refuse(why).into())
        }
        #[cfg(unix)]
        (Engine::Sqlite, LockoutMethod::PathPerEpoch) => {
            Ok(Box::new(sqlite::Sqlite::new(name.clone(), spec.clone(), means)))
        }
        (
            engine @ (Engine::Postgres | Engine::Mariadb | Engine::Mysql | Engine::Sqlserver),
            lockout @ LockoutMethod::PathPerEpoch,
        )
        | (engine @ Engine::Sqlite, lockout @ LockoutMethod::Login) => Err(DatabaseCode::Unsupported
            .refuse(format!("{name}: {engine:?} does not support the lockout method {lockout:?}"))
            .into()),
    }
}

/// Tests the server of the database that the cluster file calls `name`. That database itself is never opened, and need not exist.
///
/// `means.data` is a directory in which the run creates, and removes, one of its own.
pub async fn self_test(
    name: &DatabaseName,
    spec: &DatabaseSpec,
    means: &Means,
    extras: Extras,
    observer: &dyn Observer,
) -> Section {
    let run = match Run::begin(name, spec, means, observer).await {
        ControlFlow::Continue(run) => run,
        ControlFlow::Break(section) => return section,
    };
    match spec.engine {
        Engine::Postgres => run.on_server::<postgres::Pg>(Extras::default()).await,
        Engine::Mariadb | Engine::Mysql => run.on_server::<mariadb::Maria>(Extras::default()).await,
        Engine::Sqlserver => run.on_server::<sqlserver::MsSql>(extras).await,
        #[cfg(unix)]
        Engine::Sqlite => {
            let Run { scratch, means, names, directory, mut recorder } = run;
            Box::pin(sqlite::self_test::run(scratch, &means, &names, directory, &mut recorder)).await;
            recorder.finish()
        }
        #[cfg(windows)]
        Engine::Sqlite => {
            use crate::self_test::{CheckOutcome, check};
            let mut recorder = run.recorder;
            recorder.skip(check::SCRATCH, CheckOutcome::NotTried, "SQLite needs a Linux host");
            recorder.finish()
        }
    }
}
