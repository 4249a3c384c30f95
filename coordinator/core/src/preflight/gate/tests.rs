use super::*;
use crate::{
    cluster::ClusterSpec,
    observe::APPLICATION,
    plan::{PlanInput, Strategy},
    step::HostCondition,
};
use crate::{
    cluster::read_cluster,
    ids::{ClusterId, Digest, Incarnation, MemberName},
    observe::{ForeignLocks, Health, HealthState, HostFacts, Life, Overlooked, Tool},
    plan::{ActionKind, ObservedDatabase, ObservedMember, check_fresh},
    profile::ProfileCatalog,
    time::Millis,
    version::Version,
    view::Sighting,
};

fn plan() -> Plan {
    planned(SAMPLE).0
}

const SAMPLE: &str = include_str!("../../../../../deploy/sample/cluster.toml");

fn needs(plan: &Plan) -> Needs {
    Needs::of(plan, &planned(SAMPLE).1)
}

fn would_stop(findings: &[Finding], plan: &Plan) -> Result<(), Report> {
    super::would_stop(findings, &needs(plan), &BTreeSet::new())
}

fn is_undecided(looks: &Looks, findings: impl FnOnce() -> Vec<Finding>, plan: &Plan) -> bool {
    super::is_undecided(looks, findings, &needs(plan), &BTreeSet::new())
}

fn planned(text: &str) -> (Plan, ClusterSpec) {
    let catalog = ProfileCatalog::built_in();
    let (spec, _) = read_cluster("cluster.toml", text, &catalog).unwrap();
    let member = |version: Option<&str>| ObservedMember {
        incarnation: Incarnation(1),
        version: version.map(|version| Version::new(version).unwrap()),
        reachable: true,
        actions: ActionKind::ALL.into_iter().collect(),
        release: None,
    };
    let members = spec.members.keys().map(|name| (name.clone(), member(Some("20.6.1"))));
    let witnesses = spec.witnesses.keys().map(|name| (name.clone(), member(None)));
    let database = ObservedDatabase { identity: "7438/1".into(), schema: "23".into() };
    let observed = Observed {
        members: members.chain(witnesses).collect(),
        databases: spec.databases.keys().map(|name| (name.clone(), database.clone())).collect(),
        ..Observed::default()
    };
    let input = PlanInput {
        cluster_id: &ClusterId("c-1".into()),
        cluster: &spec,
        cluster_version: 1,
        cluster_digest: &Digest(String::new()),
        profile: catalog.get(&spec.profile).unwrap(),
        observed: &observed,
        strategy: Strategy::Offline,
        to: &Version::new("26.5.0").unwrap(),
        parent: None,
        adopt: false,
        timings: None,
        reboot: false,
    };
    (crate::plan::plan(&input).unwrap().0, spec)
}

fn looks(facts: HostFacts) -> Looks {
    [(MemberName::new("n1").unwrap(), Ok(facts))].into()
}

/// `check` blocks on both; by the plan the one can end by itself, and the other never does.
#[test]
fn a_lock_of_the_dead_refuses_a_plan_and_one_of_the_living_is_told_with_it() {
    let plan = plan();
    let (name, _) = plan.targets.databases.first_key_value().unwrap();
    let held = |tool, life| {
        let lock = ForeignLock {
            tool,
            lock: "table databasechangeloglock, row 1".into(),
            held_by: "h9".into(),
            since: "yesterday".into(),
            life,
            proof: "so it is".into(),
            next: "release it".into(),
            sql: vec!["update it;".into()],
        };
        let seen = ForeignLocks { locks: vec![lock], ..ForeignLocks::default() };
        looks(HostFacts { locks: [(name.clone(), Ok(seen))].into(), ..HostFacts::default() })
    };
    for (life, refused) in [(Life::Dead, true), (Life::Unknown, false), (Life::Alive, false)] {
        let looks = held(Tool::Liquibase, life);
        let said = match refuse(&looks, &plan) {
            Ok(()) => Report::new(warn(&looks, &plan), String::new()),
            Err(report) => report,
        };
        assert_eq!(said.errors() == 1, refused, "{life:?}: {}", said.text());
        assert_eq!(said.warnings() == 1, !refused, "{life:?}: {}", said.text());
        assert!(said.text().contains("release it: update it;"), "{}", said.text());
    }
    // The application's daily work.
    let looks = held(Tool::Advisory, Life::Alive);
    assert!(refuse(&looks, &plan).is_ok() && warn(&looks, &plan).is_empty());
}

