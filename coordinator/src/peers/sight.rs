//! What the leader remembers of agents' signs of life. In memory only: a new leader starts to count anew.
//!
//! The others keep what the leader told them, for views alone: nothing is ever decided on hearsay.

use crate::{
    limits,
    peers::roster::{self, Roster},
};
use lockkeeper_core::{
    ids::MemberName,
    observe::{Drift, Health, HostFacts, Usage},
    rollout::{
        MemberSight, State, automatic::UNATTENDED_FEATURE, health::OBSERVED_FEATURE, responses::Counts,
    },
    time::{BootTime, Millis},
    view::{CopyView, Sighting, service::reported},
};
use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex},
};
use tokio::sync::{Notify, oneshot};

/// A copy that has said nothing for so long is told of no more: it is off, or cut off, and people know.
const COPY_KEPT: Millis = Millis::from_secs(24 * 3600);

/// What one agent said of itself.
#[derive(Debug, Clone, PartialEq)]
pub struct Beat {
    pub member: MemberName,
    pub agent_version: String,
    /// JSON of its host facts; empty when unchanged.
    pub facts_json: String,
    pub facts_digest: String,
    /// How old they were when sent.
    pub facts_age: Millis,
    /// Its wall clock, unix ms.
    pub wall_ms: u64,
}

/// The latest of each agent.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PeerSightings {
    /// When, on this node's boot clock.
    pub at: BootTime,
    pub facts_json: String,
    pub facts_digest: String,
    /// The application's version in them.
    pub app_version: Option<String>,
    /// Whether they say that its machine is isolated.
    pub isolated: bool,
    /// Whether that isolation is proven.
    pub isolation_proven: bool,
    pub health: Option<Health>,
    pub drift: Option<Drift>,
    pub responses: Counts,
    pub usage: Usage,
    /// When they were observed, on this node's boot clock.
    pub facts_at: BootTime,
    /// Its wall clock minus ours, in milliseconds.
    pub skew_ms: i64,
}

#[derive(Debug, Default)]
pub struct Sightings {
    known: Mutex<Known>,
    roster: Arc<Roster>,
    health_reported: Notify,
    wanted: Notify,
}

#[derive(Debug, Default)]
struct Known {
    /// Heard by this node itself.
    seen: BTreeMap<MemberName, PeerSightings>,
    /// What the leader said, and when, on this node's boot clock.
    told: (BootTime, BTreeMap<MemberName, Sighting>),
    /// Whether the leader's last answer left that out.
    outdated: bool,
    /// Who waits for it.
    readers: Vec<oneshot::Sender<()>>,
    /// Machines that called with the identity of a member that lives elsewhere, by member and address, and when they did
    /// so last, on this node's boot clock.
    copies: BTreeMap<(MemberName, String), (BootTime, CopyView)>,
}

impl Known {
    /// Adds what this node itself heard of copies.
    fn add_copies(&self, all: &mut BTreeMap<MemberName, Sighting>, now: BootTime) {
        let fresh = self.copies.iter().filter(|(_, (at, _))| now.since(*at) < COPY_KEPT);
        for ((member, _), (_, copy)) in fresh {
            let copies = &mut all.entry(member.clone()).or_default().copies;
            match copies.iter_mut().find(|known| known.address == copy.address) {
                Some(known) => {
                    known.since = known.since.min(copy.since);
                    known.last = known.last.max(copy.last);
                }
                None => copies.push(copy.clone()),
            }
        }
    }
}

/// As [`Sightings::sights`], but by a view of `now`: for what a follower tells people.
pub fn told_sights(
    view: &BTreeMap<MemberName, Sighting>,
    now: BootTime,
) -> BTreeMap<MemberName, MemberSight> {
    let last_seen = |seen: &Sighting| Some(BootTime(now.0.checked_sub(seen.silent_ms?)?));
    view.iter().map(|(member, seen)| (member.clone(), MemberSight { last_seen: last_seen(seen) })).collect()
}

/// The health of each application, once every agent reports that.
pub fn health(state: &State, view: &BTreeMap<MemberName, Sighting>) -> Option<BTreeMap<MemberName, Health>> {
    let known = view.iter().filter_map(|(member, seen)| Some((member.clone(), seen.health.clone()?)));
    (state.floor() >= OBSERVED_FEATURE).then(|| known.collect())
}

/// The responses that balancers have counted, once every agent can apply a halt for them.
pub fn responses(state: &State, view: &BTreeMap<MemberName, Sighting>) -> Counts {
    if state.floor() >= UNATTENDED_FEATURE { reported(view) } else { Counts::new() }
}

