//! `lockkeeper takeover`: another member takes up the upgrade of a database whose upgrader was lost or failed.

use super::{Context, reply};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_core::ids::{DatabaseName, MemberName};
use lockkeeper_proto::client::operator::OperatorClient;

/// Run a failed or interrupted migration again, on any member.
///
/// Accepted once the migrating node is locked out and the database's state is determined. An unmodified
/// database is migrated again. One that has the new schema version is recorded as done. A partly modified one
/// needs `--restore-first`, unless the migration tool can resume. Run it again before the attempt starts to
/// choose another member.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The database, as in the cluster file.
    #[arg(value_name = "DATABASE")]
    database: DatabaseName,
    /// The member for the next attempt. The plan must allow it to migrate, and the rollout waits until it is
    /// reachable. Default: any reachable one, the lost one last.
    #[arg(long, value_name = "MEMBER")]
    to: Option<MemberName>,
    /// Restore the backup before the next attempt. Members stay stopped, so no user data is lost. The
    /// modified database is kept, locked.
    #[arg(long)]
    restore_first: bool,
    /// The reason; recorded in the history.
    #[arg(long)]
    reason: String,
}

const HELP: &str = "\
Changes: a halted rollout continues with a new migration attempt. Late writes of the earlier attempt
  are refused by the database, or diverted.
Ctrl-C: it may or may not have been committed; check with `lockkeeper status`. Running it twice does
  no harm.
Exit codes: 0 taken over, or recorded as done; 1 error; 4 rejected (LK3031: not locked out yet, or
  nothing to take over; LK3019: the database was modified, use --restore-first or `lockkeeper
  rollback`).
Example:
  lockkeeper takeover main --reason 'n2 lost its power supply' && lockkeeper status --watch
  lockkeeper takeover main --to n3 --reason 'n2 lost its power supply'
  lockkeeper takeover main --restore-first --reason 'n2 lost its power supply'";

/// If the tool succeeded and the schema check still said `touched`, the next attempt would get the same result.
const SAME_CHECK: &str = "the next attempt is checked against the same plan. If schema.query or schema.after is wrong: \
             lockkeeper pause now, correct the cluster file, then lockkeeper plan --amend";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let id = reply::request_id();
    let to = args.to.as_ref().map(ToString::to_string).unwrap_or_default();
    let call = async |client: OperatorClient| {
        let (database, reason) = (args.database.to_string(), args.reason.clone());
        client.takeover(id.clone(), database, to.clone(), args.restore_first, reason).await
    };
    let answer = context.session()?.change("take the upgrade over", call).await?;
    match reply::applied(context, answer, Exit::Error) {
        Ok(_) => {
            out::say(&format!(
                "the upgrade of {} continues; follow with: lockkeeper status --watch",
                args.database
            ));
            if args.restore_first {
                out::say(SAME_CHECK);
            }
            Ok(Exit::Done)
        }
        Err(exit) => Ok(exit),
    }
}
