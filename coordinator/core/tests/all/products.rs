//! The built-in profiles of products, from the sample cluster file that operators get to a plan that the linter has nothing
//! against, as its operator reads it.

use crate::common::{
    cluster,
    drive::{Group, done, person},
    member, observed, plan, plan_by, plan_with,
    scenario::code,
    version,
};
use lockkeeper_core::{
    cluster::{ClusterSpec, Parameter, read_cluster},
    fault::FaultCode,
    identity::Role,
    ids::StepId,
    lint::lint,
    plan::{
        Action, ActionKind, Glyphs, Plan, PlanReport, SharedTarget, Step, Strategy, Who, action::Probe, hash,
    },
    profile::{BUILT_IN, ProfileCatalog, read_profile},
    rollout::{Command, Reply, StepPhase},
    view::rollout_view,
};
use std::{collections::BTreeSet, fs, path::Path};

/// Profile, from, to, and what the schema reads before.
pub const PRODUCTS: [(&str, &str, &str, &str); 4] = [
    ("alfresco", "5.1.5", "5.2.7", "9016"),
    ("profisee", "23.2.0", "24.1.0", "2320"),
    ("prysm-chc", "2.3.1", "2.7", "23"),
    ("uwm", "8.6", "10.1", "86"),
];

/// That of a site with scripts of its own.
pub fn sample(profile: &str) -> String {
    crate::common::with_members_only(&shipped(&format!("by-scripts/{profile}")))
}

pub fn shipped(name: &str) -> String {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/sample");
    fs::read_to_string(samples.join(format!("{name}.toml"))).unwrap()
}

pub fn planned((profile, from, to, schema): (&str, &str, &str, &str)) -> (Plan, String) {
    let spec = cluster(&sample(profile));
    let (plan, report) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
    (plan, report.text(Glyphs::Unicode))
}

/// A version between two rungs, another end, and a cluster with nothing installed: none of them has a plan.
#[test]
fn a_ladder_leads_only_where_the_vendor_says() {
    let spec = cluster(&sample("prysm-chc"));
    for (from, to, code) in [
        ("2.3.0", "2.7", FaultCode::OffLadder),
        ("2.2", "2.3.1", FaultCode::OffLadder),
        ("2.3.1", "2.8", FaultCode::OffLadder),
    ] {
        let refused = plan(&spec, &observed(&spec, from, "23"), to).expect_err(to);
        assert!(refused.has(code) && refused.text().contains("2.2 or 2.3.1 -> 2.7"), "{refused}");
    }
    for from in ["2.2", "2.3.1"] {
        assert!(plan(&spec, &observed(&spec, from, "23"), "2.7").is_ok(), "{from}");
    }
    let uwm = cluster(&sample("uwm"));
    let refused = plan(&uwm, &observed(&uwm, "8.4", "84"), "10.1").expect_err("four versions at once");
    assert!(refused.has(FaultCode::ManyHops) && refused.text().contains("plan --to 8.6 first"), "{refused}");
    // The document knows no end of the ladder, so a site may know later versions than the profile.
    let later =
        sample("uwm") + "\n[parameters.ladder]\nversions = [\"10.0\", \"10.1\", \"2020.3\", \"2021.1\"]\n";
    let later = cluster(&later);
    assert!(plan(&later, &observed(&later, "10.1", "101"), "2021.1").is_ok());
    let refused =
        plan(&later, &observed(&later, "10.0", "100"), "2021.1").expect_err("three versions at once");
    assert!(refused.has(FaultCode::ManyHops), "{refused}");
    let refused = plan(&uwm, &observed(&uwm, "10.1", "101"), "2021.1").expect_err("nobody said so");
    assert!(refused.has(FaultCode::OffLadder) && refused.text().contains("ladder.versions"), "{refused}");
    let wrong = sample("uwm") + "\n[parameters.ladder]\nversions = [\"10.1\", \"10.0\"]\n";
    let refused = read_cluster("cluster.toml", &wrong, &ProfileCatalog::built_in()).expect_err("it falls");
    assert!(refused.text().contains("ladder.versions is not a valid list"), "{refused}");
    let mut bare = observed(&spec, "2.3.1", "23");
    bare.members.values_mut().for_each(|member| member.version = None);
    assert!(plan(&spec, &bare, "2.7").expect_err("nothing installed").has(FaultCode::MemberNotObserved));
}