impl Sightings {
    pub fn new(roster: Arc<Roster>) -> Self {
        Self { roster, ..Self::default() }
    }

    /// To be called before versions, health or copies are read from [`Self::view`]: an idle follower of a large group gets them
    /// seldom unless it asks. Everywhere else it returns at once.
    pub async fn refresh(&self) {
        let released = {
            let mut known = self.lock();
            if !known.outdated {
                return;
            }
            let (reader, released) = oneshot::channel();
            known.readers.push(reader);
            released
        };
        self.wanted.notify_one();
        let _in_time = tokio::time::timeout(limits::SIGHTINGS_WITHIN.into(), released).await;
    }

    /// Ends when a reader waits in [`Self::refresh`].
    pub(super) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// The waiting readers. Dropping them lets them go on.
    pub(super) fn take_readers(&self) -> Vec<oneshot::Sender<()>> {
        std::mem::take(&mut self.lock().readers)
    }

    /// Notes whether the leader has newer sightings to ask for.
    pub(super) fn set_outdated(&self, outdated: bool) {
        self.lock().outdated = outdated;
    }

    /// Ends when a health report has arrived that a rollout may be waiting for.
    pub async fn health_reported(&self) {
        self.health_reported.notified().await;
    }

    /// Takes a sign of life in; answers the digest of the facts now held.
    pub fn heard(&self, beat: &Beat, now: BootTime, wall_ms: u64) -> String {
        let mut known = self.lock();
        let seen = known.seen.entry(beat.member.clone()).or_default();
        seen.at = now;
        seen.skew_ms =
            i64::try_from(beat.wall_ms).unwrap_or(0).saturating_sub(i64::try_from(wall_ms).unwrap_or(0));
        if !beat.facts_json.is_empty() && seen.facts_digest != beat.facts_digest {
            seen.facts_json.clone_from(&beat.facts_json);
            seen.facts_digest.clone_from(&beat.facts_digest);
            let facts: HostFacts = serde_json::from_slice(beat.facts_json.as_bytes()).unwrap_or_default();
            (seen.health, seen.drift) = (facts.health, facts.drift);
            (seen.responses, seen.usage) = (facts.responses, facts.usage);
            if seen.health.as_ref().is_some_and(|health| !health.round.is_empty()) {
                self.health_reported.notify_one();
            }
            seen.app_version = facts.version.and_then(Result::ok);
            (seen.isolated, seen.isolation_proven) = (facts.isolated, facts.isolation_proven);
        }
        if seen.facts_digest == beat.facts_digest {
            seen.facts_at = BootTime(now.0.saturating_sub(beat.facts_age.0));
        }
        seen.facts_digest.clone()
    }

    pub fn of(&self, member: &MemberName) -> Option<PeerSightings> {
        self.lock().seen.get(member).cloned()
    }

    /// A machine that is not this member, but has its identity, called from this address.
    pub fn copy_heard(&self, member: &MemberName, from: Option<IpAddr>, now: BootTime, wall_ms: u64) {
        let address = from.map(|from| from.to_canonical().to_string()).unwrap_or_default();
        let mut known = self.lock();
        known.copies.retain(|_, (at, _)| now.since(*at) < COPY_KEPT);
        let first = CopyView { address: address.clone(), since: wall_ms, last: wall_ms };
        let (at, copy) = known.copies.entry((member.clone(), address)).or_insert((now, first));
        (*at, copy.last) = (now, wall_ms);
    }

    /// For the leader's decisions.
    pub fn sights(&self) -> BTreeMap<MemberName, MemberSight> {
        let known = self.lock();
        known.seen.iter().map(|(m, s)| (m.clone(), MemberSight { last_seen: Some(s.at) })).collect()
    }

