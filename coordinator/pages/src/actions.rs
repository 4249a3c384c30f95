//! The buttons of the console. One is offered only if the log would accept its command from this person now.

use super::node::{Element, says};
use lockkeeper_core::{
    identity::{Actor, Right},
    ids::{Attempt, PlanHash, RolloutId, StepId},
    plan::{Direction, Plan, PlanPolicy},
    rollout::{
        Command, Rejection, Rollout, State,
        advice::Choice,
        apply::dry_run,
        loss::UNCOUNTED,
        rollback::{Method, ROLLBACK_FEATURE, approval_subject, candidate},
    },
    view::pending::standing,
};
use serde::{Deserialize, Serialize};

/// What a button opens. Opening it changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "open", rename_all = "kebab-case")]
pub enum Open {
    /// The submitted plan, to approve or start it.
    Plan {
        hash: PlanHash,
    },
    /// The question before it is withdrawn or rejected.
    Withdraw {
        hash: PlanHash,
    },
    /// The browser's file chooser, for a plan file.
    File,
    Pause,
    /// The question before an advised action.
    Advice {
        rollout: RolloutId,
        choice: Choice,
    },
    Rollback,
    /// The same after a refusal. It also accepts what users still write to the tables that it shows.
    RollbackAgain,
    /// The output of an attempt; 0 is the latest.
    Log {
        rollout: RolloutId,
        step: StepId,
        attempt: Attempt,
    },
}

impl Open {
    pub(super) fn button(&self, label: &str) -> Element {
        // Plain data with text keys always serialises.
        says("button", label)
            .with("type", "button")
            .with("data-open", serde_json::to_string(self).unwrap_or_default())
    }
}

/// The command behind an advised action. None for those that need a preview or a check of the hosts, or change nothing.
pub fn command(choice: &Choice, reason: String) -> Option<Command> {
    Some(match choice.clone() {
        Choice::Retry { step } => Command::Retry { step },
        Choice::Resume => Command::Resume,
        Choice::Abort => Command::Abort { reason },
        Choice::Cancel { step } => Command::Cancel { step, reason },
        Choice::AcceptLoss { rows } => Command::Restore { reason, accept_loss: rows.or(Some(UNCOUNTED)) },
        Choice::Takeover { database, restore_first } => {
            Command::Takeover { database, to: None, restore_first, reason }
        }
        Choice::AcceptMigration { database } => {
            Command::Takeover { database, to: None, restore_first: false, reason }
        }
        Choice::Exclude { member, powered_off: false } => {
            Command::Exclude { member, reason, powered_off: false }
        }
        Choice::ExcludeInstance { instance } => Command::ExcludeInstance { instance, reason },
        Choice::AcceptChange { key } => Command::AcceptChange { key, reason },
        Choice::Exclude { .. }
        | Choice::ExcludeBalancer { .. }
        | Choice::RemoveMember { .. }
        | Choice::Rollback { .. }
        | Choice::Logs { .. }
        | Choice::Manual => return None,
    })
}

/// Whether the command line demands a reason for it.
pub const fn needs_reason(choice: &Choice) -> bool {
    !matches!(choice, Choice::Retry { .. } | Choice::Resume | Choice::Abort | Choice::Cancel { .. })
}

pub(super) fn label(choice: &Choice) -> String {
    String::from(match choice {
        Choice::Retry { .. } => "Retry",
        Choice::Resume => "Resume",
        Choice::Abort => "Abort",
        Choice::Cancel { .. } => "Cancel step",
        Choice::AcceptLoss { .. } => "Accept data loss",
        Choice::Takeover { restore_first: true, .. } => "Restore and migrate again",
        Choice::Takeover { .. } => "Migrate again",
        Choice::AcceptMigration { .. } => "Mark as migrated",
        Choice::Exclude { member, .. } | Choice::RemoveMember { member } => {
            return format!("Continue without {member}");
        }
        Choice::ExcludeBalancer { balancer } => return format!("Continue without {balancer}"),
        Choice::ExcludeInstance { instance } => return format!("Continue without {instance}"),
        Choice::AcceptChange { .. } => "Leave as it is",
        Choice::Rollback { .. } => "Roll back",
        Choice::Logs { .. } => "Show log",
        Choice::Manual => "",
    })
}

/// A person in front of the page.
#[derive(Debug, Clone, Copy)]
pub struct Visitor<'a> {
    pub state: &'a State,
    pub actor: &'a Actor,
    /// Whether the agent reaches a quorum. Without one only logs can be read.
    pub quorum: bool,
}

