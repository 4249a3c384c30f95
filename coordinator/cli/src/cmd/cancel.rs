//! `lockkeeper cancel`.

use super::{Context, reply};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_proto::client::operator::OperatorClient;

/// Stop a running step, such as a migration that hangs.
///
/// Its agent stops the step's command, the step fails, and the rollout halts. A migration may be left half
/// done.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The step's number, as in `lockkeeper status --why`.
    #[arg(value_name = "STEP")]
    step: u32,
    /// The reason; recorded in the history.
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

const HELP: &str = "\
Changes: the step's processes get SIGTERM, then SIGKILL. A step that ends by itself first keeps its
  result.
Ctrl-C: it may or may not have been committed; check with `lockkeeper status`.
Exit codes: 0 the step is being stopped; 1 error; 4 rejected (LK3043: it is not in progress).
Example:
  lockkeeper cancel 16 --reason 'no progress for an hour'";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let id = reply::request_id();
    let ask = async |client: OperatorClient| client.cancel(id.clone(), args.step, args.reason.clone()).await;
    if let Err(exit) =
        reply::applied(context, context.session()?.change("cancel the step", ask).await?, Exit::Error)
    {
        return Ok(exit);
    }
    out::say(&format!("step {} is being stopped; for what to do next: lockkeeper status --why", args.step));
    Ok(Exit::Done)
}