    /// Why this node's wall clock is not to be relied on: it is off the voters' median, or too few of them were heard to
    /// tell. None if it is right.
    pub fn clock_fault(&self, me: &MemberName, voters: &[MemberName], now: BootTime) -> Option<String> {
        let known = self.lock();
        let other = |voter: &MemberName| {
            let seen = known.seen.get(voter)?;
            (now.since(seen.at) < limits::CLOCK_HEARD).then_some(seen.skew_ms)
        };
        let mut skews: Vec<i64> =
            voters.iter().filter_map(|voter| if voter == me { Some(0) } else { other(voter) }).collect();
        if skews.len() <= voters.len() / 2 {
            return Some(format!(
                "only {} of {} voters reported their time to {me}",
                skews.len(),
                voters.len()
            ));
        }
        skews.sort_unstable();
        // Of an even number the one that speaks for this clock: one voter alone against it proves nothing.
        let (low, high) = (skews.get((skews.len() - 1) / 2)?, skews.get(skews.len() / 2)?);
        let off = if low.abs() < high.abs() { *low } else { *high };
        let side = if off > 0 { "behind" } else { "ahead of" };
        (off.unsigned_abs() >= limits::CLOCK_OFF.0)
            .then(|| format!("the clock of {me} is {} {side} most voters'", Millis(off.unsigned_abs())))
    }

    /// Keeps what the leader says it has heard.
    pub fn learn(&self, told: BTreeMap<MemberName, Sighting>, now: BootTime) {
        self.lock().told = (now, told);
    }

    /// What this node, leading, tells the others; empty in a group that is too large for it.
    pub fn told(&self, now: BootTime) -> String {
        let known = self.lock();
        if known.seen.len() > limits::SIGHTINGS_TOLD_MAX {
            return String::new();
        }
        let mut heard: BTreeMap<MemberName, Sighting> =
            known.seen.iter().map(|(m, s)| (m.clone(), s.sighting(now))).collect();
        known.add_copies(&mut heard, now);
        // Plain data with text keys; nothing said is better than a refused sign of life.
        serde_json::to_string(&heard).unwrap_or_default()
    }

