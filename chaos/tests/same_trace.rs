//! The same seed is the same run: two processes, one trace.

use lockkeeper_chaos::{report::Report, sweep::one, tier::Tier};
use std::{collections::BTreeSet, path::Path, process::Command};

#[test]
fn one_seed_run_twice_gives_one_trace() {
    let program = Path::new(env!("CARGO_BIN_EXE_lockkeeper-chaos"));
    let mut traces = BTreeSet::new();
    for seed in [3, 14, 15, 92, 65, 35, 89, 79] {
        let first = one(program, seed, None, Tier::Whole).unwrap();
        let second = one(program, seed, None, Tier::Whole).unwrap();
        assert!(first.lines > 100, "seed {seed} did nothing: {first:?}");
        assert_eq!(first, second, "seed {seed}");
        traces.insert(first.trace);
    }
    assert_eq!(traces.len(), 8, "another seed is another run");
}

/// Seed 3 holds messages until calls are cancelled, so their answers meet streams that were reset.
#[test]
fn a_slow_machine_plays_the_same_run() {
    let program = Path::new(env!("CARGO_BIN_EXE_lockkeeper-chaos"));
    let usual = one(program, 3, None, Tier::Whole).unwrap();
    // Where clocks race, the same work takes a thousand times as long.
    let mut slow = Command::new("faketime");
    let slow = slow.args(["-f", "+0 x1000"]).arg(program).args(["seed", "3", "--json"]).output().unwrap();
    let report = String::from_utf8_lossy(&slow.stdout).lines().find_map(Report::from_json);
    assert_eq!(report, Some(usual), "{}", String::from_utf8_lossy(&slow.stderr));
}
