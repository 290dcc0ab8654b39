//! Estimates the memory of a simulated cluster. docs/design/METHOD.md lists the constants.

use rumormill_harness::{Error, NodeFactory, how_many};
use rumormill_protocol::units;
use rumormill_scenario::{Fidelity, Scenario};

use crate::Sim;

/// Memory of a process without nodes.
const PROCESS_BYTES: f64 = 35e6;

/// Additional memory of a node in a cluster with writes or faults.
const BUSY_BYTES: f64 = 35e3;

impl Sim {
    /// The memory that a cluster of `nodes` nodes needs, in bytes.
    fn memory_bytes_with(&self, scenario: &Scenario, factory: &NodeFactory, nodes: usize) -> f64 {
        let footprint = factory.footprint_among(scenario, nodes);
        let mut own_bytes = match self.fidelity {
            Fidelity::Message => footprint.node_bytes,
            Fidelity::Quic => footprint.quic_node_bytes,
        };
        if scenario.has_writes() || !scenario.plan.faults.is_empty() {
            own_bytes += BUSY_BYTES;
        }
        own_bytes += scenario.initial_data().bytes as f64 / scenario.nodes_ever() as f64;
        PROCESS_BYTES + nodes as f64 * (own_bytes + nodes as f64 * footprint.member_bytes)
    }

    /// The memory that a scenario needs, in bytes.
    pub fn memory_bytes(&self, scenario: &Scenario, factory: &NodeFactory) -> f64 {
        self.memory_bytes_with(scenario, factory, scenario.nodes_ever())
    }

    /// Returns an error if a scenario needs more than `usable_bytes`. The text names the number of nodes that fit.
    ///
    /// # Errors
    /// If it needs more.
    pub fn check_memory(
        &self,
        scenario: &Scenario,
        factory: &NodeFactory,
        usable_bytes: f64,
    ) -> Result<(), Error> {
        let needed = self.memory_bytes(scenario, factory);
        if needed <= usable_bytes {
            return Ok(());
        }
        let mut fits = 0;
        let mut too_many = scenario.nodes_ever();
        while too_many - fits > 1 {
            let middle = usize::midpoint(fits, too_many);
            if self.memory_bytes_with(scenario, factory, middle) <= usable_bytes {
                fits = middle;
            } else {
                too_many = middle;
            }
        }
        // Round to two significant digits.
        let step = 10usize.pow(fits.checked_ilog10().unwrap_or(0).saturating_sub(1));
        Err(Error::BadInput(format!(
            "{}, which needs about {} of memory, but {} are usable: about {} nodes fit",
            how_many(scenario),
            units::bytes(needed),
            units::bytes(usable_bytes),
            fits / step * step
        )))
    }
}
