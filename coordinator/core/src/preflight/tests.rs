//! What is said of looks.

use super::*;
use crate::{
    cluster::read_cluster,
    ids::{Digest, Incarnation, NodeId},
    observe::{ForeignLock, HostFacts, Late, Life, Proof, Tool},
    profile::ProfileCatalog,
    rollout::state::Node,
};
use crate::{
    observe::{ForeignLocks, Writer},
    time::Millis,
};
use std::collections::BTreeSet;

/// Whoever migrates, or may, blocks, and so does what the dead left; what is the application's own does not.
#[test]
fn a_foreign_lock_blocks_unless_it_may_be_daily_work() {
    let text = include_str!("../../../../deploy/sample/cluster.toml");
    let (spec, _) = read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap();
    let (database, _) = spec.databases.first_key_value().unwrap();
    for (tool, life, wanted) in [
        (Tool::Liquibase, Life::Alive, FindingVerdict::Blocked),
        (Tool::Alfresco, Life::Unknown, FindingVerdict::Blocked),
        (Tool::Flyway, Life::Dead, FindingVerdict::Blocked),
        (Tool::Advisory, Life::Alive, FindingVerdict::Warning),
    ] {
        let lock = ForeignLock {
            tool,
            lock: "table t".into(),
            held_by: "web1".into(),
            since: "today".into(),
            life,
            proof: "so it is".into(),
            next: "do this".into(),
            sql: vec!["SELECT 1;".into()],
        };
        let seen = ForeignLocks {
            locks: vec![lock],
            unread: vec!["table u: denied".into()],
            ..ForeignLocks::default()
        };
        // Of two that look, the one that could counts.
        let look = |seen: Result<ForeignLocks, String>| HostFacts {
            locks: [(database.clone(), seen)].into(),
            ..HostFacts::default()
        };
        let looks: Looks = [
            (MemberName::new("n1").unwrap(), Ok(look(Err("away".into())))),
            (MemberName::new("n2").unwrap(), Ok(look(Ok(seen)))),
        ]
        .into();
        let all = findings(&State::default(), &spec, &looks, LogTime(0));
        let told: Vec<&Finding> = all.iter().filter(|f| f.code == "foreign-lock").collect();
        assert_eq!(told.iter().map(|f| f.verdict).collect::<Vec<_>>(), [wanted, FindingVerdict::Warning]);
        let held = format!(
            "foreign-lock {}: table t, held by web1 since today; its owner is {}: so it is",
            tool.word(),
            life.word()
        );
        assert_eq!((told[0].text.as_str(), told[0].remedy.as_str()), (held.as_str(), "do this: SELECT 1;"));
    }
}

#[test]
fn a_version_that_no_plan_can_use_is_told_with_its_character() {
    assert_eq!(agents::installed("n1", "20_1"), Finding::passed("n1", "answers, application 20_1"));
    let Finding { verdict, text, code, .. } = agents::installed("n1", "2021.1 SU1");
    assert!(verdict == FindingVerdict::Blocked && text.contains("it contains a space"), "{text}");
    assert_eq!(code, "LK1102");
}

#[test]
fn an_act_is_good_when_every_agent_could_and_names_whoever_could_not() {
    let tried = |seen: Result<&str, &str>| {
        let seen = seen.map(str::to_owned).map_err(str::to_owned);
        let (subject, act, by) = ("main".into(), "end a session".into(), String::new());
        let proof = Proof { subject, act, seen, by, warns: false };
        Ok(HostFacts { proofs: vec![proof], ..HostFacts::default() })
    };
    let name = |text: &str| MemberName::new(text).unwrap();
    let mut looks: Looks = [(name("n1"), tried(Ok("ended"))), (name("n2"), tried(Ok("ended")))].into();
    let said = |looks: &Looks| {
        let mut all = Vec::new();
        acts(looks, &mut |subject, verdict, text| all.push((subject, verdict, text)));
        all
    };
    let good = "end a session: succeeded on 2 of 2 agents; ended".to_owned();
    assert_eq!(said(&looks), [("main".into(), FindingVerdict::Good, good)]);
    looks.insert(name("n2"), tried(Err("LK5217: not allowed")));
    let bad = "end a session: n2: LK5217: not allowed".to_owned();
    assert_eq!(said(&looks), [("main".into(), FindingVerdict::Blocked, bad)]);
    // What only warns is said once, whoever sees it.
    looks.insert(name("n2"), tried(Ok("ended")));
    for facts in looks.values_mut().flatten() {
        facts.proofs[0].warns = true;
    }
    assert_eq!(said(&looks), [("main".into(), FindingVerdict::Warning, "ended".to_owned())]);
}

