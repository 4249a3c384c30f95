//! The self-test's checks of Agent jobs and replication. The ordinary adapter switches them for the scratch database, whose
//! neighbour is the subscriber. Every result is read back by a statement that the adapter does not use.

use super::{
    super::{
        SqlServer,
        session::SqlServerSession,
        sql::{literal, name},
    },
    OFF, ON,
    jobs::SERVICE_RUNS,
    refuse, server_name,
};
use crate::{
    Answer, ServerSettings as _,
    acts::Reach as _,
    self_test::{CheckOutcome, Extras, Mask, Recorder, ScratchNames, check, steps::Steps, unexpected},
    shared::purpose::Purpose,
};
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::{
    cluster::{Publisher, ServerSetting, Subscriber},
    ids::{DatabaseName, RolloutId},
    plan::Action,
    time::Millis,
    version::Version,
};
use std::{fs, path::Path, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// For a job to begin or to end.
const JOB_LIMIT: Duration = Duration::from_secs(60);
/// For each of a check's four switches of replication. One takes up to three runs of an agent.
const SWITCH_LIMIT: Duration = Duration::from_secs(140);
const PAUSE: Duration = Duration::from_millis(200);

/// The job's step. It lasts long enough to be running when the job is disabled.
const STEP: &str =
    "update self_test set version = 'b'; waitfor delay '00:00:05'; update self_test set version = 'e'";

/// The last complaint of a job of the scratch database.
const COMPLAINT: &str = "
    select top 1 h.message from msdb.dbo.sysjobhistory h join msdb.dbo.sysjobs j on j.job_id = h.job_id
    where charindex({database}, j.name) > 0 and h.step_id > 0 and h.run_status in (0, 2) order by h.instance_id desc";

/// A kind of replication, with one statement in each line. Its agent has no schedule, so it runs only if it is started.
struct Kind {
    check: &'static str,
    table: &'static str,
    on: &'static str,
    off_at_publisher: &'static str,
    off_at_subscriber: &'static str,
}

const KINDS: [Kind; 2] = [
    Kind {
        check: check::MERGE_REPLICATION,
        table: "merged",
        on: "\
exec sp_replicationdboption @dbname = {database}, @optname = N'merge publish', @value = N'true'
exec sp_addmergepublication @publication = N'merged', @allow_push = N'true'
exec sp_addpublication_snapshot @publication = N'merged', @frequency_type = 1
exec sp_addmergearticle @publication = N'merged', @article = N'merged', @source_owner = N'dbo', @source_object = N'merged'
exec sp_startpublication_snapshot @publication = N'merged'
exec sp_addmergesubscription @publication = N'merged', @subscriber = {server}, @subscriber_db = {neighbour}, @subscription_type = N'push', @sync_type = N'none'
exec sp_addmergepushsubscription_agent @publication = N'merged', @subscriber = {server}, @subscriber_db = {neighbour}, @frequency_type = 2",
        off_at_publisher: "\
exec sp_dropmergesubscription @publication = N'merged', @subscriber = {server}, @subscriber_db = {neighbour}
exec sp_dropmergepublication @publication = N'merged'
exec sp_replicationdboption @dbname = {database}, @optname = N'merge publish', @value = N'false'",
        off_at_subscriber: "exec sp_mergesubscription_cleanup @publisher = {server}, @publisher_db = {database}, @publication = N'merged'",
    },
    Kind {
        check: check::TRANSACTIONAL_REPLICATION,
        table: "sent",
        on: "\
exec sp_replicationdboption @dbname = {database}, @optname = N'publish', @value = N'true'
exec sp_addpublication @publication = N'sent', @status = N'active', @allow_push = N'true', @independent_agent = N'true'
exec sp_addarticle @publication = N'sent', @article = N'sent', @source_owner = N'dbo', @source_object = N'sent'
exec sp_addsubscription @publication = N'sent', @subscriber = {server}, @destination_db = {neighbour}, @subscription_type = N'push', @sync_type = N'replication support only'
exec sp_addpushsubscription_agent @publication = N'sent', @subscriber = {server}, @subscriber_db = {neighbour}, @frequency_type = 2",
        off_at_publisher: "\
exec sp_dropsubscription @publication = N'sent', @article = N'all', @subscriber = {server}
exec sp_droppublication @publication = N'sent'
exec sp_replicationdboption @dbname = {database}, @optname = N'publish', @value = N'false'",
        off_at_subscriber: "exec sp_subscription_cleanup @publisher = {server}, @publisher_db = {database}, @publication = N'sent'",
    },
];

fn filled(statements: &str, server: &str, database: &str) -> String {
    statements
        .replace("{database}", &literal(database))
        .replace("{neighbour}", &literal(&ScratchNames::neighbour_of(database)))
        .replace("{server}", &literal(server))
}

/// Drops whatever a scratch database publishes, also at the distributor. A published database cannot be dropped.
pub(in crate::engines::sqlserver) async fn unpublish(
    session: &SqlServerSession,
    database: &str,
) -> Answer<()> {
    let published = format!(
        "select name as published from sys.databases where name = {} and (is_published = 1 or is_merge_published = 1)",
        literal(database)
    );
    if session.column(&published).await?.is_empty() {
        return Ok(());
    }
    let server = server_name(session).await?;
    for statement in KINDS.iter().flat_map(|kind| kind.off_at_publisher.lines()) {
        let there = statement.replacen("exec ", &format!("exec {}.sys.", name(database)), 1);
        // What does not exist cannot be dropped.
        let _refused = session.try_rows(&filled(&there, &server, database)).await?;
    }
    session.run(&format!("exec sys.sp_removedbreplication @dbname = {}", literal(database))).await
}

/// The checks that were asked for, after those of an upgrade.
pub(crate) struct Switches<'a> {
    /// Of the scratch database.
    pub adapter: &'a SqlServer,
    pub names: &'a ScratchNames,
    pub extras: Extras,
}

