//! `lockkeeper logs`.

use super::{Context, parse};
use crate::{error::CliError, exit::Exit, out, render::visible};
use lockkeeper_core::{
    ids::{Attempt, RolloutId, StepId},
    observe::OutputQuery,
    view::logs::LogsView,
};
use lockkeeper_proto::client::operator::OperatorClient;
use std::time::Duration;

/// Show a step's output, from whichever host ran it.
///
/// Secrets are masked. The output goes to standard output; the attempt's name and result go to standard
/// error.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The step's number, as in `lockkeeper status --why`.
    #[arg(value_name = "STEP")]
    step: u32,
    /// An earlier attempt, counted from 1; without it the latest.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    attempt: Option<u32>,
    /// An earlier rollout, as in `lockkeeper history`; without it the latest.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    rollout: Option<u64>,
    /// Keep printing until the attempt ends; wait for it if it has not begun.
    #[arg(short, long)]
    follow: bool,
    /// Print the attempt and its output as JSON.
    #[arg(long, conflicts_with = "follow")]
    json: bool,
}

const HELP: &str = "\
Changes: nothing.
Ctrl-C: ends only the printing.
Exit codes: 0 shown, even if the step failed; 1 error; 4 no such attempt, or its host does not
  answer (LK3044).
Example:
  lockkeeper logs 16 --follow
  lockkeeper logs 16 --attempt 1";

const FOLLOW_EVERY: Duration = Duration::from_millis(500);

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let session = context.session()?;
    let mut query = OutputQuery {
        rollout: RolloutId(args.rollout.unwrap_or(0)),
        step: StepId(args.step),
        attempt: Attempt(args.attempt.unwrap_or(0)),
        offset: 0,
    };
    let (mut named, mut whole, mut in_line) = (None, String::new(), false);
    let mut view = loop {
        let json =
            session.look("read the output", async |client: OperatorClient| client.logs(query).await).await?;
        let view: LogsView = parse("logs", &json)?;
        let part = view.output.clone().unwrap_or_default();
        if args.json {
            whole += &part.text;
        } else {
            if named.replace(view.attempt) != Some(view.attempt) {
                out::say(&heading(&view));
            }
            let text = visible::lines(&part.text.replace("\r\n", "\n").replace('\r', "\n"));
            in_line = text.chars().next_back().map_or(in_line, |last| last != '\n');
            out::exactly(&text)?;
        }
        query = OutputQuery { rollout: view.rollout, attempt: view.attempt, offset: part.next, ..query };
        match (part.more, args.follow && view.open) {
            (true, _) => {}
            (false, true) => tokio::time::sleep(FOLLOW_EVERY).await,
            (false, false) => break view,
        }
    };
    if args.json {
        view.output.iter_mut().for_each(|output| output.text = std::mem::take(&mut whole));
        out::data(&format!("{:#}", serde_json::json!(view)))?;
    } else if view.attempt.0 > 0 {
        out::exactly(if in_line { "\n" } else { "" })?;
        out::say(&ending(&view));
    }
    Ok(Exit::Done)
}

fn heading(view: &LogsView) -> String {
    let step = format!("rollout {}, step {} ({})", view.rollout, view.step, view.title);
    let host = view.member.as_ref().map(|member| format!(" on {member}")).unwrap_or_default();
    match view.attempt.0 {
        0 => format!("{step} has not run"),
        attempt => format!("{step}, attempt {attempt} of {}{host}", view.attempts),
    }
}

fn ending(view: &LogsView) -> String {
    let silent = if view.output.as_ref().is_none_or(|output| output.next == 0) { "no output; " } else { "" };
    let state = if view.open { "still running" } else { &view.state };
    visible::line(format!("{silent}{state}: {}", view.report).trim_end_matches(": "))
}
