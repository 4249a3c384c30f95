//! `lockkeeper member add-voter` and `member remove`.

use super::{Context, parse, reply};
use crate::{error::CliError, exit::Exit, out, render::members::MembersView};
use clap::Subcommand;
use lockkeeper_core::ids::MemberName;
use lockkeeper_proto::client::operator::{OperatorClient, TrustChange, ViewKind};
use std::time::{Duration, Instant};

/// Add a voter, or remove a node from the cluster.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Make a node a voter, in addition to those from the cluster file.
    ///
    /// Works during a rollout too. The vote counts once the member has the whole log; see `lockkeeper
    /// members`. Applying a cluster file that lists its voters removes added votes.
    #[command(after_long_help = ADD_HELP)]
    AddVoter {
        /// The member or witness.
        name: MemberName,
    },
    /// Remove a node from the cluster and revoke its identity.
    ///
    /// Refused if an active rollout still needs it: it is migrating, is running a step, or has steps of its
    /// own. Its application is not changed.
    #[command(after_long_help = REMOVE_HELP)]
    Remove {
        /// The member or witness.
        name: MemberName,
        /// The reason; recorded in the audit log.
        #[arg(long)]
        reason: String,
    },
}

const ADD_HELP: &str = "\
Changes: who votes. An even number of voters survives no more losses than one less. Needs the role
  admin.
Ctrl-C: it may or may not have been committed; check with `lockkeeper members`.
Exit codes: 0 it will vote; 1 error; 4 rejected (LK3024: not enrolled; LK3029: five vote already).
Example:
  lockkeeper member add-voter n4 && lockkeeper members";

const REMOVE_HELP: &str = "\
Changes: the member loses its vote, then the log, then every certificate of its identity is revoked:
  all agents refuse it, also on open connections. It may come back with a new token, as a new
  identity. Needs the role admin.
Ctrl-C: the removal continues once it is committed; check with `lockkeeper members`.
Exit codes: 0 removed; 1 error; 3 committed, but not finished yet; 4 rejected (LK3061: it is
  needed).
Example:
  lockkeeper member remove n3 --reason 'replaced by n7'";

/// How long the command waits for vote and log to be gone; with a dead member a time-out or two of the group.
const OUT_WITHIN: Duration = Duration::from_secs(20);

const LOOK_EVERY: Duration = Duration::from_millis(250);

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    match args.command {
        Command::AddVoter { name } => {
            let done = change(context, "add a voter", TrustChange::AddVoter, name.as_str(), "").await?;
            if done == Exit::Done {
                out::say(&format!(
                    "{name} votes as soon as it holds the whole log; check with: lockkeeper members"
                ));
            }
            Ok(done)
        }
        Command::Remove { name, reason } => {
            let done =
                change(context, "remove the member", TrustChange::MemberRemove, name.as_str(), &reason)
                    .await?;
            if done == Exit::Done { until_out(context, &name).await } else { Ok(done) }
        }
    }
}

/// Proposes a change about an identity and says a rejection.
pub async fn change(
    context: &Context,
    doing: &'static str,
    what: TrustChange,
    name: &str,
    reason: &str,
) -> Result<Exit, CliError> {
    let id = reply::request_id();
    let call = async |client: OperatorClient| {
        client.change_trust(id.clone(), what, name.to_owned(), reason.to_owned()).await
    };
    match reply::applied(context, context.session()?.change(doing, call).await?, Exit::Error) {
        Ok(_) => Ok(Exit::Done),
        Err(exit) => Ok(exit),
    }
}

async fn until_out(context: &Context, name: &MemberName) -> Result<Exit, CliError> {
    let begun = Instant::now();
    while begun.elapsed() < OUT_WITHIN {
        // Its own agent may be the one that is asked, and end in the middle: then the next way answers.
        if let Ok(json) = context.session()?.view(ViewKind::Members, false).await {
            let view: MembersView = parse("members", &json)?;
            if !view.members.iter().any(|m| m.name == name.as_str() && (m.enrolled || m.leaving)) {
                out::say(&format!("{name} is removed and its certificates are revoked"));
                out::say(
                    "its machine still holds the issuing key: unless it was wiped, lockkeeper ca rotate",
                );
                return Ok(Exit::Done);
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    out::say(&format!("{name} is still being removed; check with: lockkeeper members"));
    Ok(Exit::Blocked)
}
