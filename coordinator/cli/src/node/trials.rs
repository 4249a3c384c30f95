//! Puts the trials that have ended on this host into the log.

use lockkeeper_core::{
    ids::{MemberName, RequestId},
    plan::trial::TrialHistory,
    rollout::{Reply, untold_trials},
    time::Millis,
};
use lockkeeper_proto::port::{Clock, Group, Proposal};
use std::sync::Arc;
use tokio::sync::watch;
use tracing::warn;

/// Pause after proposals, in which a group that took none may find a leader.
const AGAIN_AFTER: Millis = Millis::from_secs(3);

/// Tells until the agent ends.
pub async fn tell(
    me: MemberName,
    group: Arc<dyn Group>,
    clock: Arc<dyn Clock>,
    mut ended: watch::Receiver<TrialHistory>,
) {
    let mut follow = group.follow();
    loop {
        let view = follow.borrow_and_update().clone();
        let untold = untold_trials(&view.state, &me, &ended.borrow_and_update());
        if untold.is_empty() || !view.quorum {
            // A state that somebody holds is copied by the next command.
            drop(view);
            tokio::select! {
                changed = ended.changed() => if changed.is_err() { return },
                changed = follow.changed() => if changed.is_err() { return },
            }
            continue;
        }
        drop(view);
        for (nth, command) in untold.into_iter().enumerate() {
            let id = RequestId(format!("{me}/trial/{}/{nth}", clock.wall_ms()));
            match group.propose(Proposal { id, actor: None, trace: String::new(), command }).await {
                // Until this member has the entry it would tell the trial again.
                Ok(Reply::Applied { index, .. }) => {
                    drop(follow.wait_for(|view| view.state.applied >= index).await)
                }
                Ok(Reply::Rejected(why)) => {
                    warn!(code = "LK7426", %why, "the cluster rejected a trial's result")
                }
                Err(error) => warn!(code = "LK7426", %error, "cannot report a trial's result to the cluster"),
            }
        }
        clock.sleep(AGAIN_AFTER).await;
    }
}
