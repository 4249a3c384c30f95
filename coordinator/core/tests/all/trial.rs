//! Trials of an upgrade: what a host tries of a plan, what a later plan makes of it, and what speaks against beginning.

mod backup;
mod lost_rows;

use crate::common::{SAMPLE, cluster, drive::BEFORE, member, observed, plan, version};
use lockkeeper_core::{
    cluster::{BackupMethod, Engine},
    ids::DatabaseName,
    plan::{
        ActionKind, Glyphs, Observed, Plan, PlanReport,
        trial::{self, FRESH, Trial, TrialEnd, TrialHistory, TrialPart, TrialVerdict, TrialWay, Trials},
    },
    time::{LogTime, Millis},
};

pub fn main() -> DatabaseName {
    DatabaseName::new("main").unwrap()
}

pub fn planned(trials: Trials) -> (Plan, PlanReport) {
    let spec = cluster(SAMPLE);
    let observed = Observed { trials: history(&trials), ..observed(&spec, "20.6.1", BEFORE) };
    plan(&spec, &observed, "26.5.0").unwrap_or_else(|report| panic!("{report}"))
}

/// A trial of the sample's upgrade that ended `ago` before the plan is made.
pub fn tried(verdict: TrialVerdict, ago: Millis) -> Trial {
    let (plan, _) = planned(Trials::new());
    let end = LogTime(plan.observed.0 - ago.0);
    Trial {
        report: Default::default(),
        way: TrialWay::of(&plan),
        on: member("n2"),
        by: String::new(),
        began: LogTime(end.0 - 372_000),
        part: TrialPart::UpgradeDatabase,
        took: [
            (TrialPart::Backup, Millis(120_000)),
            (TrialPart::ProveBackup, Millis(240_000)),
            (TrialPart::UpgradeDatabase, Millis(12_000)),
        ]
        .into(),
        bytes: 41_230_000_000,
        backup_method: BackupMethod::Dump,
        rate: None,
        server: None,
        end: Some(TrialEnd { at: end, verdict, told: "so it was".into() }),
    }
}

fn history(trials: &Trials) -> TrialHistory {
    TrialHistory::default().with([trials])
}

fn known(trial: Trial) -> Trials {
    [(main(), trial)].into()
}

#[test]
fn a_plan_takes_the_databases_times_from_a_trial_of_the_same_way_in_the_last_days() {
    let (plan, report) = planned(known(tried(TrialVerdict::Succeeded, Millis(1_000))));
    let estimate = |kind| plan.steps.iter().find(|step| step.action.kind() == kind).unwrap().estimate;
    assert_eq!(estimate(ActionKind::Backup), Millis(120_000));
    assert_eq!(estimate(ActionKind::ProveBackup), Millis(240_000));
    assert_eq!(estimate(ActionKind::UpgradeDatabase), Millis(12_000));
    let text = Vec::from_iter(report.text(Glyphs::Ascii).split_whitespace()).join(" ");
    assert!(
        text.contains("41.2 GB in 6 min 12 s: the copy was upgraded") && text.contains("on n2"),
        "{text}"
    );

    let (untried, _) = planned(Trials::new());
    let other_way = TrialWay { to: version("26.6.0"), ..TrialWay::of(&untried) };
    let old = tried(TrialVerdict::Succeeded, FRESH);
    let open = tried(TrialVerdict::Open, Millis(1_000));
    let another = Trial { way: other_way, ..tried(TrialVerdict::Succeeded, Millis(1_000)) };
    for nothing in [old, open, another] {
        let (plan, report) = planned(known(nothing));
        assert_eq!(plan.hash, untried.hash);
        assert!(report.tried.is_empty());
    }
}

#[test]
fn a_trial_that_failed_or_goes_on_speaks_against_beginning_and_none_only_where_one_is_asked_for() {
    let (plan, _) = planned(Trials::new());
    let against = |trials: &Trials, asked| {
        let faults = lockkeeper_core::preflight::gate::trials(&plan, &history(trials), plan.observed, asked);
        faults
            .iter()
            .map(|fault| format!("{} {}", fault.code.as_str(), fault.text))
            .collect::<Vec<_>>()
            .join("\n")
    };
    let going = Trial { end: None, ..tried(TrialVerdict::Open, Millis(0)) };
    for asked in [false, true] {
        assert!(against(&known(tried(TrialVerdict::Succeeded, Millis(0))), asked).is_empty());
        let failed = against(&known(tried(TrialVerdict::Failed, Millis(0))), asked);
        assert!(failed.starts_with("LK8011") && failed.contains("so it was"), "{failed}");
        assert!(against(&known(going.clone()), asked).contains("running on n2"));
    }
    for nothing in [
        Trials::new(),
        known(tried(TrialVerdict::Open, Millis(0))),
        known(tried(TrialVerdict::Failed, FRESH)),
    ] {
        assert!(against(&nothing, false).is_empty());
        assert!(against(&nothing, true).starts_with("LK2071"));
    }
}

