//! What goes wrong when, decided by the seed alone.

use super::{
    failover,
    kind::{Kind, Victim},
    lost::Lost,
    random::{EARLY, fault, hard, lasts, pick},
};
use crate::{
    cluster::Shape,
    people::Order,
    story::Story,
    world::{Thing, Tool},
};
use lockkeeper_core::plan::ActionKind;
use rand::{RngExt, SeedableRng as _, rngs::StdRng};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// So long after the rollout began, ms.
    After(u64),
    /// So long after a migration attempt was opened, ms.
    InGrant(u64),
    /// So long after a step of this kind was handed out, ms.
    On(ActionKind, u64),
    /// As soon as a step waits for a person who does it by hand.
    ByHand,
    /// As soon as a step of this kind is handed out in a rollback that restores the backup.
    InRollback(ActionKind),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    pub trigger: Trigger,
    pub kind: Kind,
    /// How long it lasts, ms; without meaning for what happens in a moment.
    pub lasts: u64,
}

/// Everything a seed decides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    pub shape: Shape,
    /// Longest ordinary delay of a message, ms.
    pub latency_max: u64,
    /// Entries between snapshots.
    pub snapshot_entries: u64,
    /// People do what `why` says while faults last, too.
    pub eager: bool,
    /// A member that was out of the balancer before anything began.
    pub out_before: Option<usize>,
    /// The operator tries to start the plan before it is approved.
    pub hasty: bool,
    pub faults: Vec<Fault>,
}

/// Every eighth seed has a statement to the fencing table that arrives late. Chosen by its number and drawn by itself, so
/// that it changes nothing else that seeds decide.
const LATE_EVERY: u64 = 8;
const LATE_AT: u64 = 4;

/// Every sixteenth seed has a plan that answers a lost upgrader by itself, a tool that leaves half-done schemas, and a
/// migrating node that is lost in the middle of its work. Chosen by its number and drawn by itself, too.
const REGRANTS_EVERY: u64 = 16;
const REGRANTS_AT: u64 = 10;

/// Faults of one seed.
const FAULTS: std::ops::RangeInclusive<usize> = 1..=6;

impl Schedule {
    /// One in which nothing goes wrong, with a tool whose database a person need not restore.
    pub fn quiet(seed: u64) -> Self {
        let tool = if seed.is_multiple_of(2) { Tool::Resumes } else { Tool::Transactional };
        let shape = Shape {
            witness: true,
            lost_after: 3,
            max_failures: 0,
            tool,
            regrants: false,
            story: Story::of(seed),
        };
        Self {
            shape,
            latency_max: 5,
            snapshot_entries: 40,
            eager: true,
            out_before: None,
            hasty: false,
            faults: Vec::from_iter((shape.story == Story::Rollback).then(|| taken_back(seed))),
        }
    }

