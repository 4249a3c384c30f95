//! A trial starts the new release twice, and then the old one on what a rollback leaves.

use crate::no_query::tool;
use anyhow::{Result, ensure};
use lockkeeper_tests::maria::MariaSite;
use serde_json::{Value, json};
use std::fs;

const MIGRATION: &str = "create table tag (id int); update schema_version set version = 2";

/// The exit code and report of a trial, if the old and the new release run these lines when they start.
fn tried(site: &MariaSite, app: &str, lines: [&str; 2]) -> Result<(i32, Value)> {
    for (release, line) in ["home/n1/1.0", "releases/2.0"].into_iter().zip(lines) {
        let script = app.replace("while :; do", &format!("{line}\nwhile :; do"));
        let file = site.path().join(release).join("app.sh");
        // The running release reads its script as it goes.
        fs::copy(&file, file.with_extension("new"))?;
        fs::write(file.with_extension("new"), script)?;
        fs::rename(file.with_extension("new"), &file)?;
    }
    let ran = site.group.run(&["trial", "--to", "2.0", "--on", "n1", "--json"])?;
    let trial = serde_json::from_str::<Value>(&ran.stdout)?["trials"]["main"].take();
    eprintln!("{} {}", trial["end"], trial["report"]["rollback"]);
    Ok((ran.code, trial["report"].clone()))
}

#[test]
fn a_trial_finds_what_keeps_a_release_from_starting_again() -> Result<()> {
    let site = MariaSite::start()?;
    tool(&site, MIGRATION, 0)?;
    let app = fs::read_to_string(site.path().join("home/n1/1.0/app.sh"))?;
    let discards = || -> Result<Value> {
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("tried.plan");
        let ran = site.group.run(&["plan", "--to", "2.0", "-o", &file.display().to_string()])?;
        ensure!([0, 2].contains(&ran.code), "{ran:?}");
        Ok(serde_json::from_slice::<Value>(&fs::read(file)?)?["policy"]["discards_writes"].take())
    };

    let (code, report) = tried(&site, &app, ["", ""])?;
    let kept = &report["rollback"]["passed"];
    ensure!(
        code == 0 && kept["rows"].as_u64() > Some(0) && kept["no_place"] == json!(["schema_version", "tag"]),
        "{report:#}"
    );
    ensure!(discards()?.is_null());

    let refuses_rows =
        r#"[ "$(client -u app -e 'select count(*) from visit where app = 2')" = 0 ] || exit 1"#;
    let (code, report) = tried(&site, &app, [refuses_rows, ""])?;
    ensure!(code == 0 && report["rollback"] == "only-without-writes", "{report:#}");
    ensure!(discards()? == json!(["main"]));

    let (code, report) = tried(&site, &app, ["exit 1", ""])?;
    ensure!(code == 0 && report["rollback"]["not-tried"].is_object(), "{report:#}");

    let (code, report) =
        tried(&site, &app, ["[ ! -e $root/state/index ] || exit 1", ": >$root/state/index"])?;
    ensure!(code == 3 && report["rollback"] == "failed", "{report:#}");

    let (code, report) = tried(&site, &app, ["", "mkdir $root/state/converted || exit 1"])?;
    ensure!(code == 3 && report["start"] == "unhealthy" && report["rollback"].is_null(), "{report:#}");
    ensure!(site.sql("select count(*) from appdb.visit where app = 2")? == "0");
    ensure!(site.sql("show databases like 'lk\\_trial%'")?.is_empty());
    Ok(())
}
