//! Removes what `policy.keep_upgrades` lets expire on this host, between rollouts. `core::rollout::retention` decides.

use crate::{
    host::{Precheck, Work},
    task::Context,
};
use lockkeeper_core::{
    ids::{Attempt, RequestId, RolloutId, StepId, Token},
    plan::{Action, ActionKind, Targets, action::CleanUp},
    rollout::{
        Command, State,
        retention::{expired, saved_files_needed_from},
    },
    step::release::NOTE,
    time::Millis,
};
use std::{collections::BTreeMap, sync::Arc};

/// What could not be removed is tried again after this time.
const AGAIN_AFTER: Millis = Millis::from_secs(3600);

/// Runs until the group is gone.
pub async fn keep(context: Arc<Context>) {
    if !context.allowed.contains(&ActionKind::CleanUp) {
        return;
    }
    let mut follow = context.group.follow();
    let mut tried: Vec<CleanUp> = Vec::new();
    let mut tried_since = context.clock.boot();
    let (mut saved_from, mut saved_failed) = (None, false);
    loop {
        let state = follow.borrow_and_update().state.clone();
        if state.rollout.is_some() || context.clock.boot().since(tried_since) >= AGAIN_AFTER {
            tried.clear();
            if std::mem::take(&mut saved_failed) {
                saved_from = None;
            }
            tried_since = context.clock.boot();
        }
        if let Some(needed_from) = saved_files_needed_from(&state)
            && saved_from.replace(needed_from) != Some(needed_from)
            && let Err(failure) = context.host.remove_saved_files(needed_from).await
        {
            tracing::warn!(why = %failure, "policy.keep_upgrades could not remove the files saved before a migration");
            saved_failed = true;
        }
        let next = |state: &State| expired(state, &context.me).into_iter().find(|gone| !tried.contains(gone));
        if next(&state).is_some() {
            // After a start this agent's copy of the log may be old.
            let (_, view) = context.ask().await;
            if let Some(gone) = next(&view.state) {
                if let Err(why) = remove(&context, &view.state, &gone).await {
                    tracing::warn!(
                        leftover = gone.directory,
                        why,
                        "policy.keep_upgrades could not remove this"
                    );
                }
                tried.push(gone);
                continue;
            }
        }
        tokio::select! {
            biased;
            changed = follow.changed() => if changed.is_err() { return },
            () = context.clock.sleep(AGAIN_AFTER), if saved_failed || !tried.is_empty() => {}
        }
    }
}

/// Removes it as a clean-up's step would, and tells the log.
async fn remove(context: &Context, state: &State, gone: &CleanUp) -> Result<(), String> {
    let work = work(context, state, gone).ok_or("no cluster file is in force")?;
    let mut seen = context.host.precheck(&work).await;
    if matches!(seen, Precheck::Ready { .. }) {
        context.host.perform(&work, &|_| {}).await.map_err(|failure| failure.to_string())?;
        seen = context.host.precheck(&work).await;
    }
    match seen {
        Precheck::AlreadyDone(done) if !done.evidence.starts_with(NOTE) => {}
        Precheck::AlreadyDone(done) => return Err(done.evidence),
        Precheck::Unknown(why) => return Err(why),
        _ => return Err("it still exists".to_owned()),
    }
    tracing::info!(leftover = gone.directory, "removed by policy.keep_upgrades");
    let id = RequestId(format!("{}/removed/{}", context.me, state.applied.0));
    let removed = Command::Removed { member: context.me.clone(), leftover: gone.directory.clone() };
    context.propose(id, "", removed).await.map(drop).map_err(|error| error.to_string())
}

fn work(context: &Context, state: &State, gone: &CleanUp) -> Option<Work> {
    let (group, config) = (state.group.as_ref()?, state.config.as_ref()?);
    let databases = config.spec.databases.clone();
    Some(Work {
        cluster: group.cluster.clone(),
        me: context.me.clone(),
        rollout: RolloutId(0),
        step: StepId(0),
        attempt: Attempt(0),
        token: Token::default(),
        action: Action::CleanUp(gone.clone()),
        targets: Arc::new(Targets { balancers: BTreeMap::new(), databases, members: BTreeMap::new() }),
        inputs: BTreeMap::new(),
        captured: None,
        grants: BTreeMap::new(),
        makes_change: None,
        permitted: Default::default(),
        held: Vec::new(),
        expected: None,
        marks: state.marks.clone(),
    })
}
