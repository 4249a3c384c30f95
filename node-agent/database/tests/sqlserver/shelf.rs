//! What the scripted server keeps besides logins: databases, and backups in files. What a database holds is one word.

use super::world::Reply;
use std::collections::{BTreeMap, BTreeSet};

/// Where the server puts a backup whose name has no directory.
const BACKUPS: &str = r"D:\backup\";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Database {
    pub content: String,
    pub owner: String,
    /// Whether it takes one session only.
    pub single: bool,
    /// Whether a restore goes on in it for which nobody waits.
    pub restoring: bool,
    /// Whether its broker is on. All copies of a database have the same one, which only one of them may have on.
    pub broker: bool,
    /// The database whose snapshot it is.
    pub source: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    /// What its medium is called.
    pub medium: String,
    /// What the database held.
    pub content: String,
}

/// Databases by name, backups by file.
#[derive(Debug, Default)]
pub struct Shelf {
    pub databases: BTreeMap<String, Database>,
    pub backups: BTreeMap<String, Backup>,
    /// Once, the connection ends after a statement with these words, or in the middle of it if that takes long.
    pub cut: Option<String>,
    /// Databases that the fencing table lists as ours.
    beside: BTreeSet<String>,
}

impl Shelf {
    /// With the application's database.
    pub fn new() -> Self {
        let appdb = Database {
            content: "before".into(),
            owner: "app_owner".into(),
            broker: true,
            ..Database::default()
        };
        Self { databases: [("appdb".to_owned(), appdb)].into(), ..Self::default() }
    }

    pub fn names(&self) -> String {
        self.databases.keys().map(String::as_str).collect::<Vec<_>>().join(",")
    }

    pub fn write(&mut self, database: &str, content: &str) {
        self.databases.get_mut(database).unwrap().content = content.into();
    }

    /// The answer to a batch, if it is about databases.
    pub fn answer(&mut self, inside: &str, sql: &str) -> Option<Reply> {
        if let Some(told) = self.tell(inside, sql) {
            return Some(told);
        }
        let mut changed = false;
        for statement in sql.split("; ") {
            match self.change(statement) {
                Some(0) => changed = true,
                Some(error) => return Some(Reply::Error(error)),
                None => {}
            }
            if self.cut.take_if(|words| statement.contains(words.as_str())).is_some() {
                return Some(Reply::Gone);
            }
        }
        changed.then(|| Reply::Rows(Vec::new()))
    }

