//! Who follows the primary and how far: by its WAL senders and physical slots, and by what listed standbys say themselves.
//!
//! What a standby has stored counts, whether or not it has replayed it: a promotion replays it first.

use super::{
    ConnectedServers,
    fencing_table::ServerSession,
    session::{Instance, PostgresRow},
};
use crate::{Answer, DatabaseCode};
use lockkeeper_core::observe::{Replication, Standby};

const POSITION: &str = "select (pg_current_wal_flush_lsn() - '0/0')::text";

/// Name, position and client address. Logical consumers, base backups and WAL archivers cannot be promoted; an idle slot may be
/// that of a standby that is cut off.
const FOLLOWERS: &str = "
    select coalesce(s.slot_name::text, r.application_name || '@' || coalesce(host(r.client_addr), 'local')),
           (r.flush_lsn - '0/0')::text, host(r.client_addr)
    from pg_stat_replication r join pg_stat_activity a using (pid)
         left join pg_replication_slots s on s.active_pid = r.pid and not s.temporary
    where a.datname is null and r.state in ('catchup', 'streaming', 'stopping') and r.replay_lsn is not null
    union all
    select slot_name::text, null, null from pg_replication_slots
    where slot_type = 'physical' and not active and not temporary and restart_lsn is not null";

/// Of a standby: its system, its position if it follows timeline `$1`, its slot and its address.
const OWN: &str = "
    select (select system_identifier::text from pg_control_system()),
           case when coalesce((select received_tli from pg_stat_wal_receiver), (select timeline_id from pg_control_checkpoint()))::text = $1
                then (greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0')::text end,
           current_setting('primary_slot_name'), host(inet_server_addr())";

pub(super) async fn observe(found: &ConnectedServers) -> Answer<Replication> {
    let session = &found.primary.session;
    let (listed, own) = (found.primary.instance.to_string(), &found.place.address);
    let primary = if listed == *own { listed } else { format!("{own} via {listed}") };
    if !found.place.has_positions() {
        return Ok(Replication { primary, ..Replication::default() });
    }
    let position = session.value(POSITION, &[]).await?.parse();
    let position =
        position.map_err(|_| DatabaseCode::QueryShape.refuse("the log position is not a number"))?;
    let mut followers: Vec<[String; 3]> =
        session.rows(FOLLOWERS, &[]).await?.into_iter().filter_map(texts).collect();
    let mut standbys = Vec::new();
    for server in &found.standbys {
        let [_, position, slot, address] = own_account(found, server).await?;
        let mut listed = standby(&server.instance.to_string(), &position);
        let is_it = |[name, _, client]: &[String; 3]| {
            if slot.is_empty() { name.contains('@') && *client == address } else { *name == slot }
        };
        claim(&mut listed, &mut followers, is_it);
        standbys.push(listed);
    }
    for name in &found.silent {
        let (mut listed, host) = (standby(name, ""), Instance::parse(name)?.host);
        // With several servers on one host, the address does not tell which of them follows.
        if !found.place.address.starts_with(&format!("{host}:"))
            && found.silent.iter().filter(|other| other.starts_with(&format!("{host}:"))).count() == 1
        {
            claim(&mut listed, &mut followers, |[_, _, client]| *client == host);
        }
        standbys.push(listed);
    }
    for [name, position, _] in followers {
        let follower = standby(&plain(&name), &position);
        match standbys.iter_mut().find(|known| known.name == follower.name) {
            Some(namesake) => namesake.position = namesake.position.min(follower.position),
            None => standbys.push(follower),
        }
    }
    standbys.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(Replication { primary, timeline: found.place.timeline, position, standbys, ..Replication::default() })
}

/// If exactly one follower is this listed server, its name becomes an alias.
fn claim(listed: &mut Standby, followers: &mut Vec<[String; 3]>, is_it: impl Fn(&[String; 3]) -> bool) {
    if followers.iter().filter(|row| is_it(row)).count() == 1
        && let Some(at) = followers.iter().position(is_it)
    {
        listed.aliases.insert(plain(&followers.remove(at)[0]));
    }
}

async fn own_account(found: &ConnectedServers, server: &ServerSession) -> Answer<[String; 4]> {
    let rows = match server.session.rows(OWN, &[&found.place.timeline.to_string()]).await {
        Err(refusal) if refusal.code == DatabaseCode::Unreachable => return Ok(Default::default()),
        rows => rows?,
    };
    let same = rows.into_iter().filter_map(texts::<4>).find(|[system, ..]| *system == found.place.system);
    same.ok_or_else(|| {
        let (standby, primary) = (&server.instance, &found.primary.instance);
        DatabaseCode::TwinDatabase
            .refuse(format!("{standby} is a standby of another database system than {primary}"))
    })
}

fn standby(name: &str, position: &str) -> Standby {
    Standby { name: name.to_owned(), position: position.parse().ok(), promotable: true, ..Standby::default() }
}

/// A client chooses its own name, and that is printed in a command.
fn plain(name: &str) -> String {
    name.trim_start_matches('-').replace(|c: char| !c.is_ascii_alphanumeric() && !"_-.:@/".contains(c), "_")
}

fn texts<const N: usize>(row: PostgresRow) -> Option<[String; N]> {
    <[Option<String>; N]>::try_from(row).ok().map(|columns| columns.map(Option::unwrap_or_default))
}
