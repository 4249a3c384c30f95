//! A database of an Always On availability group can be neither renamed nor restored, so it leaves the group for a rollout.
//!
//! The primary's database stays online then, and each secondary's copy is left in the state RESTORING. To come back those copies are
//! dropped and seeded again, as "Automatic seeding for secondary replicas" in Microsoft's manual describes it.

use super::{
    super::{
        Found, MsSql, SqlServer,
        sql::{literal, name},
    },
    OFF, ON,
    notes::{self, Note},
    refuse, server_name,
};
use crate::{Answer, DatabaseCode, advisory::fencing_table::AdminServer, shared::purpose::Purpose};
use lockkeeper_agent::host::Work;
use lockkeeper_core::cluster::{DatabaseSpec, ServerSetting};
use serde::{Deserialize, Serialize};

/// The group of a database.
const GROUP: &str = "
    select g.name from sys.databases d join sys.availability_replicas r on r.replica_id = d.replica_id
    join sys.availability_groups g on g.group_id = r.group_id where d.name = ";

/// This server's role in a group; 1 is the primary.
const ROLE: &str = "
    select convert(nvarchar(3), s.role) from sys.dm_hadr_availability_replica_states s
    join sys.availability_groups g on g.group_id = s.group_id where s.is_local = 1 and g.name = ";

/// Each secondary that holds data, whether its copy is healthy (2), and how it is seeded.
const SECONDARIES: &str = "
    select r.replica_server_name, convert(nvarchar(3), b.synchronization_health), r.seeding_mode_desc
    from sys.availability_replicas r join sys.availability_groups g on g.group_id = r.group_id
    left join sys.dm_hadr_database_replica_states b on b.replica_id = r.replica_id and b.database_id = db_id({database})
    where g.name = {group} and r.availability_mode <> 4 and not exists (
        select 1 from sys.dm_hadr_availability_replica_states s where s.replica_id = r.replica_id and s.is_local = 1)
    order by r.replica_server_name";

/// The distributed groups that a group is part of.
const DISTRIBUTED: &str = "
    select g.name from sys.availability_groups g join sys.availability_replicas r on r.group_id = g.group_id
    where g.is_distributed = 1 and r.replica_server_name = ";

/// Whether a copy is what leaving the group has left.
const LEFT: &str = "select case when state = 1 and replica_id is null then N'1' else N'0' end from sys.databases where name = ";

/// The server's answer to a column that its version lacks.
const NO_SUCH_COLUMN: u32 = 207;
/// Its answer for a database that needs a full backup first, as a restored one does.
const NEEDS_BACKUP: u32 = 1475;

#[derive(Serialize, Deserialize)]
struct Left {
    group: String,
    /// The secondaries that had a copy. On no other one is anything dropped.
    copies: Vec<String>,
}

impl Note for Left {
    const OF: ServerSetting = ServerSetting::AvailabilityGroup;
}

struct Secondary {
    name: String,
    has_copy: bool,
    healthy: bool,
    seeds: bool,
}

async fn group_of(server: &AdminServer<MsSql>) -> Answer<Option<String>> {
    Ok(server.session.column(&format!("{GROUP}{}", literal(&server.name))).await?.pop())
}

async fn secondaries(server: &AdminServer<MsSql>, group: &str) -> Answer<Vec<Secondary>> {
    let (head, tail) = SECONDARIES.split_once("{group}").unwrap_or_default();
    let query = head.replace("{database}", &literal(&server.name)) + &literal(group) + tail;
    if server.session.try_rows(&query).await?.err() == Some(NO_SUCH_COLUMN) {
        return Err(refuse(format!("{group} needs automatic seeding, which SQL Server has since 2016")));
    }
    let secondary = |[name, health, seeding]: [String; 3]| Secondary {
        name,
        has_copy: !health.is_empty(),
        healthy: health == "2",
        seeds: seeding == "AUTOMATIC",
    };
    Ok(server.session.texts::<3>(&query).await?.into_iter().map(secondary).collect())
}

