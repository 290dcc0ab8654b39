use std::time::Duration;

use rumormill_protocol::{ProtocolTraits, Range, SettingConflict, SettingValue, Settings, Time, settings};

settings! {
    /// The times of checks, suspicions and declarations of death. The defaults are those of rumormill's own
    /// node.
    pub struct BaselineTiming {
        /// Time between two checks of a member.
        protocol_period: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// How long a check waits for its answer.
        probe_timeout: Duration = Duration::from_millis(500), Range::INTERVAL;
        /// Length of a suspicion: suspicion_mult × log10(nodes) × protocol_period, with log10(nodes) at least 1.
        suspicion_mult: f64 = 4.0, Range::number(1.0, 100.0);
    }
}

impl Settings for BaselineTiming {
    fn fit(&mut self, is_set: impl Fn(&str) -> bool) {
        if !is_set("probe_timeout") && self.probe_timeout >= self.protocol_period {
            self.probe_timeout = self.protocol_period / 2;
        }
    }

    fn check(&self) -> Result<(), SettingConflict> {
        if self.probe_timeout < self.protocol_period {
            return Ok(());
        }
        let problem = format!(
            "is {:?}, not below node.protocol_period of {:?}",
            self.probe_timeout, self.protocol_period
        );
        Err(SettingConflict { setting: "probe_timeout", problem, fix: "lower it, or lengthen the period" })
    }

    fn traits(&self) -> ProtocolTraits {
        ProtocolTraits {
            period: self.protocol_period,
            probe_timeout: Some(self.probe_timeout),
            gossip_interval: self.protocol_period,
            ..ProtocolTraits::default()
        }
    }
}

impl BaselineTiming {
    /// The duration of a suspicion in a cluster of `members` nodes.
    pub fn suspicion_timeout(&self, members: usize) -> Duration {
        let scale = (members.max(1) as f64).log10().max(1.0);
        self.protocol_period.mul_f64(self.suspicion_mult * scale)
    }

    /// The start of the period after the one that began at `started`. A node that was suspended skips the periods that it missed.
    pub(crate) fn next_period(&self, started: Time, now: Time) -> Time {
        let next = started + self.protocol_period;
        if next > now { next } else { now + self.protocol_period }
    }

    /// How long a node waits for an answer. The wait ends before the next period starts.
    pub(crate) fn answer_timeout(&self) -> Duration {
        self.probe_timeout.min(self.protocol_period)
    }
}

/// A preset entry that sets a duration.
pub(crate) const fn milliseconds(name: &'static str, milliseconds: u64) -> (&'static str, SettingValue) {
    (name, SettingValue::Duration(Duration::from_millis(milliseconds)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suspicions_last_as_long_as_those_of_the_gossip_node() {
        let timing = BaselineTiming::default();
        assert_eq!(timing.suspicion_timeout(3), Duration::from_secs(4));
        assert_eq!(timing.suspicion_timeout(100), Duration::from_secs(8));
        assert_eq!(timing.suspicion_timeout(10_000), Duration::from_secs(16));
    }
}
