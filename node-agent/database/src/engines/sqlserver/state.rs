//! Whether a database is there, takes writes, and is of a kind that the adapter knows.

use super::{
    MsSql,
    session::SqlServerSession,
    sql::{literal, name},
};
use crate::{Answer, DatabaseCode, advisory::fencing_table::AdminServer};
use lockkeeper_core::cluster::DatabaseSpec;

/// What stands against it: that it takes no writes now, or never will as this adapter needs it.
const STATE: &str = "
    select case when state <> 0 then N'is ' + state_desc when is_read_only = 1 then N'is read-only' else N'' end,
           case when exists (select 1 from sys.database_mirroring m where m.database_id = d.database_id and m.mirroring_guid is not null)
                    then N'is mirrored, and would not take another name'
                when is_cdc_enabled = 1 then N'has change data capture, which a restored copy would lose'
                when containment <> 0 then N'has users of its own, without logins (containment)'
                when replica_id is not null then N'belongs to an availability group' else N'' end
    from sys.databases d where name = ";

/// How [`STATE`] says the one thing that a rollout can change.
const IN_GROUP: &str = "belongs to an availability group";

/// Places for tables in memory, whose writes nobody counts. Only asked of a database that can be read.
const IN_MEMORY: &str =
    "select convert(nvarchar(10), count(*)) from {database}.sys.filegroups where type = 'FX'";

pub async fn exists(session: &SqlServerSession, database: &str) -> Answer<bool> {
    let there = format!("select case when db_id({}) is null then N'0' else N'1' end", literal(database));
    Ok(session.value(&there).await? == "1")
}

/// Refuses a database that cannot be worked.
pub async fn fit(spec: &DatabaseSpec, server: &AdminServer<MsSql>) -> Answer<()> {
    let (session, database) = (&server.session, &server.name);
    let place = format!("{database} of {}", server.instance);
    let state = session.texts::<2>(&format!("{STATE}{}", literal(database))).await?;
    let Some([down, unfit]) = state.into_iter().next() else {
        return Err(DatabaseCode::Statement.refuse(format!("there is no database {place}")));
    };
    if !down.is_empty() {
        return Err(DatabaseCode::Primary.refuse(format!("{place} {down}")));
    }
    if unfit == IN_GROUP {
        if spec.access.switched.replicas.is_empty() {
            let text = format!("{place} {unfit}; list its servers under `availability_replicas`");
            return Err(DatabaseCode::Unsupported.refuse(text));
        }
        super::switched::require_primary(server).await?;
    } else if !unfit.is_empty() {
        return Err(DatabaseCode::Unsupported.refuse(format!("{place} {unfit}")));
    }
    if session.value(&IN_MEMORY.replace("{database}", &name(database))).await? != "0" {
        return Err(DatabaseCode::Unsupported.refuse(format!("{place} has memory-optimised tables")));
    }
    Ok(())
}

/// Refuses another instance than the named one, and takes a port that may change out of the server's address.
pub fn identify(spec: &DatabaseSpec, server: &mut AdminServer<MsSql>) -> Answer<()> {
    let Some(named) = spec.named_instance() else { return Ok(()) };
    let found = without_port(&server.address).to_owned();
    let name = found.split_once('\\').map_or("MSSQLSERVER", |(_, name)| name);
    if !name.eq_ignore_ascii_case(named.name) {
        return Err(DatabaseCode::Unsupported
            .refuse(format!("{} is the instance {name}, not {}", server.instance, named.name)));
    }
    if named.port.is_none() {
        server.address = found;
    }
    Ok(())
}

/// Whether two addresses are of one server. Ports count only if both have one.
pub fn same_server(known: &str, found: &str) -> bool {
    known == found || without_port(known) == found || known == without_port(found)
}

fn without_port(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(server, _)| server)
}