    fn tell(&self, inside: &str, sql: &str) -> Option<Reply> {
        let known: [(&str, &[&[&str]]); 10] = [
            ("as bytes from sys.master_files", &[&["4096"]]),
            ("from sys.master_files where type = 0 and", &[&["appdb", r"D:\data\appdb.mdf"]]),
            (
                "select name, physical_name from sys.master_files",
                &[&["appdb", r"D:\data\appdb.mdf"], &["appdb_log", r"E:\log\appdb.ldf"]],
            ),
            ("dm_os_volume_stats", &[&["4096", "8192"]]),
            ("select convert(nvarchar(23), sysutcdatetime()", &[&["2026-11-20T22:00:00.000Z"]]),
            ("serverproperty('ProductVersion')", &[&["16.0.4135.4"]]),
            ("N'column '", &[&["object dbo.record USER_TABLE"]]),
            ("p.is_fixed_role = 0", &[&["app SQL_USER in db_datawriter"]]),
            ("select schema_name(schema_id), name from sys.tables", &[&["dbo", "record"]]),
            ("count_big(*)", &[&["500"]]),
        ];
        if let Some((_, answer)) = known.iter().find(|(words, _)| sql.contains(words)) {
            return rows(answer);
        }
        let content = |name: &str| self.databases[name].content.as_str();
        if sql.contains("checksum_agg(binary_checksum(*))") {
            return rows(&[&[content(inside)]]);
        }
        if let Some((_, name)) = sql.split_once("u.database_id = db_id(") {
            return rows(&[&[format!("index 1.1 {}", content(&text(name))).as_str()]]);
        }
        if let Some(name) = sql.strip_prefix("select case when db_id(") {
            return rows(&[&[if self.databases.contains_key(&text(name)) { "1" } else { "0" }]]);
        }
        if let Some((_, name)) = sql.split_once("where source_database_id = db_id(") {
            let online = |snapshot: &String| vec![snapshot.clone(), "0".to_owned()];
            return Some(Reply::Rows(self.snapshots(&text(name)).iter().map(online).collect()));
        }
        if let Some((_, name)) = sql.split_once("where state = 1 and name = ") {
            return rows(&[&[if self.databases[&text(name)].restoring { "1" } else { "0" }]]);
        }
        if sql.contains("is_db_chaining_on") {
            let (_, name) = sql.rsplit_once("name = ").unwrap();
            let database = &self.databases[&text(name)];
            return rows(&[&[
                database.owner.as_str(),
                "0",
                "0",
                if database.broker { "1" } else { "0" },
                "1",
            ]]);
        }
        if sql.contains("from msdb.dbo.backupset") {
            let (_, medium) = sql.split_once("m.name = ").unwrap();
            let (file, _) = self.backups.iter().find(|(_, backup)| backup.medium == text(medium))?;
            let number = "6f9619ff-8b86-d011-b42d-00c04fc964ff";
            return rows(&[&[file.as_str(), number, "4096", "36000000012300001", "1"]]);
        }
        if sql.starts_with("select beside from lockkeeper.dbo.beside_1") {
            return Some(Reply::Rows(self.beside.iter().map(|name| vec![name.clone()]).collect()));
        }
        if sql.starts_with("select name from sys.databases where left(name") {
            let failed = self.databases.keys().filter(|name| name.contains("__failed_"));
            return Some(Reply::Rows(failed.map(|name| vec![name.clone()]).collect()));
        }
        if sql.starts_with("restore labelonly") {
            return match self.medium(sql) {
                Err(error) => Some(Reply::Error(error)),
                Ok(backup) => rows(&[&[backup.medium.as_str()]]),
            };
        }
        None
    }

