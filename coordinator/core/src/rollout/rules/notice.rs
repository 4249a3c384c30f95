//! Whoever shall be told of something was not reached.

use super::Wait;
use crate::rollout::advice::manual;
use crate::{
    rollout::{
        limits,
        state::State,
        why::{Owner, Why},
        word::Word,
    },
    time::LogTime,
};

/// Notices since some time that were not taken by who shall be told.
pub fn undelivered(state: &State, since: LogTime) -> Vec<Why> {
    let failed = state.notices.iter().filter(|(_, delivery)| delivery.at >= since);
    let failed = failed.filter_map(|(key, delivery)| Some((key, delivery, delivery.error.as_ref()?)));
    let told = failed.map(|(key, delivery, error)| {
        let (owner, more) = if delivery.tries < limits::NOTICE_TRIES {
            (Owner::Rollout, "will retry")
        } else {
            (Owner::Person, "giving up")
        };
        let text = format!("delivery attempt {} failed, {more}: {error}", delivery.tries);
        let remedy = "fix the target in [[notify]], then run lockkeeper notify test --all-voters";
        let wait = Wait { owner, ..Wait::for_person(Word::NoticeFailed, text, [manual(remedy)]) };
        Why::new(format!("notice {key}"), delivery.at, wait)
    });
    told.collect()
}
