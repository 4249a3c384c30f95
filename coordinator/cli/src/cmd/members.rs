//! `lockkeeper members`.

use super::{Context, show};
use crate::{args::ViewOptions, error::CliError, exit::Exit, render::members};
use lockkeeper_proto::client::operator::ViewKind;

/// List members and witnesses with their votes, versions and last contact.
///
/// Only the leader has contact with every agent; add --linearizable to ask it.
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
  lockkeeper members
  lockkeeper members --json | jq -r '.members[] | select(.enrolled | not) | .name'";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let json = context.session()?.view(ViewKind::Members, args.reading.linearizable).await?;
    show("members", &json, args.reading.json, members::text)
}
