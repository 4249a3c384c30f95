//! The fencing table in MariaDB: account changes commit by themselves, so they cannot share a transaction
//! with its rows.

use super::{Maria, galera, session::MariadbSession, sql::literal};
use crate::{
    Answer, DatabaseCode,
    advisory::{
        fencing_table::{AdminServer, FENCING_DATABASE, FencingTable},
        session::{Protocol as _, Purpose},
    },
    lockout::fencing_table::{GrantRow, LockoutRow, nonce_word},
    shared::instance::{Instance, Login},
};
use async_trait::async_trait;
use lockkeeper_core::{ids::ClusterId, rollout::Mark};

/// How long an act may stand still: an executor that froze inside one holds the lock, and the server ends its session after
/// this, so that the next executor can act and the frozen one, thawed, finds its connection gone.
const IDLE_ACT_SECONDS: u32 = 8;
/// How long to wait for another act.
const LOCK_SECONDS: u32 = 10;
/// Idle limit of a session that is in no act: longer than any dump.
const IDLE_SECONDS: u32 = 172_800;

/// The fencing tables. They are never altered after release; a new layout gets new names. If the last exists, all do.
const TABLES: [&str; 5] = [
    "create table if not exists lockkeeper.target_1 (
        name varchar(64) not null primary key, address varchar(300) not null, fingerprint varchar(64) not null,
        seen timestamp(6) not null default current_timestamp(6)) engine = InnoDB",
    "create table if not exists lockkeeper.upgrade_grant_1 (
        name varchar(64) not null, grp varchar(128) not null, generation bigint unsigned not null,
        idx bigint unsigned not null, rollout bigint unsigned not null, member varchar(128) not null,
        login varchar(128) not null, state varchar(16) not null,
        changed timestamp(6) not null default current_timestamp(6) on update current_timestamp(6),
        primary key (name, grp, generation, idx)) engine = InnoDB",
    "create table if not exists lockkeeper.door_1 (
        name varchar(64) not null, grp varchar(128) not null, generation bigint unsigned not null,
        idx bigint unsigned not null, state varchar(16) not null, captured text not null,
        changed timestamp(6) not null default current_timestamp(6) on update current_timestamp(6),
        primary key (name, grp)) engine = InnoDB",
    "create table if not exists lockkeeper.mark_1 (
        name varchar(64) not null, grp varchar(128) not null, generation bigint unsigned not null,
        idx bigint unsigned not null, nonce char(16) not null, member varchar(128) not null,
        changed timestamp(6) not null default current_timestamp(6) on update current_timestamp(6),
        primary key (name, grp)) engine = InnoDB",
    "create table if not exists lockkeeper.audit_1 (
        id bigint unsigned not null auto_increment primary key, at timestamp(6) not null default current_timestamp(6),
        name varchar(64) not null, grp varchar(128) not null, generation bigint unsigned not null,
        idx bigint unsigned not null, rollout bigint unsigned not null, member varchar(128) not null,
        act varchar(32) not null, detail text not null) engine = InnoDB",
];

/// Where the server is, by its own words. `server_uid` is made of its port and its host's network card.
const PLACE: &str = "
    select concat(@@hostname, ':', @@port),
           coalesce((select variable_value from information_schema.global_variables where variable_name = 'SERVER_UID'), ''),
           @@read_only";

/// What `@@read_only` says: a number up to MariaDB 11, a word since.
fn takes_writes(read_only: &str) -> bool {
    read_only == "0" || read_only.eq_ignore_ascii_case("off")
}

/// Refuses a server that takes no writes or has no database `name`.
pub(super) async fn identify(
    session: MariadbSession,
    instance: &Instance,
    name: &str,
) -> Answer<AdminServer<Maria>> {
    let found = session.texts::<3>(session.flavor().pick(PLACE, super::mysql::PLACE)).await?;
    let Some([address, fingerprint, read_only]) = found.into_iter().next() else {
        return Err(DatabaseCode::QueryShape.refuse("the server did not report its identity"));
    };
    if !takes_writes(&read_only) {
        return Err(DatabaseCode::Primary.refuse(format!("{instance} is read-only, as a replica is")));
    }
    // Letter by letter: privileges are found by the very name.
    let there = format!(
        "select count(*) from information_schema.schemata where binary schema_name = {}",
        literal(name)
    );
    if session.value(&there).await? != "1" {
        return Err(DatabaseCode::Statement.refuse(format!("{instance} has no database {name}")));
    }
    Ok(AdminServer { session, instance: instance.clone(), name: name.to_owned(), address, fingerprint })
}

#[async_trait]
impl FencingTable for Maria {
    const SCHEMA: &'static str = "lockkeeper.";
    const MADE: &'static str = "select count(*) from information_schema.tables where table_schema = 'lockkeeper' and table_name = 'audit_1'";

    async fn reach(
        instance: &Instance,
        login: &Login,
        name: &str,
        purpose: Purpose,
    ) -> Answer<AdminServer<Maria>> {
        galera::find(std::slice::from_ref(instance), login, name, purpose).await
    }

