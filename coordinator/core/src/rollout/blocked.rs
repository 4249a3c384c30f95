//! What an agent says of a step that does not go on.

use super::word::Word;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockedReport {
    /// A code with a page; [`Word::UnderWay`] if nothing is in the way.
    pub code: String,
    pub text: String,
    pub remedy: String,
}

impl BlockedReport {
    /// Nobody has to do anything: the effect is there, and its check, which last answered `why`, is asked again.
    pub fn not_yet(why: String) -> Self {
        Self { code: Word::UnderWay.into(), text: why, remedy: String::new() }
    }

    /// Whether it is one of [`Self::not_yet`].
    pub fn goes_on(&self) -> bool {
        self.code == Word::UnderWay.as_str()
    }

    /// Whether the leader said it, of an agent that it misses.
    pub fn is_missed(&self) -> bool {
        Word::is_missed(&self.code)
    }

    /// Whether a person has to do something, who has all the time there is.
    pub fn is_by_hand(&self) -> bool {
        self.code == Word::ByHand.as_str()
    }
}
