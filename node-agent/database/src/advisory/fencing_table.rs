//! The fencing table: a small database of our own beside the target. It is *advisory*: account changes commit by
//! themselves, not in one transaction with its rows.
//!
//! Each operation uses one connection, which holds a server lock from the first read to the last write. An agent that has
//! lost the lock has lost the connection, and so cannot change an account. The intent is written first, so a crash leaves a
//! lockout that is `Locking` or an attempt that is `Opening`, both of which the rules handle.

use super::session::{AdvisorySession, Protocol, Purpose};
use crate::{
    Answer,
    acts::Acting,
    lockout::fencing_table::{
        FencingRows, GrantRow, GrantState, LockoutRow, LockoutState, parse_count, parse_nonce, parse_token,
    },
    shared::instance::{Instance, Login},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    ids::{ClusterId, RolloutId},
    rollout::Mark,
};

/// Name of the fencing table's database, and of the lock. There is one lock per server, as its databases share accounts.
pub const FENCING_DATABASE: &str = "lockkeeper";

/// How an engine stores the fencing table, and the lock that goes with it.
#[async_trait]
pub trait FencingTable: Protocol {
    /// The prefix of the table names in the fencing database.
    const SCHEMA: &'static str;
    /// Returns `1` if the fencing tables exist.
    const MADE: &'static str;

    /// Logs in to a server that has, or had, a database `name`.
    async fn reach(
        instance: &Instance,
        login: &Login,
        name: &str,
        purpose: Purpose,
    ) -> Answer<AdminServer<Self>>;

    /// Takes the lock. Whoever froze with it is cut off from the server, so that nobody waits for it.
    async fn lock(session: &AdvisorySession<Self>) -> Answer<()>;

    /// Refuses when the lock is not the session's any more.
    async fn still_ours(session: &AdvisorySession<Self>) -> Answer<()>;

    async fn release(session: &AdvisorySession<Self>) -> Answer<()>;

    async fn make(server: &AdminServer<Self>, login: &Login) -> Answer<()>;

    /// Refuses if the fencing table knows this database on another host or port: the table is copied with the server's
    /// files, so one of the two is a copy.
    async fn same_place(server: &AdminServer<Self>) -> Answer<()>;

    fn literal(text: &str) -> String;

    /// A column that holds a number, as text.
    fn number(column: &str) -> String;

    /// Writes where the database is.
    fn put_place(server: &AdminServer<Self>) -> String;

    fn put_grant(database: &str, row: &GrantRow, login: &str) -> String;

    fn put_lockout(database: &str, row: &LockoutRow) -> String;

    /// Writes a group's last effect.
    fn put_mark(database: &str, group: &ClusterId, member: &str, mark: Mark) -> String;
}

/// The server, with a session that may change accounts.
pub struct AdminServer<E: Protocol> {
    pub session: AdvisorySession<E>,
    pub instance: Instance,
    pub name: String,
    /// The server's name of its host, and its port.
    pub address: String,
    /// What tells its host from a clone; empty where the server does not know.
    pub fingerprint: String,
}

/// The rows of the fencing table, read without a lock; empty if the server has none.
pub async fn look<E: FencingTable>(server: &AdminServer<E>) -> Answer<FencingRows> {
    if server.session.value(E::MADE).await? != "1" {
        return Ok(FencingRows::default());
    }
    E::same_place(server).await?;
    rows(server).await
}

/// The detail of the newest audit row of this `act`, database and rollout.
pub async fn last_audited<E: FencingTable>(
    server: &AdminServer<E>,
    work: &Work,
    act: &str,
) -> Answer<Option<String>> {
    if server.session.value(E::MADE).await? != "1" {
        return Ok(None);
    }
    let [name, group, act] = [server.name.as_str(), &work.cluster.0, act].map(E::literal);
    let newest = format!(
        "select detail from {0}audit_1 where id = (select max(id) from {0}audit_1
         where name = {name} and grp = {group} and rollout = {1} and act = {act})",
        E::SCHEMA,
        work.rollout.0
    );
    Ok(server.session.column(&newest).await?.pop())
}

/// One act: nobody else acts on the server's accounts until its end or the end of the session.
pub struct AccountLock<'s, E: Protocol> {
    server: &'s AdminServer<E>,
    /// The rows of the fencing table when the lock was acquired.
    pub rows: FencingRows,
}

