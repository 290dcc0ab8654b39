//! Size limits of scenarios and traces.

use rumormill_protocol::settings::{MINUTE, Span};

/// Maximum number of nodes in a cluster.
pub const MAX_NODES: usize = 1_000_000;

/// Maximum number of nodes that join mid-run. The recorder keeps state for every (new node, observer) pair.
pub const MAX_JOINING_NODES: f64 = 10_000.0;

/// Only some protocols accept writes above [`MAX_VALUE_BYTES`](rumormill_protocol::MAX_VALUE_BYTES).
pub const MAX_WRITE_BYTES: usize = 10 << 20;

/// By default, full-state gossip is simulated in larger clusters, because its total traffic grows with the
/// square of their size.
pub const MAX_REAL_FULL_STATE_NODES: usize = 300;

/// The maximum size of all values in a cluster, 1 GiB. Each value is stored once per process.
pub const MAX_STATE_BYTES: usize = 1 << 30;

/// The maximum number of faults in a scenario.
pub const MAX_FAULTS: usize = 10_000;

/// The highest value of `cluster.keys_per_node`.
pub const MAX_KEYS_PER_NODE: usize = 65_536;

/// The maximum number of values of a swept key.
pub const MAX_SWEPT_VALUES: usize = 100;

/// The maximum of cases × repetitions.
pub const MAX_RUNS: usize = 10_000;

/// A run holds each write of a trace in memory until it has spread.
pub const MAX_WRITES_IN_A_SECOND: usize = 1_000_000;

/// The maximum cluster-wide write rate.
pub const MAX_WRITES_PER_SECOND: f64 = 100_000.0;

/// The maximum is low because packets in flight are stored in memory.
pub(crate) type Delay = Span<0, MINUTE>;
