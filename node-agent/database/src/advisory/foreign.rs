//! What a server shows of other tools' locks: tables by name, and everybody's sessions. Reads only.

use super::{
    Engine,
    fencing_table::FencingTable,
    logins::writers,
    session::{AdvisorySession, Purpose},
};
use crate::{
    Answer, Copier, DatabaseCode, ServerSettings,
    acts::{LoginAdapter, Reach, Shows},
    lockout::sessions::{SessionClass, named},
    shared::{
        foreign::{self, Around, NAMES, NamedRow, ToolTable},
        instance::{Instance, Login},
    },
};
use async_trait::async_trait;
use lockkeeper_core::observe::ForeignLocks;
use serde_json::Value;
use std::collections::BTreeSet;

pub trait Tables: FencingTable {
    /// Tables of the session's database with when they were made; ends before the list of names.
    const TABLES: &'static str;
    /// Sessions that change the schema right now.
    const ALTERS: &'static str;
    /// What makes the statements that are shown to people run here: names stand in double quotes.
    const QUOTES: &'static str;

    /// Columns of a table with their types.
    fn columns(table: &str) -> String;

    /// A column, so that its value can be told.
    fn cell(column: &str, kind: &str) -> String;

    /// The first rows of a table, at most [`foreign::ROWS`].
    fn first(cells: &str, table: &str) -> String;
}

#[async_trait]
impl<E: Engine> Shows for LoginAdapter<E> {
    async fn instance_for(&self, _login: &Login) -> Answer<Instance> {
        match self.listed()?.as_slice() {
            [only] if !E::CLUSTERS => Ok(only.clone()),
            // It may be a proxy in front of a cluster. If it cannot be asked, the migration tool reports why.
            [only] => Ok(self
                .find_for(Purpose::Inspect)
                .await
                .map_or_else(|_| only.clone(), |found| found.server.instance)),
            _ => Ok(self.find_for(Purpose::Inspect).await?.server.instance),
        }
    }

    async fn prepare_login(&self, instance: &Instance, login: &Login) {
        E::prepare_login(&self.spec, instance, login).await;
    }

    fn copier(&self) -> Option<&dyn Copier> {
        E::copier(self)
    }

    fn settings(&self) -> Option<&dyn ServerSettings> {
        E::settings(self)
    }

    async fn blockers(
        &self,
        found: &super::ConnectedServer<E>,
        login: &str,
    ) -> Answer<Vec<crate::acts::lock_wait::Blocker>> {
        E::blockers(&found.server.session, &self.spec.name, login).await
    }

    async fn locks(&self) -> Answer<ForeignLocks> {
        let found = self.find_for(Purpose::Inspect).await?;
        let target = self.inside(&found, &self.spec.name, Purpose::Inspect).await?;
        let names: Vec<String> = NAMES.iter().map(|name| E::literal(name)).collect();
        let (mut tables, mut unread) = (Vec::new(), Vec::new());
        for [name, made] in target.texts::<2>(&format!("{}({})", E::TABLES, names.join(", "))).await? {
            match table(&target, &name, made).await {
                Ok(table) => tables.push(table),
                Err(refusal) if refusal.code == DatabaseCode::Unreachable => return Err(refusal),
                Err(refusal) => unread.push(format!("table {name}: {}", refusal.text)),
            }
        }
        let alters: BTreeSet<String> = target.column(E::ALTERS).await?.into_iter().collect();
        let writers = writers(&E::accounts(&target, &self.spec.name).await?);
        let classifier = self.session_classifier(&found.login, &writers, None);
        let mut sessions = Vec::new();
        let all_nodes = if found.server.session.peers.is_empty() { &target } else { &found.server.session };
        for seen in named(all_nodes, &self.spec.name, &classifier).await? {
            let standing = classifier.standing(&seen);
            if standing == SessionClass::Ours || E::is_switched_off(&self.spec, &seen) {
                continue;
            }
            sessions.push(foreign::ForeignSession {
                alters: alters.contains(&seen.pid),
                id: seen.pid,
                address: seen.address,
                port: seen.port,
                login: seen.login,
                program: seen.program,
                since: seen.since,
                writes: standing == SessionClass::UnknownClient,
            });
        }
        let around = Around {
            database: self.spec.name.clone(),
            sessions,
            blind: None,
            advisory: None,
            sql_sessions: false,
        };
        let mut locks = foreign::look(&tables, &around, unread);
        for lock in locks.locks.iter_mut().filter(|lock| !lock.sql.is_empty()) {
            lock.sql.insert(0, E::QUOTES.to_owned());
        }
        Ok(locks)
    }
}

async fn table<E: Tables>(target: &AdvisorySession<E>, name: &str, made: String) -> Answer<ToolTable> {
    let columns = target.texts::<2>(&E::columns(name)).await?;
    let names: Vec<String> = columns.iter().map(|[column, _]| column.clone()).collect();
    let mut table = ToolTable { name: name.to_owned(), columns: names, made, ..ToolTable::default() };
    if !foreign::reads_rows(name) {
        return Ok(table);
    }
    let cells: Vec<String> = columns.iter().map(|[column, kind]| E::cell(column, kind)).collect();
    for row in target.rows(&E::first(&cells.join(", "), name)).await? {
        let cells = columns.iter().zip(row);
        table.rows.push(
            cells.map(|([column, kind], text)| (column.clone(), value(kind, text))).collect::<NamedRow>(),
        );
    }
    Ok(table)
}

fn value(kind: &str, text: Option<String>) -> Value {
    let Some(text) = text else { return Value::Null };
    match text.parse::<i64>() {
        Ok(number) if kind == "bit" || kind.ends_with("int") => number.into(),
        Ok(_) | Err(_) => text.into(),
    }
}
