//! Keycloak's schema is upgraded under 20 requests a second while HAProxy holds them.

use anyhow::{Result, ensure};
use lockkeeper_tests::{
    bed::{
        load::{self, Load},
        process::wait_for,
        site::{Ground as _, Site},
    },
    keycloak::{Keycloak, NEW},
};
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(900);

/// The requests that fail during `work`, or shortly before or after it.
fn under_load(bed: &Keycloak, name: &str, work: impl FnOnce() -> Result<()>) -> Result<Vec<String>> {
    let log = bed.files().join(format!("{name}.jsonl"));
    let load = Load::of("keycloak/patient_people.py", bed.desk(), 20, &log)?;
    load.wait_acknowledged(50)?;
    work()?;
    load.wait_acknowledged(50)?;
    load.stop()?;
    eprint!("{name}: ");
    load::judge(&log, &bed.postgres.ask("keycloak", "select to_json(username) from user_entity")?)
}

fn upgrade(meanwhile: impl FnOnce(&Keycloak, &mut Site) -> Result<()>) -> Result<()> {
    let mut bed = Keycloak::start()?;
    let mut site = bed.with_hold()?;
    for host in &bed.members {
        std::fs::write(host.directory().join("etc/keycloak.yield"), "")?;
    }
    under_load(&bed, "baseline", || Ok(()))?;
    let failed = under_load(&bed, "upgrade", || {
        site.begin(&bed)?;
        meanwhile(&bed, &mut site)?;
        site.ends(&bed, WITHIN, "completed")
    })?;
    eprintln!("{}", site.operator(&bed, &["status"])?);
    ensure!(failed.is_empty(), "{:#?}", &failed[..failed.len().min(10)]);
    ensure!(bed.accounts_and_versions()?.1 == [NEW; 3]);
    let hold = &site.json(&bed, 0, &["status", "--json"])?["rollout"]["hold"];
    ensure!(hold["held"].as_u64() > Some(20) && hold["failed"] == 0, "{hold}");
    site.stop_agents()?;
    bed.passed();
    Ok(())
}

#[test]
fn no_request_fails() -> Result<()> {
    upgrade(|_, _| Ok(()))
}

#[test]
fn the_leader_is_killed_while_requests_wait() -> Result<()> {
    upgrade(|bed, site| {
        let migrating = "select count(*) > 0 from pg_stat_activity where starts_with(usename, 'lk_main_1_')";
        wait_for("the migration", WITHIN, || {
            Ok((bed.postgres.ask("postgres", migrating)?.trim() == "t").then_some(()))
        })?;
        let leader = site.leader(bed)?;
        site.kill_agent(leader)?;
        // As its service manager would.
        site.start_agent(bed, leader)
    })
}
