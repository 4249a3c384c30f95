//! Backups as the server makes them: one file in its own directory of backups, which no agent can read. What the agent keeps is
//! the server's receipt, and the name of the medium, by which a restore refuses every other file.

use super::{
    session::SqlServerSession,
    sql::{literal, name},
};
use crate::{Answer, DatabaseCode, Refusal};
use std::collections::BTreeMap;

/// What the server wrote down of a backup: where it is, its number, its size, and where the log stood.
const RECEIPT: &str = "
    select top 1 f.physical_device_name, convert(nvarchar(40), b.backup_set_uuid), convert(nvarchar(20), b.backup_size),
           convert(nvarchar(40), b.last_lsn), convert(nvarchar(1), b.has_backup_checksums)
    from msdb.dbo.backupset b join msdb.dbo.backupmediafamily f on f.media_set_id = b.media_set_id
        join msdb.dbo.backupmediaset m on m.media_set_id = b.media_set_id
    where m.name = {medium} order by b.backup_finish_date desc";

/// The files of a database. A backup lists them too, but with a column whose code page nobody here can read on some servers.
const PARTS: &str = "
    select name, physical_name from sys.master_files where database_id = db_id({literal}) order by file_id";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Medium {
    /// The file, as the server names it.
    pub file: String,
    /// What the medium is called; no other is called so.
    pub name: String,
    /// What is in it.
    pub parts: Vec<DatabaseFile>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseFile {
    /// What the database calls it.
    pub logical: String,
    /// Where it was.
    pub physical: String,
}

impl Medium {
    /// From what a set says it is made of.
    pub fn of(made: &BTreeMap<String, String>) -> Answer<Self> {
        let part = |at: usize| {
            let [logical, physical] = part_keys(at).map(|key| made.get(&key).cloned());
            Some(DatabaseFile { logical: logical?, physical: physical? })
        };
        match (made.get("file"), made.get("medium")) {
            (Some(file), Some(name)) => {
                Ok(Self { file: file.clone(), name: name.clone(), parts: (0..).map_while(part).collect() })
            }
            _ => Err(DatabaseCode::BackupDamaged.refuse("the manifest does not name the backup file")),
        }
    }

    /// What a set says it is made of.
    pub fn made(&self) -> BTreeMap<String, String> {
        let mut made = BTreeMap::from([
            ("file".to_owned(), self.file.clone()),
            ("medium".to_owned(), self.name.clone()),
        ]);
        for (at, part) in self.parts.iter().enumerate() {
            made.extend(part_keys(at).into_iter().zip([part.logical.clone(), part.physical.clone()]));
        }
        made
    }

    /// Takes a backup into a new file, and asks the server for its receipt. The log's chain of backups is not touched.
    pub async fn take(session: &SqlServerSession, database: &str, medium: &str) -> Answer<(Self, String)> {
        let parts = session.texts::<2>(&PARTS.replace("{literal}", &literal(database))).await?;
        let parts = parts.into_iter().map(|[logical, physical]| DatabaseFile { logical, physical }).collect();
        session.run(&backup(database, medium)).await?;
        let receipt = session.texts::<5>(&RECEIPT.replace("{medium}", &literal(medium))).await?;
        let Some([file, uuid, bytes, lsn, sums]) = receipt.into_iter().next() else {
            return Err(DatabaseCode::BackupDamaged.refuse("the server kept no record of the backup in msdb"));
        };
        if sums != "1" {
            return Err(DatabaseCode::BackupDamaged.refuse(format!("{file} was taken without checksums")));
        }
        let text =
            format!("file {file}\nmedium {medium}\nbackup set {uuid}\nbytes {bytes}\nlast lsn {lsn}\n");
        Ok((Self { file, name: medium.to_owned(), parts }, text))
    }

    /// Refuses a file that is gone or of another backup, before anything is made.
    pub async fn there(&self, session: &SqlServerSession) -> Answer<()> {
        let look = format!(
            "restore labelonly from disk = {} with medianame = {}",
            literal(&self.file),
            literal(&self.name)
        );
        let said = session.run(&look).await;
        said.map_err(|no| unreadable(no, &[DatabaseCode::Statement, DatabaseCode::BackupPlace]))
    }

