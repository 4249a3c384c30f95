//! Seeds of core, leader loop and agent without Raft and network, and what they went through.

mod short;

use lockkeeper_chaos::{
    paths::Path,
    product::Product,
    report::show,
    story::Story,
    sweep::{light, table::table},
};

/// With those of the later stories 3,700: each path of [`MUST`] is taken by 30 and more. How long they take is in `docs/internals/simulation.md`.
const SEEDS: u64 = 3_700 - STORIES.len() as u64 * STORY_SEEDS;

/// Seeds that take each of [`MUST`], at least.
const TAKEN_MIN: usize = 20;

/// A path that no seed takes is not tested, whatever the oracles say. Those of stores and votes are the whole tier's.
const MUST: [Path; 24] = [
    Path::FaultInGrant,
    Path::FaultOnMigratingNode,
    Path::LeaderChangedInGrant,
    Path::MigratingNodeLost,
    Path::AgentLost,
    Path::SecondGrant,
    Path::ExecutorChanged,
    Path::LongSilence,
    Path::TornJournal,
    Path::SnapshotTaken,
    Path::StaleRefused,
    Path::UpgradeRefused,
    Path::GivenBack,
    Path::Retried,
    Path::AbortRaced,
    Path::Echoed,
    Path::UnknownClientBlocked,
    Path::LongPause,
    Path::TakenUntouched,
    Path::TakenTouched,
    Path::TakenFinished,
    Path::RestoredBetween,
    Path::Recorded,
    Path::Completed,
];

/// Seeds of each later story, and the path that each of them is there for.
const STORY_SEEDS: u64 = 200;
const STORIES: [(Story, Path); 9] = [
    (Story::Restart, Path::Completed),
    (Story::Ladder, Path::Completed),
    (Story::Twin, Path::TwinRefused),
    (Story::Restore, Path::Restored),
    (Story::LeftOut, Path::HeldForLeftOut),
    (Story::Stay, Path::StayEnded),
    (Story::Unattended, Path::RolledBackAlone),
    (Story::Alone, Path::ExcludedAlone),
    (Story::Packages, Path::SwitchedEarly),
];

#[test]
fn every_later_story_keeps_every_invariant_and_ends() {
    for (story, path) in STORIES {
        let first = story.before() + 1;
        let table = table(&light((first..first + short::seeds(STORY_SEEDS)).collect(), None), None);
        show(&format!("simulation of the story {story:?}"), &table.to_string());
        assert!(table.failed.is_empty(), "seeds {:?} failed, see above", table.failed);
        let taken = table.paths.get(path.as_str()).copied().unwrap_or_default();
        assert!(taken >= short::taken_min(TAKEN_MIN), "{taken} seeds took {path:?}");
        for path in [Path::Kept, Path::Consented].iter().filter(|_| story == Story::Unattended) {
            assert!(table.paths.contains_key(path.as_str()), "no seed took {path:?}");
        }
    }
}

/// Its rollout is aborted without a member that was never drained, whose agent then returns.
#[test]
fn a_member_that_still_gets_users_is_not_stopped_when_its_agent_returns() {
    let table = table(&light(vec![12_000_318], None), None);
    assert!(table.failed.is_empty(), "{table}");
}

/// These seeds come on top of the 3,700.
#[test]
fn a_rollback_loses_only_what_its_preview_named() {
    let first = Story::Rollback.before() + 1;
    let table = table(&light((first..first + short::seeds(STORY_SEEDS)).collect(), None), None);
    show("simulation of rollbacks while users write", &table.to_string());
    assert!(table.failed.is_empty(), "seeds {:?} failed, see above", table.failed);
    for path in [Path::Kept, Path::Consented, Path::RefusedAndReinstated, Path::GivenUp, Path::Discarded] {
        let taken = table.paths.get(path.as_str()).copied().unwrap_or_default();
        assert!(taken >= short::taken_min(TAKEN_MIN / 4), "{taken} seeds took {path:?}");
    }
}

