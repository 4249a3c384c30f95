//! `lockkeeper console`.

use super::Scene;
use crate::{
    error::CliError,
    exit::Exit,
    out,
    render::moment::{Moment, span},
};
use lockkeeper_core::identity::Role;
use lockkeeper_proto::client::operator::{ConsolePass, OperatorClient};
use sha2::{Digest as _, Sha256};

/// Print a link to the console: a page on which people follow a rollout, and decide about it.
///
/// Every agent serves it on its own port. Whoever opens the link is you there, with your role: to show others the page, use
/// --role viewer.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// What may be done with the link: your own role, or viewer; an admin can give any.
    #[arg(long, value_name = "ROLE")]
    role: Option<Role>,
    /// Print JSON: the links of all agents, and until when they can be opened.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Changes: the link is recorded in the log, so that it can be revoked; without a quorum you get an unrecorded one that can only
  view. For twelve hours the agents let browsers in without a certificate; they see nothing without such a link.
  With your certificate in the browser you need none.
Ctrl-C: ends this command only.
Exit codes: 0 printed; 1 nobody answered; 4 rejected (LK3027: your role cannot give that one).
Example:
  lockkeeper console
  lockkeeper console --role viewer";

pub async fn run(scene: &Scene, args: Args) -> Result<Exit, CliError> {
    let role = args.role.map(|role| role.to_string()).unwrap_or_default();
    let ask = async |client: OperatorClient| client.console(role.clone(), 0).await;
    let pass = scene.session()?.change("make a link to the console", ask).await?;
    let links: Vec<String> = pass.addresses.iter().map(|address| link(address, &pass)).collect();
    let ConsolePass { name, role, open_until, ends, root, id, unlisted, .. } = &pass;
    let authority = fingerprint(root);
    if !unlisted.is_empty() {
        out::say(&format!("note: the link is not recorded: {unlisted}"));
    }
    let listed = unlisted.is_empty() && !id.is_empty();
    if args.json {
        let told = serde_json::json!({
            "links": links, "name": name, "role": role, "open_until": open_until, "ends": ends, "authority": authority,
            "id": id, "listed": listed,
        });
        out::data(&format!("{told:#}"))?;
        return Ok(Exit::Done);
    }
    out::data(links.first().map_or("", String::as_str))?;
    let moment = Moment::system();
    let left = |until: u64| span(until.saturating_sub(moment.now));
    out::say(&format!("open it within {}; the page lasts until {}", left(*open_until), moment.clock(*ends)));
    out::say(&format!("whoever opens it is {name} there, with the role {role}"));
    if listed {
        out::say(&format!("to end it: lockkeeper operator revoke {name} --id {id} --reason TEXT"));
    }
    out::say(&format!(
        "if the browser does not know the certificate, compare its authority's SHA-256:\n  {authority}"
    ));
    Ok(Exit::Done)
}

fn link(address: &str, pass: &ConsolePass) -> String {
    format!("https://{address}/?pass={}", pass.pass)
}

/// As browsers show it.
fn fingerprint(der: &[u8]) -> String {
    Sha256::digest(der).iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
}
