//! A server as any balancer reports it.

use crate::code::HostCode;
use lockkeeper_agent::host::Failure;

/// What an operator or a coordinator wants of a server, as three stable words. They are captured before a temporary
/// change, to revert it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admin {
    /// Takes traffic if its checks pass.
    Ready,
    /// Takes no new clients; the ones with its cookie still reach it.
    Drain,
    /// Takes nobody, and its checks rest.
    Maint,
}

impl Admin {
    /// The word, also HAProxy's.
    pub const fn as_str(self) -> &'static str {
        match self {
            Admin::Ready => "ready",
            Admin::Drain => "drain",
            Admin::Maint => "maint",
        }
    }

    pub fn parse(word: &str) -> Result<Self, Failure> {
        match word {
            "ready" => Ok(Admin::Ready),
            "drain" => Ok(Admin::Drain),
            "maint" => Ok(Admin::Maint),
            other => Err(HostCode::CapturedValue
                .failure(format!("{other:?} is not a saved state; known: ready, drain, maint"))),
        }
    }
}

impl std::fmt::Display for Admin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.as_str())
    }
}

/// What the balancer itself says of a server, in one reading.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerReading {
    pub admin: Admin,
    /// HAProxy's bits behind that, and behind `away`.
    pub admin_bits: u32,
    /// What keeps new users from it although nobody took this very server out.
    pub away: Option<Away>,
    /// Whether it holds the server for up.
    pub up: bool,
    /// HAProxy's word for both, such as `DRAIN 1/3`; for other balancers a remark, or empty.
    pub status: String,
    /// Whether it checks the server at all.
    pub checked: bool,
    /// Whether an agent-check is on, which may set what `admin` says.
    pub agent: bool,
    /// What its checks said since they last began, if they are complete enough to tell.
    pub health: Option<CheckCounter>,
    /// Whether its configuration says `backup`: it gets users only while no other server can take them.
    pub spare: bool,
    /// Where it sends users; empty where that is not told.
    pub address: String,
    /// The host that an SRV record has put here. After a reload another one may be here.
    pub record: Option<String>,
    /// Requests being worked on and waiting.
    pub sessions: u64,
    /// Sessions that it was ever given, where the balancer counts them.
    pub total: Option<u64>,
}

/// What a balancer derives by itself, and takes back by itself: it is never captured, and never set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Away {
    /// It tracks a server that is out, `backend/server`.
    Tracked(String),
    /// Its name has no address at the moment, so its checks rest.
    Unresolved,
    /// Its weight is 0.
    Weightless,
}

impl std::fmt::Display for Away {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Away::Tracked(other) => write!(f, "it tracks {other}, which is out"),
            Away::Unresolved => f.write_str("its name has no address now"),
            Away::Weightless => f.write_str("its weight is 0"),
        }
    }
}

/// Where a server's checks stand: from 0, up from `rise` on, full at `rise + fall - 1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckCounter {
    pub points: u32,
    /// Passed checks in a row that make a server up.
    pub rise: u32,
    /// Failed checks in a row that make it down.
    pub fall: u32,
}

impl CheckCounter {
    /// Full points. After maintenance a server is up with only `rise` points and not one check made, so full points are
    /// a proof exactly if they lie above that.
    pub const fn is_full(self) -> bool {
        self.points >= self.rise + self.fall.saturating_sub(1)
    }
}

impl ServerReading {
    /// Of a balancer that tells no more than this. `up` is its last word, whether it has checks of its own or not.
    pub const fn plain(admin: Admin, up: bool, sessions: u64) -> Self {
        Self {
            admin,
            admin_bits: 0,
            away: None,
            up,
            status: String::new(),
            checked: true,
            agent: false,
            health: None,
            spare: false,
            address: String::new(),
            record: None,
            sessions,
            total: None,
        }
    }

    /// Whether the balancer's own check passed since the checks began again.
    pub fn check_passed(&self) -> bool {
        match (self.checked, self.health) {
            (false, _) => self.up,
            (true, Some(health)) => self.up && health.is_full(),
            (true, None) => self.up && !self.status.contains('/'),
        }
    }

    /// Whether a check has reached the server since it was declared down, though not as often as the balancer wants by itself.
    pub fn reached(&self) -> bool {
        self.checked && !self.up && self.health.is_some_and(|health| health.points > 0)
    }

    /// Whether full points of its checks are more than it has after maintenance without any.
    pub fn tells_checks(&self) -> bool {
        self.health.is_some_and(|health| health.fall > 1)
    }

    /// Whether the balancer sends new users here, be it on trust: HAProxy does so after maintenance, until a check fails.
    pub fn is_trusted(&self) -> bool {
        self.admin == Admin::Ready && self.away.is_none() && self.up
    }

    /// Whether it gets nobody, and has no sessions left.
    pub fn is_out(&self) -> bool {
        self.admin == Admin::Maint && self.sessions == 0
    }

    /// Whether new users get here.
    pub fn serves(&self) -> bool {
        self.admin == Admin::Ready && self.away.is_none() && self.check_passed()
    }

    /// Whether it is out only because the server is that it tracks: it comes back with that one, and not before.
    pub const fn follows(&self) -> bool {
        matches!(self.away, Some(Away::Tracked(_)))
    }

    /// Whether it is back to what was captured. One that follows another is: both may be let in side by side, and whoever
    /// took the other one out before may want it so.
    pub fn is_back(&self, captured: Admin) -> bool {
        self.admin == captured && (captured != Admin::Ready || self.follows() || self.check_passed())
    }
}

impl std::fmt::Display for ServerReading {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let up = if self.up { "up" } else { "down" };
        if self.status.is_empty() {
            return write!(f, "admin {}, {up}, {} sessions", self.admin, self.sessions);
        }
        write!(
            f,
            "admin {} ({}), {up} ({}), {} sessions",
            self.admin, self.admin_bits, self.status, self.sessions
        )?;
        self.away.iter().try_for_each(|why| write!(f, ", {why}"))
    }
}
