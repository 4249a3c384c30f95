//! What a follower knows of an agent that it never hears itself.

use super::*;
use crate::peers::{alarm::LASTING, sight::Beat};
use futures::FutureExt as _;
use lockkeeper_core::ids::Incarnation;
use lockkeeper_proto::port::AgentInstance;
use std::pin::pin;

fn name(text: &str) -> MemberName {
    MemberName::new(text).unwrap()
}

fn speaker(instance: &str, from: &str) -> Speaker {
    Speaker { incarnation: Incarnation(1), instance: AgentInstance::told(instance), from: from.parse().ok() }
}

fn original() -> Speaker {
    speaker("b1/1", "10.0.0.9")
}

struct Agent {
    roster: Arc<Roster>,
    incumbents: Incumbents,
    sightings: Sightings,
    publisher: Publisher,
}

impl Agent {
    fn new() -> Self {
        let roster = Arc::new(Roster::default());
        let (incumbents, sightings) = (Incumbents::new(roster.clone()), Sightings::new(roster.clone()));
        Self { roster, incumbents, sightings, publisher: Publisher::default() }
    }

    fn admits(&self, member: &str, speaker: &Speaker, now: u64) -> bool {
        self.incumbents.hear(&name(member), speaker, BootTime(now)).is_ok()
    }

    fn heartbeat_of(&self, member: &str, now: u64) {
        assert!(self.admits(member, &original(), now));
        let beat = Beat {
            member: name(member),
            agent_version: String::new(),
            facts_json: String::new(),
            facts_digest: String::new(),
            facts_age: Millis(0),
            wall_ms: 0,
        };
        self.sightings.heard(&beat, BootTime(now), 0);
    }

    /// Answers a heartbeat of the voter n2; whether the entries had to travel.
    fn answers(&self, follower: &Self, now: u64) -> bool {
        self.heartbeat_of("n2", now);
        let now = BootTime(now);
        let sent =
            self.publisher.current(now, || entries(&self.sightings, &self.incumbents, &[name("n2")], now));
        let changed = sent.digest != follower.roster.digest();
        follower.roster.receive(&sent.digest, if changed { &sent.json } else { "" }, now);
        changed
    }
}

/// A leader that has heard n9 at 1 s, and a follower that was told so.
fn pair() -> (Agent, Agent) {
    let (leader, follower) = (Agent::new(), Agent::new());
    leader.heartbeat_of("n9", 1_000);
    assert!(leader.answers(&follower, 1_000));
    (leader, follower)
}

#[test]
fn a_copy_is_refused_although_it_calls_first_and_only_the_digest_travels() {
    let (leader, follower) = pair();
    for now in (2_000..=60_000).step_by(1_000) {
        leader.heartbeat_of("n9", now);
        assert!(!leader.answers(&follower, now));
        assert!(!follower.admits("n9", &speaker("b2/2", "10.0.0.9"), now + 999));
    }
    assert!(follower.admits("n9", &original(), 61_000));
}

#[test]
fn a_restarted_agent_is_admitted_before_it_takes_itself_for_a_copy() {
    for last_answer in (1_000..5_500).step_by(50) {
        let (leader, follower) = pair();
        for now in (1_000..=last_answer).step_by(50) {
            leader.answers(&follower, now);
        }
        let restarted = speaker("b1/2", "10.0.0.9");
        assert!(!follower.admits("n9", &restarted, 3_999), "a late heartbeat frees no name");
        let in_time = 1_000 + u64::try_from(LASTING.as_millis()).unwrap() - 500;
        assert!(follower.admits("n9", &restarted, in_time), "the leader died at {last_answer}");
    }
}

#[test]
fn a_copy_does_not_get_the_name_during_a_long_election() {
    let (copy, follower) = (speaker("b2/2", "10.0.0.8"), pair().1);
    assert!(follower.admits("n9", &copy, 15_000), "it may be a restart");
    assert!(follower.admits("n9", &original(), 15_100));
    assert!(!follower.admits("n9", &copy, 15_200));
    assert!(follower.admits("n9", &copy, 21_000));
    assert!(!follower.admits("n9", &original(), 21_100), "no name is reserved for ever");
}

#[test]
fn a_granted_claim_and_a_new_incarnation_overrule_the_roster() {
    let (restarted, follower) = (speaker("b1/2", "10.0.0.9"), pair().1);
    follower.incumbents.adopt(&name("n9"), restarted.clone(), BootTime(1_100));
    assert!(follower.admits("n9", &restarted, 1_200));
    assert!(pair().1.admits("n9", &Speaker { incarnation: Incarnation(2), ..restarted }, 1_200));
}

/// It may be the original on another route, or a copy of its memory.
#[test]
fn the_same_start_at_another_address_is_not_refused_and_does_not_get_the_name() {
    let (elsewhere, follower) = (speaker("b1/1", "10.1.0.9"), pair().1);
    assert!(follower.admits("n9", &elsewhere, 1_100));
    assert!(follower.admits("n9", &original(), 1_200));
    assert!(!follower.admits("n9", &elsewhere, 1_300));
    assert!(follower.admits("n2", &elsewhere, 1_100));
    assert!(!follower.admits("n2", &original(), 1_200), "a voter is known by its own greetings");
}

#[test]
fn an_answer_without_a_readable_roster_confirms_nothing() {
    let follower = pair().1;
    follower.roster.receive("", "", BootTime(2_000));
    follower.roster.receive("other", "{", BootTime(3_000));
    assert_eq!(follower.roster.confirmed(), Some(BootTime(1_000)));
}

/// The boot guard takes a long silence for a stopped agent, and a short one for a running original.
#[test]
fn old_sightings_do_not_make_a_running_agent_look_silent() {
    let (leader, follower) = pair();
    let told = serde_json::from_str(&leader.sightings.told(BootTime(1_000))).unwrap();
    follower.sightings.learn(told, BootTime(1_000));
    let silence = |now| follower.sightings.view(BootTime(now))[&name("n9")].silent_ms;
    assert_eq!(silence(1_200), Some(200));
    leader.heartbeat_of("n9", 30_000);
    leader.answers(&follower, 30_000);
    assert_eq!(silence(30_000), Some(1_500));
    assert!(leader.admits("n9", &original(), 40_000), "a call that is no heartbeat");
    leader.answers(&follower, 40_000);
    assert_eq!(silence(40_000), Some(11_500));
}

#[tokio::test(start_paused = true)]
async fn a_reader_waits_only_for_sightings_that_were_left_out_and_not_for_long() {
    let sightings = Sightings::default();
    assert!(sightings.refresh().now_or_never().is_some());
    sightings.set_outdated(true);
    let mut reader = pin!(sightings.refresh());
    assert!(reader.as_mut().now_or_never().is_none());
    assert!(sightings.wanted().now_or_never().is_some());
    assert_eq!(sightings.take_readers().len(), 1);
    assert!(reader.now_or_never().is_some());
    let begun = tokio::time::Instant::now();
    sightings.refresh().await;
    assert_eq!(begun.elapsed().as_secs(), 1);
}
