//! Slips of the pen in a cluster file: taken off where nobody can mean them, refused with a hint where somebody could.

use crate::common::{SAMPLE, cluster, observed, plan, version};
use lockkeeper_core::{
    cluster::{Parameter, read_cluster},
    fault::{FaultCode, Report},
    plan::{read_plan, render},
    profile::ProfileCatalog,
};
use std::time::{Duration, Instant};

fn check(text: &str) -> Report {
    match read_cluster("cluster.toml", text, &ProfileCatalog::built_in()) {
        Ok((_, report)) | Err(report) => report,
    }
}

/// The sample with one piece written otherwise.
#[track_caller]
fn with(from: &str, to: &str) -> String {
    assert!(SAMPLE.contains(from), "the sample has no {from:?}");
    SAMPLE.replacen(from, to, 1)
}

const PASSWORD: &str = "file:/etc/lockkeeper/secrets/pg";

#[test]
fn blanks_at_the_ends_of_values_are_taken_off() {
    let right = cluster(SAMPLE);
    for (from, to) in [
        ("\"10.77.0.11:7440\"", "\"10.77.0.11:7440 \""),
        ("\"generic\"", "\" generic\u{a0}\""),
        (PASSWORD, "file:/etc/lockkeeper/secrets/pg "),
        (PASSWORD, "file: /etc/lockkeeper/secrets/pg"),
        ("\"/opt/kinto\"", "\"/opt/kinto \""),
        ("\"10s\"", "\" 10s \""),
    ] {
        assert_eq!(cluster(&with(from, to)), right, "{to}");
    }
    let spaced = cluster(&with("after = \"26\"", "after = \"26 \""));
    assert_eq!(spaced.parameters["schema.after"], Parameter::Text("26".into()));
}

#[test]
fn what_is_one_slip_away_is_refused_with_a_hint() {
    for (from, to, code, said) in [
        ("{release}/bin", "{RELEASE}/bin", FaultCode::BadPlaceholder, "did you mean {release}?"),
        ("{release}/bin", "{{release}}/bin", FaultCode::BadPlaceholder, "did you mean {release}?"),
        ("{release}/bin", "{relase}/bin", FaultCode::BadPlaceholder, "did you mean {release}?"),
        (PASSWORD, "file:/etc/lockkeeper/secrets/pg'", FaultCode::BadSecretRef, "names no file"),
        (PASSWORD, "env:$PGPASSWORD", FaultCode::BadSecretRef, "did you mean \"env:PGPASSWORD\"?"),
        (PASSWORD, "systemd-credential:/pg", FaultCode::BadSecretRef, "names no credential"),
        (PASSWORD, "files:/etc/lockkeeper/secrets/pg", FaultCode::SecretValue, "did you mean \"file:\"?"),
        ("10.77.0.11:7440", "0.0.0.0:7440", FaultCode::BadAddress, "others can reach"),
        ("10.77.0.11:7440", "[::]:7440", FaultCode::BadAddress, "others can reach"),
        ("10.77.0.11:7440", "10.77.0.12:07440", FaultCode::DuplicateAddress, "has the address of"),
        ("10.77.0.11:7440", "127.0.0.1:7440", FaultCode::LoopbackAddress, "no other host can reach n1"),
        ("\"/opt/kinto\"", "\"opt/kinto\"", FaultCode::BadText, "not an absolute path"),
        ("capacity_floor   = 2", "capacity_floor   = \"2\"", FaultCode::WrongType, "a whole number"),
    ] {
        let report = check(&with(from, to));
        assert!(report.has(code), "{to}: {report}");
        assert!(report.text().contains(said), "{to}: {report}");
        assert!(report.faults.iter().all(|fault| fault.at.is_some()), "{to}: {report}");
    }
}

