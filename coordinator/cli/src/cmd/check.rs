//! `lockkeeper check`.

use super::Scene;
use crate::{error::CliError, exit::Exit, out, render};
use lockkeeper_core::preflight::{self, Finding};
use lockkeeper_proto::client::operator::OperatorClient;

/// Preflight: look at every member, database and balancer, and say what would stand in a rollout's way.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// Check the plan for this version: also the new release's programs and files.
    #[arg(long, value_name = "VERSION", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    to: Option<String>,
    /// List the checks that passed too.
    #[arg(long)]
    all: bool,
    /// Print the findings as JSON.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Tries by harmless real acts what a rollout will need, on every agent that could be told to do it:
makes a login in a transaction that is taken back, ends a session of its own, asks each balancer
whether its servers may be set, looks for room for two copies, and asks whether replication could
be off and whether running applications answer as ready. One agent restores each database's
structure, without rows, into a database of its own. Sessions of nobody's are named.
Beside a running rollout it only looks. What is slow is named, with a warning, and all else is
told. Where agent.toml has [isolation], nft -c checks the rules by which a copy would cut its
network. Who lacks that section is named, which does not change the exit code.

Changes: nothing that outlives the check.
Ctrl-C: ends this command only.
Exit codes: 0 all in order; 1 error; 2 warnings only; 3 something would block a rollout.
Example:
  lockkeeper check --to 26.5.0 && lockkeeper plan --to 26.5.0 -o night.plan";

#[derive(serde::Deserialize)]
struct Checked {
    findings: Vec<Finding>,
    to: Option<String>,
}

pub async fn run(scene: &Scene, args: Args) -> Result<Exit, CliError> {
    let look = async |client: OperatorClient| client.check(args.to.clone().unwrap_or_default()).await;
    let checked = scene.session()?.look("check the cluster", look).await?;
    if args.to.is_some() && super::parse::<Checked>("the check", &checked.json)?.to.is_none() {
        out::say("this agent is older than 0.3.0 and does not know --to; update it, or leave --to out");
        return Ok(Exit::Error);
    }
    if args.json {
        out::data(&render::json::pretty(&checked.json))?;
    } else if args.all {
        let Checked { mut findings, .. } = super::parse_visible("the check", &checked.json)?;
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
        out::view(&preflight::text(&findings))?;
    } else {
        out::view(&checked.text)?;
    }
    Ok(match (checked.blocked, checked.warnings) {
        (0, 0) => Exit::Done,
        (0, _) => Exit::Changes,
        (_, _) => Exit::Blocked,
    })
}
