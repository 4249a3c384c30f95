//! Tables that lose their rows in a trial: which are named, and which keep an upgrade from starting.

use crate::{
    common::{SAMPLE, cluster},
    trial::{main, planned, tried},
};
use lockkeeper_core::{
    cluster::read_cluster,
    plan::trial::{
        FRESH, LOST_ROWS_FEATURE, LostRows, Outline, TableOutline, Trial, TrialHistory, TrialVerdict, Trials,
        table_losses,
    },
    preflight::trial::{lost_rows, uncounted},
    profile::ProfileCatalog,
    time::Millis,
};

/// From words such as `name:columns:rows`, with one letter for each column. `a#b` is a partition of `a`.
fn outline(tables: &str) -> Outline {
    let table = |word: &str| {
        let [name, columns, rows] = Vec::from_iter(word.split(':')).try_into().unwrap();
        let parts = columns.chars().map(|column| (("column".into(), column.into()), String::new())).collect();
        let partition_of = name.split_once('#').map(|(table, _)| table.to_owned());
        (
            name.to_owned(),
            TableOutline { parts, count: rows.parse().ok(), partition_of, ..Default::default() },
        )
    };
    tables.split_whitespace().map(table).collect()
}

/// A trial whose migration dropped these tables.
fn dropping(tables: &str, verdict: TrialVerdict, ago: Millis) -> Trial {
    let mut trial = tried(verdict, ago);
    trial.report.lost_rows = Some(LostRows::of(table_losses(&outline(tables), &Outline::new()), &[]));
    trial
}

fn history(trials: &[&Trial]) -> TrialHistory {
    TrialHistory::default()
        .with(&Vec::from_iter(trials.iter().map(|&trial| Trials::from([(main(), trial.clone())]))))
}

fn blocks(trials: &[&Trial], may_empty: &str) -> bool {
    let settings = cluster(&format!("{SAMPLE}\n[trial]\nmay_empty = [{may_empty}]")).trial;
    lost_rows(&planned(Trials::new()).0, &history(trials), &settings)
        .iter()
        .any(|found| found.code == "LK8017")
}

#[test]
fn a_table_is_named_if_most_of_its_rows_are_nowhere() {
    for (before, after, named) in [
        ("one:a:1 most:a:5 half:a:4 empty:a:0", "one:a:0 most:a:2 half:a:2", "most one"),
        ("old:abc:9", "new:abd:9", ""),
        ("old:abc:9", "other:axy:9", "old"),
        ("old:abc:9", "new:abc:0", "old"),
        ("x:ab:9 y:ab:9", "new:ab:9", "y"),
        ("x:ab:9 y:ab:9", "y:ab:9", "x"),
        ("x:ab:9", "x:ab:0 x_old:ab:9", "x"),
        ("t:a:100 t#1::10 t#2::90", "t:a:90 t#2::90", "t#1"),
        ("t:a:100 t#1::10 t#2::90", "t:a:99 t#3::99", ""),
    ] {
        let losses = table_losses(&outline(before), &outline(after));
        assert_eq!(
            Vec::from_iter(losses.iter().map(|loss| &*loss.table)).join(" "),
            named,
            "{before} -> {after}"
        );
    }
}

#[test]
fn a_loss_blocks_until_it_is_listed_or_a_later_trial_counts_none() {
    let lost =
        dropping("shop.Cache_1:a:5 log:a:3 log#1::3 JGROUPS_PING:a:2", TrialVerdict::Succeeded, Millis(9));
    assert!(blocks(&[&lost], "'log'") && blocks(&[&lost], "'log', 'other.cache_1'"));
    assert!(!blocks(&[&lost], "'log', 'cache_*'"));
    assert!(blocks(&[&dropping("t:a:1", TrialVerdict::Open, FRESH)], ""));
    assert!(blocks(&[&lost, &tried(TrialVerdict::Open, Millis(1))], ""));
    assert!(!blocks(&[&lost, &dropping("", TrialVerdict::Succeeded, Millis(1))], ""));
    assert!(blocks(&[&tried(TrialVerdict::Succeeded, Millis(9)), &lost], ""), "only its host has the counts");
}

#[test]
fn listed_tables_do_not_push_another_one_out_of_the_report() {
    let tables: String = (0..20_000).map(|n| format!("cache_{n}:a:9 ")).collect();
    let losses = table_losses(&outline(&(tables + "invoices:a:1")), &Outline::new());
    let listed = ["cache_*".to_owned()];
    let kept = LostRows::of(losses.clone(), &listed);
    assert_eq!((kept.tables.len(), &*kept.tables[0].table, kept.more), (200, "invoices", 0));
    assert!(LostRows::of(losses, &[]).summary(&listed).is_some(), "they were listed after the trial");
}

#[test]
fn a_trial_of_an_older_agent_is_repeated_once_all_agents_count_rows() {
    let (plan, old) = (planned(Trials::new()).0, tried(TrialVerdict::Succeeded, Millis(1)));
    let found = |trial, feature| uncounted(&plan, &history(&[trial]), plan.observed, feature).len();
    let new = dropping("", TrialVerdict::Succeeded, Millis(1));
    assert_eq!([found(&old, 9), found(&old, LOST_ROWS_FEATURE), found(&new, LOST_ROWS_FEATURE)], [0, 1, 0]);
}

#[test]
fn bad_patterns_and_sizes_are_refused() {
    let read =
        |line| read_cluster("file", &format!("{SAMPLE}\n[trial]\n{line}"), &ProfileCatalog::built_in());
    assert_eq!(read("disk_space = '1.5GB'").unwrap().0.trial.disk_space, Some(1_500_000_000));
    for bad in ["may_empty = ['[a']", "may_empty = ['']", "disk_space = '80'", "disk_space = 80"] {
        assert!(read(bad).is_err(), "{bad}");
    }
}
