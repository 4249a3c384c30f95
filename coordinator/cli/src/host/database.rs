//! Lockkeeper's login and access rules on the database server of this host.

use super::record::{SetupRecord, about};
use lockkeeper_adapters::survey::sql::Administrator;
use lockkeeper_core::spec::TEMPORARY_GROUP;
use lockkeeper_discover::CREATE_TEMPORARY_GROUP;
use lockkeeper_platform::fs as platform;
use lockkeeper_setup::{DatabaseSeen, Family, removal::RecordEntry};
use std::{fs, io::Write as _};

const RELOAD: &str = "select pg_reload_conf()";
const WRONG_RULES: &str =
    "select 'line ' || line_number || ': ' || coalesce(error, 'invalid') from pg_hba_file_rules
    where error is not null or type is null";
/// The databases in which the login owns something or has a privilege, as JSON. Only a superuser's objects gain nothing by
/// another owner.
const DEPENDENT: &str = "select distinct to_json(coalesce(datname, current_database()))::text
    from pg_shdepend join pg_roles r on r.oid = refobjid left join pg_database d on d.oid = dbid
    where refclassid = 'pg_authid'::regclass and rolname = 'lockkeeper' and rolsuper";

/// The statements that drop each login called `lockkeeper`.
async fn logins(server: &Administrator) -> Result<Vec<String>, String> {
    let question = match server.family {
        Family::Postgres => "select 'drop role lockkeeper;' from pg_roles where rolname = 'lockkeeper'",
        Family::Mysql => {
            "select concat('drop user lockkeeper@', quote(host), ';') from mysql.user where user = 'lockkeeper'"
        }
    };
    server.run("", question).await
}

/// `pg_hba.conf`, which need not be UTF-8.
struct Rules {
    path: String,
    bytes: Vec<u8>,
}

impl Rules {
    async fn read(server: &Administrator) -> Result<Self, String> {
        let path = server.run("", "show hba_file").await?.concat();
        Ok(Self { bytes: fs::read(&path).map_err(about(&path))?, path })
    }

    fn lines(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.bytes.split_inclusive(|byte| *byte == b'\n')
    }

    fn has(&self, rule: &str) -> bool {
        self.lines().any(|line| is_rule(line, rule))
    }

    /// In place, so that it keeps its owner, its label and any link to it. It is never empty meanwhile.
    fn write(&self, bytes: &[u8]) -> Result<(), String> {
        let written = fs::File::options().write(true).open(&self.path).and_then(|mut file| {
            file.write_all(bytes)?;
            file.set_len(bytes.len() as u64)?;
            platform::sync_all(&file)
        });
        written.map_err(about(&self.path))
    }
}

fn is_rule(line: &[u8], rule: &str) -> bool {
    line.strip_suffix(b"\n").unwrap_or(line) == rule.as_bytes()
}

fn names_temporary_group(rules: &[u8]) -> bool {
    String::from_utf8_lossy(rules).contains(TEMPORARY_GROUP)
}

/// Whether the login exists, and which of the `wanted` rules do.
pub async fn look(server: &Administrator, wanted: &[String]) -> Result<DatabaseSeen, String> {
    let mut seen = DatabaseSeen { login: !logins(server).await?.is_empty(), ..DatabaseSeen::default() };
    if !wanted.is_empty() {
        let file = Rules::read(server).await?;
        seen.rules.extend(wanted.iter().filter(|rule| file.has(rule)).cloned());
    }
    Ok(seen)
}

/// Adds the lines that the file lacks. If the server then finds an error in it, they are taken out again.
pub async fn add_rules(
    server: &Administrator,
    record: &SetupRecord,
    wanted: &[String],
) -> Result<(), String> {
    let (file, mut entries) = (Rules::read(server).await?, Vec::new());
    let mut bytes = file.bytes.clone();
    if bytes.last().is_some_and(|last| *last != b'\n') {
        bytes.push(b'\n');
        entries.push(RecordEntry::LineEnd(server.port));
    }
    for rule in wanted.iter().filter(|rule| !file.has(rule)) {
        bytes.extend(format!("{rule}\n").bytes());
        entries.push(RecordEntry::Rule(server.port, rule.clone()));
    }
    let checked = async {
        file.write(&bytes)?;
        let wrong = server.run("", WRONG_RULES).await?;
        if wrong.is_empty() {
            entries.iter().try_for_each(|entry| record.add(entry))
        } else {
            Err(wrong.join("\n"))
        }
    };
    if let Err(why) = checked.await {
        file.write(&file.bytes)?;
        return Err(format!("{why}\n{} was not changed", file.path));
    }
    if names_temporary_group(&bytes) {
        server.run("", CREATE_TEMPORARY_GROUP).await?;
    }
    server.run("", RELOAD).await.map(drop)
}

pub async fn remove_rule(server: &Administrator, record: &SetupRecord, rule: &str) -> Result<(), String> {
    let (file, entries) = (Rules::read(server).await?, record.entries()?);
    let mut bytes = Vec::from_iter(file.lines().filter(|line| !is_rule(line, rule)).flatten().copied());
    let own =
        entries.iter().filter(|entry| matches!(entry, RecordEntry::Rule(port, _) if *port == server.port));
    let is_last = own.count() == 1 && file.lines().next_back().is_some_and(|line| is_rule(line, rule));
    if is_last && entries.contains(&RecordEntry::LineEnd(server.port)) {
        bytes.pop();
    }
    file.write(&bytes)?;
    if names_temporary_group(rule.as_bytes()) && !names_temporary_group(&bytes) {
        server.run("", &format!("drop role if exists {TEMPORARY_GROUP}")).await?;
    }
    server.run("", RELOAD).await?;
    record.forget(|entry| *entry == RecordEntry::Rule(server.port, rule.to_owned()))
}

/// Clients repeat a statement that has failed, and servers parts of it.
fn without_secrets(text: &str) -> String {
    let pieces = text
        .split('\'')
        .enumerate()
        .map(|(nth, piece)| if nth > 0 && piece.len() >= 24 { "(hidden)" } else { piece });
    Vec::from_iter(pieces).join("'")
}

fn login_entry(server: &Administrator) -> RecordEntry {
    match server.service.as_str() {
        "" => RecordEntry::Login(server.family, server.port),
        service => RecordEntry::ServiceLogin(server.family, service.to_owned()),
    }
}

pub async fn create_login(server: &Administrator, record: &SetupRecord, sql: &str) -> Result<(), String> {
    // The statements might change the password of a login that somebody has created meanwhile.
    if !logins(server).await?.is_empty() {
        return Ok(());
    }
    if let Err(why) = server.run("", sql).await {
        // Without its grants it would pass for complete in the next run.
        server.run("", &logins(server).await?.concat()).await?;
        return Err(without_secrets(&why));
    }
    record.add(&login_entry(server))
}

pub async fn remove_login(server: &Administrator, record: &SetupRecord) -> Result<(), String> {
    if server.family == Family::Postgres {
        // It owns the copies that stay, and extensions that a rollback has restored.
        for name in server.run("", DEPENDENT).await? {
            let name: String = serde_json::from_slice(name.as_bytes()).map_err(|error| error.to_string())?;
            server
                .run(&name, "reassign owned by lockkeeper to current_user; drop owned by lockkeeper")
                .await?;
        }
    }
    let dropped = server.run("", &logins(server).await?.concat()).await;
    dropped
        .map_err(|why| format!("{why}\nto leave the login and finish the removal, add --keep-database"))?;
    record.forget(|entry| *entry == login_entry(server))
}