/// These seeds come on top of the 3,700.
#[test]
fn a_database_that_fails_over_keeps_every_invariant_and_ends() {
    let first = Story::Failover.before() + 1;
    let table = table(&light((first..first + short::seeds(STORY_SEEDS)).collect(), None), None);
    show("simulation of a replicated database", &table.to_string());
    assert!(table.failed.is_empty(), "seeds {:?} failed, see above", table.failed);
    assert!(!table.paths.contains_key(Path::NeedsPerson.as_str()), "the advice ends every run");
    let lost = [Path::LockoutLost, Path::MigrationLost, Path::RestoreLost, Path::UnlockLost];
    for path in lost.into_iter().chain([Path::InstanceExcluded, Path::Completed, Path::Restored]) {
        let taken = table.paths.get(path.as_str()).copied().unwrap_or_default();
        assert!(taken >= short::taken_min(TAKEN_MIN / 2), "{taken} seeds took {path:?}");
    }
}

/// Seeds of each product's own plan. They are longer than others, and come on top of the 3,700.
const PRODUCT_SEEDS: u64 = 60;

/// Faults that `docs/internals/matrix.md` names for every product.
const MATRIX: [&str; 17] = [
    "kill",
    "power loss",
    "power loss in a sync",
    "stop (process)",
    "suspend (machine)",
    "partition",
    "cut from balancer",
    "effects go wrong",
    "person pauses",
    "person applies again",
    "backup cut short",
    "written after the backup",
    "sessions never end",
    "status page slow",
    "status page over its limit",
    "application started by hand",
    "whole group copied",
];

/// What came of those that could strike without any consequence.
const OUTCOMES: [Path; 6] = [
    Path::BackupRefused,
    Path::SessionForced,
    Path::PageWaited,
    Path::PageMissed,
    Path::KeptOut,
    Path::TwinRefused,
];

#[test]
fn every_product_keeps_every_invariant_and_ends() {
    for product in Product::ALL {
        let first = Story::Product(product).before() + 1;
        let table = table(&light((first..first + PRODUCT_SEEDS).collect(), None), None);
        show(&format!("simulation of {product:?}"), &table.to_string());
        assert!(table.failed.is_empty(), "seeds {:?} failed, see above", table.failed);
        let missed: Vec<_> = MATRIX.iter().filter(|fault| !table.faults.contains_key(**fault)).collect();
        assert!(missed.is_empty(), "{missed:?} never struck {product:?}");
        let missed: Vec<_> =
            OUTCOMES.iter().filter(|path| !table.paths.contains_key(path.as_str())).collect();
        assert!(missed.is_empty(), "no seed of {product:?} took {missed:?}");
        let ended = table.paths.get(Path::Completed.as_str()).copied().unwrap_or_default();
        assert!(ended >= TAKEN_MIN, "{ended} seeds of {product:?} upgraded it");
        let waited = table.paths.get(Path::WaitedByHand.as_str()).copied().unwrap_or_default();
        assert!(waited >= TAKEN_MIN, "{waited} seeds of {product:?} waited for a person");
    }
}

#[test]
fn light_seeds_keep_every_invariant_and_end() {
    let runs = light((1..=short::seeds(SEEDS)).collect(), None);
    let table = table(&runs, None);
    show("simulation of core and agent", &table.to_string());
    assert!(table.failed.is_empty(), "seeds {:?} failed, see above", table.failed);
    assert!(table.in_grant * 2 >= table.seeds, "half of all seeds have a fault inside an open grant");
    let taken = |path: &Path| table.paths.get(path.as_str()).copied().unwrap_or_default();
    let taken_min = short::taken_min(TAKEN_MIN);
    let missed: Vec<_> = MUST.iter().filter(|path| taken(path) < taken_min).collect();
    assert!(missed.is_empty(), "fewer than {taken_min} seeds took {missed:?}");
}
