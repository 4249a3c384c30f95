//! `lockkeeper agent restart`: starts this host's agent anew when the group can spare it, as after an update.

use super::{Context, parse};
#[cfg(unix)]
use crate::systemd::Systemd;
#[cfg(windows)]
use crate::{cmd::agent::managed, node::service};
use crate::{error::CliError, exit::Exit, out, render::picture::is_over};
use lockkeeper_core::{
    ids::MemberName,
    leave::{Asked, HEARD, waits_for},
    time::Millis,
    view::StatusView,
};
use lockkeeper_proto::client::operator::{OperatorClient, ViewKind};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tonic::Code;

/// Between two questions.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// For a new agent to hear the group: elections take a second or two, a copy's peers are asked for six.
const BACK_WITHIN: Duration = Duration::from_secs(60);

/// What to restart, and how long to wait for the turn.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// How long to wait for a safe moment before giving up, such as 30s or 10min.
    #[arg(long, value_name = "DURATION", default_value = "2min", value_parser = Millis::parse)]
    wait: Millis,
    /// The agent's own unit.
    #[arg(long, value_name = "UNIT", default_value = "lockkeeper.service", value_parser = lockkeeper_setup::service_name)]
    unit: String,
    /// Only wait for this agent's turn: Windows Installer stops it, replaces the program and starts it.
    #[cfg(windows)]
    #[arg(long, hide = true)]
    wait_only: bool,
}

pub const HELP: &str = "\
Changes: restarts this host's agent with the installed program: never while a rollout is running,
  one voter at a time, and only while the others form a quorum. To force it: systemctl restart
  lockkeeper.
Ctrl-C: the agent is the old one, or already the new one; check with `lockkeeper members`.
Exit codes: 0 restarted and connected, or it was not running; 1 error; 3 not safe now, the old agent
  keeps running (LK7447).
Example:
  lockkeeper agent restart
  lockkeeper agent restart --wait 10min";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    if !is_active(&args.unit)? {
        out::say(&format!("{} does not run: nothing to restart", args.unit));
        return Ok(Exit::Done);
    }
    let until = Instant::now() + Duration::from(args.wait);
    let mut said = String::new();
    while let Some(why) = waits(context).await {
        if Instant::now() >= until {
            out::say(&format!(
                "blocked[LK7447] the agent is not restarted, and the old one keeps running: {why}\nwhat to do: \
             lockkeeper agent restart, when that is over"
            ));
            return Ok(Exit::Blocked);
        }
        if why != said {
            out::say(&format!("waiting to restart the agent: {why}"));
            said = why;
        }
        tokio::time::sleep(ASK_AGAIN).await;
    }
    #[cfg(unix)]
    Systemd::default().manager.restart(&args.unit)?;
    #[cfg(windows)]
    {
        if args.wait_only {
            return Ok(Exit::Done);
        }
        service::restart(args.unit.trim_end_matches(".service")).await.map_err(managed)?;
    }
    back(context, &args.unit).await
}

#[cfg(unix)]
fn is_active(unit: &str) -> Result<bool, CliError> {
    let systemd = Systemd::default();
    systemd.needed()?;
    Ok(systemd.manager.unit(unit)?.active == "active")
}

#[cfg(windows)]
fn is_active(unit: &str) -> Result<bool, CliError> {
    service::is_active(unit.trim_end_matches(".service")).map_err(managed)
}

/// What this agent has to wait for before it may stop; none if it may.
async fn waits(context: &Context) -> Option<String> {
    let asked = async {
        let session = context.place.local()?;
        let leave = async |client: OperatorClient| match client.leave().await {
            // An agent, or a leader, of a build that gives no turns.
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            answer => answer.map(Some),
        };
        match session.change("ask for permission to restart", leave).await? {
            Some(why) => Ok(why),
            None => seen(context).await,
        }
    };
    match asked.await {
        Ok(why) => Some(why).filter(|why| !why.is_empty()),
        // It has no part in the group, and nobody misses it.
        Err(CliError::Answered { code: Some(code), .. }) if code.starts_with("LK62") => None,
        Err(error) => Some(error.to_string()),
    }
}

/// The group as this host's agent sees it; nobody else is asked.
pub async fn own_view(context: &Context) -> Result<StatusView, CliError> {
    let look = async |client: OperatorClient| client.view(ViewKind::Status, false).await;
    parse("status", &context.place.local()?.change("read the status", look).await?)
}

/// The same, determined here from the agent's view of the group.
async fn seen(context: &Context) -> Result<String, CliError> {
    let view = own_view(context).await?;
    if view.stamp.stale {
        return Ok("this agent has no quorum".to_owned());
    }
    let name = |text: &str| MemberName::new(text).ok();
    let Some(who) = name(&view.stamp.source) else { return Ok(String::new()) };
    let voters = view.members.iter().filter(|member| member.voter);
    let voters: Vec<MemberName> = voters.filter_map(|member| name(&member.name)).collect();
    let heard = view.members.iter().filter(|member| member.last_seen.is_some_and(|ago| ago < HEARD.0));
    let heard: BTreeSet<MemberName> = heard.filter_map(|member| name(&member.name)).collect();
    let rollout = view.rollout.as_ref().is_some_and(|rollout| !is_over(rollout) && !rollout.stands_still());
    let asked = Asked { who: &who, voters: &voters, heard: &heard, away: None, rollout };
    Ok(waits_for(&asked).map(|wait| wait.to_string()).unwrap_or_default())
}

/// Waits until the new agent takes part in the group.
async fn back(context: &Context, unit: &str) -> Result<Exit, CliError> {
    let until = Instant::now() + BACK_WITHIN;
    loop {
        let why = match own_view(context).await {
            Ok(view) if !view.stamp.stale => {
                out::say(&format!(
                    "the agent of {} restarted and is connected to the cluster",
                    view.stamp.source
                ));
                return Ok(Exit::Done);
            }
            Ok(_) => "it has no quorum yet".to_owned(),
            Err(CliError::Answered { code: Some(code), text, .. }) if code.starts_with("LK62") => {
                out::say(&format!("the agent restarted, in quarantine: {text}"));
                return Ok(Exit::Done);
            }
            Err(error) => error.to_string(),
        };
        if Instant::now() >= until {
            let text = format!("{unit} was restarted, but after {} s: {why}", BACK_WITHIN.as_secs());
            return Err(CliError::NotBack(text));
        }
        tokio::time::sleep(ASK_AGAIN).await;
    }
}
