//! The rehearsal of an upgrade: first on isolated clones beside production, then for real with the forecast that they gave.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::{
        arrivals::Arrived,
        nodes::{Nodes, good},
        site::Site,
    },
    repository::{NEW, Repository, clones::Clones},
    table::show,
};
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(300);
/// Places on the first member.
const PLAN: &str = "/etc/lockkeeper/night.plan";
const TIMINGS: &str = "/etc/lockkeeper/night.timings";
const REHEARSED: &str = "/etc/lockkeeper/night-2.plan";

/// Tells how long users were without service beside what was forecast, by the group's own record.
fn tell_the_difference(site: &Site, bed: &Nodes) -> Result<()> {
    let history = site.json(bed, 0, &["history", "--json"])?;
    let last = history["rollouts"].as_array().and_then(|all| all.last()).context("a rollout")?;
    let ms = |key: &str| last[key].as_i64().with_context(|| format!("{key} is {}", last[key]));
    let (real, forecast) = (ms("outage_ended")? - ms("outage_began")?, ms("forecast_outage")?);
    ensure!(real > 0 && forecast > 0, "an outage of {real} ms, and a forecast of {forecast} ms");
    let difference = real - forecast;
    let told = format!("outage: {real} ms; forecast: {forecast} ms; difference: {difference} ms");
    show("rehearsal", &format!("Alfresco, rehearsed on clones and then upgraded\n{told}"))
}

#[test]
fn alfresco_is_rehearsed_on_isolated_clones_and_then_upgraded() -> Result<()> {
    let bed = Repository::start()?;
    bed.tell_first_start("")?;
    // Tested on another day. The clones get this with the content.
    bed.sign()?;
    let since = Nodes::now()?;
    let mut site = Site::start(&bed.nodes, env!("CARGO_BIN_EXE_otlp-receiver"))?;

    let clones = Clones::start(&bed)?;
    site.plan(&bed.nodes, PLAN, &[])?;
    println!("{}", clones.rehearse(PLAN, TIMINGS)?);
    let arrived = clones.arrived()?;
    println!("packets of the clones at production: {arrived:?}");
    ensure!(arrived.values().all(|packets| *packets == Arrived::default()), "the clones reached production");
    drop(clones);

    site.plan(&bed.nodes, REHEARSED, &["--timings", TIMINGS])?;
    let shown = site.operator(&bed.nodes, &["plan", "show", REHEARSED])?;
    ensure!(shown.contains("(as rehearsed)"), "{shown}");
    site.approve(&bed.nodes, REHEARSED)?;
    site.operator(&bed.nodes, &["apply", REHEARSED, "--yes"])?;
    site.ends(&bed.nodes, WITHIN, "completed")?;
    tell_the_difference(&site, &bed.nodes)?;
    // Since before there were clones: nothing of the rehearsal was done to production.
    good(bed.verify(since, NEW, 1, &[]))?;
    site.stop_agents()?;
    bed.nodes.passed();
    Ok(())
}
