//! `lockkeeper console`.

use super::Context;
use crate::{
    error::CliError,
    exit::Exit,
    out,
    render::moment::{Moment, span},
};
use lockkeeper_core::{identity::Role, time::Millis};
use lockkeeper_proto::client::operator::{ConsolePass, OperatorClient};
use sha2::{Digest as _, Sha256};

/// Print a link to the web console.
///
/// The console shows the rollout and lets you approve, retry and roll back. Whoever opens the link acts in your name and with
/// your role; to share the page, use --role viewer.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// What may be done with the link: your own role, or viewer; an admin can give any.
    #[arg(long, value_name = "ROLE")]
    role: Option<Role>,
    /// How long the link can be opened, such as 2h or 7d; at most 30d. Default: 10min, for a viewer 12h.
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    valid: Option<u64>,
    /// Print JSON: the links of all agents, and until when they can be opened.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Changes: the link is recorded in the log, so that it can be revoked; without a quorum you get an unrecorded one that can only
  view. While it lasts, the agents accept browsers without a certificate; those see nothing without a link.
  With your certificate in the browser you need none.
Ctrl-C: ends this command only.
Exit codes: 0 printed; 1 nobody answered; 4 rejected (LK3027: your role cannot give that one).
Example:
  lockkeeper console
  lockkeeper console --role viewer --valid 7d";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let role = args.role.map(|role| role.to_string()).unwrap_or_default();
    let ask = async |client: OperatorClient| client.console(role.clone(), args.valid.unwrap_or(0)).await;
    let pass = context.session()?.change("make a link to the console", ask).await?;
    // Browsers do not send a fragment, so the pass stays out of a proxy's access log.
    let public =
        (!pass.public_url.is_empty()).then(|| format!("{}?open#pass={}", pass.public_url, pass.pass));
    let links: Vec<String> =
        public.into_iter().chain(pass.addresses.iter().map(|address| link(address, &pass))).collect();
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
    out::say(&format!("whoever opens it acts as {name}, with the role {role}"));
    if listed {
        out::say(&format!("to revoke it: lockkeeper operator revoke {name} --id {id} --reason TEXT"));
    }
    if pass.public_url.is_empty() {
        out::say(&format!(
            "if the browser does not know the certificate, compare its authority's SHA-256:\n  {authority}"
        ));
    }
    Ok(Exit::Done)
}

fn seconds(text: &str) -> Result<u64, &'static str> {
    let days = text.strip_suffix('d').and_then(|days| days.parse::<u64>().ok()?.checked_mul(24 * 3_600));
    let seconds = days.or_else(|| Some(Millis::parse(text).ok()?.0 / 1000));
    seconds.filter(|seconds| *seconds > 0).ok_or("expected a duration such as 30min, 2h or 7d")
}

fn link(address: &str, pass: &ConsolePass) -> String {
    format!("https://{address}/?pass={}", pass.pass)
}

/// As browsers show it.
fn fingerprint(der: &[u8]) -> String {
    Sha256::digest(der).iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
}
