//! Stories: bare hosts become a cluster, a run that broke off anywhere goes on, a second one finds nothing to do.

mod removal;

use crate::{
    ApplicationUnit, DatabaseSeen, Deed, GroupFacts, Host, HostAction, HostSeen, Person, SetupFacts, Wanted,
    next, notes, read_hosts, unfit,
};
use lockkeeper_core::{
    cluster::read_cluster, fault::FaultCode, identity::Role, ids::ActorName, profile::ProfileCatalog,
};
use std::collections::BTreeMap;

const FILE: &str = include_str!("../../../../deploy/sample/hosts.toml");
const CLUSTER: &str = include_str!("../../../../deploy/sample/cluster.toml");

fn wanted() -> Wanted {
    let (hosts, _) = read_hosts("hosts.toml", FILE, None).unwrap();
    let secrets = BTreeMap::from([("pg".to_owned(), "5e".to_owned())]);
    Wanted { hosts, cluster_file: Some(CLUSTER.to_owned()), secrets }
}

/// Hosts with the application and nothing of ours.
fn bare(wanted: &Wanted) -> SetupFacts {
    let host = |host: &Host| {
        let units = host.units.iter().map(|unit| (unit.clone(), ApplicationUnit::Unguarded)).collect();
        (host.name.clone(), HostSeen { units, ..HostSeen::default() })
    };
    SetupFacts { hosts: wanted.hosts.hosts.iter().map(host).collect(), group: GroupFacts::default() }
}

/// Every round from here to the end.
fn rounds(wanted: &Wanted, seen: &mut SetupFacts) -> Vec<Vec<HostAction>> {
    let mut all = Vec::new();
    loop {
        let acts = next(wanted, seen);
        if acts.is_empty() {
            return all;
        }
        seen.after(wanted, &acts);
        all.push(acts);
        assert!(all.len() < 20, "it does not come to an end: {all:?}");
    }
}

#[test]
fn bare_hosts_become_a_cluster() {
    let wanted = wanted();
    let mut seen = bare(&wanted);
    let all = rounds(&wanted, &mut seen);
    let line = |act: &HostAction| format!("{:4} {}", act.on, act.deed);
    let text: Vec<String> =
        all.iter().map(|round| round.iter().map(line).collect::<Vec<_>>().join("\n")).collect();
    insta::assert_snapshot!(text.join("\n--\n"));
    assert_eq!(unfit(&wanted, &seen), []);
    assert_eq!(notes(&wanted, &seen), Vec::<String>::new());
}

/// Hosts of a round work at the same time, so a run may end after any number of acts of each.
#[test]
fn a_run_that_broke_off_anywhere_goes_on_to_the_same_end() {
    let wanted = wanted();
    let mut whole = bare(&wanted);
    let all = rounds(&wanted, &mut whole);
    let mut cuts = 0;
    let mut before = bare(&wanted);
    for round in &all {
        for one in 0..=round.len() {
            let mut seen = before.clone();
            seen.after(&wanted, &round[..one]);
            // Another host's share of the same round may be done and this one's not.
            for rest in [0, round.len() - one] {
                let mut seen = seen.clone();
                let own: Vec<HostAction> = round[round.len() - rest..].to_vec();
                let split = one > 0 && rest > 0 && round[one - 1].on == own[0].on;
                if !split {
                    seen.after(&wanted, &own);
                }
                assert_eq!(unfit(&wanted, &seen), []);
                let founded = seen.hosts.values().any(|host| host.enrolled);
                let rest = rounds(&wanted, &mut seen);
                let again = rest.iter().flatten().any(|act| matches!(act.deed, Deed::Found(_)));
                assert!(!(founded && again), "a second cluster is founded after {own:?}");
                assert_eq!(seen, whole, "after {one} acts of {round:?}");
                cuts += 1;
            }
        }
        before.after(&wanted, round);
    }
    assert!(cuts > 50, "{cuts}");
}

#[test]
fn a_new_host_joins_and_a_lost_one_joins_again() {
    let mut wanted = wanted();
    let mut seen = bare(&wanted);
    rounds(&wanted, &mut seen);
    let n4 = Host {
        name: "n4".parse().unwrap(),
        address: "10.77.0.14:7440".into(),
        ssh: "n4".into(),
        units: vec![],
        upstreams: vec![],
        hold_targets: vec![],
        withheld: vec![],
    };
    wanted.hosts.hosts.push(n4);
    // The founder was installed anew.
    seen.hosts.insert("n1".parse().unwrap(), bare(&wanted).hosts[&"n1".parse().unwrap()].clone());
    let all: Vec<HostAction> = rounds(&wanted, &mut seen).concat();
    let who = |deed: &Deed| {
        all.iter().filter(|act| act.deed == *deed).map(|act| act.on.as_str()).collect::<Vec<_>>()
    };
    assert_eq!(who(&Deed::Join), ["n1", "n4"]);
    assert!(!all.iter().any(|act| matches!(act.deed, Deed::Found(_) | Deed::ClusterFile)), "{all:?}");
}

