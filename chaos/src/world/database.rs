//! The shared database: schema, lockout, fencing table, sessions, backups. Its only protection is what is asked of
//! it.

use super::{Fact, LaterWrites, World};
use lockkeeper_core::{
    ids::{MemberName, Token},
    rollout::Mark,
};
use std::collections::{BTreeMap, BTreeSet};

/// How long the engine keeps the session of a machine that vanished.
pub const GHOST_MS: u64 = 1_500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId(pub u64);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Login {
    /// The application's login on a member.
    App(MemberName),
    /// The temporary login of a migration attempt.
    Grant {
        migrating_node: MemberName,
        token: Token,
        /// What the migrating node's secret is checked against.
        verifier: String,
    },
    UnknownClient,
}

/// Who has a session, for the books.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Principal {
    App(MemberName),
    Migration(MemberName, Token),
    UnknownClient,
}

impl Login {
    pub fn principal(&self) -> Principal {
        match self {
            Login::App(member) => Principal::App(member.clone()),
            Login::Grant { migrating_node, token, .. } => {
                Principal::Migration(migrating_node.clone(), *token)
            }
            Login::UnknownClient => Principal::UnknownClient,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Session {
    pub login: Login,
    /// Its machine vanished; the engine notices then.
    pub ends: Option<u64>,
}

/// Where a migration attempt stands in the fencing table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FencingState {
    /// The migrating node may come in.
    Open,
    /// The migrating node is out.
    Closed,
}

/// What a backup set is made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Tables and rows.
    Dump,
    /// What a dump leaves out: owner, privileges, settings.
    Settings,
}

impl Part {
    pub const ALL: [Part; 2] = [Part::Dump, Part::Settings];
}

/// The backup of an earlier rollout; it lies beside the others.
pub const EARLIER: &str = "lk-main-earlier";

#[derive(Debug)]
pub struct Database {
    pub schema: u32,
    /// Statements that migrations have executed.
    pub statements: u64,
    /// Whether a migration went on without some of its earlier statements. The schema's version does not show that.
    pub incomplete: bool,
    /// The token of the last lockout, restore or unlock.
    pub lockout: Option<Token>,
    /// Whether another site gets its rows: `on` or `off`.
    pub replication: String,
    /// Whether ordinary logins may come in.
    pub open: bool,
    /// The temporary login that may come in.
    pub admitted: Option<(MemberName, Token, String)>,
    /// The same, left to a first start when its migration attempt was closed.
    pub kept: Option<(MemberName, Token, String)>,
    /// The fencing table's row.
    pub fencing_table: Option<(Token, FencingState)>,
    /// The migration attempt that was closed last; it never opens again.
    pub closed: Option<Token>,
    /// The last effect of the group, as whoever did it called it.
    pub mark: Option<Mark>,
    pub sessions: BTreeMap<SessionId, Session>,
    /// Rows the application has written.
    pub rows: u64,
    /// Those of them that a login wrote which the lockout admits.
    pub written_while_locked: u64,
    /// Those of them in a table that the old schema lacks.
    pub new_table_rows: u64,
    /// Backup sets with the rows they hold.
    pub sets: BTreeMap<String, u64>,
    /// By set under which token it was written last.
    pub taken: BTreeMap<String, Token>,
    /// Those that were restored and compared.
    pub proven: BTreeSet<String>,
    /// The host that took the last one.
    pub keeper: Option<MemberName>,
    /// Its record of the migration: the attempt, and the rows after it.
    pub record: Option<(Option<Token>, u64)>,
    /// What the last restore reports to have kept and lost.
    pub carried: String,
    /// The token of the restore that put a set in its place.
    pub restored: Option<Token>,
    /// Rows at the last unlock.
    pub opened: Option<u64>,
    next_session: u64,
    next_row: u64,
}

impl Database {
    /// With the old schema, and unlocked.
    pub fn new() -> Self {
        Self {
            schema: super::OLD.1,
            statements: 0,
            incomplete: false,
            lockout: None,
            replication: "on".into(),
            open: true,
            admitted: None,
            kept: None,
            fencing_table: None,
            closed: None,
            mark: None,
            sessions: BTreeMap::new(),
            rows: 1_000,
            written_while_locked: 0,
            new_table_rows: 0,
            sets: BTreeMap::new(),
            taken: BTreeMap::from([(EARLIER.to_owned(), Token::default())]),
            proven: BTreeSet::new(),
            keeper: None,
            record: None,
            carried: String::new(),
            restored: None,
            opened: None,
            next_session: 0,
            next_row: 0,
        }
    }

    /// Opens a session without asking.
    pub(super) fn connect(&mut self, login: Login) -> SessionId {
        self.next_session += 1;
        let id = SessionId(self.next_session);
        self.sessions.insert(id, Session { login, ends: None });
        id
    }

    /// Whether somebody with this login is let in now.
    pub fn lets_in(&self, login: &Login) -> bool {
        match login {
            Login::App(_) | Login::UnknownClient => self.open,
            Login::Grant { migrating_node, token, verifier } => self
                .admitted
                .iter()
                .chain(&self.kept)
                .any(|(h, t, v)| h == migrating_node && t == token && v == verifier),
        }
    }

    /// Sessions of principals that can write.
    pub fn writers(&self) -> impl Iterator<Item = &Login> {
        self.sessions.values().map(|session| &session.login)
    }
}

impl Default for Database {
    fn default() -> Self {
        Self::new()
    }
}

impl World {
    /// Logs in, unless the lockout prevents it.
    pub fn log_in(&mut self, site: &MemberName, login: Login) -> Option<SessionId> {
        if self.unplugged.contains(site) || !self.database.lets_in(&login) {
            return None;
        }
        let who = login.principal();
        let id = self.database.connect(login);
        self.note(Some(site), None, Fact::Connected { who });
        Some(id)
    }

    pub fn log_out(&mut self, id: SessionId) {
        if let Some(session) = self.database.sessions.remove(&id) {
            self.note(None, None, Fact::Disconnected { who: session.login.principal() });
        }
    }

    pub fn kick(&mut self, which: impl Fn(&Login) -> bool) {
        let out: Vec<_> =
            self.database.sessions.iter().filter(|(_, s)| which(&s.login)).map(|(id, _)| *id).collect();
        for id in out {
            self.log_out(id);
        }
    }

    /// A backup set that is not verified yet loses its end, or somebody writes after it was taken.
    pub fn spoil_backup(&mut self, written: bool) {
        let Database { sets, proven, rows, .. } = &mut self.database;
        let open = sets.iter_mut().filter(|(set, _)| !proven.contains(*set)).map(|(_, held)| held);
        for held in open {
            if written {
                *rows += 1;
            } else {
                *held = held.saturating_sub(1);
            }
        }
    }

    /// A session whose machine vanished stays until the engine notices.
    pub fn orphan(&mut self, id: SessionId) {
        let now = self.now;
        if let Some(session) = self.database.sessions.get_mut(&id) {
            session.ends = Some(now + GHOST_MS);
        }
    }

    pub(super) fn advance_database(&mut self) {
        let now = self.now;
        let due: Vec<_> = self
            .database
            .sessions
            .iter()
            .filter(|(_, s)| s.ends.is_some_and(|at| at <= now))
            .map(|(id, _)| *id)
            .collect();
        for id in due {
            self.log_out(id);
        }
        if now >= self.database.next_row {
            self.database.next_row = now + 250;
            let serving =
                self.database.sessions.values().filter(|s| matches!(s.login, Login::App(_))).count();
            self.database.rows += serving as u64;
            self.write_new_table(LaterWrites::NewTable, serving as u64);
        }
    }
}
