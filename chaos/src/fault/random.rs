//! Single faults, drawn at random.

use super::{Fault, Kind, Trigger, kind::Victim};
use crate::{people::Order, world::Thing};
use lockkeeper_core::plan::ActionKind;
use rand::{RngExt, rngs::StdRng};

pub(super) fn pick<'a, T>(random: &mut StdRng, all: &'a [T]) -> &'a T {
    &all[random.random_range(0..all.len())]
}

fn victim(random: &mut StdRng) -> Victim {
    match random.random_range(0..10) {
        0..3 => Victim::Leader,
        3..6 => Victim::MigratingNode,
        6..8 => Victim::Executor,
        8 => Victim::Worker,
        _ => Victim::Number(random.random_range(0..4)),
    }
}

/// Before the point of no return an abort is accepted, and an unknown client can still connect.
pub(super) const EARLY: [ActionKind; 9] = [
    ActionKind::StageRelease,
    ActionKind::Drain,
    ActionKind::StopService,
    ActionKind::ProveNoWriters,
    ActionKind::Backup,
    ActionKind::ProveBackup,
    ActionKind::LockOut,
    ActionKind::CreateLogin,
    ActionKind::AdmitMigration,
];

/// What an offline rollout and its restore are made of; a fault that waits for another step would never strike.
const OFFLINE: [ActionKind; 18] = [
    ActionKind::StageRelease,
    ActionKind::Drain,
    ActionKind::StopService,
    ActionKind::ProveNoWriters,
    ActionKind::Backup,
    ActionKind::ProveBackup,
    ActionKind::LockOut,
    ActionKind::CreateLogin,
    ActionKind::AdmitMigration,
    ActionKind::UpgradeDatabase,
    ActionKind::CloseGrant,
    ActionKind::Unlock,
    ActionKind::SwitchRelease,
    ActionKind::StartService,
    ActionKind::Prove,
    ActionKind::Admit,
    ActionKind::Run,
    ActionKind::RestoreDatabase,
];

/// When a kind of fault strikes, where not just any time will do.
fn aimed(random: &mut StdRng, kind: Kind) -> Option<(Trigger, u64)> {
    match kind {
        Kind::Person(Order::Abort) if random.random_bool(0.8) => {
            Some((Trigger::On(*pick(random, &EARLY), random.random_range(0..200)), 0))
        }
        Kind::UnknownClient => {
            // The backup is taken behind the lockout, where nobody gets in.
            let at = match *pick(random, &EARLY) {
                ActionKind::Backup | ActionKind::ProveBackup => ActionKind::LockOut,
                other => other,
            };
            Some((Trigger::On(at, random.random_range(0..100)), 1_500))
        }
        Kind::Misfortune(_) | Kind::Slowness(_) | Kind::Echo(_) => {
            Some((Trigger::After(random.random_range(0..3_000)), 8_000))
        }
        _ => None,
    }
}

fn trigger(random: &mut StdRng) -> Trigger {
    match random.random_range(0..10) {
        0..5 => Trigger::InGrant(random.random_range(0..2_500)),
        5..8 => Trigger::On(*pick(random, &OFFLINE), random.random_range(0..150)),
        _ => Trigger::After(random.random_range(0..6_000)),
    }
}

pub(super) fn fault(random: &mut StdRng, lost: u64) -> Fault {
    let kind = kind(random);
    let trigger = trigger(random);
    let lasts = lasts(random, lost);
    let (trigger, lasts) = aimed(random, kind).unwrap_or((trigger, lasts));
    Fault { trigger, kind, lasts }
}

/// Every third fault lasts longer than any time-out.
pub(super) fn lasts(random: &mut StdRng, lost: u64) -> u64 {
    match random.random_range(0..3) {
        0 => random.random_range(100..1_000),
        1 => random.random_range(1_000..lost),
        _ => random.random_range(lost..lost + 4_000),
    }
}

/// What hurts most inside an open migration attempt.
pub(super) fn hard(random: &mut StdRng) -> Kind {
    let who = if random.random_bool(0.6) { Victim::MigratingNode } else { Victim::Executor };
    match random.random_range(0..8) {
        0..2 => Kind::Partition(who),
        2 => Kind::Kill(who),
        3 => Kind::Power(who),
        4 => Kind::Torn(who, random.random_range(1..8)),
        5 => Kind::Stop(who),
        _ => Kind::Suspend(who),
    }
}

fn kind(random: &mut StdRng) -> Kind {
    let who = victim(random);
    match random.random_range(0..100) {
        0..6 => Kind::Loss(who, *pick(random, &[5, 20, 100])),
        6..11 => Kind::Delay(who, *pick(random, &[100, 400, 1_500])),
        11..15 => Kind::Hold(who),
        15..25 => Kind::Partition(who),
        25..29 => Kind::Mute(who),
        29..33 => Kind::Deaf(who),
        33..42 => Kind::Kill(who),
        42..48 => Kind::Power(who),
        48..56 => Kind::Torn(who, random.random_range(1..8)),
        56..63 => Kind::Stop(who),
        63..70 => Kind::Suspend(who),
        70..73 => Kind::Skew(who, *pick(random, &[-3_600_000, -5_000, 5_000, 3_600_000])),
        73..75 => Kind::Drift(who, *pick(random, &[-500, 500])),
        75..78 => Kind::Cut(who, Thing::Database),
        78..79 => Kind::Cut(who, Thing::Balancer),
        79..83 => Kind::Misfortune(*pick(random, &[100, 400])),
        83..85 => Kind::Slowness(random.random_range(2..5)),
        85..89 => Kind::UnknownClient,
        89..92 => Kind::Echo(500),
        92..94 => Kind::Replay(who),
        94 => Kind::Person(Order::Pause),
        95..99 => Kind::Person(Order::Abort),
        _ => Kind::Person(Order::ApplyAgain),
    }
}