#[test]
fn a_balancer_that_is_silent_is_told_with_the_plan() {
    let plan = plan();
    let (name, _) = plan.targets.balancers.first_key_value().unwrap();
    let asked = |seen: Result<(), &str>| {
        let seen = seen.map(|()| [].into()).map_err(str::to_owned);
        looks(HostFacts { balancers: [(name.clone(), seen)].into(), ..HostFacts::default() })
    };
    let told = warn(&asked(Err("Connection refused")), &plan);
    let text = Report::new(told, String::new()).text();
    assert!(text.contains("LK2068") && text.contains("Connection refused"), "{text}");
    assert!(warn(&asked(Ok(())), &plan).is_empty());
}

/// Who puts the site into maintenance by hand before, as without Lockkeeper, would find nobody in front afterwards.
#[test]
fn a_plan_is_refused_when_everybody_was_taken_out_by_hand() {
    let plan = plan();
    let (name, spec) = plan.targets.balancers.first_key_value().unwrap();
    let seen = |states: [&str; 3]| {
        let states = spec.servers.keys().cloned().zip(states.map(str::to_owned)).collect();
        let facts = HostFacts { balancers: [(name.clone(), Ok(states))].into(), ..HostFacts::default() };
        would_stop(&nobody_in(&looks(facts), &plan), &plan)
    };
    assert!(seen(["maint", "drain", "ready"]).is_ok(), "somebody is in front");
    let refused = seen(["maint", "drain", "maint"]).unwrap_err().text();
    assert!(refused.contains("left-out") && refused.contains("enable them"), "{refused}");
}

#[test]
fn what_was_not_looked_at_in_time_is_not_taken_to_be_in_order() {
    let plan = plan();
    let stops = |subject: &str, what: &str| {
        let late = Late { subject: subject.into(), what: what.into(), waited: Millis::from_secs(34) };
        let looks = looks(HostFacts { late: vec![late], ..HostFacts::default() });
        would_stop(&unseen(&looks, &needs(&plan)), &plan).err().map(|report| report.text())
    };
    let said = stops("main", "the schema").unwrap();
    assert!(said.contains("LK2069") && said.contains("n1 is still checking the schema of main"), "{said}");
    assert!(stops("", "its application").is_some());
    assert_eq!((stops("another", "the schema"), stops("", Late::RELEASE)), (None, None));
}

#[test]
fn a_failure_is_told_although_something_else_is_still_late() {
    let plan = plan();
    let late = Late { subject: "main".into(), what: "the schema".into(), waited: Millis::from_secs(34) };
    let slow = looks(HostFacts { late: vec![late], ..HostFacts::default() });
    let found = |subject, verdict| move || vec![Finding::new(subject, verdict, code::FAILED, "so it is", "")];
    assert!(is_undecided(&slow, found("n2", FindingVerdict::Warning), &plan));
    assert!(is_undecided(&slow, found("another", FindingVerdict::Blocked), &plan));
    assert!(!is_undecided(&slow, found("n2", FindingVerdict::Blocked), &plan));
    assert!(!is_undecided(&looks(HostFacts::default()), Vec::new, &plan));
}

/// A person may leave a broken member out while the rollout waits for its window.
#[test]
fn who_was_left_out_since_does_not_hold_a_rollout_back() {
    let plan = plan();
    let excluded = [MemberName::new("n3").unwrap()].into();
    let observed = Observed { excluded, ..Observed::default() };
    assert!(check_fresh(&plan, &observed).is_err(), "a plan that is yet to begin is made anew");
    assert!(check_fresh(&plan, &of_those_left(observed, &plan)).is_ok());
}

