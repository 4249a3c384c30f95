//! What every current built-in profile can do, and that the support page says the same.

use crate::{
    common::{
        catalog, cluster,
        drive::{BEFORE, Group, bad, person},
        observed, plan, plan_by, plan_from,
        scenario::Scenario,
        version,
    },
    linux,
    products::shipped,
};
use lockkeeper_core::{
    cluster::{ClusterSpec, OnFailure, Parameter},
    fault::{FaultCode, Report},
    identity::Role,
    ids::ProfileName,
    lint::lint,
    plan::{Action, ActionKind, Observed, Plan, Strategy, action::Probe, trial},
    profile::read_profile,
    rollout::{
        Command,
        rollback::{approval_subject, candidate},
    },
};
use std::collections::BTreeMap;

const SUPPORT: &str = include_str!("../../../../docs/reference/support.md");
const RELEASE_0_3: &str = "6dea5498";

struct Site {
    text: String,
    spec: ClusterSpec,
    from: &'static str,
    to: &'static str,
}

impl Site {
    fn of(profile: &str) -> Self {
        let (text, from, to) = match profile {
            "generic" => (shipped("cluster"), "20.6.1", "26.5.0"),
            "linux" => (linux::site(linux::DEB), "20.6.1", "26.5.0"),
            "keycloak" => (shipped("keycloak"), "26.5.0", "26.5.1"),
            "alfresco-v2" => (shipped("alfresco-playbook"), "23.4.0", "23.4.1"),
            "profisee-v2" => (shipped("profisee"), "23.2.0", "24.1.0"),
            "prysm-chc-v2" => (shipped("prysm-chc"), "2.3.1", "2.7"),
            "uwm-v2" => (shipped("uwm"), "8.6", "10.1"),
            other => panic!("{other} has no sample here"),
        };
        Self { spec: cluster(&text), text, from, to }
    }

    fn with(mut self, key: &str, value: Parameter) -> Self {
        self.spec.parameters.insert(key.to_owned(), value);
        self
    }

    /// Both versions have one schema, which a query reads.
    fn with_one_schema(mut self) -> Self {
        self.spec.parameters.remove("schema.after");
        let both = Parameter::List(vec![format!("{} {}", self.from, self.to)]);
        self.with("schema.same", both).with("schema.query", Parameter::Text("select 23".to_owned()))
    }

    fn seen(&self) -> Observed {
        observed(&self.spec, self.from, BEFORE)
    }

    fn plan(&self, strategy: Strategy) -> Result<Plan, Report> {
        let (plan, _) = plan_by(strategy, &self.spec, &self.seen(), self.to)?;
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
        Ok(plan)
    }

    /// Its log is checked by the oracle when it is dropped.
    fn start(&self, plan: Plan) -> Scenario {
        let mut group = Group::new(&self.text);
        group.approve_and_start(&group.bound_here(plan));
        Scenario { group }
    }

    fn offline(&self) -> Scenario {
        self.start(self.plan(Strategy::Offline).unwrap_or_else(|report| panic!("{report}")))
    }
}

fn upgrade(site: Site) -> bool {
    site.offline().ends() == "completed"
}

fn same_schema(site: Site) -> bool {
    let mut scenario = site.with_one_schema().offline();
    scenario.group.left = BEFORE.to_owned();
    scenario.ends() == "completed"
}

fn rolling(site: Site) -> bool {
    let site = site.with_one_schema();
    match site.plan(Strategy::Rolling) {
        Ok(plan) => site.start(plan).ends() == "completed",
        Err(report) => {
            assert!(report.has(FaultCode::RollingSchema), "{report}");
            false
        }
    }
}

fn automatic_rollback(mut site: Site) -> bool {
    site.spec.policy.on_failure = OnFailure::Rollback;
    let mut scenario = site.offline();
    scenario.group.left = "25".to_owned();
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.outcome(&migration.attempt, bad(None));
    scenario.ends() == "restored"
}

fn rollback_after_completion(site: Site) -> bool {
    let mut scenario = site.offline();
    let rollout = scenario.rollout().id;
    assert_eq!(scenario.ends(), "completed");
    let state = &scenario.group.state;
    let (plan, _) = approval_subject(state, candidate(state, Some(&version(site.from))).unwrap());
    let approve = Command::Approve { plan, reference: String::new(), credential: None };
    scenario.group.must(Some(&person("bea", Role::Approver)), approve);
    let back = Command::Rollback { rollout, reason: "bad release".into(), accept_loss: true };
    scenario.group.must(Some(&person("ola", Role::Operator)), back);
    scenario.ends() == "restored"
}

fn can_be_tried(site: Site) -> bool {
    let plan = site.plan(Strategy::Offline).unwrap();
    trial::order(&plan, site.spec.members.keys().next().unwrap(), &site.spec.trial).is_ok()
}

type Feature = fn(Site) -> bool;

