//! `lockkeeper history`.

use super::{Context, parse, show};
use crate::{
    args::ViewOptions,
    error::CliError,
    exit::Exit,
    files::{Existing, write_text},
    out,
    render::{
        history::{self, Detail},
        moment::Moment,
    },
};
use lockkeeper_core::view::{HistoryView, StatusView};
use lockkeeper_pages::report;
use lockkeeper_proto::client::operator::ViewKind;
use std::path::{Path, PathBuf};

/// List past rollouts, or write a report of one.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    #[command(flatten)]
    reading: ViewOptions,
    /// Also show each rollout's events and changes: + done, - reverted, * still changed, ! failed.
    #[arg(long)]
    diff: bool,
    /// Write a self-contained, printable HTML report of this rollout: plan, approvals, times, outage,
    /// results, data loss and unreverted changes.
    #[arg(long, value_name = "ROLLOUT", conflicts_with_all = ["diff", "json"])]
    report: Option<u64>,
    /// Where to write it; - writes it to stdout. Otherwise to rollout-ROLLOUT.html here.
    #[arg(short, long, value_name = "FILE", requires = "report")]
    output: Option<PathBuf>,
    /// Replace the file if it exists with different content.
    #[arg(long, requires = "report")]
    force: bool,
}

const HELP: &str = "\
Changes: nothing; with --report one file here.
Ctrl-C: ends this command only.
Exit codes: 0 answered; 1 no agent answered, or no such rollout is known.
Example:
  lockkeeper history --diff
  lockkeeper history --report 4650 -o upgrade.html";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let session = context.session()?;
    let json = session.view(ViewKind::History, args.reading.linearizable).await?;
    if let Some(id) = args.report {
        let status = session.view(ViewKind::Status, false).await?;
        let cluster = parse::<StatusView>("status", &status)?.cluster;
        return write(&cluster, &parse("history", &json)?, id, &args);
    }
    let detail = if args.diff { Detail::Diff } else { Detail::Line };
    show("history", &json, args.reading.json, |view: &HistoryView, moment| {
        history::text(view, detail, moment, context.verbose)
    })
}

fn write(cluster: &str, view: &HistoryView, id: u64, args: &Args) -> Result<Exit, CliError> {
    let Some(entry) = view.rollouts.iter().find(|entry| entry.rollout.id == id) else {
        let known: Vec<String> = view.rollouts.iter().map(|entry| entry.rollout.id.to_string()).collect();
        let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
        out::say(&format!("there is no rollout {id}; known: {known}"));
        return Ok(Exit::Error);
    };
    let moment = Moment::system();
    let html = report(cluster, entry, &view.stamp, &|at| moment.full(at));
    match &args.output {
        Some(path) if path == Path::new("-") => out::exactly(&html)?,
        other => {
            let path = other.clone().unwrap_or_else(|| PathBuf::from(format!("rollout-{id}.html")));
            let existing = if args.force { Existing::Replace } else { Existing::Keep };
            write_text(&path, &html, crate::files::PRIVATE, existing)?;
            out::say(&format!("written to {}", path.display()));
        }
    }
    Ok(Exit::Done)
}
