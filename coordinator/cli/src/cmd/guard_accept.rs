//! `lockkeeper guard accept`.

use super::{Context, reply};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_proto::client::operator::OperatorClient;

pub const HELP: &str = "\
Changes: records the pair in the cluster and in its audit. Nothing is started or stopped.
Ctrl-C: it may or may not have been recorded; run it again.
Exit codes: 0 accepted; 1 error (LK8026: the members differ, or something does not answer); 4 rejected
  (LK3028: a rollout is active).
Example:
  lockkeeper guard accept --reason 'CHG-12: post-deployment migration'";

pub async fn run(context: &Context, reason: &str) -> Result<Exit, CliError> {
    let id = reply::request_id();
    let ask = async |client: OperatorClient| client.accept_schema(id.clone(), reason.to_owned()).await;
    let answer = context.session()?.change("accept the release and schema", ask).await?;
    if let Err(exit) = reply::applied(context, answer, Exit::Error) {
        return Ok(exit);
    }
    out::say(
        "the boot guard now accepts the installed release with the present schema; `lockkeeper audit show` names both",
    );
    Ok(Exit::Done)
}
