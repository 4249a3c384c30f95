//! Rare paths a run went through. A path that no seed reaches is not tested, whatever the invariants say.

use crate::{
    bed::Bed,
    fault::{Kind, Schedule, nemesis::Strike},
    people::{Deed, Outcome},
    watch::{Observation, Seen},
    world::{Fact, Line, NEW, OLD, UnitEnd},
};
use lockkeeper_core::ids::{MemberName, Token};
use std::collections::BTreeMap;
use strum::VariantArray as _;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr, strum::VariantArray)]
pub enum Path {
    #[strum(serialize = "fault inside an open grant")]
    FaultInGrant,
    #[strum(serialize = "fault on the grant's holder")]
    FaultOnMigratingNode,
    #[strum(serialize = "leader changed during a grant")]
    LeaderChangedInGrant,
    #[strum(serialize = "holder lost, grant taken away")]
    MigratingNodeLost,
    #[strum(serialize = "assigned agent lost")]
    AgentLost,
    #[strum(serialize = "second grant given")]
    SecondGrant,
    #[strum(serialize = "executor of the database changed")]
    ExecutorChanged,
    #[strum(serialize = "silence longer than lost_after")]
    LongSilence,
    #[strum(serialize = "power lost in the middle of a sync")]
    PowerLostInSync,
    #[strum(serialize = "unsynced bytes of a store lost")]
    StoreLost,
    #[strum(serialize = "unsynced bytes of a journal lost")]
    JournalLost,
    #[strum(serialize = "torn journal cut off and read")]
    TornJournal,
    #[strum(serialize = "snapshot taken over from a peer")]
    SnapshotTaken,
    #[strum(serialize = "ledger refused a stale token")]
    StaleRefused,
    #[strum(serialize = "upgrade refused by the door")]
    UpgradeRefused,
    #[strum(serialize = "upgrade lost with its machine")]
    UpgradeLost,
    #[strum(serialize = "upgrade adopted by the agent's next life")]
    UnitAdopted,
    #[strum(serialize = "step given back unstarted")]
    GivenBack,
    #[strum(serialize = "step retried by a person")]
    Retried,
    #[strum(serialize = "paused by a person")]
    Paused,
    #[strum(serialize = "abort applied")]
    AbortApplied,
    #[strum(serialize = "abort raced an outcome")]
    AbortRaced,
    #[strum(serialize = "abort refused past the point of no return")]
    AbortRefused,
    #[strum(serialize = "apply before approval refused")]
    ApplyRefused,
    #[strum(serialize = "commands said twice")]
    Echoed,
    #[strum(serialize = "stranger's session blocked the rollout")]
    UnknownClientBlocked,
    #[strum(serialize = "effect said done and was not")]
    SaidDone,
    #[strum(serialize = "effect said failed and was done")]
    SaidFailed,
    #[strum(serialize = "upgraded under a second grant")]
    Regranted,
    #[strum(serialize = "upgraded after its set was put back between two grants")]
    RestoredBetween,
    #[strum(serialize = "pause longer than lost_after")]
    LongPause,
    #[strum(serialize = "lost holder out, database untouched")]
    TakenUntouched,
    #[strum(serialize = "lost holder out, database touched")]
    TakenTouched,
    #[strum(serialize = "lost holder out, database finished")]
    TakenFinished,
    #[strum(serialize = "voted anew after its store lost bytes")]
    VoteAnew,
    #[strum(serialize = "completed")]
    Completed,
    #[strum(serialize = "aborted")]
    Aborted,
    #[strum(serialize = "needs a person, with a code")]
    NeedsPerson,
    #[strum(serialize = "the whole set restored after the point of no return")]
    Restored,
    #[strum(serialize = "a copy of the group took the grant")]
    TwinAdmitted,
    #[strum(serialize = "a copy of the group refused")]
    TwinRefused,
    #[strum(serialize = "agent restarted while a person worked")]
    WaitedByHand,
    #[strum(serialize = "database held for a member that was left out")]
    HeldForLeftOut,
    #[strum(serialize = "backup refused by its proof")]
    BackupRefused,
    #[strum(serialize = "session ended at the drain's deadline")]
    SessionForced,
    #[strum(serialize = "slow status page waited for")]
    PageWaited,
    #[strum(serialize = "status page given up at its limit")]
    PageMissed,
    #[strum(serialize = "started by hand, and kept out")]
    KeptOut,
    #[strum(serialize = "a first start kept its login, and lost it later")]
    StayEnded,
    #[strum(serialize = "a first start ran on, and was shut out at once")]
    StayedInVain,
    #[strum(serialize = "failover lost the lockout")]
    LockoutLost,
    #[strum(serialize = "failover lost statements of the migration")]
    MigrationLost,
    #[strum(serialize = "failover lost the restore")]
    RestoreLost,
    #[strum(serialize = "failover lost the unlock")]
    UnlockLost,
    #[strum(serialize = "dead database server excluded")]
    InstanceExcluded,
    #[strum(serialize = "restored automatically")]
    RolledBackAlone,
    #[strum(serialize = "failed member set aside")]
    SetAside,
    #[strum(serialize = "silent member excluded automatically")]
    ExcludedAlone,
    #[strum(serialize = "new release put back in service")]
    Reinstated,
    #[strum(serialize = "release switched while the migration ran")]
    SwitchedEarly,
    #[strum(serialize = "migration recorded at the unlock")]
    Recorded,
    #[strum(serialize = "later writes kept by a restore")]
    Kept,
    #[strum(serialize = "restore refused, then consent given")]
    Consented,
    #[strum(serialize = "restore refused, then reinstated by the policy")]
    RefusedAndReinstated,
    #[strum(serialize = "rollback given up by a person")]
    GivenUp,
    #[strum(serialize = "recorded writes discarded by restore")]
    Discarded,
}

