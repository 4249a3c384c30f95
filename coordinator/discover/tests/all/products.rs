//! Product files, and a person's answers.

use super::{
    cluster, confirmed, given, host,
    observed::{found, service, told},
};
use lockkeeper_core::fault::FaultCode;
use lockkeeper_discover::{Basis, Given, Product, Proposal};

const SHOP: &str = r#"
name = "Shop"
recognise.program = ["shop"]
[parameters]
"upgrade.command" = ["<start>", "--migrate"]
"version.command" = ["/bin/sh", "-c", "cat <root>/v <dir>/v"]
"schema.after" = "<setting:db.password>"
[ask]
"release.install" = { example = ["cp", "/srv/x-{version}", "<program>"], gap = "/srv/x-{version}", question = "the download" }
"ready.command" = { example = ["test", "-e", "/srv/x-{version}"], gap = "/srv/x-{version}", question = "the download" }
"#;
const FRAME: &str = "name = 'Frame'\nframework = true\nrecognise.file = ['manage.py']\n[parameters]\n'upgrade.command' = ['f']\n'upgrade.user' = 'f'";

fn shop(command: &str, directory: &str) -> Proposal {
    let unit = service("shop", command, &format!("WorkingDirectory={directory}"));
    let config = "db.url=jdbc:postgresql://db/shop\ndb.username=a\ndb.password=hunter2";
    let hosts = [host(
        "web",
        1,
        &[["units", "", &unit], ["listing", directory, "manage.py"], ["file", "/etc/shop", config]],
    )];
    let products = [FRAME, SHOP].map(|text| Product::read(text).unwrap()).into();
    let proposal = found(&hosts, &Given { products, ..given("shop", &[]) });
    assert!(!format!("{proposal:?}").contains("hunter2"));
    proposal
}