    async fn lock(session: &MariadbSession) -> Answer<()> {
        // An earlier act on this session may have been refused half-way.
        session.run("do release_all_locks()").await?;
        session.run(&format!("set session wait_timeout = {IDLE_ACT_SECONDS}")).await?;
        let got = session.value(&format!("select get_lock('{FENCING_DATABASE}', {LOCK_SECONDS})")).await?;
        if got == "1" && galera::free_elsewhere(session, &literal(FENCING_DATABASE), LOCK_SECONDS).await? {
            return galera::locked(session).await;
        }
        Err(DatabaseCode::FencingTable.refuse(format!(
            "another operation has held the lock {FENCING_DATABASE} of the server for more than {LOCK_SECONDS} s"
        )))
    }

    async fn still_ours(session: &MariadbSession) -> Answer<()> {
        let ours = format!("select coalesce(is_used_lock('{FENCING_DATABASE}') = connection_id(), 0)");
        if session.value(&ours).await? == "1" {
            return galera::never_left(session).await;
        }
        Err(DatabaseCode::FencingTable.refuse(format!("this operation lost the lock {FENCING_DATABASE}")))
    }

    async fn release(session: &MariadbSession) -> Answer<()> {
        session.run(&format!("do release_lock('{FENCING_DATABASE}')")).await?;
        session.run(&format!("set session wait_timeout = {IDLE_SECONDS}")).await?;
        galera::synchronize_peers(session).await
    }

    async fn make(server: &AdminServer<Maria>, login: &Login) -> Answer<()> {
        let create = "create database if not exists lockkeeper character set utf8mb4 collate utf8mb4_bin";
        server.session.run(create).await?;
        // MySQL's replication filters pass every statement of a session that has no database.
        let inside =
            Self::open(&server.instance, Some(FENCING_DATABASE), login, Purpose::FencingTable).await?;
        for table in TABLES.into_iter().chain([super::privileges::NOTES]) {
            inside.as_ref().unwrap_or(&server.session).run(table).await?;
        }
        Ok(())
    }

    /// MariaDB gives neither servers nor databases a number that a copy keeps.
    async fn same_place(server: &AdminServer<Maria>) -> Answer<()> {
        let known = format!(
            "select address, fingerprint from lockkeeper.target_1 where name = {}",
            literal(&server.name)
        );
        let found = server.session.texts::<2>(&known).await?;
        let Some([address, fingerprint]) = found.into_iter().next() else { return Ok(()) };
        let other_host =
            !fingerprint.is_empty() && !server.fingerprint.is_empty() && fingerprint != server.fingerprint;
        if (address == server.address && !other_host)
            || galera::is_known_cluster(server, &address, &fingerprint)
        {
            return Ok(());
        }
        Err(DatabaseCode::TwinDatabase.refuse(format!(
            "database {} was known at {address} (host {fingerprint:?}) and is now found at {} (host \
             {:?}): one of the two is a copy",
            server.name, server.address, server.fingerprint
        )))
    }

    fn literal(text: &str) -> String {
        literal(text)
    }

    fn number(column: &str) -> String {
        column.to_owned()
    }

    fn put_place(server: &AdminServer<Maria>) -> String {
        format!(
            "insert into lockkeeper.target_1 (name, address, fingerprint) values ({}, {}, {})
                 on duplicate key update address = values(address), fingerprint = values(fingerprint)",
            literal(&server.name),
            literal(&server.address),
            literal(&server.fingerprint)
        )
    }

    fn put_grant(database: &str, row: &GrantRow, login: &str) -> String {
        let GrantRow { group, token, rollout, member, state, .. } = row;
        format!(
            "insert into lockkeeper.upgrade_grant_1 (name, grp, generation, idx, rollout, member, login, state)
                 values ({}, {}, {}, {}, {}, {}, {}, {}) on duplicate key update state = values(state)",
            literal(database),
            literal(&group.0),
            token.generation.0,
            token.index.0,
            rollout.0,
            literal(member),
            literal(login),
            literal(state.as_str())
        )
    }

    fn put_lockout(database: &str, row: &LockoutRow) -> String {
        format!(
            "insert into lockkeeper.door_1 (name, grp, generation, idx, state, captured)
                 values ({}, {}, {}, {}, {}, {})
                 on duplicate key update generation = values(generation), idx = values(idx), state = values(state),
                                         captured = values(captured)",
            literal(database),
            literal(&row.group.0),
            row.token.generation.0,
            row.token.index.0,
            literal(row.state.as_str()),
            literal(&row.captured)
        )
    }

    fn put_mark(database: &str, group: &ClusterId, member: &str, mark: Mark) -> String {
        format!(
            "insert into lockkeeper.mark_1 (name, grp, generation, idx, nonce, member)
                 values ({}, {}, {}, {}, {}, {})
                 on duplicate key update generation = values(generation), idx = values(idx), nonce = values(nonce),
                                         member = values(member)",
            literal(database),
            literal(&group.0),
            mark.token.generation.0,
            mark.token.index.0,
            literal(&nonce_word(mark.nonce)),
            literal(member)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_only_is_a_number_or_a_word() {
        assert!(takes_writes("0") && takes_writes("OFF"));
        for kept in ["1", "ON", "NO_LOCK", "NO_LOCK_NO_ADMIN", ""] {
            assert!(!takes_writes(kept), "{kept:?}");
        }
    }
}