/// The sample with a known schema version after the migration, without which nothing is adopted.
fn with_schema(profile: &str, after: &str) -> ClusterSpec {
    let mut spec = cluster(&sample(profile));
    for (key, value) in [("schema.query", "select schema from product"), ("schema.after", after)] {
        spec.parameters.insert(key.to_owned(), Parameter::Text(value.to_owned()));
    }
    spec
}

/// What is installed is a setting there, and an adoption has no step that sets it for the members that are behind. A
/// plan without it would start their old release on the new schema. Why there is none is in `docs/reference/support.md`.
#[test]
fn products_whose_release_is_a_setting_are_not_adopted() {
    for (profile, from, to, after) in [("prysm-chc", "2.3.1", "2.7", "27"), ("uwm", "8.6", "10.1", "101")] {
        let spec = with_schema(profile, after);
        let mut seen = observed(&spec, from, after);
        seen.members.values_mut().next().unwrap().version = Some(version(to));
        let made = plan_with(&spec, &seen, to, true);
        let refused = made.map(|(plan, _)| lint(&plan)).unwrap_or_else(|report| report);
        assert!(refused.errors() > 0, "{profile}");
        println!("{profile}: {refused}");
    }
}

/// What is checked between stop and start is true of a stopped member alone. A running new release holds its own
/// port.
#[test]
fn a_release_that_runs_everywhere_is_not_asked_to_prove_that_it_is_stopped() {
    for (product, after, proof) in [(PRODUCTS[0], "10200", "Unused"), (PRODUCTS[2], "27", "\"free\"")] {
        let (profile, _, to, _) = product;
        let says = |plan: &Plan| format!("{:?}", plan.steps).contains(proof);
        assert!(says(&planned(product).0), "{profile}: the control");
        let spec = with_schema(profile, after);
        let adopted = plan_with(&spec, &observed(&spec, to, after), to, true);
        let (plan, _) = adopted.unwrap_or_else(|report| panic!("{report}"));
        assert!(!says(&plan), "{profile}: {:?}", plan.steps);
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    }
}

/// Whoever reads the plan during the upgrade has not read the profile: no line says only that something is checked or run, and
/// what is done by hand is found without reading the rest.
#[test]
fn every_line_of_a_plan_says_what_it_is_for() {
    for product in PRODUCTS {
        let (plan, text) = planned(product);
        for line in &PlanReport::new(&plan, None, Vec::new()).lines {
            let what = &line.what;
            assert!(what != "prove" && (!what.starts_with("run ") || what.contains(": ")), "{what}");
            assert!(what.lines().all(|one| one.matches("by hand").count() <= 1), "{what}");
        }
        assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    }
}

/// What somebody still writes to would be copied torn.
#[test]
fn nobody_uses_the_files_of_a_repository_when_they_are_copied() {
    let (plan, _) = planned(PRODUCTS[0]);
    let copy = plan.steps.iter().find_map(|step| match &step.action {
        Action::CopyFiles(files) if !files.ahead => Some((step.id, files.from.clone())),
        _ => None,
    });
    let (copy, directory) = copy.unwrap();
    let unused = Probe::Unused { directory };
    let proofs = plan.steps.iter().filter(|step| match &step.action {
        Action::Prove(prove) => step.id < copy && prove.probes.contains(&unused),
        _ => false,
    });
    assert_eq!(proofs.count(), 3, "every member looks for itself");
}

/// The new release is tried on a repository of its own, somebody signs, and indexes are copied.
#[test]
fn a_repository_is_tried_signed_and_copied_with_its_indexes() {
    let (plan, _) = planned(PRODUCTS[0]);
    let count = |is: fn(&Action) -> bool| plan.steps.iter().filter(|step| is(&step.action)).count();
    let tried = |action: &Action| matches!(action, Action::Run(run) if run.until.is_some());
    assert_eq!(count(tried), 1, "tried once, and not on every member");
    assert_eq!(count(|action| matches!(action, Action::Prove(prove) if !prove.by_hand.is_empty())), 3);
    assert_eq!(count(|action| matches!(action, Action::CopyFiles(files) if !files.ahead)), 2);
}

