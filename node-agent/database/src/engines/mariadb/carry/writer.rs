//! Writes to a restored backup whose triggers have been dropped.

use crate::{
    Answer,
    carry::{Relation, Writer},
    engines::mariadb::{
        session::{MariadbSession, lost},
        sql,
    },
};
use async_trait::async_trait;
use mysql_async::{Conn, Error, ServerError, prelude::Queryable as _};
use std::collections::BTreeMap;

pub(in crate::engines::mariadb) struct TableWriter {
    connection: Conn,
    /// For each table that a rollback leaves as it is: the statements that put its rows back.
    saved: BTreeMap<String, [String; 2]>,
}

/// Whether the server finds fault with a statement's values. These have no SQLSTATE of their own: a row too long, a value cut, text
/// that the column's character set lacks, no default, a wrong value, no partition, and MySQL's check constraints.
fn is_rejection(error: &ServerError) -> bool {
    ["22", "23"].iter().any(|class| error.state.starts_with(class))
        || matches!(error.code, 1118 | 1265 | 1267 | 1270 | 1271 | 1364 | 1366 | 1526 | 3819 | 3854 | 3988)
}

impl TableWriter {
    pub async fn begin(session: MariadbSession) -> Answer<Self> {
        let settings = "sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO', foreign_key_checks = 0, sql_big_selects = 1";
        session.run(&format!("set session {settings}, autocommit = 0")).await?;
        Ok(Self { connection: session.into_connection()?, saved: BTreeMap::new() })
    }

    async fn execute(&mut self, statement: &str) -> Answer<()> {
        self.connection.query_drop(statement).await.map_err(lost)
    }

    async fn save(&mut self, table: &Relation) -> Answer<()> {
        let (copy, name) = (format!("lk_saved_{}", self.saved.len()), &table.from);
        let columns =
            Vec::from_iter(table.shape.columns.iter().map(|column| sql::name(&column.name))).join(", ");
        self.execute(&format!("create temporary table {copy} engine = MyISAM select {columns} from {name}"))
            .await?;
        let back = [
            format!("delete from {name}"),
            format!("insert into {name} ({columns}) select {columns} from {copy}"),
        ];
        self.saved.insert(name.clone(), back);
        Ok(())
    }
}

#[async_trait]
impl Writer for TableWriter {
    async fn run(&mut self, table: &Relation, statement: &str) -> Answer<Option<u64>> {
        if !table.is_transactional && !self.saved.contains_key(&table.from) {
            self.save(table).await?;
        }
        match self.connection.query::<u8, _>(statement).await {
            Ok(rows) if statement.starts_with("select") => Ok(Some(rows.len() as u64)),
            Ok(_) => Ok(Some(self.connection.affected_rows())),
            Err(Error::Server(error)) if is_rejection(&error) => Ok(None),
            Err(error) => Err(lost(error)),
        }
    }

    async fn undo(&mut self) -> Answer<()> {
        self.execute("rollback").await?;
        for statement in Vec::from_iter(self.saved.values().flatten().cloned()) {
            self.execute(&statement).await?;
        }
        self.execute("commit").await
    }

    async fn commit(&mut self) -> Answer<()> {
        self.execute("commit").await
    }
}
