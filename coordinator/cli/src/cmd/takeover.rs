//! `lockkeeper takeover`: another member takes up the upgrade of a database whose upgrader was lost or failed.

use super::{Scene, reply};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_core::ids::{DatabaseName, MemberName};
use lockkeeper_proto::client::operator::OperatorClient;

/// Let another attempt follow a lost or failed upgrade of a database.
///
/// Accepted only when the upgrader is proven out of the database and the database was judged: `untouched` is granted
/// anew, with a higher token; `finished` is recorded as done; `touched` is granted anew only if the upgrade tool
/// resumes, else only with `--restore-first`. Run again before the next attempt begins, it names another member.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The database, as in the cluster file.
    #[arg(value_name = "DATABASE")]
    database: DatabaseName,
    /// Who makes the next attempt; it must be an upgrader of the plan, and the rollout waits until it is there.
    /// Without it the election chooses among those that are heard of, the lost one last.
    #[arg(long, value_name = "MEMBER")]
    to: Option<MemberName>,
    /// Put the proven backup set back before the next attempt. Members stay out and stopped, so nothing that users wrote
    /// is lost; the database that was touched is kept beside, closed.
    #[arg(long)]
    restore_first: bool,
    /// Why; kept in the history.
    #[arg(long)]
    reason: String,
}

const HELP: &str = "\
Changes: the rollout's state. A halted rollout goes on, with a new grant that carries a higher token; what the earlier
upgrader still writes is refused by the database, or diverted.
Ctrl-C: it may or may not have been committed; look with `lockkeeper status`. Running it twice does no harm.
Exit codes: 0 taken over, or recorded as done; 1 error; 4 rejected (LK3031: not proven out yet, or nothing to take over;
LK3019: it was touched, so --restore-first or `lockkeeper rollback`).
Example:
  lockkeeper takeover main --reason 'n2 lost its power supply' && lockkeeper status --watch
  lockkeeper takeover main --to n3 --reason 'n2 lost its power supply'
  lockkeeper takeover main --restore-first --reason 'n2 lost its power supply'";

/// A tool that ended well and was judged `touched` would be judged so again.
const SAME_JUDGE: &str = "the next attempt is judged by the same plan. If schema.query or schema.after is wrong: lockkeeper pause now, \
                          correct the cluster file, then lockkeeper plan --amend";

pub async fn run(scene: &Scene, args: Args) -> Result<Exit, CliError> {
    let id = reply::request_id();
    let to = args.to.as_ref().map(ToString::to_string).unwrap_or_default();
    let call = async |client: OperatorClient| {
        let (database, reason) = (args.database.to_string(), args.reason.clone());
        client.takeover(id.clone(), database, to.clone(), args.restore_first, reason).await
    };
    let answer = scene.session()?.change("take the upgrade over", call).await?;
    match reply::applied(scene, answer, Exit::Error) {
        Ok(_) => {
            out::say(&format!("{} is taken over; follow with: lockkeeper status --watch", args.database));
            if args.restore_first {
                out::say(SAME_JUDGE);
            }
            Ok(Exit::Done)
        }
        Err(exit) => Ok(exit),
    }
}
