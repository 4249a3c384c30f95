//! Writes to a restored backup with the rights of each table's owner.
//!
//! An insert runs the application's functions in defaults, checks and indexes, and this transaction is committed. A SECURITY DEFINER
//! function is no boundary then: a deferred trigger or a held cursor would run at the commit, as the administrator. So each statement
//! runs inside the refresh of a materialized view that belongs to the table's owner. There the server refuses those, and any change of role.

use crate::{
    Answer, DatabaseCode,
    carry::{Relation, Writer},
    engines::postgres::{digest::ANYWHERE, session::PostgresSession, sql},
    trial::random,
};
use async_trait::async_trait;
use std::collections::BTreeMap;

/// The statement and its answer pass through a table of the administrator's, so that it reads nothing that the owner can alter.
const SETUP: &str = "
    create schema {schema};
    create unlogged table {schema}.job (statement text, path text, answer bigint);
    insert into {schema}.job (path) values ({path});
    create function {schema}.run() returns boolean language plpgsql as $$
    declare job record; done bigint;
    begin
        select * into job from {schema}.job;
        begin
            begin
                execute job.statement;
            exception when undefined_function or undefined_table or undefined_object then
                perform pg_catalog.set_config('search_path', job.path, true);
                execute job.statement;
            end;
            get diagnostics done = row_count;
        exception when data_exception or integrity_constraint_violation or raise_exception or program_limit_exceeded then
            done := null;
        end;
        update {schema}.job set answer = done;
        return true;
    end $$";

const FOR_ROLE: &str = "
    grant usage, create on schema {schema} to {role};
    grant select, update on {schema}.job to {role};
    grant execute on function {schema}.run() to {role};
    create materialized view {view} as select {schema}.run() with no data;
    alter materialized view {view} owner to {role};
    revoke create on schema {schema} from {role}";

/// What would act on a replica's writes too: statements that switch it off, and on again.
const SWITCHES: &str = "
    with firing (relation, kind, name, mode) as (
        select tgrelid, 'trigger', tgname, tgenabled from pg_trigger where not tgisinternal or tgparentid <> 0
        union all select ev_class, 'rule', rulename, ev_enabled from pg_rewrite)
    select format('alter table only %s disable %s %I', relation::regclass, kind, name),
           format('alter table only %s enable %s %s %I', relation::regclass, case mode when 'A' then 'always' else 'replica' end, kind, name)
    from firing join pg_class c on c.oid = relation where mode in ('A', 'R') and c.relkind = 'r'
    union all select format('alter table %s no force row level security', oid::regclass),
                     format('alter table %s force row level security', oid::regclass)
    from pg_class where relforcerowsecurity";

/// A trigger checks these, so they are checked by building their indexes again.
const DEFERRABLE: &str = "
    select format('reindex index %s', i.indexrelid::regclass) from pg_index i join pg_class c on c.oid = i.indexrelid
    where not i.indimmediate and c.relkind = 'i' and coalesce(pg_partition_root(i.indrelid), i.indrelid)::oid::text = $1";

pub(in crate::engines::postgres) struct TableWriter {
    session: PostgresSession,
    /// Holds what the writing needs, and is dropped before the commit.
    schema: String,
    /// By role.
    views: BTreeMap<String, String>,
    switch_on: Vec<String>,
}

/// Switches triggers, rules and foreign keys off for the session.
pub(super) async fn may_skip_triggers(session: &PostgresSession, login: &str) -> Answer<()> {
    if session.without_event_triggers().await? {
        return Ok(());
    }
    Err(DatabaseCode::Admin.refuse(format!(
        "{login} may not write without firing triggers. On PostgreSQL 15 and later, run: grant set on parameter \
         session_replication_role to {}",
        sql::name(login)
    )))
}

impl TableWriter {
    pub async fn begin(session: PostgresSession) -> Answer<Self> {
        may_skip_triggers(&session, &session.value("select current_user::text", &[]).await?).await?;
        session
            .run("set idle_in_transaction_session_timeout = 0; set row_security = off; set jit = off")
            .await?;
        session.begin().await?;
        let (schema, path) = (format!("lk_carry_{}", random(8)), session.value(ANYWHERE, &[]).await?);
        let mut statements = vec![SETUP.replace("{schema}", &schema).replace("{path}", &sql::literal(&path))];
        let mut switch_on = Vec::new();
        for [off, on] in session.texts(SWITCHES).await? {
            statements.push(off);
            switch_on.push(on);
        }
        session.run(&format!("{}; savepoint attempt", statements.join("; "))).await?;
        Ok(Self { session, schema, views: BTreeMap::new(), switch_on })
    }
}

#[async_trait]
impl Writer for TableWriter {
    async fn run(&mut self, table: &Relation, statement: &str) -> Answer<Option<u64>> {
        let (session, schema) = (&self.session, &self.schema);
        if !self.views.contains_key(&table.role) {
            let view = format!("{schema}.view_{}", self.views.len());
            let setup = FOR_ROLE.replace("{schema}", schema).replace("{view}", &view);
            session.run(&setup.replace("{role}", &sql::name(&table.role))).await?;
            self.views.insert(table.role.clone(), view);
        }
        session
            .rows(&format!("update {schema}.job set statement = $1, answer = null"), &[&statement])
            .await?;
        session.run(&format!("refresh materialized view {}", self.views[&table.role])).await?;
        Ok(session.value(&format!("select answer::text from {schema}.job"), &[]).await?.parse().ok())
    }

    async fn is_sound(&mut self, table: &Relation) -> Answer<bool> {
        for check in self.session.column(DEFERRABLE, &[&table.shape.id]).await? {
            if self.session.try_run(&format!("savepoint sound; {check}")).await?.is_err() {
                return self.session.run("rollback to savepoint sound").await.map(|()| false);
            }
        }
        Ok(true)
    }

    async fn undo(&mut self) -> Answer<()> {
        self.views.clear();
        self.session.run("rollback to savepoint attempt").await
    }

    async fn commit(&mut self) -> Answer<()> {
        let mut statements = std::mem::take(&mut self.switch_on);
        statements.push(format!("drop schema {} cascade", self.schema));
        self.session.run(&statements.join("; ")).await?;
        self.session.commit().await
    }
}
