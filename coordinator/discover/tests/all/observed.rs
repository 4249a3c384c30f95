//! What the kernel, the database server and the balancers show, and how certain each value is.

use super::{given, host};
use lockkeeper_discover::{Basis, DiscoveredSite, Given, Proposal, Survey};

pub fn service(name: &str, command: &str, more: &str) -> String {
    format!("Id={name}.service\nLoadState=loaded\nActiveState=active\n{more}\nExecStart={command}")
        .replace("\n\n", "\n")
}

pub fn found(hosts: &[Survey], given: &Given) -> Proposal {
    DiscoveredSite::new(hosts, given).unwrap().proposal()
}

pub fn told<'a>(proposal: &'a Proposal, key: &str) -> (Basis, &'a str) {
    let value = proposal
        .values()
        .find(|value| value.key == key)
        .unwrap_or_else(|| panic!("no {key} in {proposal:#?}"));
    assert_eq!(value.missing, matches!(value.basis, Basis::Guessed | Basis::Missing));
    (value.basis, &value.value)
}

const NAME: &str = "databases.main.name";
const HTTP: &str = "parameters.ready.http";
const UNITS: &str = "parameters.service.units";
const POSTGRES: [&str; 3] = ["sockets", "", "listen *:5433 - postgresql.service postgres"];

fn shop(more: &[[&str; 3]]) -> Survey {
    host("web", 1, &[&[["units", "", service("shop", "/usr/bin/shop", "").as_str()]], more].concat())
}

