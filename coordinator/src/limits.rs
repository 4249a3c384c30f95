//! Bounds of the coordinator, each with its reason.

use lockkeeper_core::time::Millis;

/// An agent that was heard this lately lives, however long it takes for an answer.
pub const LIVES: Millis = Millis::from_secs(10);

/// One proposal or linearizable read, from the caller's view. Covers an election (1.2 s) twice and a forward.
pub const REQUEST_DEADLINE: Millis = Millis::from_secs(5);

/// One try of a forward to the leader; shorter than the deadline, so that another leader can be tried.
pub const FORWARD_DEADLINE: Millis = Millis(1_500);

/// Pause between tries when nobody leads: a quarter of the shortest election time-out.
pub const NO_LEADER_PAUSE: Millis = Millis(100);

/// How often the leader looks even when nothing changed: bounds how late a lost member is noticed.
pub const LEADER_TICK: Millis = Millis(250);

/// How often the leader repeats a proposal that it already made and that has not shown in the state yet.
pub const REPEAT_AFTER: Millis = Millis(2_000);

/// How often an agent gives a sign of life. `lost_after` is 10 s by default, so nine may be lost in a row.
pub const BEAT_EVERY: Millis = Millis(1_000);

/// The largest group in which everybody greets everybody. Larger ones use the leader's roster.
pub const ALL_GREET_MAX: usize = 7;

/// How long a reader waits for the leader's sightings before it is shown older ones. The boot guard waits 3 s for a view.
pub const SIGHTINGS_WITHIN: Millis = Millis(1_000);

/// How long the answer to a greeting is waited for: just short of two beats, so that the one after the next has a new connection.
pub const GREETING_WITHIN: Millis = Millis(1_900);

/// A leader whose clock is this far from the voters' median decides nothing by it: enough for beats that wait in a queue,
/// and nobody writes a window to the second.
pub const CLOCK_OFF: Millis = Millis(2_000);

/// How old the word of another voter's clock may be; three signs of life may be lost.
pub const CLOCK_HEARD: Millis = Millis(4_000);

/// Longer than a look at a balancer takes, from its first question to its last answer.
pub const LOOK_MAX: Millis = Millis(1_000);

/// How often the leader looks for news to people, who read within seconds at best.
pub const NOTICE_TICK: Millis = Millis(1_000);

/// A wait that is over sooner is no news: a new leader hears of everybody within two seconds, an agent restarts in five.
pub const NOTICE_HOLD_LASTS: Millis = Millis::from_secs(10);

/// The first pause after a notice was not taken; it doubles with each try.
pub const NOTICE_AGAIN: Millis = Millis::from_secs(10);

/// The largest group whose leader tells everybody what it has heard of whom, up to once a second: about 3 kB to each of 50. In
/// larger ones those who want to know ask the leader.
pub const SIGHTINGS_TOLD_MAX: usize = 50;

/// Largest encoded envelope. A plan for 1,000 members has about 9,000 steps of about 600 bytes.
pub const ENVELOPE_MAX: usize = 16 << 20;

/// Largest answer an API gives or takes: the state with its plans, see [`ENVELOPE_MAX`].
pub const MESSAGE_MAX: usize = 32 << 20;

pub const JOIN_TOKEN_MAX: Millis = Millis::from_secs(24 * 3600);

/// Addresses told to those who join and to operators: one per voter of the largest group.
pub const ADDRESSES_TOLD: usize = 5;

/// How long an unknown client's session must last to be reported: the lockout would wait for it.
pub const UNKNOWN_CLIENT_STAYS: Millis = Millis(3_000);

/// Members that try the login of an upgrade at once. Each takes two sessions of a server that has users, and often only a hundred.
pub const LOGINS_AT_ONCE: usize = 8;

/// How long one of them keeps the next waiting: a host that is away or slow takes no session.
pub const LOGIN_TURN: Millis = Millis(1_000);

/// How long the last look before an outage holds.
pub const LOOK_HOLDS: Millis = Millis::from_secs(600);

/// For how long the last look asks slow hosts again. With one more look that is less than the caller waits.
pub const LOOK_PATIENCE: Millis = Millis::from_secs(150);

/// Between two such questions, for a host whose connection fails at once.
pub const LOOK_PAUSE: Millis = Millis::from_secs(1);

/// When what would stop a rollout is looked at again.
pub const LOOK_AGAIN: Millis = Millis::from_secs(30);

/// A browser's request is dropped if the agent has left it alone for this long: the page has asked another agent, or given up.
/// Far more than agents' clocks differ, and far less than the log remembers a request's id.
pub const BROWSER_REQUEST_LATE: Millis = Millis::from_secs(60);

/// Between two pieces of news to open consoles: an event is seen within half a second, and a busy rollout costs little.
pub const NEWS_APART: Millis = Millis(200);

/// How often consoles are told that nothing changed: a page takes another agent after some seconds of silence.
pub const NEWS_EVERY: Millis = Millis(800);

/// How often an agent looks whether browsers need another certificate: after a change of the authority, and in time.
pub const SITE_LOOK: Millis = Millis::from_secs(60);
