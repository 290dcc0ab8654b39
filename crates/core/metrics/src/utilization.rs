//! Metrics about the busiest links and CPUs: their block of `result.json` and their rows of the catalogue.

mod collector;

use rumormill_protocol::Unit::{Count, Fraction, Plain};
use rumormill_scenario::TYPICAL_CPU_PER_PACKET;
use serde::{Deserialize, Serialize};

use crate::{
    Basis, Better::Lower, Family, Level::Full, Problem, Section, Verdict, field::field,
    metric_spec::MetricGroup,
};

pub(crate) use collector::finish;

/// A simulation without CPU time has a warning if a real node would need more than this share of a core.
const CORE_WARNING_FRACTION: f64 = 0.3;

/// How much of their links and CPUs the busiest nodes used in the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Utilization {
    /// The fullest uplink. Missing if no node has a limited rate to send.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uplink: Option<Busiest>,
    /// The fullest downlink. Missing if no node has a limited rate to receive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downlink: Option<Busiest>,
    /// The busiest simulated CPU. Missing without `cluster.cpu_per_packet`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Busiest>,
    /// Packets that all nodes dropped, because too much work waited for their simulated CPUs.
    pub dropped_by_cpu: u64,
    /// The most packets that one node sent and received per second, as a mean over the time in which it was up.
    pub packets_per_second_max: f64,
}

/// The node that uses the largest share of a link or a CPU.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Busiest {
    /// The number of the node.
    pub node: u32,
    /// The share of the capacity that it used while it was up, from 0 to 1. Dropped packets use nothing.
    pub fraction: f64,
    /// Its bytes or its CPU time, as a multiple of the mean of all nodes.
    pub imbalance: f64,
}

const ROW: MetricGroup = MetricGroup::new(Family::Utilization, Basis::Bytes);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    let cpu_drops = field!(@ [utilization dropped_by_cpu], |variant| variant.utilization.cpu_drops());
    let packet_rate =
        field!(@ [utilization packets_per_second_max], |variant| variant.utilization.packet_rate());
    Section::new("The busiest nodes")
        .with(ROW.named("uplink", "Fullest uplink")
            .one(field!(utilization.uplink?.fraction), Fraction, Lower, Full))
        .with(ROW.named("uplink-imbalance", "Fullest uplink, bytes as a multiple of the mean")
            .one(field!(utilization.uplink?.imbalance), Plain, Lower, Full))
        .with(ROW.named("downlink", "Fullest downlink")
            .one(field!(utilization.downlink?.fraction), Fraction, Lower, Full))
        .with(ROW.named("downlink-imbalance", "Fullest downlink, bytes as a multiple of the mean")
            .one(field!(utilization.downlink?.imbalance), Plain, Lower, Full))
        .with(ROW.named("node-cpu", "Busiest simulated CPU")
            .one(field!(utilization.cpu?.fraction), Fraction, Lower, Full))
        .with(ROW.named("node-cpu-imbalance", "Busiest simulated CPU, as a multiple of the mean")
            .one(field!(utilization.cpu?.imbalance), Plain, Lower, Full))
        .with(ROW.named("dropped-by-cpu", "Packets dropped by busy CPUs")
            .one(cpu_drops, Count, Lower, Full))
        .with(ROW.named("packets-node-max", "Packets sent and received per second, busiest node")
            .one(packet_rate, Plain, Lower, Full))
}

impl Utilization {
    /// The packets that busy CPUs dropped. `None` without simulated CPUs.
    fn cpu_drops(&self) -> Option<u64> {
        self.cpu.is_some().then_some(self.dropped_by_cpu)
    }

    /// The packets per second of the busiest node. `None` without packets.
    fn packet_rate(&self) -> Option<f64> {
        (self.packets_per_second_max > 0.0).then_some(self.packets_per_second_max)
    }

    /// Warns if simulated nodes had too little CPU time, or if they would have needed some.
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
    fn many_packets_without_cpu_time_have_a_warning() {
        let many = Utilization { packets_per_second_max: 15_000.0, ..Utilization::default() };
        assert!(is_warned(many));
        assert!(!is_warned(Utilization { packets_per_second_max: 11_000.0, ..many }));
        assert!(!is_warned(Utilization { cpu: Some(Busiest::default()), ..many }));
    }
}