impl Path {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

struct Evidence<'a> {
    bed: &'a Bed,
    strikes: &'a [Strike],
    lost_after: u64,
    lines: Vec<Line>,
    seen: Vec<Observation>,
    deeds: Vec<Deed>,
}

pub fn reached(bed: &Bed, strikes: &[Strike], schedule: &Schedule) -> Vec<Path> {
    let evidence = Evidence {
        bed,
        strikes,
        lost_after: schedule.shape.lost_after * 1000,
        lines: bed.world.lock().books.lines().to_vec(),
        seen: bed.watch.since(0),
        deeds: bed.people.deeds(),
    };
    Path::VARIANTS.iter().copied().filter(|path| evidence.took(*path)).collect()
}

impl Evidence<'_> {
    fn took(&self, path: Path) -> bool {
        let tally = self.bed.tally;
        match path {
            Path::FaultInGrant => self.strikes.iter().any(|strike| strike.in_grant),
            Path::FaultOnMigratingNode => self.strikes.iter().any(|strike| strike.on_migrating_node),
            Path::LeaderChangedInGrant => self.leader_changed_in_grant(),
            Path::MigratingNodeLost => self.events("HALT: upgrader-lost") > 0,
            Path::AgentLost => self.events("HALT: member-lost") > 0,
            Path::SecondGrant => self.events("is elected to upgrade") > 1,
            Path::ExecutorChanged => self.events("is executor of main") > 1,
            Path::LongSilence => self.strikes.iter().any(|s| s.kind.silences() && s.lasts > self.lost_after),
            Path::PowerLostInSync => {
                let torn = self.strikes.iter().any(|strike| matches!(strike.kind, Kind::Torn(..)));
                torn && tally.store_lost + tally.journal_lost > 0
            }
            Path::StoreLost => tally.store_lost > 0,
            Path::JournalLost => tally.journal_lost > 0,
            Path::TornJournal => {
                self.seen.iter().any(|o| matches!(o.seen, Seen::Started { torn, .. } if torn > 0))
            }
            Path::SnapshotTaken => self.seen.iter().any(|o| matches!(o.seen, Seen::Snapshot { .. })),
            Path::StaleRefused => self.fact(|fact| matches!(fact, Fact::FencingRefused { .. })),
            Path::UpgradeRefused => self.fact(|fact| matches!(fact, Fact::UpgradeRefused { .. })),
            Path::UpgradeLost => {
                self.bed.world.lock().units.values().any(|unit| unit.end == Some(UnitEnd::Gone))
            }
            Path::UnitAdopted => self.adopted(),
            Path::GivenBack => self.events("gave it back unstarted") > 0,
            Path::Retried => self.events("retry by") > 0,
            Path::Paused => self.deed("pauses", "applied"),
            Path::AbortApplied => self.deed("aborts", "applied"),
            Path::AbortRaced => self.abort_raced(),
            Path::AbortRefused => self.deed("aborts", "rejected"),
            Path::ApplyRefused => self.deed("applies", "rejected"),
            Path::Echoed => self.bed.knobs.echoed() > 0,
            Path::UnknownClientBlocked => self.events("blocked: forgotten-node") > 0,
            Path::SaidDone => self.fact(|f| matches!(f, Fact::Misfortune { what } if what == "says-done")),
            Path::SaidFailed => self.fact(|f| matches!(f, Fact::Misfortune { what } if what == "fails-done")),
            Path::Regranted => {
                self.events("is elected to upgrade") > 1 && self.events("upgrade-database main done") > 0
            }
            Path::RestoredBetween => {
                self.events("set is restored") > 0 && self.bed.people.outcome() == Some(Outcome::Completed)
            }
            Path::LongPause => self.strikes.iter().any(|s| s.kind.pauses() && s.lasts > self.lost_after),
            Path::TakenUntouched => self.taken(|schema| schema == OLD.1),
            Path::TakenTouched => self.taken(|schema| schema > OLD.1 && schema < NEW.1),
            Path::TakenFinished => self.taken(|schema| schema == NEW.1),
            Path::VoteAnew => self.voted_anew(),
            Path::Completed => self.bed.people.outcome() == Some(Outcome::Completed),
            Path::Aborted => self.bed.people.outcome() == Some(Outcome::Aborted),
            Path::Restored => self.bed.people.outcome() == Some(Outcome::Restored),
            Path::TwinAdmitted => self.fact(|fact| *fact == Fact::TwinAdmitted),
            Path::TwinRefused => self.fact(|fact| *fact == Fact::TwinRefused),
            Path::WaitedByHand => self.waited_by_hand(),
            Path::HeldForLeftOut => self.bed.people.was_told("may-run"),
            Path::NeedsPerson => matches!(self.bed.people.outcome(), Some(Outcome::NeedsPerson(_))),
            Path::BackupRefused => self.fact(|fact| matches!(fact, Fact::BackupRefused { .. })),
            Path::SessionForced => self.fact(|f| matches!(f, Fact::Forced { sessions } if *sessions > 0)),
            Path::PageWaited => self.fact(|fact| *fact == Fact::Page { in_time: true }),
            Path::PageMissed => self.fact(|fact| *fact == Fact::Page { in_time: false }),
            Path::KeptOut => self.kept_out(),
            Path::LockoutLost => self.fact(|f| matches!(f, Fact::FailedOver { lost_lockout: true, .. })),
            Path::MigrationLost => self.fact(|f| matches!(f, Fact::FailedOver { lost_migration: true, .. })),
            Path::RestoreLost => self.fact(|f| matches!(f, Fact::FailedOver { lost_restore: true, .. })),
            Path::UnlockLost => self.fact(|f| matches!(f, Fact::FailedOver { lost_unlock: true, .. })),
            Path::InstanceExcluded => self.deed("excludes instance", "applied"),
            Path::SetAside => self.events(" is set aside") > 0,
            Path::ExcludedAlone => self.events(" is excluded by policy.on_failure") > 0,
            Path::Reinstated => self.events("the new release is put back in service") > 0,
            Path::RolledBackAlone => {
                self.events("automatic rollback begins") > 0
                    && self.events("restore by") == 0
                    && self.bed.people.outcome() == Some(Outcome::Restored)
            }
            Path::Recorded => self.fact(|fact| *fact == Fact::Recorded),
            Path::Kept => self.fact(|fact| matches!(fact, Fact::Carried { .. })),
            Path::Consented => self.fact(|fact| *fact == Fact::RestoreRefused) && self.took(Path::Kept),
            Path::RefusedAndReinstated => {
                self.fact(|fact| *fact == Fact::RestoreRefused)
                    && self.took(Path::Reinstated)
                    && !self.took(Path::GivenUp)
            }
            Path::GivenUp => self.deed("gives up", "applied") && self.took(Path::Reinstated),
            Path::Discarded => {
                self.deed("restores", "applied")
                    && self.took(Path::Recorded)
                    && self.took(Path::Restored)
                    && !self.took(Path::Kept)
            }
            Path::SwitchedEarly => self.switched_early(),
            Path::StayEnded => self.fact(|fact| *fact == Fact::StayEnded),
            Path::StayedInVain => self.fact(|f| *f == Fact::Stayed) && !self.fact(|f| *f == Fact::StayEnded),
        }
    }

    fn events(&self, text: &str) -> usize {
        let tells = |o: &&Observation| matches!(&o.seen, Seen::Event { text: t, .. } if t.contains(text));
        self.seen.iter().filter(tells).count()
    }

    fn fact(&self, wanted: impl Fn(&Fact) -> bool) -> bool {
        self.lines.iter().any(|line| wanted(&line.fact))
    }

    fn deed(&self, what: &str, answer: &str) -> bool {
        self.deeds.iter().any(|deed| deed.what.contains(what) && deed.answer.contains(answer))
    }

    /// A migrating node was lost, and what the database was when its lockout was verified.
    fn taken(&self, checked: impl Fn(u32) -> bool) -> bool {
        let lost = self.seen.iter().find_map(|o| match &o.seen {
            Seen::Event { text, .. } if text.contains("HALT: upgrader-lost") => Some(o.at),
            _ => None,
        });
        let out = |line: &&Line, lost: u64| {
            line.at >= lost && matches!(line.fact, Fact::MigrationLockedOut { schema, .. } if checked(schema))
        };
        lost.is_some_and(|lost| self.lines.iter().any(|line| out(&line, lost)))
    }

    /// Bytes of a machine's store were lost with its power, and it voted in a later term than before.
    fn voted_anew(&self) -> bool {
        let vote = |o: &&Observation, who: &MemberName| match o.seen {
            Seen::Vote { term, .. } if o.who == *who => Some((o.at, term)),
            _ => None,
        };
        self.bed.losses.iter().any(|(who, lost)| {
            let votes: Vec<_> = self.seen.iter().filter_map(|o| vote(&o, who)).collect();
            let before = votes.iter().filter(|(at, _)| at <= lost).map(|(_, term)| *term).max();
            votes.iter().any(|(at, term)| at > lost && Some(*term) > before)
        })
    }

    /// A node began to lead between a migration attempt's opening and its end.
    fn leader_changed_in_grant(&self) -> bool {
        let mut open = false;
        self.seen.iter().any(|observation| {
            match &observation.seen {
                Seen::Event { text, .. } if text.contains("is elected to upgrade") => open = true,
                Seen::Event { text, .. } if text.contains("close-grant main done") => open = false,
                Seen::Leading { leading: true, .. } => return open,
                _ => {}
            }
            false
        })
    }

    /// A process began on a machine where an upgrade was running.
    fn adopted(&self) -> bool {
        let mut running: BTreeMap<Token, (MemberName, u64)> = BTreeMap::new();
        let mut spans = Vec::new();
        for line in &self.lines {
            match &line.fact {
                Fact::UpgradeBegan { token, migrating_node } => {
                    running.insert(*token, (migrating_node.clone(), line.at));
                }
                Fact::UpgradeEnded { token, .. } => {
                    if let Some((migrating_node, began)) = running.remove(token) {
                        spans.push((migrating_node, began, line.at));
                    }
                }
                _ => {}
            }
        }
        self.seen.iter().any(|o| {
            matches!(o.seen, Seen::Started { .. })
                && spans.iter().any(|(migrating_node, began, ended)| {
                    o.who == *migrating_node && (*began..*ended).contains(&o.at)
                })
        })
    }

    fn switched_early(&self) -> bool {
        let from_begin = self.lines.iter().skip_while(|line| !matches!(line.fact, Fact::UpgradeBegan { .. }));
        from_begin
            .take_while(|line| {
                !matches!(line.fact, Fact::UpgradeEnded { .. } | Fact::MigrationLockedOut { .. })
            })
            .any(|line| matches!(line.fact, Fact::Linked { .. }))
    }

    /// Somebody started the application by hand, and the database did not let it in.
    fn kept_out(&self) -> bool {
        let refused = |at: u64| {
            self.lines.iter().any(|line| line.at == at && matches!(line.fact, Fact::Refused { .. }))
        };
        self.strikes.iter().any(|strike| strike.kind == Kind::StartedByHand && refused(strike.at))
    }

    /// An agent began a life while a person had not yet done what one of its steps waits for.
    fn waited_by_hand(&self) -> bool {
        let world = self.bed.world.lock();
        let began = |member: &MemberName, span: std::ops::Range<u64>| {
            let begins = |o: &&Observation| matches!(o.seen, Seen::Started { .. }) && o.who == *member;
            self.seen.iter().filter(begins).any(|o| span.contains(&o.at))
        };
        world.errands.iter().any(|errand| began(&errand.member, errand.told..errand.done))
    }

    /// An outcome was committed within a tenth of a second of an abort.
    fn abort_raced(&self) -> bool {
        let outcome = |text: &str| text.ends_with(" done") || text.contains(" failed: ");
        let outcomes: Vec<u64> = self
            .seen
            .iter()
            .filter(|o| matches!(&o.seen, Seen::Event { text, .. } if outcome(text)))
            .map(|o| o.at)
            .collect();
        let aborts = self.deeds.iter().filter(|deed| deed.what.contains("aborts") && deed.applied);
        aborts.into_iter().any(|deed| outcomes.iter().any(|at| at.abs_diff(deed.at) < 100))
    }
}