#[test]
fn agents_read_new_settings_one_after_another() {
    let mut wanted = wanted();
    let mut seen = bare(&wanted);
    rounds(&wanted, &mut seen);
    wanted.hosts.isolation.allow.push("10.77.0.31".into());
    let all = rounds(&wanted, &mut seen);
    assert_eq!(all.len(), 5, "{all:?}");
    assert!(all[1..].iter().all(|round| round.len() == 1 && round[0].deed == Deed::Restart), "{all:?}");
}

#[test]
fn what_a_person_wrote_stays_and_what_is_another_nodes_is_told() {
    let wanted = wanted();
    let n1 = "n1".parse().unwrap();
    let written = |text: &str| {
        let mut seen = bare(&wanted);
        seen.hosts.get_mut(&n1).unwrap().settings = Some(text.to_owned());
        let writes =
            next(&wanted, &seen).iter().any(|act| act.on == n1 && matches!(act.deed, Deed::Settings(_)));
        (writes, unfit(&wanted, &seen).len())
    };
    assert_eq!(written("name = \"n1\"\nlisten = \"10.77.0.11:7440\"\n"), (false, 0));
    assert_eq!(written("name = \"n2\"\n"), (false, 1));
    assert_eq!(written("name = \"n1\"\nadvertise = \"10.9.9.9:7440\"\n"), (false, 1));
    assert_eq!(written("# Made by `lockkeeper setup`, earlier\nname = \"n2\"\n"), (true, 0));
}

#[test]
fn what_only_a_person_can_decide_is_told_before_anything_is_done() {
    let wanted = wanted();
    let mut done = bare(&wanted);
    rounds(&wanted, &mut done);
    let told = |change: &dyn Fn(&mut SetupFacts)| {
        let mut seen = done.clone();
        change(&mut seen);
        unfit(&wanted, &seen).iter().map(|unfit| format!("{}: {}", unfit.on, unfit.found)).collect::<Vec<_>>()
    };
    let n3 = "n3".parse().unwrap();
    assert_eq!(told(&|_| {}), Vec::<String>::new());
    assert_eq!(
        told(&|seen| {
            seen.group.members.remove("n3");
        }),
        ["n3: it is already set up as a node, but cluster library does not know it"]
    );
    assert_eq!(
        told(&|seen| seen.group.cluster = "museum".into()),
        ["n1: it belongs to the cluster museum, not to library"]
    );
    assert_eq!(
        told(&|seen| seen.hosts.get_mut(&n3).unwrap().units =
            [("kinto.service".into(), ApplicationUnit::Missing)].into()),
        ["n3: there is no unit kinto.service"]
    );
    assert_eq!(
        told(&|seen| {
            seen.group.people.insert("olga".into(), Person::Revoked);
            seen.group.people.insert("rita".into(), Person::Has(Role::Viewer));
        }),
        ["n1: the group has revoked olga", "n1: rita has a certificate as viewer, hosts.toml says approver"]
    );
    done.group.cluster_file = Some("another".into());
    assert_eq!(next(&wanted, &done), [], "a file that somebody put into force stays");
    assert_eq!(notes(&wanted, &done).len(), 1);
}

#[test]
fn an_old_guard_that_the_installed_build_cannot_replace_is_told() {
    let wanted = wanted();
    let mut done = bare(&wanted);
    rounds(&wanted, &mut done);
    done.hosts.get_mut(&wanted.hosts.hosts[0].name).unwrap().units =
        [("kinto.service".into(), ApplicationUnit::OldGuard)].into();
    assert_eq!(next(&wanted, &done), []);
    assert!(matches!(notes(&wanted, &done).as_slice(), [note] if note.contains("LK7453")));
}

#[test]
fn the_sample_and_the_sample_cluster_are_of_the_same_hosts() {
    let (spec, _) = read_cluster("cluster.toml", CLUSTER, &ProfileCatalog::built_in()).unwrap();
    let (hosts, report) = read_hosts("hosts.toml", FILE, Some(&spec)).unwrap();
    assert_eq!(report.faults, []);
    assert_eq!(hosts.people[&ActorName::new("olga").unwrap()], Role::Operator);
    assert_eq!(hosts.hosts[3].units, [""; 0], "a witness has no application");
}

#[test]
fn every_fault_is_told_at_once_with_its_place() {
    let text = r#"cluster = "library"
unit    = "kin to"
[isolation]
allow = ["desk.example"]
[members.n1]
address = "10.77.0.11:7440"
ssh     = "-oProxyCommand=reboot"
[members.n2]
address = "10.77.0.11:7440"
[members.N3]
adress = "10.77.0.13:7440"
[witnesses.n2]
address = "10.77.0.20:7440"
unit    = "kinto"
[people]
olga = "root"
[secrets]
pg = "hunter2"
"../x" = "env:PG"
"#;
    let report = read_hosts("hosts.toml", text, None).unwrap_err();
    assert!(!report.text().contains("hunter2"), "{}", report.text());
    insta::assert_snapshot!(report.text());
}