#[test]
fn what_is_tried_is_what_the_plan_does_to_its_databases() {
    let (plan, _) = planned(Trials::new());
    let order =
        trial::order(&plan, &member("n2"), &Default::default()).unwrap_or_else(|report| panic!("{report}"));
    let upgrades = plan.steps.iter().filter(|step| step.action.kind() == ActionKind::UpgradeDatabase).count();
    assert_eq!((order.upgrades.len(), order.way), (upgrades, TrialWay::of(&plan)));
    assert_eq!(order.release, None, "it is staged by the operator");

    let mut other = plan.clone();
    other.targets.databases.get_mut(&main()).unwrap().engine = Engine::Mariadb;
    assert!(trial::order(&other, &member("n2"), &Default::default()).is_ok());
    other.targets.databases.get_mut(&main()).unwrap().engine = Engine::Sqlite;
    let refused = trial::order(&other, &member("n2"), &Default::default()).unwrap_err().text();
    assert!(refused.contains("LK2070") && refused.contains("main is a database of neither"), "{refused}");
}

#[test]
fn of_several_hosts_the_last_trial_counts() {
    let early = tried(TrialVerdict::Failed, Millis(9_000));
    let late = tried(TrialVerdict::Succeeded, Millis(1_000));
    let hosts = [known(late.clone()), known(early)];
    assert_eq!(TrialHistory::default().with(&hosts).last(), known(late.clone()));
    assert_eq!(TrialHistory::default().with(hosts.iter().rev()).last(), known(late));
}

#[test]
fn a_cluster_file_may_ask_for_a_trial() {
    let asked = SAMPLE.replace("[policy]", "[policy]\ntrial = true");
    assert_eq!((cluster(SAMPLE).policy.trial, cluster(&asked).policy.trial), (false, true));
}

/// The upgrade is not held back, and does not restore what a program keeps.
#[test]
fn a_trial_that_went_slowly_or_by_a_program_forecasts_the_upgrade_alone() {
    let estimates = |plan: &Plan| {
        [ActionKind::Backup, ActionKind::UpgradeDatabase]
            .map(|kind| plan.steps.iter().find(|step| step.action.kind() == kind).unwrap().estimate)
    };
    let wanted = [estimates(&planned(Trials::new()).0)[0], Millis(12_000)];
    let slow = Trial { rate: Some(5), ..tried(TrialVerdict::Succeeded, Millis(0)) };
    assert_eq!(estimates(&planned(known(slow)).0), wanted);

    let mut spec = cluster(SAMPLE);
    let by = |program: &str| BackupMethod::Program(vec![program.into()]);
    spec.databases.get_mut(&main()).unwrap().backup_method = by("/bin/points");
    let tried_by =
        |backup_method| known(Trial { backup_method, ..tried(TrialVerdict::Succeeded, Millis(0)) });
    let trials = history(&tried_by(by("/bin/points")));
    let seen = Observed { trials: trials.clone(), ..observed(&spec, "20.6.1", BEFORE) };
    let (plan, _) = plan(&spec, &seen, "26.5.0").unwrap_or_else(|report| panic!("{report}"));
    assert_eq!(estimates(&plan), wanted);
    assert!(lockkeeper_core::preflight::gate::trials(&plan, &trials, plan.observed, false).is_empty());
    for others in [Trials::new(), tried_by(BackupMethod::Dump), tried_by(by("/bin/other"))] {
        let untried =
            lockkeeper_core::preflight::gate::trials(&plan, &history(&others), plan.observed, false);
        assert_eq!(untried.iter().map(|fault| fault.code.as_str()).collect::<Vec<_>>(), ["LK2071"]);
    }
}

#[test]
fn a_backup_that_no_trial_timed_is_called_so_and_a_copy_grows_with_the_database() {
    let succeeded = tried(TrialVerdict::Succeeded, Millis(0));
    let told = |trial| planned(known(trial)).1.tried.remove(0);
    assert!(!told(succeeded.clone()).contains("not timed"));
    let elsewhere = told(Trial { server: Some("db-test:5432".into()), ..succeeded.clone() });
    assert!(elsewhere.ends_with("times are those of trial server db-test:5432"), "{elsewhere}");
    assert!(
        told(Trial { rate: Some(5), ..succeeded.clone() }).ends_with("the upgrade's backup is not timed")
    );

    let mut spec = cluster(SAMPLE);
    spec.databases.get_mut(&main()).unwrap().backup_method = BackupMethod::Copy;
    let trials = history(&known(Trial { backup_method: BackupMethod::Copy, ..succeeded }));
    let seen = Observed { trials, ..observed(&spec, "20.6.1", BEFORE) };
    let (plan, report) = plan(&spec, &seen, "26.5.0").unwrap_or_else(|report| panic!("{report}"));
    let backup = plan.steps.iter().find(|step| step.action.kind() == ActionKind::Backup).unwrap();
    assert_eq!(backup.estimate, Millis(206_650), "41.23 GB");
    assert!(report.tried.concat().ends_with("estimated at 200 MB/s"), "{:?}", report.tried);
}

