//! The profile that operators get as an example, from its text to a plan the linter has nothing against.

use crate::common::{
    SAMPLE,
    drive::{Group, done, person, place},
    observed, version,
};
use lockkeeper_core::{
    cluster::read_cluster,
    fault::{FaultCode, Report},
    identity::Role,
    ids::{ClusterId, Digest},
    lint::lint,
    plan::{Action, ActionKind, Glyphs, Plan, PlanInput, PlanReport, Strategy, action::ServiceSpec, plan},
    profile::ProfileCatalog,
    rollout::{Assignment, Command, Reply},
};

const PROFILE: &str = include_str!("../../../../deploy/sample/profile.toml");
const GUIDE: &str = concat!(
    include_str!("../../../../docs/products/your-own.md"),
    include_str!("../../../../docs/products/settings.md"),
    include_str!("../../../../docs/products/windows.md"),
);

/// The first piece of a profile that the guide shows after these words.
fn shown(words: &str) -> &'static str {
    let (_, rest) = GUIDE.split_once(words).unwrap();
    let (_, rest) = rest.split_once("```toml\n").unwrap();
    rest.split_once("```").unwrap().0
}

/// The plan that the sample cluster gets by this text of a profile.
fn planned(profile: &str) -> Result<Plan, Report> {
    let mut catalog = ProfileCatalog::built_in();
    catalog.add("profile.toml", profile).unwrap_or_else(|report| panic!("{report}"));
    // The sample cluster, with what this profile asks for instead of what `generic` does.
    let (cluster, _) = SAMPLE.split_once("[parameters]").unwrap();
    let text =
        cluster.replace("\"generic\"", "\"kinto-first-start\"") + "[parameters]\nroot = \"/opt/kinto\"\n";
    planned_for(&catalog, &text, ("20.6.1", "23", "26.5.0"))
}

fn planned_for(
    catalog: &ProfileCatalog,
    text: &str,
    (from, schema, to): (&str, &str, &str),
) -> Result<Plan, Report> {
    let (spec, _) = read_cluster("cluster.toml", text, catalog)?;
    let input = PlanInput {
        cluster_id: &ClusterId("c-1".into()),
        cluster: &spec,
        cluster_version: 1,
        cluster_digest: &Digest::of(text.as_bytes()),
        profile: catalog.get(&spec.profile).unwrap(),
        observed: &observed(&spec, from, schema),
        strategy: Strategy::Offline,
        to: &version(to),
        parent: None,
        adopt: false,
        timings: None,
        reboot: false,
    };
    plan(&input).map(|(plan, _)| plan)
}

#[test]
fn the_sample_profile_makes_a_plan() {
    let plan = planned(PROFILE).unwrap_or_else(|report| panic!("{report}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let upgrade = plan.steps.iter().find_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) => Some(&upgrade.command.argv),
        _ => None,
    });
    let wanted = ["/opt/kinto/26.5.0/bin/kinto-first-start", "--ini", "{credential.file}"];
    assert_eq!(upgrade.unwrap(), &wanted);
}

/// Two members were only drained. Its rollback starts and admits members in one serial run, and users wait meanwhile.
#[test]
fn whoever_was_never_stopped_is_let_in_first_after_an_abort() {
    let mut group = Group::new(SAMPLE);
    let plan = group.bound_here(planned(PROFILE).unwrap_or_else(|report| panic!("{report}")));
    group.approve_and_start(&plan);
    let stops = |assignment: &Assignment| assignment.step.action.kind() == ActionKind::StopService;
    let first = loop {
        group.lead();
        let given = group.assignments();
        match given.iter().find(|assignment| stops(assignment)) {
            Some(first) => break first.clone(),
            None => given.iter().for_each(|assignment| group.finish(assignment)),
        }
    };
    group.finish(&first);
    group.must(Some(&person("ola", Role::Operator)), Command::Abort { reason: "enough".into() });
    let from = group.log.len();
    group.work(|_| false);
    let kinds = done(&group, &plan, from);
    assert_eq!(kinds.iter().filter(|kind| **kind == ActionKind::StartService).count(), 1, "{kinds:?}");
    assert!(place(&kinds, ActionKind::Admit) < place(&kinds, ActionKind::StartService), "{kinds:?}");
    assert!(group.state.rollout.is_none(), "it is aborted");
}

