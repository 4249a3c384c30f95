//! The hold of a balancer, and the times that follow from its budget.

use crate::time::Millis;
use serde::{Deserialize, Serialize};

/// How requests are held during an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    pub budget: Millis,
    /// How many of them a member gets at a time when they are released.
    pub pace: u32,
    /// Whether each plan derives the budget from its forecast. In the cluster file it is then [`Self::AUTO_MAX`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto: bool,
}

impl Hold {
    /// The server in HAProxy's backend at which they wait.
    pub const SERVER: &str = "hold";

    /// The server in HAProxy's backend that leads large requests to the gate.
    pub const UPLOADS: &str = "hold-uploads";

    /// The longest derived budget, which `setup` prepares balancers for. Browsers give up after about as long.
    pub const AUTO_MAX: Millis = Millis::from_secs(300);

    /// What `hold = "auto"` means.
    pub const AUTO: Self = Self { budget: Self::AUTO_MAX, pace: 4, auto: true };

    /// The longest paced release of a fixed budget; below the deadline of its step.
    pub const PACE_MAX: Millis = Millis::from_secs(30);

    /// The same of a derived budget, whose queue may hold the requests of minutes. Its step's deadline is longer by as much.
    pub const AUTO_PACE_MAX: Millis = Millis::from_secs(120);

    /// How long open requests may keep the held ones waiting: `wait`, but no more than a third of the budget. A derived budget
    /// is mostly a reserve for failures, which no ordinary drain may use up.
    pub fn drain_limit(self, wait: Millis) -> Millis {
        let third = self.budget.0.div_ceil(3_000);
        wait.min(Millis::from_secs(if self.auto { third.min(10) } else { third }))
    }

    /// How long the release of the held requests is paced at most.
    pub fn pace_limit(self) -> Millis {
        self.budget.min(if self.auto { Self::AUTO_PACE_MAX } else { Self::PACE_MAX })
    }

    /// The time-out for an answer that covers the longest derived budget and its release.
    pub const TIMEOUT_SECONDS: u64 = (Self::AUTO_MAX.0 + Self::AUTO_PACE_MAX.0) / 1000 + 5;

    /// For how many seconds the balancer's own configuration must let a request wait.
    pub const fn configured_seconds(self) -> u64 {
        (if self.auto { Self::AUTO_MAX } else { self.budget }).0.div_ceil(1000)
    }
}
