//! Compares what a machine's share of the nodes needs with what that machine has.

use rumormill_coordinator::{Resources, memory_bytes};
use rumormill_protocol::Footprint;
use rumormill_recorder::BUSY_SATURATED_FRACTION;
use rumormill_scenario::Case;

use super::{Capacity, estimate, packet_cost::PacketCost};

/// A resource of which a machine has too little.
pub(super) enum Shortfall {
    /// For each process.
    Descriptors {
        needed: u64,
        limit: u64,
    },
    Memory {
        needed_bytes: f64,
    },
    Cores {
        needed: f64,
    },
}

impl Capacity {
    /// Finds the first shortfall of a `machine` that is one of `hosts`, which share the processes evenly. The
    /// definite limit comes before the estimates. Without a `cost`, any CPU is enough.
    pub(super) fn shortfall(
        &self,
        case: &Case,
        footprint: &Footprint,
        hosts: usize,
        machine: &Resources,
        cost: Option<PacketCost>,
    ) -> Option<Shortfall> {
        let needed =
            estimate::descriptors(case, self.processes, machine.cores / (self.processes / hosts) as f64);
        if let Some(limit) = machine.descriptors.filter(|&limit| limit < needed) {
            return Some(Shortfall::Descriptors { needed, limit });
        }
        if self.force {
            return None;
        }

        let needed_bytes = memory_bytes(case, footprint, self.processes) / hosts as f64;
        if needed_bytes > machine.usable_memory_bytes() {
            return Some(Shortfall::Memory { needed_bytes });
        }

        let needed = estimate::required_cores(case, footprint, cost?)? / hosts as f64;
        (needed > machine.cores * BUSY_SATURATED_FRACTION).then_some(Shortfall::Cores { needed })
    }
}
