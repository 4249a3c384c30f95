//! What goes on beside a stage that waits: its deadline, what people decide, and a watch on what holds its effect up.

use super::{RunningAttempt, TaskError};
use crate::{
    host::Precheck,
    journal::Record,
    task::{
        limits::{DEADLINE_TICK, OBSTACLE_EVERY},
        machine::{AttemptEvent, AttemptStage},
    },
};
use lockkeeper_core::{plan::ActionKind, rollout::Word, time::Millis};
use std::sync::{PoisonError, atomic::Ordering};

impl RunningAttempt {
    /// The hard deadline, or word that it is no longer wanted while it can be given back.
    pub(super) async fn interruption(&self, stage: &AttemptStage) -> Result<AttemptEvent, TaskError> {
        let started = self.known().started || matches!(stage, AttemptStage::Adopt(_));
        // These may take hours, and an abort would wait for them.
        let action = self.assignment().step.action.clone();
        let gives_way = action.is_copy_ahead() || action.kind() == ActionKind::WaitForJobs;
        tokio::select! {
            biased;
            () = self.expiry() => Ok(AttemptEvent::Expired),
            () = self.unwanted(), if !started || gives_way => {
                if started {
                    self.context.record(&Record::InVain { key: self.key })?;
                    self.known().started = false;
                }
                Ok(AttemptEvent::Unwanted)
            }
        }
    }

    /// A person's time does not count. It does again from the look on that finds their work done.
    pub(super) fn count(&self, seen: &Precheck) {
        let by_hand = matches!(seen, Precheck::Blocked(blocked) if blocked.code == Word::ByHand.as_str());
        let mut counted = self.counted.lock().unwrap_or_else(PoisonError::into_inner);
        *counted = if by_hand { None } else { counted.or_else(|| Some(self.context.clock.boot())) };
    }

    async fn expiry(&self) {
        let deadline = self.assignment().step.deadline;
        loop {
            let counted = *self.counted.lock().unwrap_or_else(PoisonError::into_inner);
            let spent = counted.map_or(Millis(0), |since| self.context.clock.boot().since(since));
            let cancelled = self.is_cancelled();
            self.known().cancelled = cancelled;
            if cancelled || spent >= deadline.hard {
                return;
            }
            if spent >= deadline.soft && !self.soft_told.swap(true, Ordering::Relaxed) {
                tracing::warn!(code = "LK6111", soft = %deadline.soft, hard = %deadline.hard, "attempt takes longer than planned");
            }
            let soft = if spent < deadline.soft { deadline.soft.0 - spent.0 } else { u64::MAX };
            let left = (deadline.hard.0 - spent.0).min(soft).min(DEADLINE_TICK.0);
            self.context.clock.sleep(Millis(left)).await;
        }
    }

    async fn unwanted(&self) {
        let mut follow = self.context.group.follow();
        loop {
            let view = follow.borrow_and_update().clone();
            // A view from before the assignment says nothing about it.
            let wanted = self.context.assignment(&view, &self.key).is_some_and(|a| a.wanted);
            if view.applied >= self.seen && !wanted {
                return;
            }
            if follow.changed().await.is_err() {
                // The group stops, and with it this agent; nothing more will be heard.
                return std::future::pending().await;
            }
        }
    }

    fn is_cancelled(&self) -> bool {
        let state = self.context.group.follow().borrow().state.clone();
        let rollout = state.rollout.as_ref().filter(|rollout| rollout.id == self.key.rollout);
        rollout.is_some_and(|rollout| rollout.cancelled.get(&self.key.step) == Some(&self.key.attempt))
    }

    /// Waits for an effect, and meanwhile tells the group when somebody else holds it up and when that is over.
    pub(super) async fn watching<T>(&self, effect: impl Future<Output = T>) -> T {
        let watch = async {
            loop {
                self.context.clock.sleep(OBSTACLE_EVERY).await;
                let obstacle = self.context.host.obstacle(&self.work()).await;
                if self.known().told != obstacle {
                    self.tell(obstacle.as_ref()).await;
                }
            }
        };
        tokio::select! {
            biased;
            result = effect => result,
            never = watch => never,
        }
    }
}
