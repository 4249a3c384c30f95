//! `lockkeeper rollback`.

use super::{Context, follow, parse, parse_visible, reply};
use crate::{
    connect::Session,
    error::CliError,
    exit::Exit,
    out,
    render::{self, moment::Moment},
};
use lockkeeper_core::{
    preflight::rollback::{NOT_READY, may_begin},
    version::Version,
    view::{
        StatusView,
        rollback::{DatabaseLoss, RollbackView, ShownLoss},
    },
};
use lockkeeper_proto::client::operator::{OperatorClient, ViewKind};
use std::time::Duration;

/// Return to the previous release, during an upgrade or after it.
///
/// Before the database was migrated it aborts. After that it restores the backup. On PostgreSQL, MariaDB and MySQL it keeps later
/// writes that have a place in the old schema. It first shows what would be lost, and is refused if that has grown by the time
/// you confirm. After a rolling upgrade it switches one member after another back. Once the rollout has ended, a rollback
/// needs the same approvals as a plan; it is possible until a clean-up or the backup of a later upgrade.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The reason or a ticket; kept in the history.
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
    /// Refuse unless the rollback returns to this version. Also needed to go back past a rollout that was
    /// itself rolled back.
    #[arg(long, value_name = "VERSION", value_parser = crate::args::target_version)]
    to: Option<Version>,
    /// Only show what it would do, and what data would be lost.
    #[arg(long, conflicts_with_all = ["approve", "follow"])]
    dry_run: bool,
    /// Approve it, and do not start it.
    #[arg(long, conflicts_with = "follow")]
    approve: bool,
    /// Do not ask; this accepts the loss, at any count in the tables shown. It asks where data may be lost, and once the
    /// rollout has ended.
    #[arg(short, long)]
    yes: bool,
    /// Start although a problem was found.
    #[arg(long)]
    anyway: bool,
    /// Show its progress until it ends or halts.
    #[arg(long)]
    follow: bool,
    /// Print the preview as JSON. Without --dry-run the rollback still starts.
    #[arg(long, conflicts_with = "follow")]
    json: bool,
}

const HELP: &str = "\
Changes: members and databases return to the old version; that cannot be undone. Repeated, it tries
  failed steps again.
Ctrl-C: once it has begun it continues without this command. While it waits for a migration, the
  rollout stays paused.
Exit codes: 0 begun, approved or shown; 1 error; 3 a problem was found, or more would be lost than
  was shown; 4 rejected (LK3005: not approved; LK3042: nothing to roll back); with --follow 5 if it
  halts.
Example:
  lockkeeper rollback --dry-run
  lockkeeper rollback --approve --reason INC-4712
  lockkeeper rollback --reason 'logins fail since the upgrade' --follow";

/// A migration is paused, then its login is removed, then the restore begins.
const REQUESTS_MAX: usize = 4;

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let session = context.session()?;
    let mut is_again = false;
    loop {
        match attempt(context, &session, &args, is_again).await {
            Err(CliError::Answered { code: Some(code), text, .. })
                if code == NOT_READY && !args.yes && out::require_terminal().is_ok() =>
            {
                out::say(&format!("blocked[{code}]: {}", render::visible::line(&text)));
                is_again = true;
            }
            result => return result,
        }
    }
}

