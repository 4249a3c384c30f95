//! The jobs of SQL Server Agent that have a step in the database. One that runs is waited for, never stopped.

use super::{
    super::{MsSql, sql::literal},
    OFF, ON,
    notes::{self, Note},
};
use crate::{Answer, advisory::fencing_table::AdminServer};
use lockkeeper_agent::host::Work;
use lockkeeper_core::cluster::ServerSetting;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Whether the job `j` runs. A SQL Server Agent that was stopped leaves its last activity unfinished, so [`SERVICE_RUNS`] must hold too.
pub(super) const RUNS: &str = "exists (select 1 from msdb.dbo.sysjobactivity a where a.job_id = j.job_id
    and a.session_id = (select max(session_id) from msdb.dbo.syssessions)
    and a.start_execution_date is not null and a.stop_execution_date is null)";

/// Whether SQL Server Agent runs.
pub(super) const SERVICE_RUNS: &str =
    "exists (select 1 from sys.dm_exec_sessions where program_name like N'SQLAgent%')";

/// Id, name, whether it is enabled, and whether it runs. The jobs of replication have to deliver first, and go with their publication.
const JOBS: &str = "
    select convert(nvarchar(36), j.job_id), j.name, convert(nvarchar(1), j.enabled),
           case when {runs} then N'1' else N'0' end
    from msdb.dbo.sysjobs j
    where exists (select 1 from msdb.dbo.sysjobsteps t where t.job_id = j.job_id and t.database_name = {database})
        and not exists (select 1 from msdb.dbo.sysjobsteps t where t.job_id = j.job_id
            and t.subsystem in (N'Snapshot', N'LogReader', N'Distribution', N'Merge', N'QueueReader'))
    order by j.name";

/// The names of the jobs that were enabled, by id.
#[derive(Default, Serialize, Deserialize)]
struct Disabled(BTreeMap<String, String>);

impl Note for Disabled {
    const OF: ServerSetting = ServerSetting::AgentJobs;
}

struct Job {
    id: String,
    name: String,
    enabled: bool,
    runs: bool,
}

async fn all(server: &AdminServer<MsSql>) -> Answer<Vec<Job>> {
    let query = JOBS.replace("{runs}", &format!("{RUNS} and {SERVICE_RUNS}"));
    let rows = server.session.texts::<4>(&query.replace("{database}", &literal(&server.name))).await?;
    let job =
        |[id, name, enabled, runs]: [String; 4]| Job { id, name, enabled: enabled == "1", runs: runs == "1" };
    Ok(rows.into_iter().map(job).collect())
}

/// A job that was deleted meanwhile is passed over.
async fn set(server: &AdminServer<MsSql>, id: &str, enabled: bool) -> Answer<()> {
    let (id, enabled) = (literal(id), u8::from(enabled));
    let update = format!(
        "if exists (select 1 from msdb.dbo.sysjobs where job_id = {id}) \
         exec msdb.dbo.sp_update_job @job_id = {id}, @enabled = {enabled}"
    );
    server.session.run(&update).await
}

fn listed<'a>(names: impl Iterator<Item = &'a String>) -> String {
    let names: Vec<String> = names.map(|name| format!("{name:?}")).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

pub(super) async fn read(server: &AdminServer<MsSql>) -> Answer<String> {
    if notes::load::<Disabled>(server, None).await?.is_none() {
        return Ok(ON.to_owned());
    }
    let mut active = all(server).await?;
    active.retain(|job| job.enabled || job.runs);
    if active.is_empty() {
        return Ok(OFF.to_owned());
    }
    Ok(format!("enabled or running for {}", listed(active.iter().map(|job| &job.name))))
}

pub(super) async fn check(server: &AdminServer<MsSql>) -> Answer<String> {
    let jobs = all(server).await?;
    Ok(format!("jobs to disable: {}", listed(jobs.iter().filter(|job| job.enabled).map(|job| &job.name))))
}

pub(super) async fn disable(server: &AdminServer<MsSql>, work: &Work) -> Answer<String> {
    let mut note: Disabled = notes::load(server, Some(work)).await?.unwrap_or_default();
    note.0.extend(all(server).await?.into_iter().filter(|job| job.enabled).map(|job| (job.id, job.name)));
    notes::save(server, work, &note).await?;
    for id in note.0.keys() {
        set(server, id, false).await?;
    }
    Ok(format!("jobs disabled: {}", listed(note.0.values())))
}

pub(super) async fn enable(server: &AdminServer<MsSql>, work: &Work) -> Answer<String> {
    let note: Disabled = notes::load(server, Some(work)).await?.unwrap_or_default();
    for id in note.0.keys() {
        set(server, id, true).await?;
    }
    notes::delete::<Disabled>(server).await?;
    Ok(format!("jobs enabled: {}", listed(note.0.values())))
}