    /// Does what a statement says of databases. Answers an error's number, or 0.
    fn change(&mut self, statement: &str) -> Option<u32> {
        if let Some((_, name)) = statement.split_once("l.resource_database_id = db_id(") {
            if let Some(database) = self.databases.get_mut(&text(name)) {
                database.restoring = false;
            }
        } else if let Some(rest) = statement.strip_prefix("create database [") {
            let source = rest.split_once("as snapshot of [").map(|(_, source)| quoted(source));
            let was = source.as_ref().map(|source| self.databases[source].clone()).unwrap_or_default();
            self.databases.insert(quoted(rest), Database { source, broker: false, ..was });
        } else if let Some((live, snapshot)) = statement.split_once("] from database_snapshot = ") {
            let live = live.trim_start_matches("restore database [");
            // "The source database must have only one snapshot": error 3137.
            if self.snapshots(live) != [text(snapshot)] {
                return Some(3137);
            }
            let content = self.databases[&text(snapshot)].content.clone();
            let restoring = self.cut.as_ref().is_some_and(|words| statement.contains(words.as_str()));
            let database = self.databases.get_mut(live).unwrap();
            database.restoring = restoring;
            if !restoring {
                database.content = content;
            }
        } else if let Some(rest) = statement.strip_prefix("backup database [") {
            let is_template = quoted(rest) == "model";
            let content =
                if is_template { String::new() } else { self.databases[&quoted(rest)].content.clone() };
            // To nowhere, nothing is kept.
            let Some((_, medium)) = statement.split_once("medianame = ") else { return Some(0) };
            let (_, file) = statement.split_once("disk = ").unwrap();
            self.backups.insert(BACKUPS.to_owned() + &text(file), Backup { medium: text(medium), content });
        } else if let Some(rest) = statement.strip_prefix("restore database [") {
            if self.databases.contains_key(&quoted(rest)) {
                return Some(1801);
            }
            let content = match self.medium(statement) {
                Ok(backup) => backup.content.clone(),
                Err(error) => return Some(error),
            };
            let restoring = self.cut.as_ref().is_some_and(|words| statement.contains(words.as_str()));
            let restored = Database { content, owner: "lockkeeper".into(), restoring, ..Database::default() };
            self.databases.insert(quoted(rest), restored);
        } else if let Some((_, name)) = statement.split_once("drop database [") {
            if self.databases.get(&quoted(name)).is_some_and(|database| database.restoring) {
                return Some(3702);
            }
            if !self.snapshots(&quoted(name)).is_empty() {
                return Some(3709);
            }
            self.databases.remove(&quoted(name));
        } else if let Some(rest) = statement.strip_prefix("alter database [") {
            if self.databases[&quoted(rest)].restoring && !self.snapshots(&quoted(rest)).is_empty() {
                return Some(5052);
            }
            if rest.contains("enable_broker") && self.others(&quoted(rest)).any(|database| database.broker) {
                return Some(9772);
            }
            let mut database = self.databases.remove(&quoted(rest)).unwrap();
            let name = match rest.split_once("modify name = [") {
                Some((_, name)) => name,
                None => rest,
            };
            // It stays as it was set, whatever becomes of the session.
            database.single =
                (database.single || rest.contains("single_user")) && !rest.contains("multi_user");
            database.broker =
                (database.broker || rest.contains("enable_broker")) && !rest.contains("disable_broker");
            assert!(self.databases.insert(quoted(name), database).is_none(), "{statement}");
        } else if let Some(rest) = statement.strip_prefix("alter authorization on database::[") {
            let (_, owner) = rest.split_once("to [").unwrap();
            self.databases.get_mut(&quoted(rest)).unwrap().owner = quoted(owner);
        } else if let Some((_, values)) = statement.split_once("beside_1 (name, grp, beside) values (") {
            self.beside.insert(text(values.rsplit_once(", ").unwrap().1));
        } else {
            let row = statement.strip_prefix("delete from lockkeeper.dbo.beside_1")?;
            self.beside.remove(&text(row.rsplit_once("beside = ").unwrap().1));
        }
        Some(0)
    }

    fn snapshots(&self, source: &str) -> Vec<String> {
        let all = self.databases.iter().filter(|(_, database)| database.source.as_deref() == Some(source));
        all.map(|(name, _)| name.clone()).collect()
    }

    fn others(&self, name: &str) -> impl Iterator<Item = &Database> {
        self.databases.iter().filter(move |(other, _)| *other != name).map(|(_, database)| database)
    }

    /// The backup that a restore names by its file, if the medium is called so.
    fn medium(&self, statement: &str) -> Result<&Backup, u32> {
        let (_, file) = statement.split_once("disk = ").unwrap();
        let (_, medium) = statement.split_once("medianame = ").unwrap();
        let backup = self.backups.get(&text(file)).ok_or(3201_u32)?;
        if backup.medium == text(medium) { Ok(backup) } else { Err(3258) }
    }
}

fn rows(rows: &[&[&str]]) -> Option<Reply> {
    let row = |row: &&[&str]| -> Vec<String> { row.iter().map(|text| (*text).to_owned()).collect() };
    Some(Reply::Rows(rows.iter().map(row).collect()))
}

/// The literal that a text begins with.
fn text(sql: &str) -> String {
    sql.strip_prefix("N'").unwrap().split('\'').next().unwrap().to_owned()
}

/// A name up to its closing bracket.
fn quoted(sql: &str) -> String {
    sql.split(']').next().unwrap().to_owned()
}
