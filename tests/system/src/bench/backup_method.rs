//! What a backup method costs: a rollout whose migration fails, and its restore, on a database of some gigabytes.

use super::{Figure, pgbackrest};
use crate::bed::{
    Bed, Options,
    kinto::cluster_file,
    postgres::DATABASE,
    site::{Ground, OLA, Site},
};
use anyhow::{Context as _, Result, ensure};
use std::time::{Duration, Instant};

/// Far more than a dump of 10 GB takes.
const WITHIN: Duration = Duration::from_secs(3 * 3600);

/// A quarter of a gigabyte of rows that do not compress, by a program on the server's host: a third more characters than bytes.
const FILL: &str = "from program 'head -c 187500000 /dev/urandom | base64 -w 1000'";

/// So many times that, each in a table of its own, so that several jobs have something to share.
const TABLES: usize = 4;

/// For each backup method, where `jobs=N` is a dump with N jobs: the part of the outage that grows with the database, and the restore.
pub fn figures(gigabytes: u64, kinds: &[String]) -> Result<Vec<Figure>> {
    let bed = Bed::start(Options::default())?;
    let mut site = Site::beside(&bed)?;
    for table in (0..TABLES).map(|number| format!("filler_{number}")) {
        let make = format!("create table {table} (text text); alter table {table} owner to {DATABASE}");
        bed.postgres.ask(DATABASE, &make)?;
        for _ in 0..gigabytes {
            bed.postgres.ask(DATABASE, &format!("copy {table} {FILL}"))?;
            // Rows at rest, as most of a site's are. The first look at new ones may write their pages to the log once more.
            bed.postgres.ask(DATABASE, &format!("vacuum (freeze) {table}"))?;
        }
    }
    bed.postgres.break_migration(25)?;
    let mut figures = vec![copied_by_cp(&bed)?];
    for kind in kinds {
        let mut chosen = "backups   = \"/var/lib/lockkeeper/backups\"\n".to_owned();
        chosen += &if kind.starts_with("jobs=") { kind.clone() } else { format!("way_back = \"{kind}\"") };
        let _tool = (kind == "program").then(|| pgbackrest::install(&bed)).transpose()?;
        if kind == "program" {
            chosen += &format!("\nbackup_command = [\"{}\"]", pgbackrest::COMMAND);
        }
        site.put_cluster(
            &bed,
            &cluster_file().replace("backups   = \"/var/lib/lockkeeper/backups\"", &chosen),
        )?;
        let begun = Instant::now();
        let free = ["df", "--output=avail", "--block-size=1", "/var/lib/postgresql"];
        let free = bed.postgres.host.run(WITHIN, &free)?.ok()?;
        let room = free.split_whitespace().last().context("the server's free room")?;
        let trial = site.argv(OLA, &["trial", "--to", bed.target(), "--room", room, "--json"]);
        let ran = bed.hosts()[0].run(WITHIN, &trial)?;
        ensure!(ran.code == 3, "the trial ended with {}: {}{}", ran.code, ran.stdout, ran.stderr);
        ensure!(ran.stdout.contains("\"upgrade-database\""), "it made no copy: {}", ran.stdout);
        figures.push(Figure::of(format!("{kind}: a trial"), begun.elapsed().as_secs_f64(), "s"));
        if kind == "program" {
            pgbackrest::back_up(&bed)?;
        }
        // What the trial found is there on purpose.
        let plan = site.planned(&bed)?;
        site.operator(&bed, &["apply", &plan, "--yes", "--anyway"])?;
        site.told(&bed, Duration::from_secs(1200), &["lockkeeper rollback"])?;
        site.operator(&bed, &["restore", "--reason", "a measurement"])?;
        site.ends(&bed, WITHIN, "restored")?;
        let history = site.json(&bed, 0, &["history", "--json"])?;
        let rollouts = history["rollouts"].as_array().context("rollouts")?;
        let last = rollouts.iter().max_by_key(|rollout| rollout["id"].as_u64()).context("a rollout")?;
        for action in ["backup", "prove-backup", "restore-database"] {
            let steps = last["steps"].as_array().context("steps")?;
            let step = steps.iter().find(|step| step["action"] == action && step["ended"].is_u64());
            let step = step.with_context(|| format!("{action} in {last:#}"))?;
            let at = |key: &str| step[key].as_u64().unwrap_or_default() as f64;
            figures.push(Figure::of(format!("{kind}: {action}"), (at("ended") - at("began")) / 1000.0, "s"));
        }
        for failed in bed.postgres.databases()?.iter().filter(|name| name.contains("_failed_")) {
            bed.postgres.ask("postgres", &format!("drop database \"{failed}\""))?;
        }
    }
    site.stop_agents()?;
    bed.passed();
    Ok(figures)
}

/// The same files by `cp`, beside them.
fn copied_by_cp(bed: &Bed) -> Result<Figure> {
    let oid =
        bed.postgres.ask("postgres", &format!("select oid from pg_database where datname = '{DATABASE}'"))?;
    let base = "/var/lib/postgresql/data/base";
    let copy = format!(
        "cp -r {base}/{0} /var/lib/postgresql/beside && sync && rm -r /var/lib/postgresql/beside",
        oid.trim()
    );
    let begun = Instant::now();
    bed.postgres.host.run(WITHIN, &["sh", "-c", &copy])?.ok()?;
    let took = begun.elapsed().as_secs_f64();
    let size = bed.postgres.ask(DATABASE, "select pg_size_pretty(pg_database_size(current_database()))")?;
    Ok(Figure::of("the same files by cp and sync", took, "s").note(size.trim()))
}
