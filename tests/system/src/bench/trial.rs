//! What users notice of a trial: pgbench in the database that is tried, and in another one of the same server.

use super::{Figure, Samples};
use crate::bed::{
    Bed, Options,
    host::{Daemon, Host},
    postgres::{APP, DATABASE},
    process,
    site::{Ground as _, OLA, Site},
    tools,
};
use anyhow::{Context as _, Result, ensure};
use std::{
    collections::BTreeMap,
    fs,
    ops::Range,
    time::{Duration, SystemTime},
};

const WITHIN: Duration = Duration::from_secs(3600);
/// Of pgbench: 150 MB.
const SCALE: &str = "10";
/// As a load or a rate: no limit.
const FULL: &str = "full";
/// How long they are watched before the first trial and after each: a machine's speed drifts from minute to minute.
const QUIET: Duration = Duration::from_secs(100);
/// About as long as every member tries its logins on the live server, whatever the rate is. A long trial's percentile hides that.
const BEGIN: Duration = Duration::from_secs(3);
/// What the 99th percentile may grow to.
const GROWTH: f64 = 1.1;
/// The second application's database, and its login.
const OTHER: (&str, &str) = ("other", "other-of-the-bed");

/// What a site has for its trials. Further servers share the members' processors, and have their files in memory: a site's do not
/// share the live server's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Servers {
    /// The live server alone.
    Live,
    /// A trial server too.
    Trial,
    /// And a standby to read from.
    TrialAndStandby,
}

impl Servers {
    /// By the option that asks for its figures.
    pub fn of(option: &str) -> Option<Self> {
        match option {
            "--trial" => Some(Self::Live),
            "--trial-server" => Some(Self::Trial),
            "--trial-standby" => Some(Self::TrialAndStandby),
            _ => None,
        }
    }
}

/// For the trials at each rate, which may be named several times: the 99th percentile of both beside that without a trial. `tps`: transactions a second of each.
#[expect(clippy::disallowed_methods, reason = "the time without a trial is what is measured")]
pub fn figures(tps: &str, rates: &[String], servers: Servers) -> Result<Vec<Figure>> {
    ensure!(tps == FULL || tps.parse::<u32>().is_ok(), "the load is transactions a second, or {FULL}");
    ensure!(!rates.is_empty(), "name a rate for each trial: megabytes a second, or {FULL}");
    let cores = Cores::halved()?;
    process::run(WITHIN, &["taskset", "-acp", &cores.members, &std::process::id().to_string()])?.ok()?;
    let bed = Bed::start(Options::default())?;
    cores.give_to(&bed.postgres.host)?;
    let mut site = Site::beside(&bed)?;
    bed.postgres.make(&[OTHER.0], OTHER)?;
    // The bed notes every statement for its oracles, and no site does.
    bed.postgres.ask("postgres", "alter system set log_statement = none")?;
    bed.postgres.ask("postgres", "select pg_reload_conf()")?;
    let memory = tempfile::tempdir_in("/dev/shm")?;
    tools::let_all_pass(memory.path())?;
    let standby =
        (servers == Servers::TrialAndStandby).then(|| bed.start_standby(memory.path())).transpose()?;
    let trial_server =
        (servers != Servers::Live).then(|| bed.start_trial_server(memory.path(), standby.as_ref()));
    let trial_server = trial_server.transpose()?;
    if let Some((_, file)) = &trial_server {
        site.put_cluster(&bed, file)?;
    }
    let loads = [load(&bed, &cores, tps, DATABASE, APP)?, load(&bed, &cores, tps, OTHER.0, OTHER)?];
    bed.postgres.ask("postgres", "checkpoint")?;
    let wait = || {
        std::thread::sleep(QUIET);
        Ok(())
    };
    // After a checkpoint every page goes to the log whole, so the first seconds are slower than any later.
    std::thread::sleep(QUIET / 5);
    let mut quiet = vec![during(wait)?];
    let mut trials: BTreeMap<&String, Vec<Range<Duration>>> = BTreeMap::new();
    for rate in rates {
        let mut words = vec!["trial", "--to", bed.target(), "--on", "n2"];
        words.extend(["--rate", rate].into_iter().filter(|_| rate != FULL));
        let time = during(|| {
            let ran = bed.hosts()[0].run(WITHIN, &site.argv(OLA, &words))?;
            ensure!(ran.stdout.contains(": passed"), "{}{}", ran.stdout, ran.stderr);
            Ok(())
        })?;
        trials.entry(rate).or_default().push(time);
        quiet.push(during(wait)?);
    }
    for mut load in loads {
        ensure!(load.alive()?, "a transaction of pgbench failed");
        // It has no other end than by the signal.
        load.signal("TERM")?;
        load.wait(WITHIN)?;
    }
    site.stop_agents()?;
    drop((trial_server, standby));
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
        let each = |times: &[Range<Duration>]| {
            let each = times.iter().map(|time| format!("{:.1?}", p99(std::slice::from_ref(time))));
            each.collect::<Vec<_>>().join(", ")
        };
        let over_usual = |times: &[Range<Duration>]| p99(times).as_secs_f64() / usual.as_secs_f64();
        figures.push(Figure::ms(format!("{database}: p99 without a trial"), usual).note(each(&quiet)));
        // The machine's own delays would hide those of a trial.
        let [one, other] =
            [0, 1].map(|skip| over_usual(&quiet.iter().skip(skip).step_by(2).cloned().collect::<Vec<_>>()));
        let unsteady = one.max(other) / one.min(other);
        figures
            .push(Figure::of("  every second of these times over the others", unsteady, "x").within(GROWTH));
        for (rate, times) in &trials {
            let seconds: u64 = times.iter().map(|time| (time.end - time.start).as_secs()).sum();
            let figure =
                Figure::of(format!("{database}: p99 at rate {rate}, over that"), over_usual(times), "x");
            figures.push(figure.within(GROWTH).note(format!("{}; {seconds} s in all", each(times))));
            let begins: Vec<_> = times.iter().map(|time| time.start..time.start + BEGIN).collect();
            figures.push(Figure::of(
                format!("  in the first {} s", BEGIN.as_secs()),
                over_usual(&begins),
                "x",
            ));
        }
    }
    bed.passed();
    Ok(figures)
}

