//! What the checks and the closing text say about the files that a migration writes.

use crate::{
    common::{SAMPLE, cluster, drive::BEFORE, member, observed, plan, scenario::main},
    products::shipped,
    recovery::{admit, fail, finish, scenario, settles},
};
use lockkeeper_core::{
    observe::{DirectoryFacts, HostFacts},
    plan::{
        ActionKind::{Prove, ProveNoWriters},
        StepValue,
        trial::{Trial, TrialHistory, TrialReport, TrialVerdict, TrialWay, WrittenFiles},
    },
    preflight,
    rollout::{Rollout, closing::closing, files::FILES_UNKNOWN},
    time::{LogTime, Millis},
    view::service::Users,
};

#[test]
fn the_closing_text_names_the_files_that_a_rollback_has_left() {
    let sentences = |rollout: &Rollout| {
        closing(rollout, Users::Served, None).unwrap().to_lowercase().matches("files").count()
    };
    let mut good = scenario();
    assert_eq!(settles(&mut good), "completed");
    assert_eq!(sentences(&good.group.state.history[0]), 0);

    let mut bad = scenario();
    admit(&mut bad, 1);
    fail(&mut bad, Prove);
    fail(&mut bad, Prove);
    finish(&mut bad, ProveNoWriters, |_| vec![(StepValue::Loss.of(&main()), "0".to_owned())]);
    assert_eq!(settles(&mut bad), "restored");
    let mut restored = Rollout::clone(&bad.group.state.history[0]);
    assert_eq!(sentences(&restored), 1, "the new release had started");
    restored.outputs.insert(FILES_UNKNOWN.to_owned(), String::new());
    assert_eq!(sentences(&restored), 2);
}

#[test]
fn a_migration_that_changes_too_much_stops_the_upgrade_unless_the_members_share_the_directory() {
    let (mut state, spec) = (scenario().group.state.clone(), crate::common::cluster_with(SAMPLE, ""));
    let written = Some(WrittenFiles { too_large: vec!["/srv/uploads".into()], ..WrittenFiles::default() });
    let report = TrialReport { written, ..TrialReport::default() };
    state.trials.add(&main(), &Trial { report, ..crate::trial::tried(TrialVerdict::Succeeded, Millis(1)) });
    for (inode, stops) in [(1, false), (2, true)] {
        let seen = |inode| {
            let (path, file_system) = ("/srv/uploads".to_owned(), "ext4".to_owned());
            let facts = DirectoryFacts { path: path.clone(), file_system, kernel: None, device: 1, inode };
            Ok(HostFacts { shared: [(path, facts)].into(), ..HostFacts::default() })
        };
        let looks = spec.members.keys().cloned().zip([seen(1), seen(inode)]).collect();
        let findings = preflight::findings(&state, &spec, &looks, LogTime(0));
        assert_eq!(findings.iter().any(|found| found.code == "LK5312"), stops);
    }
}

#[test]
fn data_that_neither_a_trial_nor_tracing_covers_stops_the_upgrade() {
    // `release.data`, whether the first start stays, whether agents are root, whether a trial's list is complete; the verdict.
    for (data, stays, is_root, listed, stops) in [
        ("['themes']", true, true, None, true),
        ("['themes']", true, true, Some(false), true),
        ("['themes']", true, true, Some(true), false),
        ("['themes']", false, true, None, false),
        ("['themes']", false, false, None, true),
        ("[]", true, false, None, false),
    ] {
        let parameters = format!("[parameters]\nrelease.data = {data}\nstays = {stays}\n");
        let spec = cluster(&shipped("keycloak").replace("[parameters]\n", &parameters));
        let (plan, _) = plan(&spec, &observed(&spec, "26.5.0", BEFORE), "26.5.1").unwrap();
        let mut known = TrialHistory::default();
        if let Some(complete) = listed {
            let written = Some(WrittenFiles { complete, ..WrittenFiles::default() });
            let report = TrialReport { written, release: "tried".into(), ..TrialReport::default() };
            let passed = crate::trial::tried(TrialVerdict::Succeeded, Millis(1));
            known.add(&main(), &Trial { report, way: TrialWay::of(&plan), ..passed });
        }
        let looks = [(member("n1"), Ok(HostFacts { cannot_trace: !is_root, ..HostFacts::default() }))].into();
        let found = preflight::trial::unsaved_files(&plan, &known, &looks);
        assert_eq!(found.map(|found| found.code), stops.then(|| "LK5312".to_owned()), "{parameters}");
    }
}
