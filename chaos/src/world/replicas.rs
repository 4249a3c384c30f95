//! Asynchronous replication. Each standby has a prefix of the primary's log, and a failover discards the rest: data, lockout,
//! logins and fencing table alike. Backups are stored elsewhere and survive.

use super::{Database, Fact, FencingState, Login, Tool, World};
use lockkeeper_core::{
    ids::{MemberName, Token},
    rollout::Mark,
};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::collections::BTreeMap;

/// The replicated fields of [`Database`] at one position of its log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contents {
    pub schema: u32,
    pub statements: u64,
    pub open: bool,
    pub restored: Option<Token>,
    pub admitted: Option<(MemberName, Token, String)>,
    kept: Option<(MemberName, Token, String)>,
    incomplete: bool,
    fencing_table: Option<(Token, FencingState)>,
    lockout: Option<Token>,
    closed: Option<Token>,
    mark: Option<Mark>,
    rows: u64,
    new_table_rows: u64,
    opened: Option<u64>,
}

impl Database {
    fn contents(&self) -> Contents {
        let Self {
            schema,
            statements,
            open,
            restored,
            incomplete,
            fencing_table,
            lockout,
            closed,
            mark,
            rows,
            new_table_rows,
            opened,
            ..
        } = *self;
        let (admitted, kept) = (self.admitted.clone(), self.kept.clone());
        Contents {
            schema,
            statements,
            open,
            restored,
            admitted,
            kept,
            incomplete,
            fencing_table,
            lockout,
            closed,
            mark,
            rows,
            new_table_rows,
            opened,
        }
    }

    fn rewind(&mut self, to: Contents) {
        Contents {
            schema: self.schema,
            statements: self.statements,
            open: self.open,
            restored: self.restored,
            admitted: self.admitted,
            kept: self.kept,
            incomplete: self.incomplete,
            fencing_table: self.fencing_table,
            lockout: self.lockout,
            closed: self.closed,
            mark: self.mark,
            rows: self.rows,
            new_table_rows: self.new_table_rows,
            opened: self.opened,
        } = to;
    }
}

/// A server beside the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replica {
    /// It has the log up to this position, and can be promoted.
    Streaming(usize),
    /// It cannot be promoted. It rejoins, up to date, at this time or never.
    Down(Option<u64>),
}

#[derive(Debug)]
pub struct Replicas {
    pub primary: String,
    /// Rises with each promotion.
    pub timeline: u64,
    pub standbys: BTreeMap<String, Replica>,
    /// Whether agents know of servers that are down; behind a proxy they do not.
    pub listed: bool,
    /// Whether the log has stopped reaching the standbys.
    pub stalled: bool,
    /// Each change with its time.
    log: Vec<(u64, Contents)>,
    /// The delay of the first standby, ms; the second has twice as much.
    lag: u64,
    /// Whether the migration tool reconnects and continues with its next statement.
    tool_reconnects: bool,
    random: StdRng,
}

impl Replicas {
    /// One or two standbys that are up to date.
    pub fn new(seed: u64, database: &Database) -> Self {
        let mut random = StdRng::seed_from_u64(seed ^ 0x57a2_db15);
        Self {
            primary: "pg1".into(),
            timeline: 1,
            standbys: (2..=random.random_range(2..=3))
                .map(|n: u8| (format!("pg{n}"), Replica::Streaming(0)))
                .collect(),
            listed: random.random_bool(0.5),
            stalled: false,
            log: vec![(0, database.contents())],
            lag: random.random_range(0..400),
            tool_reconnects: random.random_bool(0.6),
            random,
        }
    }

    /// The end of the primary's log.
    pub const fn position(&self) -> usize {
        self.log.len() - 1
    }

    fn streaming(&self) -> impl Iterator<Item = (&String, usize)> {
        self.standbys.iter().filter_map(|(name, replica)| match replica {
            Replica::Streaming(position) => Some((name, *position)),
            Replica::Down(_) => None,
        })
    }

    /// What each standby would hold if it were promoted now.
    pub fn promotable(&self) -> impl Iterator<Item = (&String, &Contents)> {
        self.streaming().filter_map(|(name, position)| Some((name, &self.log.get(position)?.1)))
    }
}

impl World {
    /// Logs what has changed on the primary, and delivers what is due.
    pub fn replicate(&mut self) {
        let Some(replicas) = &mut self.replicas else { return };
        let (now, contents) = (self.now, self.database.contents());
        if replicas.log.last().is_none_or(|(_, last)| *last != contents) {
            replicas.log.push((now, contents));
        }
        let end = replicas.position();
        for (number, replica) in (1..).zip(replicas.standbys.values_mut()) {
            match replica {
                Replica::Streaming(position) if !replicas.stalled => {
                    let arrived = replicas.log.partition_point(|(at, _)| at + number * replicas.lag <= now);
                    *position = arrived.saturating_sub(1).max(*position);
                }
                Replica::Down(Some(back)) if *back <= now => *replica = Replica::Streaming(end),
                Replica::Streaming(_) | Replica::Down(_) => {}
            }
        }
    }

    /// Nothing reaches the standbys until the next change of primary.
    pub fn stall_replication(&mut self) {
        if let Some(replicas) = &mut self.replicas {
            replicas.stalled = true;
        }
    }

    /// A standby dies for good.
    pub fn lose_standby(&mut self) {
        if let Some(replica) = self.replicas.as_mut().and_then(|all| all.standbys.values_mut().next_back()) {
            *replica = Replica::Down(None);
        }
    }

    /// Promotes the standby that is furthest behind, if any is up. In a `planned` switchover it gets the whole log first.
    pub fn fail_over(&mut self, planned: bool) {
        self.replicate();
        let Some(replicas) = &mut self.replicas else { return };
        replicas.stalled = false;
        let Some((name, stored)) = replicas.streaming().min_by_key(|(_, position)| *position) else { return };
        let (name, end) = (name.clone(), replicas.position());
        let fork = if planned { end } else { stored };
        replicas.log.truncate(fork + 1);
        replicas.timeline += 1;
        replicas.standbys.remove(&name);
        for replica in replicas.standbys.values_mut() {
            if let Replica::Streaming(position) = replica {
                *position = fork;
            }
        }
        let returns = planned || replicas.random.random_bool(0.85);
        let back = returns.then(|| self.now + replicas.random.random_range(200..3_000));
        replicas.standbys.insert(std::mem::replace(&mut replicas.primary, name), Replica::Down(back));

        let Database { open, statements, restored, .. } = self.database;
        if let Some((_, contents)) = replicas.log.last() {
            self.database.rewind(contents.clone());
        }
        // A transaction does not outlive its connection.
        let reconnects = replicas.tool_reconnects && self.luck.tool != Tool::Transactional;
        let database = &self.database;
        let fact = Fact::FailedOver {
            schema: database.schema,
            highest: database.fencing_table.map(|(token, _)| token),
            lost_lockout: !open && database.open,
            lost_unlock: open && !database.open,
            lost_migration: statements != database.statements,
            lost_restore: restored != database.restored,
        };
        let survivor = database.admitted.as_ref().map(|(_, token, _)| *token).filter(|_| reconnects);
        self.note(None, None, fact);
        self.late.clear();
        self.kick(|login| !matches!(login, Login::Grant { token, .. } if Some(*token) == survivor));
    }
}
