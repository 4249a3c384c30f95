//! `lockkeeper trial`.

use super::{Scene, parse_visible};
use crate::{connect::Session, error::CliError, exit::Exit, out, render};
use lockkeeper_core::plan::trial::{TrialVerdict, Tried};
use lockkeeper_proto::{client::operator::OperatorClient, pb::OperatorTrialRequest};
use std::time::Duration;

/// Try an upgrade by day, on copies of the live databases.
///
/// Without --to it shows the last trials.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The version to try.
    #[arg(long, value_name = "VERSION", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    to: Option<String>,
    /// The member whose host tries it (default: one that may upgrade).
    #[arg(long, value_name = "MEMBER")]
    on: Option<String>,
    /// Break the trial off when more sessions than this are at work on the database's server.
    #[arg(long, value_name = "SESSIONS", requires = "to", value_parser = clap::value_parser!(u32).range(1..))]
    stop_if_load: Option<u32>,
    /// Let the server read and write no more than this many megabytes a second for the copy.
    /// With a trial_server it holds only the reading.
    #[arg(long, value_name = "MB", requires = "to", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Room that is free on the server of the copy, its standbys and its archive, such as 80GB
    /// (default: 2GB). Disks of the host that tries are watched by themselves.
    #[arg(long, value_name = "SIZE", requires = "to", value_parser = room)]
    room: Option<u64>,
    /// Print all that the migration and the new release printed in the last trial.
    #[arg(long, conflicts_with_all = ["to", "json"])]
    output: bool,
    /// Print what came of it as JSON.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Does by day what the night will do to each database, while users work: backs it up, restores that as
a database of its own, compares both, makes a login, and lets the vendor's tool upgrade the copy. Then it
starts the new release on the copy and runs its health check. Both reach nothing but the copy, and what
they write to files is thrown away. Then the copy is
dropped. What `lockkeeper check` finds in the way is named too. The next plan takes its forecast
from the trial.

Changes: only the log, which keeps the result. The server reads the whole database twice and
  holds a copy, unless the cluster file names a trial_server and a standby for that. The trial is
  broken off before it fills a disk of its host, and once it has taken nine tenths of --room.
Ctrl-C: breaks the trial off and removes the copy.
Exit codes: 0 passed, and nothing is in the way; 1 error; 2 inconclusive: it was broken off, or its sandbox may be the
  cause of a failure; 3 the rollout would fail or be stopped.
Example:
  lockkeeper trial --to 26.5.0 && lockkeeper plan --to 26.5.0 -o night.plan";

/// Between two looks at a trial.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long a host may be silent before its trial is left to itself.
const SILENT_MAX: u32 = 60;

/// Less than a megabyte is a number whose unit was forgotten.
fn room(text: &str) -> Result<u64, &'static str> {
    let bytes = parse_size::parse_size(text).ok().filter(|bytes| *bytes >= 1_000_000);
    bytes.ok_or("allowed is a size with its unit, such as 500MB, 80GB or 1.5TB")
}

pub async fn run(scene: &Scene, args: Args) -> Result<Exit, CliError> {
    let session = scene.session()?;
    let wish = OperatorTrialRequest {
        to: args.to.clone().unwrap_or_default(),
        member: args.on.unwrap_or_default(),
        end: false,
        output: None,
        most_active: args.stop_if_load.unwrap_or_default(),
        rate: args.rate.unwrap_or_default(),
        room: args.room.unwrap_or_default(),
    };
    if args.to.is_some() && !args.json {
        out::say("looking at everything that the upgrade needs");
    }
    let begun = match ask(&session, wish).await? {
        Ok(json) => json,
        Err(faults) => {
            out::say(&faults);
            return Ok(Exit::Error);
        }
    };
    let tried: Tried = parse_visible("the trial", &begun)?;
    if args.output {
        return output(&session, &tried).await;
    }
    if args.to.is_none() {
        return shown(scene, &tried, args.json, Exit::Done);
    }
    let (ended, broken_off) = followed(&session, tried, args.json).await?;
    let exit = if broken_off { Exit::Interrupted } else { exit(&ended) };
    shown(scene, &ended, args.json, exit)
}

