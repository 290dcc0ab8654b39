//! Time limits for the drain, which extends the cool-down while writes are still propagating.

use std::time::Duration;

use crate::{Case, Phases};

const MAX_DRAIN_ROUNDS: u32 = 300;

const MAX_DRAIN: Duration = Duration::from_secs(60 * 60);

impl Case {
    /// How long a run may continue past `phases.cool_down`.
    pub fn drain_duration_max(&self) -> Duration {
        if self.phases.cool_down < Phases::MIN_FULL_COOL_DOWN {
            return Duration::ZERO;
        }
        (self.round_duration() * MAX_DRAIN_ROUNDS).min(MAX_DRAIN)
    }
}
