//! `lockkeeper rehearse`: a shell over `plan`, `apply` and `history` of the clones' group. Production is not asked.

use super::{Context, apply, follow, parse, plan, status::freshest};
use crate::{
    connect::{Session, Where},
    error::CliError,
    exit::Exit,
    files::{Existing, write_text},
    out,
    render::picture,
};
use lockkeeper_core::{
    ids::ClusterId,
    plan::{Plan, PlanReport, Timings, read_plan},
    time::Millis,
    view::{HistoryView, MemberRole, MemberView, StatusView},
};
use lockkeeper_proto::client::operator::{OperatorClient, ViewKind};
use serde::Deserialize;
use std::path::PathBuf;

/// Run a plan on isolated clones first, and measure it.
///
/// The clones form a separate cluster with production's profile and a database restored from backup. They
/// plan and run the same upgrade. Step durations are written to a file for `lockkeeper plan --timings`.
/// Running it again attaches to a running rehearsal, or reports the finished one.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The plan file of the real rollout.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The group of the clones: the name of a context, or a context file.
    #[arg(long, value_name = "NAME|FILE")]
    clones: String,
    /// Write the timings file here.
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,
    /// Replace the file if it exists with different content.
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation; required without a terminal.
    #[arg(long)]
    yes: bool,
}

const HELP: &str = "\
Changes: the clones are upgraded; here one file is written. Production is not changed.
Ctrl-C: stops watching (exit 130); the rehearsal continues. The same command attaches again.
Exit codes: 0 measured; 1 error; 3 unsuitable clones (LK7023: isolation not verified, the production
  cluster, or a different upgrade); 4 rejected; 5 the rehearsal halted and needs an operator; 64 no
  terminal and no --yes.
Example:
  lockkeeper rehearse upgrade.plan --clones clones/library.toml -o upgrade.timings
  lockkeeper plan --to 26.5.0 --timings upgrade.timings -o amended.plan";

/// What the view of operators and authorities says of the group.
#[derive(Deserialize)]
struct Group {
    cluster_id: ClusterId,
}

/// A rehearsal that is done.
struct Rehearsal {
    timings: Timings,
    outage: Option<Millis>,
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let (wanted, _) = match plan::read(context, &args.file)? {
        Ok(read) => read,
        Err(exit) => return Ok(exit),
    };
    let place = Where { context: Some(args.clones), socket: None, contexts: context.place.contexts.clone() };
    // What is said on the way names the clones, not production.
    let context = &Context { place, style: context.style, verbose: context.verbose };
    let session = context.session()?;
    let group: Group = parse("the clones' group", &session.view(ViewKind::Trust, true).await?)?;
    if group.cluster_id == wanted.bound.cluster_id {
        return Err(CliError::Clones("their group has the plan's cluster id, so it is production's".into()));
    }
    let status = freshest(&session).await?;
    all_isolated(&status)?;
    // Clones that were put back since are rehearsed once more.
    let is_there = |member: &MemberView| {
        member.role != MemberRole::Member
            || member.app_version.as_ref().is_none_or(|v| *v == wanted.to.to_string())
    };
    let before = if status.members.iter().all(is_there) { measured(&session, &wanted).await? } else { None };
    let rehearsal = match before {
        Some(rehearsal) => rehearsal,
        None => {
            let exit = carry_out(context, &session, &status, &wanted, args.yes).await?;
            if exit == Exit::Interrupted {
                out::say("to get the timings, run the same `lockkeeper rehearse` again");
            }
            if exit != Exit::Done {
                return Ok(exit);
            }
            let none = || CliError::Clones("their last rollout did not complete the plan's upgrade".into());
            measured(&session, &wanted).await?.ok_or_else(none)?
        }
    };
    // One that was opened meanwhile may have worked with production: what that took is no forecast.
    all_isolated(&freshest(&session).await?)?;
    let existing = if args.force { Existing::Replace } else { Existing::Keep };
    write_text(&args.output, &rehearsal.timings.text(), 0o644, existing)?;
    let forecast = PlanReport::new(&wanted, None, Vec::new()).forecast.outage;
    let outage = rehearsal.outage.map_or("none".to_owned(), |outage| outage.to_string());
    out::data(&format!("outage on the clones: {outage}; forecast of the plan: {forecast}"))?;
    let file = args.output.display();
    out::say(&format!("written to {file}; next: lockkeeper plan --to {} --timings {file}", wanted.to));
    Ok(Exit::Done)
}

