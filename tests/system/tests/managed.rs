//! Check, trial, a failed upgrade, its rollback and an upgrade on each model of a provider's database.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_kit::managed::Service;
use lockkeeper_tests::{
    bed::process::{Ran, wait_for},
    kills::rollout::plan,
    managed::{ManagedSite, Setting},
};
use serde_json::Value;
use std::{fs, time::Duration};

const WITHIN: Duration = Duration::from_secs(600);

/// A command that begins with the preflight checks. On a busy machine some answers come late, and it is given again, as its message
/// advises; a refusal by the database is final.
fn checked(site: &ManagedSite, words: &[&str]) -> Result<Ran> {
    let ran = wait_for(&words.join(" "), WITHIN, || {
        let ran = site.group.run(words)?;
        let said = format!("{}{}", ran.stdout, ran.stderr);
        ensure!(ran.code != 3 || said.replace("LK5243", "").contains("LK52"), "{said}");
        Ok(Some(ran))
    })?;
    let only_warns = words[0] == "check" && ran.code == 2;
    ensure!(ran.code == 0 || only_warns, "{words:?} ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
    Ok(ran)
}

/// Waits until the rollout is in one of these states, of which the first is the right one.
fn ends(site: &ManagedSite, states: &[&str]) -> Result<Value> {
    let rollout = wait_for(states[0], WITHIN, || {
        let rollout = site.group.json(&["status", "--json", "--linearizable"])?["rollout"].take();
        ensure!(states.iter().any(|state| rollout["state"] == *state), "{rollout:#}");
        Ok(Some(rollout))
    })?;
    ensure!(rollout["state"] == states[0], "{rollout:#}");
    Ok(rollout)
}

fn upgrade(site: &ManagedSite, states: &[&str]) -> Result<Value> {
    let _reader = site.connect_reader();
    plan(&site.group, &["--to", "2.0"])?;
    checked(site, &["apply", "night.plan", "--yes"])?;
    ends(site, states)
}

/// `is_weaker`: whether `check` has to warn of a weaker guarantee.
fn whole_way(setting: Setting, is_weaker: bool) -> Result<()> {
    let site = ManagedSite::start(setting)?;
    let schema = || site.sql("select version from schema_version");
    let check = checked(&site, &["check", "--json"])?.stdout;
    ensure!(check.contains("LK5243") == is_weaker, "{check}");

    let trial = site.group.json(&["trial", "--to", "2.0", "--json"])?;
    ensure!(trial["trials"]["main"]["report"]["start"] == "healthy" && schema() == "1", "{trial:#}");

    let last: u64 = site.sql("select max(id) from visit").parse().context("the last visit")?;
    let earlier = || site.sql(&format!("select count(*) from visit where id < {last} - 3"));
    let before = earlier();
    fs::write(site.path().join("fail"), "")?;
    let halted = upgrade(&site, &["halted", "completed"])?;
    ensure!(halted["why"].to_string().contains("LK5002"), "{halted:#}");
    checked(&site, &["rollback", "--yes"])?;
    ends(&site, &["restored", "halted"])?;
    site.wait_until_all_write()?;
    ensure!(schema() == "1" && earlier() == before, "the rollback has not brought the database back");

    fs::remove_file(site.path().join("fail"))?;
    upgrade(&site, &["completed", "halted"])?;
    site.wait_until_all_write()?;
    ensure!(schema() == "2" && earlier() == before);
    ensure!(site.sql("select count(distinct member) from visit where app = 2") == "3", "not all are back");
    ensure!(site.sql("select count(*) from visit where app <> met") == "0", "a release met another's schema");
    Ok(())
}

#[test]
fn postgres_on_rds() -> Result<()> {
    whole_way(Setting::Postgres(Service::Rds), false)
}

#[test]
fn postgres_on_rds_behind_pgbouncer() -> Result<()> {
    whole_way(Setting::Pooled(Service::Rds), false)
}

#[test]
fn postgres_on_aurora() -> Result<()> {
    whole_way(Setting::Postgres(Service::Aurora), true)
}

#[test]
fn postgres_on_cloud_sql() -> Result<()> {
    whole_way(Setting::Postgres(Service::CloudSql), true)
}

#[test]
fn postgres_on_azure() -> Result<()> {
    whole_way(Setting::Postgres(Service::Azure), false)
}

#[test]
fn mysql_on_rds() -> Result<()> {
    whole_way(Setting::Mysql(Service::Rds, "8.0"), false)
}

#[test]
fn mysql_on_cloud_sql() -> Result<()> {
    whole_way(Setting::Mysql(Service::CloudSql, "8.4"), false)
}

#[test]
fn mysql_on_azure() -> Result<()> {
    whole_way(Setting::Mysql(Service::Azure, "8.4"), false)
}