    /// What is in the backup. Sets of release 0.1.0 do not say it.
    pub async fn parts(&self, session: &SqlServerSession) -> Answer<Vec<DatabaseFile>> {
        if !self.parts.is_empty() {
            return Ok(self.parts.clone());
        }
        let list = format!("restore filelistonly from disk = {}", literal(&self.file));
        let rows = session.rows(&list).await;
        let rows = rows.map_err(|no| unreadable(no, &[DatabaseCode::Statement]))?;
        let mut parts = Vec::new();
        for row in rows {
            let mut columns = row.into_iter().flatten();
            match (columns.next(), columns.next()) {
                (Some(logical), Some(physical)) => parts.push(DatabaseFile { logical, physical }),
                _ => return Err(DatabaseCode::QueryShape.refuse(format!("{} lists no files", self.file))),
            }
        }
        Ok(parts)
    }

    /// Makes the database `to`, which must not be there, from the backup; each file gets a name of its own.
    pub async fn restore(&self, session: &SqlServerSession, to: &str, parts: &[DatabaseFile]) -> Answer<()> {
        let made = session.run(&restore(self, to, parts)).await;
        made.map_err(|no| unreadable(no, &[DatabaseCode::Statement]))
    }
}

/// Where a set keeps the two names of one of its files.
fn part_keys(at: usize) -> [String; 2] {
    ["logical", "physical"].map(|kind| format!("{kind}.{at}"))
}

/// What the server says against a backup, or what came out of it, is about the set and not about a query of the site's.
pub fn unreadable(refusal: Refusal, said: &[DatabaseCode]) -> Refusal {
    if said.contains(&refusal.code) { DatabaseCode::BackupDamaged.refuse(refusal.text) } else { refusal }
}

fn backup(database: &str, medium: &str) -> String {
    // A name without a directory is one in the server's own directory of backups.
    let file = format!("{}.bak", medium.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_"));
    format!(
        "backup database {} to disk = {} with copy_only, checksum, format, init, medianame = {}",
        name(database),
        literal(&file),
        literal(medium)
    )
}

fn restore(medium: &Medium, to: &str, parts: &[DatabaseFile]) -> String {
    let moves: Vec<String> = parts
        .iter()
        .enumerate()
        .map(|(at, part)| {
            format!("move {} to {}", literal(&part.logical), literal(&beside(&part.physical, to, at)))
        })
        .collect();
    format!(
        "restore database {} from disk = {} with medianame = {}, checksum, recovery, {}",
        name(to),
        literal(&medium.file),
        literal(&medium.name),
        moves.join(", ")
    )
}

/// A file beside another one, of the same ending.
pub(super) fn beside(physical: &str, to: &str, at: usize) -> String {
    let (directory, file) = match physical.rfind(['/', '\\']) {
        Some(end) => physical.split_at(end + 1),
        None => ("", physical),
    };
    let ending = file.rsplit_once('.').map_or(String::new(), |(_, ending)| format!(".{ending}"));
    format!("{directory}{to}_{at}{ending}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_gets_a_place_of_its_own() {
        let part = |logical: &str, physical: &str| DatabaseFile {
            logical: logical.into(),
            physical: physical.into(),
        };
        let parts = vec![part("app", r"D:\data\app.mdf"), part("app_log", "/var/opt/app.v1/log")];
        let medium = Medium { file: r"D:\backup\lk.bak".into(), name: "lk 7".into(), parts };
        assert_eq!(Medium::of(&medium.made()).unwrap(), medium);
        assert_eq!(
            restore(&medium, "beside", &medium.parts),
            r"restore database [beside] from disk = N'D:\backup\lk.bak' with medianame = N'lk 7', checksum, recovery, move N'app' to N'D:\data\beside_0.mdf', move N'app_log' to N'/var/opt/app.v1/beside_1'"
        );
    }

    #[test]
    fn a_backup_stays_out_of_the_logs_chain() {
        assert_eq!(
            backup("app", "lk main 1-4"),
            "backup database [app] to disk = N'lk_main_1-4.bak' with copy_only, checksum, format, init, \
             medianame = N'lk main 1-4'"
        );
    }
}