/// Refuses clones of which one could reach production.
fn all_isolated(status: &StatusView) -> Result<(), CliError> {
    let open = status.members.iter().filter(|member| !(member.isolated && member.isolation_proven));
    let names: Vec<&str> = open.map(|member| member.name.as_str()).collect();
    if names.is_empty() && !status.members.is_empty() {
        return Ok(());
    }
    Err(CliError::Clones(format!("not verified to be isolated: {}", names.join(", "))))
}

/// What the clones' last rollout took, if it completed the way of the plan.
async fn measured(session: &Session, wanted: &Plan) -> Result<Option<Rehearsal>, CliError> {
    let mut view: HistoryView = parse("history", &session.view(ViewKind::History, true).await?)?;
    let Some(last) = view.rollouts.pop() else { return Ok(None) };
    let outage = picture::outage_ms(&last.rollout, view.stamp.as_of).map(Millis);
    let timings = last.timings.filter(|timings| timings.fits(wanted));
    Ok(timings.map(|timings| Rehearsal { timings, outage }))
}

/// Lets the clones go the plan's way, or attaches to them while they do.
async fn carry_out(
    context: &Context,
    session: &Session,
    status: &StatusView,
    wanted: &Plan,
    yes: bool,
) -> Result<Exit, CliError> {
    let format = follow::Format::for_reader(context);
    if status.rollout.as_ref().is_some_and(|rollout| !picture::is_over(rollout)) {
        return follow::active(context, session, format).await;
    }
    let (to, strategy) = (wanted.to.to_string(), wanted.strategy.as_str().to_owned());
    let ask = async |client: OperatorClient| {
        client.plan(to.clone(), strategy.clone(), wanted.adopt.is_some()).await
    };
    let planned = session.look("make the clones' plan", ask).await?;
    if !planned.faults.is_empty() {
        out::say(&planned.faults);
        return Ok(Exit::Error);
    }
    if planned.plan.is_empty() {
        return Err(CliError::Clones(format!("they have {to} already")));
    }
    let own = read_plan("the clones' plan", &planned.plan)
        .map_err(|report| CliError::BadAnswer { what: "plan", reason: report.text() })?;
    rehearses(&own, wanted)?;
    if !yes {
        let members: Vec<&str> = own.bound.members.keys().map(|member| member.as_str()).collect();
        let (cluster, members) = (&own.cluster, members.join(", "));
        out::confirm(&format!("Upgrade the clones {members} of {cluster} from {} to {to}?", own.from))?;
    }
    match apply::start(context, session, &planned.plan, false, &[], None, std::time::Duration::ZERO).await? {
        Ok((rollout, index)) => follow::follow(context, session, rollout, index, format).await,
        Err(exit) => Ok(exit),
    }
}

/// Refuses a plan that would say nothing of the wanted one, or that somebody would have to approve.
fn rehearses(own: &Plan, wanted: &Plan) -> Result<(), CliError> {
    // What will be measured has to fit.
    if !Timings::new(own, |_| None).fits(wanted) {
        let way = |plan: &Plan| {
            let digest = plan.bound.profile_digest.get(..8).unwrap_or_default().to_owned();
            format!("{} -> {} by profile {} ({digest})", plan.from, plan.to, plan.bound.profile)
        };
        return Err(CliError::Clones(format!("they would upgrade {}, the plan {}", way(own), way(wanted))));
    }
    match own.policy.approvals {
        0 => Ok(()),
        n => Err(CliError::Clones(format!(
            "their plan needs {n} approvals; set approvals = 0 in the clones' cluster file"
        ))),
    }
}
