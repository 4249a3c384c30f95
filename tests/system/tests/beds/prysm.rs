//! A product whose old sites and services stand in the new release's way, through three rollouts: one that waits for the vendor's
//! support and is aborted, one whose upgrade fails half-way, and one that goes well. Verified by what the servers themselves did.

use anyhow::{Result, bail, ensure};
use lockkeeper_tests::{
    bed::{
        nodes::{Nodes, good, noticed},
        process::wait_for,
        site::{Ground as _, Site},
    },
    cloud::{ACCOUNT, Cloud, EXPIRED, NEW, NOTHING, SOURCES},
};
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(300);
/// Whose credentials each server lacks at first.
const MISSING: [&str; 3] = ["IIS", "the database's owner", "Org_Admin and the service account"];

#[test]
fn prysm_is_aborted_broken_restored_and_upgraded() -> Result<()> {
    let old = SOURCES[0];
    let bed = Cloud::start(old)?;
    let mut site = Site::start(&bed.nodes, env!("CARGO_BIN_EXE_otlp-receiver"))?;

    // Users are served until support has confirmed, every server has its credentials, and support has maintained the database, which
    // this release needs; then the vendor calls once more, when everybody is out.
    let since = Nodes::now()?;
    for (host, missing) in bed.nodes.members.iter().zip(MISSING) {
        bed.note(host, "missing", missing)?;
    }
    site.begin(&bed.nodes)?;
    let asked = ["a backup of the database and the number of users", "wait for the confirmation of PRY-4711"];
    site.told(&bed.nodes, WITHIN, &["by-hand", asked[0], asked[1]])?;
    bed.support_has("confirmed")?;
    let [iis, owner, accounts] = MISSING.map(|missing| format!("no credentials for {missing}"));
    site.told(&bed.nodes, WITHIN, &["by-hand", &iis, &owner, &accounts])?;
    for host in &bed.nodes.members {
        bed.note(host, "missing", NOTHING)?;
    }
    site.told(&bed.nodes, WITHIN, &["by-hand", "ask support whether the database needs maintenance"])?;
    ensure!(!bed.nodes.somebody_is_out()?, "users are out although support has not done its part");
    // A forgotten node holds up what comes after that, so that the call comes in time.
    bed.nodes.forget_one("prysm")?;
    bed.support_has("maintained")?;
    let first = &bed.nodes.members[0];
    wait_for("the old release to make room", WITHIN, || {
        Ok((bed.settings(first)? == "4435,disabled,false").then_some(()))
    })?;
    site.operator(&bed.nodes, &["abort", "--reason", "the vendor called"])?;
    bed.nodes.stop_the_forgotten()?;
    site.ends(&bed.nodes, WITHIN, "aborted")?;
    good(bed.verify(since, old, 0))?;

    // The upgrade fails half-way: only the set, and the old installation on every server, lead back.
    let since = Nodes::now()?;
    bed.damage(true)?;
    site.begin(&bed.nodes)?;
    site.told(&bed.nodes, WITHIN, &["Upgrade of synthesislocal: Failed", "lockkeeper rollback"])?;
    site.operator(&bed.nodes, &["restore", "--reason", "it cannot be converted"])?;
    site.ends(&bed.nodes, WITHIN, "restored")?;
    good(bed.verify(since, old, 0))?;

    // Mended, and once more from the beginning. Each server lacks something: nobody is put out for that.
    let since = Nodes::now()?;
    let [first, second, third] = &bed.nodes.members[..] else { bail!("there are three") };
    bed.damage(false)?;
    bed.note(first, "other-port", "4435")?;
    bed.note(second, "account", "2099-01-01 user")?;
    bed.note(third, "account", EXPIRED)?;
    site.begin(&bed.nodes)?;
    let lacks = ["the intranet claims port 4435", "is no administrator", "expires on 2020-01-01"];
    site.told(&bed.nodes, WITHIN, &["by-hand", lacks[0], lacks[1], lacks[2]])?;
    ensure!(!bed.nodes.somebody_is_out()?, "users are out although no server is ready");
    // A node that nobody remembers holds everything up when the old release has made room. In that pause the servers are restarted
    // and bring nothing back, and somebody wants the log service.
    bed.nodes.forget_one("prysm")?;
    bed.note(first, "other-port", "8080")?;
    bed.note(second, "account", ACCOUNT)?;
    bed.note(third, "account", ACCOUNT)?;
    site.told(&bed.nodes, WITHIN, &["forgotten-node", "login prysm"])?;
    bed.control(&["restart"])?;
    bed.control(&["logging", "auto"])?;
    bed.control(&["log-service"])?;
    bed.nodes.stop_the_forgotten()?;
    site.told(&bed.nodes, WITHIN, &["LK5356", "log-service is auto, not disabled"])?;
    // Nothing starts it again any more, but it runs on, and the installer would end it.
    for host in &bed.nodes.members {
        bed.note(host, "logging", "disabled")?;
    }
    site.told(&bed.nodes, WITHIN, &["LK5356", "log-service is running, not disabled"])?;
    bed.control(&["logging", "disabled"])?;
    site.ends(&bed.nodes, WITHIN, "completed")?;
    good(bed.verify(since, NEW, 1))?;
    // Later, somebody installs Windows updates.
    bed.control(&["restart"])?;
    for host in &bed.nodes.members {
        wait_for("the new sites to start by themselves", WITHIN, || {
            Ok(bed.services(host).ok().filter(|page| page.contains("\"Prysm-admin\": \"started\"")))
        })?;
    }
    site.stop_agents()?;
    bed.nodes.passed();
    Ok(())
}

/// The control: without Lockkeeper the same stand-in is corrupted, and the checker says so.
#[test]
fn an_installer_with_the_old_release_in_its_way_is_noticed() -> Result<()> {
    let bed = Cloud::start(SOURCES[1])?;
    let since = Nodes::now()?;
    bed.install_at_once()?;
    // The new site has not started, and its server answers all the same: a proof asks for words that only a whole one says.
    let (first, started) = (&bed.nodes.members[0], "\"Prysm-admin\": \"started\"");
    ensure!(bed.nodes.cluster_file().contains(started), "the proof asks for something else");
    ensure!(bed.services(&bed.nodes.members[1])?.contains(started), "the old release is whole");
    let half = bed.services(first)?;
    ensure!(!half.contains(started), "{half}");
    bed.expire(first)?;
    noticed(
        || bed.verify(since, NEW, 1),
        &[
            "old_code_write",
            "log_service_restarted",
            "wrong_source",
            "n1: 2.7",
            "no service ran while the database was upgraded: n2",
            "n1=4433,auto",
        ],
    )?;
    bed.nodes.passed();
    Ok(())
}
