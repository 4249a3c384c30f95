//! What `discover` proposes is read by the readers that `setup` uses.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on says so")]
#![allow(clippy::disallowed_methods, reason = "the built-in product files are read from the repository")]

mod access;
mod commands;
mod compose;
mod host;
mod left_out;
mod observed;
mod products;
mod unknown;

use host::host;
use lockkeeper_core::{
    cluster::{ClusterSpec, Parameter, read_cluster},
    fault::FaultCode,
    profile::ProfileCatalog,
};
use lockkeeper_discover::{Basis, DiscoveredSite, Given, Product, Proposal};
use lockkeeper_setup::read_hosts;

const PROGRAM: &str = "/opt/shop/current/bin/shop";

/// With the built-in product files of these names.
fn given(unit: &str, products: &[&str]) -> Given {
    let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../cli/products");
    let read = |name: &&str| {
        Product::read(&std::fs::read_to_string(directory.join(format!("{name}.toml"))).unwrap()).unwrap()
    };
    Given { unit: format!("{unit}.service"), database: None, products: products.iter().map(read).collect() }
}

fn cluster(text: &str) -> ClusterSpec {
    read_cluster("cluster.toml", text, &ProfileCatalog::built_in())
        .unwrap_or_else(|report| panic!("{report}"))
        .0
}

fn confirmed(mut proposal: Proposal) -> Proposal {
    let guesses =
        proposal.values().filter(|value| value.basis == Basis::Guessed).map(|value| value.key.clone());
    guesses.collect::<Vec<_>>().iter().for_each(|key| proposal.answer(key, "").unwrap());
    proposal
}

fn proposal(program: &str, listing: &str, column: &str) -> Proposal {
    let unit = format!(
        "Id=shop.service\nLoadState=loaded\nActiveState=active\nWorkingDirectory=/opt/shop/current\n\
        EnvironmentFile=/etc/shop\nExecStart={program} start"
    );
    let member = [
        ["units", "", &unit],
        ["file", "/etc/shop", "URL='postgres://shop:hunter2@db/shop'\r\n"],
        ["link", "/opt/shop/current", "/opt/shop/1.0"],
        ["sockets", "", "listen *:5000 - shop.service shop"],
        ["listing", "/opt/shop/current", listing],
        ["http", "http://10.0.0.1:5000/no-such-page", "<p>1</p>\n200"],
        ["http", "http://10.0.0.1:5000/health/ready", "<p>2</p>\n200"],
        ["http", "http://10.0.0.1:5000/health", "ok\n200"],
    ];
    let hosts = [
        host("web1.example", 1, &member),
        host("Web2", 2, &member),
        host(
            "db",
            3,
            &[[
                "database",
                "server",
                &format!("server PostgreSQL\nsuperuser post\"gres\nsize 5000000000\ncolumn {column}"),
            ]],
        ),
        host(
            "lb",
            4,
            &[[
                "haproxy",
                "",
                "global\n stats socket /run/h level admin\nbackend other\n server x web1:81\nbackend app\n mode http\n server a web1:5000\n server b 10.0.0.2:5000",
            ]],
        ),
    ];
    assert!(DiscoveredSite::new(&hosts, &given("shoq", &[])).is_err());
    let proposal =
        confirmed(DiscoveredSite::new(&hosts, &given("shop", &["keycloak-releases"])).unwrap().proposal());
    assert!(!format!("{proposal:?}").contains("hunter2"));
    proposal
}

#[test]
fn free_space_is_asked_for_where_a_large_copy_cannot_be_measured() {
    let key = "trial.disk_space";
    let is_asked = |proposal: &Proposal| proposal.values().any(|value| value.key == key && value.missing);
    assert!(!is_asked(&proposal(PROGRAM, "manage.py", "django_migrations.id")));
    let mut archived = proposal(PROGRAM, "manage.py", "django_migrations.id\ncopied archive");
    assert!(is_asked(&archived) && archived.answer(key, "80").is_err());
    archived.answer(key, "80GB").unwrap();
    assert_eq!(cluster(&archived.cluster_file()).trial.disk_space, Some(80_000_000_000));

    let unit =
        "Id=shop.service\nLoadState=loaded\nActiveState=active\nEnvironment=URL=mysql://shop:pw@db/shop";
    for (bytes, asked) in [(9_000_000_u64, false), (5_000_000_000, true)] {
        let answers = format!("server MariaDB\nsize {bytes}");
        let hosts = [host("web", 1, &[["units", "", unit], ["database", "client", &answers]])];
        let remote = DiscoveredSite::new(&hosts, &given("shop", &[])).unwrap().proposal();
        assert_eq!(is_asked(&remote), asked);
        assert!(remote.cluster_file().contains("backup_method = \"auto\""));
    }
}

#[test]
fn each_migration_tool_is_recognised_by_its_table() {
    for (column, file, word) in [
        ("alembic_version.version_num", "alembic.ini", "alembic"),
        ("django_migrations.id", "manage.py", "{release}/manage.py"),
        ("flyway_schema_history.success", "flyway.conf", "flyway"),
        ("databasechangelog.id", "liquibase.properties", "liquibase"),
        ("schema_migrations.version", "bin/rails", "db:migrate"),
        ("knex_migrations.id", "knexfile.js", "migrate:latest"),
        ("schema_migrations.dirty", "migrations", "postgresql://db:5432/shop"),
    ] {
        let found = cluster(&proposal(PROGRAM, file, column).cluster_file()).parameters;
        assert!(
            matches!(&found["upgrade.command"], Parameter::List(words) if words.contains(&word.to_owned())),
            "{found:?}"
        );
        let table = column.split('.').next().unwrap();
        assert!(
            matches!(&found["schema.query"], Parameter::Text(query) if query.to_lowercase().contains(table)),
            "{found:?}"
        );
        let unfinished = proposal(PROGRAM, "", column).cluster_file();
        assert!(
            read_cluster("", &unfinished, &ProfileCatalog::built_in())
                .unwrap_err()
                .has(FaultCode::MissingParameter)
        );
    }
}