impl Switches<'_> {
    pub(crate) async fn run(&self, recorder: &mut Recorder<'_>) {
        for check in self.extras.checks() {
            let kind = KINDS.iter().find(|kind| kind.check == check);
            // If the server cannot be asked, the check itself fails for that reason.
            if let Ok(Some(why)) = self.lacks(kind.is_some()).await {
                recorder.skip(check, CheckOutcome::NotTried, why);
                continue;
            }
            let tried = async {
                let tried = match kind {
                    Some(kind) => Box::pin(self.replication(kind)).await,
                    None => Box::pin(self.jobs()).await,
                };
                match tried {
                    Ok(seen) => Ok(seen.to_owned()),
                    Err(failure) => Err(self.explained(failure).await),
                }
            };
            recorder.check(check, &[check::UNLOCK], tried).await;
        }
    }

    async fn master(&self) -> Answer<SqlServerSession> {
        Ok(self.adapter.server(Purpose::Restore).await?.server.session)
    }

    async fn inside(&self, database: &str) -> Answer<SqlServerSession> {
        self.adapter.inside(&self.adapter.find().await?, database, Purpose::Restore).await
    }

    /// Each check has a rollout of its own, so that it finds no note of one that has failed.
    fn work(&self, rollout: u64) -> Work {
        Work { rollout: RolloutId(rollout), ..Steps::new(self.adapter, self.names).work(Action::LockOut) }
    }

    /// What the server lacks for a check. The self-test sets up neither.
    async fn lacks(&self, needs_distributor: bool) -> Answer<Option<&'static str>> {
        let session = self.master().await?;
        if session.column(&format!("select N'1' as agent_runs where {SERVICE_RUNS}")).await?.is_empty() {
            return Ok(Some("SQL Server Agent is not running"));
        }
        let distributes = "select name from sys.databases where is_distributor = 1";
        Ok((needs_distributor && session.column(distributes).await?.is_empty())
            .then_some("this server is no distributor"))
    }

    /// Adds what a job has reported, because the clean-up removes its history. Hides the name that the server gives itself.
    async fn explained(&self, mut failure: Failure) -> Failure {
        let Ok(session) = self.master().await else { return failure };
        let complaint =
            session.column(&COMPLAINT.replace("{database}", &literal(&self.names.database()))).await;
        if let Some(complaint) = complaint.unwrap_or_default().pop() {
            failure.text = format!("{}; a job reports: {complaint}", failure.text);
        }
        let mut mask = Mask::of_host();
        server_name(&session)
            .await
            .unwrap_or_default()
            .split('\\')
            .for_each(|part| mask.hide(part, "<host>"));
        Failure { text: mask.apply(&failure.text), ..failure }
    }

    async fn jobs(&self) -> Result<&'static str, Failure> {
        let (session, work) = (self.master().await?, self.work(1));
        let [own, other] = ["job", "neighbour_job"].map(|what| literal(&self.names.of(what)));
        for (job, database, step) in
            [(&own, self.names.database(), STEP), (&other, self.names.neighbour(), "select 1")]
        {
            let (database, step) = (literal(&database), literal(step));
            let create = format!(
                "exec msdb.dbo.sp_add_job @job_name = {job}, @notify_level_eventlog = 0;
                exec msdb.dbo.sp_add_jobstep @job_name = {job}, @step_name = N'work', @database_name = {database}, @command = {step};
                exec msdb.dbo.sp_add_jobserver @job_name = {job}"
            );
            session.run(&create).await?;
        }
        let scratch = self.inside(&self.names.database()).await?;
        session.run(&format!("exec msdb.dbo.sp_start_job @job_name = {own}")).await?;
        let began = Instant::now();
        while !["b", "e"].contains(&progress(&scratch).await?.as_str()) {
            pause(began, "SQL Server Agent does not run the job").await?;
        }
        self.adapter.switch_off(ServerSetting::AgentJobs, &work).await?;
        let began = Instant::now();
        while self.adapter.read(ServerSetting::AgentJobs).await? != OFF {
            pause(began, "the job still counts as enabled or running").await?;
        }
        if progress(&scratch).await? != "e" {
            return Err(unexpected("the job counts as ended, but has not finished its step"));
        }
        if is_enabled(&session, &own).await? || !is_enabled(&session, &other).await? {
            return Err(unexpected("the job is still enabled, or the neighbour's was disabled"));
        }
        self.adapter.switch_on(ServerSetting::AgentJobs, &version(), &work).await?;
        if !is_enabled(&session, &own).await? {
            return Err(unexpected("the job was not enabled again"));
        }
        Ok("a running job was disabled, waited for and enabled again; the neighbour's stayed enabled")
    }

    /// The scratch database's adapter, with scripts such as a site would write.
    async fn publisher(&self, kind: &Kind) -> Answer<SqlServer> {
        let (server, database) = (server_name(&self.master().await?).await?, self.names.database());
        let scripts = self.adapter.means.data.join(kind.table);
        let off = format!("{}\n:connect neighbour\n{}", kind.off_at_publisher, kind.off_at_subscriber);
        for (file, statements) in [("on.sql", kind.on), ("off.sql", off.as_str())] {
            write(&scripts.join(file), &filled(statements, &server, &database).replace('\n', "\ngo\n"))?;
        }
        let label = DatabaseName::new("neighbour").expect("letters are a name");
        Ok(self.adapter.elsewhere(|mut spec| {
            let subscriber = Subscriber {
                instances: spec.instances.clone(),
                name: self.names.neighbour(),
                admin: spec.admin.clone(),
                tls: spec.tls.clone(),
            };
            spec.access.switched.replication = Some(Publisher {
                scripts: scripts.display().to_string(),
                subscribers: [(label, subscriber)].into(),
                timeout: Millis::from_secs(SWITCH_LIMIT.as_secs()),
            });
            spec
        }))
    }

    async fn replication(&self, kind: &Kind) -> Result<&'static str, Failure> {
        let (table, database) = (kind.table, self.names.database());
        let work = self.work(if kind.check == check::MERGE_REPLICATION { 2 } else { 3 });
        // The check before this one may have failed half-way.
        unpublish(&self.master().await?, &database).await?;
        let (publisher, subscriber) =
            (self.inside(&database).await?, self.inside(&self.names.neighbour()).await?);
        let create = format!(
            "create table dbo.{table} (id int primary key, rowguid uniqueidentifier rowguidcol not null unique default newid())"
        );
        publisher.run(&create).await?;
        subscriber.run(&create).await?;
        let adapter = self.publisher(kind).await?;
        let insert =
            |id: u32| format!("set quoted_identifier on; insert into dbo.{table} (id) values ({id})");
        // The subscriber has a row of its own, which a snapshot would remove.
        subscriber.run(&insert(0)).await?;
        for id in [1, 2] {
            switch(&adapter, ON, &work).await?;
            publisher.run(&insert(id)).await?;
            switch(&adapter, OFF, &work).await?;
            let held = subscriber.value(&format!("select count(*) as arrived from dbo.{table}")).await?;
            if held != (id + 1).to_string() {
                return Err(unexpected(format!("the subscriber has {held} of {} rows", id + 1)));
            }
        }
        Ok(
            "it was created and dropped twice; each time the last row arrived first, and the subscriber kept its own",
        )
    }
}

