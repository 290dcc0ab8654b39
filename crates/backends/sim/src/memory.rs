//! Memory and CPU time estimates for a simulation.

use rumormill_harness::{NodeFactory, describe_size};
use rumormill_protocol::{Error, units};
use rumormill_scenario::{Fidelity, Scenario};

use crate::Sim;

/// Memory of a process without nodes.
const PROCESS_BYTES: f64 = 35e6;

/// Additional memory of a node in a cluster with writes, measured with 10,000 to 100,000 nodes.
const WRITING_BYTES: f64 = 7e3;

/// The same with faults or churn, after which nodes replace their neighbors and catch up.
const RECOVERING_BYTES: f64 = 35e3;

/// Memory per delivery, measured with 2,000 and 4,000 rumormill nodes at 200 writes/s.
const DELIVERY_BYTES: f64 = 80.0;

/// Roughly how long a delivery occupies memory. Those of each writer's latest write are never freed.
const DELIVERY_KEPT_SECONDS: f64 = 10.0;

/// Roughly how long an overwritten value occupies memory, from being scheduled until no node needs it.
const VALUE_KEPT_SECONDS: f64 = 1.0;

/// CPU-seconds per idle node per simulated second.
const IDLE_NODE_FRACTION: f64 = 20e-6;
/// CPU time per delivery in a small cluster.
const DELIVERY_SECONDS: f64 = 6e-6;
/// CPU time per byte of full state, for single pages and for bundles.
const STATE_BYTE_SECONDS: f64 = 2e-11;
const BUNDLED_STATE_BYTE_SECONDS: f64 = 3e-12;
/// CPU cost of QUIC fidelity relative to message fidelity.
const QUIC_FACTOR: f64 = 4.0;

impl Sim {
    /// Estimates the CPU time per simulated second, to within a factor of about 2.
    pub(crate) fn cores(scenario: &Scenario, factory: &NodeFactory) -> f64 {
        let nodes = scenario.cluster.nodes as f64;
        let seconds = scenario.expected_duration().as_secs_f64();

        let state_bytes = factory.footprint(scenario).state_bytes_per_second;
        let state_byte_seconds =
            if scenario.allows_bundles() { BUNDLED_STATE_BYTE_SECONDS } else { STATE_BYTE_SECONDS };

        let deliveries = scenario.random_write_count() * nodes / seconds;
        let factor = if factory.fidelity(scenario) == Fidelity::Quic { QUIC_FACTOR } else { 1.0 };
        factor
            * (nodes * IDLE_NODE_FRACTION + deliveries * DELIVERY_SECONDS + state_bytes * state_byte_seconds)
    }

    /// The memory that a cluster of `nodes` nodes needs, in bytes.
    fn memory_bytes_with(&self, scenario: &Scenario, factory: &NodeFactory, nodes: usize) -> f64 {
        let footprint = factory.footprint_at_size(scenario, nodes);
        let mut bytes_per_node = match factory.fidelity(scenario) {
            Fidelity::Auto | Fidelity::Message => footprint.node_bytes,
            Fidelity::Quic => footprint.quic_node_bytes,
        };
        if !scenario.is_stable() {
            bytes_per_node += RECOVERING_BYTES;
        } else if scenario.has_writes() {
            bytes_per_node += WRITING_BYTES;
        }
        bytes_per_node += scenario.state_memory_bytes() / scenario.total_nodes() as f64;

        let recent_writes = scenario.peak_writes_per_second() * DELIVERY_KEPT_SECONDS;
        let kept_writes = scenario
            .random_write_count()
            .min(recent_writes + scenario.workload.writers.nodes().len().min(nodes) as f64);
        bytes_per_node += kept_writes * DELIVERY_BYTES;
        bytes_per_node += scenario.changed_keys_per_node() * footprint.changed_key_bytes;

        // Each node decodes its own copy of a value from QUIC packets, and only the sync strategies deduplicate them.
        let is_shared =
            factory.fidelity(scenario) != Fidelity::Quic || scenario.node.capabilities.sync.is_some();
        let value_copies = if is_shared { 1 } else { nodes };

        PROCESS_BYTES
            + written_bytes(scenario, value_copies)
            + nodes as f64 * (bytes_per_node + nodes as f64 * footprint.member_bytes)
    }

    /// Estimates a scenario's memory usage in bytes.
    pub fn memory_bytes(&self, scenario: &Scenario, factory: &NodeFactory) -> f64 {
        self.memory_bytes_with(scenario, factory, scenario.total_nodes())
    }

    /// Checks that a scenario fits in `usable_bytes` of memory.
    ///
    /// # Errors
    /// Returns [`Error::input`] if it doesn't, with an estimate of how many nodes would fit.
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

        // Binary search for the largest cluster that fits.
        let mut fits = 0;
        let mut too_many = scenario.total_nodes();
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
        Err(Error::input(format!(
            "{}, which needs about {} of memory, but only {} is usable (about {} nodes fit)",
            describe_size(scenario),
            units::bytes(needed),
            units::bytes(usable_bytes),
            fits / step * step
        )))
    }
}

/// The memory of the written values, which add to the initial state, which is never freed.
fn written_bytes(scenario: &Scenario, copies: usize) -> f64 {
    let latest = scenario.random_write_count().min(scenario.stored_data().keys as f64);
    let in_flight = scenario.peak_writes_per_second() * VALUE_KEPT_SECONDS;
    (latest * copies as f64 + in_flight) * scenario.workload.write_bytes as f64
}
