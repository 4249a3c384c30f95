//! `lockkeeper trial`.

mod database_url;
mod local;
mod until;

use super::{Context, parse_visible};
use crate::{
    connect::Session,
    error::CliError,
    exit::Exit,
    out,
    progress::{self, Progress},
    render,
};
use lockkeeper_core::plan::trial::{TrialVerdict, Tried, parse_space};
use lockkeeper_proto::{client::operator::OperatorClient, pb::OperatorTrialRequest};
use std::time::Duration;

/// Test an upgrade on a copy of the live database.
///
/// With --local it needs no agents and no cluster file. With neither --to nor --local it shows the latest trials.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The version to test.
    #[arg(long, value_name = "VERSION", group = "target", value_parser = crate::args::target_text())]
    to: Option<String>,
    #[command(flatten)]
    options: Options,
    /// Print the full output of the migration and the new release in the last trial.
    #[arg(long, conflicts_with_all = ["target", "json"])]
    output: bool,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    local: local::LocalArgs,
}

/// Where and how gently a trial runs; shared with `upgrade`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The member that runs the trial (default: one that may migrate).
    #[arg(long, value_name = "MEMBER")]
    on: Option<String>,
    /// Cancel the trial when the database server has more active sessions than this.
    #[arg(long, value_name = "SESSIONS", requires = "target", value_parser = clap::value_parser!(u32).range(1..))]
    stop_if_load: Option<u32>,
    /// Limit the trial's copying to this many megabytes per second. With a trial_server only reading is
    /// limited.
    #[arg(long, value_name = "MB", requires = "target", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Free disk space for the trial's copy on the database server, its standbys and its archive, such as
    /// 80GB (default: trial.disk_space). Needed where it cannot be measured, unless the database is small.
    #[arg(long, value_name = "SIZE", requires = "target", value_parser = parse_space)]
    disk_space: Option<u64>,
    /// The same as --disk-space.
    #[arg(long, value_name = "SIZE", requires = "target", value_parser = parse_space)]
    #[arg(conflicts_with = "disk_space", help_heading = "Older options")]
    room: Option<u64>,
}

impl Options {
    /// The free disk space in bytes, if the operator has stated it.
    pub fn space(&self) -> Option<u64> {
        self.disk_space.or(self.room)
    }

    /// The request for a trial of a version; with an empty one, for the last trials.
    pub fn request(&self, to: String) -> OperatorTrialRequest {
        OperatorTrialRequest {
            to,
            member: self.on.clone().unwrap_or_default(),
            most_active: self.stop_if_load.unwrap_or_default(),
            rate: self.rate.unwrap_or_default(),
            room: self.space().unwrap_or_default(),
            ..OperatorTrialRequest::default()
        }
    }

    /// As they are typed, each with a leading space.
    pub fn words(&self) -> String {
        let words = [
            self.on.as_ref().map(|member| format!(" --on {member}")),
            self.stop_if_load.map(|sessions| format!(" --stop-if-load {sessions}")),
            self.rate.map(|rate| format!(" --rate {rate}")),
            self.space().map(|bytes| format!(" --disk-space {}MB", bytes / 1_000_000)),
        ];
        words.into_iter().flatten().collect()
    }
}

const HELP: &str = "\
While the application stays in service, it backs up each database, restores and verifies a copy, and
migrates that copy. Then it starts the new release on the copy and runs its health check. Both run
in a sandbox that reaches only the copy and discards file changes. The copy is dropped afterwards.
Blocking preflight findings are listed too. The next plan takes its downtime forecast from the
trial. On SQL Server only the backup is tried, not the migration.

Changes: the log, which keeps the result, and Lockkeeper's own copy of the new release. What an
  install command writes outside that copy is discarded.
  The server reads the whole database twice and holds a
  copy, unless the cluster file names a trial_server and a standby for that. The trial is cancelled
  before it fills a disk that it can measure, and once it has used 90% of --disk-space.