/// The sample with other words in the stage that starts members.
fn started_by(words: &str) -> String {
    let first = PROFILE.lines().find(|line| line.starts_with("first ")).unwrap();
    PROFILE.replace(first, words)
}

/// The members that are being started or checked after each turn of the leader's, where there are
/// any.
fn turns(profile: &str) -> Vec<usize> {
    let mut group = Group::new(SAMPLE);
    let plan = group.bound_here(planned(profile).unwrap_or_else(|report| panic!("{report}")));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    group.approve_and_start(&plan);
    let mut turns = Vec::new();
    while group.state.rollout.is_some() {
        assert!(group.lead().iter().all(|(_, reply)| matches!(reply, Reply::Applied { .. })));
        let given = group.assignments();
        let starts = |kind| matches!(kind, ActionKind::StartService | ActionKind::Prove);
        turns.push(given.iter().filter(|one| starts(one.step.action.kind())).count());
        given.iter().for_each(|assignment| group.finish(assignment));
    }
    turns.retain(|members| *members > 0);
    turns
}

#[test]
fn the_others_start_together_only_behind_a_proven_upgrader() {
    assert_eq!(turns(PROFILE), [1; 6]);
    let together = started_by("first = \"upgrader\"\nothers = \"together\"");
    assert_eq!(turns(&together), [1, 1, 2, 2]);
    let mut wrong = planned(&together).unwrap();
    assert!(PlanReport::new(&wrong, None, Vec::new()).text(Glyphs::Ascii).contains("the same, all at once"));
    wrong.undo.iter_mut().filter_map(|step| step.serial.as_mut()).for_each(|serial| serial.together = true);
    assert!(lint(&wrong).has(FaultCode::LawSerialStart), "{}", lint(&wrong));
}

/// Who wrote the profile is told what it lacks, and not that the planner is wrong.
#[test]
fn a_profile_that_lets_anybody_start_first_is_told_so() {
    let refused = planned(&started_by("")).unwrap_err();
    assert!(
        refused.has(FaultCode::IncompleteProfile) && refused.text().contains("first = \"upgrader\""),
        "{refused}"
    );
    let refused =
        ProfileCatalog::built_in().add("profile.toml", &started_by("others = \"together\"")).unwrap_err();
    assert!(refused.text().contains("requires \"first\""), "{refused}");
}

/// The two files that operators of Keycloak get, as they are.
#[test]
fn keycloak_is_planned_by_its_samples() {
    let catalog = ProfileCatalog::built_in();
    let cluster = include_str!("../../../../deploy/sample/keycloak.toml");
    let plan = planned_for(&catalog, cluster, ("26.4.0", "26.4.0", "26.7.3"));
    let plan = plan.unwrap_or_else(|report| panic!("{report}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let stage = plan.steps.iter().find_map(|step| match &step.action {
        Action::StageRelease(stage) => Some(&stage.own),
        _ => None,
    });
    assert_eq!(stage.unwrap(), &["data"], "a node that tried the new release has logs in it");
}

#[test]
fn the_guide_shows_the_sample_itself() {
    for heading in ["## Head", "## What it asks for", "## How the product is controlled", "## Stages"] {
        assert!(PROFILE.contains(shown(heading)), "{heading}: the sample says it otherwise");
    }
}

/// The same with its service kept by Windows.
#[test]
fn a_service_of_windows_needs_only_the_names_of_its_parts() {
    let (head, rest) = PROFILE.split_once("kind   = \"command\"\n").unwrap();
    let (_, rest) = rest.split_once("[[version]]").unwrap();
    let with = |parts: &str| planned(&format!("{head}kind = \"windows\"\n{parts}\n[[version]]{rest}"));

    let plan = with("sites = [\"app\"]\nservices = [\"AppLog\"]").unwrap_or_else(|report| panic!("{report}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let service = plan.steps.iter().find_map(|step| match &step.action {
        Action::StopService(stop) => Some(&stop.service),
        _ => None,
    });
    let Some(ServiceSpec::Windows(service)) = service else { panic!("{service:?}") };
    let said = [&service.sites, &service.services, &service.sc].map(|texts| texts.join(" "));
    assert_eq!(said, ["app", "AppLog", "sc.exe"]);

    let refused = with("").expect_err("nothing would always be stopped");
    assert!(refused.text().contains("names no site, no pool and no service"), "{refused}");
}

