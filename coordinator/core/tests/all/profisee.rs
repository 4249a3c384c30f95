//! The plan for Profisee's sample, compared with the vendor's manuals.

use crate::{
    common::{
        cluster,
        drive::{Group, person},
        observed, plan,
    },
    products::{PRODUCTS, sample, shipped},
};
use lockkeeper_core::{
    fault::Report,
    identity::Role,
    lint::lint,
    plan::{ActionKind, Plan, Step},
    rollout::Command,
};

fn planned(text: &str) -> Result<Plan, Report> {
    let (spec, (_, from, to, schema)) = (cluster(text), PRODUCTS[1]);
    let (plan, _) = plan(&spec, &observed(&spec, from, schema), to)?;
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    Ok(plan)
}

/// The members whose manual steps name this label of the dialog.
fn asked(steps: &[Step], label: &str) -> Vec<String> {
    let asking = steps.iter().filter(|step| step.by_hand().iter().any(|line| line.contains(label)));
    asking.map(|step| step.target.to_string()).collect()
}

#[test]
fn profisee_is_not_planned_without_consent_to_a_sysadmin() {
    let text = shipped("profisee");
    assert!(planned(&text).is_ok());
    let without = text.replace("\naccept_sysadmin", "\n#").replace("\nservice_login", "\n#");
    assert!(planned(&without).unwrap_err().text().contains("accept_sysadmin"));
}

#[test]
fn secondaries_join_and_the_primary_is_configured_once() {
    let plan = planned(&shipped("profisee")).unwrap();
    for steps in [&plan.steps, &plan.undo, &plan.restore] {
        assert_eq!(asked(steps, "Add to a cluster"), ["n2", "n3"]);
        assert!(asked(steps, "Select Databases").iter().all(|member| member == "n1"));
    }
    assert_eq!(asked(&plan.steps, "Remove this Instance"), ["n2", "n3"]);
}

#[test]
fn the_primary_starts_first_after_an_early_rollback() {
    let label = "labels  = { role = \"primary\" }";
    let text =
        sample("profisee").replace(label, "").replace("[members.n3]", &format!("[members.n3]\n{label}"));
    let mut group = Group::new(&text);
    let plan = group.bound_here(planned(&text).unwrap());
    group.approve_and_start(&plan);
    let backup = plan.steps.iter().find(|step| step.action.kind() == ActionKind::Backup).unwrap().id;
    group.work(|group| group.state.rollout.as_ref().unwrap().is_done(backup));
    group.must(Some(&person("ola", Role::Operator)), Command::Abort { reason: "no".into() });
    let mut started = Vec::new();
    for _ in 0..200 {
        group.lead();
        for assignment in group.assignments() {
            if assignment.step.action.kind() == ActionKind::StartService {
                started.push(assignment.step.target.to_string());
            }
            group.finish(&assignment);
        }
    }
    assert_eq!(started, ["n3", "n1", "n2"]);
}