fn version() -> Version {
    Version::new("1").expect("a digit is a version")
}

fn write(file: &Path, text: &str) -> Answer<()> {
    let written = file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(file, text));
    written.map_err(|error| refuse(format!("{} cannot be written: {error}", file.display())))
}

/// What [`STEP`] has written last.
async fn progress(scratch: &SqlServerSession) -> Answer<String> {
    scratch.value("select version from self_test").await
}

async fn is_enabled(session: &SqlServerSession, job: &str) -> Answer<bool> {
    let ask = format!("select convert(nvarchar(1), enabled) from msdb.dbo.sysjobs where name = {job}");
    Ok(session.value(&ask).await? == "1")
}

/// Waits a moment, unless a wait for a job has lasted too long.
async fn pause(began: Instant, otherwise: &str) -> Answer<()> {
    if began.elapsed() > JOB_LIMIT {
        return Err(refuse(format!("{otherwise} after {} s", JOB_LIMIT.as_secs())));
    }
    sleep(PAUSE).await;
    Ok(())
}

/// Switches replication to `wanted`, and reads it back.
async fn switch(adapter: &SqlServer, wanted: &str, work: &Work) -> Result<(), Failure> {
    let (setting, version) = (ServerSetting::Publications, version());
    let switched = if wanted == ON {
        adapter.switch_on(setting, &version, work)
    } else {
        adapter.switch_off(setting, work)
    };
    let Ok(switched) = timeout(SWITCH_LIMIT, switched).await else {
        let why = adapter.waits_for(setting).await?.unwrap_or_else(|| "a statement has not ended".to_owned());
        return Err(refuse(format!("it is not {wanted} after {} s: {why}", SWITCH_LIMIT.as_secs())).into());
    };
    switched?;
    match adapter.read(setting).await? {
        found if found == wanted => Ok(()),
        found => Err(unexpected(format!("replication was switched {wanted}, and is {found}"))),
    }
}
