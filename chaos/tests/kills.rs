//! Kills at every log entry and on both sides of every effect; nothing may differ afterwards.

use lockkeeper_chaos::{kills::kill_everywhere, paths::Path, product::Product, report::show, story::Story};

/// Two rollouts: one whose tool is all or nothing, one whose tool goes on with a half-done schema.
const SEEDS: [u64; 2] = [1, 2];

/// Products' rollouts are longer, so only every so many-th place of theirs is tried, and those around every kind of step.
const STRIDE: u64 = 16;

/// Kinds of steps that each product's plan has, at least.
const KINDS_MIN: usize = 16;

#[test]
fn a_kill_in_a_products_rollout_leaves_nothing_turned() {
    let mut text = String::new();
    let mut differences = Vec::new();
    for product in Product::ALL {
        let figures = kill_everywhere(Story::Product(product).before() + 1, STRIDE);
        text += &format!("{product:?}, every {STRIDE}th place: {figures}");
        assert!(figures.kinds >= KINDS_MIN, "{product:?} has {} kinds of steps: {figures}", figures.kinds);
        differences.extend(figures.differences.into_iter().map(|line| format!("{product:?}: {line}")));
    }
    show("kills in products' rollouts", &text);
    assert!(differences.is_empty(), "{differences:#?}");
}

#[test]
fn a_kill_in_a_rollback_loses_no_write() {
    for (number, path) in
        [(3, Path::Kept), (21, Path::Consented), (4, Path::RefusedAndReinstated), (11, Path::GivenUp)]
    {
        let figures = kill_everywhere(Story::Rollback.before() + number, STRIDE);
        show(&format!("kills in a rollback, {path:?}"), &figures.to_string());
        assert!(figures.paths.iter().any(|taken| taken == path.as_str()), "{path:?}: {:?}", figures.paths);
        assert!(figures.differences.is_empty(), "{figures}");
    }
}

#[test]
fn a_kill_anywhere_leaves_nothing_turned() {
    let mut text = String::new();
    let mut differences = Vec::new();
    for seed in SEEDS {
        let figures = kill_everywhere(seed, 1);
        text += &format!("seed {seed}: {figures}");
        assert!(figures.runs > 400, "{figures}");
        differences.extend(figures.differences);
    }
    show("kill at every entry and effect", &text);
    assert!(differences.is_empty(), "{differences:#?}");
}
