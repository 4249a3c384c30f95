//! A product with several databases that replicate to other sites, over two hops: one rollout that is aborted because a subscriber
//! stays connected, one whose second database fails half-way, and one for each hop. Verified by what the servers themselves did.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::{
        haproxy::Admin,
        nodes::{Nodes, good, noticed},
        process::wait_for,
        site::{OLA, Site},
    },
    workspace::{BETWEEN, NEW, OLD, Workspace},
};
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(300);

/// M-15: a reload of the balancer, or a person, makes a server ready again, also in a halt. Nobody has to do anything about it, so no
/// code tells of it; the history does.
fn let_in_and_taken_out_again(bed: &Workspace, site: &Site, member: &str) -> Result<()> {
    bed.nodes.haproxy.set(member, Admin::Ready)?;
    wait_for(&format!("{member} to be taken out again"), WITHIN, || {
        let history = site.operator(&bed.nodes, &["history", "--diff", "--verbose"])?;
        let noticed = history.rsplit_once("re-enabled outside Lockkeeper");
        let (_, since) = noticed.context("nobody has noticed")?;
        Ok(since.contains(" done").then_some(()))
    })?;
    let servers = bed.nodes.haproxy.servers()?;
    ensure!(servers.iter().all(|(_, server)| server.admin != 0), "somebody is let in: {servers:?}");
    Ok(())
}

#[test]
fn uwm_climbs_two_hops_while_replication_is_off() -> Result<()> {
    let bed = Workspace::start()?;
    let mut site = Site::start(&bed.nodes, env!("CARGO_BIN_EXE_otlp-receiver"))?;

    // Four versions at once are refused, with the hop that is possible.
    let refused = site.as_person(&bed.nodes, 0, OLA, &["plan", "--to", NEW])?;
    let told = ["LK2004", "plan --to 8.6 first"];
    ensure!(refused.code == 1 && told.iter().all(|word| refused.stderr.contains(word)), "{refused:?}");

    // A subscriber whose people say that they hold on to it is named days before.
    bed.hold_on("site_c", "openly")?;
    let checked = site.as_person(&bed.nodes, 0, OLA, &["check"])?;
    let told = ["BLOCKED  site-c", "check replication", "somebody at site_c holds on"];
    ensure!(checked.code == 3 && told.iter().all(|word| checked.stdout.contains(word)), "{checked:?}");
    bed.hold_on("site_c", "no")?;

    // The root of a server's website is somebody else's, and the subscriber is held again since the check: users are served until
    // both are in order. Then it stays connected all the same, and nobody there had said so. No database has been touched yet, and
    // everybody comes back.
    let since = Nodes::now()?;
    let other = &bed.nodes.members[1];
    bed.root(other, "intranet")?;
    site.begin(&bed.nodes)?;
    site.told(&bed.nodes, WITHIN, &["by-hand", "the root holds intranet"])?;
    ensure!(!bed.nodes.somebody_is_out()?, "users are out although an application would be overwritten");
    bed.hold_on("site_c", "openly")?;
    bed.root(other, "uwm")?;
    site.told(&bed.nodes, WITHIN, &["by-hand", "somebody at site_c holds on"])?;
    ensure!(!bed.nodes.somebody_is_out()?, "users are out although a subscriber does not let go");
    bed.hold_on("site_c", "silently")?;
    site.told(&bed.nodes, WITHIN, &["LK6102", "site-c", "replication is on, not off"])?;
    site.operator(&bed.nodes, &["abort", "--reason", "site C must let go first"])?;
    site.ends(&bed.nodes, WITHIN, "aborted")?;
    good(bed.verify(since, OLD, 0))?;

    // The first database is upgraded, the second fails half-way: both go back, with whatever was installed.
    let since = Nodes::now()?;
    bed.hold_on("site_c", "no")?;
    bed.damage("personalization", true)?;
    site.begin(&bed.nodes)?;
    site.told(&bed.nodes, WITHIN, &["personalization: Upgrade Failed", "lockkeeper rollback"])?;
    let_in_and_taken_out_again(&bed, &site, "n2")?;
    site.operator(&bed.nodes, &["restore", "--reason", "it cannot be converted"])?;
    site.ends(&bed.nodes, WITHIN, "restored")?;
    good(bed.verify(since, OLD, 1))?;

    // Mended, hop by hop.
    let since = Nodes::now()?;
    bed.damage("personalization", false)?;
    site.begin(&bed.nodes)?;
    site.ends(&bed.nodes, WITHIN, "completed")?;
    good(bed.verify(since, BETWEEN, 4))?;

    // A forgotten server at a subscriber holds up the second hop. Meanwhile a member is restarted and brings nothing back, and
    // somebody at the subscriber switches replication on again.
    let since = Nodes::now()?;
    let members = &bed.nodes.members;
    bed.installers(&members[0], "busy", 1)?;
    bed.installers(&members[1], "ends", 3010)?;
    bed.nodes.aim_at(NEW);
    let plan = site.planned(&bed.nodes)?;
    bed.nodes.forget_one("site_b")?;
    site.operator(&bed.nodes, &["apply", &plan, "--yes", "--anyway"])?;
    site.told(&bed.nodes, WITHIN, &["forgotten-node", "login uwm"])?;
    bed.restart(&members[2])?;
    bed.replicate("site_b", true)?;
    bed.nodes.stop_the_forgotten()?;
    site.told(&bed.nodes, WITHIN, &["LK5356", "site-b", "replication is on, not off"])?;
    let remedy = ["/opt/uwm/uwmctl", "replication", "site-b", "off"];
    site.told(&bed.nodes, WITHIN, &[&remedy.join(" ")])?;
    members[1].run(WITHIN, &remedy)?.ok()?;
    // Something else is being installed on the first member. It manages the lockouts, so it is not the migrating node, and its agent
    // may be restarted: that retries at once, and not after half a minute.
    site.told(&bed.nodes, WITHIN, &["LK5011", "1618"])?;
    site.kill_agent(0)?;
    site.start_agent(&bed.nodes, 0)?;
    site.ends(&bed.nodes, WITHIN, "completed")?;
    let status = site.operator(&bed.nodes, &["status", "--json"])?;
    ensure!(
        status.contains("exited with status 3010: it succeeded"),
        "nobody is told to restart a server: {status}"
    );
    good(bed.verify(since, NEW, 4))?;
    site.stop_agents()?;
    bed.nodes.passed();
    Ok(())
}

