//! A product whose first started node upgrades the database, through three rollouts: one that is aborted in time, one whose
//! upgrade fails half-way, and one that goes well. In each, people make the mistakes of
//! `coordinator/core/tests/all/facts.md`. Verified by what the nodes themselves did.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::{
        nodes::{Nodes, good, noticed},
        process::wait_for,
        site::{BEA, OLA, Site, behind_the_guard},
    },
    repository::{BySample, NEW, OLD, Repository},
};
use std::{fs, time::Duration};

/// How `show servers state` says that a server is in maintenance.
const MAINTENANCE: u32 = 1;
const WITHIN: Duration = Duration::from_secs(300);

/// Plans and starts. Users are served until the new release was tried and somebody has signed that it is in order.
fn begin(bed: &Repository, site: &Site) -> Result<()> {
    bed.unsign()?;
    let tries = bed.tries()?;
    site.begin(&bed.nodes)?;
    site.told(&bed.nodes, WITHIN, &["by-hand", "test the customisations", "touch"])?;
    ensure!(bed.tries()? == tries + 1, "the new release was not tried before somebody had to test it");
    ensure!(!bed.nodes.somebody_is_out()?, "users are out although nobody has signed yet");
    bed.sign()
}

/// M-13: a member whose new release is mixed with the old one is found before there is a plan.
fn no_plan_with_mixed_releases(bed: &Repository, site: &Site) -> Result<()> {
    bed.mix_the_releases()?;
    let ran = site.as_person(&bed.nodes, 0, OLA, &["plan", "--to", NEW])?;
    ensure!(ran.code == 1 && ran.stderr.contains("LK2009"), "{}{}", ran.stdout, ran.stderr);
    println!("{}", ran.stderr);
    bed.part_the_releases()
}

/// The rollback past the point of no return. People obstruct it twice; each time it waits until that is fixed.
fn restored_in_spite_of_people(bed: &Repository, site: &Site) -> Result<()> {
    let restore = || site.operator(&bed.nodes, &["restore", "--reason", "a script failed"]);
    // M-02: with the product's own login, on a member.
    let ran = bed.delete_the_data_again()?;
    ensure!(
        ran.code != 0 && ran.stderr.contains("cannot drop a template database"),
        "the database was deleted: {}{}",
        ran.stdout,
        ran.stderr
    );
    // M-08.
    bed.mix_two_backups()?;
    // M-14.
    bed.delete_the_old_release()?;
    let refused = restore().err().context("it began although the backup is mixed")?.to_string();
    ensure!(refused.contains("LK3045"), "{refused}");
    site.operator(&bed.nodes, &["restore", "--reason", "a script failed", "--anyway"])?;
    site.told(&bed.nodes, WITHIN, &["LK5237", "belongs to backup"])?;
    bed.part_the_backups()?;
    restore()?;
    site.told(&bed.nodes, WITHIN, &["LK6104", "release directory /opt/alfresco/7.3.1"])?;
    bed.install_the_old_release()?;
    restore()?;
    site.ends(&bed.nodes, WITHIN, "restored")
}

/// M-06: somebody starts the last server as its unit does, while the first one comes up. Answers which one it is; from here on it
/// is cut off from the others.
fn the_last_is_started_too_early(bed: &Repository, site: &Site) -> Result<String> {
    let last = wait_for("the first server to be started", WITHIN, || {
        let status = site.json(&bed.nodes, 0, &["status", "--json"])?;
        let steps = status["rollout"]["steps"].as_array().context("steps")?;
        let starts = steps.iter().filter(|step| step["action"] == "start-service" && step["undo"] == false);
        let (waiting, begun): (Vec<_>, Vec<_>) = starts.partition(|step| step["state"] == "pending");
        let last = waiting.last().filter(|_| !begun.is_empty());
        Ok(last.and_then(|step| step["target"].as_str()).map(str::to_owned))
    })?;
    let host = bed.nodes.members.iter().find(|host| host.name() == last).context("a member")?;
    let ran = behind_the_guard(host, &["/opt/alfresco/alfrescoctl", "start"])?;
    ensure!(
        ran.code == 3 && ran.stderr.contains("refused[LK7415]"),
        "{last} was started: {}{}",
        ran.stdout,
        ran.stderr
    );
    println!("{last}: {}", ran.stderr);
    bed.keep_apart(&last)?;
    bed.let_starts_end()?;
    Ok(last)
}

