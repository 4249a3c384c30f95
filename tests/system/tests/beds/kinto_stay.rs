//! The first start of the new Kinto stays in service, and the other members do not come up: once the rollout ends with a restore, once
//! they are fixed and it goes on.

use crate::kinto::{GUIDES_PROFILE, by_the_guides_profile};
use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::bed::{
    Bed, NEW, OLD, Options,
    site::{OLA, Site},
    tools::script,
};
use std::{fs, time::Duration};

const WITHIN: Duration = Duration::from_secs(300);

/// Starts no service while the file `broken` is there.
const CONTROL: &str = "#!/bin/sh
if [ \"$1\" = start ] && [ -e /opt/kinto/broken ]; then echo 'no room for its socket' >&2; exit 1; fi
exec /opt/kinto/kintoctl \"$@\"
";

fn break_services(bed: &Bed, broken: bool) -> Result<()> {
    for member in &bed.members {
        let file = member.host.directory().join("opt/kinto/broken");
        if broken { fs::write(file, "")? } else { fs::remove_file(file)? }
    }
    Ok(())
}

/// Which members have a process that was given a temporary login.
fn first_starts(bed: &Bed) -> Result<Vec<usize>> {
    let runs =
        |at: usize| bed.members[at].host.run(WITHIN, &["pgrep", "-f", "[k]into start --ini .*/credential"]);
    let codes = (0..bed.members.len()).map(|at| Ok(runs(at)?.code)).collect::<Result<Vec<_>>>()?;
    Ok((0..codes.len()).filter(|at| codes[*at] == 0).collect())
}

fn temporary_logins(bed: &Bed) -> Result<String> {
    bed.postgres.ask("postgres", "select count(*) from pg_roles where starts_with(rolname, 'lk_')")
}

/// Begins a rollout that halts with the first start alone in service; answers its member.
fn halted_in_the_stay(bed: &Bed, site: &Site) -> Result<usize> {
    break_services(bed, true)?;
    site.begin(bed)?;
    site.told(bed, WITHIN, &["no room for its socket"])?;
    let [migrating_node] = first_starts(bed)?[..] else {
        anyhow::bail!("first starts on {:?}", first_starts(bed)?)
    };
    bed.haproxy.wait_up(bed.members[migrating_node].name())?;
    ensure!(bed.members[migrating_node].served_version()? == NEW && temporary_logins(bed)? == "1");
    break_services(bed, false)?;
    Ok(migrating_node)
}

fn all_serve_by_their_service(bed: &Bed, version: &str) -> Result<()> {
    ensure!(
        first_starts(bed)?.is_empty() && temporary_logins(bed)? == "0",
        "something of the first start is left"
    );
    for member in &bed.members {
        member.host.run(WITHIN, &["/opt/kinto/kintoctl", "status"])?.ok()?;
        ensure!(member.served_version()? == version);
        bed.haproxy.wait_up(member.name())?;
    }
    Ok(())
}

fn restore(bed: &Bed, site: &Site) -> Result<()> {
    site.operator(bed, &["restore", "--reason", "they do not come up"])?;
    site.told(bed, WITHIN, &["--accept-loss"])?;
    let why = site.as_person(bed, 0, OLA, &["status", "--why"])?.stdout;
    let rows = why.split_once("--accept-loss").and_then(|(_, rest)| rest.split_whitespace().next());
    site.operator(bed, &["restore", "--reason", "only heartbeats", "--accept-loss", rows.context("rows")?])?;
    site.ends(bed, WITHIN, "restored")
}

#[test]
fn a_first_start_serves_through_a_halt_and_nothing_of_it_is_left() -> Result<()> {
    let mut bed = Bed::start(Options::default())?;
    let mut site = Site::start(&bed, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    for member in &bed.members {
        script(&member.host.directory().join("opt/kinto/control"), CONTROL)?;
    }
    let profile = GUIDES_PROFILE.replace("settle = \"2s\" }", "stays = true }").replace("\"2s\"", "\"0s\"");
    by_the_guides_profile(&bed, &site, &profile, "/opt/kinto/control")?;

    halted_in_the_stay(&bed, &site)?;
    restore(&bed, &site)?;
    all_serve_by_their_service(&bed, OLD)?;

    let migrating_node = halted_in_the_stay(&bed, &site)?;
    let load = bed.start_load(50)?;
    site.kill_agent(migrating_node)?;
    load.wait_acknowledged(50)?;
    site.start_agent(&bed, migrating_node)?;
    site.leader(&bed)?;
    site.operator(&bed, &["retry"])?;
    site.ends(&bed, WITHIN, "completed")?;
    load.wait_acknowledged(50)?;
    load.stop()?;
    all_serve_by_their_service(&bed, NEW)?;
    let (answered, failed) = bed.requests()?;
    ensure!(failed.is_empty(), "{} of {answered} requests failed: {failed:?}", failed.len());
    site.stop_agents()?;
    bed.passed();
    Ok(())
}
