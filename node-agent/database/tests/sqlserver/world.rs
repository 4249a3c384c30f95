//! What the scripted server knows: its logins, sessions, databases, and the rows of the fencing table. It
//! answers a statement by words in it.

use super::shelf::Shelf;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, PoisonError},
};

/// Every batch that any server of these tests was sent.
static HEARD: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// What was heard until now.
pub fn heard() -> Vec<String> {
    HEARD.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
}

pub enum Reply {
    /// Rows of texts.
    Rows(Vec<Vec<String>>),
    Error(u32),
    /// None: the connection ends.
    Gone,
}

type Row = BTreeMap<String, String>;

#[derive(Default)]
pub struct World {
    /// Logins, and whether they are switched off.
    pub logins: BTreeMap<String, bool>,
    /// Sessions, as the adapter asks for them.
    pub sessions: Vec<Vec<String>>,
    /// Session ids with the databases that they are in or have locks in. All others are in `master`.
    pub uses: Vec<(String, String)>,
    /// Ids of the sessions that run BACKUP.
    pub backing_up: Vec<String>,
    /// Logins with a user in the database `payroll`.
    pub payroll_users: Vec<String>,
    /// Whether `guest` may connect to the application's database.
    pub guest: bool,
    /// Machine, instance name and port, as the server tells them.
    pub address: String,
    /// What writes without a session, and as whom.
    pub by_itself: Vec<Vec<String>>,
    /// Everything that was asked.
    pub asked: Vec<String>,
    /// Log-ins, as far as they are text.
    pub entered: Vec<String>,
    /// Statements that hold such words end with such an error.
    pub errors: Vec<(String, u32)>,
    /// Logins that may do everything, beside the administrator.
    pub sysadmins: Vec<String>,
    /// Those of its logins that are groups.
    pub groups: BTreeSet<String>,
    /// Accounts of Windows that may write.
    pub accounts: Vec<String>,
    /// Schemas that the upgrade's tool made, each with the rights that others have in it.
    pub schemas: BTreeMap<String, Vec<String>>,
    pub shelf: Shelf,
    /// Its replication, jobs and availability group.
    pub topology: Option<super::topology::Seat>,
    /// Whether a session that asks for its own number is listed from then on.
    pub shows_own_session: bool,
    fencing_table: BTreeMap<String, Vec<Row>>,
    made: bool,
}

impl World {
    /// With `app`, who may write, `reporting`, who may read, and the administrator.
    pub fn new() -> Self {
        let logins = ["app", "lockkeeper", "reporting"].map(|name| (name.to_owned(), false));
        Self { logins: logins.into(), shelf: Shelf::new(), address: "DB1:1433".into(), ..Self::default() }
    }

    /// Adds a session that uses these user databases.
    pub fn connect(&mut self, id: &str, login: &str, program: &str, databases: &[&str]) {
        self.sessions.push(
            [id, login, "10.0.0.9", program, "2026-11-20T22:00:00", "running"].map(String::from).into(),
        );
        self.uses.extend(databases.iter().map(|database| (id.to_owned(), (*database).to_owned())));
    }

    pub fn session_ids(&self) -> String {
        self.sessions.iter().map(|row| row[0].as_str()).collect::<Vec<_>>().join(",")
    }

    pub fn log_in(&mut self, login: &str) {
        self.entered.push(login.to_owned());
    }

    /// Answers a batch of a session that is `inside` a database.
    pub fn answer(&mut self, inside: &str, sql: &str) -> Reply {
        self.asked.push(sql.to_owned());
        HEARD.lock().unwrap_or_else(PoisonError::into_inner).insert(sql.to_owned());
        if let Some((_, code)) = self.errors.iter().find(|(words, _)| sql.contains(words)) {
            return Reply::Error(*code);
        }
        if let Some((name, topology)) = &self.topology
            && let Some(reply) = topology.lock().unwrap().answer(name, &mut self.shelf, sql)
        {
            return reply;
        }
        if self.shows_own_session && sql == "select convert(nvarchar(10), @@spid)" {
            // Several agents ask at once.
            let id = (100 + self.asked.len()).to_string();
            self.connect(&id, "lockkeeper", "lockkeeper", &[]);
            return Reply::Rows(vec![vec![id]]);
        }
        if let Some(reply) = self.shelf.answer(inside, sql) {
            return reply;
        }
        self.made |= sql.contains("create table lockkeeper.dbo.audit_1");
        self.keep(sql);
        if let Some((_, rest)) = sql.split_once("alter authorization on schema::[") {
            self.schemas.remove(rest.split(']').next().unwrap());
        }
        if let Some((_, id)) = sql.split_once(") kill ") {
            self.sessions.retain(|row| row[0] != id);
        }
        if let Some((_, change)) = sql.split_once("alter server role sysadmin ") {
            let login = change.split(['[', ']']).nth(1).unwrap();
            self.sysadmins.retain(|member| member != login);
            self.sysadmins.extend(change.starts_with("add").then(|| login.to_owned()));
        }
        if self.change_login(sql) {
            return Reply::Rows(Vec::new());
        }
        Reply::Rows(self.rows(sql))
    }

