//! Another group under the same name has acted on a database. Which of both is the real one only people know.

use super::Wait;
use crate::rollout::advice::Choice;
use crate::rollout::{
    apply::{failed_steps, may_retry},
    state::Rollout,
};

pub(super) fn wait(rollout: &Rollout, code: &str, text: &str) -> Wait {
    let cluster = &rollout.plan.bound.cluster_id;
    // Several steps may have met the other group. An upgrade is tried again only when its migration
    // attempt is closed.
    let accepted = failed_steps(rollout).find(|step| may_retry(rollout, *step).is_ok());
    let then = match accepted.or_else(|| failed_steps(rollout).next()) {
        Some(step) => Choice::Retry { step },
        None => Choice::Resume,
    };
    let remedy = format!(
        "if this cluster is the clone: power off all its hosts; if it is the original: power off the clone, remove {cluster} from the database's fencing table (see `lockkeeper explain twin-group`)"
    );
    Wait::for_person(code, text, [then.after(remedy)])
}