/// Its JSON, once the hosts know what can be kept.
async fn preview(session: &Session, args: &Args) -> Result<String, CliError> {
    let to = args.to.as_ref().map(ToString::to_string).unwrap_or_default();
    let mut has_told = false;
    loop {
        let ask = async |client: OperatorClient| client.rollback_preview(to.clone()).await;
        let json = session.look("check the rollback", ask).await?;
        if !parse::<RollbackView>("rollback", &json)?.pending {
            return Ok(json);
        }
        if !std::mem::replace(&mut has_told, true) {
            out::say("trying the later writes on a copy of the backup; that can take as long as a restore");
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Shows the preview, asks, and starts. `is_again`: the last confirmation was refused, so users are still writing.
async fn attempt(
    context: &Context,
    session: &Session,
    args: &Args,
    is_again: bool,
) -> Result<Exit, CliError> {
    let json = preview(session, args).await?;
    let view: RollbackView = parse_visible("rollback", &json)?;
    out::data(&if args.json {
        render::json::pretty(&json)
    } else {
        render::rollback::text(&view, &Moment::system())
    })?;
    if args.approve {
        return approve(context, session, &view, &args.reason).await;
    }
    // The agent refuses by the same rule. Here it ends a dry run, spares the question, and covers agents up to 0.3.0.
    if !args.anyway && may_begin(&view).is_err() {
        out::say(&format!(
            "blocked[{NOT_READY}]: nothing was changed; fix the problems, or start anyway with --anyway"
        ));
        return Ok(Exit::Blocked);
    }
    if args.dry_run {
        return Ok(Exit::Done);
    }
    if view.approved_by.len() < view.approvals_needed as usize {
        out::say(
            "rejected[LK3005]: the rollback is not approved; an approver runs: lockkeeper rollback --approve",
        );
        return Ok(Exit::Rejected);
    }
    // With the tables' names as they are, not as a terminal shows them.
    let loss = parse::<RollbackView>("rollback", &json)?.loss;
    let loss = if args.yes || is_again { loss.map(ShownLoss::at_any_count) } else { loss };
    if !args.yes && (view.loses_data || view.ended.is_some() || is_again) {
        let mut losses = loss.iter().flat_map(|loss| loss.databases.values());
        let grows = is_again && losses.any(|loss| matches!(loss, DatabaseLoss::Tables(_)));
        let more = if grows { ", and also lose what users still write to these tables" } else { "" };
        out::confirm(&format!("Return to {}{more}?", view.to))?;
    }
    let loss = loss.map(|loss| serde_json::json!(loss).to_string()).unwrap_or_default();
    for _ in 0..REQUESTS_MAX {
        let id = reply::request_id();
        let ask = async |client: OperatorClient| {
            client
                .rollback(
                    id.clone(),
                    view.rollout.0,
                    args.reason.clone(),
                    view.accepts_any_loss(),
                    loss.clone(),
                    args.anyway,
                )
                .await
        };
        let applied = match reply::applied(context, session.change("roll back", ask).await?, Exit::Error) {
            Ok(applied) => applied,
            Err(exit) => return Ok(exit),
        };
        if !has_begun(session, &view).await? {
            continue;
        }
        if args.follow {
            return follow::follow(
                context,
                session,
                view.rollout,
                applied.index,
                follow::Format::for_reader(context),
            )
            .await;
        }
        out::say(&format!(
            "rollout {} is rolling back to {}; follow with: lockkeeper status --watch",
            view.rollout, view.to
        ));
        return Ok(Exit::Done);
    }
    out::say(
        "the rollback has not begun, because the migrating node is not locked out; see lockkeeper status --why",
    );
    Ok(Exit::Blocked)
}

async fn approve(
    context: &Context,
    session: &Session,
    view: &RollbackView,
    reason: &str,
) -> Result<Exit, CliError> {
    if view.approvals_needed == 0 {
        out::say("this rollback needs no approval");
        return Ok(Exit::Done);
    }
    let id = reply::request_id();
    let ask = async |client: OperatorClient| {
        client.approve_rollback(id.clone(), view.rollout.0, reason.to_owned()).await
    };
    if let Err(exit) =
        reply::applied(context, session.change("approve the rollback", ask).await?, Exit::Error)
    {
        return Ok(exit);
    }
    let next = match view.approvals_needed {
        1 => "next".to_owned(),
        many => format!("once {many} people have approved"),
    };
    out::say(&format!(
        "your approval is recorded; {next}, an operator runs: lockkeeper rollback --to {} --follow",
        view.to
    ));
    Ok(Exit::Done)
}

/// Whether the rollout goes back. If it was only paused, answers when no step is under way any more.
async fn has_begun(session: &Session, view: &RollbackView) -> Result<bool, CliError> {
    let mut told = None;
    loop {
        let status: StatusView = parse_visible("status", &session.view(ViewKind::Status, true).await?)?;
        let rollout =
            status.rollout.filter(|rollout| rollout.id == view.rollout.0).ok_or(CliError::NoRollout)?;
        match rollout.current.first() {
            _ if rollout.goes_back => return Ok(true),
            // The leader has yet to hand the step out.
            None if told != Some(0) => told = Some(0),
            None => return Ok(false),
            Some(step) if told.replace(step.step) != Some(step.step) => {
                out::say(&format!(
                    "paused; waiting for step {0} ({1} on {2}) to end; lockkeeper cancel {0} ends it now",
                    step.step, step.action, step.member
                ));
            }
            Some(_) => {}
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