/// What `check` finds counts where the plan acts, and only if it would stop it.
#[test]
fn what_would_stop_the_rollout_refuses_it_and_nothing_else_does() {
    let plan = plan();
    let finding = |subject: &str, verdict, code: &str| Finding {
        subject: subject.to_owned(),
        verdict,
        text: "so it is".into(),
        code: code.to_owned(),
        remedy: "mend it".into(),
    };
    let (database, _) = plan.targets.databases.first_key_value().unwrap();
    let (balancer, _) = plan.targets.balancers.first_key_value().unwrap();
    for subject in [database.as_str(), balancer.as_str(), "n1", APPLICATION] {
        let said = would_stop(&[finding(subject, FindingVerdict::Blocked, "")], &plan).unwrap_err().text();
        assert!(said.contains("LK2069") && said.contains(subject) && said.contains("mend it"), "{said}");
        assert!(would_stop(&[finding(subject, FindingVerdict::Warning, "LK2027")], &plan).is_ok());
    }
    let unknown =
        |subject: &str| would_stop(&[finding(subject, FindingVerdict::Warning, code::UNKNOWN_CLIENT)], &plan);
    assert!(unknown(database.as_str()).is_err());
    assert!(unknown("another").is_ok());
    assert!(would_stop(&[finding("another", FindingVerdict::Blocked, "")], &plan).is_ok());
}

#[test]
fn a_skip_waives_the_finding_that_it_names_and_no_other() {
    let found = [("n1", "LK8010"), ("n2", "LK8010"), ("n1", "LK8008")]
        .map(|(subject, code)| Finding::new(subject, FindingVerdict::Blocked, code, "", ""));
    let needs = needs(&plan());
    for (skipped, left) in
        [("", 3), ("LK8010", 1), ("LK8010:n1", 2), ("LK8010:n3 LK2069", 3), ("LK8010 LK8008", 0)]
    {
        let refused =
            super::would_stop(&found, &needs, &skipped.split_whitespace().map(str::to_owned).collect());
        assert_eq!(refused.err().map_or(0, |report| report.errors()), left, "{skipped}");
    }
}

/// The codes that stop `plan` if n1 shows this, and its sessions in the database come from port 1.
fn stopped_by(overlooked: &Overlooked, plan: &Plan, running: Option<&str>) -> Vec<String> {
    let sessions = ForeignLocks { sockets: [("10.77.0.11".to_owned(), 1)].into(), ..ForeignLocks::default() };
    let locks = plan.targets.databases.keys().map(|name| (name.clone(), Ok(sessions.clone()))).collect();
    let looks = looks(HostFacts { overlooked: vec![overlooked.clone()], locks, ..HostFacts::default() });
    let running = running.map(|version| Version::new(version).unwrap());
    let health = Some(Health { state: HealthState::Healthy, running, ..Health::default() });
    let sightings =
        looks.keys().map(|name| (name.clone(), Sighting { health: health.clone(), ..Sighting::default() }));
    let found = crate::preflight::old_code(&planned(SAMPLE).1, &looks, &sightings.collect(), Some(plan));
    found.into_iter().filter(|finding| stops(finding, &needs(plan))).map(|finding| finding.code).collect()
}

