//! What a setting needs to be switched on again. It is kept beside the fencing table, where every agent finds it and no restore
//! takes it away, and it is written before the change that it describes.

use super::{super::MsSql, refuse};
use crate::{
    Answer,
    advisory::fencing_table::AdminServer,
    engines::sqlserver::{sql::literal, tables::upsert},
};
use lockkeeper_agent::host::Work;
use lockkeeper_core::cluster::ServerSetting;
use serde::{Serialize, de::DeserializeOwned};

const MADE: &str = "select count(*) where object_id(N'lockkeeper.dbo.switched_1', N'U') is not null";

const TABLE: &str = "if object_id(N'lockkeeper.dbo.switched_1', N'U') is null create table lockkeeper.dbo.switched_1 (
    name nvarchar(128) not null, setting nvarchar(32) not null, rollout nvarchar(200) not null, note nvarchar(max) not null,
    changed datetime2 not null default sysutcdatetime(), primary key (name, setting))";

/// The note of one setting.
pub(super) trait Note: Serialize + DeserializeOwned + Sync {
    const OF: ServerSetting;
}

fn row<N: Note>(server: &AdminServer<MsSql>) -> String {
    let (name, setting) = (literal(&server.name), literal(N::OF.as_str()));
    format!("from lockkeeper.dbo.switched_1 where name = {name} and setting = {setting}")
}

fn rollout(work: &Work) -> String {
    format!("{}/{}", work.cluster.0, work.rollout.0)
}

async fn made(server: &AdminServer<MsSql>) -> Answer<bool> {
    Ok(server.session.value(MADE).await? == "1")
}

/// With a `work`, only a note of its rollout: what an earlier one left has been dealt with by a person.
pub(super) async fn load<N: Note>(server: &AdminServer<MsSql>, work: Option<&Work>) -> Answer<Option<N>> {
    if !made(server).await? {
        return Ok(None);
    }
    let rows = server.session.texts::<2>(&format!("select rollout, note {}", row::<N>(server))).await?;
    let own = rows.into_iter().find(|[of, _]| work.is_none_or(|work| *of == rollout(work)));
    let read = own.map(|[_, note]| serde_json::from_str(&note)).transpose();
    read.map_err(|error| {
        refuse(format!("the note on {} in lockkeeper.dbo.switched_1: {error}", N::OF.as_str()))
    })
}

pub(super) async fn save<N: Note>(server: &AdminServer<MsSql>, work: &Work, note: &N) -> Answer<()> {
    if !made(server).await? {
        crate::engines::sqlserver::fencing_table::make_tables(&server.session).await?;
        server.session.run(TABLE).await?;
    }
    let note = serde_json::to_string(note).map_err(|error| refuse(error.to_string()))?;
    let key = [("name", literal(&server.name)), ("setting", literal(N::OF.as_str()))];
    let values = [("rollout", literal(&rollout(work))), ("note", literal(&note))];
    server.session.run(&upsert("switched_1", &key, &values)).await
}

pub(super) async fn delete<N: Note>(server: &AdminServer<MsSql>) -> Answer<()> {
    if !made(server).await? {
        return Ok(());
    }
    server.session.run(&format!("delete {}", row::<N>(server))).await
}