/// `unix:/run/haproxy/admin.sock` is there on every host that has a HAProxy.
#[test]
fn a_balancer_that_is_another_one_for_every_agent_is_told() {
    let reaches = |host: &str| {
        let (subject, act, seen) = ("lb".into(), "set its servers".into(), Ok("2 servers".into()));
        let proof = Proof { subject, act, seen, by: host.to_owned(), warns: false };
        Ok(HostFacts { proofs: vec![proof], ..HostFacts::default() })
    };
    let said = |hosts: [&str; 2]| {
        let names = ["n1", "n2"].map(|name| MemberName::new(name).unwrap());
        let looks: Looks = names.into_iter().zip(hosts.map(reaches)).collect();
        let mut blocked = Vec::new();
        acts(&looks, &mut |_, verdict, text| {
            if verdict == FindingVerdict::Blocked {
                blocked.push(text);
            }
        });
        blocked
    };
    assert_eq!(said(["lb1", "lb1"]), Vec::<String>::new());
    let told = said(["web1", "web2"]).join("\n");
    assert!(told.contains("n1 reaches the one on web1, n2 reaches the one on web2"), "{told}");
}

fn node() -> Node {
    Node {
        id: NodeId(1),
        incarnation: Incarnation(1),
        address: "10.77.0.11:7440".into(),
        fingerprint: Digest(String::new()),
        agent_version: "0.1.0".into(),
        feature: 2,
        actions: BTreeSet::new(),
        at: LogTime(1),
    }
}

/// A host that is slow is neither silent nor wrong, and what it has told counts.
#[test]
fn who_is_slow_is_told_with_what_it_looks_at() {
    let text = include_str!("../../../../deploy/sample/cluster.toml");
    let (spec, _) = read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap();
    let (database, _) = spec.databases.first_key_value().unwrap();
    let (member, _) = spec.members.first_key_value().unwrap();
    let late = |subject: &str, what: &str| Late {
        subject: subject.into(),
        what: what.into(),
        waited: Millis::from_secs(34),
    };
    let all = vec![late("", "its version"), late(database.as_str(), "the schema")];
    let looks: Looks = [(member.clone(), Ok(HostFacts { late: all, ..HostFacts::default() }))].into();
    let mut state = State::default();
    state.nodes.insert(member.clone(), node());
    let all = findings(&state, &spec, &looks, LogTime(0));
    let told = |subject: &str| {
        let of = all.iter().filter(|finding| finding.subject == subject);
        of.map(|finding| (finding.verdict, finding.text.as_str())).collect::<Vec<_>>()
    };
    let slow = (FindingVerdict::Warning, "still checking its version, 34 s so far");
    assert_eq!(told(member.as_str()), [slow]);
    let text = format!("{member}: still checking the schema, 34 s so far");
    assert_eq!(
        told(database.as_str()),
        [
            (FindingVerdict::Warning, "no agent has reported on it yet"),
            (FindingVerdict::Warning, text.as_str())
        ]
    );
    // Where nobody answers, the cluster file is not to blame.
    let away = |member: &MemberName| (member.clone(), Err("LK4012: cannot connect".to_owned()));
    let looks: Looks = spec.members.keys().chain(spec.witnesses.keys()).map(away).collect();
    let all = findings(&state, &spec, &looks, LogTime(0));
    let of = all.iter().find(|finding| finding.subject == database.as_str()).unwrap();
    assert_eq!((of.text.as_str(), of.code.as_str()), ("none of its executors is reachable", code::NO_ANSWER));
}

