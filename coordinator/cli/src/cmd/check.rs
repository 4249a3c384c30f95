//! `lockkeeper check`.

use super::Context;
use crate::{connect::Session, error::CliError, exit::Exit, out, render};
use lockkeeper_core::preflight::{self, Finding};
use lockkeeper_proto::client::operator::{self, OperatorClient};

/// Run the preflight checks on members, databases and load balancers.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// Check the plan for this version: also the new release's programs and files.
    #[arg(long, value_name = "VERSION", value_parser = crate::args::target_text())]
    to: Option<String>,
    /// List the checks that passed too.
    #[arg(long)]
    all: bool,
    /// Print the findings as JSON.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Tests what a rollout needs, from every agent that might run the step: creates a login in a
transaction that is rolled back, terminates one of its own sessions, and checks load balancer
permissions, disk space for two copies, whether replication can be paused, and application health.
One agent restores each database's schema, without rows, into a scratch database. Unknown database
clients are listed. During a rollout only read-only checks run. A check that times out gives a
warning. If agent.toml has [isolation], its rules are checked with nft -c; hosts without it are
listed, which does not change the exit code.

Changes: nothing permanent.
Ctrl-C: ends this command only.
Exit codes: 0 passed; 1 error; 2 warnings only; 3 something would block a rollout.
  Advice, such as on isolation or earlier trials, does not change the code.
Example:
  lockkeeper check --to 26.5.0 && lockkeeper plan --to 26.5.0 -o upgrade.plan";

#[derive(serde::Deserialize)]
pub struct CheckOutput {
    /// Every result, passed checks included.
    pub findings: Vec<Finding>,
    to: Option<String>,
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let checked = ask(&context.session()?, args.to.clone()).await?;
    if args.to.is_some() && super::parse::<CheckOutput>("the check", &checked.json)?.to.is_none() {
        out::say("this agent is older than 0.3.0 and does not know --to; update it, or leave --to out");
        return Ok(Exit::Error);
    }
    if args.json {
        out::data(&render::json::pretty(&checked.json))?;
    } else if args.all {
        let CheckOutput { mut findings, .. } = super::parse_visible("the check", &checked.json)?;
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

/// Runs the checks of the upgrade to a version, or of any next one.
pub async fn ask(session: &Session, to: Option<String>) -> Result<operator::CheckAnswer, CliError> {
    let look = async |client: OperatorClient| client.check(to.clone().unwrap_or_default()).await;
    session.look("check the cluster", look).await
}
