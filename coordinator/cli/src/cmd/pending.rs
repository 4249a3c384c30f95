//! The plan that waits for approval: reading, submitting and withdrawing it.

use super::{Context, parse, reply};
use crate::{
    connect::Session,
    error::CliError,
    exit::Exit,
    out,
    render::{self, moment::Moment, visible},
};
use lockkeeper_core::{
    plan::{self, Plan, PlanReport, trial::Tried},
    view::pending::PendingView,
};
use lockkeeper_proto::client::operator::OperatorClient;
use std::time::Duration;

const SUMMARY_WITHIN: Duration = Duration::from_secs(2);

/// The submitted plan, unless it was started, withdrawn or is outdated.
pub async fn open(session: &Session) -> Result<Option<PendingView>, CliError> {
    let ask = async |client: OperatorClient| match client.pending(true).await {
        // Agents before 0.3.0 keep no submitted plan.
        Err(status) if status.code() == tonic::Code::Unimplemented => Ok("null".to_owned()),
        other => other,
    };
    let json = session.read("read the submitted plan", ask).await?;
    Ok(parse::<Option<PendingView>>("the submitted plan", &json)?.filter(|pending| pending.state.is_open()))
}

/// A paragraph about the submitted plan for `status`, which must answer quickly and without a quorum.
pub async fn summary(session: &Session) -> Option<String> {
    // `select_ok` needs at least one.
    session.ways().first()?;
    let asked = session.ways().iter().map(|way| Box::pin(async move { way.client.pending(false).await }));
    let (json, _) =
        tokio::time::timeout(SUMMARY_WITHIN, futures::future::select_ok(asked)).await.ok()?.ok()?;
    let plan = parse::<Option<PendingView>>("the submitted plan", &json)
        .ok()?
        .filter(|plan| plan.state.is_open())?;
    let line = format!(
        "Plan {} ({} -> {}) by {} has {} and has not been started.",
        plan.plan.short(),
        plan.from,
        plan.to,
        plan.by,
        approvals(&plan)
    );
    Some(format!("{}\n\n", visible::line(&line)))
}

pub fn plan_of(file: &str) -> Result<Plan, CliError> {
    plan::read_plan("the plan", file)
        .map_err(|report| CliError::BadAnswer { what: "the plan", reason: report.text() })
}

/// Prints the plan with its trial and who submitted it.
pub fn show(context: &Context, pending: &PendingView, plan: &Plan) -> Result<(), CliError> {
    let mut text = PlanReport::new(plan, None, Vec::new()).text(super::plan::glyphs(context));
    if pending.trials.is_empty() {
        text += "\nThis upgrade was not tested in a trial.\n";
    } else {
        let tried = Tried { trials: pending.trials.clone(), ..Tried::default() };
        text += &format!("\nTrial:\n{}", render::trial::text(&tried, render::paint::Paint(false)));
    }
    text += &format!(
        "Submitted by {} at {}; {}.",
        pending.by,
        Moment::system().since(pending.at.0),
        approvals(pending)
    );
    out::data(&visible::lines(&text))
}

/// `1 of 2 approvals (alice)`.
pub fn approvals(pending: &PendingView) -> String {
    let names: Vec<&str> = pending.approvals.iter().map(|approval| approval.by.as_str()).collect();
    let by = if names.is_empty() { String::new() } else { format!(" ({})", names.join(", ")) };
    format!("{} of {} approvals{by}", names.len(), pending.approvals_needed)
}

/// Where approvers find a submitted plan.
pub const HOW_TO_APPROVE: &str =
    "An approver runs `lockkeeper approve`, or opens the console (link: `lockkeeper console`).";

pub async fn submit(context: &Context, session: &Session, file: &str) -> Result<Result<(), Exit>, CliError> {
    let id = reply::request_id();
    let ask = async |client: OperatorClient| match client.submit(id.clone(), file.to_owned()).await {
        Err(status) if status.code() == tonic::Code::Unimplemented => Ok(None),
        other => other.map(Some),
    };
    let Some(answer) = session.change("submit the plan", ask).await? else {
        out::say("this agent is older than 0.3.0; use a plan file instead: lockkeeper plan --help");
        return Ok(Err(Exit::Error));
    };
    Ok(reply::applied(context, answer, Exit::Rejected).map(drop))
}

pub async fn withdraw(context: &Context, reason: &str) -> Result<Exit, CliError> {
    let session = context.session()?;
    let Some(pending) = open(&session).await? else {
        out::say("no plan is waiting for approval");
        return Ok(Exit::Done);
    };
    let id = reply::request_id();
    let ask = async |client: OperatorClient| {
        client.withdraw(id.clone(), pending.plan.0.clone(), reason.to_owned()).await
    };
    if let Err(exit) =
        reply::applied(context, session.change("withdraw the plan", ask).await?, Exit::Rejected)
    {
        return Ok(exit);
    }
    out::say(&format!("withdrawn: plan {}, {} -> {}", pending.plan.short(), pending.from, pending.to));
    Ok(Exit::Done)
}
