//! What users notice of a trial: pgbench in the database that is tried, and in another one of the same server.

use super::{Figure, Samples};
use crate::bed::{
    Bed, Options,
    host::Daemon,
    postgres::{APP, DATABASE},
    site::{Ground as _, OLA, Site},
};
use anyhow::{Context as _, Result, ensure};
use std::{
    fs,
    ops::Range,
    time::{Duration, SystemTime},
};

const WITHIN: Duration = Duration::from_secs(3600);
/// Of pgbench: 150 MB.
const SCALE: &str = "10";
/// Transactions a second of each.
const RATE: &str = "100";
/// How long they are watched before the first trial and after the last.
const QUIET: Duration = Duration::from_secs(40);
/// The second application's database, and its login.
const OTHER: (&str, &str) = ("other", "other-of-the-bed");

/// For a trial at each rate, or at `full`: the 99th percentile of both beside that without a trial.
#[expect(clippy::disallowed_methods, reason = "the time without a trial is what is measured")]
pub fn figures(rates: &[String]) -> Result<Vec<Figure>> {
    let bed = Bed::start(Options::default())?;
    let mut site = Site::beside(&bed)?;
    bed.postgres.make(&[OTHER.0], OTHER)?;
    // The bed notes every statement for its oracles, and no site does.
    bed.postgres.ask("postgres", "alter system set log_statement = none")?;
    bed.postgres.ask("postgres", "select pg_reload_conf()")?;
    let loads = [load(&bed, DATABASE, APP)?, load(&bed, OTHER.0, OTHER)?];
    bed.postgres.ask("postgres", "checkpoint")?;
    let wait = || {
        std::thread::sleep(QUIET);
        Ok(())
    };
    let mut quiet = vec![during(wait)?];
    let mut trials = Vec::new();
    for rate in rates {
        let mut words = vec!["trial", "--to", bed.target(), "--on", "n2"];
        words.extend(["--rate", rate].into_iter().filter(|_| rate != "full"));
        let time = during(|| {
            let ran = bed.hosts()[0].run(WITHIN, &site.argv(OLA, &words))?;
            ensure!(ran.stdout.contains("succeeded"), "{}{}", ran.stdout, ran.stderr);
            Ok(())
        })?;
        trials.push((rate, time));
    }
    quiet.push(during(wait)?);
    for mut load in loads {
        ensure!(load.alive()?, "a transaction of pgbench failed");
        // It has no other end than by the signal.
        load.signal("TERM")?;
        load.wait(WITHIN)?;
    }
    site.stop_agents()?;
    let mut figures = Vec::new();
    for database in [DATABASE, OTHER.0] {
        let log = transactions(&bed, database)?;
        let p99 = |times: &[Range<Duration>]| {
            let mut samples = Samples::default();
            let within = log.iter().filter(|(at, _)| times.iter().any(|time| time.contains(at)));
            within.for_each(|(_, took)| samples.push(*took));
            samples.quantile(0.99)
        };
        let usual = p99(&quiet);
        let note = format!("before {:.1?}, after {:.1?}", p99(&quiet[..1]), p99(&quiet[1..]));
        figures.push(Figure::ms(format!("{database}: p99 without a trial"), usual).note(note));
        for (rate, time) in &trials {
            let ratio = p99(std::slice::from_ref(time)).as_secs_f64() / usual.as_secs_f64();
            let note = format!("it took {} s", (time.end - time.start).as_secs());
            figures.push(
                Figure::of(format!("{database}: p99 at rate {rate}, over that"), ratio, "x")
                    .within(1.1)
                    .note(note),
            );
        }
    }
    bed.passed();
    Ok(figures)
}

/// Fills a database and works in it, from the first member's host as an application would.
fn load(bed: &Bed, database: &str, (user, password): (&str, &str)) -> Result<Daemon> {
    let (host, server) = (bed.hosts()[0], bed.postgres.address()?.to_string());
    let (password, log) =
        (format!("PGPASSWORD={password}"), format!("--log-prefix=/var/log/pgbench-{database}"));
    let pgbench = ["env", &password, "pgbench", "-h", &server, "-U", user];
    host.run(WITHIN, &[&pgbench[..], &["-i", "-q", "-s", SCALE, database]].concat())?.ok()?;
    host.daemon(
        database,
        &[&pgbench[..], &["-n", "-c", "4", "-R", RATE, "-T", "86400", "-l", &log, database]].concat(),
    )
}

/// When each transaction ended, and what it took from when it was due.
fn transactions(bed: &Bed, database: &str) -> Result<Vec<(Duration, Duration)>> {
    let mut logs = fs::read_dir(bed.hosts()[0].directory().join("log"))?.flatten();
    let is_its = |entry: &fs::DirEntry| {
        entry.file_name().to_string_lossy().starts_with(&format!("pgbench-{database}."))
    };
    let text = fs::read_to_string(logs.find(is_its).context("pgbench's log")?.path())?;
    let read = |line: &str| match line.split(' ').flat_map(str::parse).collect::<Vec<u64>>()[..] {
        [_client, _number, took, _script, seconds, micros, _lag] => {
            Some((Duration::from_secs(seconds) + Duration::from_micros(micros), Duration::from_micros(took)))
        }
        // The last line, cut by its end.
        _ => None,
    };
    Ok(text.lines().filter_map(read).collect())
}

/// From when to when it worked, since 1970.
fn during(work: impl FnOnce() -> Result<()>) -> Result<Range<Duration>> {
    let begun = SystemTime::UNIX_EPOCH.elapsed()?;
    work()?;
    Ok(begun..SystemTime::UNIX_EPOCH.elapsed()?)
}
