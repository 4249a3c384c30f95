//! `lockkeeper restore`: rollback after the point of no return.

use super::{Context, reply};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_core::rollout::loss::UNCOUNTED;
use lockkeeper_proto::client::operator::OperatorClient;

/// Restore the database and files from the backup; see also rollback.
///
/// For a halted or paused rollout past the point of no return, once the migrating node is locked out. All
/// members are drained and stopped, and the database is locked. The backup is restored into a new database,
/// verified and renamed; the failed database is kept, locked, as NAME_failed_SET. Then members switch to the
/// old release, the database is unlocked, and members start one at a time.
///
/// Unlike rollback, it discards later writes. If the new version has served users, it waits before that, and `status --why` shows
/// how many rows were written. Run it again with `--accept-loss` and that number. After a completed upgrade it needs
/// `--accept-loss all`, and the approvals of a rollback.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The reason; recorded in the history.
    #[arg(long)]
    reason: String,
    /// Accept losing this many rows that the new version wrote: the count of `status --why`, or `all` where
    /// it says that they cannot be counted.
    #[arg(long, value_name = "N|all", value_parser = rows)]
    accept_loss: Option<u64>,
    /// Start although `rollback --dry-run` finds a problem, such as a missing backup.
    #[arg(long)]
    anyway: bool,
}

const HELP: &str = "\
Changes: every member and database of the plan goes back to the old version; it cannot be undone.
  Run it again to retry a failed restore step or to accept a loss.
Ctrl-C: the restore may or may not have been committed; once it is, it continues without this
  command.
Exit codes: 0 the restore has started; 1 error; 3 a problem was found (LK3045); 4 rejected (LK3033:
  the point of no return is not passed, use abort; LK3016: the migrating node is not locked out yet;
  LK3009: pause it first).
Example:
  lockkeeper restore --reason 'migration broke half-way' && lockkeeper status --watch";

fn rows(text: &str) -> Result<u64, String> {
    if text == "all" {
        return Ok(UNCOUNTED);
    }
    match text.parse() {
        Ok(UNCOUNTED) | Err(_) => Err("a count of rows, or \"all\"".to_owned()),
        Ok(rows) => Ok(rows),
    }
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let id = reply::request_id();
    let call = async |client: OperatorClient| {
        client.restore(id.clone(), args.reason.clone(), args.accept_loss, args.anyway).await
    };
    let answer = context.session()?.change("restore the backup", call).await?;
    match reply::applied(context, answer, Exit::Error) {
        Ok(applied) => {
            let rollout = applied.rollout.map(|r| format!("rollout {r}: ")).unwrap_or_default();
            out::say(&format!(
                "{rollout}rolling back to the old version; follow with: lockkeeper status --watch"
            ));
            Ok(Exit::Done)
        }
        Err(exit) => Ok(exit),
    }
}