impl Visitor<'_> {
    pub(super) const fn may(&self, right: Right) -> bool {
        self.quorum && self.actor.role.may(right)
    }

    fn accepts(&self, command: &Command) -> bool {
        self.may(Right::Operate) && dry_run(self.state, self.actor, command).is_ok()
    }

    pub(super) fn may_approve(&self, subject: &PlanHash, policy: &PlanPolicy) -> bool {
        let mut given = self.state.approvals.get(subject).into_iter().flatten();
        self.may(Right::Approve)
            && policy.counts(self.actor)
            && given.all(|approval| approval.actor.name != self.actor.name)
    }

    pub(super) fn may_approve_rollback(&self, rollout: &Rollout) -> bool {
        let (subject, policy) = approval_subject(self.state, rollout);
        rollout.status().is_final() && policy.approvals > 0 && self.may_approve(&subject, &policy)
    }

    pub(super) fn try_start(&self, plan: &Plan) -> Result<(), Rejection> {
        dry_run(
            self.state,
            self.actor,
            &Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None },
        )
        .map(drop)
    }

    /// Whether the rollback would begin at once. Otherwise it only pauses the rollout, until the migration has ended.
    pub(super) fn try_rollback(&self, rollout: RolloutId) -> Result<bool, Rejection> {
        let next = dry_run(
            self.state,
            self.actor,
            &Command::Rollback { rollout, reason: String::new(), accept_loss: true },
        )?;
        Ok(next.rollout.is_some_and(|active| active.way() != Direction::Forward))
    }

    pub(super) fn log_button(&self, rollout: RolloutId, step: StepId, attempt: Attempt) -> Option<Element> {
        self.actor.role.may(Right::Operate).then(|| Open::Log { rollout, step, attempt }.button("Show log"))
    }

    /// The button for an action on the active rollout, if it works.
    pub(super) fn button(&self, choice: &Choice) -> Option<Element> {
        let active = self.state.rollout.as_ref()?;
        let advice = Open::Advice { rollout: active.id, choice: choice.clone() };
        let (open, works) = match choice {
            Choice::Logs { step } => return self.log_button(active.id, *step, Attempt(0)),
            Choice::Rollback { .. } => (
                Open::Rollback,
                self.may(Right::Operate) && !active.is_migrating() && self.try_rollback(active.id).is_ok(),
            ),
            // Advised for every running step, and always accepted; a dry run of each would copy the state as often.
            Choice::Cancel { .. } => (advice, self.may(Right::Operate)),
            _ => (advice, self.accepts(&command(choice, String::new())?)),
        };
        works.then(|| open.button(&format!("{} …", label(choice))))
    }

    /// The buttons that belong to no card. `on_cards` are left out.
    pub(super) fn toolbar(&self, on_cards: &[&Choice]) -> Vec<Element> {
        let mut buttons = self.plan_buttons();
        let no_plan = buttons.is_empty();
        match &self.state.rollout {
            Some(active) => buttons.extend(self.rollout_buttons(active, on_cards)),
            None => buttons.extend(self.late_rollback_button()),
        }
        // During a rollout only an amended plan can be used, and that is submitted unless agents are too old for it.
        let older = self.state.floor() < ROLLBACK_FEATURE;
        let idle = self.state.rollout.as_ref().is_none_or(|active| older && active.stands_still());
        if no_plan && idle && (self.may(Right::Operate) || self.may(Right::Approve)) {
            buttons.push(Open::File.button("Open a plan file …"));
        }
        buttons
    }

    fn plan_buttons(&self) -> Vec<Element> {
        let submission =
            self.state.submission.as_ref().filter(|submission| standing(self.state, submission).0.is_open());
        let Some(submission) = submission else { return Vec::new() };
        let (plan, mut buttons) = (&submission.plan, Vec::new());
        let review = Open::Plan { hash: plan.hash.clone() };
        if self.may(Right::Operate) && self.try_start(plan).is_ok() {
            buttons.push(review.button("Start …").class("chosen"));
        } else if self.may_approve(&plan.hash, &plan.policy) {
            buttons.push(review.button("Approve …").class("chosen"));
        }
        if self.may(Right::Operate) || self.may(Right::Approve) {
            buttons.push(
                Open::Withdraw { hash: plan.hash.clone() }.button(&format!("{} …", self.withdraw_label())),
            );
        }
        buttons
    }

    pub(super) fn withdraw_label(&self) -> &'static str {
        let own =
            self.state.submission.as_ref().is_some_and(|submission| submission.by.name == self.actor.name);
        if own { "Withdraw" } else { "Reject" }
    }

    fn rollout_buttons(&self, active: &Rollout, on_cards: &[&Choice]) -> Vec<Element> {
        let pause =
            self.accepts(&Command::Pause { reason: String::new() }).then(|| Open::Pause.button("Pause …"));
        let (plan, method) = (&active.plan, active.rollback_method());
        let has_old_release = plan.adopt.is_none() && plan.from != plan.to;
        let back = match method {
            _ if active.way() != Direction::Forward => Vec::new(),
            Method::Abort if !has_old_release || self.state.floor() < ROLLBACK_FEATURE => vec![Choice::Abort],
            // An abort leaves the members that are upgraded already.
            Method::SwitchBack => vec![Choice::Rollback { method }, Choice::Abort],
            Method::Abort | Method::Restore => vec![Choice::Rollback { method }],
        };
        let back =
            back.iter().filter(|choice| !on_cards.contains(choice)).filter_map(|choice| self.button(choice));
        pause.into_iter().chain(back).collect()
    }

    fn late_rollback_button(&self) -> Option<Element> {
        let last = candidate(self.state, None).ok().filter(|_| self.state.floor() >= ROLLBACK_FEATURE)?;
        let label = if self.may(Right::Operate) && self.try_rollback(last.id).is_ok() {
            "Roll back …"
        } else if self.may_approve_rollback(last) {
            "Approve a rollback …"
        } else {
            self.may(Right::Operate).then_some("Preview a rollback")?
        };
        Some(Open::Rollback.button(label))
    }
}
