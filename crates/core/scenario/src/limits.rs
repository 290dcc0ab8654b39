//! Size limits of scenarios and traces.

/// Maximum number of nodes in a cluster.
pub const NODES_MAX: usize = 1_000_000;

/// Maximum number of nodes that join mid-run. The recorder keeps state for every (new node, observer) pair.
pub(crate) const JOINING_NODES_MAX: f64 = 10_000.0;

/// Only some protocols accept writes above [`MAX_VALUE_BYTES`](rumormill_protocol::MAX_VALUE_BYTES).
pub const WRITE_BYTES_MAX: usize = 10 << 20;

/// By default, full-state gossip is simulated in larger clusters, because its total traffic grows with the
/// square of their size.
pub const REAL_FULL_STATE_NODES_MAX: usize = 300;

/// The maximum size of all values in a cluster, 1 GiB. Each value is stored once per process.
pub const STATE_BYTES_MAX: usize = 1 << 30;

/// The maximum number of faults in a scenario.
pub const FAULTS_MAX: usize = 10_000;

/// The highest value of `cluster.keys_per_node`.
pub const KEYS_PER_NODE_MAX: usize = 65_536;
