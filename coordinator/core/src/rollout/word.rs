//! The words of why something waits, fails or stands still. Each has a page in `deploy/errors/` of its own name, so that
//! `lockkeeper explain WORD` answers; codes of agents (`LK5xxx`) stand beside them and have theirs.

use std::fmt;

macro_rules! words {
    ($($(#[$doc:meta])* $variant:ident = $word:literal;)*) => {
        /// Why something of a rollout does not go on, or goes on by itself.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Word { $($(#[$doc])* $variant,)* }

        impl Word {
            pub const ALL: &'static [Word] = &[$(Word::$variant,)*];

            pub const fn as_str(self) -> &'static str {
                match self { $(Word::$variant => $word,)* }
            }
        }
    };
}

impl Word {
    /// Whether a code tells of an outage that lasts much longer than planned.
    pub fn is_long_outage(code: &str) -> bool {
        [Word::OutageOverdue, Word::HoldSpent].iter().any(|word| word.as_str() == code)
    }

    /// Whether a code tells of an agent that the leader misses.
    pub fn is_missed(code: &str) -> bool {
        [Word::MemberLost, Word::NoAnswer].iter().any(|word| word.as_str() == code)
    }
}

words! {
    StepFailed = "step-failed";
    /// The agent that has a step was not heard of for `lost_after`.
    MemberLost = "member-lost";
    /// The node of an open migration attempt was not heard of for `lost_after`.
    UpgraderLost = "upgrader-lost";
    /// An assignment is past its hard deadline and its agent says nothing.
    NoAnswer = "no-answer";
    /// A setting was reverted, but reads differently.
    RevertDiffers = "owed-differs";
    /// The rollout as a whole stands still until a person decides.
    Halted = "halted";
    Paused = "paused";
    /// Steps before it are not done.
    Order = "order";
    /// Another member passes the serial run.
    Serial = "serial";
    UnderWay = "under-way";
    Ready = "ready";
    /// Facts that the approval rests on have changed.
    FactsChanged = "facts-changed";
    /// The only agent that may do it is silent.
    MemberAway = "member-away";
    /// No agent that may work a shared target is heard of.
    NoExecutor = "no-executor";
    /// No member that may upgrade a database is heard of.
    NoUpgrader = "no-upgrader";
    /// The step belongs to a migration attempt, and none is open.
    NoGrant = "no-grant";
    /// The plan says something that cannot be done.
    BadPlan = "bad-plan";
    /// The group was recovered without its quorum; everything is checked again.
    Recovered = "recovered";
    /// Another group under the same name has acted on a database; one of both is a copy.
    TwinGroup = "twin-group";
    /// A rolling plan would leave fewer members in a balancer than the capacity floor.
    CapacityFloor = "capacity-floor";
    /// A restore would give up rows that nobody accepted to lose.
    LossNotAccepted = "loss-not-accepted";
    /// All is done that may be done, and temporary changes remain.
    NotReverted = "still-owed";
    /// Another migration tool holds a lock in a target database.
    ForeignLock = "foreign-lock";
    ClockSkew = "clock-skew";
    /// A restart of an agent would end what it started.
    KillMode = "kill-mode";
    DiskLow = "disk-low";
    /// A member is out of a balancer while no rollout is under way.
    LeftOut = "left-out";
    /// The maintenance window is closed, or too short for what comes next.
    Window = "window";
    /// All that the plan needs is looked at once more before users are out.
    LastLook = "last-look";
    /// Whoever shall be told of something was not reached.
    NoticeFailed = "notice-failed";
    /// The verified backup was restored, and the schema does not read as before the upgrade.
    StillTouched = "still-touched";
    /// A member that had passed its health check no longer does.
    MemberFailed = "member-failed";
    /// Members that are back in service are being checked again.
    Recheck = "recheck";
    /// The schema no longer reads as it did when its migration succeeded.
    MigrationLost = "migration-lost";
    /// A database has another primary than before.
    DatabaseFailover = "database-failover";
    /// A standby that could be promoted lacks what the next step relies on.
    StandbyBehind = "standby-behind";
    /// The migration waits for a lock of another session.
    LockWait = "lock-wait";
    /// A person has to do something on a host; the step sees by itself when it is done.
    ByHand = "by-hand";
    /// A person left a member out, and nobody included it since.
    Excluded = "excluded";
    /// A member is left out and its application may still run, so an upgraded database stays locked.
    MayRun = "may-run";
    /// Users have been out for longer than the policy allows.
    OutageTooLong = "outage-too-long";
    /// Users have been out for much longer than forecast.
    OutageOverdue = "outage-overdue";
    /// Users have been out for longer than their requests are held.
    HoldSpent = "hold-spent";
    /// Users get clearly more server errors than before the upgrade.
    ErrorsRose = "errors-rose";
    /// More requests are refused than before the upgrade, which may have a harmless cause.
    RefusalsRose = "refusals-rose";
    /// The answers that users get from the new release are being counted.
    Watching = "watching";
    /// The new release has failed, could not be rolled back, and serves users again.
    BackInService = "back-in-service";
    /// Somebody has put the site back in service during the outage.
    ReopenedByHand = "reopened-by-hand";
    /// The policy answers a failure with a rollback.
    AutomaticRollback = "automatic-rollback";
    /// The rollout waits for the time of `upgrade --at`.
    StartTime = "start-time";
}

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl From<Word> for String {
    fn from(word: Word) -> String {
        word.as_str().to_owned()
    }
}
