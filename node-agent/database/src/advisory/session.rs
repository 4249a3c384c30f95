//! Connections to a server: every one has a purpose, a limit on connecting and a limit on every statement.

pub use crate::shared::purpose::Purpose;
use crate::{
    Answer, DatabaseCode, Refusal,
    shared::instance::{Instance, Login},
};
use async_trait::async_trait;
use futures::future::BoxFuture;
use std::{fmt, time::Duration};
use tokio::sync::Mutex;

/// A row, all of whose columns are text.
pub type Row = Vec<Option<String>>;

#[derive(Debug)]
pub enum Failed {
    /// The server said no: its error's number, and what that means to us.
    Server(u32, Refusal),
    /// There is no answer, and the connection is of no use any more.
    Gone(Refusal),
}

#[async_trait]
pub trait Protocol: Sized + Send + Sync + 'static {
    /// A connection of the client library; dropping it ends it, and the server lets go of its locks.
    type Connection: Send;

    /// Logs in, with `database` as the one that names without another are looked for in; `None` when there is none of
    /// that name.
    async fn open(
        instance: &Instance,
        database: Option<&str>,
        login: &Login,
        purpose: Purpose,
    ) -> Answer<Option<AdvisorySession<Self>>>;

    /// Rows of a statement, as text.
    async fn ask(connection: &mut Self::Connection, sql: &str) -> Result<Vec<Row>, Failed>;
}

pub struct AdvisorySession<E: Protocol> {
    /// Taken while a statement runs: one whose answer nobody waited for is never used again.
    connection: Mutex<Option<E::Connection>>,
    limit: Duration,
    version: String,
    /// Identifies the server, if it was found as a node of a cluster.
    pub node: Option<String>,
    /// The other nodes of that cluster.
    pub peers: Vec<super::nodes::Peer<E>>,
}

impl<E: Protocol> fmt::Debug for AdvisorySession<E> {
    /// The client library would show the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("limit", &self.limit).finish_non_exhaustive()
    }
}

impl<E: Protocol> AdvisorySession<E> {
    /// Of a connection whose statements are answered within `limit`.
    pub fn new(connection: E::Connection, limit: Duration) -> Self {
        Self {
            connection: Mutex::new(Some(connection)),
            version: String::new(),
            node: None,
            peers: Vec::new(),
            limit,
        }
    }

    pub fn with_version(self, version: String) -> Self {
        Self { version, ..self }
    }

    /// For statements whose rows are streamed.
    pub fn into_connection(self) -> Answer<E::Connection> {
        self.connection
            .into_inner()
            .ok_or_else(|| DatabaseCode::Unreachable.refuse("the connection is already closed"))
    }

    /// That version; empty if none was noted.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Rows of a statement, as text.
    pub async fn rows(&self, sql: &str) -> Answer<Vec<Row>> {
        self.ask(sql).await.map_err(|failed| match failed {
            Failed::Server(_, refusal) | Failed::Gone(refusal) => refusal,
        })
    }

    /// Rows of a statement with as many columns as are expected; a null is an empty text.
    pub async fn texts<const N: usize>(&self, sql: &str) -> Answer<Vec<[String; N]>> {
        let text = |row: Row| {
            <[Option<String>; N]>::try_from(row)
                .map(|columns| columns.map(Option::unwrap_or_default))
                .map_err(|_| {
                    DatabaseCode::QueryShape.refuse("the server's system tables have an unexpected format")
                })
        };
        self.rows(sql).await?.into_iter().map(text).collect()
    }

    /// The first column of every row; a null is an empty text.
    pub async fn column(&self, sql: &str) -> Answer<Vec<String>> {
        let rows = self.rows(sql).await?;
        Ok(rows.into_iter().map(|row| row.into_iter().next().flatten().unwrap_or_default()).collect())
    }

    /// The only value of a statement: one row with one column; a null is an empty text.
    pub async fn value(&self, sql: &str) -> Answer<String> {
        let mut rows = self.rows(sql).await?;
        match rows.as_mut_slice() {
            [row] if row.len() == 1 => Ok(row.pop().flatten().unwrap_or_default()),
            [row] => Err(DatabaseCode::QueryShape.refuse(format!(
                "the query must return one row with one column, found a row with {} columns",
                row.len()
            ))),
            rows => Err(DatabaseCode::QueryShape
                .refuse(format!("the query must return one row with one column, found {} rows", rows.len()))),
        }
    }

    /// Runs a statement that answers nothing.
    pub async fn run(&self, sql: &str) -> Answer<()> {
        self.rows(sql).await.map(drop)
    }

    /// Runs a statement and keeps the number of the server's error.
    pub async fn try_rows(&self, sql: &str) -> Answer<Result<Vec<Row>, u32>> {
        match self.ask(sql).await {
            Ok(rows) => Ok(Ok(rows)),
            Err(Failed::Server(code, _)) => Ok(Err(code)),
            Err(Failed::Gone(refusal)) => Err(refusal),
        }
    }

    /// Boxed, so that the compiler proves it `Send` once, and not for each trait method that awaits it.
    fn ask<'a>(&'a self, sql: &'a str) -> BoxFuture<'a, Result<Vec<Row>, Failed>> {
        Box::pin(async move {
            let gone = |why: &str| Failed::Gone(DatabaseCode::Unreachable.refuse(why));
            let mut place = self.connection.lock().await;
            let mut connection = place.take().ok_or_else(|| gone("the connection is already closed"))?;
            let answer = match tokio::time::timeout(self.limit, E::ask(&mut connection, sql)).await {
                Err(_elapsed) => return Err(gone("the server did not answer within the statement timeout")),
                Ok(Err(gone @ Failed::Gone(_))) => return Err(gone),
                Ok(answer) => answer,
            };
            *place = Some(connection);
            answer
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::purpose::STATEMENT_LIMIT;

    struct Unconnected;

    #[async_trait]
    impl Protocol for Unconnected {
        type Connection = std::convert::Infallible;

        async fn open(
            _: &Instance,
            _: Option<&str>,
            _: &Login,
            _: Purpose,
        ) -> Answer<Option<AdvisorySession<Self>>> {
            Ok(None)
        }

        async fn ask(connection: &mut Self::Connection, _sql: &str) -> Result<Vec<Row>, Failed> {
            match *connection {}
        }
    }

    #[tokio::test]
    async fn a_session_does_not_show_its_password() {
        let session = AdvisorySession::<Unconnected> {
            connection: Mutex::new(None),
            version: String::new(),
            node: None,
            peers: Vec::new(),
            limit: STATEMENT_LIMIT,
        };
        assert_eq!(format!("{session:?}"), "Session { limit: 20s, .. }");
        assert_eq!(session.run("select 1").await.unwrap_err().code, DatabaseCode::Unreachable);
    }
}
