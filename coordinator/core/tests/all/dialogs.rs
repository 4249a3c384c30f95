//! A product whose tool is a dialog: what people read when they work it, and what is asked of every instance that it made.

use crate::{
    common::{
        cluster,
        drive::{Group, person},
        member, observed, plan, plan_with, version,
    },
    products::{PRODUCTS, planned, sample, shipped},
};
use lockkeeper_core::{
    fault::FaultCode,
    identity::Role,
    lint::lint,
    plan::{Action, ActionKind, Direction, Phase, Plan, Step, action::Probe},
    profile::{BUILT_IN, read_profile},
    rollout::{Command, Owner, State, StepPhase, why},
    time::LogTime,
    view::service::errands,
};
use std::{fs, path::Path, process};

/// The sample of Profisee with people at Configuration Manager, and a plan for it.
fn by_hand() -> (String, Plan) {
    let comment = "# tool = \"hand\" ";
    let text = sample("profisee");
    assert!(text.contains(comment));
    let text = text.replace(comment, "tool = \"hand\" ");
    let (_, from, to, schema) = PRODUCTS[1];
    let spec = cluster(&text);
    let (plan, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    (text, plan)
}

/// What a person reads at a step.
fn acts(step: &Step) -> &[String] {
    match &step.action {
        Action::Prove(prove) => &prove.by_hand,
        Action::UpgradeDatabase(upgrade) => &upgrade.by_hand,
        _ => &[],
    }
}

fn reads(step: &Step, words: &str) -> bool {
    acts(step).iter().any(|act| act.contains(words))
}

#[test]
fn the_plan_warns_of_dialogs_and_not_of_scripts() {
    let warns = |text: &str, (_, from, to, schema): (&str, &str, &str, &str)| {
        let spec = cluster(text);
        let (plan, report) = plan(&spec, &observed(&spec, from, schema), to).unwrap();
        let warns = report.warnings.iter().any(|fault| fault.code == FaultCode::NeedsPerson);
        assert_eq!(warns, plan.manual_steps().is_some());
        warns
    };
    assert!(warns(&by_hand().0, PRODUCTS[1]));
    for (product, as_shipped) in PRODUCTS.into_iter().zip([false, true, true, false]) {
        assert_eq!(warns(&shipped(product.0), product), as_shipped, "{}", product.0);
    }
    // No script can tell whether a strategy is valid, so by default a person confirms that.
    let scripted = shipped("by-scripts/profisee");
    assert!(warns(&scripted, PRODUCTS[1]));
    assert!(!warns(&format!("{scripted}\n[parameters.strategies]\nconfirm = false\n"), PRODUCTS[1]));
}

#[test]
fn a_notice_goes_out_for_every_wait_also_when_a_dialog_is_tried_again() {
    let (text, plan) = by_hand();
    let mut group = Group::new(&format!("{text}\n[[notify]]\non = ['action-needed']\nrun = ['/bin/page']\n"));
    let plan = group.bound_here(plan);
    group.approve_and_start(&plan);
    let dialog = |group: &Group| group.assignments().into_iter().find(|a| !a.step.dialog().is_empty());
    for _ in 0..200 {
        group.lead();
        if dialog(&group).is_some() {
            break;
        }
        for assignment in group.assignments() {
            group.finish(&assignment);
        }
    }
    group.clock += 11_000;
    let facts = group.facts();
    let ids = |state: &State| {
        let errands = errands(state, &facts, LogTime(group.clock));
        Vec::from_iter(
            errands.into_iter().filter(|one| one.notice.code == "by-hand").map(|one| one.notice.id),
        )
    };
    let mut again = group.state.clone();
    let step = dialog(&group).unwrap().step.id;
    again.rollout.as_mut().unwrap().steps.get_mut(&step).unwrap().attempt.0 += 1;
    let (first, second) = (ids(&group.state), ids(&again));
    assert!(first.len() == 1 && second.len() == 1 && first != second, "{first:?} {second:?}");
}

/// The upgrade cannot be taken back, so nobody should have to look its labels up.
#[test]
fn people_read_the_labels_of_the_dialog_where_they_need_them() {
    let (text, plan) = by_hand();
    let told = |kind: ActionKind, fact: &str, words: &str| {
        let rests = |step: &&Step| step.action.kind() == kind && step.facts.iter().any(|f| f == fact);
        plan.steps.iter().filter(rests).any(|step| reads(step, words))
    };
    for (fact, words) in [
        ("F-02", "Configuration Manager of 23.2.0"),
        ("F-10", "Edit an Existing Instance"),
        ("F-10", "Remove this Instance"),
        ("F-10", "Exit"),
        ("F-11", "choose Profisee"),
        ("F-12", "Configuration Manager of 24.1.0"),
        ("F-13", "Create a New Cluster"),
        ("F-14", "the application name Profisee"),
        ("F-15", "by lockkeeper manual show or in /run/profisee-by-hand"),
        ("F-15", "Select Databases: the existing database"),
        ("F-16", "Upgrade existing database must be ticked"),
        ("F-17", "every step must say Succeeded"),
    ] {
        assert!(told(ActionKind::UpgradeDatabase, fact, words), "{fact}: {words}");
    }
    assert!(told(ActionKind::Prove, "F-10", "Remove this Instance"), "on the secondaries");
    assert!(told(ActionKind::Prove, "F-25", "Add to a cluster"), "on the secondaries");
    assert!(plan.restore.iter().any(|step| reads(step, "Upgrade existing database must not be ticked")));

    let mut group = Group::new(&text);
    let plan = group.bound_here(plan);
    group.approve_and_start(&plan);
    let upgrades = |group: &Group| {
        group.assignments().iter().any(|a| a.step.action.kind() == ActionKind::UpgradeDatabase)
    };
    for _ in 0..200 {
        group.lead();
        if upgrades(&group) {
            break;
        }
        for assignment in group.assignments() {
            group.finish(&assignment);
        }
    }
    let facts = group.facts();
    let waits = why(&group.state, &facts);
    let person = waits.iter().find(|why| why.code == "by-hand").unwrap_or_else(|| panic!("{waits:?}"));
    assert_eq!(person.owner, Owner::Person);
    let shown = person.remedy.starts_with("on n1: ") && person.remedy.contains("must be ticked");
    assert!(shown, "{}", person.remedy);
}

/// The shipped program, but for the place that only root can write to.
#[test]
fn the_login_of_an_upgrade_by_hand_is_shown_to_its_person_alone() {
    let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/sample/profisee-by-hand");
    let text = fs::read_to_string(shipped).unwrap();
    let place = Path::new(env!("CARGO_TARGET_TMPDIR")).join("profisee-by-hand");
    fs::create_dir_all(&place).unwrap();
    let [login, shown, seen] = ["login", "shown", "seen"].map(|name| place.join(name));
    assert!(text.contains("shown=/run/profisee-by-hand\n"));
    let text = text.replace("shown=/run/profisee-by-hand", &format!("shown='{}'", shown.display()));
    fs::write(&login, "user=lk_1\n").unwrap();
    let run = |command: &str| {
        let ran = process::Command::new("sh")
            .args(["-c", &text, "profisee-by-hand"])
            .arg(&login)
            .args(["sh", "-c", command])
            .args([&shown, &seen])
            .env("LOCKKEEPER_BY_HAND", "choose it\nNext")
            .output()
            .unwrap();
        assert!(!shown.exists(), "the login is still shown");
        (ran.status.code(), String::from_utf8(ran.stdout).unwrap() + &String::from_utf8_lossy(&ran.stderr))
    };
    // What is printed would be kept.
    let through = run("{ stat -c %a \"$0\"; cat \"$0\"; } >\"$1\"; cat \"$0\"");
    assert_eq!(through, (Some(0), String::new()));
    assert_eq!(fs::read_to_string(&seen).unwrap(), "600\nchoose it\nNext\n\nuser=lk_1\n");
    // A step failed, and the person says so.
    let (code, said) = run("rm \"$0\"; exit 1");
    assert!(code == Some(1) && said.contains("a step failed"), "{code:?}: {said}");
}

/// A start has a limit, and people have none. So they are asked before it, and only if there is something to start.
#[test]
fn old_instances_are_made_by_hand_before_they_are_started() {
    let (text, plan) = by_hand();
    let asks =
        |step: &&Step| reads(step, "23.2.0: Create a New Cluster") || reads(step, "23.2.0: Add to a cluster");
    for way in [Direction::Undo, Direction::Restore] {
        let steps = plan.way(way);
        for start in steps.iter().filter(|step| step.action.kind() == ActionKind::StartService) {
            let before = |step: &&Step| step.target == start.target && step.id < start.id;
            assert_eq!(steps.iter().filter(asks).filter(before).count(), 1, "{way:?}, {}", start.target);
        }
    }
    for stopped in [false, true] {
        let mut group = Group::new(&text);
        let plan = group.bound_here(plan.clone());
        group.approve_and_start(&plan);
        if stopped {
            group.work(|group| {
                let rollout = group.state.rollout.as_ref().unwrap();
                plan.steps.iter().any(|s| s.action.kind() == ActionKind::Backup && rollout.is_done(s.id))
            });
        }
        group.must(Some(&person("ola", Role::Operator)), Command::Abort { reason: "no".into() });
        group.work(|_| false);
        let rollout = group.state.history.back().expect("it ends");
        let done = |step: &&Step| matches!(rollout.steps[&step.id].phase, StepPhase::Done { .. });
        let asked = plan.undo.iter().filter(asks).filter(done).count();
        assert_eq!(asked, if stopped { 3 } else { 0 }, "stopped: {stopped}");
    }
}

/// The primary's instance goes last, and the new release's tool knows no schema but its own. An abort finds nothing new.
#[test]
fn a_restore_removes_the_secondaries_new_instances_before_the_set_is_back() {
    for plan in [planned(PRODUCTS[1]).0, by_hand().1] {
        let removes = |step: &&Step| match &step.action {
            Action::Run(run) => run.command.argv.ends_with(&["remove".to_owned()]),
            _ => reads(step, "Remove this Instance") && reads(step, "Exit"),
        };
        let removed: Vec<&Step> = plan.restore.iter().filter(removes).collect();
        let targets: Vec<String> = removed.iter().map(|step| step.target.to_string()).collect();
        assert_eq!(targets, ["n2", "n3"]);
        let of =
            |kind: ActionKind| plan.restore.iter().filter(move |s| s.action.kind() == kind).map(|s| s.id);
        let (stopped, restored) = (of(ActionKind::StopService).max(), of(ActionKind::RestoreDatabase).min());
        assert!(removed.iter().all(|step| Some(step.id) > stopped && Some(step.id) < restored));
        assert_eq!(plan.undo.iter().filter(removes).count(), 0);
    }
}

/// A certificate that is made out to another name would first show in the health check behind the point of no return. And an
/// instance on another database is an empty system that calls itself healthy.
#[test]
fn the_url_is_asked_before_the_outage_and_the_database_before_users_come() {
    let (plan, _) = planned(PRODUCTS[1]);
    let of = |kind: ActionKind| plan.steps.iter().filter(move |s| s.action.kind() == kind);
    let proves = |step: &Step, wanted: &dyn Fn(&Probe) -> bool| match &step.action {
        Action::Prove(prove) => prove.probes.iter().any(wanted),
        _ => false,
    };
    let started = of(ActionKind::StartService).map(|step| step.id).max().unwrap();
    let admitted = of(ActionKind::Admit).map(|step| step.id).min().unwrap();
    for name in ["n1", "n2", "n3"] {
        let at = format!("https://{name}.example.com/Profisee/rest/health");
        let url = |probe: &Probe| matches!(probe, Probe::Http { url, .. } if *url == at);
        let early = of(ActionKind::Prove).filter(|s| s.phase == Phase::Before && acts(s).is_empty());
        assert_eq!(early.filter(|s| proves(s, &url)).count(), 1, "{at}");

        let made = |probe: &Probe| match probe {
            Probe::Command { command, .. } => command.argv == ["/opt/profisee/site", "made", "24.1.0"],
            _ => false,
        };
        let last = of(ActionKind::Prove).filter(|s| s.id > started && s.id < admitted);
        let own = last.filter(|s| s.target.to_string() == name);
        assert_eq!(own.filter(|s| proves(s, &made)).count(), 1, "{name}");
    }
}

#[test]
fn an_old_release_in_front_of_an_adopted_schema_need_not_answer() {
    let (_, from, to, _) = PRODUCTS[1];
    let spec =
        cluster(&(sample("profisee") + "[parameters.schema]\nquery = \"select 1\"\nafter = \"2410\"\n"));
    let mut seen = observed(&spec, from, "2410");
    seen.members.get_mut(&member("n1")).unwrap().version = Some(version(to));
    let (plan, _) = plan_with(&spec, &seen, to, true).unwrap_or_else(|r| panic!("{r}"));
    let asks = |step: &&Step| match &step.action {
        Action::Prove(prove) => prove.probes.iter().any(|probe| matches!(probe, Probe::Http { .. })),
        _ => false,
    };
    let stops: Vec<&Step> =
        plan.steps.iter().filter(|s| s.action.kind() == ActionKind::StopService).collect();
    assert_eq!(stops.len(), 2);
    for stop in stops {
        let before = |step: &&Step| step.target == stop.target && step.id < stop.id;
        assert_eq!(plan.steps.iter().filter(asks).filter(before).count(), 0, "{}", stop.target);
    }
}

#[test]
fn a_profile_may_not_add_just_anything_to_a_restore_or_to_what_people_do() {
    let (file, text) = BUILT_IN[2];
    let more = "\n[[restore]]\nname = \"more\"\n[[restore.step]]\ndo = \"drain\"\n";
    let refused = read_profile(file, &format!("{text}{more}")).expect_err("a drain");
    assert!(refused.has(FaultCode::IncompleteProfile), "{refused}");
    let stop = "do    = \"stop-service\"\n";
    assert!(text.contains(stop));
    let waits = text.replace(stop, &format!("{stop}by_hand = [\"stop it\"]\n"));
    let refused = read_profile(file, &waits).expect_err("a stop");
    assert!(refused.has(FaultCode::BadStep), "{refused}");
}
