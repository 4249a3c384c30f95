//! Settings that a rollout changes: off before the database is modified, back when all are healthy, and back on every
//! other way.

use crate::{
    common::{
        SAMPLE, cluster,
        drive::{Group, LOSS, done, person, place},
        observed, plan,
    },
    products::{PRODUCTS, planned, sample},
};
use lockkeeper_core::{
    fault::FaultCode,
    identity::Role,
    lint::lint,
    plan::{Action, ActionKind, Phase, Plan, Step, Target},
    profile::{BUILT_IN, ProfileCatalog, read_profile},
    rollout::{Command, Status, state::RevertState},
};

const REPLICATED: &str =
    "[parameters.replication]\nread = [\"look\"]\nwrite = [\"set\", \"{setting.value}\"]\n\n";

fn started() -> (Group, Plan) {
    let text = SAMPLE.replace("[parameters.upgrade]", &format!("{REPLICATED}[parameters.upgrade]"));
    let mut group = Group::new(&text);
    let plan = group.plan("26.5.0");
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    group.approve_and_start(&plan);
    (group, plan)
}

#[track_caller]
fn given_back(group: &Group) -> Status {
    let rollout = group.state.history.back().expect("it is over");
    assert_eq!(rollout.changes_to_revert().count(), 0);
    let replication =
        rollout.temporary_changes.iter().find(|(key, _)| key.0 == "main/replication").expect("it was owed").1;
    assert!(matches!(replication.state, RevertState::Restored { .. }), "{replication:?}");
    rollout.status()
}

#[test]
fn replication_is_off_for_the_upgrade_and_back_when_all_are_proven() {
    let (mut group, plan) = started();
    group.work(|_| false);
    assert!(matches!(given_back(&group), Status::Completed { .. }));
    let kinds = done(&group, &plan, 0);
    assert!(place(&kinds, ActionKind::ChangeSetting) < place(&kinds, ActionKind::ProveNoWriters));
    let proven = kinds.iter().rposition(|kind| *kind == ActionKind::Prove).unwrap();
    assert!(proven < place(&kinds, ActionKind::RestoreSetting), "{kinds:?}");
}

#[test]
fn an_abort_gives_a_setting_back() {
    let (mut group, plan) = started();
    group.work(|group| done(group, &plan, 0).contains(&ActionKind::ChangeSetting));
    group.must(Some(&person("ola", Role::Operator)), Command::Abort { reason: "not now".into() });
    group.work(|_| false);
    assert!(matches!(given_back(&group), Status::Aborted { .. }));
}

/// A database is not restored under replication either.
#[test]
fn a_restore_holds_replication_off_until_the_old_version_is_proven() {
    let (mut group, plan) = started();
    group.work(|group| done(group, &plan, 0).contains(&ActionKind::UpgradeDatabase));
    group.work(|group| done(group, &plan, 0).contains(&ActionKind::Prove));
    let (ola, from) = (person("ola", Role::Operator), group.log.len());
    group.must(Some(&ola), Command::Pause { reason: "wrong".into() });
    group.must(Some(&ola), Command::Restore { reason: "wrong".into(), accept_loss: Some(LOSS) });
    group.work(|_| false);
    assert!(matches!(given_back(&group), Status::Restored { .. }));
    let kinds = done(&group, &plan, from);
    assert!(place(&kinds, ActionKind::ChangeSetting) < place(&kinds, ActionKind::RestoreDatabase));
    assert!(place(&kinds, ActionKind::RestoreDatabase) < place(&kinds, ActionKind::RestoreSetting));
}

/// A server that is restarted in the middle of a restore would start its application by itself. What nobody has reverted yet is
/// left alone: on a member without an instance there is no service whose start type could be read.
#[test]
fn a_restore_takes_automatic_starts_away_once_more() {
    for product in [PRODUCTS[1], PRODUCTS[3]] {
        let made = planned(product).0;
        let mut loose = made.clone();
        let stop =
            loose.restore.iter_mut().find(|step| step.action.kind() == ActionKind::StopService).unwrap();
        (stop.after, stop.after_all) = (Vec::new(), None);
        assert!(lint(&loose).has(FaultCode::LawSettingsHeld), "{}", lint(&loose));
        for given in [false, true] {
            let mut group = Group::new(&sample(product.0));
            let plan = group.bound_here(made.clone());
            let gives = |step: &&Step| match &step.action {
                Action::RestoreSetting(setting) => setting.name.as_str() == "auto-start",
                _ => false,
            };
            group.approve_and_start(&plan);
            group.work(|group| {
                let rollout = group.state.rollout.as_ref().unwrap();
                let all_given = plan.steps.iter().filter(gives).all(|step| rollout.is_done(step.id));
                if given { all_given } else { done(group, &plan, 0).contains(&ActionKind::Unlock) }
            });
            let ola = person("ola", Role::Operator);
            group.must(Some(&ola), Command::Pause { reason: "wrong".into() });
            group.must(Some(&ola), Command::Restore { reason: "wrong".into(), accept_loss: None });
            group.work(|_| false);
            let rollout = group.state.history.back().expect("it is over");
            assert!(matches!(rollout.status(), Status::Restored { .. }), "{:?}", rollout.status());
            assert_eq!(rollout.changes_to_revert().count(), 0);
            let own = |step: &&Step| matches!(step.target, Target::Member(_));
            let changes = plan.restore.iter().filter(own).filter_map(|step| match &step.action {
                Action::ChangeSetting(setting) => Some((setting.name.as_str(), rollout.is_done(step.id))),
                _ => None,
            });
            let changes: Vec<(&str, bool)> = changes.collect();
            assert_eq!(changes.iter().filter(|change| **change == ("auto-start", given)).count(), 3);
            assert!(
                changes.iter().all(|(name, again)| *name != "installation" && *again == given),
                "{changes:?}"
            );
        }
    }
}