/// Whoever has no rules for an isolation was not asked, and is not told of.
#[test]
fn a_machine_that_could_not_be_isolated_is_a_warning() {
    let tried = |isolation: Option<Result<&str, &str>>| {
        let isolation = isolation.map(|seen| seen.map(str::to_owned).map_err(str::to_owned));
        Ok(HostFacts { isolation, ..HostFacts::default() })
    };
    let name = |text: &str| MemberName::new(text).unwrap();
    let said = |looks: &Looks| {
        let mut all = Vec::new();
        acts(looks, &mut |subject, verdict, text| all.push((subject, verdict, text)));
        all
    };
    let mut looks: Looks = [(name("n1"), tried(None))].into();
    assert!(said(&looks).is_empty());
    looks.insert(name("n2"), tried(Some(Ok("taken"))));
    let good = "check its rules: succeeded on 1 of 1 agents; taken".to_owned();
    assert_eq!(said(&looks), [("isolation".into(), FindingVerdict::Good, good)]);
    looks.insert(name("n3"), tried(Some(Err("LK5601: not root"))));
    let bad = "check its rules: n3: LK5601: not root".to_owned();
    assert_eq!(said(&looks), [("isolation".into(), FindingVerdict::Warning, bad)]);
}

#[test]
fn locks_and_sessions_that_nobody_could_read_are_not_taken_for_none() {
    let text = include_str!("../../../../deploy/sample/cluster.toml");
    let (spec, _) = read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap();
    let (database, _) = spec.databases.first_key_value().unwrap();
    let schema = crate::observe::DatabaseFacts { identity: "7/1".into(), schema: "23".into() };
    for facts in [Ok(schema), Err("denied".to_owned())] {
        let look = HostFacts {
            databases: [(database.clone(), facts)].into(),
            locks: [(database.clone(), Err("denied".into()))].into(),
            ..HostFacts::default()
        };
        let looks: Looks = [(MemberName::new("n1").unwrap(), Ok(look))].into();
        let all = findings(&State::default(), &spec, &looks, LogTime(0));
        let said: Vec<_> = all.iter().filter(|finding| finding.text.ends_with("denied")).collect();
        assert!(matches!(said[..], [once] if once.verdict == FindingVerdict::Blocked), "{said:?}");
    }
}

fn acts(looks: &Looks, say: &mut impl FnMut(String, FindingVerdict, String)) {
    for finding in acts::findings(looks) {
        assert_eq!(finding.code.is_empty(), finding.verdict == FindingVerdict::Good);
        say(finding.subject, finding.verdict, finding.text);
    }
}

#[test]
fn sessions_are_compared_with_what_the_cluster_file_declares() {
    let text = include_str!("../../../../deploy/sample/cluster.toml");
    let (mut spec, _) = read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap();
    spec.databases
        .values_mut()
        .for_each(|database| database.access.poolers = ["10.77.0.40".parse().unwrap()].into());
    for (address, login, wanted) in [
        ("10.77.0.11", "app", ""),
        ("10.77.0.40", "app", ""),
        ("10.77.0.41", "app", code::UNKNOWN_CLIENT),
        ("10.77.0.11", "postgres", code::LOGIN_STAYS),
        ("10.77.0.40", "postgres", code::LOGIN_STAYS),
    ] {
        let writer = Writer {
            address: address.into(),
            login: login.into(),
            program: String::new(),
            since: String::new(),
        };
        let seen = ForeignLocks {
            writers: vec![writer],
            unstoppable: vec!["postgres".into()],
            ..ForeignLocks::default()
        };
        let facts = HostFacts { locks: [("main".parse().unwrap(), Ok(seen))].into(), ..HostFacts::default() };
        let found = clients(&State::default(), &spec, &[(MemberName::new("n1").unwrap(), Ok(facts))].into());
        assert_eq!(
            found.into_iter().map(|finding| finding.code).collect::<String>(),
            wanted,
            "{login} from {address}"
        );
    }
}

#[test]
fn disk_space_is_unknown_only_if_no_agent_sees_the_disks() {
    let text = include_str!("../../../../deploy/sample/cluster.toml");
    let (spec, _) = read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap();
    let (database, _) = spec.databases.first_key_value().unwrap();
    let is_unknown = |told: [Option<&str>; 2]| {
        let look = |(name, told): (&str, Option<&str>)| {
            let unseen_disks = [(database.clone(), told.map(str::to_owned))].into();
            (MemberName::new(name).unwrap(), Ok(HostFacts { unseen_disks, ..HostFacts::default() }))
        };
        let looks: Looks = ["n1", "n2"].into_iter().zip(told).map(look).collect();
        let all = remarks(&State::default(), &spec, &looks, &BTreeMap::new());
        all.iter().any(|finding| finding.code == code::SPACE_UNKNOWN)
    };
    assert!(is_unknown([Some("db1"), Some("db1")]));
    assert!(!is_unknown([Some("db1"), None]));
}
