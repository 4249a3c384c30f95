//! `lockkeeper notify`.

use super::{Context, parse};
use crate::{
    error::CliError,
    exit::Exit,
    out,
    render::{table::Table, visible},
};
use lockkeeper_core::rollout::notify_test::TestReport;
use lockkeeper_proto::client::operator::OperatorClient;

/// Test notices by mail, chat, webhook or program.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    Test(Test),
}

/// Send a test notice to every notify target of the applied cluster file.
///
/// The leading agent sends it like a real notice, with its own secrets, certificates and network, but does not retry. Needs the
/// role operator.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
struct Test {
    /// Send from this node instead of the leader.
    #[arg(long, value_name = "NODE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    from: Option<String>,
    /// Send one from every voter, since any of them may lead during an upgrade.
    #[arg(long, conflicts_with = "from")]
    all_voters: bool,
    /// Print the results as JSON.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Changes: nothing in the cluster. Every target gets a notice, which may page somebody.
Ctrl-C: stops waiting; notices may have been sent already.
Exit codes: 0 every target accepted it; 1 a target failed, there is none (LK3111), or another error; 4 not permitted.
Example:
  lockkeeper notify test
  lockkeeper notify test --all-voters --json";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let Command::Test(args) = args.command;
    let session = context.session()?;
    if !args.json {
        out::say(&format!(
            "Sending a test notice; targets have {} to answer.",
            lockkeeper_adapters::notify::LIMIT
        ));
    }
    let call = async |client: OperatorClient| client.notify_test(args.from.as_deref(), args.all_voters).await;
    let report: TestReport = parse("notify test", &session.look("send a test notice", call).await?)?;
    let failed = report.results.iter().filter(|result| result.error.is_some()).count();
    if args.json {
        out::data(&format!("{:#}", serde_json::json!(report)))?;
    } else {
        out::view(&table(&report))?;
        out::say(&match failed {
            0 => "Every target accepted the notice. Check that it arrived.".to_owned(),
            _ => format!("{failed} of {} deliveries failed.", report.results.len()),
        });
    }
    Ok(if failed == 0 { Exit::Done } else { Exit::Error })
}

fn table(report: &TestReport) -> String {
    let mut table = Table::new(["FROM", "ENTRY", "TARGET", "RESULT"]);
    for result in &report.results {
        let outcome =
            result.error.as_ref().map_or_else(|| "accepted".to_owned(), |why| format!("FAILED: {why}"));
        table.row([
            result.node.to_string(),
            result.entry.to_string(),
            visible::line(&result.target),
            visible::line(&outcome),
        ]);
    }
    table.text()
}
