//! `lockkeeper apply`.

use super::{Scene, follow, plan, reply};
use crate::{connect::Session, error::CliError, exit::Exit, out};
use lockkeeper_core::ids::{LogIndex, RolloutId};
use lockkeeper_proto::client::operator::OperatorClient;
use std::path::PathBuf;

/// Start the rollout of an approved plan.
///
/// The agents carry it out; this command is not needed for that. Applying the same plan again attaches to its rollout.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The plan file.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Follow the rollout to its end: a live screen on a terminal, a line per change elsewhere, a JSON object per line
    /// with --json. Goes on with another agent when the one it asks dies.
    #[arg(long)]
    follow: bool,
    /// Do not ask. Needed where nobody can be asked.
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
Changes: starts the rollout. Users are without service from the first drain to the first admission; past the point of
  no return only forward or a whole restore is left. `lockkeeper plan show FILE` says all of it.
Before that it tries all that `lockkeeper check` tries. If something would stop the rollout, it is
  named while everybody is served, and nothing begins.
Ctrl-C: never stops the rollout. With --follow it ends the watching (exit 130) and says how to attach again.
  To stop: lockkeeper pause, or before the point of no return lockkeeper abort.
Exit codes: 0 accepted, with --follow completed or aborted; 1 error, or not confirmed; 4 rejected, stale or not ready
  (LK3003, LK3004, LK3005, LK3006, LK2069); with --follow 5 halted, needs a person; 64 nobody can be asked and --yes is missing.
Example:
  lockkeeper apply night.plan --follow
  lockkeeper apply night.plan --yes && lockkeeper status --watch";

const ANYWAY: &str = "--anyway: not looking for what would stop the rollout. If it waits more than ten minutes before its outage, \
    the leader looks, and holds it for what it finds";

pub async fn run(scene: &Scene, args: Args) -> Result<Exit, CliError> {
    let (plan, text) = match plan::read(scene, &args.file)? {
        Ok(read) => read,
        Err(exit) => return Ok(exit),
    };
    let session = scene.session()?;
    if !args.yes {
        out::confirm(&format!("{}\nGo on?", plan.question()))?;
    }
    if !args.json {
        out::say(if args.anyway { ANYWAY } else { "looking once more at everything that the plan needs" });
    }
    let (rollout, index) = match start(scene, &session, &text, args.anyway, &args.skip).await? {
        Ok(started) => started,
        Err(exit) => return Ok(exit),
    };
    if args.follow {
        let format = if args.json { follow::Format::Json } else { follow::Format::for_reader(scene) };
        return follow::follow(scene, &session, rollout, index, format).await;
    }
    if args.json {
        let accepted = serde_json::json!({ "rollout": rollout.0, "index": index.0, "plan": plan.hash.0 });
        out::data(&format!("{accepted:#}"))?;
    } else {
        out::data(&format!("rollout {rollout} accepted: {} {} -> {}", plan.cluster, plan.from, plan.to))?;
        out::say("it goes on by itself; follow with: lockkeeper status --watch");
    }
    Ok(Exit::Done)
}

/// Starts the plan with this text, `anyway` also if something would stop it. Answers the rollout and the entry it began with, or
/// how the command ends.
pub async fn start(
    scene: &Scene,
    session: &Session,
    text: &str,
    anyway: bool,
    skip: &[String],
) -> Result<Result<(RolloutId, LogIndex), Exit>, CliError> {
    let id = reply::request_id();
    let apply =
        async |client: OperatorClient| client.apply(id.clone(), text.to_owned(), anyway, skip.to_vec()).await;
    let answer = session.change("apply the plan", apply).await?;
    // The rollout is named after the entry that started it, so a missing name is that entry.
    let named =
        |applied: reply::Applied| (applied.rollout.unwrap_or(RolloutId(applied.index.0)), applied.index);
    Ok(reply::applied(scene, answer, Exit::Rejected).map(named))
}

fn finding(text: &str) -> Result<String, &'static str> {
    let (code, subject) = text.split_at(text.find(':').unwrap_or(text.len()));
    let title = crate::pages::page(code).and_then(|page| page.strip_prefix("# ")?.split_once(':'));
    match title {
        None => Err("no finding has this code; `lockkeeper check` shows the codes"),
        Some(("LK2069", _)) => Err("name the finding's own code, which follows `--skip` in the refusal"),
        Some((code, _)) => Ok(format!("{code}{}", subject.trim_end_matches(':'))),
    }
}
