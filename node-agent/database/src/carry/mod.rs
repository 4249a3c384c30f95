//! Keeping later writes in a rollback, as far as all engines do it alike. `lockkeeper_core::carry` decides.
//!
//! [`record`] notes what a migration has changed. [`changes`] compares the live database with that and with the restored backup, and
//! [`apply`] writes the result into the latter. The servers hash the rows, so only changed ones travel, and they pass through files,
//! so memory does not grow with the tables.

pub(crate) mod apply;
pub(crate) mod changes;
mod files;
mod passwords;
pub(crate) mod record;
mod rows;

pub(crate) use files::{Preview, Store};

use crate::Answer;
use async_trait::async_trait;
use lockkeeper_core::carry::pairing::{ColumnShape, TableShape};
use std::collections::BTreeMap;

/// Where sequences and counters stand, by the names that the engine gives them.
pub type Positions = BTreeMap<String, String>;

/// A table, and how statements name it.
#[derive(Debug, Clone, Default)]
pub struct Relation {
    pub shape: TableShape,
    /// As `select` and `delete` take it.
    pub from: String,
    /// As `insert` takes it; none if its rows cannot be carried.
    pub into: Option<String>,
    /// Whether a statement that fails leaves none of its rows.
    pub is_transactional: bool,
    /// With whose rights it is used, where the engine can give up the administrator's.
    pub role: String,
    /// Whether that role can read all its rows.
    pub role_has_access: bool,
}

/// One end of a foreign key.
#[derive(Debug, Clone)]
pub struct KeyEnd {
    /// The [`Relation`] that has these rows, if it is in this database.
    pub table: String,
    pub from: String,
    pub columns: Vec<String>,
}

/// The tables of one database.
pub struct Catalog {
    pub tables: BTreeMap<String, Relation>,
    /// The referring end, and the one referred to.
    pub foreign_keys: Vec<(KeyEnd, KeyEnd)>,
    pub sql: &'static dyn Sql,
}

/// The expressions that differ between engines.
pub trait Sql: Send + Sync {
    fn name(&self, name: &str) -> String;

    /// A number that is not negative, from the values of these columns.
    fn hash(&self, columns: &[&ColumnShape]) -> String;

    /// The same of a key. It may be cheaper, because it is never summed; its low bits must still vary.
    fn key_hash(&self, columns: &[&ColumnShape]) -> String;

    /// A number for a row whose key has this hash. It changes with every write, and is the same in the server's own copy of the database.
    fn version(&self, _key_hash: &str) -> Option<String> {
        None
    }

    /// A word for each value, with spaces between them; see [`lockkeeper_core::carry::merge::Hashes`].
    fn hashes(&self, columns: &[&ColumnShape]) -> String;

    /// The value as a literal.
    fn literal(&self, column: &ColumnShape) -> String;

    /// What such a literal holds, if that is text. Its escapes may remain.
    fn text(&self, literal: &str) -> Option<String>;

    /// Whether a number is among very many.
    fn is_among(&self, number: &str, list: &str) -> String {
        format!("({number}) in ({list})")
    }

    /// What stands between the columns of an `insert` and its rows.
    fn values(&self) -> &'static str {
        "values"
    }
}

/// Receives the columns of each row.
pub type Sink<'s> = &'s mut (dyn FnMut(Vec<String>) -> Answer<()> + Send);

/// Reads one database as of one moment.
#[async_trait]
pub trait Reader: Send {
    /// Runs a query of so many `columns` about one table.
    async fn each_row(&mut self, table: &Relation, query: &str, columns: usize, sink: Sink<'_>)
    -> Answer<()>;
}

/// A database that is being read.
pub struct Source {
    pub catalog: Catalog,
    pub reader: Box<dyn Reader>,
}

/// Writes to a restored backup. No trigger fires, and no foreign key is checked.
#[async_trait]
pub trait Writer: Send {
    /// How many rows a statement has written or selected; none if the server rejects its values.
    async fn run(&mut self, table: &Relation, statement: &str) -> Answer<Option<u64>>;

    /// Whether the table meets the constraints that were not checked when its rows were written, foreign keys apart.
    async fn is_sound(&mut self, _table: &Relation) -> Answer<bool> {
        Ok(true)
    }

    /// Takes back all that was written.
    async fn undo(&mut self) -> Answer<()>;

    async fn commit(&mut self) -> Answer<()>;
}
