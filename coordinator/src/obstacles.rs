//! What stands in the way of a plan at this moment, from what every agent sees: it would be met with users out.

use crate::{
    doctor::{STRANGER, balancer_states},
    planning::Looks,
    preflight::{Finding, FindingVerdict, foreign_locks},
};
use lockkeeper_core::{
    fault::{Fault, FaultCode, Report},
    ids::{BalancerName, DatabaseName, MemberName},
    observe::{APPLICATION, ForeignLock, Late},
    plan::{Action, Observed, Plan, Target},
    rollout::Word,
};
use std::collections::{BTreeMap, BTreeSet};

/// Refuses to upgrade a database in which another tool left its lock: the migration would wait for it, with users out, and give
/// up. One whose holder may live can end by itself.
pub fn refuse(looks: &Looks, plan: &Plan) -> Result<(), Report> {
    let faults: Vec<Fault> = locks(looks, plan).filter_map(|(name, lock)| lock.fault(name)).collect();
    if faults.is_empty() { Ok(()) } else { Err(Report::new(faults, String::new())) }
}

/// Refuses a plan that would stop once users are out, by what `check` finds at this moment of all that its steps touch.
pub fn would_stop(findings: &[Finding], plan: &Plan) -> Result<(), Report> {
    let touched = touched(plan);
    let shut = |database: &str| {
        plan.steps.iter().any(
            |step| matches!(&step.action, Action::ProveNoWriters(of) if of.database.as_str() == database),
        )
    };
    let stops = findings.iter().filter(|finding| {
        let subject = finding.subject.as_str();
        match finding.verdict {
            FindingVerdict::Blocked => touched.contains(subject),
            FindingVerdict::Warning => finding.code == STRANGER && shut(subject),
            FindingVerdict::Good => false,
        }
    });
    let faults: Vec<Fault> = stops
        .map(|finding| {
            let told = match finding.code.as_str() {
                code if code.is_empty() || finding.text.contains(code) => finding.text.clone(),
                code => format!("{code}: {}", finding.text),
            };
            Fault::would_stop(&finding.subject, told, finding.remedy.clone())
        })
        .collect();
    if faults.is_empty() { Ok(()) } else { Err(Report::new(faults, String::new())) }
}

/// What hosts have not looked at in time, of all that a plan touches: it is not known to be in order. A release is not among it,
/// because its own step reads it again while users are served.
pub fn unseen(looks: &Looks, plan: &Plan) -> Vec<Finding> {
    let touched = touched(plan);
    let late = looks
        .iter()
        .flat_map(|(member, look)| look.iter().flat_map(|facts| &facts.late).map(move |late| (member, late)));
    let needed = late.filter(|(_, late)| late.what != Late::RELEASE).filter_map(|(member, late)| {
        let subject = late.subject_on(member);
        let text = format!("not known to be in order: {member} still looks at {late}");
        touched.contains(subject).then(|| Finding::late(subject, FindingVerdict::Blocked, text))
    });
    needed.collect()
}

/// Whether only another look can tell if a plan may begin. Not once something stops it: a host tells a failure that came late only once.
pub fn is_undecided(looks: &Looks, findings: impl FnOnce() -> Vec<Finding>, plan: &Plan) -> bool {
    !unseen(looks, plan).is_empty() && would_stop(&findings(), plan).is_ok()
}

/// What was observed, without whoever was left out since the plan's rollout began: that matters no more to it.
pub fn of_those_left(mut observed: Observed, plan: &Plan) -> Observed {
    let (before, since): (BTreeSet<_>, BTreeSet<_>) =
        observed.excluded.into_iter().partition(|member| plan.bound.excluded.contains(member));
    observed.excluded = before;
    observed.members.retain(|member, _| !since.contains(member));
    for servers in observed.balancers.values_mut() {
        servers.retain(|member, _| !since.contains(member));
    }
    observed
}

/// What a plan's steps act on, as findings name it.
fn touched(plan: &Plan) -> BTreeSet<&str> {
    let targets = plan.steps.iter().flat_map(|step| match &step.target {
        Target::Member(member) => {
            let serves = matches!(step.action, Action::StopService(_) | Action::StartService(_));
            [Some(member.as_str()), serves.then_some(APPLICATION)]
        }
        Target::Balancer(balancer, member) => [Some(balancer.as_str()), Some(member.as_str())],
        Target::Database(database) => [Some(database.as_str()), None],
        Target::Maintenance(balancer) => [Some(balancer.as_str()), None],
    });
    targets.flatten().collect()
}

/// What may be in order again by the time that the plan is applied.
pub fn warn(looks: &Looks, plan: &Plan) -> Vec<Fault> {
    let held = locks(looks, plan).filter_map(|(name, lock)| lock.obstacle(name));
    let silent = plan.targets.balancers.keys().filter_map(|name| {
        let why = silence(looks, name)?;
        let text = format!("{name} cannot be asked now, and nobody could be taken out of it");
        let help = "put it in order before lockkeeper apply; lockkeeper check looks again";
        Some(Fault::new(FaultCode::InTheWay, text).found(why).help(help.to_owned()))
    });
    held.chain(silent).collect()
}