#[test]
fn what_a_busy_host_tells_of_another_trial_is_not_taken_for_this_one() {
    let (plan, _) = planned(Trials::new());
    let order =
        trial::order(&plan, &member("n2"), &Default::default()).unwrap_or_else(|report| panic!("{report}"));
    let last = tried(TrialVerdict::Succeeded, Millis(0));
    let going = Trial { end: None, ..last.clone() };
    let another = Trial { way: TrialWay { to: version("26.6.0"), ..TrialWay::of(&plan) }, ..going.clone() };
    assert!(!order.is_under_way(&known(Trial { by: "bea".into(), ..going.clone() })));
    assert!(!order.is_under_way(&known(Trial { rate: Some(5), ..going.clone() })));
    assert_eq!([going, last, another].map(|trial| order.is_under_way(&known(trial))), [true, false, false]);
}

#[test]
fn a_failure_is_the_upgrades_own_unless_the_sandbox_may_be_its_cause() {
    use TrialVerdict::{Failed, Open};
    for (output, refused, verdict, shown) in [
        ("begin\nERROR: duplicate key\n\tat Errors.java\nbye", "", Failed, "ERROR: duplicate key"),
        ("cancelled: pass --yes\n", "", Failed, "cancelled: pass --yes"),
        ("no cache", "a connection to 10.0.0.9:6379", Open, "no cache"),
        ("ERROR: null in tag", "the address of telemetry.example", Failed, "ERROR: null in tag"),
        ("own port: Connection refused", "", Failed, "own port: Connection refused"),
        ("cannot open /mnt/store/a", "", Open, "cannot open /mnt/store/a"),
    ] {
        let mut report = trial::TrialReport::default();
        assert_eq!(
            report.blame(
                output,
                refused.lines().map(str::to_owned).collect(),
                &["/mnt/store".into()],
                Some("null in tag")
            ),
            verdict,
            "{output}"
        );
        assert_eq!(
            (report.errors, report.refused.is_empty()),
            (vec![shown.to_owned()], verdict == Failed && refused.is_empty())
        );
    }
}

#[test]
fn the_new_release_is_started_behind_its_link_unless_the_cluster_file_says_no() {
    let (plan, _) = planned(Trials::new());
    let read = |text: &str| {
        lockkeeper_core::cluster::read_cluster(
            "c.toml",
            &format!("{}\n[trial]\n{text}", crate::common::SAMPLE),
            &lockkeeper_core::profile::ProfileCatalog::built_in(),
        )
    };
    let start =
        |text| trial::order(&plan, &member("n2"), &read(text).unwrap().0.trial).unwrap().setup.start.unwrap();
    let started = start("services = [{ command = ['redis-server'], port = 6379 }]").unwrap();
    assert_eq!(started.switches[0].directory, "/opt/kinto/26.5.0");
    assert_eq!(started.until.probes[0].address(), Some("http://10.77.0.12:8888/v1/__heartbeat__"));
    assert!(start("start = false").is_err());
    for wrong in [
        "start = []",
        "services = [{ command = ['x'] }]",
        "hosts = ['a b']",
        "database_ports = [0]",
        "service = []",
    ] {
        assert!(read(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn a_trial_that_passed_with_other_files_does_not_count() {
    let (mut plan, _) = planned(Trials::new());
    plan.bound.members.values_mut().for_each(|bound| bound.release = "now".into());
    for (release, objections) in [("now", 0), ("", 0), ("earlier", 1)] {
        let mut passed = tried(TrialVerdict::Succeeded, Millis(0));
        passed.report.release = release.into();
        assert_eq!(
            trial::against(&plan, &history(&known(passed)), plan.observed, true).len(),
            objections,
            "{release}"
        );
    }
}

#[test]
fn a_faster_backup_method_is_recommended_only_for_a_large_database() {
    for (bytes, recommended) in [(50_000_000, false), (5_000_000_000, true)] {
        let (_, report) = planned(known(Trial { bytes, ..tried(TrialVerdict::Succeeded, Millis(1_000)) }));
        assert_eq!(report.tried.iter().any(|line| line.contains("backup_method")), recommended);
    }
}

#[test]
fn errors_of_a_migration_that_reports_success_are_kept_and_its_ordinary_lines_are_not() {
    let kept = |output: &str| {
        let mut report = trial::TrialReport::default();
        report.keep_errors(output, Some("relation \"gone\" does not exist"));
        report.errors
    };
    let sound = "Applying errors.0002_invalid_logins... OK\nadded column LAST_ERROR\n3 migrations, 0 errors, 0 failed";
    assert_eq!(kept(sound), [""; 0]);
    for line in [
        "psql:2.sql:1: ERROR:  syntax",
        "[SEVERE] deploy",
        "KeyError: 'id'",
        "skipped: relation \"gone\" does not exist",
    ] {
        assert_eq!(kept(&format!("{sound}\n{line}\ndone")), [line]);
    }
}
