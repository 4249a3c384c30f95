//! The replication around a server: what `check` reports of it, and what is refused.

use super::{galera, session::MariadbSession};
use crate::{
    Answer, DatabaseCode, advisory::fencing_table::AdminServer, engines::mariadb::Maria,
    shared::instance::Instance,
};

const GROUP_MEMBERS: &str = "
    select concat(member_host, ':', member_port) from performance_schema.replication_group_members
    where member_state <> 'OFFLINE' order by 1";

/// Threads that apply another server's binary log. On MariaDB, Galera's threads have the same user.
const APPLIERS: &str = "
    select count(*) from information_schema.processlist
    where user = 'system user' and (command = 'Slave_SQL' or version() not like '%MariaDB%')";

/// Clients that read the binary log.
const REPLICAS: &str =
    "select host from information_schema.processlist where command like 'Binlog Dump%' order by 1";

/// Refuses a member of a MySQL replication group.
pub(super) async fn refuse_group(session: &MariadbSession, instance: &Instance) -> Answer<()> {
    let members = session.column(GROUP_MEMBERS).await?;
    if members.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::Unsupported.refuse(format!(
        "{instance} uses Group Replication (members {}), which is not supported: another member can take writes at any \
         time, and Lockkeeper does not see its sessions. Upgrade this database by its own manual",
        members.join(", ")
    )))
}

/// Describes the topology, or says why a rollout would not be safe on it. `None` for a server without replication.
pub(super) async fn check(server: &AdminServer<Maria>) -> Answer<Option<String>> {
    let session = &server.session;
    let mut nodes = vec![(&server.instance, session)];
    nodes.extend(session.peers.iter().map(|peer| (&peer.instance, &peer.session)));
    let mut replicas = Vec::new();
    for (instance, session) in &nodes {
        if session.value(APPLIERS).await? != "0" {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "{instance} replicates from another server, whose clients the lockout does not stop. List the source \
                 under `instances`; if both take writes, run STOP REPLICA here and keep clients off the other"
            )));
        }
        replicas.extend(session.column(REPLICAS).await?);
    }
    let mut text = if session.node.is_some() {
        galera::ensure_uniform(session, &server.name).await?;
        let names: Vec<String> = nodes.iter().map(|(instance, _)| instance.to_string()).collect();
        format!("Galera nodes in sync: {}; backup and migration run on the first", names.join(", "))
    } else if replicas.is_empty() {
        return Ok(None);
    } else {
        format!("only {} takes writes", server.instance)
    };
    if !replicas.is_empty() {
        let hosts: Vec<&str> =
            replicas.iter().map(|at| at.rsplit_once(':').map_or(at.as_str(), |(host, _)| host)).collect();
        text.push_str(&format!(
            "; asynchronous replicas at {} are not waited for, so switch automatic failover off for the rollout",
            hosts.join(", ")
        ));
    }
    Ok(Some(text))
}
