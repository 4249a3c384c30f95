//! Stops the application of an excluded member, by its own agent, as soon as it hears of the exclusion.
//!
//! Its host was cut off when a person let the rollout go on without it, so nobody stopped what runs there, and the old release
//! reaches the upgraded database when the cut heals. Done once: what a person starts on this host afterwards is theirs.

use crate::{
    code::AgentCode,
    host::{Failure, Postcheck, Precheck},
    task::{Context, limits},
};
use lockkeeper_core::{
    guard::Opening,
    ids::{Attempt, RequestId},
    plan::ActionKind,
    rollout::{Assignment, Command, State, late_stop},
    time::Millis,
};
use std::sync::Arc;

/// The last opening of this host's boot guard, which no quorum may know of yet.
pub type GuardOpening = Arc<dyn Fn() -> Option<Opening> + Send + Sync>;

/// Pause after a stop that was not proven. It may need a person, who reads the log.
const AGAIN_AFTER: Millis = Millis::from_secs(5);

/// Waits for exclusions of this agent's member until the group is gone.
pub async fn keep(context: Arc<Context>, opening: GuardOpening) {
    let mut follow = context.group.follow();
    loop {
        let view = follow.borrow_and_update().clone();
        if due(&context, &view.state, &opening).is_some() {
            // A start that was under way when the host was cut off comes to its end first.
            while context.journal().attempts().open().next().is_some() {
                context.clock.sleep(limits::LOOK_EVERY).await;
            }
            // What this agent hears may be old: its member may be included again.
            let (_, view) = context.ask().await;
            if let Some(stop) = due(&context, &view.state, &opening)
                && let Err(failure) = carry_out(&context, &stop).await
            {
                tracing::error!(
                    code = "LK6112",
                    %failure,
                    "this member is excluded, and its application may still be running: stop it on this host"
                );
                context.clock.sleep(AGAIN_AFTER).await;
                continue;
            }
        }
        if follow.changed().await.is_err() {
            return;
        }
    }
}

fn due(context: &Context, state: &State, opening: &GuardOpening) -> Option<Assignment> {
    // Every entry of the log comes by here, and nearly always nobody is excluded: no file is read for that.
    state.excluded.get(&context.me)?;
    // Seconds are never repeated by one agent, and a stop may be tried every few of them.
    let attempt = Attempt(u32::try_from(context.clock.wall_ms() / 1000).unwrap_or(u32::MAX));
    late_stop(state, &context.me, opening().as_ref(), attempt)
}

/// Stops it, proves that, and tells the group.
async fn carry_out(context: &Context, stop: &Assignment) -> Result<(), Failure> {
    if !context.allowed.contains(&ActionKind::StopService) {
        return Err(AgentCode::ActionNotAllowed.failure("agent.toml does not allow stop-service"));
    }
    let work = context.work(stop, &Arc::new(stop.plan.targets.clone()), &Arc::default());
    let within = async {
        match context.host.precheck(&work).await {
            Precheck::AlreadyDone(_) => return Ok(()),
            Precheck::Ready { .. } => context.host.perform(&work, &|_| {}).await?,
            Precheck::Running(unit) => context.host.adopt(&work, &unit).await?,
            Precheck::Refused(failure) => return Err(failure),
            Precheck::Blocked(blocked) => return Err(AgentCode::StateUnknown.failure(blocked.text)),
            Precheck::Unknown(why) => return Err(AgentCode::StateUnknown.failure(why)),
            Precheck::Mismatch { expected, found } => {
                return Err(AgentCode::WorldDiffers.failure(format!("expected {expected}, found {found}")));
            }
        }
        loop {
            match context.host.postcheck(&work).await {
                Postcheck::Proven(_) => return Ok(()),
                Postcheck::Refuted(failure) => return Err(failure),
                Postcheck::NotYet(_) => context.clock.sleep(limits::PROVE_EVERY).await,
            }
        }
    };
    tokio::select! {
        // The deadline first: a host that stood still may find both, and its member included again. Nothing may begin then.
        biased;
        () = context.clock.sleep(stop.step.deadline.hard) => {
            return Err(AgentCode::DeadlinePassed.failure("the hard deadline of the plan's stop passed"));
        }
        stopped = within => stopped?,
    }
    let id = RequestId(format!("{}/late-stop/{}", context.me, stop.attempt.attempt.0));
    let told = Command::LateStop { member: context.me.clone() };
    let reply = context.insist(&id, &stop.trace, &told).await;
    tracing::warn!(?reply, "this member is excluded: its application is stopped");
    Ok(())
}