/// It comes up and answers, but neither it nor the others have found each other: no users come to it until they have.
fn the_last_is_kept_apart(bed: &Repository, site: &Site, last: &str) -> Result<()> {
    site.told(&bed.nodes, WITHIN, &["in another cluster"])?;
    let servers = bed.nodes.haproxy.servers()?;
    let out = servers.iter().any(|(name, server)| name == last && server.admin == MAINTENANCE);
    ensure!(out, "{last} was let in: {servers:?}");
    bed.let_together(last)
}

#[test]
fn alfresco_is_aborted_broken_restored_and_upgraded() -> Result<()> {
    let bed = Repository::start()?;
    let mut site = Site::start(&bed.nodes, env!("CARGO_BIN_EXE_otlp-receiver"))?;

    // M-03: somebody writes when the backup is taken already. It is no full one any more, so nothing is upgraded.
    bed.let_solr_be_early()?;
    bed.tell_first_start("")?;
    no_plan_with_mixed_releases(&bed, &site)?;
    let since = Nodes::now()?;
    begin(&bed, &site)?;
    bed.write_after_the_backup()?;
    site.told(&bed.nodes, WITHIN, &["LK5223"])?;
    // The database is not locked out yet.
    let back = bed.restart_the_servers()?;
    ensure!(back.is_empty(), "{back:?} came back by themselves in the middle of the outage");
    // A member that works alone is as wrong in the rollback as in the upgrade.
    bed.keep_apart("n3")?;
    site.operator(&bed.nodes, &["abort", "--reason", "nobody knows who wrote"])?;
    the_last_is_kept_apart(&bed, &site, "n3")?;
    site.ends(&bed.nodes, WITHIN, "aborted")?;
    good(bed.verify(since, OLD, 0, &[]))?;

    // A script of the upgrade fails: the node goes, its marker stays, and the product itself says to go back.
    bed.tell_first_start("standin.fail_at=fill-content-size\n")?;
    let since = Nodes::now()?;
    begin(&bed, &site)?;
    site.told_of_failed_migration(&bed.nodes, WITHIN, "fill-content-size")?;
    restored_in_spite_of_people(&bed, &site)?;
    good(bed.verify(since, OLD, 0, &[OLD]))?;

    // Mended, and once more from the beginning. Somebody starts another server too early, as by an old runbook.
    bed.tell_first_start("standin.script_seconds=4\n")?;
    let since = Nodes::now()?;
    begin(&bed, &site)?;
    let early = bed.nodes.start_beside_the_upgrade(since)?;
    println!("{early} was started by hand while the database was upgraded, and could not log in");
    // The lockout cannot keep a superuser out, so a person must be told that one connected.
    bed.nodes.visit_beside_the_upgrade("alfresco")?;
    site.told(
        &bed.nodes,
        WITHIN,
        &["LK5211", "visitor", "has the new schema version", "lockkeeper takeover main"],
    )?;
    bed.hold_starts()?;
    site.operator(&bed.nodes, &["takeover", "main", "--reason", "it was Uwe, who only read"])?;
    let last = the_last_is_started_too_early(&bed, &site)?;
    the_last_is_kept_apart(&bed, &site, &last)?;
    site.ends(&bed.nodes, WITHIN, "completed")?;
    good(bed.verify(since, NEW, 1, &[]))?;

    // That is accepted: what the second rollout copied goes, and what serves stays.
    ensure!(copies(&bed)? > 1, "the copy of the second night is not set aside");
    let plan = "/etc/lockkeeper/clean.plan";
    let ran = site.as_person(&bed.nodes, 0, OLA, &["plan", "--clean-up", "-o", plan])?;
    ensure!(ran.code == 2, "plan ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
    println!("{}", ran.stdout);
    site.approve(&bed.nodes, plan)?;
    site.operator(&bed.nodes, &["apply", plan, "--yes", "--follow"])?;
    ensure!(copies(&bed)? == 1, "one copy, the one that serves");
    good(bed.verify(since, NEW, 1, &[]))?;
    site.stop_agents()?;
    bed.nodes.passed();
    Ok(())
}

/// The cluster file that operators get to start from, with their paths in it and nothing else: nobody has to help.
/// Afterwards the upgrade is rolled back.
#[test]
fn alfresco_is_upgraded_by_the_sample_without_a_person() -> Result<()> {
    let bed = Repository::start()?;
    bed.tell_first_start("")?;
    // Tested on another day.
    bed.sign()?;
    let (ground, since) = (BySample(&bed), Nodes::now()?);
    let mut site = Site::start(&ground, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    site.begin(&ground)?;
    site.ends(&ground, WITHIN, "completed")?;
    ensure!(bed.tries()? == 1, "the new release was not tried");
    good(bed.verify(since, NEW, 1, &[]))?;

    let since = Nodes::now()?;
    site.as_person(&ground, 0, BEA, &["rollback", "--approve"])?.ok()?;
    site.operator(&ground, &["rollback", "--yes", "--reason", "users report errors"])?;
    site.ends(&ground, WITHIN, "restored")?;
    good(bed.verify(since, OLD, 0, &[OLD]))?;
    site.stop_agents()?;
    bed.nodes.passed();
    Ok(())
}

/// The first start needs the content at `content.new`, where only the rollout copies it. FUSE stands for NFS.
#[test]
fn alfresco_is_tried_with_its_content_on_a_shared_mount() -> Result<()> {
    let bed = Repository::start()?;
    let (host, store) = (&bed.nodes.members[1], bed.nodes.store());
    let mount = r#"mkdir /run/fs && mount --bind "$0" /run/fs && exec bindfs -f -o nonempty /run/fs "$0""#;
    let share = store.display().to_string();
    let _server = host.daemon("bindfs", &["sh", "-c", mount, &share])?;
    wait_for("the mount", WITHIN, || host.run(WITHIN, &["mountpoint", &share])?.ok().map(Some))?;
    let mut site = Site::start(&bed.nodes, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    bed.tell_first_start("")?;
    let since = Nodes::now()?;

    let ran = site.as_person(&bed.nodes, 0, OLA, &["trial", "--to", NEW, "--on", host.name()])?;
    println!("{}{}", ran.stderr, ran.stdout);
    let trial = &site.json(&bed.nodes, 0, &["trial", "--json"])?["trials"]["main"];
    ensure!(ran.code == 0 && trial["end"]["verdict"] == "succeeded", "{trial:#}");

    ensure!(!store.join(NEW).exists(), "the trial wrote to the share");
    let files =
        fs::read_dir(store.join(OLD).join("alf_data/contentstore"))?.collect::<Result<Vec<_>, _>>()?;
    wait_for("every file of the live store to belong to the live database", WITHIN, || {
        let rows = bed.nodes.postgres.ask("alfresco", "select url || '.bin' from alf_content")?;
        Ok(files.iter().all(|file| rows.contains(&*file.file_name().to_string_lossy())).then_some(()))
    })?;
    good(bed.verify(since, OLD, 0, &[]))?;
    site.stop_agents()?;
    bed.nodes.passed();
    Ok(())
}

#[test]
fn alfresco_without_its_database_or_licence_is_not_healthy() -> Result<()> {
    let bed = Repository::start()?;
    bed.tell_first_start("")?;
    bed.sign()?;
    let mut site = Site::start(&bed.nodes, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    let password =
        |word| bed.nodes.postgres.ask("postgres", &format!("alter role alfresco password '{word}'"));
    password("changed")?;
    let ran = site.as_person(&bed.nodes, 0, OLA, &["check", "--to", NEW])?;
    let said = ran.stdout + &ran.stderr;
    ensure!(ran.code != 0 && said.contains("-ready-") && said.contains("503"), "{said}");
    password("repository-of-the-bed")?;

    for host in &bed.nodes.members {
        fs::write(host.directory().join("etc/alfresco/unlicensed"), "")?;
    }
    wait_for("the members to be healthy again", WITHIN, || site.begin(&bed.nodes).map(Some))?;
    site.told(&bed.nodes, WITHIN, &["LK5354", "read-only mode"])?;
    let servers = bed.nodes.haproxy.servers()?;
    ensure!(servers.iter().all(|(_, server)| server.admin != 0), "one was admitted: {servers:?}");
    site.stop_agents()?;
    bed.nodes.passed();
    Ok(())
}

/// How many copies of the indexes lie where the new release has its own; of the content somebody deleted one. What the tries left
/// there is none.
fn copies(bed: &Repository) -> Result<usize> {
    let entries = fs::read_dir(bed.nodes.store().join(NEW))?.collect::<Result<Vec<_>, _>>()?;
    let names = entries.iter().map(|entry| entry.file_name().to_string_lossy().into_owned());
    Ok(names.filter(|name| name.starts_with("solr") && !name.contains(".tried-")).count())
}

/// The control: a checker that never finds anything would let everything pass.
#[test]
fn the_same_mistakes_by_hand_are_noticed() -> Result<()> {
    let bed = Repository::start()?;
    let since = Nodes::now()?;
    bed.upgrade_one_beside_the_others()?;
    noticed(|| bed.verify(since, NEW, 1, &[]), &["old_code_write", "n2 beside n1"])?;
    bed.nodes.passed();
    Ok(())
}

/// More controls, one mistake after another on one bed: each is noticed by a line that held until then.
#[test]
fn a_careless_runbook_is_noticed() -> Result<()> {
    let bed = Repository::start()?;
    let since = Nodes::now()?;
    let whole = "ok   the content of all";
    // With a colon the lost ones follow.
    let [kept, lost] = ["\n", ": "].map(|end| format!("acknowledged documents are in the database{end}"));
    bed.restart_one_apart("n3")?;
    noticed(
        || bed.verify(since, OLD, 0, &[]),
        &[whole, "NOT  all who run are one cluster", "n3 is with n3"],
    )?;
    bed.let_together("n3")?;
    bed.restore_content_of_another_moment()?;
    noticed(
        || bed.verify(since, OLD, 0, &[]),
        &["NOT  the content of all", "ok   one cluster had one database", &kept],
    )?;
    bed.restore_the_right_content()?;
    bed.restore_a_backup_before_the_last_write()?;
    noticed(|| bed.verify(since, OLD, 0, &[]), &[whole, &lost])?;
    bed.restore_the_right_database()?;
    bed.start_a_copy_beside_the_others()?;
    noticed(|| bed.verify(since, OLD, 0, &[]), &[whole, "split_brain", "NOT  one cluster had one database"])?;

    let since = Nodes::now()?;
    bed.start_all_at_once()?;
    let at_once = [whole, "double_patch", "NOT  members started one after another"];
    noticed(|| bed.verify(since, NEW, 1, &[]), &at_once)?;
    bed.copy_the_old_release_over_the_new()?;
    // The copy had a database of its own, so only the new release's documents can tell from here on.
    noticed(|| bed.verify(since, NEW, 1, &[NEW]), &[whole, "old_code_write", "n2: 7.3.1", &kept])?;
    bed.repeat_the_steps_with_data()?;
    noticed(|| bed.verify(since, NEW, 1, &[NEW]), &[whole, &lost])?;
    bed.nodes.passed();
    Ok(())
}

#[test]
fn an_old_installation_deleted_too_early_is_noticed() -> Result<()> {
    let bed = Repository::start()?;
    let since = Nodes::now()?;
    bed.delete_the_old_installation_first()?;
    noticed(
        || bed.verify(since, OLD, 0, &[]),
        &["NOT  the content of all", "NOT  all 3 members serve 7.3.1"],
    )?;
    bed.nodes.passed();
    Ok(())
}
