//! Memory and CPU time estimates for a simulation.

use rumormill_coordinator::{NodeFactory, describe_size};
use rumormill_protocol::Error;
use rumormill_results::units;
use rumormill_scenario::{Case, Mode};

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
    pub(crate) fn cores(case: &Case, factory: &NodeFactory) -> f64 {
        let nodes = case.cluster.nodes as f64;
        let seconds = case.expected_duration().as_secs_f64();

        let state_bytes = factory.footprint(case).state_bytes_per_second;
        let state_byte_seconds =
            if case.allows_bundles() { BUNDLED_STATE_BYTE_SECONDS } else { STATE_BYTE_SECONDS };

        let deliveries = case.random_write_count() * nodes / seconds;
        let factor = if case.mode() == Mode::Packets { QUIC_FACTOR } else { 1.0 };
        factor
            * (nodes * IDLE_NODE_FRACTION + deliveries * DELIVERY_SECONDS + state_bytes * state_byte_seconds)
    }

    /// The memory that a cluster of `nodes` nodes needs, in bytes.
    fn memory_bytes_with(&self, case: &Case, factory: &NodeFactory, nodes: usize) -> f64 {
        let footprint = factory.footprint_at_size(case, nodes);
        let mut bytes_per_node = match case.mode() {
            Mode::Packets => footprint.quic_node_bytes,
            _ => footprint.node_bytes,
        };
        if !case.is_stable() {
            bytes_per_node += RECOVERING_BYTES;
        } else if case.has_writes() {
            bytes_per_node += WRITING_BYTES;
        }
        bytes_per_node += case.state_memory_bytes() / case.total_nodes() as f64;

        let recent_writes = case.peak_writes_per_second() * DELIVERY_KEPT_SECONDS;
        let kept_writes =
            case.random_write_count().min(recent_writes + case.writers().len().min(nodes) as f64);
        bytes_per_node += kept_writes * DELIVERY_BYTES;
        bytes_per_node += case.changed_keys_per_node() * footprint.changed_key_bytes;

        // Each node decodes its own copy of a value from QUIC packets, and only the sync strategies deduplicate them.
        let is_shared = case.mode() != Mode::Packets || case.subject().gossip.sync.is_some();
        let value_copies = if is_shared { 1 } else { nodes };

        PROCESS_BYTES
            + written_bytes(case, value_copies)
            + nodes as f64 * (bytes_per_node + nodes as f64 * footprint.member_bytes)
    }

    /// Estimates a scenario's memory usage in bytes.
    pub fn memory_bytes(&self, case: &Case, factory: &NodeFactory) -> f64 {
        self.memory_bytes_with(case, factory, case.total_nodes())
    }

    /// Checks that a scenario fits in `usable_bytes` of memory.
    ///
    /// # Errors
    /// Returns [`Error::input`] if it doesn't, with an estimate of how many nodes would fit.
    pub fn check_memory(&self, case: &Case, factory: &NodeFactory, usable_bytes: f64) -> Result<(), Error> {
        let needed = self.memory_bytes(case, factory);
        if needed <= usable_bytes {
            return Ok(());
        }

        // Binary search for the largest cluster that fits.
        let mut fits = 0;
        let mut too_many = case.total_nodes();
        while too_many - fits > 1 {
            let middle = usize::midpoint(fits, too_many);
            if self.memory_bytes_with(case, factory, middle) <= usable_bytes {
                fits = middle;
            } else {
                too_many = middle;
            }
        }

        // Round to two significant digits.
        let step = 10usize.pow(fits.checked_ilog10().unwrap_or(0).saturating_sub(1));
        Err(Error::input(format!(
            "{}, which needs about {} of memory, but only {} is usable (about {} nodes fit)",
            describe_size(case),
            units::bytes(needed),
            units::bytes(usable_bytes),
            fits / step * step
        )))
    }
}

/// The memory of the written values, which add to the initial state, which is never freed.
fn written_bytes(case: &Case, copies: usize) -> f64 {
    let latest = case.random_write_count().min(case.stored_data().keys as f64);
    let in_flight = case.peak_writes_per_second() * VALUE_KEPT_SECONDS;
    (latest * copies as f64 + in_flight) * case.workload.write_bytes as f64
}
