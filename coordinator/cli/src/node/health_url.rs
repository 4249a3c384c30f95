//! Keeps this member's health URLs: their files follow the log, and each file has a responder. Its NLB hosts follow the same orders.

use crate::version::VERSION;
use lockkeeper_adapters::balancer::{health::file, nlb};
use lockkeeper_agent::{host::Failure, settings::Settings};
use lockkeeper_proto::port::Group;
use std::{path::PathBuf, sync::Arc, time::Duration};
use tokio::task::JoinSet;

/// Shorter than the checks that a balancer needs to take a server out.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Needs neither identity nor log, so it also runs in an agent that cannot join its group.
/// The first round is over when this returns, because such an agent may exit at once.
pub fn supervise(data: PathBuf, program: PathBuf) -> JoinSet<()> {
    let (mut task, mut last) = (JoinSet::new(), Ok(()));
    let mut round = move || warn_once(&mut last, file::start_responders(&data, &program));
    round();
    task.spawn(async move {
        loop {
            tokio::time::sleep(AGAIN_AFTER).await;
            round();
        }
    });
    task
}

/// Writes what the log orders.
pub async fn follow(settings: Settings, group: Arc<dyn Group>) {
    let (mut views, mut last) = (group.follow(), Ok(()));
    let mut nlb = nlb::host::Hosts::default();
    loop {
        let state = views.borrow_and_update().state.clone();
        nlb.update(&settings.data, &state, &settings.name);
        warn_once(&mut last, file::update(&settings.data, &state, &settings.name, VERSION));
        if last.is_err() {
            tokio::time::sleep(AGAIN_AFTER).await;
        } else if views.changed().await.is_err() {
            return;
        }
    }
}

fn warn_once(last: &mut Result<(), Failure>, now: Result<(), Failure>) {
    if let (Ok(()), Err(failure)) = (&last, &now) {
        tracing::warn!(code = %failure.code, error = %failure.message(), "cannot keep the health URL");
    }
    *last = now;
}
