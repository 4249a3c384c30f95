//! `lockkeeper status`.

use super::{Context, follow, pending, show};
use crate::{args::ViewOptions, error::CliError, exit::Exit, render};
use lockkeeper_core::{ids::LogIndex, view::StatusView};
use lockkeeper_proto::client::operator::ViewKind;
use std::time::Duration;

/// Show the state of the cluster and of the current upgrade.
///
/// Shows the active rollout, or else the last one: each member's activity, progress, downtime, temporary
/// changes, and what to do if it has halted. Any agent can answer; without a quorum the answer is marked
/// STALE.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    #[command(flatten)]
    reading: ViewOptions,
    /// Explain what has failed or is waiting, and what you can do about it.
    #[arg(long, conflicts_with = "watch")]
    why: bool,
    /// Show progress until the rollout ends or halts: a live screen on a terminal, otherwise one line (or
    /// JSON object) per change. Switches to another agent if one fails.
    #[arg(long)]
    watch: bool,
}

const HELP: &str = "\
Changes: nothing.
Ctrl-C: stops watching (exit 130); the rollout continues. The same command attaches again.
Exit codes: 0 answered (with --watch: completed, aborted, or no rollout is active); 1 no agent
  answered; with --watch only: 4 rolled back automatically, 5 halted and needs an operator.
Example:
  lockkeeper status --why
  lockkeeper status --json | jq -r .rollout.state";

/// How long the leader's word is waited for: an election and a forward. Without a quorum any agent's word must do.
const FRESH_WITHIN: Duration = Duration::from_secs(3);

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let session = context.session()?;
    if args.watch {
        let format =
            if args.reading.json { follow::Format::Json } else { follow::Format::for_reader(context) };
        return follow::active(context, &session, format).await;
    }
    let json = session.view(ViewKind::Status, args.reading.linearizable).await?;
    let paint = context.paint();
    let waiting = if args.reading.json { None } else { pending::summary(&session).await };
    show("status", &json, args.reading.json, |view: &StatusView, moment| {
        let text = if args.why {
            render::why::text(view, moment, paint)
        } else {
            render::status::text(view, moment, paint, context.verbose)
        };
        waiting.unwrap_or_default() + &text
    })
}

/// The present status by the leader's word if it can be had, else by anybody's.
pub async fn freshest(session: &crate::connect::Session) -> Result<StatusView, CliError> {
    super::parse_visible("status", &freshest_json(session).await?)
}

/// The same as it came, for programs.
pub async fn freshest_json(session: &crate::connect::Session) -> Result<String, CliError> {
    let fresh = tokio::time::timeout(FRESH_WITHIN, session.view(ViewKind::Status, true)).await;
    match fresh {
        Ok(Ok(json)) => Ok(json),
        // What went wrong with the leader's word is no reason not to look; the view says how stale it is.
        Ok(Err(_)) | Err(_) => session.view(ViewKind::Status, false).await,
    }
}

/// The log index from which on a view is new.
pub fn floor(view: &StatusView) -> LogIndex {
    view.stamp.applied
}