/// The control of a server that is let in again because its port answers, and of replication that begins with a new snapshot.
#[test]
fn a_server_that_merely_answers_is_noticed() -> Result<()> {
    let bed = Workspace::start()?;
    let since = Nodes::now()?;
    bed.let_in_whoever_answers()?;
    noticed(
        || bed.verify(since, BETWEEN, 4),
        &[
            "ok   no service ran while the database was upgraded",
            "ok   every database has that version",
            "NOT  every archive is as long as it was: site_b=86,on,0, site_c=86,on,0",
            "NOT  users met only servers whose tests had passed: n2: 8.4",
            "locked_out_write",
        ],
    )?;
    bed.nodes.passed();
    Ok(())
}

/// The control: without Lockkeeper the same stand-in is corrupted, and the checker says so.
#[test]
fn a_jump_beside_running_servers_is_noticed() -> Result<()> {
    let bed = Workspace::start()?;
    let since = Nodes::now()?;
    bed.upgrade_at_once()?;
    noticed(
        || bed.verify(since, NEW, 4),
        &["locked_out_write", "untested_hop", "replicated_between_schemas", "root_overwritten"],
    )?;
    bed.nodes.passed();
    Ok(())
}

/// The control of the samples' tests, which therefore show that nothing starts before replication is back.
#[test]
fn rows_written_while_replication_is_off_are_missed() -> Result<()> {
    let bed = Workspace::start()?;
    let since = Nodes::now()?;
    bed.write_while_replication_is_off()?;
    noticed(|| bed.verify(since, OLD, 0), &["ok   every database has that version", "at site_c too: "])?;
    bed.nodes.passed();
    Ok(())
}