    /// For views: what was heard last, by this node or, told by it, by the leader. Both silences go on growing, so that
    /// an old word looks old.
    pub fn view(&self, now: BootTime) -> BTreeMap<MemberName, Sighting> {
        let known = self.lock();
        let (at, told) = &known.told;
        let mut all: BTreeMap<MemberName, Sighting> = told.clone();
        for sighting in all.values_mut() {
            sighting.silent_ms = sighting.silent_ms.map(|silent| silent.saturating_add(now.since(*at).0));
            sighting.health = sighting.health.take().map(|health| health.aged(now.since(*at)));
            sighting.drift = sighting.drift.take().map(|drift| drift.aged(now.since(*at)));
        }
        for (member, seen) in &known.seen {
            let own = seen.sighting(now);
            let newer =
                all.get(member).and_then(|t| t.silent_ms).is_none_or(|told| own.silent_ms <= Some(told));
            if newer {
                let copies = all.remove(member).map(|told| told.copies).unwrap_or_default();
                all.insert(member.clone(), Sighting { copies, ..own });
            }
        }
        for (member, sighting) in &mut all {
            if let Some((_, listed)) = self.roster.listed(member) {
                let at_most = now.since(listed).0.saturating_add(roster::HEARD_WITHIN.0);
                sighting.silent_ms = sighting.silent_ms.map(|silent| silent.min(at_most));
            }
        }
        known.add_copies(&mut all, now);
        all
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Known> {
        // The map is whole after every statement, so a panic elsewhere does not spoil it.
        self.known.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl PeerSightings {
    fn sighting(&self, now: BootTime) -> Sighting {
        Sighting {
            silent_ms: Some(now.since(self.at).0),
            app_version: self.app_version.clone(),
            isolated: self.isolated,
            health: self.health.clone().map(|health| health.aged(now.since(self.facts_at))),
            drift: self.drift.clone().map(|drift| drift.aged(now.since(self.facts_at))),
            isolation_proven: self.isolation_proven,
            responses: self.responses.clone(),
            usage: self.usage.clone(),
            copies: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn beat(facts_json: &str) -> Beat {
        Beat {
            member: member("n1"),
            agent_version: "0.1.0".into(),
            facts_json: facts_json.into(),
            facts_digest: "d".into(),
            facts_age: Millis(0),
            wall_ms: 0,
        }
    }

    fn member(name: &str) -> MemberName {
        MemberName::new(name).unwrap_or_else(|e| panic!("{e}"))
    }

    /// A follower shows what the leader told it, older by the second; what it heard itself later wins, and decisions
    /// know nothing of it.
    #[test]
    fn what_the_leader_told_is_shown_and_grows_old() {
        let (leader, follower) = (Sightings::default(), Sightings::default());
        let facts = HostFacts { version: Some(Ok("26.5.0".into())), isolated: true, ..HostFacts::default() };
        let facts = serde_json::to_string(&facts);
        leader.heard(&beat(&facts.unwrap_or_default()), BootTime(1_000), 0);
        let told = serde_json::from_str(&leader.told(BootTime(1_500))).unwrap_or_else(|e| panic!("{e}"));
        follower.learn(told, BootTime(70_000));
        let seen = |now| follower.view(BootTime(now)).get(&member("n1")).cloned().unwrap_or_default();
        let known = Sighting {
            drift: None,
            health: None,
            responses: Counts::new(),
            usage: Usage::default(),
            silent_ms: Some(500),
            app_version: Some("26.5.0".into()),
            isolated: true,
            isolation_proven: false,
            copies: Vec::new(),
        };
        assert_eq!(seen(70_000), known);
        assert_eq!(seen(73_000).silent_ms, Some(3_500));
        assert!(follower.sights().is_empty(), "nothing is decided on hearsay");
        follower.heard(&beat(""), BootTime(72_900), 0);
        assert_eq!(seen(73_000).silent_ms, Some(100));
    }

    /// Whom a copy called knows of it, and so does everybody whom the leader tells; one that is silent for a day is
    /// forgotten. It is no sign of life of the member itself.
    #[test]
    fn a_copy_is_known_by_its_address_since_it_was_heard_first() {
        let (leader, follower) = (Sightings::default(), Sightings::default());
        let from = |text: &str| text.parse().ok();
        leader.copy_heard(&member("n2"), from("10.0.0.9"), BootTime(1_000), 50_000);
        leader.copy_heard(&member("n2"), from("::ffff:10.0.0.9"), BootTime(3_000), 52_000);
        let copy = |last| CopyView { address: "10.0.0.9".into(), since: 50_000, last };
        let told = serde_json::from_str(&leader.told(BootTime(3_000))).unwrap_or_else(|e| panic!("{e}"));
        follower.learn(told, BootTime(70_000));
        let seen = |of: &Sightings, now| of.view(BootTime(now)).get(&member("n2")).cloned();
        let known = Sighting { copies: vec![copy(52_000)], ..Sighting::default() };
        assert_eq!(seen(&follower, 70_000), Some(known));
        follower.copy_heard(&member("n2"), from("10.0.0.9"), BootTime(71_000), 53_000);
        follower.copy_heard(&member("n2"), None, BootTime(71_000), 53_000);
        let copies = seen(&follower, 71_000).map(|known| known.copies);
        let unknown = CopyView { address: String::new(), since: 53_000, last: 53_000 };
        assert_eq!(copies, Some(vec![copy(53_000), unknown]));
        assert_eq!(seen(&leader, 3_000 + COPY_KEPT.0), None);
    }

    /// A clock is right when most voters have it; who was not heard of lately says nothing.
    #[test]
    fn a_clock_is_compared_with_the_median() {
        let voters = ["n1", "n2", "n3"].map(member);
        let fault = |skews: &[(&str, u64)], now| {
            let sightings = Sightings::default();
            for (name, wall_ms) in skews {
                let beat = Beat { member: member(name), wall_ms: *wall_ms, ..beat("") };
                sightings.heard(&beat, BootTime(1_000), 50_000);
            }
            sightings.clock_fault(&member("n1"), &voters, BootTime(now))
        };
        assert_eq!(fault(&[("n2", 50_100), ("n3", 49_900)], 1_100), None);
        assert_eq!(fault(&[("n2", 50_100), ("n3", 9_950_000)], 1_100), None, "one other is wrong");
        assert_eq!(fault(&[("n2", 53_000)], 1_100), None, "one against one");
        let behind = fault(&[("n2", 53_000), ("n3", 54_000)], 1_100);
        assert_eq!(behind.as_deref(), Some("the clock of n1 is 3 s behind most voters'"));
        let ahead = fault(&[("n2", 47_000), ("n3", 40_000)], 1_100);
        assert_eq!(ahead.as_deref(), Some("the clock of n1 is 3 s ahead of most voters'"));
        let alone = fault(&[("n2", 50_000), ("n3", 50_000)], 9_000);
        assert_eq!(alone.as_deref(), Some("only 1 of 3 voters reported their time to n1"));
    }

    #[test]
    fn a_leader_of_very_many_tells_nobody() {
        let leader = Sightings::default();
        for n in 0..=limits::SIGHTINGS_TOLD_MAX {
            assert!(!leader.told(BootTime(1)).is_empty());
            leader.heard(&Beat { member: member(&format!("n{n}")), ..beat("") }, BootTime(0), 0);
        }
        assert_eq!(leader.told(BootTime(1)), "");
    }
}