    pub fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed ^ 0x5eed);
        let tool = match random.random_range(0..10) {
            0..6 => Tool::Transactional,
            6..9 => Tool::Resumes,
            _ => Tool::Fragile,
        };
        let story = Story::of(seed);
        if story == Story::Alone {
            return Self { eager: false, faults: vec![lasting(seed)], ..Self::quiet(seed) };
        }
        let tool =
            if story == Story::Failover && failover::is_mid_migration(seed) { Tool::Resumes } else { tool };
        let regrants = story == Story::Upgrade && seed % REGRANTS_EVERY == REGRANTS_AT;
        let shape = Shape {
            witness: random.random_bool(0.6),
            lost_after: random.random_range(2..5),
            max_failures: if random.random_bool(0.3) { 2 } else { 0 },
            tool: if regrants || story == Story::Restore { Tool::Fragile } else { tool },
            regrants,
            story,
        };
        let lost = shape.lost_after * 1000;
        let count = random.random_range(FAULTS);
        let mut faults: Vec<Fault> = (0..count).map(|_| fault(&mut random, lost)).collect();
        // Most seeds have at least one fault where it hurts most.
        if random.random_bool(0.6) && !faults.iter().any(|f| matches!(f.trigger, Trigger::InGrant(_))) {
            let trigger = Trigger::InGrant(random.random_range(0..2_500));
            let kind = hard(&mut random);
            faults.push(Fault { trigger, kind, lasts: lasts(&mut random, lost) });
        }
        match shape.story {
            Story::Upgrade | Story::Ladder if seed % LATE_EVERY == LATE_AT => faults.push(late(seed)),
            Story::Upgrade | Story::Ladder | Story::Alone => {}
            Story::Restart => one_by_one(seed, &mut faults),
            Story::Twin => faults.push(twin(seed)),
            Story::Restore => faults.push(cut_off(seed)),
            Story::Product(product) => {
                faults.push(at_own_step(seed, product.own_steps(), lost));
                faults.extend(of_the_matrix(seed));
                faults.push(Fault { trigger: Trigger::ByHand, kind: Kind::Kill(Victim::ByHand), lasts: 0 });
            }
            Story::Unattended => {
                faults.truncate(2);
                faults.push(failure(seed, lost));
            }
            Story::Packages => {
                faults.truncate(2);
                faults.push(at_own_step(seed, &[ActionKind::SwitchRelease], lost));
            }
            Story::Rollback => {
                faults.truncate(1);
                let step = *pick(&mut random, &failover::ROLLBACK);
                let (kind, lasts) = (hard(&mut random), lasts(&mut random, lost));
                faults.extend([taken_back(seed), Fault { trigger: Trigger::InRollback(step), kind, lasts }]);
            }
            Story::Stay => faults.extend(in_the_stay(seed, lost)),
            Story::Failover => {
                // With more, few runs would reach their last steps while faults last.
                faults.truncate(2);
                faults.extend(failover::faults(seed));
            }
            Story::LeftOut => {
                // Where several are lost, too few are left to go on.
                faults.truncate(1);
                faults.push(given_up(seed));
            }
        }
        if regrants {
            faults.push(migrating_node_lost(seed, lost));
        }
        Self {
            shape,
            latency_max: *pick(&mut random, &[2, 5, 5, 20, 60]),
            snapshot_entries: *pick(&mut random, &[20, 40, 80, 10_000]),
            // Whoever only looks when all is well again leaves nobody out, and has no new backup taken.
            eager: random.random_bool(0.6)
                || matches!(story, Story::LeftOut | Story::Stay | Story::Failover | Story::Rollback)
                || spoils(&faults),
            out_before: random.random_bool(0.15).then(|| random.random_range(0..3)),
            hasty: random.random_bool(0.2),
            faults,
        }
    }
}

/// A statement about the migration attempt or the lockout arrives after its agent has repeated it and others have moved on:
/// its token must be refused as stale.
fn late(seed: u64) -> Fault {
    let mut random = StdRng::seed_from_u64(seed ^ 0x1a7e);
    let acts = [ActionKind::LockOut, ActionKind::AdmitMigration, ActionKind::CloseGrant, ActionKind::Unlock];
    let act = *pick(&mut random, &acts);
    let trigger = Trigger::On(act, 0);
    Fault {
        trigger,
        kind: Kind::Late { dies: random.random_bool(0.7) },
        lasts: random.random_range(1_500..6_000),
    }
}

/// The migrating node falls silent while its tool runs.
fn migrating_node_lost(seed: u64, lost: u64) -> Fault {
    let mut random = StdRng::seed_from_u64(seed ^ 0x2e9a);
    let trigger = Trigger::On(ActionKind::UpgradeDatabase, random.random_range(100..900));
    let kinds = [
        Kind::Power(Victim::MigratingNode),
        Kind::Suspend(Victim::MigratingNode),
        Kind::Partition(Victim::MigratingNode),
    ];
    let kind = *pick(&mut random, &kinds);
    Fault { trigger, kind, lasts: lost + random.random_range(1_000..4_000) }
}

/// The migration is cut off, steps go wrong from some step on, or the new release does not become healthy.
fn failure(seed: u64, lost: u64) -> Fault {
    let mut random = StdRng::seed_from_u64(seed ^ 0xfa11);
    match seed % 4 {
        0 => cut_off(seed),
        1 => migrating_node_lost(seed, lost),
        2 => Fault {
            trigger: Trigger::On(*pick(&mut random, &EARLY), 0),
            kind: Kind::Misfortune(500),
            lasts: 700,
        },
        _ => Fault { trigger: Trigger::On(ActionKind::Unlock, 0), kind: Kind::Misfortune(500), lasts: 1_500 },
    }
}

