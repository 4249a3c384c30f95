//! `lockkeeper operator revoke`.

use crate::{
    cmd::{Context, member, parse, reply},
    error::CliError,
    exit::Exit,
    out,
};
use lockkeeper_core::{
    ids::{ActorName, NameError},
    rollout::people::CredentialKind,
    view::TrustView,
};
use lockkeeper_proto::client::operator::{OperatorClient, TrustChange, ViewKind};

/// Revoke a person permanently, or a single certificate or console link.
///
/// All agents refuse it at once, also on open connections, and approvals given with it no longer count. A
/// revoked name cannot be reused: a name in the audit is one person.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The person's name; or uid:N, for the links that this user made on a node.
    #[arg(value_parser = person_name)]
    name: String,
    /// Only this certificate or link, from `operator list`. Revoking a certificate also revokes the links
    /// made with it.
    #[arg(long, value_parser = credential_id)]
    id: Option<String>,
    /// Only the person's console links.
    #[arg(long, conflicts_with = "id")]
    links: bool,
    /// The id is not listed, such as the serial number of a certificate that 0.2.0 issued.
    #[arg(long, requires = "id")]
    unlisted: bool,
    /// The reason; recorded in the audit log.
    #[arg(long)]
    reason: String,
}

const HELP: &str = "\
Changes: the revocation list in the replicated log. Needs the role admin, except for your own
  certificates and links. Revoking twice is the same as once.
Ctrl-C: it may or may not have been committed; check with `lockkeeper operator list`.
Exit codes: 0 revoked; 1 error (LK7025: no such certificate or link); 4 rejected.
Example:
  lockkeeper operator revoke eve --reason 'left the company'
  lockkeeper operator revoke alice --id 5c1f0b7e9a3d44c2b86e01f7d2a9c3e4 --reason 'laptop lost'
  lockkeeper operator revoke alice --links --reason 'posted in the wrong chat'";

fn is_local_user(name: &str) -> bool {
    name.strip_prefix("uid:").is_some_and(|uid| uid.parse::<u32>().is_ok())
}

fn person_name(text: &str) -> Result<String, NameError> {
    if is_local_user(text) { Ok(text.to_owned()) } else { ActorName::new(text).map(String::from) }
}

/// Also as openssl and browsers print serial numbers.
fn credential_id(text: &str) -> Result<String, &'static str> {
    let id = text.trim().trim_start_matches("serial=").replace(':', "").to_ascii_lowercase();
    let good = id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    if good { Ok(id) } else { Err("32 hex digits are needed; see lockkeeper operator list") }
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let Args { name, id, links, unlisted, reason } = args;
    if id.is_none() && !links && !is_local_user(&name) {
        let done =
            member::change(context, "revoke the operator", TrustChange::Revoke, &name, &reason).await?;
        if done == Exit::Done {
            out::say(&format!(
                "{name} is revoked: every agent refuses its certificates, also on open connections"
            ));
        }
        return Ok(done);
    }
    let session = context.session()?;
    let view: TrustView = parse("operators", &session.view(ViewKind::Trust, true).await?)?;
    let listed = view.credentials.iter().any(|(own, credential)| {
        credential.name == name
            && id.as_ref().map_or(credential.kind == CredentialKind::Link, |id| *id == own.0)
    });
    let what = id.as_ref().map_or("links".to_owned(), |id| format!("certificate or link {id}"));
    if !listed && !unlisted {
        return Err(CliError::NotListed(format!("the log lists no {what} of {name}")));
    }
    let request = reply::request_id();
    let revoke = async |client: OperatorClient| {
        client
            .revoke_credential(request.clone(), name.clone(), id.clone().unwrap_or_default(), reason.clone())
            .await
    };
    if let Err(exit) = reply::applied(context, session.change("revoke it", revoke).await?, Exit::Error) {
        return Ok(exit);
    }
    out::say(&format!("revoked: {what} of {name}"));
    Ok(Exit::Done)
}
