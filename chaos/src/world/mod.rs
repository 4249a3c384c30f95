//! The outside world that all simulated hosts share: one database, one balancer, the members' services and files.
//!
//! It keeps its own books of everything that happens to it, and misuse corrupts it on purpose. It knows nothing of
//! rollouts: what an effect calls itself is written down and not checked here.

pub mod balancer;
pub mod books;
pub mod crash;
pub mod database;
pub mod errand;
pub mod jobs;
pub mod late;
mod later;
pub mod link;
pub mod luck;
pub mod replicas;
pub mod setting;
pub mod shared;
pub mod site;
pub mod stay;
mod timer;
pub mod twin;
pub mod unit;

pub use balancer::{Admin, Balancer, Server};
pub use books::{Books, EffectId, Fact, Line};
pub use database::{Database, EARLIER, FencingState, Login, Part, Principal, Session, SessionId};
pub use errand::Errand;
pub use late::{Change, Hold};
pub use later::LaterWrites;
pub use luck::{Luck, Misfortune};
pub use replicas::{Replica, Replicas};
pub use setting::AS_FOUND;
pub use shared::Shared;
pub use site::{Service, Site, ask_application, page_limit};
pub use unit::{Tool, Unit, UnitEnd};

use crate::plot::Side;
use lockkeeper_core::ids::MemberName;
use rand::{SeedableRng as _, rngs::StdRng};
use std::collections::{BTreeMap, BTreeSet};

/// The release everybody has at the beginning, and its schema.
pub const OLD: (&str, u32) = ("20.6.1", 23);
/// The release everybody shall have, and its schema.
pub const NEW: (&str, u32) = ("26.5.0", 26);

/// The vendor's ladder of releases.
pub const LADDER: [&str; 4] = [OLD.0, "23.0.0", NEW.0, "28.0.0"];
/// Rungs of it that one upgrade may climb.
pub const CLIMB_MAX: usize = 2;

/// A shared thing an agent may be cut off from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Thing {
    Database,
    Balancer,
}

/// Everything outside Lockkeeper.
#[derive(Debug)]
pub struct World {
    /// Virtual ms.
    pub now: u64,
    pub random: StdRng,
    pub database: Database,
    /// Its servers, if it is replicated.
    pub replicas: Option<Replicas>,
    pub balancer: Balancer,
    /// Every machine with an agent; a witness has no service.
    pub sites: BTreeMap<MemberName, Site>,
    /// Upgrade runs by name of their unit.
    pub units: BTreeMap<String, Unit>,
    /// The upgrade tool installs the new release where it runs.
    pub installs: bool,
    /// What people were told to do by hand.
    pub errands: Vec<Errand>,
    /// When the members' timers write next; none if the application has none.
    pub next_timer: Option<u64>,
    /// A job on another host that has yet to write.
    pub job: Option<jobs::Job>,
    pub later_writes: LaterWrites,
    /// How effects go wrong.
    pub luck: Luck,
    /// What a member's status page takes to answer, ms; none that is worth counting, unless it is slow.
    pub page: u64,
    /// Ways from agents to shared things that are cut.
    pub cut: BTreeSet<(MemberName, Thing)>,
    /// Machines whose link is dead.
    pub unplugged: BTreeSet<MemberName>,
    /// Holds the next statement to the fencing table up.
    pub hold: Option<Hold>,
    /// Statements under way for which nobody waits.
    pub late: Vec<late::Late>,
    /// Whose process is killed now, with a statement under way.
    pub fallen: Option<MemberName>,
    pub books: Books,
    /// Members on which the new release exits at its start.
    pub cannot_start: BTreeSet<MemberName>,
    /// Whether there is one failure at most, and no operator acts.
    pub is_alone: bool,
    /// A copy of the whole group.
    pub twin: Option<twin::Twin>,
    /// Effects that were begun, over all hosts.
    pub effects: u64,
    /// Whoever comes there stands still for ever, and is named in `struck`.
    pub strike: Option<(u64, Side)>,
    /// Who came there.
    pub struck: Option<MemberName>,
}

impl World {
    /// Members serve the old release, all is well.
    pub fn new(seed: u64, members: &[MemberName], witnesses: &[MemberName], tool: Tool) -> Self {
        let mut world = Self {
            now: 0,
            random: StdRng::seed_from_u64(seed),
            database: Database::new(),
            replicas: None,
            balancer: Balancer::new(members),
            sites: BTreeMap::new(),
            units: BTreeMap::new(),
            installs: false,
            errands: Vec::new(),
            luck: Luck { tool, ..Luck::default() },
            page: 0,
            cannot_start: BTreeSet::new(),
            is_alone: false,
            next_timer: None,
            job: None,
            later_writes: LaterWrites::of(seed),
            cut: BTreeSet::new(),
            unplugged: BTreeSet::new(),
            hold: None,
            late: Vec::new(),
            fallen: None,
            books: Books::default(),
            twin: None,
            effects: 0,
            strike: None,
            struck: None,
        };
        for member in members {
            let session = world.database.connect(Login::App(member.clone()));
            world.sites.insert(member.clone(), Site::serving(OLD.0, session));
        }
        for witness in witnesses {
            world.sites.insert(witness.clone(), Site::witness());
        }
        world
    }

    pub fn advance(&mut self, now: u64) {
        self.advance_job(now.saturating_sub(self.now));
        self.now = now;
        self.advance_units();
        self.advance_services();
        self.advance_database();
        self.advance_timers();
        self.advance_late();
        self.advance_twin();
        self.advance_balancer();
        self.replicate();
    }

    pub fn note(&mut self, site: Option<&MemberName>, by: Option<&EffectId>, fact: Fact) {
        self.books.write(Line { at: self.now, site: site.cloned(), by: by.cloned(), fact });
    }

    /// Whether a machine is on and not frozen.
    pub fn is_awake(&self, member: &MemberName) -> bool {
        self.sites.get(member).is_some_and(|site| site.powered && !site.frozen)
    }
}
