//! UWM's farms: replication that loses writes while it is off, sites without it, and servers with one role.

use crate::{
    common::{SAMPLE, cluster, observed, plan},
    products::shipped,
};
use lockkeeper_core::{
    cluster::read_cluster,
    fault::FaultCode,
    ids::PlanHash,
    lint::lint,
    plan::{Action, ActionKind, Plan, Step, Target},
    profile::ProfileCatalog,
};

fn planned(text: &str) -> Plan {
    let spec = cluster(text);
    plan(&spec, &observed(&spec, "8.6", "86"), "10.1").unwrap_or_else(|report| panic!("{report}")).0
}

fn restores(step: &Step, name: &str) -> bool {
    matches!(&step.action, Action::RestoreSetting(setting) if setting.name.as_str() == name)
}

#[test]
fn replication_is_back_after_the_installations_and_before_any_start() {
    let plan = planned(&shipped("by-scripts/uwm"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    for way in [&plan.steps, &plan.undo, &plan.restore] {
        let back = way.iter().rposition(|step| restores(step, "replication")).unwrap();
        let starts =
            |step: &Step| step.action.kind() == ActionKind::StartService || restores(step, "background");
        assert!(back < way.iter().position(starts).unwrap());
        let installs = |step: &Step| {
            restores(step, "installation")
                || matches!(&step.action, Action::ChangeSetting(set) if set.name.as_str() == "installation")
        };
        assert!(!way[back..].iter().any(installs));
    }
}

#[test]
fn background_services_can_start_after_every_health_check() {
    for (text, are_last) in
        [(shipped("uwm"), true), (shipped("uwm").replace("last = true", "last = false"), false)]
    {
        let plan = planned(&text);
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
        let admitted = plan.steps.iter().rposition(|step| step.action.kind() == ActionKind::Admit).unwrap();
        let count = |steps: &[Step]| steps.iter().filter(|step| restores(step, "background")).count();
        let (before, after) = plan.steps.split_at(admitted);
        assert_eq!((count(before), count(after)), if are_last { (0, 3) } else { (3, 0) });
        assert_eq!(after.iter().any(|step| step.action.kind() == ActionKind::Run), are_last);
        assert_eq!((count(&plan.undo), count(&plan.restore)), (3, 3));
    }
}

#[test]
fn the_linter_refuses_a_member_that_runs_while_writes_are_lost() {
    let sound = planned(&shipped("by-scripts/uwm"));
    let loosen = |way: &mut [Step], is: &dyn Fn(&Step) -> bool| {
        way.iter_mut()
            .filter(|step| is(step))
            .for_each(|step| (step.after, step.after_all) = (Vec::new(), None));
    };
    let start = |step: &Step| step.action.kind() == ActionKind::StartService;
    let off =
        |step: &Step| matches!((&step.action, &step.target), (Action::ChangeSetting(_), Target::Database(_)));
    let damages: [&dyn Fn(&mut Plan); 5] = [
        &|plan| loosen(&mut plan.steps, &start),
        &|plan| loosen(&mut plan.undo, &start),
        &|plan| loosen(&mut plan.restore, &start),
        &|plan| loosen(&mut plan.steps, &off),
        &|plan| loosen(&mut plan.steps, &|step| restores(step, "replication")),
    ];
    for (at, damage) in damages.iter().enumerate() {
        let mut plan = sound.clone();
        damage(&mut plan);
        assert!(lint(&plan).has(FaultCode::LawSettingsHeld), "damage {at}:\n{}", lint(&plan));
    }
}

/// The profile `generic` starts servers first. Whether a site's own command bears that is unknown; the former script does not.
#[test]
fn members_may_start_before_replication_is_back_unless_its_script_drops_it() {
    let with = |program: &str| {
        let spec = cluster(&format!(
            "{SAMPLE}[parameters.replication]\nread = [{program:?}]\nwrite = [{program:?}]\n"
        ));
        plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap_or_else(|report| panic!("{report}")).0
    };
    assert_eq!(lint(&with("/opt/site/replication")).errors(), 0);
    let mut plan = with("/opt/lockkeeper/replication/sqlserver");
    assert!(lint(&plan).has(FaultCode::LawSettingsHeld));
    plan.parent = Some(PlanHash("0".repeat(64)));
    assert_eq!(lint(&plan).errors(), 0, "a rollout in flight can be amended");
}

#[test]
fn a_site_without_replication_names_no_command_for_it() {
    let text = shipped("by-scripts/uwm");
    let (head, rest) = text.split_once("[parameters.replication]").unwrap();
    let plan = planned(&format!("{head}{}", rest.split_once("\n\n").unwrap().1));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    assert!(!plan.every_step().any(|step| restores(step, "replication")));
}

fn with_roles(roles: [&str; 3]) -> String {
    let mut text = shipped("uwm");
    for (at, role) in (11..).zip(roles) {
        let address = format!("\"10.77.0.{at}:7440\"\n");
        text = text.replace(&address, &format!("{address}labels = {{ role = {role:?} }}\n"));
    }
    text + r#"
[parameters.role.management.windows]
sites    = ["Management"]
services = ["Ivanti Alerts Service"]
products = ['Ivanti Management Server=ManagementServer64.msi']
[parameters.role.personalization.windows]
sites    = ["Personalization"]
services = ["AppSense Personalization Background Service"]
products = ['Ivanti Personalization Server=PersonalizationServer64.msi']
"#
}

#[test]
fn a_database_is_migrated_by_a_server_of_its_role() {
    for (roles, wanted) in [
        (["management", "personalization", "personalization"], "n1; n2 n3; n2 n3"),
        (["personalization", "both", "personalization"], "n2; n1 n3; n1 n3"),
        (["web", "web", "web"], "n1 n2 n3; n1 n2 n3; n1 n2 n3"),
    ] {
        let plan = planned(&with_roles(roles));
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
        let names = plan
            .policy
            .upgraders
            .values()
            .map(|may| may.iter().map(|member| member.as_str()).collect::<Vec<_>>().join(" "));
        assert_eq!(names.collect::<Vec<_>>().join("; "), wanted);
    }
    let nobody = with_roles(["personalization"; 3]);
    let refused = read_cluster("cluster.toml", &nobody, &ProfileCatalog::built_in());
    assert!(refused.unwrap_err().has(FaultCode::NoUpgrader));
}

#[test]
fn a_server_with_one_role_is_asked_nothing_of_the_other() {
    let plan = planned(&with_roles(["management", "personalization", "both"]));
    for (member, management, personalization) in
        [("n1", true, false), ("n2", false, true), ("n3", true, true)]
    {
        let own = |step: &&Step| matches!(&step.target, Target::Member(name) if name.as_str() == member);
        let actions =
            format!("{:?}", plan.every_step().filter(own).map(|step| &step.action).collect::<Vec<_>>());
        for (words, has) in [
            ([":7751/", "ManagementServer64", "Alerts Service", "\"Management\""], management),
            (
                [":7771/", "PersonalizationServer64", "Background Service", "\"Personalization\""],
                personalization,
            ),
        ] {
            assert_eq!(words.map(|word| actions.contains(word)), [has; 4], "{member}: {words:?}");
        }
    }
}