/// The processors, as `taskset` names them. A site's server does not share them with the host that tries.
struct Cores {
    /// Of the database server and pgbench.
    server: String,
    /// Of everything else.
    members: String,
}

impl Cores {
    fn halved() -> Result<Self> {
        let all = std::thread::available_parallelism()?.get();
        ensure!(all > 1, "the database server needs a processor of its own");
        Ok(Self { server: format!("0-{}", all / 2 - 1), members: format!("{}-{}", all / 2, all - 1) })
    }

    /// Gives the server's to every process of its host.
    fn give_to(&self, host: &Host) -> Result<()> {
        let all = host.run(WITHIN, &["pgrep", "postgres"])?.ok()?;
        // One that has ended meanwhile needs none.
        let each = "for pid; do taskset -acp \"$0\" \"$pid\" || ! kill -0 \"$pid\" || exit; done";
        let words: Vec<&str> = ["sh", "-c", each, &self.server].into_iter().chain(all.lines()).collect();
        host.run(WITHIN, &words)?.ok().map(drop)
    }
}

/// Fills a database and works in it, from the first member's host as an application would.
fn load(
    bed: &Bed,
    cores: &Cores,
    tps: &str,
    database: &str,
    (user, password): (&str, &str),
) -> Result<Daemon> {
    let (host, server) = (bed.hosts()[0], bed.postgres.address()?.to_string());
    let (password, log) =
        (format!("PGPASSWORD={password}"), format!("--log-prefix=/var/log/pgbench-{database}"));
    let pgbench = ["env", &password, "taskset", "-c", &cores.server, "pgbench", "-h", &server, "-U", user];
    host.run(WITHIN, &[&pgbench[..], &["-i", "-q", "-s", SCALE, database]].concat())?.ok()?;
    let limit: &[&str] = if tps == FULL { &[] } else { &["-R", tps] };
    host.daemon(
        database,
        &[&pgbench, limit, &["-n", "-c", "4", "-T", "86400", "-l", &log, database]].concat(),
    )
}

/// When each transaction ended, and what it took from when it was due.
fn transactions(bed: &Bed, database: &str) -> Result<Vec<(Duration, Duration)>> {
    let mut logs = fs::read_dir(bed.hosts()[0].directory().join("log"))?.flatten();
    let is_its = |entry: &fs::DirEntry| {
        entry.file_name().to_string_lossy().starts_with(&format!("pgbench-{database}."))
    };
    let text = fs::read_to_string(logs.find(is_its).context("pgbench's log")?.path())?;
    // The last line is cut by pgbench's end.
    let read = |line: &str| match line.split(' ').flat_map(str::parse).collect::<Vec<u64>>()[..] {
        [_client, _number, took, _script, seconds, micros, ..] => {
            Some((Duration::from_secs(seconds) + Duration::from_micros(micros), Duration::from_micros(took)))
        }
        _ => None,
    };
    Ok(text.rsplit_once('\n').unwrap_or_default().0.lines().filter_map(read).collect())
}

/// From when to when it worked, since 1970.
fn during(work: impl FnOnce() -> Result<()>) -> Result<Range<Duration>> {
    let begun = SystemTime::UNIX_EPOCH.elapsed()?;
    work()?;
    Ok(begun..SystemTime::UNIX_EPOCH.elapsed()?)
}