#[test]
fn old_code_that_would_reach_the_new_schema_blocks_and_a_neighbour_does_not() {
    let from = |ports: &[u16]| ports.iter().map(|port| ("10.77.0.11".to_owned(), *port)).collect();
    let unit = |ports| Overlooked::Unit { unit: "worker.service".into(), sockets: from(ports) };
    let mut plan = plan();
    for (seen, codes) in [
        (unit(&[1, 2]), &["LK8040"][..]),
        (unit(&[]), &["LK8040"]),
        (unit(&[2]), &[]),
        (Overlooked::Pooler { sockets: from(&[1]) }, &["LK8015"]),
        (Overlooked::Pooler { sockets: from(&[2]) }, &[]),
    ] {
        assert_eq!(stopped_by(&seen, &plan, None), codes, "{seen:?}");
    }
    let declared = Finding::new("main", FindingVerdict::Warning, code::POOLER_QUEUES, "", "");
    assert!(stops(&declared, &needs(&plan)));

    let unlock = plan.steps.iter_mut().find(|step| step.action.kind() == ActionKind::Unlock).unwrap();
    unlock.id = crate::ids::StepId(0);
    assert_eq!(stopped_by(&Overlooked::Unknown, &plan, None), ["LK2032"]);
}

#[test]
fn a_release_that_may_not_start_blocks_unless_something_would_show_it() {
    let link = "/opt/shop/current".to_owned();
    let fixed = Overlooked::FixedRelease { directory: "/opt/shop/1.0".into(), link: link.clone() };
    let (unused, in_volume) =
        (Overlooked::UnusedLink { link }, Overlooked::ProgramInVolume { program: "/www/index.php".into() });
    let asking =
        SAMPLE.replace("[parameters.ready]", "[parameters.ready]\nversion = 'http://{member.host}/'");
    let (with_version, without) = (planned(&asking).0, plan());
    for (seen, plan, running, blocks) in [
        (&fixed, &with_version, Some("20.6.1"), true),
        (&unused, &with_version, None, false),
        (&unused, &without, Some("20.6.1"), false),
        (&unused, &without, None, true),
        (&in_volume, &with_version, Some("20.6.1"), false),
        (&in_volume, &without, Some("20.6.1"), true),
    ] {
        assert_eq!(stopped_by(seen, plan, running) == ["LK2031"], blocks, "{seen:?} {running:?}");
    }
}

fn conditions(needs: &Needs, member: &str) -> Vec<HostCondition> {
    needs.on_host(&MemberName::new(member).unwrap()).into_iter().map(|need| need.condition).collect()
}

#[test]
fn files_are_looked_for_where_they_are_before_the_steps_that_move_them() {
    let text = SAMPLE
        .replace("current = \"current\"", "source = \"/mnt/{version}\"")
        .replace("/opt/kinto/bin/service", "/opt/kinto/current/service");
    let (plan, spec) = planned(&text);
    let named = conditions(&Needs::of(&plan, &spec), "n2");
    let unnamed = conditions(
        &Needs::of_next(ProfileCatalog::built_in().get(&spec.profile).unwrap(), &spec, Some(&plan.from)),
        "n2",
    );
    for (condition, without_version) in [
        (HostCondition::Program("/mnt/26.5.0/bin/kinto".into()), false),
        (HostCondition::Program("/mnt/26.5.0/service".into()), false),
        (HostCondition::Link("/opt/kinto/current".into()), true),
        (HostCondition::LoginTemplate("/etc/kinto/upgrade.ini".into()), true),
        // Only the rollback needs this one.
        (HostCondition::Directory("/opt/kinto/20.6.1".into()), true),
    ] {
        assert_eq!(
            (named.contains(&condition), unnamed.contains(&condition)),
            (true, without_version),
            "{condition:?}: {named:?} {unnamed:?}"
        );
    }
    assert!(!format!("{named:?}").contains("/opt/kinto/26.5.0") && !format!("{unnamed:?}").contains("/mnt"));
}

#[test]
fn a_health_address_is_doubted_if_members_share_it() {
    for (host, doubted) in
        [("{member.host}", [false, false]), ("www.example.org", [true, true]), ("10.77.0.11", [false, true])]
    {
        let (plan, spec) = planned(&SAMPLE.replace("{member.host}", host));
        let asks = |member| {
            conditions(&Needs::of(&plan, &spec), member)
                .iter()
                .any(|need| matches!(need, HostCondition::OwnAddress(_)))
        };
        assert_eq!(["n1", "n2"].map(asks), doubted, "{host}");
    }
}