/// A witness is the first that may work the database, but has no installation and does not reach the content.
#[test]
fn no_witness_tries_the_release_or_copies_the_content() {
    let text = sample("alfresco") + "\n[witnesses.db1]\naddress = \"10.77.0.20:7440\"\n";
    let (spec, witness) = (cluster(&text), member("db1"));
    let (_, from, to, schema) = PRODUCTS[0];
    let (made, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
    let mut executors = made.policy.executors.iter();
    let (_, who) = executors.find(|(target, _)| matches!(target, SharedTarget::Database(_))).unwrap();
    assert_eq!(who[0], witness);
    let mut group = Group::new(&text);
    let made = group.bound_here(made);
    group.approve_and_start(&made);
    group.work(|group| group.state.rollout.is_none());
    let done = group.state.history.back().unwrap();
    let needs = |step: &&Step| {
        step.who == Who::Executor && matches!(step.action, Action::Run(_) | Action::CopyFiles(_))
    };
    let steps: Vec<&Step> = made.steps.iter().filter(needs).collect();
    // Room for the copies, the try, what it leaves, the content ahead, and both copies.
    assert_eq!(steps.len(), 7);
    for step in steps {
        let phase = &done.steps[&step.id].phase;
        assert!(matches!(phase, StepPhase::Done { member, .. } if *member != witness), "{phase:?}");
    }
}

/// It is the only one that could upgrade the database, too.
#[test]
fn the_last_member_left_copies_the_content() {
    let text = sample("alfresco") + "\n[witnesses.db1]\naddress = \"10.77.0.20:7440\"\n";
    let spec = cluster(&text);
    let (_, from, to, schema) = PRODUCTS[0];
    let (made, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
    let mut group = Group::new(&text);
    let made = group.bound_here(made);
    group.approve_and_start(&made);
    group.work(|group| done(group, &made, 0).contains(&ActionKind::ProveBackup));
    for name in ["n2", "n3"] {
        group.up.remove(&member(name));
        let reason = "its disk died".into();
        let exclude = Command::Exclude { member: member(name), reason, powered_off: true };
        group.must(Some(&person("ola", Role::Operator)), exclude);
    }
    group.work(|_| false);
    let ended = group.state.history.back().map(|rollout| rollout_view(rollout).state.as_str());
    assert_eq!(ended, Some("completed"));
}

/// A runbook that has the steps with data on its list for every node is no profile.
#[test]
fn data_is_not_copied_once_more_on_each_member() {
    let (file, text) = BUILT_IN[1];
    let once = "do    = \"copy-files\"\n";
    assert!(text.contains(once), "{file}");
    let refused =
        read_profile(file, &text.replace(once, &format!("{once}on    = \"each\"\n"))).expect_err(file);
    assert!(refused.has(FaultCode::BadStep), "{refused}");
}

/// The old release goes back to its own content, so nobody else may be given that.
#[test]
fn files_are_not_copied_into_their_own_directory() {
    let right = "new = \"/srv/alfresco/{to}/alf_data\"";
    assert!(sample("alfresco").contains(right));
    for wrong in ["/srv/alfresco/{from}/alf_data", "/srv/alfresco/{from}/alf_data/new", "/srv/alfresco/"] {
        let text = sample("alfresco").replace(right, &format!("new = {wrong:?}"));
        let refused = read_cluster("cluster.toml", &text, &ProfileCatalog::built_in()).expect_err(wrong);
        assert!(refused.has(FaultCode::Unfilled) && refused.text().contains("own directory"), "{refused}");
    }
}

#[test]
fn a_directory_that_nobody_may_use_is_one_text_and_nothing_more() {
    let (file, text) = BUILT_IN[1];
    let right = "{ unused = \"{parameter.content.old}\" }";
    assert!(text.contains(right), "{file}");
    for (wrong, code) in [
        ("{ unused = [\"/srv/a\", \"/srv/b\"] }", FaultCode::WrongType),
        ("{ unused = \"/srv/a\", files = \"*.bin\" }", FaultCode::UnknownKey),
        ("{ unused = \"/srv/{credential.user}\" }", FaultCode::RuntimePlaceholder),
    ] {
        let refused = read_profile(file, &text.replace(right, wrong)).expect_err(wrong);
        assert!(refused.has(code), "{wrong}: {refused}");
    }
}

/// An approval names one plan. Whoever edits the plan, or the cluster file it was made for, needs another one.
#[test]
fn an_approval_covers_no_edited_plan() {
    let ola = person("ola", Role::Operator);
    for product in PRODUCTS {
        let text = sample(product.0);
        let mut group = Group::new(&text);
        let plan = group.bound_here(planned(product).0);
        let start =
            |plan: &Plan| Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None };
        let approve =
            Command::Approve { plan: plan.hash.clone(), reference: "CHG-1".into(), credential: None };
        group.must(Some(&person("bea", Role::Approver)), approve);
        let mut edited = plan.clone();
        edited.steps[0].estimate.0 += 1;
        edited.hash = hash(&edited);
        assert_eq!(code(&group.commit(Some(&ola), start(&edited))), "LK3005", "{}", product.0);
        let set = group.set_cluster(&(text + "# moved\n"), "");
        group.must(Some(&person("ada", Role::Admin)), set);
        assert_eq!(code(&group.commit(Some(&ola), start(&plan))), "LK3004", "{}", product.0);
        assert!(group.state.rollout.is_none());
    }
}

/// With the same plan a second operator joins the rollout that runs; with another one there is no second rollout.
#[test]
fn a_second_operator_starts_no_second_rollout() {
    let pat = person("pat", Role::Operator);
    for product in PRODUCTS {
        let mut group = Group::new(&sample(product.0));
        let plan = group.bound_here(planned(product).0);
        group.approve_and_start(&plan);
        let running = group.state.rollout.as_ref().unwrap().id;
        let joined = group.commit(
            Some(&pat),
            Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None },
        );
        assert!(matches!(joined, Reply::Applied { rollout: Some(id), .. } if id == running), "{joined:?}");
        let mut other = plan;
        other.observed.0 += 1;
        other.hash = hash(&other);
        let approve =
            Command::Approve { plan: other.hash.clone(), reference: "CHG-2".into(), credential: None };
        group.must(Some(&person("bea", Role::Approver)), approve);
        let refused = group
            .commit(Some(&pat), Command::Apply { plan: Box::new(other), skipped: [].into(), start_at: None });
        assert_eq!(code(&refused), "LK3003", "{}", product.0);
    }
}

