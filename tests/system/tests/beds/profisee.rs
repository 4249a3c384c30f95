//! A product whose instances are all removed and recreated around one upgrade on the primary, through four rollouts: one that waits
//! for people and is aborted, one whose upgrade fails half-way, one that is rolled back when everything is configured, and one that
//! goes well with people at the vendor's dialog. Verified by what the nodes themselves did.

use anyhow::{Result, ensure};
use lockkeeper_tests::{
    bed::{
        nodes::{Nodes, good, noticed},
        process::wait_for,
        site::Site,
    },
    master_data::{MasterData, NEW, OLD},
};
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(300);

/// From here on people work Configuration Manager.
fn by_hand_from_now_on(bed: &MasterData, site: &Site) -> Result<()> {
    site.put_cluster(&bed.nodes, &bed.file_by_hand()?)
}

/// They do what they are told, where they are told.
fn people_work_the_dialog(bed: &MasterData, site: &Site) -> Result<()> {
    let members = &bed.nodes.members;
    for host in &members[1..] {
        let place = format!("on {}: ", host.name());
        site.told(&bed.nodes, WITHIN, &["by-hand", &place, "Remove this Instance"])?;
        bed.remove_by_hand(host)?;
    }
    site.told(&bed.nodes, WITHIN, &["by-hand", "on n1: log in", "/run/profisee-by-hand", "must be ticked"])?;
    bed.upgrade_by_hand()?;
    for host in &members[1..] {
        let place = format!("on {}: ", host.name());
        site.told(&bed.nodes, WITHIN, &["by-hand", &place, "Add to a cluster"])?;
        bed.configure_by_hand(host)?;
    }
    Ok(())
}

