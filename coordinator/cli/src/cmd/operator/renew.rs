//! `lockkeeper operator renew`.

use crate::{
    cmd::{Context, parse, reply},
    error::CliError,
    exit::Exit,
    out,
    render::moment::Moment,
};
use lockkeeper_core::{ids::ActorName, view::TrustView};
use lockkeeper_proto::client::operator::{OperatorClient, ViewKind};

/// Allow people to renew expired certificates.
///
/// Each person's next command then fetches a new certificate for the key that they have, so no files are
/// handed over. If all admins are locked out, run this as root on any node.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// Who may renew.
    #[arg(value_name = "NAME", required_unless_present = "all")]
    names: Vec<ActorName>,
    /// Everybody who is not revoked. Revoke those who have left first.
    #[arg(long, conflicts_with = "names")]
    all: bool,
}

const HELP: &str = "\
Changes: a permission in the log to renew each person's newest certificate once. It lasts 14 days,
  counted from the certificate's end if that is later. Needs the role admin.
Ctrl-C: it may or may not have been committed; repeating it is harmless.
Exit codes: 0 permitted; 1 error; 4 rejected.
Example:
  lockkeeper operator renew --all
  lockkeeper operator renew alice bob";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let (session, id) = (context.session()?, reply::request_id());
    let names: Vec<String> = args.names.iter().map(ToString::to_string).collect();
    let permit =
        async |client: OperatorClient| client.permit_renewal(id.clone(), names.clone(), args.all).await;
    if let Err(exit) =
        reply::applied(context, session.change("permit the renewal", permit).await?, Exit::Error)
    {
        return Ok(exit);
    }
    let view: TrustView = parse("operators", &session.view(ViewKind::Trust, true).await?)?;
    for person in view.operators.iter().filter(|person| args.all || names.contains(&person.name)) {
        if let Some(until) = person.renewable_until {
            out::say(&format!("{} may renew until {}", person.name, Moment::system().stamp(until)));
        }
    }
    for name in names.iter().filter(|name| view.operators.iter().all(|person| person.name != **name)) {
        out::say(&format!(
            "warning: {name} is not listed; that is right only for the first admin of a cluster founded by 0.2.0 or older"
        ));
    }
    out::say("a person's next command after the certificate's end renews it");
    Ok(Exit::Done)
}
