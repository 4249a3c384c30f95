//! What a rollout waits for, one card for each cause, with the actions that help.

use super::{
    Clock,
    actions::Visitor,
    node::{Element, el, says},
    parts::{self, capitalised, moment},
};
use lockkeeper_core::{
    rollout::{
        Owner, Rollout, Why, Word,
        advice::{Advice, Choice},
        command::HaltCause,
    },
    view::{
        RolloutView, StepState,
        picture::{step_of, waits_its_turn},
    },
};

/// The waits worth a card. `why` reports a halt twice, for the rollout and for its step; those two become one.
pub(super) fn merged(rollout: &Rollout, waits: &[Why]) -> Vec<Why> {
    let mut cards: Vec<Why> = waits
        .iter()
        .filter(|why| !waits_its_turn(why) && why.code != Word::Ready.as_str())
        .cloned()
        .collect();
    if let Some(cause) = rollout.halted()
        && let Some(at) = cards.iter().position(|why| step_of(why).is_none() && why.code == cause.code())
    {
        let halt = cards.remove(at);
        let caused =
            cards.iter().position(|why| step_of(why).is_some_and(|step| is_about(rollout, cause, step)));
        let card = match caused.map(|at| cards.remove(at)) {
            Some(step) => merge(halt, step, cause),
            None => halt,
        };
        cards.insert(0, card);
    }
    for card in &mut cards {
        // Both run the migration again.
        if card.actions.iter().any(|advice| matches!(advice.choice, Choice::Retry { .. })) {
            card.actions
                .retain(|advice| !matches!(advice.choice, Choice::Takeover { restore_first: false, .. }));
        }
    }
    cards
}

fn is_about(rollout: &Rollout, cause: &HaltCause, id: u32) -> bool {
    let planned = rollout.step(lockkeeper_core::ids::StepId(id));
    match cause {
        HaltCause::StepFailed { step, .. }
        | HaltCause::MemberFailed { step, .. }
        | HaltCause::MemberLost { step, .. }
        | HaltCause::NoAnswer { step, .. }
        | HaltCause::TwinGroup { step } => step.0 == id,
        HaltCause::OutageTooLong { .. } | HaltCause::ErrorsRose { .. } | HaltCause::BackInService { .. } => {
            false
        }
        HaltCause::UpgraderLost { database, .. } => {
            planned.is_some_and(|step| step.grant.as_ref() == Some(database))
        }
        HaltCause::RevertDiffers { key } => planned.is_some_and(|step| step.settles.as_ref() == Some(key)),
        HaltCause::Recovered { .. } | HaltCause::ReopenedByHand { .. } => false,
    }
}

fn merge(mut halt: Why, step: Why, cause: &HaltCause) -> Why {
    halt.subject = step.subject;
    if matches!(cause, HaltCause::StepFailed { .. } | HaltCause::RevertDiffers { .. }) {
        (halt.code, halt.text) = (step.code, step.text);
    }
    for advice in step.actions {
        if halt.actions.iter().all(|known| known.choice != advice.choice) {
            halt.actions.push(advice);
        }
    }
    halt
}

pub(super) fn card(why: &Why, rollout: &RolloutView, visitor: &Visitor<'_>, clock: Clock<'_>) -> Element {
    let (class, owner) = match &why.owner {
        Owner::Person => ("person", "Action needed".to_owned()),
        Owner::Agent(name) => ("agent", format!("Running on {name}")),
        Owner::Rollout => ("itself", "Continues automatically".to_owned()),
    };
    let step = rollout.steps.iter().find(|step| Some(step.id) == step_of(why));
    // The wait of a failed step is its error, then what is known of the database.
    let error =
        step.filter(|step| step.state == StepState::Failed).and_then(|step| step.text.split_once(": "));
    let text = match error.and_then(|(_, error)| Some((error, why.text.strip_prefix(error)?))) {
        Some((error, rest)) => vec![parts::error(error), says("strong", rest.trim_start_matches("; "))],
        None => vec![says("span", &*why.text).class("said")],
    };
    let title = match step {
        Some(step) => match step.member.as_ref().filter(|_| step.state == StepState::Failed) {
            Some(member) => format!("Step {} failed on {member}: {}", step.id, parts::step(step)),
            None => format!("Step {}: {}", step.id, parts::step(step)),
        },
        None => capitalised(&why.subject),
    };
    let actions = if why.owner == Owner::Person {
        el("div").all(why.actions.iter().map(|advice| explained(advice, visitor)))
    } else {
        el("div").class("buttons").all(why.actions.iter().filter_map(|advice| visitor.button(&advice.choice)))
    };
    el("li")
        .class(class)
        .put(says("b", title))
        .put(says("small", format!("{owner} · {} · since ", why.code)).put(moment(why.since.0, clock)))
        .all(text)
        .put(actions)
}

/// With a button for whoever can use it, and with the command for everybody.
fn explained(advice: &Advice, visitor: &Visitor<'_>) -> Element {
    let parts: Vec<&str> =
        [&*advice.first, &*advice.effect].into_iter().filter(|part| !part.is_empty()).collect();
    let admin = if advice.admin { " (admins only)" } else { "" };
    el("p")
        .class("advice")
        .all(visitor.button(&advice.choice))
        .put(says("span", capitalised(&parts.join(", then ")) + admin))
        .put(says("code", &*advice.command))
}