#[test]
fn the_support_page_says_what_each_current_profile_can_do() {
    let features: [(&str, Feature); 6] = [
        ("Upgrade", upgrade),
        ("Same schema", same_schema),
        ("Rolling upgrade", rolling),
        ("Trial", can_be_tried),
        ("Automatic rollback", automatic_rollback),
        ("Rollback after completion", rollback_after_completion),
    ];
    let cells = |line: &'static str| {
        Vec::from_iter(line.trim_matches('|').split('|').map(|cell| cell.trim().trim_matches('`')))
    };
    let table = SUPPORT
        .lines()
        .skip_while(|line| !line.starts_with("| Profile |"))
        .take_while(|line| line.starts_with('|'));
    let mut rows: BTreeMap<&str, Vec<&str>> =
        table.map(cells).map(|row| (row[0], row[1..].to_vec())).collect();
    assert_eq!(rows.remove("Profile").unwrap(), features.map(|(title, _)| title));
    rows.remove("---");
    for profile in catalog("").iter() {
        let name = profile.name.as_str();
        let row = rows.remove(name).unwrap_or_else(|| panic!("{name} has no row"));
        assert_eq!(row.len(), features.len(), "{name}");
        for ((title, feature), cell) in features.into_iter().zip(row) {
            assert_eq!(feature(Site::of(name)), cell.starts_with("yes"), "{name}, {title}");
            if cell != "yes" {
                let number =
                    cell.split(['(', ')']).nth(1).unwrap_or_else(|| panic!("{name}, {title}: no reason"));
                assert!(SUPPORT.contains(&format!("\n{number}. ")), "{name}, {title}: no reason {number}");
            }
        }
    }
    assert!(rows.is_empty(), "{rows:?}");
}

#[test]
fn the_four_products_hold_requests_through_an_automatic_rollback() {
    for name in ["alfresco-v2", "profisee-v2", "prysm-chc-v2", "uwm-v2"] {
        let sample = Site::of(name);
        let text = sample.text.replace("# hold ", "hold ");
        let site = Site { spec: cluster(&text), text, ..sample };
        let plan = site.plan(Strategy::Offline).unwrap();
        let holds = |steps: &[lockkeeper_core::plan::Step]| {
            steps.iter().any(|step| step.action.kind() == ActionKind::MaintenanceOn)
        };
        assert!(holds(&plan.steps) && holds(&plan.restore), "{name}");
        assert!(automatic_rollback(site), "{name}");
    }
}

#[test]
fn an_unchanged_schema_version_is_accepted_only_where_that_was_declared() {
    let may_stay =
        |site: Site| site.plan(Strategy::Offline).unwrap().steps.iter().any(|step| step.schema_may_stay());
    for name in ["linux", "keycloak", "profisee-v2", "prysm-chc-v2", "uwm-v2"] {
        assert!(may_stay(Site::of(name).with_one_schema()), "{name}");
        assert!(
            !may_stay(Site::of(name).with_one_schema().with("schema.same", Parameter::List(Vec::new()))),
            "{name}"
        );
    }
    assert!(may_stay(Site::of("alfresco-v2")), "a hotfix needs no setting");
}

#[test]
fn linux_has_every_parameter_of_generic() {
    let catalog = catalog("");
    let [generic, linux] =
        ["generic", "linux"].map(|name| catalog.get(&ProfileName::new(name).unwrap()).unwrap());
    let lacking = generic.parameters.keys().filter(|key| !linux.parameters.contains_key(*key));
    assert_eq!(Vec::from_iter(lacking), [""; 0]);
}

#[test]
fn a_file_for_generic_gets_the_same_actions_from_linux() {
    let generic = Site::of("generic");
    let text = generic
        .text
        .replace("\"generic\"", "\"linux\"")
        .replace("release = { ", "release = { kind = \"directories\", ");
    let linux = Site { spec: cluster(&text), text, ..Site::of("generic") };
    let [generic, linux] = [generic, linux].map(|site| {
        // Its default differs.
        let site = site.with("service.timeout", Parameter::Text("1min".to_owned()));
        let steps = site.plan(Strategy::Offline).unwrap().steps;
        let mut actions = Vec::from_iter(steps.iter().map(|step| format!("{:?}", step.action)));
        actions.sort();
        actions
    });
    assert_eq!(linux, generic);
}

pub fn released(path: &str) -> String {
    let mut git = std::process::Command::new("git");
    let shown = git
        .args(["show", &format!("{RELEASE_0_3}:{path}")])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    assert!(shown.status.success(), "{}", String::from_utf8_lossy(&shown.stderr));
    String::from_utf8(shown.stdout).unwrap()
}