/// The operator goes back as soon as users are let in. It lasts because no order is obeyed once the faults are over.
fn taken_back(seed: u64) -> Fault {
    let order = if seed.is_multiple_of(7) { Order::Restore } else { Order::Rollback };
    Fault { trigger: Trigger::On(ActionKind::Admit, 0), kind: Kind::Person(order), lasts: 3_000 }
}

/// All members are copied while the database is made ready; their copies wake up at once or when everything is over.
fn twin(seed: u64) -> Fault {
    let mut random = StdRng::seed_from_u64(seed ^ 0x2222);
    let acts = [ActionKind::Backup, ActionKind::LockOut, ActionKind::CreateLogin, ActionKind::AdmitMigration];
    let trigger = Trigger::On(*pick(&mut random, &acts), random.random_range(0..100));
    Fault {
        trigger,
        kind: Kind::Twin(random.random_range(0..2_000)),
        lasts: random.random_range(3_000..6_000),
    }
}

/// The upgrader's machine loses its power when the tool has changed something.
fn cut_off(seed: u64) -> Fault {
    let mut random = StdRng::seed_from_u64(seed ^ 0xc0ff);
    let trigger = Trigger::On(ActionKind::UpgradeDatabase, random.random_range(300..1_200));
    Fault { trigger, kind: Kind::Power(Victim::MigratingNode), lasts: random.random_range(500..4_000) }
}

/// A failure that does not pass by itself: a member dies at some step, or the new release cannot start on one member or on any.
fn lasting(seed: u64) -> Fault {
    use ActionKind::{Backup, Prove, StartService, StopService, SwitchRelease, Unlock, UpgradeDatabase};
    let mut random = StdRng::seed_from_u64(seed ^ 0xa10e);
    // The witness is the first machine.
    let who = Victim::Number(random.random_range(1..4));
    let step = *pick(
        &mut random,
        &[StopService, Backup, UpgradeDatabase, SwitchRelease, Unlock, StartService, Prove],
    );
    let (trigger, kind) = match seed % 6 {
        0 => {
            (Trigger::On(UpgradeDatabase, random.random_range(100..900)), Kind::Power(Victim::MigratingNode))
        }
        1 => (Trigger::After(0), Kind::CannotStart(None)),
        2 | 3 => (Trigger::After(0), Kind::CannotStart(Some(who))),
        _ => (Trigger::On(step, random.random_range(0..50)), Kind::Power(who)),
    };
    Fault { trigger, kind, lasts: 30_000 }
}

/// A member is lost before it is stopped, for longer than the others need up to the database's opening. Its number says how.
fn given_up(seed: u64) -> Fault {
    let mut random = StdRng::seed_from_u64(seed ^ 0x90be);
    let lost = match seed % 4 {
        0 => Lost::Power,
        1 => Lost::Link { pulled: false },
        2 => Lost::Agent,
        _ => Lost::Link { pulled: true },
    };
    // A witness is the first machine, if there is one, and has no application.
    let who = Victim::Number(random.random_range(1..4));
    let acts = [ActionKind::StageRelease, ActionKind::Drain];
    let trigger = Trigger::On(*pick(&mut random, &acts), random.random_range(0..50));
    Fault { trigger, kind: Kind::Lost(who, lost), lasts: random.random_range(15_000..24_000) }
}

/// Whoever works a step that only some products have is lost there.
fn at_own_step(seed: u64, own: &[ActionKind], lost: u64) -> Fault {
    let mut random = StdRng::seed_from_u64(seed ^ 0x0b0d);
    let trigger = Trigger::On(*pick(&mut random, own), random.random_range(0..100));
    let who = Victim::Worker;
    let kinds =
        [Kind::Kill(who), Kind::Power(who), Kind::Partition(who), Kind::Stop(who), Kind::Suspend(who)];
    Fault { trigger, kind: *pick(&mut random, &kinds), lasts: lasts(&mut random, lost) }
}

