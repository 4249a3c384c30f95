//! Whether an agent may stop for a moment, as an update of its program needs it: not while a rollout moves, one voter at a time, and
//! only while the others are a quorum without it. Pure: whoever leads says what is seen.

use crate::{ids::MemberName, time::Millis};
use std::{collections::BTreeSet, fmt};

/// After so long without a word an agent is not counted on: three signs of life missed.
pub const HEARD: Millis = Millis(3_000);

#[derive(Debug, Clone, Copy)]
pub struct Asked<'a> {
    pub who: &'a MemberName,
    pub voters: &'a [MemberName],
    /// Agents that were heard of within [`HEARD`].
    pub heard: &'a BTreeSet<MemberName>,
    /// Whoever was let go and is not back yet.
    pub away: Option<&'a MemberName>,
    /// Whether a rollout is under way. One that stands still until a person decides is not: the update may be what it needs.
    pub rollout: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wait {
    Rollout,
    /// Another agent has its turn.
    Away(MemberName),
    /// Without the one that asks, the voters that are heard would decide nothing.
    Quorum {
        silent: Vec<MemberName>,
    },
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wait::Rollout => write!(f, "a rollout is running; wait for it to end, or pause it"),
            Wait::Away(name) => write!(f, "the agent of {name} is restarting and is not back yet"),
            Wait::Quorum { silent } => {
                let silent: Vec<&str> = silent.iter().map(MemberName::as_str).collect();
                write!(f, "stopping this agent would lose the quorum: no contact with {}", silent.join(", "))
            }
        }
    }
}

/// Why the agent has to go on for now; none if it may stop.
pub fn waits_for(asked: &Asked<'_>) -> Option<Wait> {
    if asked.rollout {
        return Some(Wait::Rollout);
    }
    if !asked.voters.contains(asked.who) {
        return None;
    }
    if let Some(other) = asked.away.filter(|other| *other != asked.who) {
        return Some(Wait::Away(other.clone()));
    }
    let others = asked.voters.iter().filter(|voter| *voter != asked.who);
    let (heard, silent): (Vec<_>, Vec<_>) = others.partition(|voter| asked.heard.contains(*voter));
    // One or two voters never decide with one less: their agents could never be updated.
    if silent.is_empty() || heard.len() > asked.voters.len() / 2 {
        return None;
    }
    Some(Wait::Quorum { silent: silent.into_iter().cloned().collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Vec<MemberName> {
        text.split_whitespace().map(|name| MemberName::new(name).unwrap()).collect()
    }

    fn asked(voters: &str, heard: &str, away: &str, rollout: bool) -> Option<Wait> {
        let (voters, heard, away) = (names(voters), names(heard).into_iter().collect(), names(away));
        let who = &names("n1")[0];
        waits_for(&Asked { who, voters: &voters, heard: &heard, away: away.first(), rollout })
    }

    fn quorum(silent: &str) -> Option<Wait> {
        Some(Wait::Quorum { silent: names(silent) })
    }

    #[test]
    fn the_others_must_be_a_quorum() {
        assert_eq!(asked("n1 n2 n3", "n1 n2 n3", "", false), None);
        assert_eq!(asked("n1 n2 n3", "n1 n2", "", false), quorum("n3"));
        assert_eq!(asked("n1 n2 n3", "n2 n3", "", false), None, "who asks need not be heard");
        assert_eq!(asked("n1 n2 n3 n4 n5", "n1 n2 n3 n4", "", false), None);
        assert_eq!(asked("n1 n2 n3 n4 n5", "n1 n2 n3", "", false), quorum("n4 n5"));
        assert_eq!(asked("n1 n2 n3 n4", "n1 n2 n3", "", false), quorum("n4"), "two of four decide nothing");
    }

    #[test]
    fn a_group_that_is_too_small_to_spare_one_is_updated_all_the_same() {
        assert_eq!(asked("n1", "n1", "", false), None);
        assert_eq!(asked("n1 n2", "n1 n2", "", false), None);
        assert_eq!(asked("n1 n2", "n1", "", false), quorum("n2"));
    }

    #[test]
    fn one_voter_at_a_time_and_none_in_a_rollout() {
        assert_eq!(asked("n1 n2 n3", "n1 n2 n3", "n2", false), Some(Wait::Away(names("n2")[0].clone())));
        assert_eq!(asked("n1 n2 n3", "n1 n2 n3", "n1", false), None, "it asks again");
        assert_eq!(asked("n1 n2 n3", "n1 n2 n3", "", true), Some(Wait::Rollout));
        assert_eq!(asked("n2 n3 n4", "n2", "n2", false), None, "without a vote it is missed by nobody");
        assert_eq!(asked("n2 n3 n4", "n2 n3 n4", "", true), Some(Wait::Rollout));
    }
}
