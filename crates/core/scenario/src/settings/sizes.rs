//! The paths of the keys that size the values and the state.

pub(crate) const VALUE_BYTES: &str = "cluster.value_bytes";
pub(crate) const WRITE_BYTES: &str = "workload.write_bytes";
pub(crate) const KEYS_PER_NODE: &str = "cluster.keys_per_node";
pub(crate) const STATE_BYTES: &str = "cluster.state_bytes";
