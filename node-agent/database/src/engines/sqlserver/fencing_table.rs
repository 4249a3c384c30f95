//! The fencing table in SQL Server. An agent that froze in a transaction that changed a login would keep everybody from
//! logging in, so login changes commit by themselves.
//!
//! The server never ends an idle session, so whoever wants the lock ends the one that stands still with it: who froze has no
//! connection to go on with.

use super::{
    MsSql,
    session::SqlServerSession,
    sql::literal,
    tables::{MADE, TABLES, upsert},
};
use crate::{
    Answer, DatabaseCode,
    advisory::{
        fencing_table::{AccountLock, AdminServer, FENCING_DATABASE, FencingTable},
        session::{Protocol, Purpose},
    },
    lockout::fencing_table::{GrantRow, LockoutRow, nonce_word},
    shared::instance::{Instance, Login},
};
use async_trait::async_trait;
use lockkeeper_core::{
    ids::{ClusterId, Token},
    rollout::Mark,
};

/// Where the server is, by its own words.
const PLACE: &str = r"
    select convert(nvarchar(200), serverproperty('MachineName')) + coalesce(N'\' + convert(nvarchar(200), serverproperty('InstanceName')), N'')
               + N':' + coalesce(convert(nvarchar(10), connectionproperty('local_tcp_port')), N'')";

/// Ends who holds the lock and has said nothing for 8 s: statements of an act follow one another at once.
const END_FROZEN: &str = "
    declare @id int = (select top 1 l.request_session_id from sys.dm_tran_locks l
        join sys.dm_exec_sessions s on s.session_id = l.request_session_id
        where l.resource_type = 'APPLICATION' and l.request_status = 'GRANT' and l.request_session_id <> @@spid
            and l.resource_description like N'%:[[]lockkeeper]%' and s.status = 'sleeping'
            and s.last_request_end_time < dateadd(second, -8, getdate()));
    if @id is not null begin declare @kill nvarchar(20) = N'kill ' + convert(nvarchar(10), @id); exec (@kill) end";

/// Lets go of what an earlier act of this session left, and waits at most 10 s for everybody else. A negative answer is a no.
const LOCK: &str = "
    if applock_mode('public', 'lockkeeper', 'Session') <> 'NoLock'
        exec sp_releaseapplock @Resource = N'lockkeeper', @LockOwner = 'Session';
    declare @got int;
    exec @got = sp_getapplock @Resource = N'lockkeeper', @LockMode = 'Exclusive', @LockOwner = 'Session', @LockTimeout = 10000;
    select convert(nvarchar(10), @got)";

/// Whether the session holds the lock.
const HELD: &str = "select convert(nvarchar(32), applock_mode('public', 'lockkeeper', 'Session'))";

/// Creates the database of the fencing table, and what it lacks.
pub(super) async fn make_tables(session: &SqlServerSession) -> Answer<()> {
    session
        .run("if db_id(N'lockkeeper') is null create database lockkeeper collate Latin1_General_BIN2")
        .await?;
    for table in TABLES {
        session.run(table).await?;
    }
    Ok(())
}

#[async_trait]
impl FencingTable for MsSql {
    const SCHEMA: &'static str = "lockkeeper.dbo.";
    const MADE: &'static str = MADE;

    /// With a session in `master`. Whether there is a database `name` is not looked at.
    async fn reach(
        instance: &Instance,
        login: &Login,
        name: &str,
        purpose: Purpose,
    ) -> Answer<AdminServer<MsSql>> {
        let session = MsSql::open(instance, None, login, purpose).await?.ok_or_else(|| {
            DatabaseCode::Admin.refuse(format!("{instance} denies {} access to master", login.user))
        })?;
        let address = session.value(PLACE).await?;
        let (instance, name) = (instance.clone(), name.to_owned());
        Ok(AdminServer { session, instance, name, address, fingerprint: String::new() })
    }

    async fn lock(session: &SqlServerSession) -> Answer<()> {
        // It may have ended by itself meanwhile; if not, the lock tells.
        drop(session.try_rows(END_FROZEN).await?);
        let got = session.value(LOCK).await?;
        if !got.starts_with('-') {
            return Ok(());
        }
        Err(DatabaseCode::FencingTable.refuse(format!(
            "another operation holds the lock {FENCING_DATABASE} of the server: sp_getapplock says {got}"
        )))
    }

    async fn still_ours(session: &SqlServerSession) -> Answer<()> {
        if session.value(HELD).await? == "Exclusive" {
            return Ok(());
        }
        Err(DatabaseCode::FencingTable.refuse(format!("this operation lost the lock {FENCING_DATABASE}")))
    }

    async fn release(session: &SqlServerSession) -> Answer<()> {
        session.run("exec sp_releaseapplock @Resource = N'lockkeeper', @LockOwner = 'Session'").await
    }

    async fn make(server: &AdminServer<Self>, _login: &Login) -> Answer<()> {
        make_tables(&server.session).await
    }

    async fn same_place(server: &AdminServer<MsSql>) -> Answer<()> {
        let known =
            format!("select address from lockkeeper.dbo.target_1 where name = {}", literal(&server.name));
        match server.session.column(&known).await?.into_iter().next() {
            Some(address) if !super::state::same_server(&address, &server.address) => {
                Err(DatabaseCode::TwinDatabase.refuse(format!(
                    "database {} was known at {address} and is now found at {}: one of the two is a copy",
                    server.name, server.address
                )))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn literal(text: &str) -> String {
        literal(text)
    }

    fn number(column: &str) -> String {
        format!("convert(nvarchar(20), {column})")
    }

    fn put_place(server: &AdminServer<MsSql>) -> String {
        upsert("target_1", &[("name", literal(&server.name))], &[("address", literal(&server.address))])
    }

    fn put_grant(database: &str, row: &GrantRow, login: &str) -> String {
        let mut key = key(database, &row.group).to_vec();
        key.extend(numbers(row.token));
        let values = [
            ("rollout", row.rollout.0.to_string()),
            ("member", literal(&row.member)),
            ("login", literal(login)),
            ("state", literal(row.state.as_str())),
        ];
        upsert("upgrade_grant_1", &key, &values)
    }

    fn put_lockout(database: &str, row: &LockoutRow) -> String {
        let mut values = numbers(row.token).to_vec();
        values.push(("state", literal(row.state.as_str())));
        values.push(("captured", literal(&row.captured)));
        upsert("door_1", &key(database, &row.group), &values)
    }

    fn put_mark(database: &str, group: &ClusterId, member: &str, mark: Mark) -> String {
        let mut values = numbers(mark.token).to_vec();
        values.push(("nonce", literal(&nonce_word(mark.nonce))));
        values.push(("member", literal(member)));
        upsert("mark_1", &key(database, group), &values)
    }
}

fn key(database: &str, group: &ClusterId) -> [(&'static str, String); 2] {
    [("name", literal(database)), ("grp", literal(&group.0))]
}

fn numbers(token: Token) -> [(&'static str, String); 2] {
    [("generation", token.generation.0.to_string()), ("idx", token.index.0.to_string())]
}

/// Writes down that a database is going to be made beside the target.
pub async fn announce(
    server: &AdminServer<MsSql>,
    login: &Login,
    group: &ClusterId,
    beside: &str,
) -> Answer<()> {
    let act = AccountLock::begin(server, login).await?;
    act.session()
        .run(&format!(
            "insert into lockkeeper.dbo.beside_1 (name, grp, beside) values ({}, {}, {})",
            literal(&server.name),
            literal(&group.0),
            literal(beside)
        ))
        .await?;
    act.release().await
}

/// Databases of ours beside the target that the group made, or was about to make.
pub async fn beside(server: &AdminServer<MsSql>, group: &ClusterId) -> Answer<Vec<String>> {
    if server.session.value(MADE).await? != "1" {
        return Ok(Vec::new());
    }
    server.session.column(&format!("select beside {}", of_group(server, group))).await
}

/// Forgets them, once they are dropped.
pub async fn forget_beside(server: &AdminServer<MsSql>, group: &ClusterId, beside: &str) -> Answer<()> {
    let row = format!("delete {} and beside = {}", of_group(server, group), literal(beside));
    server.session.run(&row).await
}

fn of_group(server: &AdminServer<MsSql>, group: &ClusterId) -> String {
    format!(
        "from lockkeeper.dbo.beside_1 where name = {} and grp = {}",
        literal(&server.name),
        literal(&group.0)
    )
}
