//! The states and roles that views name. Their words are JSON values, on which scripts depend.

use super::{Status, StepPhase};
use serde::{Deserialize, Serialize};

macro_rules! words {
    ($(#[$about:meta])* $name:ident { $($variant:ident = $word:literal,)* }) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
        pub enum $name {
            $(#[doc = concat!("`", $word, "`")] #[serde(rename = $word)] $variant,)*
            /// A word of a later release.
            #[serde(rename = "unknown", other)]
            Unknown,
        }

        impl $name {
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                    Self::Unknown => "unknown",
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}

words! {
    RolloutState {
        Running = "running",
        Paused = "paused",
        Halted = "halted",
        Aborting = "aborting",
        Restoring = "restoring",
        Completed = "completed",
        Aborted = "aborted",
        Restored = "restored",
    }
}

words! {
    StepState {
        Pending = "pending",
        Assigned = "assigned",
        Done = "done",
        Failed = "failed",
        NotNeeded = "not-needed",
    }
}

words! {
    ChangeState {
        ToRevert = "owed",
        Restored = "restored",
        Perhaps = "perhaps",
        Kept = "kept",
        Accepted = "accepted",
    }
}

words! {
    AttemptState {
        Open = "open",
        Closing = "closing",
        Closed = "closed",
    }
}

words! {
    /// Whether a host runs the application.
    MemberRole {
        Member = "member",
        Witness = "witness",
    }
}

words! {
    /// What a lock is held for.
    LockKind {
        Rollout = "rollout",
        Grant = "grant",
        Executor = "executor",
    }
}

impl RolloutState {
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Completed | Self::Aborted | Self::Restored)
    }
}

impl From<&Status> for RolloutState {
    fn from(status: &Status) -> Self {
        match status {
            Status::Running => Self::Running,
            Status::Paused { .. } => Self::Paused,
            Status::Halted { .. } => Self::Halted,
            Status::Aborting => Self::Aborting,
            Status::Restoring => Self::Restoring,
            Status::Completed { .. } => Self::Completed,
            Status::Aborted { .. } => Self::Aborted,
            Status::Restored { .. } => Self::Restored,
        }
    }
}

impl From<&StepPhase> for StepState {
    fn from(phase: &StepPhase) -> Self {
        match phase {
            StepPhase::Pending => Self::Pending,
            StepPhase::Assigned { .. } => Self::Assigned,
            StepPhase::Done { .. } => Self::Done,
            StepPhase::Failed { .. } => Self::Failed,
            StepPhase::NotNeeded => Self::NotNeeded,
        }
    }
}

#[test]
fn a_word_of_a_later_release_is_read() {
    let read: Vec<StepState> = serde_json::from_str(r#"["not-needed", "deferred"]"#).unwrap();
    assert_eq!(read, [StepState::NotNeeded, StepState::Unknown]);
}
