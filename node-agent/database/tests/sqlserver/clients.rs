//! The scripted server for tests with clients beside the administrator: it checks their passwords, lists and ends their sessions, and
//! keeps one table for them. It also keeps the history of backups, and lets files be deleted. All else is the [`World`]'s.

use super::{
    server::{LogIn, Script},
    world::{Reply, World},
};
use sha2::{Digest as _, Sha512};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
};

const ADMIN: &str = "lockkeeper";

pub struct WithClients {
    world: Arc<Mutex<World>>,
    state: Mutex<State>,
}

#[derive(Default)]
pub struct State {
    /// Every batch.
    pub heard: BTreeSet<String>,
    /// A fault: disabled logins get in.
    pub ignores_disabling: bool,
    /// A fault: KILL ends every client's session.
    pub kills_all: bool,
    /// The administrator has other rights instead.
    pub no_sysadmin: bool,
    /// The databases in the fencing table; none while its own database does not exist.
    pub fencing: Option<BTreeSet<String>>,
    /// What `msdb` remembers: each backup's file, and its database.
    pub history: BTreeMap<String, String>,
    hashes: BTreeMap<String, String>,
    /// The sessions of clients.
    clients: BTreeSet<u32>,
    sessions: u32,
    /// The session that holds the self-tests' lock.
    turn: Option<u32>,
}

/// What stands in `sql` between these two.
fn between<'s>(sql: &'s str, before: &str, after: &str) -> Option<&'s str> {
    sql.split_once(before)?.1.split(after).next()
}

fn column<T: ToString>(values: impl IntoIterator<Item = T>) -> Option<Reply> {
    Some(Reply::Rows(values.into_iter().map(|value| vec![value.to_string()]).collect()))
}

/// As PWDCOMPARE: `0x0200`, the salt, and the SHA-512 of the password in UTF-16 and the salt.
fn is_password(password: &str, hash: &str) -> bool {
    let salt = u32::from_str_radix(&hash[6..14], 16).unwrap().to_be_bytes();
    let bytes: Vec<u8> = password.encode_utf16().flat_map(u16::to_le_bytes).chain(salt).collect();
    Sha512::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect::<String>() == hash[14..]
}

impl WithClients {
    pub fn new(world: Arc<Mutex<World>>) -> Self {
        Self { world, state: Mutex::default() }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

impl Script for WithClients {
    fn log_in(&self, asked: &LogIn) -> Result<u32, u32> {
        let (mut state, mut world) = (self.state(), self.world.lock().unwrap());
        let is_known = match state.hashes.get(&asked.user) {
            Some(hash) => is_password(&asked.password, hash),
            None => asked.user == ADMIN && asked.password == "lockkeeper-secret",
        };
        match world.logins.get(&asked.user) {
            Some(true) if is_known && !state.ignores_disabling => return Err(18470),
            Some(_) if is_known => {}
            Some(_) | None => return Err(18456),
        }
        if asked.database != "master" && !world.shelf.databases.contains_key(&asked.database) {
            return Err(4060);
        }
        state.sessions += 1;
        let id = 100 + state.sessions;
        if asked.user != ADMIN {
            state.clients.insert(id);
            world.connect(&id.to_string(), &asked.user, "lockkeeper", &[&asked.database]);
        }
        Ok(id)
    }

    fn answer(&self, session: u32, inside: &str, sql: &str) -> Reply {
        let (mut state, mut world) = (self.state(), self.world.lock().unwrap());
        state.heard.insert(sql.to_owned());
        if state.clients.contains(&session) && !world.sessions.iter().any(|row| row[0] == session.to_string())
        {
            return Reply::Gone;
        }
        if let Some(reply) = state.own_answer(&mut world, session, inside, sql) {
            return reply;
        }
        let reply = world.answer(inside, sql);
        state.note(&mut world, sql);
        reply
    }

    fn log_out(&self, session: u32) {
        let (mut state, mut world) = (self.state(), self.world.lock().unwrap());
        state.turn.take_if(|owner| *owner == session);
        world.sessions.retain(|row| row[0] != session.to_string());
    }
}

impl State {
    fn own_answer(&mut self, world: &mut World, session: u32, inside: &str, sql: &str) -> Option<Reply> {
        let done = Some(Reply::Rows(Vec::new()));
        let literal = between(sql, "N'", "'").unwrap_or_default();
        if let Some(version) = between(sql, "(1, '", "'").or(between(sql, "set version = '", "'")) {
            world.shelf.write(inside, version);
            return done;
        }
        match sql {
            "select version from self_test" => column([&world.shelf.databases[inside].content]),
            "select name from sys.databases" => {
                let fencing = self.fencing.as_ref().map(|_| "lockkeeper");
                column(world.shelf.databases.keys().map(String::as_str).chain(["master"]).chain(fencing))
            }
            "select name from sys.server_principals where type = 'S'" => column(world.logins.keys()),
            "select name from lockkeeper.dbo.target_1" => column(self.fencing.iter().flatten()),
            "drop database lockkeeper" => {
                self.fencing = None;
                let old = std::mem::replace(world, World::new());
                (world.logins, world.shelf, world.sessions, world.uses) =
                    (old.logins, old.shelf, old.sessions, old.uses);
                done
            }
            _ if sql.contains("from lockkeeper.sys.tables") => column(["target_1", "door_1"]),
            _ if sql.starts_with("delete from lockkeeper.dbo.target_1 where left(name") => {
                self.fencing.as_mut()?.retain(|name| !name.starts_with(literal));
                done
            }
            _ if sql.contains("sp_getapplock @Resource = N'lk_selftest'") => {
                column([u8::from(*self.turn.get_or_insert(session) == session)])
            }
            _ if sql.contains("is_srvrolemember") && self.no_sysadmin => column([0]),
            _ if sql.contains("select distinct b.database_name") => {
                let rows = self.history.iter().map(|(file, database)| vec![database.clone(), file.clone()]);
                Some(Reply::Rows(rows.collect()))
            }
            _ if sql.contains("xp_fileexist") => {
                column([u8::from(world.shelf.backups.contains_key(literal))])
            }
            _ if sql.contains("xp_delete_file") => {
                world.shelf.backups.remove(literal);
                done
            }
            _ if sql.contains("sp_delete_database_backuphistory") => {
                self.history.retain(|_, database| database != literal);
                done
            }
            _ => None,
        }
    }

    /// Keeps what the world does not, of a statement that it has answered.
    fn note(&mut self, world: &mut World, sql: &str) {
        if let (Some(login), Some(hash)) =
            (between(sql, "create login [", "]"), between(sql, "password = ", " "))
        {
            self.hashes.insert(login.to_owned(), hash.to_owned());
        }
        // The world knows the rights in one database only: that which is locked out.
        if let Some(login) = between(sql, "alter role [db_owner] add member [", "]")
            && between(sql, "exec [", "]").is_some_and(|database| !database.ends_with("_neighbour"))
        {
            world.accounts.push(login.to_owned());
        }
        if sql.contains("create database lockkeeper") {
            self.fencing.get_or_insert_default();
        }
        if let (Some(name), Some(listed)) =
            (between(sql, "target_1 (name, address) values (N'", "'"), &mut self.fencing)
        {
            listed.insert(name.to_owned());
        }
        if let Some(database) = between(sql, "backup database [", "]") {
            for file in world.shelf.backups.keys() {
                self.history.entry(file.clone()).or_insert_with(|| database.to_owned());
            }
        }
        if self.kills_all && sql.contains(") kill ") {
            world.sessions.clear();
        }
    }
}