/// Somebody may have changed back by hand what makes room for an installer. Once one has been on a host, its settings are the new
/// release's.
#[test]
fn an_installer_finds_its_place_as_the_rollout_made_it() {
    let mut group = Group::new(&sample("uwm"));
    let plan = group.bound_here(planned(PRODUCTS[3]).0);
    group.approve_and_start(&plan);
    let mut installed = BTreeSet::new();
    while group.state.rollout.is_some() {
        let led = group.lead().len();
        let assignments = group.assignments();
        assert!(led + assignments.len() > 0, "it stands still after entry {}", group.state.applied);
        for assignment in assignments {
            let installs = match &assignment.step.action {
                Action::UpgradeDatabase(_) => true,
                Action::ChangeSetting(setting) => setting.name.as_str() == "installation",
                _ => false,
            };
            let first = installs && installed.insert(assignment.attempt.member.clone());
            let mut wanted = if first { vec!["background", "auto-start"] } else { Vec::new() };
            if matches!(assignment.step.action, Action::UpgradeDatabase(_)) {
                wanted.push("replication");
            }
            let held: Vec<&str> = assignment.held.iter().map(|setting| setting.name.as_str()).collect();
            assert_eq!(held, wanted, "{} of {}", assignment.step.id, assignment.attempt.member);
            group.finish(&assignment);
        }
    }
    assert_eq!(installed.len(), 3);
}

/// One member was forgotten earlier, or somebody was hasty: that is seen before anybody is put out.
#[test]
fn a_member_at_another_version_has_no_plan() {
    for (profile, from, to, schema) in PRODUCTS {
        let spec = cluster(&sample(profile));
        let mut seen = observed(&spec, from, schema);
        seen.members.values_mut().next().unwrap().version = Some(version(to));
        let refused = plan(&spec, &seen, to).expect_err(profile);
        assert!(refused.has(FaultCode::MixedVersions), "{refused}");
    }
}

#[test]
fn every_product_has_a_plan_that_keeps_the_laws() {
    for product in PRODUCTS {
        let (plan, text) = planned(product);
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
        let wide = text.lines().find(|line| line.chars().count() > 100);
        assert_eq!(wide, None, "{}", product.0);
        insta::assert_snapshot!(format!("plan-{}", product.0), text);
    }
}

