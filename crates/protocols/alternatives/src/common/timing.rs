//! Failure detector settings for the `all-to-all` and `central` baselines.

use std::time::Duration;

use rumormill_protocol::{
    Error, Settings, Subject, Time,
    settings::{Interval, Number, require_shorter},
    subject::{Detector, Gossip, Probes, Timing},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

/// Probe and suspicion timing. The defaults match rumormill's own node.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BaselineTiming {
    /// Interval between probes of each member.
    #[default(Duration::from_secs(1))]
    #[serde(with = "Interval")]
    pub protocol_period: Duration,
    /// How long to wait for an ack.
    #[default(Duration::from_millis(500))]
    #[serde(with = "Interval")]
    pub probe_timeout: Duration,
    /// Scales the suspicion timeout, which is `suspicion_mult` × max(1, log10(nodes)) ×
    /// `protocol_period`.
    #[default(4.0)]
    #[serde(with = "Number::<1, 100>")]
    pub suspicion_mult: f64,
}

impl Settings for BaselineTiming {
    fn adjust_defaults(&mut self, is_set: impl Fn(&str) -> bool) {
        if !is_set("probe_timeout") && self.probe_timeout >= self.protocol_period {
            self.probe_timeout = self.protocol_period / 2;
        }
    }

    fn check(&self) -> Result<(), Error> {
        require_shorter(
            ("node.probe_timeout", self.probe_timeout),
            ("node.protocol_period", self.protocol_period),
        )
    }

    fn subject(&self) -> Subject {
        Subject {
            period: self.protocol_period,
            detector: Detector {
                probes: Some(Probes {
                    interval: Timing { key: "node.protocol_period", duration: self.protocol_period },
                    timeout: Timing { key: "node.probe_timeout", duration: self.probe_timeout },
                }),
                ..Detector::default()
            },
            gossip: Gossip { interval: self.protocol_period, ..Gossip::default() },
            ..Subject::default()
        }
    }
}

impl BaselineTiming {
    /// The suspicion timeout for a cluster of `members` nodes.
    pub fn suspicion_timeout(&self, members: usize) -> Duration {
        let scale = (members.max(1) as f64).log10().max(1.0);
        self.protocol_period.mul_f64(self.suspicion_mult * scale)
    }

    /// When the period after `started` begins, skipping any that were missed while suspended.
    pub(crate) fn next_period(&self, started: Time, now: Time) -> Time {
        let next = started + self.protocol_period;
        if next > now { next } else { now + self.protocol_period }
    }

    /// The probe timeout, capped at one protocol period.
    pub(crate) fn ack_timeout(&self) -> Duration {
        self.probe_timeout.min(self.protocol_period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suspicion_timeout_grows_logarithmically() {
        let timing = BaselineTiming::default();
        assert_eq!(timing.suspicion_timeout(3), Duration::from_secs(4));
        assert_eq!(timing.suspicion_timeout(100), Duration::from_secs(8));
        assert_eq!(timing.suspicion_timeout(10_000), Duration::from_secs(16));
    }
}
