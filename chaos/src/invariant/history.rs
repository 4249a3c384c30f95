//! The rollout's own history as people read it, line by line, and which attempts it tells of. Not a property: what
//! several of them read beside the outside's books.

use super::Case;
use crate::{
    watch::Seen,
    world::{EffectId, Fact},
};
use lockkeeper_core::{
    ids::{LogIndex, MemberName, StepId},
    plan::ActionKind,
};
use std::collections::{BTreeMap, BTreeSet};

/// An agent may begin an effect so long after it asked the group whether it is still wanted: the product's rule of two
/// seconds, and some ticks for clocks that drift. Whoever asked just before a halt or an abort begins at the latest then.
const MAY_BEGIN_MS: u64 = 2_050;

const EXCLUDED: &str = " is excluded by ";

/// Who let a rollout that stood still go on, or turned it back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    Resume,
    Retry,
    /// A person lets somebody else upgrade, or records that the upgrade is done.
    Takeover,
    /// A person turns back before the point of no return.
    Abort,
    /// A person turns back after it.
    Restore,
    /// The approved plan lets another migration attempt follow a lost one.
    Plan,
    /// The approved plan turns back after a failure.
    Automatic,
    /// The approved plan goes on after a failure.
    GoesOn,
    /// A rollback is given up, before anything was restored.
    Reinstated,
    /// A person goes on without a member.
    Exclude,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Told<'a> {
    Started,
    /// A step was handed out.
    Handed(StepId),
    /// A step is said to be done.
    Done(StepId),
    /// A member works a shared target from here on.
    Executor {
        member: &'a str,
        of: &'a str,
    },
    /// Something is wrong; everything stays as it is.
    Halted,
    Paused,
    Decided(Decision),
    /// Everybody is said to be at the new version.
    Completed,
}

/// When something was written into the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    pub index: LogIndex,
    /// When it was first seen anywhere, ms.
    pub at: u64,
}

pub struct Line<'a> {
    pub moment: Moment,
    pub told: Told<'a>,
}

/// The lines since the last check that tell something of the above, oldest first.
pub fn lines<'a>(case: &Case<'a>) -> impl Iterator<Item = Line<'a>> + use<'a> {
    case.seen.iter().filter_map(|observation| match &observation.seen {
        Seen::Event { index, step, text } => {
            let moment = Moment { index: *index, at: observation.at };
            Some(Line { moment, told: read(*step, text)? })
        }
        _ => None,
    })
}

fn read(step: Option<StepId>, text: &str) -> Option<Told<'_>> {
    let begins = [
        ("started by ", Told::Started),
        ("HALT: ", Told::Halted),
        ("paused by ", Told::Paused),
        ("resumed by ", Told::Decided(Decision::Resume)),
        ("retry by ", Told::Decided(Decision::Retry)),
        ("aborted by ", Told::Decided(Decision::Abort)),
        ("restore by ", Told::Decided(Decision::Restore)),
        ("automatic rollback begins", Told::Decided(Decision::Automatic)),
        ("automatic rollback continues", Told::Decided(Decision::Automatic)),
        ("the upgrade continues automatically", Told::Decided(Decision::GoesOn)),
        ("the new release is put back in service", Told::Decided(Decision::Reinstated)),
    ];
    if text.contains(" is set aside") || text.contains(" is excluded by policy.on_failure") {
        return Some(Told::Decided(Decision::GoesOn));
    }
    if let Some((_, told)) = begins.into_iter().find(|(word, _)| text.starts_with(word)) {
        return Some(told);
    }
    if let Some(step) = step {
        return match text {
            _ if text.contains(" handed to ") => Some(Told::Handed(step)),
            _ if text.ends_with(" done") => Some(Told::Done(step)),
            _ => None,
        };
    }
    if let Some((member, of)) = text.split_once(" is executor of ") {
        return Some(Told::Executor { member, of });
    }
    if text.contains(" is taken over by ") || text.contains(" is finished, says ") {
        return Some(Told::Decided(Decision::Takeover));
    }
    // Excluding a database server ends no halt.
    if text.contains(EXCLUDED) && !text.starts_with("the database instance ") {
        return Some(Told::Decided(Decision::Exclude));
    }
    match text {
        "completed" => Some(Told::Completed),
        _ if text.ends_with("another grant, as the plan says") => Some(Told::Decided(Decision::Plan)),
        _ => None,
    }
}

/// Excluded members: the rollout goes on without them, and reverts nothing on them.
#[derive(Debug, Default)]
pub struct LeftOut(BTreeSet<String>);

impl LeftOut {
    pub fn learn(&mut self, case: &Case<'_>) {
        for observation in case.seen {
            if let Seen::Event { text, .. } = &observation.seen
                && let Some((member, _)) = text.split_once(EXCLUDED)
            {
                self.0.insert(member.to_owned());
            } else if let Seen::Event { text, .. } = &observation.seen
                && let Some(member) = text.strip_suffix(" answers again, and is brought back")
            {
                self.0.remove(member);
            }
        }
    }

    pub fn has(&self, member: &MemberName) -> bool {
        self.0.contains(member.as_str())
    }
}

/// Whether an effect is the stop that an agent makes unasked when it hears that its member is left out. Nobody hands it out,
/// so it has the token of its rollout, which is below all others, and comes whenever the agent is back.
pub fn is_late_stop(by: &EffectId) -> bool {
    by.kind == ActionKind::StopService && by.token.index.0 == by.rollout.0
}

/// Whether an agent repeats an effect that a failover has undone. Nobody hands that out, and it keeps its original token.
/// `survives_failover` checks that there was such an effect, and `token_monotone` that it overtakes no later one.
pub fn is_repair(by: &EffectId) -> bool {
    by.attempt.0 == 0 && matches!(by.kind, ActionKind::LockOut | ActionKind::CloseGrant | ActionKind::Unlock)
}

/// When attempts were handed out, by the log, and began, by the outside.
#[derive(Debug, Default)]
pub struct Attempts {
    /// Of each step the entries that handed it out: one an attempt.
    handed: BTreeMap<StepId, Vec<LogIndex>>,
    begun: BTreeMap<EffectId, u64>,
}

impl Attempts {
    pub fn learn(&mut self, case: &Case<'_>) {
        for line in lines(case) {
            match line.told {
                Told::Started => self.handed.clear(),
                Told::Handed(step) => self.handed.entry(step).or_default().push(line.moment.index),
                _ => {}
            }
        }
        for line in case.lines {
            if let (Some(by), Fact::Begun) = (&line.by, &line.fact) {
                self.begun.entry(by.clone()).or_insert(line.at);
            }
        }
    }

    /// The entry that handed an attempt out.
    pub fn handed(&self, by: &EffectId) -> Option<LogIndex> {
        let nth = usize::try_from(by.attempt.0).ok()?.checked_sub(1)?;
        self.handed.get(&by.step)?.get(nth).copied()
    }

    /// Whether an attempt that acts at `now` ms comes after a halt or a turn: handed out after it, or begun so late that its
    /// agent must have known. What had begun before goes on to its end.
    pub fn follows(&self, by: &EffectId, turn: Moment, now: u64) -> bool {
        let begun = self.begun.get(by).copied().unwrap_or(now);
        !is_repair(by) && (self.handed(by) > Some(turn.index) || begun > turn.at + MAY_BEGIN_MS)
    }
}
