//! What `setup` is to add on the database server admits nobody but Lockkeeper's logins, and no less securely than the application.

use super::{small, value};
use lockkeeper_discover::{Basis, Proposal};
use serde_json::json;

/// The member is 10.0.0.1 and the server 10.0.0.2. A line of `pg_hba.conf` is `TYPE DATABASE USER ADDRESS NETMASK METHOD [OPTION]`.
fn postgres(name: &str, ssl: &str, lines: &[&str]) -> Proposal {
    let rules = lines.iter().zip(1..).map(|(line, number)| {
        let words = Vec::from_iter(line.split(' '));
        let rule = json!({
            "line": number, "kind": words[0], "databases": [words[1]], "users": [words[2]], "address": words[3],
            "netmask": words[4].parse::<core::net::IpAddr>().ok(), "method": words[5], "needs_certificate": words.len() > 6,
        });
        format!("rule {rule}\n")
    });
    let answers =
        format!("server PostgreSQL\nssl {ssl}\nmember [\"shop\", \"apps\"]\n{}", String::from_iter(rules));
    small("", &[["environment", "shop.service", &format!("URL=postgres://shop:x@db/{name}")]], &answers)
}

fn added(proposal: &Proposal) -> Vec<String> {
    let rules = proposal.values().find(|value| value.key == "database.rules");
    rules.map(|rules| serde_json::from_str(&rules.value).unwrap()).unwrap_or_default()
}

fn basis(proposal: &Proposal, key: &str) -> Basis {
    proposal.values().find(|value| value.key == key).unwrap().basis
}

const OWN_TLS: &str = "hostssl shop shop 10.0.0.0 255.255.255.0 md5";
const OWN: &str = "host shop shop 10.0.0.0 255.255.255.0 md5";

#[test]
fn lines_admit_only_lockkeepers_logins_and_need_tls_unless_the_application_does_not() {
    for (ssl, lines, [own, migration]) in [
        ("on", &[OWN_TLS][..], ["hostssl", "hostssl"]),
        ("on", &["hostnossl all all all - reject", OWN], ["hostssl", "hostssl"]),
        ("on", &["host all all 127.0.0.1 255.255.255.255 md5", OWN_TLS], ["hostssl", "hostssl"]),
        // Through a pooler.
        ("on", &["hostssl shop shop 10.9.0.1 255.255.255.255 md5"], ["hostssl", "hostssl"]),
        ("on", &["host shop shop 10.9.0.1 255.255.255.255 md5"], ["hostssl", "host"]),
        ("on", &["host shop shop web - md5"], ["hostssl", "host"]),
        ("on", &[OWN], ["hostssl", "host"]),
        ("off", &[OWN], ["host", "host"]),
    ] {
        let proposal = postgres("shop", ssl, lines);
        let expected = [
            format!("{own} all lockkeeper 10.0.0.1/32 scram-sha-256"),
            format!("{migration} shop +lockkeeper_temporary 10.0.0.1/32 scram-sha-256"),
            format!("{own} sameuser +lockkeeper_temporary 10.0.0.1/32 scram-sha-256"),
            format!("{own} all lockkeeper 10.0.0.2/32 scram-sha-256"),
        ];
        assert_eq!(added(&proposal), expected, "{lines:?}");
        assert_eq!(basis(&proposal, "database.rules"), Basis::Observed);
        assert!(proposal.sql.contains("create role lockkeeper_temporary"));
    }
}

#[test]
fn nothing_is_added_for_logins_that_the_site_admits() {
    for line in ["hostssl all all 10.0.0.0 255.0.0.0 scram-sha-256", "host all all all - md5"] {
        let proposal = postgres("shop", "on", &[line]);
        assert!(added(&proposal).is_empty() && !proposal.sql.contains("lockkeeper_temporary"), "{line}");
    }
    // The migration's login is a member of the owner's groups.
    let by_group = added(&postgres("shop", "on", &["hostssl shop +apps samenet - md5"]));
    assert!(by_group.len() == 3 && !by_group.concat().contains("shop"), "{by_group:?}");
}

#[test]
fn a_line_that_refuses_lockkeepers_logins_is_named_and_stays_in_force() {
    for refusing in
        ["host all all all - reject", "hostssl all all all - cert clientcert", "host all all samenet - ldap"]
    {
        let proposal = postgres("shop", "on", &[OWN_TLS, refusing]);
        assert_eq!(added(&proposal), [""; 0], "{refusing}");
        assert!(proposal.notes().iter().any(|note| note.starts_with("line 2 of pg_hba.conf")), "{refusing}");
    }
}

#[test]
fn a_password_where_the_application_needs_more_must_be_confirmed() {
    for line in [
        "hostssl shop shop all - md5 clientcert",
        "hostssl shop shop all - gss",
        "hostgssenc shop shop all - md5",
    ] {
        let proposal = postgres("shop", "on", &[line]);
        assert_eq!(basis(&proposal, "database.rules"), Basis::Guessed, "{line}");
        assert!(added(&proposal).iter().all(|line| line.starts_with("hostssl ")), "{line}");
    }
}

#[test]
fn the_name_of_the_database_stays_one_field() {
    let rules = |name| {
        added(&postgres(name, "off", &["host all lockkeeper all - md5", "host sameuser all all - md5"]))
    };
    for (name, field) in [("Shop%20DB", r#""Shop DB""#), ("all", r#""all""#), ("a%22,%23b", r#""a"",#b""#)] {
        assert_eq!(rules(name), [format!("host {field} +lockkeeper_temporary 10.0.0.1/32 scram-sha-256")]);
    }
    assert!(rules("a%0Ab").is_empty() && rules("%2F.").is_empty());
}

#[test]
fn accounts_of_mariadb_have_the_hosts_and_the_tls_of_the_applications() {
    let mariadb = |host: &str, tls: &str| {
        let answers = format!(
            "server MariaDB\naccount {}\naccount [\"other\", \"%\", \"\"]",
            json!(["shop", host, tls])
        );
        small("", &[["environment", "shop.service", "URL=mysql://shop:x@db/shop"]], &answers)
    };
    let accounts = |proposal: &Proposal| {
        let created = proposal.sql.lines().filter_map(|line| line.strip_prefix("create user lockkeeper@'"));
        Vec::from_iter(
            created
                .map(|rest| (rest.split('\'').next().unwrap().to_owned(), rest.ends_with(" require ssl;"))),
        )
    };
    assert_eq!(accounts(&mariadb("%", "")), [("%".to_owned(), false)]);
    let narrow = mariadb("10.0.0.%", "ANY");
    assert_eq!(
        accounts(&narrow),
        ["10.0.0.%", "10.0.0.1", "10.0.0.2", "127.0.0.1"].map(|host| (host.to_owned(), true))
    );
    assert_eq!(
        (value(&narrow, "database.login"), basis(&narrow, "database.login")),
        ("\"login.sql\"", Basis::Chosen)
    );
    assert_eq!(basis(&mariadb("%", "X509"), "database.login"), Basis::Guessed);
}
