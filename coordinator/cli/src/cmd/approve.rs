//! `lockkeeper approve`.

use super::{Context, pending, plan, reply};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_core::{identity::Role, plan::Plan};
use lockkeeper_proto::client::operator::OperatorClient;
use std::path::PathBuf;

/// Approve a plan.
///
/// Without FILE it shows the plan that `lockkeeper upgrade` has submitted, and asks for confirmation. An
/// approval covers exactly this plan and the facts it is based on: members, versions, binaries, profile and
/// databases. If one of them changes before the migration starts, the approval is void.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP, override_usage = "lockkeeper approve [OPTIONS] [FILE]")]
pub struct Args {
    /// A plan file (default: the plan that is waiting for approval).
    #[arg(value_name = "FILE", required = true)]
    file: Option<PathBuf>,
    /// Approve the waiting plan without a question, but only if it has this id; required without a terminal.
    #[arg(long, value_name = "ID", conflicts_with = "file", value_parser = plan_id)]
    plan: Option<String>,
    /// The role to approve in: approver or admin. Your certificate must allow approving.
    #[arg(long = "as", value_name = "ROLE", default_value = "approver")]
    role: Role,
    /// A ticket or reason; kept with the approval.
    #[arg(long, value_name = "TEXT", default_value = "")]
    reference: String,
}

const HELP: &str = "\
Changes: one approval in the replicated log. If `lockkeeper upgrade` is waiting for it, the
  rollout starts at once.
Ctrl-C: the approval may or may not have been made; approving twice is harmless.
Exit codes: 0 approved; 1 not a valid plan, or not confirmed; 4 rejected (LK3027: your role cannot
  approve), stale, or no such plan is waiting; 64 no terminal, and neither FILE nor --plan.
Example:
  lockkeeper approve --reference CHG-4711
  lockkeeper plan show upgrade.plan
  lockkeeper --context library approve upgrade.plan --as approver --reference CHG-4711";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let read = match &args.file {
        Some(file) => plan::read(context, file)?,
        None => waiting(context, args.plan.as_deref()).await?,
    };
    let (plan, text) = match read {
        Ok(read) => read,
        Err(exit) => return Ok(exit),
    };
    let id = reply::request_id();
    let approve = async |client: OperatorClient| {
        client.approve(id.clone(), text.clone(), args.role.to_string(), args.reference.clone()).await
    };
    match reply::applied(
        context,
        context.session()?.change("approve the plan", approve).await?,
        Exit::Rejected,
    ) {
        Ok(_) => {
            let next = match &args.file {
                Some(file) => format!("next: lockkeeper apply {} --follow", file.display()),
                None => "an operator starts it with `lockkeeper upgrade`, if that is not waiting already"
                    .to_owned(),
            };
            out::say(&format!(
                "approved: plan {} of {}, {} -> {}; {next}",
                plan.hash.short(),
                plan.cluster,
                plan.from,
                plan.to,
            ));
            Ok(Exit::Done)
        }
        Err(exit) => Ok(exit),
    }
}

/// The submitted plan, once the approver has seen and confirmed it or has named its id.
async fn waiting(context: &Context, id: Option<&str>) -> Result<Result<(Plan, String), Exit>, CliError> {
    let Some(waiting) = pending::open(&context.session()?).await? else {
        out::say("no plan is waiting for approval; `lockkeeper upgrade --to VERSION` submits one");
        return Ok(Err(Exit::Rejected));
    };
    let plan = pending::plan_of(&waiting.file)?;
    let short = plan.hash.short();
    match id {
        Some(id) if plan.hash.0.starts_with(id) => {}
        Some(id) => {
            out::say(&format!("nothing was approved: the waiting plan is {short}, not {id}"));
            return Ok(Err(Exit::Rejected));
        }
        None => {
            pending::show(context, &waiting, &plan)?;
            if out::require_terminal().is_err() {
                let command = context.place.command(&format!("approve --plan {}", plan.hash.0));
                out::say(&format!("nothing was approved; without a terminal, run: {command}"));
                return Ok(Err(Exit::Usage));
            }
            out::confirm(&format!("Approve plan {short}? The upgrade may then start at once."))?;
        }
    }
    Ok(Ok((plan, waiting.file)))
}

fn plan_id(text: &str) -> Result<String, &'static str> {
    let valid = text.len() >= 8 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    valid
        .then(|| text.to_ascii_lowercase())
        .ok_or("expected at least the first 8 hex digits of the plan's hash")
}
