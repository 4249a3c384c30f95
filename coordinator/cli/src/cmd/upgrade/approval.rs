//! How `upgrade` waits for approvals.

use super::{Reason, Stop, Upgrade, interruptible};
use crate::{
    cmd::{parse, pending, status},
    connect::another_may_answer,
    error::CliError,
    exit::Exit,
    out,
    progress::Progress,
    render::visible,
    watch::SILENCE_MAX,
};
use lockkeeper_core::{
    ids::{LogIndex, RolloutId},
    plan::Plan,
    view::pending::{PendingState, PendingView},
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_EVERY: Duration = Duration::from_secs(1);

impl Upgrade<'_> {
    /// Submits the plan and waits until it is approved. Returns its rollout if somebody else has started it meanwhile.
    pub(super) async fn approval(
        &self,
        plan: &Plan,
        file: &str,
        submitted: bool,
    ) -> Result<Option<(RolloutId, LogIndex)>, Stop> {
        self.heading("Approval");
        let later = format!(
            "A submitted plan keeps waiting, and does not start by itself.\n  to continue: {}\n  to discard:  {}",
            self.context.place.command(&self.again()),
            self.context.place.command("plan withdraw")
        );
        if !submitted {
            interruptible(&later, pending::submit(self.context, &self.session, file)).await?.map_err(
                |exit| {
                    let by_file = ("plan --help".to_owned(), "how to use a plan file instead");
                    self.stop(exit, Reason::Plan, "The plan could not be submitted.", [by_file])
                },
            )?;
        }
        interruptible(&later, self.wait(plan, &later)).await
    }

    async fn wait(&self, plan: &Plan, later: &str) -> Result<Option<(RolloutId, LogIndex)>, Stop> {
        let mut progress = Progress::start("waiting for approval");
        let mut shown = String::new();
        let last = loop {
            let now = self.poll(&progress).await?.filter(|pending| pending.plan == plan.hash);
            let Some(waiting) = now.as_ref().filter(|now| now.state == PendingState::Waiting) else {
                break now;
            };
            let line =
                format!("Plan {} has {}. {}", plan.hash.short(), pending::approvals(waiting), waiting.reason);
            if line != shown {
                progress.say(&format!("{}\n{}", visible::line(line.trim_end()), pending::HOW_TO_APPROVE));
                shown = line;
            }
            if self.args.no_wait {
                progress.say(later);
                return Err(Stop::Refused(Exit::Blocked, Reason::Approval));
            }
            progress.tick();
            sleep(POLL_EVERY).await;
        };
        drop(progress);
        let cause = match last {
            Some(last) if last.state == PendingState::Approved => {
                out::say(&visible::line(&format!("Approved: {}.", pending::approvals(&last))));
                return Ok(None);
            }
            Some(last) => format!("The plan can no longer be used: {}.", last.reason.trim_end_matches('.')),
            None => {
                let view = status::freshest(&self.session).await?;
                if let Some(rollout) = view.rollout.as_ref().filter(|rollout| rollout.plan == plan.hash.0) {
                    out::say(&format!("{} has started the plan.", rollout.by));
                    return Ok(Some((RolloutId(rollout.id), status::floor(&view))));
                }
                out::say("Another plan has replaced this one, which was not started; see lockkeeper status.");
                return Err(Stop::Refused(Exit::Rejected, Reason::Approval));
            }
        };
        Err(self.stop(Exit::Rejected, Reason::Approval, &visible::line(&cause), []))
    }

    /// The submitted plan, from any agent. Restarts and elections do not end the wait.
    async fn poll(&self, progress: &Progress) -> Result<Option<PendingView>, CliError> {
        let (started, mut warned) = (Instant::now(), false);
        'retry: while !self.args.no_wait && started.elapsed() < SILENCE_MAX {
            for way in self.session.ways() {
                match way.client.pending(true).await {
                    Ok(json) => return parse("the submitted plan", &json),
                    Err(status) if another_may_answer(&status) => {}
                    Err(_) => break 'retry,
                }
            }
            if !std::mem::replace(&mut warned, true) {
                progress.say("note: no agent with a quorum answers; trying again");
            }
            sleep(POLL_EVERY).await;
        }
        // The last attempt reports its error.
        pending::open(&self.session).await
    }
}
