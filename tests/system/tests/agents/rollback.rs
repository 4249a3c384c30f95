//! `lockkeeper rollback` with real agents. Real Keycloak is rolled back in `beds::keycloak`.

use crate::{
    observed::{WITHIN, append, stands},
    people::{browse, done, refused},
};
use anyhow::{Context, Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for,
    kills::{rollout, site::KillSite},
};
use std::fs;

fn all_serve(site: &KillSite, version: &str) -> Result<()> {
    wait_for(&format!("all to serve {version}"), WITHIN, || {
        let status = rollout::status(site)?;
        let mut members = status["members"].as_array().context("members")?.iter();
        Ok(members
            .all(|member| member["app_version"] == version && member["health"]["state"] == "healthy")
            .then_some(()))
    })
}

#[test]
fn a_completed_upgrade_is_taken_back_unless_its_backup_is_gone() -> Result<()> {
    let site = KillSite::start()?;
    let before = site.turned()?;
    let to = rollout::begin(&site)?;
    stands(&site, "completed")?;
    rollout::carry_out(&site, &["--to", &to, "--strategy", "rolling"])?;
    stands(&site, "completed")?;
    site.stop_by_hand("n2")?;

    let (backups, away) = (site.path().join("backups"), site.path().join("away"));
    fs::rename(&backups, &away)?;
    ensure!(site.group.run(&["rollback", "--yes"])?.code == 3);
    fs::rename(&away, &backups)?;
    ensure!(site.group.run(&["rollback"])?.code == 64, "nobody was asked");
    stands(&site, "completed")?;

    let told = site.group.json(&["rollback", "--yes", "--json"])?;
    ensure!(told["method"] == "restore" && told["loses_data"] == true, "{told:#}");
    ensure!(stands(&site, "restored")?["second_outage_ended"].is_u64());
    all_serve(&site, "1.0")?;
    ensure!(site.turned()? == before);
    let again = site.group.run(&["rollback", "--yes"])?;
    ensure!(again.code == 4 && again.stderr.contains("LK3042"), "{again:?}");
    Ok(())
}

#[test]
fn without_its_backup_no_route_begins_a_restore_unless_told_to() -> Result<()> {
    let site = KillSite::start()?;
    let group = &site.group;
    append(&site, "migrate.sh", "exit 1")?;
    rollout::begin(&site)?;
    let id = stands(&site, "halted")?["id"].take();
    done(group, "admin", "operator create olga --role operator")?;
    let (backups, away) = (site.path().join("backups"), site.path().join("away"));
    fs::rename(&backups, &away)?;

    refused(group, "olga", "rollback --yes", 3, "LK3045")?;
    refused(group, "olga", "restore --reason test", 3, "LK3045")?;
    let ask = format!(r#"{{"id":"1","what":"rollback","rollout":{id},"accept_loss":true,"reason":""}}"#);
    let answer = browse(group, &done(group, "olga", "console --json")?, "ask", Some(&ask))?;
    ensure!(answer.contains("LK3045") && answer.ends_with(" 409"), "{answer}");
    ensure!(stands(&site, "halted")?["goes_back"].is_null());

    done(group, "olga", "restore --reason test --anyway")?;
    ensure!(stands(&site, "halted")?["goes_back"] == true);
    fs::rename(&away, &backups)?;
    done(group, "olga", "restore --reason test")?;
    stands(&site, "restored").map(drop)
}

#[test]
fn during_a_migration_it_waits_for_the_tool() -> Result<()> {
    let site = KillSite::start()?;
    append(
        &site,
        "migrate.sh",
        r#"touch "$root/held"; for _ in $(seq 1200); do [ -e "$root/held" ] || break; sleep 0.1; done"#,
    )?;
    rollout::begin(&site)?;
    let held = site.path().join("held");
    wait_for("the migration", WITHIN, || Ok(held.exists().then_some(())))?;
    let rollback = std::thread::spawn(site.group.later(&["rollback", "--yes", "--follow"]));
    stands(&site, "paused")?;
    fs::remove_file(held)?;
    let ran = rollback.join().ok().context("the command's thread")??;
    ensure!(ran.code == 0, "{ran:?}");
    stands(&site, "restored")?;
    all_serve(&site, "1.0")
}

#[test]
fn a_rolling_upgrade_is_switched_back() -> Result<()> {
    let site = KillSite::start()?;
    let (before, to, file) = (site.turned()?, site.prepare_next()?, site.path().join("cluster.toml"));
    fs::write(&file, fs::read_to_string(&file)?.replace("after = \"2\"", "same = [\"1.0 2.0\"]"))?;
    site.group.must(&["cluster", "apply", &file.display().to_string()])?;
    rollout::carry_out(&site, &["--to", &to, "--strategy", "rolling"])?;
    stands(&site, "completed")?;
    all_serve(&site, "2.0")?;
    site.group.must(&["rollback", "--yes", "--follow"])?;
    all_serve(&site, "1.0")?;
    ensure!(site.turned()? == before);
    Ok(())
}
