//! What came of a notice to people. Only kept, so that the next leader neither forgets nor repeats it.

use super::At;
use crate::rollout::{
    limits,
    notices::{Delivery, SendResult},
    state::State,
};

pub(super) fn notified(state: &mut State, at: &At<'_>, told: &SendResult) {
    let tries = state.notices.get(&told.key).map_or(0, |delivery| delivery.tries).saturating_add(1);
    let error = told.error.as_ref().map(|text| text.chars().take(limits::NOTICE_ERROR_MAX).collect());
    state.notices.insert(told.key.clone(), Delivery { at: at.time, tries, error });
    if state.notices.len() > limits::NOTICES_KEPT {
        let oldest = state.notices.iter().min_by_key(|(_, delivery)| delivery.at).map(|(key, _)| key.clone());
        oldest.and_then(|key| state.notices.remove(&key));
    }
}