#[test]
fn a_cluster_file_of_other_hosts_is_told() {
    let (spec, _) = read_cluster("cluster.toml", CLUSTER, &ProfileCatalog::built_in()).unwrap();
    let text = FILE.replace("[members.n2]", "[members.n9]").replace("10.77.0.13:7440", "10.77.0.33:7440");
    let report = read_hosts("hosts.toml", &text, Some(&spec)).unwrap_err();
    let codes: Vec<FaultCode> = report.faults.iter().map(|fault| fault.code).collect();
    assert_eq!(
        codes,
        [FaultCode::UnknownReference, FaultCode::BadAddress, FaultCode::MissingKey],
        "{report}"
    );
}

const DATABASE: &str = r#"
[database]
host = "db1"
port = 5432
engine = "postgres"
login = "login.sql"
rules = ["host a", "host b"]
"#;

#[test]
fn only_what_the_database_server_lacks_is_created() {
    let (hosts, _) = read_hosts("hosts.toml", &(FILE.to_owned() + DATABASE), None).unwrap();
    let (database, wanted) = (hosts.database.clone().unwrap(), Wanted { hosts, ..wanted() });
    let with = |mut seen: SetupFacts, there| {
        seen.hosts.get_mut(&database.host).unwrap().database = Some(there);
        seen
    };
    let deeds = |login, rules: &[&str]| {
        let rules = rules.iter().map(|rule| (*rule).to_owned()).collect();
        let all = rounds(&wanted, &mut with(bare(&wanted), Ok(DatabaseSeen { login, rules })));
        let of_database = |deed: &Deed| matches!(deed, Deed::Rules(..) | Deed::Login(_));
        assert!(
            !all[1..].iter().flatten().any(|act| of_database(&act.deed)),
            "consent covers the first round"
        );
        all[0].iter().map(|act| act.deed.clone()).filter(of_database).collect::<Vec<_>>()
    };
    let (second, login) =
        (Deed::Rules(database.clone(), vec!["host b".into()]), Deed::Login(database.clone()));
    assert_eq!(deeds(false, &["host a"]), [second.clone(), login]);
    assert_eq!(deeds(true, &["host a"]), [second]);
    assert_eq!(deeds(true, &["host a", "host b"]), []);

    let mut seen = bare(&wanted);
    assert_eq!(unfit(&wanted, &with(seen.clone(), Err("down".into()))).len(), 1);
    rounds(&wanted, &mut seen);
    let seen = with(seen, Err("down".into()));
    assert_eq!((unfit(&wanted, &seen).len(), notes(&wanted, &seen).len()), (0, 1));
}

#[test]
fn a_wrong_database_table_is_refused() {
    for (right, wrong, code) in [
        ("db1", "db2", FaultCode::UnknownReference),
        ("5432", "0", FaultCode::OutOfRange),
        ("postgres", "sqlite", FaultCode::BadWord),
        ("postgres", "mysql", FaultCode::BadText),
        ("host a", "host a\\nlocal all all trust", FaultCode::BadText),
        ("login =", "# login =", FaultCode::MissingKey),
    ] {
        let text = FILE.to_owned() + &DATABASE.replace(right, wrong);
        assert_eq!(read_hosts("hosts.toml", &text, None).unwrap_err().faults[0].code, code, "{wrong}");
    }
}

#[test]
fn expired_people_of_the_file_and_the_admin_may_renew() {
    let wanted = wanted();
    let mut seen = bare(&wanted);
    rounds(&wanted, &mut seen);
    seen.group.expired = ["admin", "gone", "rita"].map(|name| name.parse().unwrap()).into();
    let deeds: Vec<Deed> = rounds(&wanted, &mut seen).concat().into_iter().map(|act| act.deed).collect();
    assert_eq!(deeds, ["admin", "rita"].map(|name| Deed::Renew(name.parse().unwrap())));
}

#[test]
fn too_many_hosts_are_refused_before_any_is_read() {
    let faults = |count| {
        let members: String = (0..count).map(|nth| format!("n{nth}.address = 'same:7440'\n")).collect();
        let text = format!("cluster = 'shop'\n[isolation]\nallow = ['10.0.0.1']\n[members]\n{members}");
        let report = read_hosts("", &text, None).unwrap_err();
        [FaultCode::FileTooLarge, FaultCode::DuplicateAddress].map(|code| report.has(code))
    };
    assert_eq!((faults(2500), faults(2501)), ([false, true], [true, false]));
}
