//! `lockkeeper locks`.

use super::{Context, show};
use crate::{args::ViewOptions, error::CliError, exit::Exit, render::locks};
use lockkeeper_proto::client::operator::ViewKind;

/// Show the locks of Lockkeeper and of other migration tools.
///
/// Lists the rollout, each database's migration attempt, and the agent that operates each
/// database or load balancer (kind `executor`). A migration lock never passes to another node by timeout.
/// ALIVE says whether that agent answered recently; only the leader knows.
///
/// Every database is also searched, read-only, for locks of Alfresco, Liquibase, Flyway, golang-migrate,
/// Prisma and Rails, and for advisory locks. Each is shown with its owner, whether that is alive, and the
/// safe next step. Lockkeeper never runs the suggested SQL.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    #[command(flatten)]
    reading: ViewOptions,
}

const HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 answered; 1 no agent answered.
Example:
  lockkeeper locks";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let json = context.session()?.view(ViewKind::Locks, args.reading.linearizable).await?;
    show("locks", &json, args.reading.json, |view, moment| locks::text(view, moment, context.verbose))
}
