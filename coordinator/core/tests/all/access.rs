//! How the application comes into its database: read from the cluster file, told in the plan, and no byte of it where nothing
//! is said.

use crate::common::{SAMPLE, cluster, observed, plan};
use lockkeeper_core::{
    cluster::{BackupMethod, UPGRADE_CONNECTIONS, read_cluster},
    fault::FaultCode,
    plan::{Glyphs, PlanReport},
    profile::ProfileCatalog,
};

/// The sample cluster with these lines more in its database.
fn file(lines: &str) -> String {
    let engine = "engine         = \"postgres\"";
    assert!(SAMPLE.contains(engine));
    SAMPLE.replace(engine, &format!("{engine}\n{lines}"))
}

#[test]
fn what_is_written_is_read_and_shown() {
    let spec = cluster(&file(
        "application = \"web\"\nupgrade_connections = 250\npoolers = [\"10.77.0.40\", \"local\", \"fd00::0040\"]",
    ));
    let access = &spec.databases.values().next().unwrap().access;
    assert_eq!((access.application.as_str(), access.connections()), ("web", 250));
    let poolers: Vec<&str> = access.poolers.iter().map(|address| address.as_str()).collect();
    assert_eq!(poolers, ["10.77.0.40", "fd00::40", "local"], "spelt as the server spells them");
    let (made, _) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
    let shown = PlanReport::new(&made, None, Vec::new()).text(Glyphs::Unicode);
    assert!(shown.contains("at most 250 sessions"), "{shown}");
}

#[test]
fn where_nothing_is_written_no_byte_is_stored() {
    let spec = cluster(SAMPLE);
    let database = spec.databases.values().next().unwrap();
    assert_eq!(database.access.connections(), UPGRADE_CONNECTIONS);
    let stored = serde_json::to_value(database).unwrap();
    for key in ["access", "application", "upgrade_connections", "poolers", "jobs", "trial_server"] {
        assert!(stored.get(key).is_none(), "{key} in {stored}");
    }
    assert_eq!(&serde_json::from_value::<lockkeeper_core::cluster::DatabaseSpec>(stored).unwrap(), database);
}

#[test]
fn what_cannot_be_meant_is_refused() {
    for (lines, code) in [
        ("upgrade_connections = 0", FaultCode::OutOfRange),
        ("jobs = 0", FaultCode::OutOfRange),
        ("jobs = 65", FaultCode::OutOfRange),
        ("poolers = [\"pgbouncer\"]", FaultCode::BadAddress),
        ("application = \"lockkeeper\"", FaultCode::SharedLogin),
    ] {
        let report = read_cluster("cluster.toml", &file(lines), &ProfileCatalog::built_in()).unwrap_err();
        assert!(report.has(code), "{lines}: {report}");
    }
}

#[test]
fn what_a_set_is_can_be_chosen_for_postgresql_alone() {
    let spec = |lines: &str| cluster(&file(lines)).databases.into_values().next().unwrap();
    assert_eq!(
        (spec("").backup_method, spec("way_back = \"copy\"").backup_method),
        (BackupMethod::Auto, BackupMethod::Copy)
    );
    let other =
        |text: &str| read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap_err().text();
    let refused = other(&file("way_back = \"snapshot\""));
    assert!(refused.contains("dump") && refused.contains("copy"), "{refused}");
    let refused = other(&file("way_back = \"copy\"").replace("= \"postgres\"", "= \"mariadb\""));
    assert!(refused.contains("way_back"), "{refused}");
}

#[test]
fn several_jobs_are_for_agents_that_read_such_a_dump() {
    let feature = |lines: &str| {
        let (text, spec) = (file(lines), Box::new(crate::common::earlier::stored_by_0_5(&file(lines))));
        lockkeeper_core::rollout::Command::SetCluster { text, profile: String::new(), spec }.feature()
    };
    assert_eq!(
        crate::common::earlier::stored_by_0_5(&file("jobs = 4")).databases.into_values().next().unwrap().jobs,
        Some(4)
    );
    assert_eq!((feature(""), feature("jobs = 4")), (1, 4));
}