async fn ask(session: &Session, wish: OperatorTrialRequest) -> Result<Result<String, String>, CliError> {
    let ask = async |client: OperatorClient| client.trial(wish.clone()).await;
    session.change_seen_by("lockkeeper trial", "ask for a trial", ask).await
}

/// Waits for the end, and tells each part. Ctrl-C breaks the trial off.
async fn followed(session: &Session, mut tried: Tried, quiet: bool) -> Result<(Tried, bool), CliError> {
    let member = tried.member.clone().map(|member| member.to_string()).unwrap_or_default();
    let (mut told, mut silent, mut broken_off) = (Vec::new(), 0, false);
    let interrupt = tokio::signal::ctrl_c();
    tokio::pin!(interrupt);
    while tried.trials.values().any(|trial| trial.end.is_none()) {
        let now: Vec<String> = render::trial::under_way(&tried);
        for line in now.iter().filter(|line| !quiet && !told.contains(*line)) {
            out::say(line);
        }
        told.extend(now);
        let interrupted = tokio::select! {
            _ = &mut interrupt, if !broken_off => true,
            () = tokio::time::sleep(LOOK_EVERY) => false,
        };
        if interrupted {
            out::say("breaking the trial off and removing its copy");
            broken_off = true;
        }
        // With every look: the host that is to be relieved is the likeliest to miss one.
        let end = broken_off;
        let look = OperatorTrialRequest { member: member.clone(), end, ..OperatorTrialRequest::default() };
        match ask(session, look).await {
            Ok(Ok(json)) => {
                let seen: Tried = parse_visible("the trial", &json)?;
                tried.trials = seen.trials;
                silent = 0;
            }
            Ok(Err(_)) | Err(_) if silent < SILENT_MAX => silent += 1,
            Ok(Err(why)) => {
                out::say(&format!("{why}; the trial goes on by itself: lockkeeper trial"));
                return Ok((tried, broken_off));
            }
            Err(error) => {
                out::say("the trial goes on by itself; look later with: lockkeeper trial");
                return Err(error);
            }
        }
    }
    Ok((tried, broken_off))
}

fn exit(tried: &Tried) -> Exit {
    let came = |verdict| tried.trials.values().flat_map(|trial| &trial.end).any(|end| end.verdict == verdict);
    let untold = tried.trials.is_empty() || tried.trials.values().any(|trial| trial.end.is_none());
    if came(TrialVerdict::Failed) || !tried.in_the_way.is_empty() {
        Exit::Blocked
    } else if came(TrialVerdict::Open) || untold {
        Exit::Changes
    } else {
        Exit::Done
    }
}

fn shown(scene: &Scene, tried: &Tried, as_json: bool, exit: Exit) -> Result<Exit, CliError> {
    if as_json {
        // Plain data with text keys always serialises.
        out::data(&serde_json::to_string_pretty(tried).unwrap_or_default())?;
    } else {
        out::view(&render::trial::text(tried, scene.paint()))?;
    }
    Ok(exit)
}

async fn output(session: &Session, known: &Tried) -> Result<Exit, CliError> {
    let Some(last) = known.trials.values().max_by_key(|trial| trial.began) else {
        out::say("no upgrade was tried yet: lockkeeper trial --to VERSION");
        return Ok(Exit::Error);
    };
    let mut offset = 0;
    loop {
        let wish = OperatorTrialRequest {
            member: last.on.to_string(),
            output: Some(offset),
            ..OperatorTrialRequest::default()
        };
        let part = match ask(session, wish).await? {
            Ok(json) => super::parse::<Tried>("the trial", &json)?
                .output
                .ok_or_else(|| format!("{} has no output of its last trial; that of a command is kept once it has ended or was broken off", last.on)),
            Err(why) => Err(why),
        };
        match part {
            Ok((_, next)) if next <= offset => return Ok(Exit::Done),
            Ok((text, next)) => {
                out::exactly(&render::visible::lines(&text))?;
                offset = next;
            }
            Err(why) => {
                out::say(&why);
                return Ok(Exit::Error);
            }
        }
    }
}