/// The copy is made in the pause in which the backup is taken: earlier somebody may write, later it would hold files of the
/// new release.
#[test]
fn shared_files_are_copied_in_the_pause_of_the_backup() {
    // A repository's indexes are files of their own.
    for (product, trees) in [(PRODUCTS[0], 2), (PRODUCTS[1], 1)] {
        let (plan, _) = planned(product);
        let is = |step: &Step, kind| step.action.kind() == kind && !step.action.is_copy_ahead();
        let place = |kind| plan.steps.iter().position(|step| is(step, kind)).unwrap();
        let copies = plan.steps.iter().filter(|step| is(step, ActionKind::CopyFiles)).count();
        assert_eq!(copies, trees, "once, and not once for every member");
        for late in [ActionKind::ProveNoWriters, ActionKind::UpgradeDatabase] {
            let mut wrong = plan.clone();
            let (copy, other) = (place(ActionKind::CopyFiles), place(late));
            // The copy waits for nothing, or the upgrade does.
            let free = if late == ActionKind::ProveNoWriters { copy } else { other };
            (wrong.steps[free].after, wrong.steps[free].after_all) = (Vec::new(), None);
            let faults = lint(&wrong);
            assert!(faults.has(FaultCode::LawFilesWithSet), "{}, {late}: {faults}", product.0);
        }
    }
}

/// Every newer release of them changes the schema, or nobody says that it does not.
#[test]
fn no_product_is_upgraded_while_others_serve() {
    for (profile, from, to, schema) in PRODUCTS {
        let spec = cluster(&sample(profile));
        let refused =
            plan_by(Strategy::Rolling, &spec, &observed(&spec, from, schema), to).expect_err(profile);
        assert!(refused.has(FaultCode::RollingSchema), "{profile}: {refused}");
    }
}

/// A clean installation or another server would have other addresses, policies and agents. In place nothing of that is
/// touched: the plan runs these words of the site's script and no others, and both servers answer where they did.
#[test]
fn an_upgrade_in_place_touches_no_address_and_no_agent() {
    let (plan_in_place, _) = planned(PRODUCTS[3]);
    let forward = serde_json::to_string(&plan_in_place.steps).unwrap();
    // After `"argv":[` come the program and its first argument, each in quotes.
    let words = forward.split("\"argv\":[").skip(1).filter_map(|rest| rest.split('"').nth(3));
    let known =
        ["autostart", "background", "installed", "replication", "root", "start", "status", "stop", "upgrade"];
    assert_eq!(words.collect::<BTreeSet<_>>(), known.into());
    // A page takes half a minute for its first answer, and answers well also when a test has failed.
    let page = |url: String| (url, "All tests passed".to_owned(), 60_000);
    let right = ["10.77.0.11", "10.77.0.12", "10.77.0.13"].into_iter().flat_map(|host| {
        [
            page(format!("http://{host}:7771/PersonalizationServer/status.aspx")),
            page(format!("http://{host}:7751/ManagementServer/deployment/status.aspx")),
        ]
    });
    let right: BTreeSet<(String, String, u64)> = right.collect();
    for steps in [&plan_in_place.steps, &plan_in_place.undo, &plan_in_place.restore] {
        let probes = steps.iter().flat_map(|step| match &step.action {
            Action::Prove(prove) => prove.probes.as_slice(),
            _ => &[],
        });
        let asked = probes.filter_map(|probe| match probe {
            Probe::Http { url, contains, timeout, .. } => Some((url.clone(), contains.clone(), timeout.0)),
            _ => None,
        });
        assert_eq!(asked.collect::<BTreeSet<_>>(), right);
    }

    let (profile, from, to, schema) = PRODUCTS[3];
    let spec = cluster(&sample(profile));
    let mut seen = observed(&spec, from, schema);
    seen.members.get_mut(&member("n3")).unwrap().version = None;
    assert!(plan(&spec, &seen, to).expect_err("a new server").has(FaultCode::MemberNotObserved));
}

/// A whole installation, with all that was added to it and taken away; try, sign, data, upgrade.
#[test]
fn a_new_repository_is_tried_and_signed_before_it_gets_data() {
    let (plan, _) = planned(PRODUCTS[0]);
    let first = |fact: &str| plan.steps.iter().find(|step| step.facts.iter().any(|f| f == fact)).unwrap().id;
    for pair in ["A-17", "A-12", "A-11", "A-22", "A-25", "A-29"].map(first).windows(2) {
        assert!(waits(&plan, pair[1], pair[0]), "step {} does not wait for {}", pair[1], pair[0]);
    }
}

/// Whether a step cannot begin before an earlier one is done.
pub fn waits(plan: &Plan, step: StepId, earlier: StepId) -> bool {
    let step = plan.steps.iter().find(|s| s.id == step).unwrap();
    step.after_all.is_some_and(|all| all >= earlier)
        || step.after.iter().any(|id| *id == earlier || waits(plan, *id, earlier))
}
