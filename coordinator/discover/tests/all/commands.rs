//! Typed commands, and their account.

use super::{small, value};
use lockkeeper_discover::{Basis, Proposal};

const MIGRATION: &str = "parameters.upgrade.command";

fn shop(settings: &str, account: &str) -> Proposal {
    let unit = format!("ExecStart=/opt/shop\n{settings}");
    small(&unit, &[["account", "", account], ["sockets", "", "listen *:80 - shop.service shop"]], "")
}

fn answered(key: &str, typed: &str) -> Result<Vec<String>, String> {
    let mut proposal = shop("", "");
    proposal.answer(key, typed)?;
    Ok(serde_json::from_str(value(&proposal, key)).unwrap())
}

#[test]
fn a_line_that_needs_a_shell_gets_one() {
    for line in [
        "[ -x a ] && a",
        "a && b",
        "a&&b",
        "a | b",
        "a; b",
        "a\nb",
        "A=x a",
        "a >log 2>&1",
        "a <in",
        "a *.sql",
        "a $HOME",
        "a \"${HOME}\"",
        "a `b`",
        "a ~/x",
        "exec a",
        "{release}/a || b",
    ] {
        assert_eq!(answered(MIGRATION, line).unwrap(), ["/bin/sh", "-c", line]);
    }
    assert_eq!(
        answered(MIGRATION, r#"{release.link}/a '&&' "b|*" \$c d=e '$f'"#).unwrap(),
        ["{release.link}/a", "&&", "b|*", "$c", "d=e", "$f"]
    );
}

#[test]
fn a_line_that_would_mean_something_else_is_refused() {
    for line in [
        "y",
        "No",
        "a &",
        "a &&",
        "a |",
        "a http://h/?b&c",
        "a &>log",
        "a {b,c}",
        "source x; a",
        "a ${version}",
        "# a",
        "a 'b",
    ] {
        assert!(answered(MIGRATION, line).is_err(), "{line}");
    }
    assert!(answered("parameters.upgrade.files", "/etc/shop/*.ini").is_err());
    let mut packaged = shop("", "");
    packaged.answer("parameters.release.packages", "shop").unwrap();
    packaged.answer(MIGRATION, "a && b").unwrap_err();
    packaged.answer("parameters.release.migration", "a").unwrap();
    packaged.answer(MIGRATION, "a && b").unwrap();
}

#[test]
fn yes_confirms_a_guess() {
    let mut proposal = shop("", "");
    let guess = proposal.values().find(|value| value.basis == Basis::Guessed).unwrap().clone();
    proposal.answer(&guess.key, "y").unwrap();
    assert!(
        proposal.values().any(|now| (&now.key, &now.value, now.missing) == (&guess.key, &guess.value, false))
    );
}

#[test]
fn a_command_that_was_not_asked_for_is_a_list_too() {
    for key in [
        "parameters.version.command",
        "parameters.ready.command",
        "trial.start",
        "trial.smoke",
        "reboot.patch",
    ] {
        assert_eq!(answered(key, "cat FILE").unwrap(), ["cat", "FILE"], "{key}");
    }
    let mut proposal = shop("", "");
    for (key, typed) in [("trial.start", "false"), ("parameters.ready.status", "204")] {
        proposal.answer(key, typed).unwrap();
        assert_eq!(value(&proposal, key), typed);
    }
    assert_eq!(proposal.unknown_keys(), []);
    proposal.answer("trial.hosts", "cache").unwrap();
    assert_eq!(proposal.unknown_keys().len(), 1);
}

#[test]
fn the_account_is_written() {
    for (settings, seen, written) in [
        ("User=shop", "shop", r#"service="shop""#),
        ("", "www-data", r#"service="www-data" migration="root""#),
        ("", "root", r#"migration="root""#),
        ("User=shop\nDynamicUser=yes", "shop", ""),
    ] {
        let proposal = shop(settings, seen);
        let lines = proposal
            .values()
            .filter_map(|value| Some(format!("{}={}", value.key.strip_prefix("accounts.")?, value.value)));
        assert_eq!(Vec::from_iter(lines).join(" "), written);
    }
}
