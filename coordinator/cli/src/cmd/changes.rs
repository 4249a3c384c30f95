//! `lockkeeper changes`.

use super::{Context, reply, show};
use crate::{args::ViewOptions, error::CliError, exit::Exit, out, render::temporary_changes};
use clap::Subcommand;
use lockkeeper_proto::client::operator::{OperatorClient, ViewKind};

/// List temporary changes and their original values.
///
/// A rollout cannot end until each change is reverted, or somebody accepts it.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP, args_conflicts_with_subcommands = true)]
pub struct Args {
    #[command(flatten)]
    reading: ViewOptions,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Keep a temporary change instead of reverting it; your name is recorded.
    #[command(after_long_help = ACCEPT_HELP)]
    Accept {
        /// The change's key, from `lockkeeper changes`.
        key: String,
        /// The reason; recorded in the audit.
        #[arg(long)]
        reason: String,
    },
}

const HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 answered; 1 no agent answered.
Example:
  lockkeeper changes
  lockkeeper changes accept front/n2 --reason 'n2 is being replaced, CHG-4712'";

const ACCEPT_HELP: &str = "\
Changes: one entry in the replicated log. The setting itself stays as it is.
Ctrl-C: the entry may or may not have been made; check with `lockkeeper changes`.
Exit codes: 0 accepted; 1 error; 4 rejected (nothing to revert, or your role does not allow it).
Example:
  lockkeeper changes accept front/n2 --reason 'n2 is being replaced, CHG-4712'";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let session = context.session()?;
    let Some(Command::Accept { key, reason }) = args.command else {
        let json = session.view(ViewKind::Changes, args.reading.linearizable).await?;
        return show("owed", &json, args.reading.json, temporary_changes::text);
    };
    let id = reply::request_id();
    let accept =
        async |client: OperatorClient| client.accept_change(id.clone(), key.clone(), reason.clone()).await;
    match reply::applied(context, session.change("accept the temporary change", accept).await?, Exit::Error) {
        Ok(_) => {
            out::say(&format!("{key} is accepted as it is: {reason}"));
            Ok(Exit::Done)
        }
        Err(exit) => Ok(exit),
    }
}
