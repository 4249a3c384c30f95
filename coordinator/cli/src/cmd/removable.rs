//! `lockkeeper agent removable`: whether this host can do without Lockkeeper, asked before its package is removed.

use super::{Context, home, restart::own_view};
use crate::{
    error::CliError,
    exit::Exit,
    node::guard::look,
    out,
    systemd::{Systemd, guards::standing},
};
use lockkeeper_core::{
    guard::{GuardVerdict, Reason, guard},
    view::ChangeState,
};
use std::path::PathBuf;

/// Whose settings.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// This node's agent.toml.
    #[arg(long, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
    config: PathBuf,
}

pub const HELP: &str = "\
Changes: nothing. The package runs this check, and refuses to be removed if it fails.
Ctrl-C: ends this command only.
Exit codes: 0 it can be removed; 1 agent.toml has errors; 3 it is still needed (LK7448).
Example:
  lockkeeper agent removable";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    if !args.config.exists() {
        out::say(&format!("this host has no agent: {} does not exist", args.config.display()));
        return Ok(Exit::Done);
    }
    let settings = match home::settings(context, &args.config)? {
        Ok(settings) => settings,
        Err(exit) => return Ok(exit),
    };
    let mut against = group(context).await;
    let seen = look(&settings).await;
    let verdict = guard(seen.seen);
    let guarded = !standing(&Systemd::default()).is_empty();
    #[cfg(windows)]
    let guarded = guarded || !super::guard::windows::standing().is_empty();
    if let Some(why) = of_guard(verdict, guarded) {
        against.push(format!("{why} ({})", verdict.reason().code()));
        against.extend(seen.details.iter().map(|detail| format!("  {detail}")));
    }
    if against.is_empty() {
        out::say("Lockkeeper can be removed from this host");
        return Ok(Exit::Done);
    }
    out::say(&format!(
        "blocked[LK7448] this host still needs Lockkeeper:\n  {}\nwhat to do: lockkeeper explain LK7448",
        against.join("\n  ")
    ));
    Ok(Exit::Blocked)
}

/// What the group still wants of this host. Where no quorum is heard nobody can say, and nobody will ask for it.
async fn group(context: &Context) -> Vec<String> {
    let view = own_view(context).await.ok().filter(|view| !view.stamp.stale);
    let Some(rollout) = view.and_then(|view| view.rollout) else { return Vec::new() };
    let mut against = Vec::new();
    if rollout.ended.is_none() {
        let (id, from, to, state) = (rollout.id, &rollout.from, &rollout.to, &rollout.state);
        against.push(format!("rollout {id} ({from} -> {to}) is {state}, and this agent takes part in it"));
    }
    let changes = rollout.temporary_changes.iter().filter(|change| change.state == ChangeState::ToRevert);
    against
        .extend(changes.map(|change| format!("the temporary change {} would never be reverted", change.key)));
    against
}

/// Why the application must not be left alone. `guarded`: the boot guard stands before its start, and would do nothing any more.
fn of_guard(verdict: GuardVerdict, guarded: bool) -> Option<&'static str> {
    match verdict {
        GuardVerdict::Refuse(Reason::Unknown) if !guarded => None,
        GuardVerdict::Refuse(_) => {
            Some("the application must not start here now, and without Lockkeeper nothing would prevent it")
        }
        GuardVerdict::Warn(Reason::Isolated) => Some(
            "this machine is cut off from the network, and after a reboot nothing would keep it isolated",
        ),
        GuardVerdict::Allow(_) | GuardVerdict::Warn(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_is_locked_out_keeps_its_guard() {
        for reason in [Reason::Stopped, Reason::Excluded, Reason::Identity, Reason::Busy, Reason::Unfit] {
            for guarded in [false, true] {
                assert!(of_guard(GuardVerdict::Refuse(reason), guarded).is_some(), "{reason:?}");
            }
        }
        assert!(of_guard(GuardVerdict::Refuse(Reason::Unknown), true).is_some());
        assert!(
            of_guard(GuardVerdict::Refuse(Reason::Unknown), false).is_none(),
            "it may start today as well"
        );
        assert!(of_guard(GuardVerdict::Warn(Reason::Isolated), false).is_some());
        for verdict in [GuardVerdict::Allow(Reason::NoAgent), GuardVerdict::Allow(Reason::Committed)] {
            assert!(of_guard(verdict, true).is_none());
        }
        assert!(of_guard(GuardVerdict::Warn(Reason::Opened), true).is_none(), "a person decided");
    }
}
