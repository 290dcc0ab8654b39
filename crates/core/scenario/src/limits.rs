//! Limits that several tables of a scenario check.

/// Maximum number of nodes in a cluster.
pub(crate) const NODES_MAX: usize = 1_000_000;

/// The maximum number of nodes that join after the boot. The recorder tracks each pair of a new node and
/// another node.
pub(crate) const JOINING_NODES_MAX: f64 = 10_000.0;

/// Only some protocols accept writes above [`MAX_VALUE_BYTES`](rumormill_protocol::MAX_VALUE_BYTES).
pub(crate) const WRITE_BYTES_MAX: usize = 10 << 20;