#[test]
fn the_hosts_file_takes_hosts_and_units_from_the_cluster_file_and_spares_the_balancer_the_password() {
    for (program, profile) in [(PROGRAM, "linux"), ("/opt/shop/current/bin/kc.sh", "keycloak")] {
        let proposal = proposal(program, "manage.py", "django_migrations.id");
        let spec = cluster(&proposal.cluster_file());
        assert_eq!(spec.profile.as_str(), profile);
        let health = Parameter::Text("http://{member.host}:5000/health".into());
        assert_eq!(spec.parameters.get("ready.http"), (profile == "linux").then_some(&health));
        assert!(spec.policy.auto_outage);
        assert_eq!(
            spec.balancers.values().flat_map(|balancer| balancer.servers.values()).collect::<Vec<_>>(),
            ["a", "b"]
        );
        assert!(spec.databases.values().all(|database| !database.backup_method.is_dump()));
        let (mut hosts, _) = read_hosts("", &proposal.hosts_file(), Some(&spec)).unwrap();
        hosts.complete(&spec, ProfileCatalog::built_in().get(&spec.profile).unwrap());
        let found: Vec<_> = hosts
            .hosts
            .iter()
            .map(|host| (host.ssh.as_str(), host.units.len(), host.withheld.len()))
            .collect();
        assert_eq!(found, [("web1.example", 1, 0), ("Web2", 1, 0), ("db", 0, 0), ("lb", 0, 1)]);
        assert_eq!(hosts.hosts.iter().map(|host| host.hold_targets.len()).collect::<Vec<_>>(), [0, 0, 0, 1]);
    }
}

/// A member whose service has these answers of systemd, and a database's host with these of its server.
fn small(units: &str, more: &[[&str; 3]], answers: &str) -> Proposal {
    let units = format!("Id=shop.service\nLoadState=loaded\nActiveState=active\n{units}");
    let hosts = [
        host("web", 1, &[&[["units", "", units.as_str()]], more].concat()),
        host("db", 2, &[["database", "server", answers]]),
    ];
    DiscoveredSite::new(&hosts, &given("shop", &[])).unwrap().proposal()
}

fn value<'a>(proposal: &'a Proposal, key: &str) -> &'a str {
    &proposal.values().find(|value| value.key == key).unwrap().value
}

#[test]
fn a_command_and_a_variable_may_have_spaces() {
    let proposal = small(
        "ExecStart='/opt/my shop/bin/shop'",
        &[["environment", "", "DB_HOST=db\nDB_USER=shop\nDB_PASSWORD=x\nDB_PORT=5432\nDB_NAME=Shop DB"]],
        "",
    );
    assert_eq!(value(&proposal, "parameters.release.path"), r#""/opt/my shop""#);
    assert_eq!(value(&proposal, "databases.main.name"), r#""Shop DB""#);
    assert_eq!(value(&proposal, "databases.main.instances"), r#"["db:5432"]"#);
}

#[test]
fn what_starts_the_application_is_among_its_units() {
    let trigger =
        |name, state, service| format!("\n\nId={name}\nActiveState={state}\nTriggers={service}.service");
    let units = [
        "ExecStart=/opt/shop".to_owned(),
        trigger("shop.socket", "active", "shop"),
        trigger("inbox.path", "active", "shop"),
        trigger("spare.socket", "inactive", "shop"),
        trigger("ssh.socket", "active", "ssh"),
    ];
    assert_eq!(
        value(&small(&units.concat(), &[], ""), "parameters.service.units"),
        r#"["shop.service", "inbox.path", "shop.socket"]"#
    );
}

#[test]
fn requests_are_held_only_where_setup_can_prepare_the_balancer() {
    let unit = "Id=shop.service\nLoadState=loaded\nActiveState=active";
    let nginx = |block: &str| format!("# configuration file /n.conf:\n{block} }}\n");
    let upstream = "upstream app { server web:5000; }";
    for (kind, text, holds) in [
        ("haproxy", "defaults\n mode http\nlisten app\n server a web:5000".to_owned(), true),
        ("haproxy", "listen app\n server a web:5000".to_owned(), false),
        ("haproxy", "listen app\n mode http\n retry-on 503\n server a web:5000".to_owned(), false),
        (
            "nginx",
            nginx(&format!("http {{ {upstream} server {{ location / {{ proxy_pass http://app; }} }}")),
            true,
        ),
        ("nginx", nginx(&format!("stream {{ {upstream} server {{ proxy_pass app; }}")), false),
    ] {
        let member = [["units", "", unit], ["sockets", "", "listen *:5000 - shop.service shop"]];
        let hosts = [host("web", 1, &member), host("lb", 2, &[[kind, "", &text]])];
        let proposal = DiscoveredSite::new(&hosts, &given("shop", &[])).unwrap().proposal();
        let has = |key: &str| proposal.values().any(|value| value.key == key && !value.missing);
        assert_eq!((has("balancers.front.kind"), has("balancers.front.hold")), (true, holds), "{text}");
    }
}