#[test]
fn profisee_is_aborted_broken_restored_and_upgraded() -> Result<()> {
    let bed = MasterData::start()?;
    let mut site = Site::start(&bed.nodes, env!("CARGO_BIN_EXE_otlp-receiver"))?;

    // An invalid strategy holds the rollout while users are served, and once more when instances are gone.
    let since = Nodes::now()?;
    bed.save_strategy(false)?;
    site.begin(&bed.nodes)?;
    site.told(&bed.nodes, WITHIN, &["by-hand", "found \"Addresses\"", "correct or delete"])?;
    ensure!(!bed.nodes.somebody_is_out()?, "users are out although nothing can be done yet");
    bed.save_strategy(true)?;
    wait_for("somebody to be out", WITHIN, || Ok(bed.nodes.somebody_is_out()?.then_some(())))?;
    bed.save_strategy(false)?;
    site.told(&bed.nodes, WITHIN, &["by-hand", "found \"Addresses\"", "or roll back"])?;
    ensure!(bed.instances() == ["n1"], "instances are left on {:?}", bed.instances());
    site.operator(&bed.nodes, &["abort", "--reason", "nobody knows how to correct it"])?;
    site.ends(&bed.nodes, WITHIN, "aborted")?;
    good(bed.verify(since, OLD, 0))?;

    // A record that the new release cannot convert, which nobody could see before: the upgrade fails half-way, and only the set leads
    // back.
    let since = Nodes::now()?;
    bed.save_strategy(true)?;
    bed.damage(true)?;
    site.begin(&bed.nodes)?;
    site.told(&bed.nodes, WITHIN, &["Convert records: Failed", "lockkeeper rollback"])?;
    site.operator(&bed.nodes, &["restore", "--reason", "it cannot be converted"])?;
    site.ends(&bed.nodes, WITHIN, "restored")?;
    good(bed.verify(since, OLD, 0))?;
    bed.damage(false)?;

    // There is a secondary that nobody wrote down: the primary's instance stays while it is registered. A server that is restarted
    // meanwhile brings nothing back.
    let since = Nodes::now()?;
    let last = &bed.nodes.members[2];
    bed.undeclared_secondary(true)?;
    site.begin(&bed.nodes)?;
    site.told(&bed.nodes, WITHIN, &["by-hand", "found \"CLIENT\""])?;
    bed.restart(last)?;
    ensure!(bed.instances() == ["n1"], "instances are left on {:?}", bed.instances());
    // Then the last one is made on another database. It is healthy, and users do not come. Everything is configured by now, so the
    // rollback removes it in the vendor's order.
    bed.choose_another_database(last)?;
    bed.undeclared_secondary(false)?;
    site.told(&bed.nodes, WITHIN, &["by-hand", "5432/elsewhere"])?;
    ensure!(bed.instances() == ["n1", "n2", "n3"], "instances are made on {:?}", bed.instances());
    bed.choose_the_existing_database(last)?;
    site.operator(&bed.nodes, &["pause", "--reason", "who knows what else was chosen"])?;
    site.operator(&bed.nodes, &["restore", "--reason", "not tonight"])?;
    // Its service started by itself again. In a restore it does not: a server that is restarted now would make an instance.
    let gone = || !bed.instances().contains(&last.name());
    wait_for("the last instance to be removed", WITHIN, || Ok(gone().then_some(())))?;
    bed.restart(last)?;
    ensure!(gone(), "{} made an instance in the middle of a restore", last.name());
    site.ends(&bed.nodes, WITHIN, "restored")?;
    good(bed.verify(since, OLD, 1))?;

    // Once more from the beginning, by hand. The new folder has the old one's subscribers: users are served until it has not.
    let since = Nodes::now()?;
    by_hand_from_now_on(&bed, &site)?;
    bed.new_subscribers(OLD)?;
    site.begin(&bed.nodes)?;
    site.told(&bed.nodes, WITHIN, &["by-hand", "it was built for 23.2.0"])?;
    ensure!(!bed.nodes.somebody_is_out()?, "users are out although a subscriber would crash");
    bed.new_subscribers(NEW)?;
    people_work_the_dialog(&bed, &site)?;
    site.ends(&bed.nodes, WITHIN, "completed")?;
    good(bed.verify(since, NEW, 1))?;
    let attachment = bed.nodes.store().join(NEW).join("Attachments/contract.pdf");
    ensure!(attachment.exists(), "{} is missing", attachment.display());
    site.stop_agents()?;
    bed.nodes.passed();
    Ok(())
}

#[test]
fn an_error_in_any_profisee_service_log_fails_the_start() -> Result<()> {
    let bed = MasterData::start()?;
    let mut site = Site::start(&bed.nodes, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    std::fs::write(bed.nodes.members[1].directory().join("etc/profisee/auth-fault"), "")?;
    site.begin(&bed.nodes)?;
    site.told(&bed.nodes, WITHIN, &["LK5354", "Services/Auth/LogFiles/SystemLog.log"])?;
    site.stop_agents()?;
    bed.nodes.passed();
    Ok(())
}

/// The control: a checker that never finds anything would let everything pass.
#[test]
fn a_hasty_upgrade_by_hand_is_noticed() -> Result<()> {
    let bed = MasterData::start()?;
    let since = Nodes::now()?;
    bed.upgrade_the_primary_alone()?;
    noticed(|| bed.verify(since, NEW, 1), &["NOT  no service crashed: n1", "n2, n3 left when n1 went"])?;
    bed.nodes.passed();
    Ok(())
}

/// One more control: an invalid strategy that nobody looked for breaks the upgrade, and there is no backup to go back to.
#[test]
fn an_invalid_strategy_without_a_backup_is_noticed() -> Result<()> {
    let bed = MasterData::start()?;
    let since = Nodes::now()?;
    bed.save_strategy(false)?;
    bed.upgrade_without_a_backup()?;
    noticed(|| bed.verify(since, OLD, 0), &["NOT  all 3 members serve 23.2.0"])?;
    bed.nodes.passed();
    Ok(())
}
