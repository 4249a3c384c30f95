//! `lockkeeper pause`, `resume`, `abort` and `retry`: what people decide while a rollout is active.

use super::{Context, reply, status};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_core::{
    rollout::{Rejection, Reply},
    view::{StatusView, StepState},
};
use lockkeeper_proto::client::operator::{ChangeAnswer, Control, OperatorClient};

/// Pause the rollout after the running steps.
///
/// Running steps finish. No new step starts until `lockkeeper resume`.
#[derive(Debug, clap::Args)]
#[command(after_long_help = PAUSE_HELP)]
pub struct PauseArgs {
    /// The reason; shown in the status.
    #[arg(long)]
    reason: String,
}

/// Resume a paused rollout, or a halted one after fixing the cause.
///
/// If a rollback waits because it would lose more than was accepted, this gives it up: the new release goes back into service, and
/// the rollout completes.
#[derive(Debug, clap::Args)]
#[command(after_long_help = RESUME_HELP)]
pub struct ResumeArgs {}

/// Cancel the upgrade before the migration, and revert its changes.
///
/// Running steps finish first. An abort cannot be cancelled. Once the migration has started (the point of no
/// return), use `lockkeeper rollback`, which works at any stage.
#[derive(Debug, clap::Args)]
#[command(after_long_help = ABORT_HELP)]
pub struct AbortArgs {
    /// The reason; recorded in the history.
    #[arg(long, default_value = "")]
    reason: String,
}

/// Run failed steps again after fixing the cause.
#[derive(Debug, clap::Args)]
#[command(after_long_help = RETRY_HELP, override_usage = "lockkeeper retry [OPTIONS] [STEP]")]
pub struct RetryArgs {
    /// The step's number, as in `lockkeeper status --why`; without it all failed steps are retried.
    #[arg(value_name = "STEP", required = true)]
    step: Option<u32>,
}

const PAUSE_HELP: &str = "\
Changes: the rollout's state, in the replicated log. Nothing on any host: drained members stay
  drained, and a locked database stays locked.
Ctrl-C: the pause may or may not have been committed; check with `lockkeeper status`.
Exit codes: 0 paused; 1 error; 4 rejected (no rollout is active, or its state does not allow it).
Example:
  lockkeeper pause --reason 'storage team asks for ten minutes'";

const RESUME_HELP: &str = "\
Changes: the rollout's state; agents continue with the next steps at once.
Ctrl-C: it may or may not have been committed; check with `lockkeeper status`.
Exit codes: 0 it continues; 1 error; 4 rejected (for example LK3023: a step failed, use retry).
Example:
  lockkeeper resume && lockkeeper status --watch";

const ABORT_HELP: &str = "\
Changes: reverts every temporary change of the rollout, in a fixed order.
Ctrl-C: the abort may or may not have been committed; once it is, it continues without this command.
Exit codes: 0 the abort has started; 1 error; 4 rejected (LK3010: past the point of no return).
Example:
  lockkeeper abort --reason 'load test still running' && lockkeeper status --watch";

const RETRY_HELP: &str = "\
Changes: the step runs again; a migration gets a new temporary login.
Ctrl-C: it may or may not have been committed; check with `lockkeeper status`.
Exit codes: 0 it will be tried again; 1 error; 4 rejected (LK3012: it has not failed; LK3019:
  restore first).
Example:
  lockkeeper retry && lockkeeper status --watch
  lockkeeper retry 8";

pub async fn pause(context: &Context, args: PauseArgs) -> Result<Exit, CliError> {
    let said = "paused; running steps will finish. Continue with: lockkeeper resume";
    control(context, Control::Pause, "pause the rollout", args.reason, said).await
}

pub async fn resume(context: &Context, _: ResumeArgs) -> Result<Exit, CliError> {
    let said = "resumed; follow with: lockkeeper status --watch";
    control(context, Control::Resume, "resume the rollout", String::new(), said).await
}

pub async fn abort(context: &Context, args: AbortArgs) -> Result<Exit, CliError> {
    let said = "reverting its changes; follow with: lockkeeper status --watch";
    control(context, Control::Abort, "abort the rollout", args.reason, said).await
}

pub async fn retry(context: &Context, args: RetryArgs) -> Result<Exit, CliError> {
    let session = context.session()?;
    let steps = match args.step {
        Some(step) => vec![step],
        None => failed(&status::freshest(&session).await?),
    };
    if steps.is_empty() {
        out::say("no step has failed: there is nothing to retry; see lockkeeper status --why");
        return Ok(Exit::Rejected);
    }
    let (mut again, mut refused) = (Vec::new(), None);
    for step in steps {
        let id = reply::request_id();
        let retry = async |client: OperatorClient| client.retry(id.clone(), step).await;
        let answer = session.change("retry the step", retry).await?;
        // Steps of one grant are tried again together: the others have not failed any more.
        if args.step.is_none()
            && !again.is_empty()
            && matches!(&answer, ChangeAnswer::Reply(Reply::Rejected(Rejection::NotFailed(_))))
        {
            continue;
        }
        match reply::applied(context, answer, Exit::Error) {
            Ok(_) => again.push(step),
            Err(exit) => refused = Some(exit),
        }
    }
    if !again.is_empty() {
        out::say(&format!("{} will be tried again; follow with: lockkeeper status --watch", named(&again)));
        // A view that does not come is no reason to call the retry a failure.
        let left = status::freshest(&session).await.map(|view| failed(&view)).unwrap_or_default();
        if !left.is_empty() && refused.is_none() {
            out::say(&format!(
                "{} failed as well and still blocks the rollout: lockkeeper retry",
                named(&left)
            ));
        }
    }
    Ok(refused.unwrap_or(Exit::Done))
}

/// Steps of the active rollout that failed.
fn failed(view: &StatusView) -> Vec<u32> {
    let steps = view.rollout.iter().flat_map(|rollout| &rollout.steps);
    steps.filter(|step| step.state == StepState::Failed).map(|step| step.id).collect()
}

/// `step 4`, `steps 4, 6`.
fn named(steps: &[u32]) -> String {
    let numbers: Vec<String> = steps.iter().map(u32::to_string).collect();
    format!("step{} {}", if steps.len() == 1 { "" } else { "s" }, numbers.join(", "))
}

async fn control(
    context: &Context,
    what: Control,
    doing: &'static str,
    reason: String,
    said: &str,
) -> Result<Exit, CliError> {
    let id = reply::request_id();
    let call = async |client: OperatorClient| client.control(id.clone(), what, reason.clone()).await;
    match reply::applied(context, context.session()?.change(doing, call).await?, Exit::Error) {
        Ok(applied) => {
            let rollout = applied.rollout.map(|r| format!("rollout {r}: ")).unwrap_or_default();
            out::say(&format!("{rollout}{said}"));
            Ok(Exit::Done)
        }
        Err(exit) => Ok(exit),
    }
}
