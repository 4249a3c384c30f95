//! The self-test for SQLite, in a scratch directory inside the database's own: links and locks depend on the file system.

use super::{Sqlite, place::DatabaseDir};
use crate::{
    DatabaseCode, Means,
    self_test::{
        CheckOutcome, Directory, Recorder, ScratchNames, check,
        steps::{INSTALL, MIGRATE, Steps, WRITE},
        unexpected,
    },
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{cluster::DatabaseSpec, plan::StepValue};
use rusqlite::{Connection, OpenFlags};
use secrecy::ExposeSecret as _;
use std::path::{Path, PathBuf};

/// Runs statements as a client that creates no database where it finds none.
fn execute(file: &Path, statements: &[&str]) -> Result<(), Failure> {
    Connection::open_with_flags(file, OpenFlags::SQLITE_OPEN_READ_WRITE)
        .and_then(|connection| connection.execute_batch(&statements.join("; ")))
        .map_err(|error| DatabaseCode::Statement.refuse(error.to_string()).into())
}

fn create(place: &DatabaseDir) -> Result<(), Failure> {
    let name = format!("{}.db", place.stem);
    let file = place.file(&name);
    std::fs::File::create_new(&file).map_err(|error| super::place::unfit("create", &file, &error))?;
    place.relink(&name)?;
    execute(&place.link(), &INSTALL)
}

pub(crate) async fn run(
    mut spec: DatabaseSpec,
    means: &Means,
    names: &ScratchNames,
    backups: Directory,
    recorder: &mut Recorder<'_>,
) {
    recorder.version(rusqlite::version());
    let site = PathBuf::from(spec.instances.first().map(String::as_str).unwrap_or_default());
    spec.instances = vec![site.join(names.database()).display().to_string()];
    let adapter = Sqlite::new(names.key(), spec, means);
    let (link, mut steps, mut directory) = (adapter.place.link(), Steps::new(&adapter, names), None);
    let scratch = async {
        directory = Some(Directory::claim(&site, names)?);
        create(&adapter.place)?;
        Ok(format!("{} was created beside the database", names.database()))
    };
    recorder.check(check::SCRATCH, &[], scratch).await;
    recorder.skip(
        check::END_SESSION,
        CheckOutcome::NotApplicable,
        "SQLite has no sessions that could be ended",
    );
    let lock_out = async {
        steps.lock_out().await?;
        match execute(&link, &[WRITE]) {
            Ok(()) => Err(unexpected("the application can write despite the lockout")),
            Err(_) => Ok("the application cannot open the database".to_owned()),
        }
    };
    recorder.check(check::LOCKOUT, &[check::SCRATCH], lock_out).await;
    recorder.check(check::BACKUP, &[check::SCRATCH], steps.back_up()).await;
    recorder.check(check::VERIFICATION, &[check::BACKUP], steps.verify()).await;
    let migrate = async {
        let migrated = steps.open_attempt().await.and_then(|values| {
            let path = values.get(&StepValue::Path.of(&names.key()));
            let path = path.ok_or_else(|| unexpected("the migration was given no file"))?;
            execute(Path::new(path.expose_secret()), &MIGRATE)
        });
        migrated.and(steps.close_attempt().await)?;
        steps.expect_version("2", "the migration").await?;
        Ok("instead of a login the migration got a file of its own, and changed a table and a row".to_owned())
    };
    recorder.check(check::TEMPORARY_LOGIN, &[check::LOCKOUT], migrate).await;
    recorder.check(check::RESTORE, &[check::VERIFICATION, check::TEMPORARY_LOGIN], steps.restore()).await;
    let unlock = async {
        steps.unlock().await?;
        execute(&link, &[WRITE])?;
        steps.expect_version("3", "the application's write").await?;
        Ok("the application opens the database and writes again".to_owned())
    };
    recorder.check(check::UNLOCK, &[check::LOCKOUT], unlock).await;
    let clean_up = async {
        directory.map_or(Ok(()), Directory::remove).and(backups.remove())?;
        Ok("no file is left".to_owned())
    };
    recorder.always(check::CLEAN_UP, clean_up).await;
}