/// Somebody is lost while the migration attempt is closed or the first start takes over, and again while it serves or
/// is replaced.
fn in_the_stay(seed: u64, lost: u64) -> [Fault; 2] {
    let mut random = StdRng::seed_from_u64(seed ^ 0x57a9);
    let acts = [ActionKind::CloseGrant, ActionKind::Unlock, ActionKind::StartService, ActionKind::Prove];
    let first = if seed % LATE_EVERY == LATE_AT { late(seed) } else { at_own_step(seed, &acts, lost) };
    let trigger = Trigger::On(ActionKind::Admit, random.random_range(0..5_000));
    [first, Fault { trigger, kind: hard(&mut random), lasts: lasts(&mut random, lost) }]
}

/// What `docs/internals/matrix.md` says of every product and chance brings too rarely, in turn.
fn of_the_matrix(seed: u64) -> Vec<Fault> {
    let on = |step, after, kind, lasts| Fault { trigger: Trigger::On(step, after), kind, lasts };
    let even = seed.is_multiple_of(2);
    let mut faults = match seed % 4 {
        0 => vec![on(ActionKind::Drain, 0, Kind::Cut(Victim::Worker, Thing::Balancer), 3_000)],
        1 => vec![Fault { trigger: Trigger::After(0), kind: Kind::Misfortune(200), lasts: 8_000 }],
        // Whoever leads is started again while the rollout waits for a person.
        2 => vec![
            on(ActionKind::UpgradeDatabase, 0, Kind::Person(Order::Pause), 4_000),
            on(ActionKind::UpgradeDatabase, 700, Kind::Kill(Victim::Leader), 1_000),
        ],
        _ => vec![on(ActionKind::Drain, 0, Kind::Person(Order::ApplyAgain), 0)],
    };
    faults.extend(match (seed / 4) % 4 {
        0 => vec![on(ActionKind::ProveBackup, 0, Kind::Backup { written: even }, 0)],
        1 => vec![
            Fault { trigger: Trigger::After(0), kind: Kind::Sticky, lasts: 0 },
            // The copies wake up when the originals have gone on, and are told from them by that.
            on(ActionKind::Backup, 0, Kind::Twin(1_000), 5_000),
        ],
        2 => vec![on(ActionKind::StartService, 0, Kind::Page { late: even }, 4_000)],
        _ => vec![on(ActionKind::UpgradeDatabase, 0, Kind::StartedByHand, 0)],
    });
    faults
}

/// Whether a backup is refused, which only people can answer.
fn spoils(faults: &[Fault]) -> bool {
    faults.iter().any(|fault| matches!(fault.kind, Kind::Backup { .. }))
}

/// A rolling rollout works no database, so what waits for that strikes while a member passes.
fn one_by_one(seed: u64, faults: &mut [Fault]) {
    let mut random = StdRng::seed_from_u64(seed ^ 0x0b70);
    for fault in faults {
        let waits = match fault.trigger {
            Trigger::After(_) | Trigger::ByHand | Trigger::InRollback(_) => false,
            Trigger::InGrant(_) => true,
            Trigger::On(kind, _) => !PASS.contains(&kind),
        };
        if waits {
            fault.trigger = Trigger::On(*pick(&mut random, &PASS), random.random_range(0..150));
        }
    }
}

/// What a member passes in a rolling rollout.
const PASS: [ActionKind; 5] = [
    ActionKind::Drain,
    ActionKind::StopService,
    ActionKind::StartService,
    ActionKind::Prove,
    ActionKind::Admit,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_decides_everything() {
        for seed in 0..50 {
            assert_eq!(Schedule::new(seed), Schedule::new(seed));
        }
        assert_ne!(Schedule::new(1), Schedule::new(2));
    }

    #[test]
    fn most_seeds_aim_at_the_open_grant() {
        let aims = |seed: &u64| {
            Schedule::new(*seed).faults.iter().any(|fault| matches!(fault.trigger, Trigger::InGrant(_)))
        };
        let aimed = (0..1_000).filter(aims).count();
        assert!(aimed > 800, "{aimed} of 1000");
    }
}