#[test]
fn values_that_cannot_be_right_are_refused_where_they_stand() {
    let status = with("status = 200", "status = 999");
    let report = check(&status);
    let line = status.lines().position(|line| line.contains("= 999")).unwrap() + 1;
    assert!(report.has(FaultCode::OutOfRange), "{report}");
    assert_eq!(report.faults[0].at.as_ref().map(|at| at.line), Some(line), "{report}");

    let instances = SAMPLE.lines().find(|line| line.starts_with("instances")).unwrap();
    let twice = "instances = [\"db1.example:5432\", \"DB1.example:5432\"]";
    assert!(check(&with(instances, twice)).has(FaultCode::DuplicateAddress));
}

/// Whole command lines in one text, as a warning: a path may have a blank.
#[test]
fn a_program_with_blanks_in_its_name_is_told_of() {
    let command = SAMPLE.lines().find(|line| line.contains("{release}/bin/kinto")).unwrap();
    let one = command.split('[').next().unwrap().to_owned()
        + "[\"{release}/bin/kinto migrate --ini {credential.file}\"]"
        + command.rsplit(']').next().unwrap();
    let report = check(&with(command, &one));
    assert_eq!((report.errors(), report.warnings()), (0, 1), "{report}");
    assert!(report.has(FaultCode::ProgramWithBlanks) && report.text().contains("kinto migrate"), "{report}");
    assert!(report.faults[0].at.is_some(), "{report}");
}

/// What counts or compares waits until it was read whole.
#[test]
fn one_fault_is_told_once() {
    for (from, to, code) in [
        ("[members.n2]", "[members.n1]", FaultCode::DuplicateMember),
        ("[members.n2]", "[members.N2]", FaultCode::BadName),
        ("kind      = \"haproxy\"", "kind      = \"haprox\"", FaultCode::BadWord),
    ] {
        let report = check(&with(from, to));
        assert_eq!(report.faults.iter().map(|f| f.code).collect::<Vec<_>>(), [code], "{report}");
    }
}

/// Many applications take one URL in one variable.
#[test]
fn variables_take_the_placeholders_that_templates_take() {
    let url = "pg://{credential.user}:{credential.password}@{credential.host}:{credential.port}/{credential.database}";
    let template = SAMPLE.lines().find(|line| line.trim_start().starts_with("template")).unwrap();
    let text =
        with(template, &format!("environment = {{ U = {url:?} }}")).replace(" --ini {credential.file}", "");
    let text = text.replace(", \"--ini\", \"{credential.file}\"", "");
    let spec = cluster(&text);
    let (made, _) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap_or_else(|r| panic!("{r}"));
    assert!(render(&made).contains(url));
    // A slip in it is the only fault.
    let report = check(&text.replace("{credential.host}", "{credential.hots}"));
    assert_eq!(report.errors(), 1, "{report}");
    assert!(report.text().contains("did you mean {credential.host}?"), "{report}");
}

#[test]
fn secrets_are_hidden_in_what_comes_out_of_the_file_alone() {
    let quote = check(&with("\"10.77.0.11:7440\"", "\"10.77.0.11:7440"));
    assert!(quote.errors() > 0 && !quote.text().contains("***"), "{quote}");
    let curly = check(&with("cluster = \"library\"", "cluster = “library”"));
    assert!(curly.errors() > 0 && !curly.text().contains("***"), "{curly}");
    assert!(curly.text().contains("typographic quote"), "{curly}");
    let blank = check(&with("cluster = ", "cluster =\u{a0}"));
    assert!(blank.text().contains("an invisible character (U+00A0)"), "{blank}");
}

