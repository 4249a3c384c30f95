//! The backend's servers: who gets the next request, and the counters `show stat` prints. Knows no sockets.

use super::health::{Admin, CheckResult, Op, ServerHealth};
use super::log::{LogLine, State};
use crate::clock::unix_ms;
use crate::lines::LineLog;
use lockkeeper_core::ids::MemberName;
use std::net::SocketAddr;

/// A server's place in the backend; HAProxy's `srv_id` less one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServerIndex(pub usize);

#[derive(Debug)]
pub struct PoolServer {
    /// Its name; also its cookie.
    pub name: MemberName,
    pub addr: SocketAddr,
    pub health: ServerHealth,
    /// Requests there now, and the most there ever were.
    pub sessions: Gauge,
    /// Connections to it now, checks among them, and the most there ever were.
    pub connections: Gauge,
    /// Requests ever sent there.
    pub total: u64,
    /// Connections that failed, and answers that did.
    pub connect_errors: u64,
    /// See `connect_errors`.
    pub response_errors: u64,
    /// Checks that failed, and how often it went down by them.
    pub check_fails: u64,
    /// See `check_fails`.
    pub downs: u64,
    /// The last change of admin or op state, Unix milliseconds.
    pub changed_at: u64,
    /// Requests that it gets at a time (HAProxy's `maxconn`); 0 is no limit.
    pub limit: u64,
}

impl PoolServer {
    fn has_room(&self) -> bool {
        self.limit == 0 || self.sessions.now < self.limit
    }
}

/// The backup server that takes no connections, so that requests try again.
#[derive(Debug, Clone, Copy, Default)]
pub struct HoldServer {
    /// Whether it is enabled.
    pub ready: bool,
    pub total: u64,
}

/// A number that goes up and down, with its highest value.
#[derive(Debug, Clone, Copy, Default)]
pub struct Gauge {
    /// Now.
    pub now: u64,
    /// Ever.
    pub most: u64,
}

impl Gauge {
    fn up(&mut self) {
        self.now += 1;
        self.most = self.most.max(self.now);
    }

    fn down(&mut self) {
        self.now = self.now.saturating_sub(1);
    }
}

/// A server picked for a request.
#[derive(Debug, Clone)]
pub struct Pick {
    pub place: ServerIndex,
    pub addr: SocketAddr,
    pub name: MemberName,
    /// Whether the request's own cookie chose it; otherwise the answer sets the cookie.
    pub persistent: bool,
}

/// All servers of the one backend.
#[derive(Debug)]
pub struct Pool {
    servers: Vec<PoolServer>,
    next: usize,
    /// Requests that found no server.
    refused: u64,
    /// Requests that were answered with 5xx, or whose client left.
    pub failed: u64,
    /// Requests that wait for a server now.
    pub waiting: u64,
    /// Where they wait while no server is up, if there is such a place.
    pub hold: Option<HoldServer>,
    log: LineLog,
}

impl Pool {
    /// All servers up, as after HAProxy's start; one log line for each.
    pub fn new(servers: Vec<(MemberName, SocketAddr)>, log: LineLog) -> Self {
        let at = unix_ms();
        let servers = servers
            .into_iter()
            .map(|(name, addr)| PoolServer {
                name,
                addr,
                health: ServerHealth::default(),
                sessions: Gauge::default(),
                connections: Gauge::default(),
                total: 0,
                connect_errors: 0,
                response_errors: 0,
                check_fails: 0,
                downs: 0,
                changed_at: at,
                limit: 0,
            })
            .collect();
        let pool = Self { servers, next: 0, refused: 0, failed: 0, waiting: 0, hold: None, log };
        for server in &pool.servers {
            pool.say(server, at, "start");
        }
        pool
    }

    pub fn servers(&self) -> &[PoolServer] {
        &self.servers
    }

    pub fn find(&self, name: &str) -> Option<ServerIndex> {
        self.servers.iter().position(|server| server.name.as_str() == name).map(ServerIndex)
    }

    pub fn refused(&self) -> u64 {
        self.refused
    }