#[test]
fn a_product_comes_before_its_framework_and_takes_only_what_was_observed() {
    let proposal = shop("/opt/shop/bin/shop serve", "/opt/shop");
    assert_eq!(proposal.products, ["Shop", "Frame"]);
    assert_eq!(
        told(&proposal, "parameters.upgrade.command"),
        (Basis::Documented, r#"["/opt/shop/bin/shop", "serve", "--migrate"]"#)
    );
    assert_eq!(told(&proposal, "parameters.upgrade.user").1, r#""f""#);
    assert_eq!(
        told(&proposal, "parameters.version.command"),
        (Basis::Documented, r#"["/bin/sh", "-c", "cat /opt/shop/v /opt/shop/v"]"#)
    );
    assert_eq!(told(&proposal, "parameters.schema.after").0, Basis::Missing);
    for directory in ["", "/srv/a;reboot"] {
        assert_eq!(
            told(&shop("/opt/shop/bin/shop", directory), "parameters.version.command").0,
            Basis::Missing
        );
    }
    assert_eq!(
        told(&shop("/opt/shop/bin/shop postgres://a:hunter2@db/shop", ""), "parameters.upgrade.command").0,
        Basis::Missing
    );
    for secret in ["--db-password=hunter2", "--password hunter2"] {
        assert_eq!(
            told(&shop(&format!("/opt/shop/bin/shop {secret}"), ""), "parameters.upgrade.command").0,
            Basis::Missing
        );
    }
    let unset = shop("/opt/shop/bin/shop $OPTIONS --at=${PORT}", "");
    assert_eq!(
        told(&unset, "parameters.upgrade.command").1,
        r#"["/opt/shop/bin/shop", "--at=", "--migrate"]"#
    );
    assert_eq!(shop("/opt/blog/bin/blog --user shop", "/opt/blog").products, ["Frame"]);
}

#[test]
fn an_npm_project_gets_its_commands_from_its_manifest() {
    let manifest =
        r#"{"scripts": {"start": "cms start"}, "dependencies": {"ajv": "8", "cms": "11.13.4", "-g": "1"}}"#;
    let proposal = |command: &str, lock: &str| {
        let unit = service("cms", command, "WorkingDirectory=/srv/cms");
        let member = [
            ["units", "", &unit],
            ["file", "/srv/cms/package.json", manifest],
            ["listing", "/srv/cms", lock],
        ];
        found(&[host("web", 1, &member)], &given("cms", &[]))
    };
    let install = "parameters.release.install";
    for command in ["/usr/bin/npx cms start", "/usr/bin/npm start", "/usr/bin/node node_modules/cms/cli.js"] {
        let npm = proposal(command, "package-lock.json");
        assert_eq!(
            told(&npm, install),
            (Basis::Observed, r#"["/usr/bin/npm", "install", "--save-exact", "cms@{version}"]"#)
        );
        assert_eq!(
            told(&npm, "parameters.version.command").1,
            r#"["/usr/bin/node", "-p", "require(\"/srv/cms/node_modules/cms/package.json\").version"]"#
        );
    }
    assert!(told(&proposal("/usr/bin/yarn start", "yarn.lock"), install).1.starts_with(r#"["yarn", "add""#));
    assert_eq!(told(&proposal("/usr/bin/npx cms", ""), install).0, Basis::Guessed);
    // The project is the application, and its dependencies are only libraries.
    assert_eq!(told(&proposal("/usr/bin/node -g server.js", "package-lock.json"), install).0, Basis::Missing);
}

#[test]
fn the_vendors_health_check_comes_before_the_balancers() {
    let unit = service("shop", "/usr/bin/shop", "");
    let member = [
        ["units", "", &unit],
        ["sockets", "", "listen *:80 - shop.service shop"],
        ["http", "http://10.0.0.1:80/alive", "200"],
        ["http", "http://10.0.0.1:80/deep", "200"],
    ];
    let hosts = [
        host("web", 1, &member),
        host("lb", 4, &[["haproxy", "", "backend b\n option httpchk /alive\n server a web:80"]]),
    ];
    for (path, basis, taken) in [("/deep", Basis::Documented, "/deep"), ("/gone", Basis::Observed, "/alive")]
    {
        let products = vec![
            Product::read(&format!("name = 'S'\nhealth = '{path}'\nrecognise.program = ['shop']")).unwrap(),
        ];
        let proposal = found(&hosts, &Given { products, ..given("shop", &[]) });
        assert_eq!(
            told(&proposal, "parameters.ready.http"),
            (basis, &*format!("\"http://{{member.host}}:80{taken}\""))
        );
    }
}

#[test]
fn a_product_file_with_a_mistake_is_refused() {
    for (right, wrong) in [
        ("recognise.program", "recognise.programme"),
        (r#"["shop"]"#, "[]"),
        (r#"["shop"]"#, r#"["sh[op"]"#),
        (r#"program = ["shop"]"#, r#"table = ["a'b"]"#),
        ("<root>", "<roots>"),
        (r#""schema.after""#, "schema.after"),
        (r#"gap = "/srv"#, r#"gap = "/opt"#),
        ("{ example", "{ guess = 1, example"),
        ("[parameters]", "health = 'health'\n[parameters]"),
    ] {
        assert!(SHOP.contains(right) && Product::read(&SHOP.replace(right, wrong)).is_err(), "{wrong}");
    }
}

#[test]
fn answers_are_taken_as_people_type_them() {
    let mut proposal = shop("/opt/shop/bin/shop", "/opt/shop");
    for (key, typed, written) in [
        (
            "parameters.release.install",
            "/my \"files\"/{version}",
            r#"["cp", "/my \"files\"/{version}", "/opt/shop/bin/shop"]"#,
        ),
        ("parameters.upgrade.command", "{release}/shop 'a b'", r#"["{release}/shop", "a b"]"#),
        ("parameters.upgrade.command", "['x', 'y']", "['x', 'y']"),
        ("parameters.schema.after", "12", r#""12""#),
        ("parameters.ready.http", "http://a/#b", r#""http://a/#b""#),
        ("policy.approvals", "1", "1"),
        ("parameters.ready.settle", "1s", r#""1s""#),
        ("parameters.upgrade.resumes", "true", "true"),
    ] {
        proposal.answer(key, typed).unwrap();
        assert_eq!(told(&proposal, key), (Basis::Chosen, written));
    }
    assert_eq!(told(&proposal, "parameters.ready.command").0, Basis::Chosen);
    let refused = [
        ("policy.approvals", "one"),
        ("policy.approvals", "1\nx = 2"),
        ("parameters.upgrade.command", "['x'"),
        ("a b", "1"),
        ("policy", "1"),
        ("cluster.x", "1"),
        ("policy.new", ""),
        ("isolation.allow", "a 'b"),
    ];
    for (key, typed) in refused {
        assert!(proposal.answer(key, typed).is_err(), "{key} = {typed}");
    }
    proposal.answer("parameters.ready.tcp", "http://a/up").unwrap();
    assert_eq!(told(&proposal, "parameters.ready.http").1, r#""http://a/up""#);
    proposal.answer("parameters.upgrade.user", "-").unwrap();
    assert!(!cluster(&confirmed(proposal).cluster_file()).parameters.contains_key("upgrade.user"));
}

#[test]
fn alfresco_gets_its_own_profile_in_both_layouts() {
    let settings =
        "dir.root=/srv/alf_data\ndb.url=jdbc:postgresql://db:5432/alfresco\ndb.username=a\ndb.password=b";
    for (program, file, kind) in [
        ("/opt/alfresco/current/tomcat/bin/catalina.sh", "/opt/alfresco/23.3.0/tomcat/shared/classes", None),
        ("/opt/alfresco/tomcat.sh", "/etc/opt/alfresco/content-services/classpath", Some(r#""in-place""#)),
    ] {
        let (unit, file) = (
            service("alfresco", &format!("{program} start"), ""),
            format!("{file}/alfresco-global.properties"),
        );
        let sockets = "listen *:8080 - alfresco.service java\nlisten 127.0.0.1:8005 - alfresco.service java";
        let member = [
            ["units", "", &unit],
            ["file", &file, settings],
            ["sockets", "", sockets],
            ["link", "/opt/alfresco/current", "/opt/alfresco/23.3.0"],
        ];
        let hosts = [host("web", 1, &member[..if kind.is_some() { 3 } else { 4 }])];
        let proposal = confirmed(found(&hosts, &given("alfresco", &["alfresco-zip", "alfresco-playbook"])));
        assert_eq!(cluster(&proposal.cluster_file()).profile.as_str(), "alfresco-v2");
        assert_eq!(told(&proposal, "parameters.content.store").1, r#""/srv/alf_data""#);
        assert_eq!(told(&proposal, "parameters.port").1, "8080");
        assert_eq!(
            proposal
                .values()
                .find(|value| value.key == "parameters.release.kind")
                .map(|value| value.value.as_str()),
            kind
        );
    }
}

#[test]
fn a_mistyped_key_is_found_although_other_values_are_still_open() {
    for (key, code) in [
        ("parameters.upgrade.comand", FaultCode::UnknownParameter),
        ("databases.main.backup", FaultCode::UnknownKey),
        ("polcy.max_failures", FaultCode::UnknownKey),
    ] {
        let mut proposal = shop("/opt/shop/bin/shop serve", "/opt/shop");
        assert!(proposal.values().any(|value| value.missing) && proposal.unknown_keys().is_empty());
        proposal.answer(key, "1").unwrap();
        assert_eq!(
            proposal.unknown_keys().iter().map(|fault| fault.code).collect::<Vec<_>>(),
            [code],
            "{key}"
        );
    }
}
