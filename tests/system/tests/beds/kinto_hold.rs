//! Kinto's schema is upgraded while HAProxy holds the requests.

use anyhow::{Result, ensure};
use lockkeeper_tests::bed::{
    Bed, NEW_SCHEMA, Options, kinto,
    load::{self, Load},
    process::wait_for,
    site::Site,
    telemetry,
};

use std::{
    fs,
    time::{Duration, Instant},
};

const WITHIN: Duration = Duration::from_secs(300);

fn start(budget: u64, retries: u64) -> Result<(Bed, Site)> {
    let mut bed = Bed::start(Options { slow_step: Duration::from_millis(100), ..Options::default() })?;
    bed.haproxy.hold_behind_tls(retries)?;
    let site = Site::beside(&bed)?;
    let entry = format!("[balancers.front]\nhold = '{budget}s'");
    site.put_cluster(&bed, &kinto::cluster_file().replace("[balancers.front]", &entry))?;
    Ok((bed, site))
}

fn holds(bed: &Bed) -> Result<bool> {
    Ok(bed.haproxy.servers()?.iter().any(|(name, state)| name == "hold" && state.op == 2))
}

/// Waits for the outage, and returns after how many seconds a request gets 503.
fn refused_after(bed: &Bed, meanwhile: impl FnOnce() -> Result<()>) -> Result<u64> {
    wait_for("the outage", WITHIN, || {
        Ok(bed
            .haproxy
            .servers()?
            .iter()
            .all(|(name, state)| name == "hold" || state.admin != 0)
            .then_some(()))
    })?;
    meanwhile()?;
    let begin = Instant::now();
    let answer = bed.client.run(WITHIN, &["curl", "-si", &bed.haproxy.url()?])?.ok()?;
    ensure!(answer.starts_with("HTTP/1.1 503"), "{answer}");
    eprintln!("503 after {:?}", begin.elapsed());
    Ok(begin.elapsed().as_secs())
}

/// Upgrades under load; no acknowledged write may be lost. Returns the failed requests.
fn upgrade(bed: &Bed, site: &Site) -> Result<Vec<String>> {
    let (log, rows) = (bed.path().join("client.jsonl"), bed.path().join("rows.jsonl"));
    let load = Load::of("patient.py", &bed.client, 20, &log)?;
    load.wait_acknowledged(50)?;
    let (answered, failed) = bed.requests()?;
    eprintln!("before the upgrade: {answered} requests answered, {} failed", failed.len());
    site.begin(bed)?;
    site.ends(bed, WITHIN, "completed")?;
    load.wait_acknowledged(30)?;
    load.stop()?;

    bed.postgres.rows(&rows)?;
    let rows = fs::read_to_string(rows)?;
    let failed = load::failed_requests(&log, &rows)?;
    eprintln!("{}", site.operator(bed, &["status"])?);

    ensure!(bed.postgres.schema_version()? == NEW_SCHEMA);
    Ok(failed)
}

#[test]
fn no_request_fails_behind_haproxy() -> Result<()> {
    let (bed, site) = start(55, 60)?;
    let failed = upgrade(&bed, &site)?;
    ensure!(failed.is_empty(), "{failed:#?}");
    ensure!(!holds(&bed)?);
    let stat = bed.haproxy.ask("show stat app 4 -1")?;
    ensure!(
        stat.lines().skip(1).all(|row| row.split(',').nth(6).is_none_or(str::is_empty)),
        "a limit is left: {stat}"
    );

    let hold = &site.json(&bed, 0, &["status", "--json"])?["rollout"]["hold"];
    let retried = fs::read_to_string(bed.haproxy.log())?.lines().filter(|line| line.contains("/+")).count();
    ensure!(
        retried > 20 && hold["held"] == retried && hold["failed"] == 0,
        "{hold}; HAProxy logged {retried}"
    );
    telemetry::metrics(&bed.members[0].host, &[&format!("lockkeeper_hold_requests {retried}")])?;
    bed.passed();
    Ok(())
}

#[test]
fn a_migration_that_outlasts_the_budget_ends_the_hold() -> Result<()> {
    let (bed, site) = start(15, 100)?;
    bed.postgres.hold_migration()?;
    site.begin(&bed)?;
    ensure!((10..20).contains(&refused_after(&bed, || Ok(()))?) && !holds(&bed)?);
    bed.postgres.release_migration()?;
    site.ends(&bed, WITHIN, "completed")?;
    let hold = &site.json(&bed, 0, &["status", "--json"])?["rollout"]["hold"];
    ensure!(hold["held"] == 1 && hold["failed"] == 1, "{hold}");
    bed.passed();
    Ok(())
}

#[test]
fn a_wait_is_bounded_when_all_agents_are_killed() -> Result<()> {
    let (bed, mut site) = start(8, 10)?;
    site.begin(&bed)?;
    let waited = refused_after(&bed, || (0..3).try_for_each(|at| site.kill_agent(at)))?;
    ensure!((9..14).contains(&waited) && holds(&bed)?);
    bed.passed();
    Ok(())
}