#[test]
fn the_servers_sessions_outweigh_the_configuration() {
    let units = [
        service("shop", "/usr/bin/shop", ""),
        service("mail", "/opt/mail", ""),
        service("stats", "/opt/stats", ""),
    ]
    .join("\n\n");
    let sockets = "connect 10.0.0.1:41 10.0.0.3:5433 shop.service shop\nconnect 10.0.0.1:42 10.0.0.3:5433 stats.service stats";
    let sessions = "10.0.0.1:41\tshop\torders\n10.0.0.1:42\tviewer\torders\n10.0.0.2:41\tshop\torders\n10.0.0.9:41\tblog\tblog";
    let hosts = [
        host(
            "web",
            1,
            &[
                ["units", "", &units],
                ["sockets", "", sockets],
                ["file", "/etc/shop/old", "URL=postgres://a:b@db/stale"],
            ],
        ),
        host(
            "worker",
            2,
            &[
                ["units", "", &service("mail", "/opt/mail", "")],
                ["sockets", "", "connect 10.0.0.2:41 10.0.0.3:5433 mail.service mail"],
            ],
        ),
        host("db", 3, &[POSTGRES, ["sessions", "5433", sessions]]),
    ];
    let proposal = found(&hosts, &given("shop", &[]));
    assert_eq!(told(&proposal, NAME), (Basis::Observed, r#""orders""#));
    assert_eq!(told(&proposal, "databases.main.engine"), (Basis::Observed, r#""postgres""#));
    assert_eq!(told(&proposal, "databases.main.instances"), (Basis::Observed, r#"["10.0.0.3:5433"]"#));
    assert_eq!(told(&proposal, UNITS), (Basis::Observed, r#"["shop.service"]"#));
    assert_eq!(told(&proposal, "parameters.service.roles").1, r#"{ worker = "mail.service" }"#);
    assert!(proposal.values().all(|value| value.key != "parameters.upgrade.files"));
}

#[test]
fn an_unknown_engine_is_not_taken_for_postgresql() {
    let config = ["file", "/etc/shop.conf", "DBHost=db\nDBName=orders\nDBUser=shop\nDBPassword=x"];
    let alone = found(&[shop(&[config])], &given("shop", &[]));
    assert_eq!(told(&alone, NAME), (Basis::Observed, r#""orders""#));
    assert_eq!(
        ["engine", "instances"].map(|key| told(&alone, &format!("databases.main.{key}")).0),
        [Basis::Missing; 2]
    );
    assert!(!alone.sql.contains("superuser"));
    let server = host("db", 3, &[["sockets", "", "listen 0.0.0.0:3306 - mariadb.service mariadbd"]]);
    let both = found(&[shop(&[config]), server], &given("shop", &[]));
    assert_eq!(told(&both, "databases.main.engine"), (Basis::Observed, r#""mariadb""#));
    assert_eq!(told(&both, "databases.main.instances"), (Basis::Observed, r#"["db:3306"]"#));
}

#[test]
fn a_choice_between_databases_is_a_guess_until_a_flag_makes_it() {
    let files = [
        ["file", "/etc/a", "URL=postgres://a:b@db:5433/one"],
        ["file", "/etc/b", "URL=postgres://a:b@db:5433/two"],
    ];
    let hosts = [shop(&files), host("db", 3, &[POSTGRES])];
    assert_eq!(told(&found(&hosts, &given("shop", &[])), NAME), (Basis::Guessed, r#""one""#));
    let named = Given { database: Some("postgres://db:5433/two".parse().unwrap()), ..given("shop", &[]) };
    assert_eq!(told(&found(&hosts, &named), NAME), (Basis::Chosen, r#""two""#));
    assert_eq!(told(&found(&hosts, &named), "parameters.upgrade.files").1, r#"["/etc/b"]"#);
    let elsewhere =
        Given { database: Some("postgres://other:5433/two".parse().unwrap()), ..given("shop", &[]) };
    assert!(DiscoveredSite::new(&hosts, &elsewhere).unwrap().target.unwrap().login.is_none());
    for bad in ["db/two", "postgres://a:b@db/two", "postgres://db", "oracle://db/two", "mysql://db/"] {
        assert!(bad.parse::<lockkeeper_discover::NamedDatabase>().is_err(), "{bad}");
    }
}

#[test]
fn what_a_guessed_database_answers_is_a_guess_until_it_is_read_again() {
    let files = [
        ["file", "/etc/a", "URL=postgres://a:b@db:5433/one"],
        ["file", "/etc/b", "URL=postgres://a:b@db:5433/two"],
    ];
    let answers = ["database", "server", "server PostgreSQL\nowner a\ncolumn alembic_version.version_num"];
    let hosts = [shop(&files), host("db", 3, &[POSTGRES, answers])];
    let derived = |proposal: &Proposal| {
        ["databases.main.owner", "parameters.schema.query"].map(|key| told(proposal, key).0)
    };
    let mut proposal = found(&hosts, &given("shop", &[]));
    assert_eq!((derived(&proposal), proposal.settled_database()), ([Basis::Guessed; 2], None));
    proposal.answer("databases.main.instances", "").unwrap();
    proposal.answer(NAME, "two").unwrap();
    let database = proposal.settled_database();
    assert_eq!(database, Some("postgres://db:5433/two".parse().unwrap()));
    let again = found(&hosts, &Given { database, ..given("shop", &[]) });
    assert_eq!((derived(&again), again.settled_database()), ([Basis::Observed; 2], None));
}

#[test]
fn the_tables_of_two_migration_tools_leave_a_guess() {
    let answers =
        "server PostgreSQL\ncolumn alembic_version.version_num\ncolumn flyway_schema_history.success";
    let member = shop(&[["file", "/etc/a", "URL=postgres://a:b@db/one"], ["database", "client", answers]]);
    assert_eq!(told(&found(&[member], &given("shop", &[])), "parameters.schema.query").0, Basis::Guessed);
}

#[test]
fn an_empty_migration_table_is_only_a_guess_and_no_rival() {
    let query = |more: &str| {
        let answers =
            format!("server PostgreSQL\ncolumn alembic_version.version_num\nempty alembic_version{more}");
        let member =
            shop(&[["file", "/etc/a", "URL=postgres://a:b@db/one"], ["database", "client", &answers]]);
        let proposal = found(&[member], &given("shop", &[]));
        let (basis, query) = told(&proposal, "parameters.schema.query");
        (basis, query.contains("alembic_version"))
    };
    assert_eq!(query(""), (Basis::Guessed, true));
    assert_eq!(query("\ncolumn flyway_schema_history.success"), (Basis::Observed, false));
}

#[test]
fn rails_uses_the_section_that_its_environment_names() {
    let text = "development:\n  url: postgres://a:b@db/dev\nproduction:\n  url: postgres://a:b@db/live";
    for (variables, name) in [("A=b", r#""live""#), ("RAILS_ENV=development", r#""dev""#)] {
        let member = shop(&[["file", "/srv/database.yml", text], ["environment", "shop.service", variables]]);
        assert_eq!(told(&found(&[member], &given("shop", &[])), NAME).1, name);
    }
}

#[test]
fn a_script_in_the_installation_belongs_to_it_and_a_stopped_host_is_named() {
    let shop = service("shop", "/opt/shop/current/shop", "");
    let units = [shop.as_str(), &service("mail", "/bin/sh -c cd /opt/shop/current;./mail", "")].join("\n\n");
    let hosts = [
        host("web", 1, &[["units", "", &units], ["link", "/opt/shop/current", "/opt/shop/1.0"]]),
        host("spare", 2, &[["units", "", &shop.replace("=active", "=inactive")]]),
    ];
    let proposal = found(&hosts, &given("shop", &[]));
    assert_eq!(told(&proposal, UNITS).1, r#"["shop.service", "mail.service"]"#);
    assert!(proposal.notes().iter().any(|note| note.contains("shop.service") && note.contains("spare")));
}

#[test]
fn a_login_to_a_host_without_a_database_server_is_not_the_one_in_use() {
    let member = shop(&[
        ["sockets", "", "listen *:80 - shop.service shop"],
        ["file", "/etc/defaults", "URL=postgres://a:b@localhost/name_here"],
        ["file", "/etc/shop", "URL=postgres://a:b@db:5433/orders"],
    ]);
    let proposal = found(&[member, host("db", 3, &[POSTGRES])], &given("shop", &[]));
    assert_eq!(told(&proposal, NAME), (Basis::Observed, r#""orders""#));
    assert_eq!(told(&proposal, "parameters.upgrade.files").1, r#"["/etc/shop"]"#);
}

#[test]
fn a_managed_server_gets_a_login_that_its_provider_permits() {
    let answers = "server PostgreSQL 17\nowner shop\nsuperuser rdsadmin\nname rdsadmin";
    let member =
        shop(&[["file", "/etc/a", "URL=postgres://shop:b@10.9.9.9/shop"], ["database", "client", answers]]);
    let proposal = found(&[member], &given("shop", &[]));
    assert!(
        proposal.sql.contains("grant rds_superuser") && !proposal.sql.contains(" superuser"),
        "{}",
        proposal.sql
    );
    assert!(!proposal.setup_prepares());
}

/// The health check of an application that answers these paths, behind a HAProxy with this line.
fn health(answers: &[(&str, &str)], line: &str) -> (Basis, String) {
    let mut member =
        shop(&[["sockets", "", "listen *:80 - shop.service shop\nlisten *:9000 - shop.service shop"]]);
    for (path, body) in answers {
        member.responses.insert(format!("http://10.0.0.1:{path}"), (200, (*body).to_owned()));
    }
    let haproxy = format!("defaults\n {line}\nbackend app\n server a web:80 check");
    let proposal = found(&[member, host("lb", 4, &[["haproxy", "", &haproxy]])], &given("shop", &[]));
    let (basis, url) = told(&proposal, HTTP);
    (basis, url.trim_matches('"').trim_start_matches("http://{member.host}:").to_owned())
}

#[test]
fn the_health_check_is_the_balancers_and_never_a_welcome_page() {
    let all = [
        ("80/", "<p>It works</p>"),
        ("80/healthz", "up"),
        ("80/healthcheck", "ok"),
        ("80/deep", ""),
        ("9000/ready", ""),
    ];
    assert_eq!(health(&all, "option httpchk GET /deep"), (Basis::Observed, "80/deep".into()));
    assert_eq!(
        health(&all, "option httpchk /ready\ndefault-server port 9000"),
        (Basis::Observed, "9000/ready".into())
    );
    assert_eq!(health(&all, "option httpchk").0, Basis::Guessed);
    assert_eq!(health(&all[..1], "option httpchk GET /"), (Basis::Guessed, "80/".into()));
    assert_eq!(health(&[], "option httpchk GET /gone"), (Basis::Guessed, "80/gone".into()));
    let by_accident =
        ["80/health", "80/health/ready", "80/healthz", "80/health/no-such-page"].map(|path| (path, "OK"));
    assert_eq!(health(&by_accident, ""), (Basis::Observed, "80/health".into()));
}

#[test]
fn pages_and_the_health_check_are_found_below_the_proxys_location() {
    for (location, answers, pages, health) in [
        (
            "/hub/ { proxy_pass http://web:80; }",
            &[("/", 200), ("/hub/", 302), ("/hub/health", 200)][..],
            Some(r#"["/hub/"]"#),
            "/hub/health",
        ),
        (
            "/hub/ { proxy_pass http://web:80/; }",
            &[("/", 200), ("/hub/", 404), ("/health", 200)],
            Some(r#"["/"]"#),
            "/health",
        ),
        ("/ { proxy_pass http://web:80; }", &[("/", 404), ("/health", 200)], None, "/health"),
    ] {
        let mut member = shop(&[["sockets", "", "listen *:80 - shop.service shop"]]);
        for (path, status) in answers {
            member.responses.insert(format!("http://10.0.0.1:80{path}"), (*status, (*path).to_owned()));
        }
        let nginx = format!(
            "# configuration file /etc/nginx/nginx.conf:\nhttp {{ server {{ location {location} }} }}"
        );
        let proposal = found(&[member, host("lb", 4, &[["nginx", "", &nginx]])], &given("shop", &[]));
        assert_eq!(
            proposal.values().find(|value| value.key == "trial.pages").map(|value| &*value.value),
            pages
        );
        assert_eq!(told(&proposal, HTTP).1, format!("\"http://{{member.host}}:80{health}\""));
    }
}

#[test]
fn the_status_of_a_guessed_url_goes_with_the_guess() {
    let member =
        shop(&[["sockets", "", "listen *:80 - shop.service shop"], ["http", "http://10.0.0.1:80/", "\n302"]]);
    for (typed, wanted) in [
        // Whoever confirms the guesses in the file confirms both lines.
        (None, Some(("302", Basis::Guessed))),
        (Some(""), Some(("302", Basis::Observed))),
        (Some("http://{member.host}/up"), None),
        (Some("-"), None),
    ] {
        let mut proposal = found(std::slice::from_ref(&member), &given("shop", &[]));
        if let Some(typed) = typed {
            proposal.answer(HTTP, typed).unwrap();
        }
        let status = proposal.values().find(|value| value.key == "parameters.ready.status");
        assert_eq!(status.map(|status| (status.value.as_str(), status.basis)), wanted, "{typed:?}");
    }
}

#[test]
fn the_only_members_own_proxy_is_its_balancer() {
    let nginx =
        "# configuration file /n:\nhttp { server { location / { proxy_pass http://127.0.0.1:8000; } } }";
    let items = [["sockets", "", "listen 127.0.0.1:8000 - shop.service shop"], ["nginx", "", nginx]];
    let proposal = found(&[shop(&items)], &given("shop", &[]));
    assert_eq!(told(&proposal, "balancers.front.kind"), (Basis::Observed, "\"nginx\""));
    assert_eq!(told(&proposal, "balancers.front.hold").1, "\"auto\"");
    let second = host("web2", 2, &[["units", "", &service("shop", "/usr/bin/shop", "")], items[0], items[1]]);
    let proposal = found(&[shop(&items), second], &given("shop", &[]));
    assert!(proposal.values().all(|value| !value.key.starts_with("balancers.")));
}

#[test]
fn every_way_to_the_application_is_a_balancer() {
    let worker = [service("shop-stream", "/usr/bin/shop stream", "")].join("");
    let nginx = "# configuration file /etc/nginx/nginx.conf:\nhttp { upstream blog { server web:81; } upstream stream { server 10.0.0.2:4000; }\n\
        server { location / { proxy_pass http://web:80; } location /s { proxy_pass http://stream; } } }";
    let hosts = [
        shop(&[["sockets", "", "listen *:80 - shop.service shop\nlisten *:81 - blog.service blog"]]),
        host(
            "worker",
            2,
            &[["units", "", &worker], ["sockets", "", "listen *:4000 - shop-stream.service shop"]],
        ),
        host("lb", 4, &[["nginx", "", nginx]]),
    ];
    let proposal = found(&hosts, &given("shop", &[]));
    let servers: Vec<_> =
        proposal.values().filter(|value| value.key.ends_with(".servers")).map(|value| &value.value).collect();
    assert_eq!(servers, [r#"{ worker = "10.0.0.2:4000" }"#, r#"{ web = "web:80" }"#]);
    assert_eq!(told(&proposal, "balancers.front-2.upstream").0, Basis::Chosen);
    assert!(proposal.notes().iter().any(|note| note.contains("web:81")));
}

#[test]
fn behind_a_members_own_proxy_the_application_is_asked_as_the_balancer_asks() {
    let units = format!(
        "{}\n\nId=shop.socket\nLoadState=loaded\nActiveState=active\nTriggers=shop.service\nListenStream=/run/shop.sock\nSocketUser=www-data",
        service("shop", "/usr/bin/shop", "")
    );
    let nginx =
        "# configuration file /n:\nhttp { server { location / { proxy_pass http://unix:/run/shop.sock; } } }";
    let member = [
        ["units", "", &units],
        ["nginx", "", nginx],
        ["sockets", "", "listen *:80 - nginx.service nginx"],
        ["http", "http://localhost/ping", "\n200"],
    ];
    let haproxy = "backend app\n option httpchk\n http-check send meth GET uri /ping hdr Host www.example.test\n server a web:80";
    let proposal =
        found(&[host("web", 1, &member), host("lb", 4, &[["haproxy", "", haproxy]])], &given("shop", &[]));
    assert_eq!(told(&proposal, "balancers.front.servers"), (Basis::Observed, r#"{ web = "a" }"#));
    let (basis, command) = told(&proposal, "parameters.ready.command");
    assert!(
        basis == Basis::Observed
            && command.ends_with(
                r#""/run/shop.sock", "--header", "Host: www.example.test", "http://localhost/ping"]"#
            ),
        "{command}"
    );
    assert_eq!(told(&proposal, "accounts.health").1, r#""www-data""#, "only the proxy may connect");
}

#[test]
fn an_application_server_is_not_the_product() {
    let tomcat =
        service("tomcat10", "/bin/sh /usr/libexec/tomcat10/start.sh", "FragmentPath=/lib/tomcat10.service");
    let packaged = [
        ["units", "", &tomcat],
        ["deb", "/lib/tomcat10.service", "tomcat10 10.1"],
        ["tomcat", "/var/lib/tomcat10", "."],
    ];
    let wars = [
        ["war", "docs", "/usr/share/docs"],
        ["war", "shop", "/var/lib/tomcat10/webapps/shop.war"],
        ["link", "/opt/java", "/opt/jdk-17"],
    ];
    let proposal = found(&[host("web", 1, &[&packaged[..], &wars].concat())], &given("tomcat10", &[]));
    assert_eq!(told(&proposal, "parameters.release.kind").1, r#""in-place""#);
    assert_eq!(
        told(&proposal, "parameters.release.path"),
        (Basis::Guessed, r#""/var/lib/tomcat10/webapps/shop.war""#)
    );
    assert_eq!(
        told(&found(&[host("web", 1, &packaged)], &given("tomcat10", &[])), "parameters.release.path").0,
        Basis::Missing
    );

    let units = [
        service("apache2", "/usr/sbin/apachectl start", ""),
        service("shop-server", "/usr/sbin/shop_server", ""),
    ]
    .join("\n\n");
    let apache =
        [["units", "", &units], ["deb", "/usr/sbin/apachectl", "apache2 2.4"], ["php", "/srv/shop", "/shop"]];
    let proposal = found(&[host("web", 1, &apache)], &given("apache2", &[]));
    assert_eq!(told(&proposal, "parameters.release.path"), (Basis::Observed, r#""/srv/shop""#));
    let both = "shop-server 1.0+b1\nshop-web 1.0";
    let packages = [
        ["deb", "/srv/shop/index.php", both],
        ["deb", "/usr/sbin/shop_server", both],
        ["packaged", "/srv/shop/index.php", "shop-server.service"],
        ["sockets", "", "connect 10.0.0.1:41 10.0.0.3:3306 shop-server.service shop_server"],
    ];
    let hosts = [host("web", 1, &[&apache[..], &packages].concat())];
    assert_eq!(
        DiscoveredSite::new(&hosts, &given("apache2", &[])).unwrap().better_unit(),
        Some("shop-server.service")
    );
    let proposal = found(&hosts, &given("shop-server", &[]));
    assert_eq!(told(&proposal, UNITS).1, r#"["shop-server.service", "apache2.service"]"#);
    assert_eq!(
        told(&proposal, "parameters.release.packages"),
        (Basis::Observed, r#"["shop-server", "shop-web"]"#)
    );
}

#[test]
fn the_web_server_before_php_fpm_is_a_part_of_the_application_unless_it_balances() {
    let units = [service("php-fpm", "/usr/sbin/php-fpm8.2", ""), service("nginx", "/usr/sbin/nginx", "")]
        .join("\n\n");
    let proposal = |more: &str| {
        let nginx = format!(
            "# configuration file /n:\nhttp {{ server {{ fastcgi_pass unix:/run/php/link.sock; {more} }} }}"
        );
        let member = [
            ["units", "", &units],
            ["nginx", "", &nginx],
            [
                "sockets",
                "",
                "listen *:80 - nginx.service nginx\nunix /run/php/fpm.sock - php-fpm.service php-fpm8.2",
            ],
            ["php", "/srv/blog", "/"],
            ["account", "", "www-data"],
            ["http", "http://10.0.0.1:80/login.php", "form\n200"],
        ];
        let haproxy = "backend app\n option httpchk GET /login.php\n server a web:80";
        found(&[host("web", 1, &member), host("lb", 4, &[["haproxy", "", haproxy]])], &given("php-fpm", &[]))
    };
    let alone = proposal("");
    assert_eq!(told(&alone, "cluster").1, r#""blog""#);
    assert_eq!(told(&alone, UNITS).1, r#"["php-fpm.service", "nginx.service"]"#);
    assert_eq!(told(&alone, "balancers.front.servers"), (Basis::Observed, r#"{ web = "a" }"#));
    assert_eq!(told(&alone, HTTP), (Basis::Observed, r#""http://{member.host}:80/login.php""#));
    assert_eq!(told(&alone, "parameters.upgrade.user"), (Basis::Observed, r#""www-data""#));
    assert_eq!(told(&proposal("proxy_pass http://10.0.0.9:81;"), UNITS).1, r#"["php-fpm.service"]"#);
}

#[test]
fn a_jar_is_the_installation_if_java_has_no_other_open() {
    let unit = service("shop", "/usr/bin/java -Xmx1g -jar /opt/shop/shop.jar server", "");
    let proposal =
        |open| found(&[host("web", 1, &[["units", "", &unit], ["archives", "", open]])], &given("shop", &[]));
    let (alone, path) = (proposal("/opt/shop/shop.jar"), "parameters.release.path");
    assert_eq!(told(&alone, path), (Basis::Observed, r#""/opt/shop/shop.jar""#));
    assert_eq!(
        told(&alone, "parameters.version.command").1,
        r#"["/usr/bin/java", "-jar", "/opt/shop/shop.jar", "--version"]"#
    );
    assert_eq!(
        told(&proposal("/opt/shop/lib/a.jar\n/opt/shop/shop.jar"), path),
        (Basis::Guessed, r#""/opt/shop""#)
    );
}

#[test]
fn a_mount_in_the_installation_is_a_data_directory() {
    let unit = service("shop", "/opt/shop/bin/shop", "");
    let member = [["units", "", &unit], ["mounts", "", "/\n/opt/shop/media\n/opt/shopping"]];
    assert_eq!(
        told(&found(&[host("web", 1, &member)], &given("shop", &[])), "parameters.release.data"),
        (Basis::Observed, r#"["media"]"#)
    );
}