    fn rows(&self, sql: &str) -> Vec<Vec<String>> {
        let rows = |rows: &[&[&str]]| -> Vec<Vec<String>> {
            rows.iter().map(|row| row.iter().map(|text| (*text).to_owned()).collect()).collect()
        };
        let known: [(&str, &[&[&str]]); 14] = [
            ("N'catalog:'", &[&["catalog:0123456789ab"]]),
            ("-- of the site's", &[&["23"]]),
            ("select convert(nvarchar(10), @@spid)", &[&["57"]]),
            ("is_auto_close_on", &[&["0"]]),
            ("serverproperty('MachineName')", &[&[self.address.as_str()]]),
            ("is_srvrolemember", &[&["1"]]),
            ("select other.name", &[&["payroll"]]),
            ("sqlserver_start_time", &[&["since 2026-12-01T04:00:00"]]),
            ("state_desc", &[&["", ""]]),
            ("type = 'FX'", &[&["0"]]),
            ("sp_getapplock", &[&["0"]]),
            ("select convert(nvarchar(32), applock_mode", &[&["Exclusive"]]),
            // A role of the server that may do everything, two users, and a role of the database that writes.
            (
                "v.writes, v.opens",
                &[
                    &["s3", "1", "1", "1"],
                    &["d5", "1", "0", "0"],
                    &["d6", "1", "0", "0"],
                    &["d9", "0", "1", "0"],
                ],
            ),
            (
                "sys.server_role_members",
                &[&["lockkeeper", "s3"], &["app", "d5"], &["reporting", "d6"], &["d5", "d9"]],
            ),
        ];
        if let Some((words, answer)) = known.iter().find(|(words, _)| sql.contains(words)) {
            let mut answer = rows(answer);
            if *words == "sys.server_role_members" {
                answer.extend(self.sysadmins.iter().map(|login| vec![login.clone(), "s3".to_owned()]));
                let writers = self.groups.iter().chain(&self.accounts);
                answer.extend(writers.map(|login| vec![login.clone(), "d5".to_owned()]));
            }
            return answer;
        }
        let column = |texts: Vec<String>| texts.into_iter().map(|text| vec![text]).collect();
        if sql.contains("select request_session_id, resource_database_id") {
            let which = |database: &str| {
                if sql.contains(&format!("db_id(N'{database}')")) { "this" } else { "other" }
            };
            let used = self.uses.iter().map(|(id, database)| (id, which(database)));
            let all = used.chain(self.backing_up.iter().map(|id| (id, "backup")));
            return all.map(|(id, what)| vec![id.clone(), what.to_owned()]).collect();
        }
        if sql.contains("[payroll].sys.database_principals") {
            return column(self.payroll_users.clone());
        }
        if self.guest && sql.contains("select N'guest'") {
            return rows(&[&["guest"]]);
        }
        if sql.trim_start().starts_with("select name from [appdb].sys.schemas") {
            return column(self.schemas.keys().cloned().collect());
        }
        if let Some((_, schema)) = sql.split_once("where s.name = N'") {
            return column(self.schemas[schema.split('\'').next().unwrap()].clone());
        }
        let flag = |is: bool| u8::from(is).to_string();
        if sql.starts_with("select case when object_id(N'lockkeeper.dbo.audit_1'") {
            return vec![vec![flag(self.made)]];
        }
        if sql.contains("p.is_disabled = 1") {
            let login = |(name, off): (&String, &bool)| vec![name.clone(), name.clone(), flag(*off)];
            return self.logins.iter().map(login).collect();
        }
        if sql.contains("convert(nvarchar(1), is_disabled)") {
            let name = sql.split("name = N'").nth(1).unwrap().trim_end_matches('\'');
            return self.logins.get(name).map(|off| vec![flag(*off)]).into_iter().collect();
        }
        if sql.contains("s.original_login_name") {
            return self.sessions.clone();
        }
        if sql.contains("sysmergesubscriptions") {
            return self.by_itself.clone();
        }
        self.fencing_rows(sql)
    }