/// Whatever they have gained since: an agent of 0.3.0 must be able to carry the plan out, and its rollout to be amended.
#[test]
fn released_cluster_files_get_the_plans_of_the_released_profiles() {
    for (name, sample) in [
        ("generic", Some("cluster")),
        ("linux", None),
        ("keycloak", Some("keycloak")),
        ("alfresco-v2", Some("alfresco")),
        ("profisee-v2", Some("profisee")),
        ("prysm-chc-v2", Some("prysm-chc")),
    ] {
        let mut site = Site::of(name);
        if let Some(sample) = sample {
            site.spec = cluster(&released(&format!("deploy/sample/{sample}.toml")));
        }
        if name == "prysm-chc-v2" {
            site = site.with("administration", Parameter::Text("https://admin.example:4433/".to_owned()));
        }
        let seen = Observed { schema_must_change: true, ..site.seen() };
        let mut old =
            read_profile(name, &released(&format!("coordinator/core/profiles/{name}.toml"))).unwrap();
        // released_profiles.rs pins the digests.
        old.digest = catalog("").get(&site.spec.profile).unwrap().digest.clone();
        let (was, _) = plan_from(&old, (Strategy::Offline, false), &site.spec, &seen, site.to).unwrap();
        let (is, _) = plan(&site.spec, &seen, site.to).unwrap();
        // The released profile left it to each host to find that its own scripts need root.
        let undeclared = |step| serde_json::to_string(step).unwrap().replace(r#","user":"root""#, "");
        for (is, was) in is.every_step().zip(was.every_step()) {
            assert_eq!(undeclared(is), undeclared(was), "{name}");
        }
        assert_eq!(is.hash == was.hash, name != "alfresco-v2", "{name}");
    }
}

#[test]
fn a_certificate_that_is_first_seen_after_the_migration_must_be_named() {
    let mut site = Site::of("prysm-chc-v2");
    site.spec.parameters.remove("https.verify");
    assert!(site.plan(Strategy::Offline).unwrap_err().has(FaultCode::CertificateUntried));
    let mut one = Site::of("prysm-chc-v2").with("databases", Parameter::List(vec!["main".to_owned()]));
    one.spec.parameters.remove("https.verify");
    one.spec.databases.retain(|name, _| name.as_str() == "main");
    assert!(one.plan(Strategy::Offline).unwrap_err().has(FaultCode::CertificateUntried));
    let site = site.with("https.server_name", Parameter::Text("{member.name}.example".to_owned()));
    let plan = site.plan(Strategy::Offline).unwrap();
    let probes = plan.steps.iter().flat_map(|step| match &step.action {
        Action::Prove(check) if check.member.as_str() == "n2" => check.probes.as_slice(),
        _ => &[],
    });
    let names = probes.filter_map(|probe| match probe {
        Probe::Http { https, .. } => Some(https.server_name.as_str()),
        _ => None,
    });
    assert_eq!(Vec::from_iter(names), ["n2.example", ""], "its other page has no TLS");
}

#[test]
fn alfresco_follows_the_vendors_upgrade_paths() {
    let refused = |site: Site, from, to| {
        Site { from, to, ..site }
            .plan(Strategy::Offline)
            .is_err_and(|report| report.has(FaultCode::OffLadder))
    };
    for (from, to, is_refused) in [
        ("6.2.2", "23.1.0", true),
        ("7.0.1", "25.1.0", true),
        ("7.1.0", "23.4.0", false),
        ("5.2.7", "7.4.1", false),
        ("5.1.5", "7.4.1", true),
    ] {
        assert_eq!(refused(Site::of("alfresco-v2"), from, to), is_refused, "{from} -> {to}");
    }
    assert!(!refused(
        Site::of("alfresco-v2").with("paths.oldest", Parameter::List(Vec::new())),
        "6.2.2",
        "23.1.0"
    ));
}

#[test]
fn content_is_copied_unless_it_stays_and_never_by_a_rolling_upgrade() {
    let copies = |plan: Plan| plan.steps.iter().any(|step| step.action.kind() == ActionKind::CopyFiles);
    assert!(!copies(Site::of("alfresco-v2").plan(Strategy::Offline).unwrap()));
    let zip = Site { spec: cluster(&shipped("alfresco")), ..Site::of("alfresco-v2") }.with_one_schema();
    assert!(copies(zip.plan(Strategy::Offline).unwrap()));
    assert!(zip.plan(Strategy::Rolling).unwrap_err().has(FaultCode::RollingSchema));
}

/// A failure is inconclusive if the trial has omitted a step that matters.
#[test]
fn no_step_of_alfresco_excuses_a_failed_trial() {
    for sample in ["alfresco", "alfresco-playbook", "by-scripts/alfresco"] {
        let site = Site { spec: cluster(&shipped(sample)), ..Site::of("alfresco-v2") };
        let (plan, member) =
            (site.plan(Strategy::Offline).unwrap(), site.spec.members.keys().next().unwrap());
        let mut setup = trial::order(&plan, member, &site.spec.trial).unwrap().setup;
        assert_eq!(setup.omitted.is_empty(), sample == "alfresco-playbook", "{:?}", setup.omitted);
        setup.follow(catalog("").get(&site.spec.profile).unwrap(), &plan, member);
        assert_eq!(setup.omitted, [""; 0], "{sample}");
    }
}