impl<'s, E: FencingTable> AccountLock<'s, E> {
    /// Takes the lock, makes the tables if they are missing, and reads.
    pub async fn begin(server: &'s AdminServer<E>, login: &Login) -> Answer<AccountLock<'s, E>> {
        let session = &server.session;
        E::lock(session).await?;
        if session.value(E::MADE).await? != "1" {
            E::make(server, login).await?;
        }
        E::same_place(server).await?;
        session.run(&E::put_place(server)).await?;
        let rows = rows(server).await?;
        Ok(AccountLock { server, rows })
    }

    /// The session, to change accounts with: the only one that may.
    pub const fn session(&self) -> &'s AdvisorySession<E> {
        &self.server.session
    }

    /// Refuses when the lock is not ours any more. Asked before what opens.
    pub async fn still_ours(&self) -> Answer<()> {
        E::still_ours(self.session()).await
    }

    /// What the group's lockouts of this server's other databases have captured.
    pub async fn captured_elsewhere(&self, group: &ClusterId) -> Answer<Vec<String>> {
        self.session()
            .column(&format!(
                "select captured from {}door_1 where name <> {} and grp = {} and state <> {}",
                E::SCHEMA,
                E::literal(&self.server.name),
                E::literal(&group.0),
                E::literal(LockoutState::Open.as_str())
            ))
            .await
    }

    pub async fn release(self) -> Answer<()> {
        E::release(self.session()).await
    }
}

#[async_trait]
impl<E: FencingTable> Acting for AccountLock<'_, E> {
    fn rows(&self) -> &FencingRows {
        &self.rows
    }

    async fn put_grant(&self, row: &GrantRow, login: &str) -> Answer<()> {
        self.session().run(&E::put_grant(&self.server.name, row, login)).await
    }

    async fn put_lockout(&self, row: &LockoutRow) -> Answer<()> {
        self.session().run(&E::put_lockout(&self.server.name, row)).await
    }

    async fn mark(self, group: &ClusterId, member: &str, mark: Mark) -> Answer<()> {
        self.session().run(&E::put_mark(&self.server.name, group, member, mark)).await?;
        self.release().await
    }

    async fn finish(self, work: &Work, act: &str, detail: &str) -> Answer<()> {
        self.session()
            .run(&format!(
                "insert into {}audit_1 (name, grp, generation, idx, rollout, member, act, detail)
                 values ({}, {}, {}, {}, {}, {}, {}, {})",
                E::SCHEMA,
                E::literal(&self.server.name),
                E::literal(&work.cluster.0),
                work.token.generation.0,
                work.token.index.0,
                work.rollout.0,
                E::literal(work.me.as_str()),
                E::literal(act),
                E::literal(detail)
            ))
            .await?;
        self.release().await
    }
}

async fn rows<E: FencingTable>(server: &AdminServer<E>) -> Answer<FencingRows> {
    let token_of = format!("grp, {}, {}", E::number("generation"), E::number("idx"));
    let of = |columns: &str, table: &str| {
        format!(
            "select {token_of}, {columns} from {}{table} where name = {} order by grp, generation, idx",
            E::SCHEMA,
            E::literal(&server.name)
        )
    };
    let session = &server.session;
    let mut found = FencingRows::default();
    let grants = of(&format!("{}, member, state", E::number("rollout")), "upgrade_grant_1");
    for [group, generation, index, rollout, member, state] in session.texts(&grants).await? {
        found.grants.push(GrantRow {
            group: ClusterId(group),
            token: parse_token(&generation, &index)?,
            rollout: RolloutId(parse_count(&rollout)?),
            member,
            state: GrantState::parse(&state)?,
            timeline: 0,
            file: String::new(),
        });
    }
    for [group, generation, index, state, captured] in session.texts(&of("state, captured", "door_1")).await?
    {
        found.lockouts.push(LockoutRow {
            group: ClusterId(group),
            token: parse_token(&generation, &index)?,
            state: LockoutState::parse(&state)?,
            captured,
            live: String::new(),
        });
    }
    for [group, generation, index, nonce] in session.texts(&of("nonce", "mark_1")).await? {
        let mark = Mark { token: parse_token(&generation, &index)?, nonce: parse_nonce(&nonce)? };
        found.marks.push((ClusterId(group), mark));
    }
    Ok(found)
}
