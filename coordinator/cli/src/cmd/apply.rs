//! `lockkeeper apply`.

use super::{Context, follow, plan, reply};
use crate::{connect::Session, error::CliError, exit::Exit, out, progress};
use lockkeeper_core::{
    ids::{LogIndex, RolloutId},
    time::LogTime,
};
use lockkeeper_proto::{
    client::operator::{ChangeAnswer, OperatorClient},
    pb::OperatorApplyRequest,
};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Start the rollout of a plan file.
///
/// The agents run the rollout; it does not depend on this command. Applying the same plan again attaches to
/// its rollout.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The plan file.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Show progress until the rollout ends or halts. Switches to another agent if one fails.
    #[arg(long)]
    follow: bool,
    /// Do not ask for confirmation; required without a terminal.
    #[arg(long)]
    yes: bool,
    /// Start without the preflight checks, although something may stop the rollout (LK2069).
    #[arg(long)]
    anyway: bool,
    /// Start despite this finding of the preflight checks; the others still count. Audited; may be repeated.
    #[arg(long, value_name = "CODE[:SUBJECT]", conflicts_with = "anyway", value_parser = finding)]
    skip: Vec<String>,
    /// Print JSON: the accepted rollout, and with --follow the status after each change.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Changes: runs the preflight checks, then starts the rollout. If a check fails, nothing starts. An
  offline plan causes downtime from the first drain until a member is back in the load balancer.
  Once the migration has started, a rollback means restoring the backup. See `lockkeeper plan show
  FILE`.
Ctrl-C: stops watching (exit 130), never the rollout. To stop that: lockkeeper pause, or lockkeeper
  rollback.
Exit codes: 0 accepted, with --follow completed or aborted; 1 error, or not confirmed; 4 rejected,
  stale or not ready (LK3003, LK3004, LK3005, LK3006, LK2069), with --follow also rolled back
  automatically; with --follow 5 halted, needs an operator; 64 no terminal and no --yes.
Example:
  lockkeeper apply upgrade.plan --follow
  lockkeeper apply upgrade.plan --yes && lockkeeper status --watch";

const ANYWAY: &str = "--anyway: skipping the preflight checks. They still run, and can block the rollout, if it waits more \
             than ten minutes before its outage";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let (plan, text) = match plan::read(context, &args.file)? {
        Ok(read) => read,
        Err(exit) => return Ok(exit),
    };
    let session = context.session()?;
    if !args.yes {
        out::confirm(&format!("{}\nContinue?", plan.question()))?;
    }
    if !args.json {
        out::say(if args.anyway { ANYWAY } else { "running the preflight checks" });
    }
    let (rollout, index) =
        match start(context, &session, &text, args.anyway, &args.skip, None, Duration::ZERO).await? {
            Ok(started) => started,
            Err(exit) => return Ok(exit),
        };
    if args.follow {
        let format = if args.json { follow::Format::Json } else { follow::Format::for_reader(context) };
        return follow::follow(context, &session, rollout, index, format).await;
    }
    if args.json {
        let accepted = serde_json::json!({ "rollout": rollout.0, "index": index.0, "plan": plan.hash.0 });
        out::data(&format!("{accepted:#}"))?;
    } else {
        out::data(&format!("rollout {rollout} accepted: {} {} -> {}", plan.cluster, plan.from, plan.to))?;
        out::say("it runs in the background; follow with: lockkeeper status --watch");
    }
    Ok(Exit::Done)
}

/// Starts the plan with this text, `anyway` also if something would stop it. Answers the rollout and the entry it began with, or
/// how the command ends. Checks that are still running are asked again for up to `patience`.
pub async fn start(
    context: &Context,
    session: &Session,
    text: &str,
    anyway: bool,
    skip: &[String],
    at: Option<LogTime>,
    patience: Duration,
) -> Result<Result<(RolloutId, LogIndex), Exit>, CliError> {
    let request = OperatorApplyRequest {
        request_id: reply::request_id(),
        plan: text.to_owned(),
        anyway,
        skip: skip.to_vec(),
        start_at: at.map(|time| time.0),
    };
    let apply = async |client: OperatorClient| client.apply_request(request.clone()).await;
    let began = Instant::now();
    let answer = loop {
        match progress::during("checking and starting the plan", session.change("apply the plan", apply))
            .await?
        {
            ChangeAnswer::Faults(text) if is_only_slow(&text) && began.elapsed() < patience => {
                out::say("waiting: a host is still running its checks");
            }
            answer => break answer,
        }
    };
    // The rollout is named after the entry that started it, so a missing name is that entry.
    let named =
        |applied: reply::Applied| (applied.rollout.unwrap_or(RolloutId(applied.index.0)), applied.index);
    Ok(reply::applied(context, answer, Exit::Rejected).map(named))
}

/// A refusal names the code of each finding after `--skip`.
fn is_only_slow(faults: &str) -> bool {
    let mut codes = faults.split("--skip ").skip(1).peekable();
    codes.peek().is_some() && codes.all(|code| code.starts_with(lockkeeper_core::preflight::code::UNFINISHED))
}

/// Parses a value of `--skip`.
pub fn finding(text: &str) -> Result<String, &'static str> {
    let (code, subject) = text.split_at(text.find(':').unwrap_or(text.len()));
    let title = crate::pages::page(code).and_then(|page| page.strip_prefix("# ")?.split_once(':'));
    match title {
        None => Err("no finding has this code; `lockkeeper check` shows the codes"),
        Some(("LK2069", _)) => Err("name the finding's own code, which follows `--skip` in the refusal"),
        Some((code, _)) => Ok(format!("{code}{}", subject.trim_end_matches(':'))),
    }
}