#[test]
fn accepted_differences_are_named_as_check_prints_them_and_need_agents_that_know_of_them() {
    let text = file("accept_differences = [\"column public.note.id: option x\", \"view *: definition\"]");
    let spec = Box::new(crate::common::earlier::stored_by_0_5(&text));
    assert_eq!(spec.databases.values().next().unwrap().accept_differences.len(), 2);
    assert_eq!(
        lockkeeper_core::rollout::stored::fields_feature(&lockkeeper_core::rollout::Command::SetCluster {
            text,
            profile: String::new(),
            spec
        }),
        8
    );
    let too_many = format!("{:?}", ["column *: option x"; 51]);
    for list in ["[\"*\"]", "[\"*: *\"]", "[\"column public.note.id\"]", "[\"\"]", &too_many] {
        let text = file(&format!("accept_differences = {list}"));
        let refused = read_cluster("cluster.toml", &text, &ProfileCatalog::built_in()).unwrap_err().text();
        assert!(refused.contains(FaultCode::BadText.as_str()), "{list}: {refused}");
    }
}

#[test]
fn a_trial_server_is_another_server_and_for_agents_that_know_of_it() {
    let admin = "admin = { user = \"tester\", password = \"file:/etc/tester\" }";
    let program = "way_back = \"program\"\nbackup_command = [\"/bin/backup\"]";
    let at = |instance: &str| file(&format!("trial_server = {{ instance = \"{instance}\", {admin} }}"));
    let (text, spec) =
        (at("db-test:5433"), Box::new(crate::common::earlier::stored_by_0_5(&at("db-test:5433"))));
    let database = spec.databases.values().next().unwrap().clone();
    let server = database.trial_server.unwrap();
    assert_eq!((server.instance.as_str(), server.admin.user.as_str()), ("db-test:5433", "tester"));
    assert_eq!(
        lockkeeper_core::rollout::Command::SetCluster { text, profile: String::new(), spec }.feature(),
        6
    );
    for (text, code) in [
        (at(&database.instances[0].to_uppercase()), FaultCode::DuplicateAddress),
        (at("db-test"), FaultCode::BadAddress),
        (at("db-test:5433").replace(admin, &format!("{admin}, standby = \"db2\"")), FaultCode::BadAddress),
        (
            at("db-test:5433")
                .replace(&format!("{admin} }}"), &format!("{admin}, standby = \"db2:5432\" }}\n{program}")),
            FaultCode::UnknownKey,
        ),
        (at("db-test:5433").replace(&format!(", {admin}"), ""), FaultCode::MissingKey),
        (at("db-test:5433").replace("= \"postgres\"", "= \"mariadb\""), FaultCode::UnknownKey),
    ] {
        let report = read_cluster("cluster.toml", &text, &ProfileCatalog::built_in()).unwrap_err();
        assert!(report.has(code), "{code:?}: {report}");
    }
}

#[test]
fn a_backup_by_a_program_needs_its_command_and_no_other_has_one() {
    let command = "backup_command = [\"/usr/local/lib/lockkeeper/pgbackrest\", \"main\"]";
    let spec = cluster(&file(&format!("way_back = \"program\"\n{command}")));
    let wanted = BackupMethod::Program(vec!["/usr/local/lib/lockkeeper/pgbackrest".into(), "main".into()]);
    assert_eq!(spec.databases.into_values().next().unwrap().backup_method, wanted);
    for (lines, told) in [
        ("way_back = \"program\"", "write backup_command"),
        ("way_back = \"program\"\nbackup_command = []", "backup_command"),
        (command, "is only for backup_method = \"program\""),
        (&format!("way_back = \"programm\"\n{command}"), "program"),
    ] {
        let refused = read_cluster("cluster.toml", &file(lines), &ProfileCatalog::built_in()).unwrap_err();
        assert!(refused.errors() == 1 && refused.text().contains(told), "{lines}: {refused}");
    }
}
