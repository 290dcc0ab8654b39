//! Utilization of the busiest links and CPUs.

mod collector;

use rumormill_protocol::Unit::Fraction;
use rumormill_scenario::TYPICAL_CPU_PER_PACKET;
use serde::{Deserialize, Serialize};

use crate::{
    Better::Lower, Level::Full, MeasurementKind, MetricGroup, Problem, Section, Verdict, field::field,
    metric_spec::MetricDefaults,
};

pub(crate) use collector::finish;

/// Warn that CPU time isn't modeled if a real node would need more than this fraction of a core.
const CORE_WARNING_FRACTION: f64 = 0.3;

/// How much of their links and CPUs the busiest nodes used in the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Utilization {
    /// The busiest uplink. Absent if no uplink is rate-limited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uplink: Option<Busiest>,
    /// The busiest downlink. Absent if no downlink is rate-limited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downlink: Option<Busiest>,
    /// The busiest simulated CPU. Absent without `cluster.cpu_per_packet`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Busiest>,
    /// Packets dropped by overloaded simulated CPUs, summed over all nodes.
    pub dropped_by_cpu: u64,
    /// The highest packet rate (sent plus received) of any node, averaged over its uptime.
    pub packets_per_second_max: f64,
}

/// The node with the highest utilization of a link or CPU.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Busiest {
    /// The node's ID.
    pub node: u32,
    /// Its utilization while it was up, from 0 to 1. Dropped packets don't count.
    pub fraction: f64,
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Utilization, MeasurementKind::Bytes);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Busiest nodes")
        .with(DEFAULTS.named("uplink", "Busiest uplink, utilization")
            .one(field!(utilization.uplink?.fraction), Fraction, Lower, Full).worst_case())
        .with(DEFAULTS.named("downlink", "Busiest downlink, utilization")
            .one(field!(utilization.downlink?.fraction), Fraction, Lower, Full).worst_case())
        .with(DEFAULTS.named("node-cpu", "Busiest simulated CPU, utilization")
            .one(field!(utilization.cpu?.fraction), Fraction, Lower, Full).worst_case())
}

impl Utilization {
    /// Warns if simulated CPUs were overloaded, or if CPU time matters but wasn't modeled.
    pub(crate) fn check_simulation(&self, verdict: &mut Verdict) {
        if self.dropped_by_cpu > 0 {
            verdict.add(Problem::CpuDrops { packets: self.dropped_by_cpu });
        }

        let packets_per_second = self.packets_per_second_max;
        let core_fraction = packets_per_second * TYPICAL_CPU_PER_PACKET.as_secs_f64();
        if self.cpu.is_none() && core_fraction > CORE_WARNING_FRACTION {
            verdict.add(Problem::CpuNotModeled { packets_per_second, core_fraction });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_warned(utilization: Utilization) -> bool {
        let mut verdict = Verdict::default();
        utilization.check_simulation(&mut verdict);
        verdict.warnings.iter().any(|warning| warning.code == "cpu-not-modeled")
    }

    #[test]
    fn high_packet_rate_warns_if_cpu_is_not_modeled() {
        let many = Utilization { packets_per_second_max: 15_000.0, ..Utilization::default() };
        assert!(is_warned(many));
        assert!(!is_warned(Utilization { packets_per_second_max: 11_000.0, ..many }));
        assert!(!is_warned(Utilization { cpu: Some(Busiest::default()), ..many }));
    }
}
