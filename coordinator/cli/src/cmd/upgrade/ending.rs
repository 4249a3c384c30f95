//! How `upgrade` ended: its last line, or with `--json` its only object.

use crate::{
    exit::Exit,
    render::{moment::Moment, visible},
};
use lockkeeper_core::{
    ids::{MemberName, RolloutId},
    rollout::{hold::HoldFigures, jobs::RunningJobs},
    version::Version,
    view::{
        FailureView, RolloutState, StatusView, picture,
        service::{self, Users},
    },
};
use serde::Serialize;
use std::collections::BTreeMap;

/// How many of a failed command's last lines are repeated.
const ERROR_LINES: usize = 8;

/// The word for scripts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Outcome {
    Completed,
    NothingToDo,
    NotStarted,
    Scheduled,
    RolledBack,
    Halted,
    /// The rollout may be running.
    Unknown,
}

/// Why no rollout was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Reason {
    /// No plan could be made, or the agents refused it.
    Plan,
    Checks,
    TrialNotStarted,
    TrialFailed,
    TrialInconclusive,
    TrialRequired,
    /// A rolling upgrade would skip a migration that changes the database.
    SchemaChanges,
    Approval,
    OtherRollout,
    OldAgents,
}

/// `upgrade --json`. The keys are stable.
#[derive(Debug, Serialize)]
pub(super) struct Ending {
    result: Outcome,
    reason: Option<Reason>,
    to: String,
    rollout: Option<u64>,
    users: Users,
    /// Why it halted, or was rolled back automatically.
    failure: Option<FailureView>,
    outage_ms: Option<u64>,
    hold: Option<HoldFigures>,
    /// The members that it went on without, each with how to bring it back.
    without: BTreeMap<String, String>,
    /// By member, the jobs that a stop has ended unfinished.
    cut_off: BTreeMap<MemberName, RunningJobs>,
    closing: Option<String>,
    client_wait: Option<lockkeeper_core::plan::ClientWait>,
    #[serde(skip)]
    pub(super) exit: Exit,
    /// Empty if all has been said.
    #[serde(skip)]
    pub(super) text: String,
}

impl Ending {
    /// The command ends without a rollout of this upgrade that it has seen.
    pub(super) fn early(to: &Version, exit: Exit) -> Self {
        let result = match exit {
            Exit::Done => Outcome::NothingToDo,
            Exit::Blocked | Exit::Rejected | Exit::Usage | Exit::Changes => Outcome::NotStarted,
            Exit::Halted => Outcome::Halted,
            Exit::Error | Exit::Interrupted => Outcome::Unknown,
        };
        let (to, users, text) = (to.to_string(), Users::Unknown, String::new());
        let (reason, rollout, failure, outage_ms, hold) = (None, None, None, None, None);
        Self {
            result,
            reason,
            to,
            rollout,
            users,
            failure,
            outage_ms,
            hold,
            client_wait: None,
            without: BTreeMap::new(),
            cut_off: BTreeMap::new(),
            closing: None,
            exit,
            text,
        }
    }

    /// The command has refused to start a rollout.
    pub(super) fn not_started(to: &Version, exit: Exit, reason: Reason) -> Self {
        Self { result: Outcome::NotStarted, reason: Some(reason), ..Self::early(to, exit) }
    }

    /// Following the rollout `id` ended with `exit`, and `last` was seen last.
    pub(super) fn of(to: &Version, id: RolloutId, exit: Exit, last: Option<&StatusView>) -> Self {
        let unseen = Self { result: Outcome::Unknown, rollout: Some(id.0), ..Self::early(to, exit) };
        let Some((view, rollout)) = last.and_then(|view| Some((view, view.rollout.as_ref()?))) else {
            return unseen;
        };
        if rollout.id != id.0 {
            let text = format!("Rollout {id} has ended and another has started; see lockkeeper history.");
            return Self { exit: Exit::Error, text, ..unseen };
        }
        let (users, mut failure) = (service::users(view, rollout), rollout.automatic_rollback.clone());
        let (result, exit, text) = match (rollout.state, &failure) {
            (RolloutState::Completed, _) => (Outcome::Completed, Exit::Done, format!("Upgraded to {to}.")),
            (RolloutState::Aborted | RolloutState::Restored, Some(cause)) => {
                let text = format!(
                    "The upgrade to {to} FAILED, and was rolled back to {} automatically. The application {}.\nCause: {}",
                    rollout.from,
                    users.text(),
                    cause.text
                );
                (Outcome::RolledBack, Exit::Rejected, text)
            }
            (RolloutState::Aborted | RolloutState::Restored, None) => {
                let text = format!("The upgrade to {to} was rolled back to {}.", rollout.from);
                (Outcome::RolledBack, Exit::Rejected, text)
            }
            (RolloutState::Halted, _) => {
                let halt = rollout.why.iter().find(|why| why.subject.starts_with("rollout "));
                failure = halt.map(|why| FailureView {
                    code: why.code.clone(),
                    text: why.text.clone(),
                    output: String::new(),
                });
                (Outcome::Halted, Exit::Halted, String::new())
            }
            _ => {
                let time = Moment::system().full(rollout.start_at.unwrap_or_default());
                let text = format!("The release is staged. The agents start the upgrade to {to} at {time}.");
                (Outcome::Scheduled, Exit::Changes, text)
            }
        };
        let (outage_ms, hold) = (picture::outage_ms(rollout, view.stamp.as_of), rollout.hold);
        let (without, closing) = (rollout.without.clone(), rollout.closing.clone());
        // A halt has its own screen with the commands, and an older agent has no closing words.
        let remedies = without
            .iter()
            .filter(|_| result != Outcome::Halted)
            .map(|(member, how)| format!("To bring {member} back, {how}\n"));
        let text =
            closing.as_deref().map_or(text, |closing| remedies.chain([visible::line(closing)]).collect());
        // The rollback's steps have pushed it off the screen.
        let error = failure.iter().flat_map(|failure| visible::block(&failure.output, ERROR_LINES));
        let text = Vec::from_iter([text].into_iter().chain(error)).join("\n");
        Self {
            result,
            users,
            failure,
            outage_ms,
            hold,
            client_wait: rollout.client_wait,
            without,
            cut_off: rollout.cut_off.clone(),
            closing,
            exit,
            text,
            ..unseen
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_that_was_not_started_says_why() {
        let ending = Ending::not_started(&Version::new("2.0").unwrap(), Exit::Error, Reason::TrialNotStarted);
        let json = serde_json::json!(ending);
        assert_eq!([&json["result"], &json["reason"]], ["not-started", "trial-not-started"]);
    }
}