#[test]
fn the_linter_knows_how_long_settings_are_held() {
    let (_, plan) = started();
    let first = |plan: &mut Plan, kind, damage: fn(&mut Step)| {
        damage(plan.steps.iter_mut().find(|s| s.action.kind() == kind).unwrap());
    };
    let loose = |step: &mut Step| (step.after, step.after_all) = (Vec::new(), None);
    let damages: [&dyn Fn(&mut Plan); 3] = [
        &|p| first(p, ActionKind::ProveNoWriters, loose),
        &|p| first(p, ActionKind::RestoreSetting, loose),
        &|p| p.restore.iter_mut().filter(|s| s.action.kind() == ActionKind::ProveNoWriters).for_each(loose),
    ];
    for (at, damage) in damages.iter().enumerate() {
        let mut plan = plan.clone();
        damage(&mut plan);
        assert!(lint(&plan).has(FaultCode::LawSettingsHeld), "damage {at}:\n{}", lint(&plan));
    }
    let mut forgotten = plan;
    let kind = |step: &Step| matches!(step.action, Action::ChangeSetting(_));
    forgotten.steps.iter_mut().filter(|s| kind(s)).for_each(|s| s.makes_change = None);
    assert!(lint(&forgotten).has(FaultCode::LawRevertedForward));
}

/// A subscriber that does not let go is known while users are served: to `check`, and to the last steps before the outage.
#[test]
fn replication_is_asked_before_the_outage_whether_it_can_be_off() {
    let read = "read  = [\"/opt/uwm/site\", \"replication\", \"{database}\"]\n";
    let (silent, said) = (sample("uwm"), read.replace("read ", "ready").replace("replication", "ready"));
    assert!(silent.contains(read));
    for (text, asks, word) in
        [(silent.clone(), 0, "replication"), (silent.replace(read, &format!("{read}{said}")), 3, "ready")]
    {
        let spec = cluster(&text);
        let (plan, report) = plan(&spec, &observed(&spec, "8.6", "86"), "10.1").unwrap();
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
        let out = plan.steps.iter().position(|step| step.action.kind() == ActionKind::Drain).unwrap();
        let ask = |step: &&Step| matches!(&step.action, Action::Run(run) if run.only_looks());
        let asked: Vec<&Step> = plan.steps[..out].iter().filter(ask).collect();
        assert_eq!(asked.len(), asks, "each database, before anybody is out");
        assert!(asked.iter().all(|step| step.phase == Phase::Before));
        assert_eq!(report.lines.iter().any(|line| line.what.contains("check with /opt/uwm/site")), asks > 0);

        let catalog = ProfileCatalog::built_in();
        let profile = catalog.get(&spec.profile).unwrap();
        for database in spec.databases.keys() {
            let looks = profile.setting_looks(&spec, database).unwrap();
            let argv: Vec<&[String]> = looks.values().map(|command| command.argv.as_slice()).collect();
            assert_eq!(argv, [["/opt/uwm/site".to_owned(), word.to_owned(), database.to_string()]]);
        }
    }
}

/// Every one of them would leave something switched off, or nobody would know what.
#[test]
fn a_setting_that_would_not_come_back_is_refused() {
    let generic = BUILT_IN[0].1;
    let again = "[[undo]]\nname  = \"replicate again\"";
    let cases = [
        (
            generic.replace(
                "with = { setting = \"replication\" }\nundo",
                "with = { setting = \"replicaton\" }\nundo",
            ),
            "did you mean",
        ),
        (
            generic.replace("do   = \"restore-setting\"", "do   = \"change-setting\""),
            "no [[stage]] has restore-setting",
        ),
        (generic.split(again).next().unwrap().to_owned(), "no [[undo]] has restore-setting"),
        (generic.replace("name  = \"replication\"", "name  = \"door\""), "is reserved"),
        (
            generic.replace("\"{parameter.replication.read}\"", "[\"x\", \"{setting.value}\"]"),
            "{setting.value} is not allowed here",
        ),
        (generic.replace("on    = \"database\"\nread ", "ready = [\"x\"]\nread "), "unknown key \"ready\""),
    ];
    for (text, wanted) in cases {
        let refused = read_profile("p.toml", &text).expect_err(wanted).to_string();
        assert!(refused.contains(wanted), "{wanted}: {refused}");
    }
}
