//! Whether a row did the work that it was given, so that it may be compared with others.

use crate::{Metric, Row, Unit, code, metric};

/// A link or CPU that is busier than this has no room to catch up.
const FULL_UTILIZATION: f64 = 0.9;

/// The ends of the measured phase can account for a smaller shortfall.
const MIN_DELIVERED_FRACTION: f64 = 0.9;

impl Row {
    /// Whether it kept up, lost no data and detected every crash.
    pub fn is_healthy(&self) -> bool {
        !self.is_overloaded() && !self.metrics.has_lost_data() && self.metrics.count(metric::UNDETECTED) == 0
    }

    /// Whether it delivered fewer writes than were offered, because it couldn't keep up.
    pub fn is_overloaded(&self) -> bool {
        let value = |metric| self.metrics.or_zero(metric);
        let required = MIN_DELIVERED_FRACTION * value(metric::OFFERED);
        let is_full = [metric::UPLINK, metric::DOWNLINK, metric::NODE_CPU]
            .into_iter()
            .any(|resource| value(resource) > FULL_UTILIZATION);

        // Slow gossip supersedes writes without being overloaded.
        let wanted = if is_full { required } else { required * (1.0 - value(metric::SUPERSEDED)) };
        (is_full || value(metric::BACKLOG_GROWS) > 0.0) && value(metric::DELIVERED) < wanted
    }

    /// Whether both rows did the same work, so that a difference in this metric may rank them.
    pub fn is_comparable_with(&self, other: &Self, metric: Metric) -> bool {
        let is_lower = self.metrics.or_zero(metric) < other.metrics.or_zero(metric);
        let [lower, higher] = if is_lower { [self, other] } else { [other, self] };
        // A protocol that only broadcasts events has less to do than one that replicates state.
        let has_less_work = lower.variant != higher.variant && higher.has_state() && !lower.has_state();
        let has_fair_traffic =
            !has_less_work && self.has_representative_traffic() && other.has_representative_traffic();

        let is_traffic = matches!(metric.unit, Unit::Rate | Unit::Bytes);
        self.is_healthy() && other.is_healthy() && (has_fair_traffic || !is_traffic)
    }

    /// Whether its traffic is what its workload costs.
    pub fn has_representative_traffic(&self) -> bool {
        !self.repeats_values && !self.has_shifted_traffic() && !self.has_warning(code::DEAD_DATA)
    }

    /// Whether some of the measured phase's traffic was skipped, or fell into another phase.
    pub(super) fn has_shifted_traffic(&self) -> bool {
        [code::SYNC_BEHIND, code::LATE_DELIVERIES, code::WARM_UP_DELIVERIES]
            .iter()
            .any(|code| self.has_warning(code))
    }

    /// Whether it has the warning with this [`code`].
    pub fn has_warning(&self, code: &str) -> bool {
        self.warnings.iter().any(|own| own == code)
    }
}
