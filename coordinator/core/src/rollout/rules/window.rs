//! The maintenance window: before the point of no return nothing begins that would not be over, or taken back, before
//! the window closes.
//!
//! What time it is the leader's shell says ([`Hours`]); here it is only compared with the forecasts of the plan. A
//! member's pass through a rolling plan counts as one piece: once it is out it is brought back in, whatever the clock says.

use super::{Sight, Wait, start_time::goes_ahead};
use crate::rollout::advice::{Advice, Choice, manual};
use crate::{
    cluster::Window,
    plan::{ChangeKey, Direction, Phase, Step, longest, until_served},
    rollout::{next::Facts, state::Rollout, word::Word},
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How the plan's window stands now, by the leader's wall clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Hours {
    Open {
        /// For so long.
        left: Millis,
        /// A rollout may still begin for so long; zero: not any more.
        begin: Millis,
        /// It opens again after so long.
        again: Millis,
    },
    /// It is closed and opens after so long.
    #[serde(rename = "shut")]
    Closed {
        /// After so long.
        again: Millis,
    },
    /// The leader's clock is not to be relied on.
    Unsure { why: String },
}

/// It would not be over, or taken back, before the window closes.
pub(super) fn holds(sight: &Sight<'_>, step: &Step) -> Option<Wait> {
    let is_held = || !goes_ahead(sight.rollout, step) && !is_inside(sight.rollout, step);
    let budget = sight.budget.as_ref().filter(|_| is_held())?;
    let window = budget.window;
    let (left, again) = match budget.hours {
        Some(Hours::Open { begin: Millis(0), again, .. }) if !budget.begun => {
            let last = window.last_start.unwrap_or(window.end);
            return Some(until_open(
                format!("it is past {last}, the latest start in the window {window}"),
                *again,
            ));
        }
        Some(Hours::Open { left, again, .. }) => (left, again),
        Some(Hours::Closed { again }) => {
            return Some(until_open(format!("the maintenance window {window} is closed"), *again));
        }
        Some(Hours::Unsure { why }) => return Some(unsure(window, why)),
        None => return Some(unsure(window, "the time has not been checked yet")),
    };
    let need = budget.need(sight.rollout, step);
    if need <= *left {
        None
    } else if need <= window.length() {
        let text = format!("including a rollback it takes {need}, and the window {window} closes in {left}");
        Some(until_open(text, *again))
    } else {
        Some(Wait::for_person(
            Word::Window,
            format!("including a rollback it takes {need}, longer than the window {window}"),
            [Advice {
                effect: "revert the temporary changes; then widen [window] and plan again".to_owned(),
                ..Choice::Abort.into()
            }],
        ))
    }
}

/// What the forecasts say of the time that the window leaves to a rollout.
pub(super) struct Budget<'a> {
    window: &'a Window,
    hours: Option<&'a Hours>,
    /// Whether any step was tried that waits for the window.
    begun: bool,
    /// Whether users may be out already.
    out: bool,
    /// How long it takes to revert the present temporary changes.
    back: Millis,
    /// How long it takes to revert each setting.
    undo: BTreeMap<&'a ChangeKey, u64>,
}

impl<'a> Budget<'a> {
    /// None where no window holds anything back: the plan has none, its point of no return is passed (before an adopted
    /// plan somebody passed it by hand), or it goes back.
    pub(super) fn of(rollout: &'a Rollout, facts: &'a Facts) -> Option<Self> {
        let plan = &rollout.plan;
        let window = plan.policy.window.as_ref()?;
        if rollout.is_upgraded() || rollout.way() != Direction::Forward {
            return None;
        }
        let tried = |s: &Step| rollout.is_tried(s.id);
        let changes: BTreeSet<&ChangeKey> = rollout.changes_to_revert().map(|(key, _)| key).collect();
        let gives = |s: &'a Step| s.settles.as_ref().or(s.while_changed.as_ref());
        let mut undo = BTreeMap::new();
        for (key, step) in plan.undo.iter().filter_map(|s| Some((gives(s)?, s))) {
            *undo.entry(key).or_insert(0) += step.estimate.0;
        }
        Some(Self {
            window,
            hours: facts.window.as_ref(),
            begun: plan.steps.iter().any(|s| !goes_ahead(rollout, s) && tried(s)),
            out: plan.steps.iter().any(|s| s.phase == Phase::Outage && tried(s)),
            back: longest(plan.undo.iter().filter(|s| gives(s).is_some_and(|key| changes.contains(key)))),
            undo,
        })
    }

    /// How long the window must stay open for this step: itself, what belongs to it, and the rollback from there. Users are
    /// put out only if the forecast has them back in before the end.
    fn need(&self, rollout: &Rollout, step: &Step) -> Millis {
        let plan = &rollout.plan;
        let pass = |s: &&Step| step.serial.as_ref().is_some_and(|serial| s.serial.as_ref() == Some(serial));
        let grant = |s: &&Step| step.grant.is_some() && s.grant == step.grant;
        let later = plan.steps.iter().filter(|s| s.id > step.id && (pass(s) || grant(s)));
        let mut all = vec![step];
        for other in later {
            if all.iter().any(|s| s.irreversible) {
                break;
            }
            all.push(other);
        }
        let forward: u64 = all.iter().map(|s| s.estimate.0).sum();
        let back = if all.iter().any(|s| s.irreversible) {
            longest(plan.restore.iter()).0
        } else {
            let own = all.iter().filter_map(|s| self.undo.get(s.makes_change.as_ref()?));
            self.back.0.saturating_add(own.sum())
        };
        let need = forward.saturating_add(back);
        let begins_outage = !self.out && step.phase == Phase::Outage;
        Millis(if begins_outage { need.max(until_served(plan).0) } else { need })
    }
}

/// Whether a step belongs to a member's pass that has begun.
fn is_inside(rollout: &Rollout, step: &Step) -> bool {
    let earlier = rollout.plan.steps.iter().take_while(|s| s.id < step.id);
    step.serial.is_some() && earlier.filter(|s| s.serial == step.serial).any(|s| rollout.is_tried(s.id))
}

fn until_open(text: String, again: Millis) -> Wait {
    Wait {
        actions: vec![manual("nothing to do: it continues when the window opens"), Choice::Abort.into()],
        ..Wait::for_rollout(Word::Window, format!("{text}; it opens in {again}"))
    }
}

fn unsure(window: &Window, why: &str) -> Wait {
    Wait::for_person(
        Word::ClockSkew,
        format!("cannot determine whether the window {window} is open: {why}"),
        [manual("synchronise the voters' clocks (chronyc tracking); the rollout then continues by itself")],
    )
}