    /// Rows of one of the fencing tables, with the columns that the adapter asks for.
    fn fencing_rows(&self, sql: &str) -> Vec<Vec<String>> {
        if sql.starts_with("select detail from lockkeeper.dbo.audit_1") {
            let rollout = sql.split("rollout = ").nth(1).unwrap().split(' ').next().unwrap();
            let rows = self.fencing_table.get("audit_1").into_iter().flatten();
            let newest = rows.rev().find(|row| row["rollout"] == rollout && sql.contains(&row["name"]));
            return newest.map(|row| vec![row["detail"].clone()]).into_iter().collect();
        }
        let tables: [(&str, &[&str]); 4] = [
            ("target_1", &["address"]),
            ("upgrade_grant_1", &["grp", "generation", "idx", "rollout", "member", "state"]),
            ("door_1", &["grp", "generation", "idx", "state", "captured"]),
            ("mark_1", &["grp", "generation", "idx", "nonce"]),
        ];
        let asked = |table: &str| sql.contains(&format!("from lockkeeper.dbo.{table} where name = "));
        let Some((table, columns)) = tables.iter().find(|(table, _)| asked(table)) else { return Vec::new() };
        let rows = self.fencing_table.get(*table).into_iter().flatten();
        rows.map(|row| columns.iter().map(|column| row[*column].clone()).collect()).collect()
    }

    /// Keeps a row that is written; one of the same key goes.
    fn keep(&mut self, sql: &str) {
        if let Some((insert, detail)) = sql.split_once(", N'write-record', N'") {
            let values: Vec<&str> = insert.split_once("values (").unwrap().1.split(", ").collect();
            let detail = detail.strip_suffix("')").unwrap().replace("''", "'");
            let row = [("name", values[0]), ("rollout", values[4]), ("detail", &detail)];
            self.fencing_table
                .entry("audit_1".into())
                .or_default()
                .push(row.map(|(key, value)| (key.into(), value.into())).into());
        }
        let Some((_, insert)) = sql.split_once("if @@rowcount = 0 insert into lockkeeper.dbo.") else {
            return;
        };
        let (table, rest) = insert.split_once(" (").unwrap();
        let (columns, values) = rest.split_once(") values (").unwrap();
        let plain = |value: &str| value.trim_start_matches("N'").trim_end_matches('\'').to_owned();
        let values = values.strip_suffix(')').unwrap().split(", ").map(plain);
        let row: Row = columns.split(", ").map(str::to_owned).zip(values).collect();
        let key: &[&str] =
            if table == "upgrade_grant_1" { &["grp", "generation", "idx"] } else { &["name", "grp"] };
        let rows = self.fencing_table.entry(table.to_owned()).or_default();
        rows.retain(|old| key.iter().any(|column| old.get(*column) != row.get(*column)));
        rows.push(row);
    }

    /// Does what a statement says of logins. Answers whether it says anything.
    fn change_login(&mut self, sql: &str) -> bool {
        let mut changed = false;
        for (words, off) in [("revoke connect sql from [", true), ("grant connect sql to [", false)] {
            // Whether it is a group, the statement asks the server.
            let group = sql.split_once(words).map(|(_, rest)| rest.split(']').next().unwrap().to_owned());
            if let Some(group) = group.filter(|name| self.groups.contains(name)) {
                self.logins.insert(group, off);
                return true;
            }
        }
        for words in ["create login [", "alter login [", "drop login ["] {
            for part in sql.split(words).skip(1) {
                let (name, rest) = part.split_once(']').unwrap();
                changed = true;
                if words.starts_with("drop") {
                    self.logins.remove(name);
                } else if rest.starts_with(" disable") {
                    self.logins.insert(name.to_owned(), true);
                } else if words.starts_with("create") || rest.starts_with(" enable") {
                    self.logins.insert(name.to_owned(), false);
                }
            }
        }
        changed
    }
}