Ctrl-C: cancels the trial and removes the copy (exit 130).
Exit codes: 0 passed, and nothing blocks the upgrade; 1 error; 2 inconclusive: it was cancelled, or
  its sandbox may be the cause of a failure; 3 the rollout would fail or be stopped.
Example:
  lockkeeper trial --to 26.5.0 && lockkeeper plan --to 26.5.0 -o upgrade.plan
  lockkeeper trial --local --database postgres://postgres@db1/app -- /opt/app/2.0/bin/migrate";

/// Between two looks at a trial.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long a host may be silent before its trial is left to itself.
const SILENT_MAX: u32 = 60;

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    if args.local.local {
        return local::run(context, args).await;
    }
    let session = context.session()?;
    let wish = args.options.request(args.to.clone().unwrap_or_default());
    if args.to.is_some() && !args.json {
        out::say("running the preflight checks");
    }
    let begun = match begin(&session, wish).await? {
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
        return shown(context, &tried, args.json, Exit::Done);
    }
    let (ended, broken_off) = followed(&session, tried, args.json).await?;
    let exit = if broken_off { Exit::Interrupted } else { exit(&ended) };
    shown(context, &ended, args.json, exit)
}

/// Sends the first request, which may include the preflight checks. Returns JSON, or why it was refused.
pub async fn begin(
    session: &Session,
    wish: OperatorTrialRequest,
) -> Result<Result<String, String>, CliError> {
    progress::during("waiting for the agents", ask(session, wish)).await
}

async fn ask(session: &Session, wish: OperatorTrialRequest) -> Result<Result<String, String>, CliError> {
    let ask = async |client: OperatorClient| client.trial(wish.clone()).await;
    session.change_seen_by("lockkeeper trial", "ask for a trial", ask).await
}

/// Waits for the end, and tells each part. Ctrl-C breaks the trial off.
pub async fn followed(session: &Session, mut tried: Tried, quiet: bool) -> Result<(Tried, bool), CliError> {
    let member = tried.member.clone().map(|member| member.to_string()).unwrap_or_default();
    let (mut told, mut silent, mut broken_off) = (Vec::new(), 0, false);
    let interrupt = tokio::signal::ctrl_c();
    tokio::pin!(interrupt);
    let mut progress = Progress::start("the trial is running");
    while tried.trials.values().any(|trial| trial.end.is_none()) {
        let now: Vec<String> = render::trial::under_way(&tried);
        for line in now.iter().filter(|line| !quiet && !told.contains(*line)) {
            progress.say(line);
        }
        if !quiet {
            progress.tick();
        }
        told.extend(now);
        let interrupted = tokio::select! {
            _ = &mut interrupt, if !broken_off => true,
            () = tokio::time::sleep(LOOK_EVERY) => false,
        };
        if interrupted {
            progress.say("cancelling the trial and removing its copy");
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
                progress.say(&format!("{why}; the trial continues in the background: lockkeeper trial"));
                return Ok((tried, broken_off));
            }
            Err(error) => {
                progress.say("the trial continues in the background; check later with: lockkeeper trial");
                return Err(error);
            }
        }
    }
    Ok((tried, broken_off))
}

pub fn exit(tried: &Tried) -> Exit {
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

fn shown(context: &Context, tried: &Tried, as_json: bool, exit: Exit) -> Result<Exit, CliError> {
    if as_json {
        // Plain data with text keys always serialises.
        out::data(&serde_json::to_string_pretty(tried).unwrap_or_default())?;
    } else {
        out::view(&render::trial::text(tried, context.paint()))?;
    }
    Ok(exit)
}

async fn output(session: &Session, known: &Tried) -> Result<Exit, CliError> {
    let Some(last) = known.trials.values().max_by_key(|trial| trial.began) else {
        out::say("no trial has run yet: lockkeeper trial --to VERSION");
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
            Ok(json) => super::parse::<Tried>("the trial", &json)?.output.ok_or_else(|| {
                format!(
                    "{} has no output of its last trial; output is saved when a command ends or is cancelled",
                    last.on
                )
            }),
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