fn named(all: &[Secondary], is: impl Fn(&Secondary) -> bool) -> Option<String> {
    let names: Vec<&str> = all.iter().filter(|one| is(one)).map(|one| one.name.as_str()).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

async fn primary_of(server: &AdminServer<MsSql>, group: &str) -> Answer<()> {
    if server.session.column(&format!("{ROLE}{}", literal(group))).await? == ["1"] {
        return Ok(());
    }
    Err(DatabaseCode::Primary
        .refuse(format!("{} is not the primary of {group}; fail over to it", server.instance)))
}

/// Refuses a secondary.
pub(in super::super) async fn require_primary(server: &AdminServer<MsSql>) -> Answer<()> {
    match group_of(server).await? {
        Some(group) => primary_of(server, &group).await,
        None => Ok(()),
    }
}

pub(super) async fn read(server: &AdminServer<MsSql>) -> Answer<String> {
    let Some(group) = group_of(server).await? else { return Ok(OFF.to_owned()) };
    primary_of(server, &group).await?;
    let behind = named(&secondaries(server, &group).await?, |one| !one.healthy);
    Ok(behind.map_or(ON.to_owned(), |names| format!("not synchronized on {names}")))
}

/// It asks nothing of the secondaries: a rollback must not wait for one that is away.
pub(super) async fn leave(server: &AdminServer<MsSql>, work: &Work) -> Answer<String> {
    let Some(group) = group_of(server).await? else { return Ok(String::new()) };
    primary_of(server, &group).await?;
    let all = secondaries(server, &group).await?;
    let mut copies: Vec<String> = all.into_iter().filter(|one| one.has_copy).map(|one| one.name).collect();
    copies.extend(notes::load::<Left>(server, Some(work)).await?.into_iter().flat_map(|left| left.copies));
    notes::save(server, work, &Left { group: group.clone(), copies }).await?;
    server
        .session
        .run(&format!("alter availability group {} remove database {}", name(&group), name(&server.name)))
        .await?;
    Ok(format!("{} has left {group}, and has no secondary until it is back", server.name))
}

impl SqlServer {
    /// A session on each of these secondaries.
    async fn reach_all(&self, wanted: &[Secondary], purpose: Purpose) -> Answer<Vec<(String, Found)>> {
        let mut reached = Vec::new();
        for address in &self.spec.access.switched.replicas {
            let adapter = self.elsewhere(|spec| DatabaseSpec { instances: vec![address.clone()], ..spec });
            let found = adapter.server(purpose).await?;
            let own = server_name(&found.server.session).await?;
            let known = wanted.iter().find(|one| one.name.eq_ignore_ascii_case(&own));
            reached.extend(known.map(|one| (one.name.clone(), found)));
        }
        match named(wanted, |one| reached.iter().all(|(name, _)| *name != one.name)) {
            Some(names) => Err(refuse(format!("`availability_replicas` lacks {names}"))),
            None => Ok(reached),
        }
    }

    pub(super) async fn check_group(&self, server: &AdminServer<MsSql>) -> Answer<String> {
        let Some(group) = group_of(server).await? else {
            return Ok(format!("{} is in no availability group, and will join none", server.name));
        };
        let all = secondaries(server, &group).await?;
        if let Some(outer) = server.session.column(&format!("{DISTRIBUTED}{}", literal(&group))).await?.pop()
        {
            return Err(refuse(format!(
                "{group} is part of the distributed group {outer}, which is not supported"
            )));
        }
        if let Some(names) = named(&all, |one| !one.seeds) {
            return Err(refuse(format!(
                "the database could not return to {names}; for each run: alter availability group {} modify replica on \
                 N'NAME' with (seeding_mode = automatic)",
                name(&group)
            )));
        }
        if let Some(names) = named(&all, |one| !one.healthy) {
            return Err(refuse(format!("{} is not synchronized on {names}", server.name)));
        }
        self.reach_all(&all, Purpose::Inspect).await?;
        Ok(format!(
            "it will leave {group}, and be seeded again on: {}",
            named(&all, |_| true).unwrap_or_default()
        ))
    }

    /// Seeding goes on after it has returned.
    pub(super) async fn join_group(&self, server: &AdminServer<MsSql>, work: &Work) -> Answer<String> {
        if group_of(server).await?.is_some() {
            notes::delete::<Left>(server).await?;
            return Ok(String::new());
        }
        let Some(Left { group, copies }) = notes::load(server, Some(work)).await? else {
            return Err(refuse(format!(
                "somebody else took {} out of its group; add it back by hand",
                server.name
            )));
        };
        primary_of(server, &group).await?;
        let (database, quoted) = (name(&server.name), name(&group));
        for (secondary, found) in
            self.reach_all(&secondaries(server, &group).await?, Purpose::Restore).await?
        {
            let session = &found.server.session;
            match session.column(&format!("{LEFT}{}", literal(&server.name))).await?.pop().as_deref() {
                None => {}
                Some("1") if copies.contains(&secondary) => {
                    session.run(&format!("drop database {database}")).await?
                }
                Some(_) => {
                    return Err(refuse(format!(
                        "{} on {secondary} is not the unused copy that left the group; drop or rename it there",
                        server.name
                    )));
                }
            }
        }
        let (add, mut told) =
            (format!("alter availability group {quoted} add database {database}"), String::new());
        if let Err(error) = server.session.try_rows(&add).await? {
            if error == NEEDS_BACKUP {
                let file = format!("lk-{}-full-{}.bak", self.name, uuid::Uuid::now_v7().simple());
                server
                    .session
                    .run(&format!("backup database {database} to disk = {} with checksum", literal(&file)))
                    .await?;
                told =
                    format!("; a new chain of backups begins with {file} in the server's backup directory");
            }
            server.session.run(&add).await?;
        }
        notes::delete::<Left>(server).await?;
        Ok(format!("{} is back in {group}{told}", server.name))
    }
}
