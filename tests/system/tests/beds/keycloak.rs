//! A real Keycloak cluster goes from one release to the next by the sample profile, with people at work: first on a disk that is
//! too small, and back, then on a larger one. Judged by logs that are not Lockkeeper's.

use anyhow::{Result, ensure};
use lockkeeper_tests::{
    bed::{
        nodes::noticed,
        process::{run, wait_for},
        site::{BEA, Ground as _, OLA, Site},
    },
    keycloak::Keycloak,
};
use std::time::Duration;

/// Five starts of a Java program one after another: two minutes, and many times that on a machine that others keep busy.
const WITHIN: Duration = Duration::from_secs(1800);
/// Change sets of the new release that are through when there is no room for the next.
const THROUGH: u32 = 10;
/// Accounts that people make before and after each rollout: some ten seconds of work.
const ACCOUNTS: usize = 20;

/// Nobody is advised to try again on a database that is migrated half-way, and nobody can.
fn only_the_way_back_is_offered(bed: &Keycloak, site: &Site) -> Result<()> {
    site.told(bed, WITHIN, &["may be partly migrated", "lockkeeper rollback"])?;
    let why = site.as_person(bed, 0, OLA, &["status", "--why"])?.stdout;
    ensure!(!why.contains("lockkeeper retry"), "{why}");
    let ran = site.as_person(bed, 0, OLA, &["retry"])?;
    ensure!(ran.code == 4, "retry ended with {}: {}{}", ran.code, ran.stdout, ran.stderr);
    Ok(())
}

/// A migration that breaks half-way, and the way back.
fn broken_and_restored(bed: &Keycloak, site: &Site) -> Result<()> {
    bed.fill_the_disk(THROUGH)?;
    let night = bed.night("broken", ACCOUNTS)?;
    site.begin(bed)?;
    only_the_way_back_is_offered(bed, site)?;
    site.operator(bed, &["restore", "--reason", "the disk is full"])?;
    site.ends(bed, WITHIN, "restored")?;
    let judged = bed.judge(night, ACCOUNTS, &["--restored"])?;
    let databases = bed.databases()?;
    ensure!(databases.len() == 2 && databases[1].starts_with("keycloak_failed_"), "{databases:?}");
    // The control: who calls that an upgrade is told otherwise.
    let wrongs = ["migration_clean", "version_after", "change_sets_after", "versions_served"];
    noticed(|| judged.by(&[]), &wrongs.map(|check| format!("FAIL  {check}")).each_ref().map(String::as_str))?;
    bed.make_room()
}

/// The new release on a copy, first with a mistake in its configuration: it finds no other node, and none of them finds it.
fn tried(bed: &Keycloak, site: &Site) -> Result<()> {
    let file = format!("/opt/keycloak/{}/conf/keycloak.conf", bed.target());
    let trial = |change: &str, code| {
        for member in &bed.members {
            member.run(WITHIN, &["sh", "-c", change, &file])?.ok()?;
        }
        let ran = site.as_person(bed, 0, OLA, &["trial", "--to", bed.target()])?;

        ensure!(ran.code == code, "{ran:?}");
        Ok(site.json(bed, 0, &["trial", "--json"])?["trials"]["main"]["report"].clone())
    };
    let broken = trial(
        "{ cat $0; echo proxy-headers=edge; } >/run/broken.conf && chmod 644 /run/broken.conf && mount --bind /run/broken.conf $0",
        3,
    )?;
    ensure!(broken["errors"].to_string().contains("proxy-headers"), "{broken:#}");
    let sound = trial("umount $0", 0)?;
    ensure!(sound["start"] == "healthy", "{sound:#}");
    Ok(())
}

fn upgraded(bed: &Keycloak, site: &Site) -> Result<()> {
    let night = bed.night("good", ACCOUNTS)?;
    site.begin(bed)?;
    site.ends(bed, WITHIN, "completed")?;
    bed.judge(night, ACCOUNTS, &[]).map(drop)
}

#[test]
fn keycloak_is_restored_after_a_broken_migration_and_then_upgraded() -> Result<()> {
    let bed = Keycloak::start()?;
    let mut site = Site::start(&bed, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    tried(&bed, &site)?;
    broken_and_restored(&bed, &site)?;
    rolled_back_after_completion(&bed, &mut site)?;
    upgraded(&bed, &site)?;
    site.stop_agents()?;
    bed.passed();
    Ok(())
}

fn rolled_back_after_completion(bed: &Keycloak, site: &mut Site) -> Result<()> {
    let before = bed.accounts_and_versions()?;
    site.begin(bed)?;
    site.ends(bed, WITHIN, "completed")?;
    bed.create_accounts("morning", ACCOUNTS)?;
    let (accounts, versions) = bed.accounts_and_versions()?;
    ensure!(accounts > before.0 && versions != before.1);
    let agents = site.json(bed, 0, &["status", "--json"])?["members"].as_array().map_or(0, Vec::len);
    (0..agents).try_for_each(|at| site.kill_agent(at))?;
    (0..agents).try_for_each(|at| site.start_agent(bed, at))?;
    // A session's counters reach the server within seconds.
    wait_for("the loss to be announced", Duration::from_secs(120), || {
        let told: serde_json::Value =
            serde_json::from_str(&site.operator(bed, &["rollback", "--dry-run", "--json"])?)?;
        let lost = told["backups"]["main"]["lost"]["tables"]["public.user_entity"].as_u64();
        ensure!(lost >= Some(accounts - before.0), "{told:#}");
        Ok(Some(()))
    })?;
    ensure!(site.as_person(bed, 0, OLA, &["rollback", "--yes"])?.code == 4, "nobody has approved");
    ensure!(site.as_person(bed, 0, BEA, &["rollback", "--approve"])?.code == 0);
    site.operator(bed, &["rollback", "--yes", "--reason", "logins fail"])?;
    site.ends(bed, WITHIN, "restored")?;
    ensure!(bed.accounts_and_versions()? == before);
    ensure!(bed.databases()?.len() == 3, "the newer database is kept: {:?}", bed.databases()?);
    Ok(())
}

/// A judge that never convicts proves nothing.
#[test]
fn the_judge_of_keycloak_catches_what_is_planted() -> Result<()> {
    let oracle = concat!(env!("CARGO_MANIFEST_DIR"), "/../oracle/keycloak.py");
    let table = run(Duration::from_secs(60), &["python3", oracle, "--self-test"])?.ok()?;
    println!("\n{table}");
    ensure!(table.contains("planted 13, caught 13; good night judged good"), "{table}");
    Ok(())
}
