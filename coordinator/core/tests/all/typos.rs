//! One mistake in a file gives one readable error.

use crate::common::SAMPLE;
use lockkeeper_core::{
    cluster::read_cluster,
    fault::{FaultCode, Report},
    profile::{ProfileCatalog, read_profile},
};
use lockkeeper_setup::read_hosts;

const PROFILE: &str = include_str!("../../../../deploy/sample/profile.toml");
const HOSTS: &str = include_str!("../../../../deploy/sample/hosts.toml");

fn cluster(text: &str) -> Report {
    read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap_err()
}

fn profile(text: &str) -> Report {
    read_profile("profile.toml", text).unwrap_err()
}

fn hosts(text: &str) -> Report {
    read_hosts("hosts.toml", text, None).unwrap_err()
}

fn codes(report: &Report) -> Vec<FaultCode> {
    report.faults.iter().map(|fault| fault.code).collect()
}

#[test]
fn a_syntax_error_in_any_line_of_a_sample_is_readable() {
    for (sample, read) in [(SAMPLE, cluster as fn(&str) -> Report), (PROFILE, profile), (HOSTS, hosts)] {
        let sample = format!("# keep this secret: it is invalid TOML, an expected key or value\n{sample}");
        for line in sample.lines().filter(|line| line.starts_with(char::is_alphabetic)) {
            let report =
                read(&sample.replacen(&format!("\n{line}"), &format!("\n{}", line.replacen('=', "", 1)), 1));
            assert!(report.has(FaultCode::Syntax), "{line}: {report}");
            let mut syntax = report.faults.iter().filter(|fault| fault.code == FaultCode::Syntax);
            assert!(syntax.all(|fault| !fault.message.contains("***")), "{report}");
        }
    }
}

#[test]
fn headers_and_placeholders_are_not_masked_in_a_broken_file() {
    let text = format!("{PROFILE}\n= 1\n");
    assert_eq!(profile(&text).source, text);
}

#[test]
fn a_password_that_is_a_word_of_the_message_does_not_change_it() {
    let told = |password: &str| {
        let fault = cluster(&SAMPLE.replace("file:/etc/lockkeeper/secrets/pg", password)).faults.remove(0);
        (fault.code, fault.message, fault.found)
    };
    assert_eq!(told("secret"), told("hunter2"));
    assert_eq!(told("value"), told("hunter2"));
}

#[test]
fn a_mistyped_selector_does_not_make_its_keys_unknown() {
    for (right, wrong, code) in [
        ("kind   = \"command\"", "kind = \"sytemd\"", FaultCode::BadWord),
        ("kind   = \"command\"", "", FaultCode::MissingKey),
        ("kind      = \"process\"", "kind = \"proces\"", FaultCode::BadWord),
        ("kind     = \"windows\"", "kind = \"iis\"", FaultCode::BadWord),
        ("\"upgrade-database\"", "\"upgrade-databse\"", FaultCode::UnknownStep),
        ("\"change-setting\"", "\"change-seting\"", FaultCode::UnknownStep),
        ("type = \"table\"", "type = \"tabel\"", FaultCode::BadWord),
        ("on    = \"database\"", "on = \"databse\"", FaultCode::BadWord),
        ("{parameter.ready.http}", "{membr.host}", FaultCode::BadPlaceholder),
    ] {
        let report = profile(&lockkeeper_core::profile::BUILT_IN[0].1.replacen(right, wrong, 1));
        assert_eq!(codes(&report), [code], "{report}");
    }
    let chat = "[[notify]]\non = [\"halt\"]\nwebhook = \"env:URL\"\nformat = \"matirx\"\ntoken = \"env:T\"";
    let engine = "engine = \"sqlservr\"\nbackup_method = \"snapshot\"";
    for text in [format!("{SAMPLE}{chat}"), SAMPLE.replace("engine         = \"postgres\"", engine)] {
        assert_eq!(codes(&cluster(&text)), [FaultCode::BadWord], "{}", cluster(&text));
    }
    let mail = "[[notify]]\non = [\"halt\"]\nmail = \"a@b\"\nfrom = \"c@d\"\nserver = \"mx:25\"";
    assert_eq!(codes(&cluster(&format!("{SAMPLE}{mail}"))), [FaultCode::WrongType]);
}

#[test]
fn a_second_typo_beside_a_mistyped_kind_is_still_reported() {
    let report = profile(&PROFILE.replace("kind   = \"command\"\nstart ", "kind = \"comand\"\nstrat "));
    assert_eq!(codes(&report), [FaultCode::BadWord, FaultCode::UnknownKey], "{report}");
}

#[test]
fn a_file_name_with_a_look_alike_character_is_a_syntax_error_and_is_not_opened() {
    for value in ["\u{201c}cluster.toml\u{201d}", "\u{a0}\"cluster.toml\""] {
        let text = HOSTS.replace("\"cluster.toml\"", value);
        assert_eq!(lockkeeper_setup::named_files(&text), [None, None]);
        assert!(hosts(&text).text().contains("(U+"), "{value}");
    }
}
