//! The self-test's statements for SQL Server.

use super::{
    MsSql, SqlServer,
    restore::drop_ours,
    session::SqlServerSession,
    sql::{literal, name},
    switched::{Switches, unpublish},
};
use crate::{
    Answer, DatabaseCode,
    lockout::sessions::{SAMPLE_GAP, Sessions as _},
    self_test::{Extras, Recorder, ScratchNames, advisory::Statements},
};
use async_trait::async_trait;

/// The backups that the adapter took of scratch databases: which database, and which file. One that a job of the site took
/// meanwhile has another medium, and may share its file with other databases.
const BACKUPS: &str = "
    select distinct b.database_name, f.physical_device_name
    from msdb.dbo.backupset b join msdb.dbo.backupmediaset m on m.media_set_id = b.media_set_id
        join msdb.dbo.backupmediafamily f on f.media_set_id = b.media_set_id
    where m.name like N'lk-selftest%'";

/// Other logins may not read them, and their self-tests create none.
const JOBS: &str = "if is_srvrolemember('sysadmin') = 1 select name as job from msdb.dbo.sysjobs";

/// A login cannot be dropped while the server still lists a session of it.
const LOGGED_IN: u32 = 15434;
const ROUNDS: u32 = 50;

#[async_trait]
impl Statements for MsSql {
    const HOME: &'static str = "master";
    const TAKE_TURN: &'static str = "
        declare @got int;
        exec @got = sp_getapplock @Resource = N'lk_selftest', @LockMode = 'Exclusive', @LockOwner = 'Session', @LockTimeout = 0;
        select case when @got < 0 then N'0' else N'1' end";
    const DATABASES: &'static str = "select name from sys.databases";
    const LOGINS: &'static str = "select name from sys.server_principals where type = 'S'";
    const FENCING_TABLES: &'static str = "
        select t.name from lockkeeper.sys.tables t join lockkeeper.sys.columns c on c.object_id = t.object_id
        where t.schema_id = 1 and c.name = N'name'";

    async fn try_extras(
        adapter: &SqlServer,
        extras: Extras,
        names: &ScratchNames,
        recorder: &mut Recorder<'_>,
    ) {
        Switches { adapter, names, extras }.run(recorder).await;
    }

    async fn missing_privileges(session: &SqlServerSession) -> Answer<Vec<String>> {
        let is_member = session.value("select convert(nvarchar(1), is_srvrolemember('sysadmin'))").await?;
        Ok(Vec::from_iter((is_member != "1").then(|| "sysadmin".to_owned())))
    }

    /// Express gives new databases AUTO_CLOSE, with which the server forgets what was written.
    fn create_database(database: &str) -> Vec<String> {
        let quoted = name(database);
        vec![format!("create database {quoted}"), format!("alter database {quoted} set auto_close off")]
    }

    async fn drop_database(session: &SqlServerSession, database: &str) -> Answer<()> {
        unpublish(session, database).await?;
        drop_ours(session, database).await
    }

    /// Replication names its jobs after server, database and publication, with hyphens between them.
    async fn jobs(session: &SqlServerSession) -> Answer<Vec<String>> {
        let mut jobs = session.column(JOBS).await?;
        jobs.retain(|job| job.split('-').any(ScratchNames::is_scratch));
        Ok(jobs)
    }

    async fn remove_job(session: &SqlServerSession, job: &str) -> Answer<()> {
        let job = literal(job);
        let delete = format!(
            "if exists (select 1 from msdb.dbo.sysjobs where name = {job}) exec msdb.dbo.sp_delete_job @job_name = {job}"
        );
        session.run(&delete).await
    }

    async fn drop_login(session: &SqlServerSession, login: &str) -> Answer<()> {
        let statement = format!("if suser_id({}) is not null drop login {}", literal(login), name(login));
        for _ in 0..ROUNDS {
            match session.try_rows(&statement).await? {
                Ok(_) => return Ok(()),
                Err(LOGGED_IN) => {}
                Err(_) => break,
            }
            for seen in session.of_login(login).await? {
                session.end(&seen).await?;
            }
            tokio::time::sleep(SAMPLE_GAP).await;
        }
        // For the server's own words.
        session.run(&statement).await
    }

    async fn backed_up(session: &SqlServerSession) -> Answer<Vec<String>> {
        let databases = session.texts::<2>(BACKUPS).await?.into_iter().map(|[database, _]| database);
        let databases: std::collections::BTreeSet<String> =
            databases.filter(|name| ScratchNames::is_scratch(name)).collect();
        Ok(databases.into_iter().collect())
    }

    /// No documented statement deletes a backup. Maintenance plans use this procedure, which deletes only files that are backups.
    async fn remove_backups(session: &SqlServerSession, database: &str) -> Answer<()> {
        for [_, file] in session.texts::<2>(BACKUPS).await?.iter().filter(|[of, _]| of == database) {
            if exists(session, file).await? {
                session.run(&format!("exec master.dbo.xp_delete_file 0, {}", literal(file))).await?;
            }
            if exists(session, file).await? {
                let name = file.rsplit(['/', '\\']).next().unwrap_or_default();
                let text = format!("the server does not delete {name} in its backup directory");
                return Err(DatabaseCode::BackupPlace.refuse(text));
            }
        }
        let history =
            format!("exec msdb.dbo.sp_delete_database_backuphistory @database_name = {}", literal(database));
        session.run(&history).await
    }
}

/// Whether the server's host has this file. Only a sysadmin is told: to all others no file exists.
async fn exists(session: &SqlServerSession, file: &str) -> Answer<bool> {
    if !MsSql::missing_privileges(session).await?.is_empty() {
        return Err(DatabaseCode::Admin.refuse("only a sysadmin can delete a backup's file"));
    }
    Ok(session.column(&format!("exec master.dbo.xp_fileexist {}", literal(file))).await? != ["0"])
}