/// Balancers out of which somebody has taken every member before: a rollout gives back what it finds, and would end with nobody in
/// front.
pub fn nobody_in(looks: &Looks, plan: &Plan) -> Vec<Finding> {
    let mut drained: BTreeMap<&BalancerName, BTreeSet<&MemberName>> = BTreeMap::new();
    // An adoption finds members out, and lets them in.
    for step in plan.steps.iter().filter(|_| plan.bound.out.is_empty()) {
        if let Action::Drain(server) = &step.action {
            drained.entry(&server.balancer).or_default().insert(&server.member);
        }
    }
    let stays_out = |(name, members): (&BalancerName, BTreeSet<&MemberName>)| {
        let states = balancer_states(looks, name).ok()?;
        let out = members.iter().all(|member| states.get(*member).is_some_and(|state| state != "ready"));
        out.then(|| Finding {
            subject: name.to_string(),
            verdict: FindingVerdict::Blocked,
            text: "every member was taken out of it by hand, and would be out after the upgrade too"
                .to_owned(),
            code: Word::LeftOut.into(),
            remedy: "let them in: the rollout takes them out itself. lockkeeper doctor has the commands"
                .to_owned(),
        })
    };
    drained.into_iter().filter_map(stays_out).collect()
}

/// Other tools' locks in databases that the plan upgrades.
fn locks<'a>(looks: &'a Looks, plan: &'a Plan) -> impl Iterator<Item = (&'a DatabaseName, &'a ForeignLock)> {
    let upgraded = plan.steps.iter().filter_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) => Some(&upgrade.database),
        _ => None,
    });
    let upgraded: BTreeSet<&DatabaseName> = upgraded.collect();
    let seen = upgraded.into_iter().filter_map(|name| Some((name, foreign_locks(looks, name)?.ok()?)));
    seen.flat_map(|(name, seen)| seen.locks.iter().map(move |lock| (name, lock)))
}

/// Why a balancer is silent; none if it answered somebody, or nobody has asked.
fn silence(looks: &Looks, name: &BalancerName) -> Option<String> {
    let told = || looks.values().flatten().filter_map(|facts| facts.balancers.get(name));
    let late = |facts: &lockkeeper_core::observe::HostFacts| {
        facts
            .late
            .iter()
            .find(|late| late.subject == name.as_str())
            .map(|late| format!("no answer for {}", late.waited))
    };
    if told().any(Result::is_ok) {
        return None;
    }
    told().find_map(|seen| seen.clone().err()).or_else(|| looks.values().flatten().find_map(late))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planning::{PlanRequest, made};
    use lockkeeper_core::{
        cluster::read_cluster,
        ids::{ClusterId, Digest, Generation, Incarnation, MemberName},
        observe::{ForeignLocks, HostFacts, Life, Tool},
        plan::{ActionKind, ObservedDatabase, ObservedMember, check_fresh},
        profile::ProfileCatalog,
        rollout::state::{Config, Group},
        time::{LogTime, Millis},
        version::Version,
    };

    /// The plan of the sample cluster.
    fn plan() -> Plan {
        let text = include_str!("../../deploy/sample/cluster.toml");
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
        let group =
            Group { cluster: ClusterId("c-1".into()), name: spec.cluster.clone(), generation: Generation(1) };
        let profile = catalog.get(&spec.profile).unwrap().clone();
        let config = Config {
            version: 1,
            digest: Digest(String::new()),
            text: text.to_owned(),
            profile: String::new(),
            spec,
            at: LogTime(1),
        };
        let to = Version::new("26.5.0").unwrap();
        made(&group, &config, &profile, &observed, &PlanRequest::new(&to))
            .map_err(|report| report.text())
            .unwrap()
            .0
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
                holder: "h9".into(),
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
        assert!(refused.contains("left-out") && refused.contains("let them in"), "{refused}");
    }

    #[test]
    fn what_was_not_looked_at_in_time_is_not_taken_to_be_in_order() {
        let plan = plan();
        let stops = |subject: &str, what: &str| {
            let late = Late { subject: subject.into(), what: what.into(), waited: Millis::from_secs(34) };
            let looks = looks(HostFacts { late: vec![late], ..HostFacts::default() });
            would_stop(&unseen(&looks, &plan), &plan).err().map(|report| report.text())
        };
        let said = stops("main", "the schema").unwrap();
        assert!(said.contains("LK2069") && said.contains("n1 still looks at the schema of main"), "{said}");
        assert!(stops("", "its application").is_some());
        assert_eq!((stops("another", "the schema"), stops("", Late::RELEASE)), (None, None));
    }

    #[test]
    fn a_failure_is_told_although_something_else_is_still_late() {
        let plan = plan();
        let late = Late { subject: "main".into(), what: "the schema".into(), waited: Millis::from_secs(34) };
        let slow = looks(HostFacts { late: vec![late], ..HostFacts::default() });
        let found = |subject, verdict| move || vec![Finding::late(subject, verdict, "so it is".into())];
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
            let said =
                would_stop(&[finding(subject, FindingVerdict::Blocked, "")], &plan).unwrap_err().text();
            assert!(said.contains("LK2069") && said.contains(subject) && said.contains("mend it"), "{said}");
            assert!(would_stop(&[finding(subject, FindingVerdict::Warning, "LK2027")], &plan).is_ok());
        }
        let stranger =
            |subject: &str| would_stop(&[finding(subject, FindingVerdict::Warning, STRANGER)], &plan);
        assert!(stranger(database.as_str()).is_err());
        assert!(stranger("another").is_ok());
        assert!(would_stop(&[finding("another", FindingVerdict::Blocked, "")], &plan).is_ok());
    }
}
