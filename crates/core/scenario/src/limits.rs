//! Size limits shared by several scenario tables.

/// Maximum number of nodes in a cluster.
pub(crate) const NODES_MAX: usize = 1_000_000;

/// Maximum number of nodes that join mid-run. The recorder keeps state for every (new node, observer) pair.
pub(crate) const JOINING_NODES_MAX: f64 = 10_000.0;

/// Only some protocols accept writes above [`MAX_VALUE_BYTES`](rumormill_protocol::MAX_VALUE_BYTES).
pub(crate) const WRITE_BYTES_MAX: usize = 10 << 20;

/// By default, full-state gossip is simulated in larger clusters, because its total traffic grows with the
/// square of their size.
pub const REAL_FULL_STATE_NODES_MAX: usize = 300;
