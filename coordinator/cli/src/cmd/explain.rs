//! `lockkeeper explain`.

use super::{Context, parse, parse_visible};
use crate::{error::CliError, exit::Exit, out, pages, render};
use lockkeeper_core::{
    plan::{Plan, Step},
    rollout::Why,
    view::{RolloutView, Stamp, StatusView, StepView},
};
use lockkeeper_proto::client::operator::ViewKind;
use serde::Serialize;
use std::path::PathBuf;

/// Explain an error code or a step of the rollout.
///
/// A code (LK4012, or a word from `status --why`) needs no cluster. A number is a step of the current
/// rollout: its action, state, result and why it is waiting. With --plan it also shows who runs it, how it is
/// undone, its timeouts and the product facts behind it.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// A code with a page, or a step's number.
    #[arg(value_name = "STEP|CODE", required_unless_present = "list")]
    what: Option<String>,
    /// The plan file, for more details of a step.
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Print it as JSON, with documented and stable keys (`docs/reference/scripting.md`).
    #[arg(long)]
    json: bool,
    /// List every code with its title.
    #[arg(long, conflicts_with_all = ["what", "plan", "json"])]
    list: bool,
}

const HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 explained; 1 unknown code or step, or no agent answered.
Example:
  lockkeeper explain LK4012
  lockkeeper explain 8 --plan upgrade.plan";

/// `explain CODE --json`.
#[derive(Debug, Serialize)]
struct Page {
    code: &'static str,
    title: &'static str,
    text: &'static str,
}

/// `explain STEP --json`.
#[derive(Debug, Serialize)]
struct Explained<'a> {
    #[serde(flatten)]
    stamp: &'a Stamp,
    rollout: u64,
    /// As `status` has it, and what it has on this step under `why`.
    step: &'a StepView,
    why: Vec<&'a Why>,
    /// As it stands in the plan file; none without one.
    planned: Option<&'a Step>,
}

impl Page {
    /// Every page begins with `# CODE: title`.
    fn of(page: &'static str) -> Self {
        let (first, text) = page.split_once('\n').unwrap_or((page, ""));
        let (code, title) = first.trim_start_matches("# ").split_once(": ").unwrap_or((first, ""));
        Self { code, title, text: text.trim() }
    }
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let Some(what) = args.what else {
        let titles = pages::PAGES.iter().map(|(code, text)| {
            let title = text.lines().next().unwrap_or_default().trim_start_matches('#').trim();
            if title.starts_with(code) { title.to_owned() } else { format!("{code}: {title}") }
        });
        out::data(&titles.collect::<Vec<_>>().join("\n"))?;
        return Ok(Exit::Done);
    };
    // `3005` may be a step of a large rollout, and is one where there is such a step.
    let page = pages::page(&what);
    match what.parse() {
        Ok(step) => match (explain_step(context, step, args.plan, args.json).await, page) {
            (Err(_), Some(page)) => show_page(page, args.json),
            (outcome, _) => outcome,
        },
        Err(_) => show_page(page.ok_or(CliError::UnknownCode(what))?, args.json),
    }
}

fn show_page(page: &'static str, as_json: bool) -> Result<Exit, CliError> {
    if as_json {
        show_json(&Page::of(page))?;
    } else {
        out::data(page)?;
    }
    Ok(Exit::Done)
}

async fn explain_step(
    context: &Context,
    number: u32,
    file: Option<PathBuf>,
    as_json: bool,
) -> Result<Exit, CliError> {
    let plan = match &file {
        None => None,
        Some(path) => match super::plan::read(context, path)? {
            Ok((plan, _)) => Some(plan),
            Err(exit) => return Ok(exit),
        },
    };
    let view: Option<StatusView> = match (status(context, as_json).await, &plan) {
        (Ok(view), _) => Some(view),
        // The file is enough to say what a step will do.
        (Err(_), Some(_)) => None,
        (Err(error), None) => return Err(error),
    };
    let rollout = view.as_ref().and_then(|view| Some((view, view.rollout.as_ref()?)));
    let ours = |rollout: &RolloutView| plan.as_ref().is_none_or(|plan| plan.hash.0 == rollout.plan);
    match (rollout.filter(|(_, rollout)| ours(rollout)), &plan) {
        (Some((view, rollout)), plan) => explain_done(context, view, rollout, number, plan.as_ref(), as_json),
        (None, Some(plan)) => explain_planned(plan, number, as_json),
        (None, None) => Err(CliError::NoRollout),
    }
}

async fn status(context: &Context, as_json: bool) -> Result<StatusView, CliError> {
    let json = context.session()?.view(ViewKind::Status, false).await?;
    if as_json { parse("status", &json) } else { parse_visible("status", &json) }
}

/// A step of a plan that was not applied, or not last.
fn explain_planned(plan: &Plan, number: u32, as_json: bool) -> Result<Exit, CliError> {
    let found = plan.every_step().find(|step| step.id.0 == number).ok_or_else(|| {
        let last = plan.every_step().map(|step| step.id.0).max().unwrap_or(0);
        CliError::NoStep { whose: format!("plan {}", plan.hash.short()), step: number, last }
    })?;
    if as_json {
        show_json(&serde_json::json!({ "plan": plan.hash.0, "planned": found }))?;
    } else {
        out::data(&render::step::planned(plan, found))?;
    }
    Ok(Exit::Done)
}

fn explain_done(
    context: &Context,
    view: &StatusView,
    rollout: &RolloutView,
    number: u32,
    plan: Option<&Plan>,
    as_json: bool,
) -> Result<Exit, CliError> {
    let found = rollout.steps.iter().find(|s| s.id == number).ok_or_else(|| {
        let last = rollout.steps.iter().map(|s| s.id).max().unwrap_or(0);
        CliError::NoStep { whose: format!("rollout {}", rollout.id), step: number, last }
    })?;
    if as_json {
        show_json(&Explained {
            stamp: &view.stamp,
            rollout: rollout.id,
            step: found,
            why: rollout.why.iter().filter(|why| render::picture::step_of(why) == Some(number)).collect(),
            planned: plan.and_then(|plan| plan.every_step().find(|s| s.id.0 == number)),
        })?;
    } else {
        let moment = render::moment::Moment::system();
        out::data(&render::step::text(view, rollout, found, plan, &moment, context.verbose))?;
    }
    Ok(Exit::Done)
}

fn show_json(value: &impl Serialize) -> Result<(), CliError> {
    let text = serde_json::to_string(value);
    let text = text.map_err(|e| CliError::BadAnswer { what: "explain", reason: e.to_string() })?;
    out::data(&render::json::pretty(&text))
}