#[test]
fn an_installer_of_windows_has_codes_of_its_own() {
    let start = "[[stage.step]]\ndo     = \"start-service\"";
    let text = PROFILE.replace(start, &format!("{}{start}", shown("## Installers")));
    let plan = planned(&text).unwrap_or_else(|report| panic!("{report}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let installer = plan.steps.iter().find_map(|step| match &step.action {
        Action::Run(run) if !run.command.busy.is_empty() => Some(&run.command),
        _ => None,
    });
    let installer = installer.unwrap();
    assert_eq!([&installer.restart[..], &installer.busy[..]], [&[3010, 1641][..], &[1618][..]]);

    // 82 is all that arrives of 1618.
    let twice = text.replace("busy = [1618]", "busy = [1618, 82]");
    let refused = ProfileCatalog::built_in().add("profile.toml", &twice).unwrap_err();
    assert!(refused.text().contains("the exit code 82 cannot be distinguished"), "{refused}");
}

#[test]
fn the_offline_page_is_given_back_on_every_way() {
    let forward = "# ---- upgrade";
    let mut text = PROFILE.replace(forward, &format!("{}{forward}", shown("`app_offline.htm`")));
    for (list, word, before) in [
        ("stage", "change-setting", "do   = \"stop-service\""),
        ("stage", "restore-setting", "do     = \"start-service\""),
        ("undo", "restore-setting", "do     = \"start-service\""),
    ] {
        let step = format!("[[{list}.step]]\n{before}");
        assert_eq!(text.matches(&step).count(), 1, "{step}");
        let page = format!("[[{list}.step]]\ndo = \"{word}\"\nwith = {{ setting = \"app-offline\" }}\n");
        text = text.replace(&step, &format!("{page}{step}"));
    }
    let plan = planned(&text).unwrap_or_else(|report| panic!("{report}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let page = plan.steps.iter().find_map(|step| match &step.action {
        Action::ChangeSetting(setting) => Some(&setting.value),
        _ => None,
    });
    assert_eq!(page.unwrap(), "app_offline.htm");
}

#[test]
fn the_slot_of_a_restored_publisher_is_renewed_during_the_lockout() {
    let first = "[[undo]]\nname = \"unlock the database\"";
    assert_eq!(PROFILE.matches(first).count(), 1);
    let text = PROFILE.replace(first, &format!("{}{first}", shown("## After a restore")));
    let plan = planned(&text).unwrap_or_else(|report| panic!("{report}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let kinds: Vec<ActionKind> = plan.restore.iter().map(|step| step.action.kind()).collect();
    let at = |kind: ActionKind| kinds.iter().position(|found| *found == kind).unwrap();
    let order = [ActionKind::RestoreDatabase, ActionKind::Run, ActionKind::Unlock].map(at);
    assert!(order.is_sorted(), "{kinds:?}");
}

#[test]
fn uwm_on_new_servers_starts_nothing_while_replication_is_off() {
    let catalog =
        crate::common::catalog(include_str!("../../../../deploy/sample/uwm-new-servers-profile.toml"));
    let by_agent = crate::products::shipped("uwm")
        .replace("\"uwm-v2\"", "\"uwm-new-servers\"")
        .replace("upgrade = { tool = \"cmdlets\" }", "")
        .replace("background = { last = true }", "")
        .replace(":7440\"\n", ":7440\"\nvalues = { replaces = \"old\" }\n");
    let by_script = format!(
        "{by_agent}[parameters.replication]\nread = [\"/opt/replication/sqlserver\"]\nwrite = [\"/opt/replication/sqlserver\"]\n"
    );
    for text in [by_agent, by_script] {
        let plan =
            planned_for(&catalog, &text, ("8.6", "86", "10.1")).unwrap_or_else(|report| panic!("{report}"));
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    }
}
