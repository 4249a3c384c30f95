//! What `status --why` tells a person to do, read from its JSON as a person or a script would.

use lockkeeper_core::rollout::advice::{Advice as Offer, Choice};
use serde::Deserialize;
use serde_json::Value;

/// One thing that waits, as the API tells it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wait {
    pub subject: String,
    /// The word with a page.
    pub code: String,
    pub text: String,
    /// Since when, unix ms.
    pub since: u64,
    /// Who can end it.
    pub owner: String,
    pub remedy: String,
    /// The same as data, the best first.
    pub actions: Vec<Offer>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advice {
    /// `running`, `halted` and so on; none without any rollout.
    pub state: Option<String>,
    pub rollout: Option<u64>,
    pub plan: Option<String>,
    pub waits: Vec<Wait>,
}

/// The parts of a status that are used here. A run reads many, and most of each is about steps that are done.
#[derive(Deserialize)]
struct Told {
    rollout: Option<ToldRollout>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ToldRollout {
    id: Option<u64>,
    plan: Option<String>,
    state: Option<String>,
    why: Vec<ToldWait>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ToldWait {
    subject: String,
    code: String,
    text: String,
    since: u64,
    owner: Value,
    remedy: String,
    actions: Vec<Offer>,
}

impl Advice {
    /// Reads `status --json`.
    pub fn read(json: &str) -> Option<Self> {
        let Told { rollout } = serde_json::from_str(json).ok()?;
        let rollout = rollout.unwrap_or_default();
        let wait = |wait: ToldWait| Wait {
            subject: wait.subject,
            code: wait.code,
            text: wait.text,
            since: wait.since,
            owner: match wait.owner {
                Value::String(word) => word,
                Value::Null => String::new(),
                other => other.to_string(),
            },
            remedy: wait.remedy,
            actions: wait.actions,
        };
        Some(Self {
            rollout: rollout.id,
            plan: rollout.plan,
            state: rollout.state,
            waits: rollout.why.into_iter().map(wait).collect(),
        })
    }

    /// The first thing that is asked of a person and that a person can do here.
    pub fn next(&self) -> Option<&Choice> {
        // Whoever took a member out of the balancer does not put it back here.
        let mut best = self
            .asked()
            .filter_map(|wait| Some(&wait.actions.get(usize::from(wait.code == "capacity-floor"))?.choice));
        best.find(|choice| {
            !matches!(choice, Choice::Manual | Choice::Exclude { .. } | Choice::AcceptChange { .. })
        })
    }

    /// Whether a rollback waits for consent, and can be given up.
    pub fn may_give_up(&self) -> bool {
        let mut offers = self.asked().flat_map(|wait| &wait.actions);
        offers.any(|offer| offer.choice == Choice::Resume && offer.effect.starts_with("give up"))
    }

    /// Members without whom the rollout can go on by the operator's word, and whether their hosts must be off for that.
    pub fn without(&self) -> impl Iterator<Item = (&str, bool)> {
        self.asked().flat_map(|wait| &wait.actions).filter_map(|offer| match &offer.choice {
            Choice::Exclude { member, powered_off } if !offer.admin => Some((member.as_str(), *powered_off)),
            _ => None,
        })
    }

    fn asked(&self) -> impl Iterator<Item = &Wait> {
        self.waits.iter().filter(|wait| wait.owner == "person")
    }
}
