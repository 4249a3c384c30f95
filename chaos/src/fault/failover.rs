//! The faults of a replicated database, drawn from a random stream of their own.

use super::{Fault, Kind, Trigger, random::pick};
use crate::people::Order;
use lockkeeper_core::plan::ActionKind;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

const FORWARD: [ActionKind; 10] = [
    ActionKind::ProveNoWriters,
    ActionKind::LockOut,
    ActionKind::Backup,
    ActionKind::ProveBackup,
    ActionKind::CreateLogin,
    ActionKind::AdmitMigration,
    ActionKind::CloseGrant,
    ActionKind::SwitchRelease,
    ActionKind::Unlock,
    ActionKind::Admit,
];

pub(super) const ROLLBACK: [ActionKind; 4] =
    [ActionKind::ProveNoWriters, ActionKind::LockOut, ActionKind::RestoreDatabase, ActionKind::Unlock];

/// Every eighth seed aims at the middle of a migration whose tool could resume, where the schema's version misleads most.
pub(super) const fn is_mid_migration(seed: u64) -> bool {
    seed % 8 == 5
}

/// By the seed's number: at one step, in the migration and the restore after it, in a rollback with users back, or at two steps.
pub(super) fn faults(seed: u64) -> Vec<Fault> {
    let random = &mut StdRng::seed_from_u64(seed ^ 0xfa11);
    if is_mid_migration(seed) {
        let trigger = Trigger::On(ActionKind::UpgradeDatabase, random.random_range(300..700));
        return vec![Fault { trigger, kind: Kind::Failover, lasts: random.random_range(100..400) }];
    }
    let mut faults = Vec::new();
    let step = Trigger::On(*pick(random, &FORWARD), 0);
    let triggers = match seed % 4 {
        0 => vec![step],
        1 => vec![
            Trigger::On(ActionKind::UpgradeDatabase, random.random_range(0..500)),
            Trigger::On(ActionKind::RestoreDatabase, 0),
        ],
        2 => {
            let trigger = Trigger::On(ActionKind::Admit, 0);
            faults.push(Fault { trigger, kind: Kind::Person(Order::Rollback), lasts: 0 });
            if seed % 8 == 6 {
                // Long enough for the restore to finish on the old primary, which chance alone rarely brings.
                let trigger = Trigger::InRollback(ActionKind::RestoreDatabase);
                faults.push(Fault { trigger, kind: Kind::Failover, lasts: random.random_range(500..1_500) });
                return faults;
            }
            vec![Trigger::InRollback(*pick(random, &ROLLBACK))]
        }
        _ => vec![step, Trigger::On(*pick(random, &FORWARD), 0)],
    };
    for trigger in triggers {
        let kind = match random.random_range(0..10) {
            0 => Kind::StandbyLost,
            1 => Kind::Switchover,
            _ => Kind::Failover,
        };
        let longest = *pick(random, &[200, 1_000, 4_000]);
        faults.push(Fault { trigger, kind, lasts: random.random_range(0..longest) });
    }
    faults
}
