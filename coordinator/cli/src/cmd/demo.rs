//! `lockkeeper demo`. Gives the demo its ways to the agents, and shows what it tells.

mod teller;

use super::Context;
use crate::{
    connect::{self, Where},
    error::CliError,
    exit::Exit,
    out,
};
use async_trait::async_trait;
use lockkeeper_demo::{
    fault::FaultKind,
    run::{self, DemoOptions, Interrupted},
    session::DemoSession,
};
use lockkeeper_proto::client::operator::{OperatorClient, ViewKind};
use std::path::{Path, PathBuf};
use teller::Teller;

/// Watch a sample upgrade on this machine; needs no setup or root.
///
/// Three agent processes upgrade three members of a small application with a shared database and a load
/// balancer, while a client sends requests. Every operator command is shown. The summary gives the migrating
/// node, a timeline, the downtime and the result of the safety checks. Takes about 15 seconds.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// How many members.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(3..=7))]
    members: u16,
    /// A fault to inject during the migration.
    #[arg(long, value_name = "FAULT", value_enum, default_value_t = FaultKind::None)]
    fault: FaultKind,
    /// Leave database, logs and the agents' stores in this directory, which must be new or empty.
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// Print one JSON object and nothing else.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Changes: nothing outside a temporary directory or --keep DIR; every process it starts is ended.
Ctrl-C: ends everything it started (exit 130).
Exit codes: 0 completed with one migration (fail-migration: rolled back), no failed request outside
  the outage, all temporary changes reverted and all safety checks passed; 1 anything else, including
  a fault that missed the migration (fault-missed); 130 Ctrl-C.
Example:
  lockkeeper demo
  lockkeeper demo --fault kill-leader --keep /tmp/demo && python3 tests/oracle/demo.py --keep /tmp/demo";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let say = if args.json { Teller::silent() } else { Teller::aloud(context.style.terminal) };
    let wish = DemoOptions { members: args.members, fault: args.fault, keep: args.keep };
    let finished = match run::run(&wish, open, &say).await {
        Ok(finished) => finished,
        Err(error) if error.is::<Interrupted>() => {
            out::say(&error.to_string());
            return Ok(Exit::Interrupted);
        }
        Err(error) => {
            out::say(&format!("error: {error:#}"));
            return Ok(Exit::Error);
        }
    };
    if args.json {
        let json = serde_json::to_string(&finished.result);
        out::data(&json.map_err(|e| CliError::BadAnswer { what: "demo", reason: e.to_string() })?)?;
    } else {
        out::data(&format!("\n{}", finished.text))?;
    }
    let shortcomings = finished.result.shortcomings();
    for text in &shortcomings {
        out::say(&format!("error: {text}"));
    }
    Ok(if shortcomings.is_empty() { Exit::Done } else { Exit::Error })
}

/// As for any other command with this context.
fn open(context: &Path) -> anyhow::Result<Box<dyn DemoSession>> {
    let place = Where { context: Some(context.display().to_string()), socket: None, contexts: None };
    Ok(Box::new(place.session()?))
}

#[async_trait(?Send)]
impl DemoSession for connect::Session {
    fn agents(&self) -> Vec<OperatorClient> {
        self.ways().iter().map(|way| way.client.clone()).collect()
    }

    async fn view(&self, kind: ViewKind) -> anyhow::Result<String> {
        Ok(self.view(kind, false).await?)
    }
}
