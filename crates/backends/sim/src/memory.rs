//! Estimates the memory and the CPU time of a simulated cluster. docs/design/method.md lists the constants.

use rumormill_harness::{Error, NodeFactory, describe_size};
use rumormill_protocol::units;
use rumormill_scenario::{Fidelity, Scenario};

use crate::Sim;

/// Memory of a process without nodes.
const PROCESS_BYTES: f64 = 35e6;

/// Additional memory of a node in a cluster with writes or faults.
const BUSY_BYTES: f64 = 35e3;

/// Memory and CPU time of one delivery. Both were measured with 200 writes/s among 2,000 and 4,000 of rumormill's own nodes.
const DELIVERY_BYTES: f64 = 80.0;
const DELIVERY_SECONDS: f64 = 16e-6;

/// A delivery needs its memory for about this time. The deliveries of a writer's last write stay in memory.
const DELIVERY_KEPT_SECONDS: f64 = 10.0;

/// The CPU time of a node for each simulated second.
const IDLE_NODE_FRACTION: f64 = 20e-6;
/// The CPU time of a delivery in a small cluster.
const TYPICAL_DELIVERY_SECONDS: f64 = 6e-6;
/// The CPU time of a byte of full state, in single pages and in bundles.
const STATE_BYTE_SECONDS: f64 = 2e-11;
const BUNDLED_STATE_BYTE_SECONDS: f64 = 3e-12;
/// Single packets of QUIC need this many times the CPU time of messages.
const QUIC_FACTOR: f64 = 4.0;

/// A shorter simulation gets no notice.
const ANNOUNCED_SECONDS_MIN: f64 = 120.0;

/// The notice for a scenario whose writes take long to simulate. With a write rate per node, the number of deliveries
/// grows with the square of the cluster size.
pub(crate) fn long_simulation(scenario: &Scenario) -> Option<String> {
    let deliveries = scenario.random_writes() * scenario.cluster.nodes as f64;
    let seconds = deliveries * DELIVERY_SECONDS;
    (seconds >= ANNOUNCED_SECONDS_MIN).then(|| {
        format!(
            "the writes make {} deliveries, which can take {} CPU-minutes to simulate; \
             lower --nodes, --rate or --duration if that is too long",
            units::count(deliveries as u64),
            units::count((seconds / 60.0).round() as u64)
        )
    })
}

impl Sim {
    /// The CPU time of a run. Machines and protocols differ from it by a factor of about 2.
    pub(crate) fn cpu_seconds(&self, scenario: &Scenario, factory: &NodeFactory) -> f64 {
        let nodes = scenario.cluster.nodes as f64;
        let seconds = scenario.expected_duration().as_secs_f64();
        let exchange = factory.footprint(scenario).state_exchange;
        let state_bytes = exchange
            .map_or(0.0, |exchange| exchange.bytes_per_interval * seconds / exchange.interval.as_secs_f64());
        let state_byte_seconds =
            if scenario.allows_bundles() { BUNDLED_STATE_BYTE_SECONDS } else { STATE_BYTE_SECONDS };
        let deliveries = scenario.random_writes() * nodes;
        let factor = if self.fidelity == Fidelity::Quic { QUIC_FACTOR } else { 1.0 };
        factor
            * (nodes * seconds * IDLE_NODE_FRACTION
                + deliveries * TYPICAL_DELIVERY_SECONDS
                + state_bytes * state_byte_seconds)
    }

    /// The memory that a cluster of `nodes` nodes needs, in bytes.
    fn memory_bytes_with(&self, scenario: &Scenario, factory: &NodeFactory, nodes: usize) -> f64 {
        let footprint = factory.footprint_among(scenario, nodes);
        let mut bytes_per_node = match self.fidelity {
            Fidelity::Message => footprint.node_bytes,
            Fidelity::Quic => footprint.quic_node_bytes,
        };
        if scenario.has_writes() || !scenario.plan.faults.is_empty() {
            bytes_per_node += BUSY_BYTES;
        }
        bytes_per_node += scenario.initial_data().bytes as f64 / scenario.total_nodes() as f64;
        let recent_writes = scenario.peak_writes_per_second() * DELIVERY_KEPT_SECONDS;
        let kept_writes =
            scenario.random_writes().min(recent_writes + scenario.writers.nodes().len().min(nodes) as f64);
        bytes_per_node += kept_writes * DELIVERY_BYTES;
        PROCESS_BYTES + nodes as f64 * (bytes_per_node + nodes as f64 * footprint.member_bytes)
    }

    /// The memory that a scenario needs, in bytes.
    pub fn memory_bytes(&self, scenario: &Scenario, factory: &NodeFactory) -> f64 {
        self.memory_bytes_with(scenario, factory, scenario.total_nodes())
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
        Err(Error::BadInput(format!(
            "{}, which needs about {} of memory, but {} are usable: about {} nodes fit",
            describe_size(scenario),
            units::bytes(needed),
            units::bytes(usable_bytes),
            fits / step * step
        )))
    }
}
