//! Where a rollout goes, and what keeps it from going there. How it stands follows from these two, see [`Rollout::status`].

use super::{Decision, Restore, Rollout, Status};
use crate::{ids::StepId, plan::Direction, rollout::command::HaltCause, time::LogTime};

/// Where a rollout goes. One that has turned back never goes forward again, except by `rollout::reinstate`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Course {
    /// To the new version.
    Forward {
        /// When the point of no return was passed.
        no_return: Option<LogTime>,
        /// A person stopped it, and nobody let it go on since; a halt in between does not end that.
        pause: Option<Decision>,
    },
    /// Back, before the point of no return.
    Undo(Decision),
    /// Back after it: the whole set is restored.
    Restore {
        /// When the point of no return was passed.
        no_return: LogTime,
        /// Who decided it.
        decision: Restore,
    },
}

/// Why a rollout does not go its way, other than a person's pause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop {
    /// Something is wrong; drains and lockouts stay as they are.
    Halted {
        cause: HaltCause,
        since: LogTime,
    },
    Ended {
        at: LogTime,
    },
}

impl Course {
    /// A person's pause, where there can be one.
    pub fn set_pause(&mut self, to: Option<Decision>) {
        if let Course::Forward { pause, .. } = self {
            *pause = to;
        }
    }
}

impl Rollout {
    pub fn status(&self) -> Status {
        match (&self.stop, &self.course) {
            (Some(Stop::Halted { cause, since }), _) => {
                Status::Halted { cause: cause.clone(), since: *since }
            }
            (Some(Stop::Ended { at }), Course::Forward { .. }) => Status::Completed { at: *at },
            (Some(Stop::Ended { at }), Course::Undo(_)) => Status::Aborted { at: *at },
            (Some(Stop::Ended { at }), Course::Restore { .. }) => Status::Restored { at: *at },
            (None, Course::Forward { pause: Some(pause), .. }) => Status::Paused(pause.clone()),
            (None, Course::Forward { pause: None, .. }) => Status::Running,
            (None, Course::Undo(_)) => Status::Aborting,
            (None, Course::Restore { .. }) => Status::Restoring,
        }
    }

    /// Which way it goes now, or would go if it were not stopped.
    pub fn way(&self) -> Direction {
        match &self.course {
            Course::Forward { .. } => Direction::Forward,
            Course::Undo(_) => Direction::Undo,
            Course::Restore { .. } => Direction::Restore,
        }
    }

    pub fn no_return(&self) -> Option<LogTime> {
        match &self.course {
            Course::Forward { no_return, .. } => *no_return,
            Course::Undo(_) => None,
            Course::Restore { no_return, .. } => Some(*no_return),
        }
    }

    /// Whether its steps are handed out.
    pub fn goes_on(&self) -> bool {
        self.stop.is_none() && !matches!(self.course, Course::Forward { pause: Some(_), .. })
    }

    /// Whether a step that was handed out may still begin. A pause takes effect at the next step boundary; a halt and an abort stop
    /// what has not begun.
    pub(in crate::rollout) fn lets_begin(&self, step: StepId) -> bool {
        self.stop.is_none() && (self.way() == Direction::Forward || self.way_of(step) == self.way())
    }

    pub fn halted(&self) -> Option<&HaltCause> {
        match &self.stop {
            Some(Stop::Halted { cause, .. }) => Some(cause),
            Some(Stop::Ended { .. }) | None => None,
        }
    }
}