#[test]
fn a_plan_that_an_editor_saved_says_so() {
    let spec = cluster(SAMPLE);
    let (made, _) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap_or_else(|r| panic!("{r}"));
    let text = render(&made);
    for (saved, said) in [
        (format!("{text}\n"), "a line end was added at the end"),
        (format!("{text}\r\n"), "CRLF"),
        (format!("\u{feff}{text}"), "a byte-order mark was added"),
        (format!("\u{feff}{text}\n"), "beginning; a line end was added at the end"),
    ] {
        let report = read_plan("night.plan", &saved).unwrap_err();
        assert!(report.has(FaultCode::PlanAltered) && report.text().contains(said), "{report}");
    }
    let edited = read_plan("night.plan", &format!("{}\n", text.replacen("20.6.1", "20.6.2", 1))).unwrap_err();
    assert!(edited.has(FaultCode::PlanAltered) && !edited.text().contains("line end"), "{edited}");
}

#[test]
fn versions_that_cannot_be_ordered_are_planned_with_a_warning() {
    let spec = cluster(SAMPLE);
    let planned = |from: &str, to: &str| plan(&spec, &observed(&spec, from, "23"), to);
    for (from, to) in [("v26.5", "26.4"), ("2021.1SU2", "2021.1"), ("2.0", "2.0-rc1")] {
        assert!(planned(from, to).unwrap_err().has(FaultCode::Downgrade), "{from} -> {to}");
    }
    for (from, to) in
        [("26.4", "v26.5"), ("2.0-rc1", "2.0"), ("20.1", "20.1a"), ("2021.1", "2021.1SU2"), ("20_1", "20_2")]
    {
        let (_, report) = planned(from, to).unwrap_or_else(|r| panic!("{from} -> {to}: {r}"));
        assert!(report.warnings.iter().all(|w| w.code != FaultCode::OrderUnsure), "{from} -> {to}");
    }
    assert!(planned("2.0.0", "2.0").unwrap_err().has(FaultCode::NothingToDo));
    for (from, to) in [("kepler", "luna"), ("luna", "kepler")] {
        let (_, report) = planned(from, to).unwrap_or_else(|r| panic!("{r}"));
        assert!(report.warnings.iter().any(|w| w.code == FaultCode::OrderUnsure), "{from} -> {to}");
    }
    assert_eq!(version("20_1").as_str(), "20_1");
}

/// The time grows with the file, not with its square: four times the file in much less than sixteen times the time.
#[test]
fn a_file_of_another_kind_is_refused_at_once() {
    let shapes: [fn(usize) -> String; 6] = [
        |n| "n1;10.0.0.1;7440\n".repeat(n),
        |n| "password;".repeat(2 * n),
        |n| "password = \"x\" # \n".repeat(n),
        |n| format!("cluster = {:?}", "{".repeat(16 * n)),
        |n| format!("[members]\n{}", (0..n).map(|i| format!("a{i} = {{}}\n")).collect::<String>()),
        |n| "[members.n1]\n".repeat(n),
    ];
    for (number, shape) in shapes.iter().enumerate() {
        let (short, long) = (shape(1_000), shape(8_000));
        let took = |text: &str| {
            let begin = Instant::now();
            assert!(check(text).errors() > 0);
            begin.elapsed().max(Duration::from_micros(100))
        };
        // A busy machine may hold up one measurement or another, but the square of eight stays sixty-four.
        assert!(
            (0..20).any(|_| took(&long) < took(&short) * 32),
            "shape {number} takes the square of its length"
        );
    }
}

#[test]
fn a_huge_value_is_shown_by_its_beginning_and_its_length() {
    let report = check(&with("\"library\"", &format!("{:?}", "x".repeat(900_000))));
    assert!(report.text().len() < 3_000 && report.text().contains("(900000 characters)"));
}

#[test]
fn warnings_never_crowd_out_an_error() {
    let members: String = (0..300)
        .map(|n| format!("[members.m{n}]\naddress = \"10.78.{}.{}:7440\"\n", n / 250, n % 250 + 1))
        .collect();
    let text = with("[witnesses.db1]", &format!("{members}[witnesses.db1]"));
    assert!(check(&text).warnings() >= 200);
    let wrong = text.replace(PASSWORD, "hunter2");
    assert!(read_cluster("cluster.toml", &wrong, &ProfileCatalog::built_in()).is_err());
}