    /// Picks a server and counts the request there: the cookie's own while it is up, else the next in turn of
    /// those that take new ones.
    pub fn pick(&mut self, cookie: Option<&str>) -> Option<Pick> {
        let own = cookie.and_then(|cookie| self.find(cookie)).filter(|place| {
            self.server(*place).is_some_and(|server| server.health.takes_persistent() && server.has_room())
        });
        let place = own.or_else(|| self.in_turn())?;
        let server = self.servers.get_mut(place.0)?;
        server.sessions.up();
        server.total += 1;
        Some(Pick { place, addr: server.addr, name: server.name.clone(), persistent: own.is_some() })
    }

    /// Whether a request that found no server may try again: all are busy, or requests are held. Counts it if not.
    pub fn may_wait(&mut self, first_try: bool) -> bool {
        if self.servers.iter().any(|server| server.health.takes_new()) {
            return true;
        }
        let Some(hold) = self.hold.as_mut().filter(|hold| hold.ready) else {
            self.refused += 1;
            return false;
        };
        hold.total += u64::from(first_try);
        true
    }

    /// Obeys `set maxconn server`.
    pub fn limit(&mut self, place: ServerIndex, limit: u64) {
        self.change(place, |server| server.limit = limit);
    }

    fn in_turn(&mut self) -> Option<ServerIndex> {
        let count = self.servers.len();
        let place = (self.next..self.next + count).map(|turn| turn % count).find(|place| {
            self.servers.get(*place).is_some_and(|server| server.health.takes_new() && server.has_room())
        })?;
        self.next = place + 1;
        Some(ServerIndex(place))
    }

    pub fn done(&mut self, place: ServerIndex) {
        self.change(place, |server| server.sessions.down());
    }

    /// A connection to a server was opened, for a request or a check.
    pub fn connected(&mut self, place: ServerIndex) {
        self.change(place, |server| server.connections.up());
    }

    pub fn disconnected(&mut self, place: ServerIndex) {
        self.change(place, |server| server.connections.down());
    }

    pub fn count_connect_error(&mut self, place: ServerIndex) {
        self.change(place, |server| server.connect_errors += 1);
    }

    pub fn count_response_error(&mut self, place: ServerIndex) {
        self.change(place, |server| server.response_errors += 1);
    }

    /// Obeys `set server … state …`.
    pub fn set(&mut self, place: ServerIndex, admin: Admin, command: &str) {
        self.with_log(place, command, |server| server.health.set(admin));
    }

    /// Obeys `set server … health …`.
    pub fn force(&mut self, place: ServerIndex, op: Op, command: &str) {
        self.with_log(place, command, |server| server.health.force(op));
    }

    /// The round a check of this server begins in; none if it is not to be checked now.
    pub fn check_begins(&self, place: ServerIndex) -> Option<(SocketAddr, u64)> {
        let server = self.server(place)?;
        Some((server.addr, server.health.check_begins()?))
    }

    /// Takes a check's outcome in.
    pub fn checked(&mut self, place: ServerIndex, begun_in: u64, outcome: CheckResult) {
        let (word, _) = outcome.haproxy();
        self.with_log(place, &format!("check {word}"), |server| {
            let before = server.health.op();
            server.health.checked(begun_in, outcome);
            if !matches!(outcome, CheckResult::Passed { .. }) {
                server.check_fails += 1;
                server.downs += u64::from(before != server.health.op());
            }
        });
    }

    fn server(&self, place: ServerIndex) -> Option<&PoolServer> {
        self.servers.get(place.0)
    }

    fn change(&mut self, place: ServerIndex, change: impl FnOnce(&mut PoolServer)) {
        if let Some(server) = self.servers.get_mut(place.0) {
            change(server);
        }
    }

    /// Makes a change and logs it if it moved admin or op. The caller holds the lock that picks servers, so the
    /// time is taken after the last request that saw the old state was picked.
    fn with_log(&mut self, place: ServerIndex, cause: &str, change: impl FnOnce(&mut PoolServer)) {
        let Some(server) = self.servers.get_mut(place.0) else { return };
        let before = (server.health.admin(), server.health.op());
        change(server);
        if before != (server.health.admin(), server.health.op()) {
            let at = unix_ms();
            server.changed_at = at;
            if let Some(server) = self.server(place) {
                self.say(server, at, cause);
            }
        }
    }

    fn say(&self, server: &PoolServer, at: u64, cause: &str) {
        self.log.write(&LogLine::State(State {
            at,
            server: server.name.as_str(),
            admin: server.health.admin(),
            admin_bits: server.health.admin().bits(),
            op: server.health.op().number(),
            status: &server.health.status(),
            cause,
        }));
    }
}
