//! The `[cluster]` table.

use std::time::Duration;

use rumormill_protocol::{
    MAX_VALUE_BYTES, choices,
    settings::{As, ByteSize, DAY, HOUR, Integer, SECOND, Span},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use crate::{
    Seeds,
    settings::limits::{MAX_KEYS_PER_NODE, MAX_NODES, MAX_WRITE_BYTES},
};

/// 365.25 days.
const YEAR: u64 = 8_766 * HOUR;

/// Small enough for every stateful protocol, even after Base64 encoding.
const MAX_CONSTANT_BYTES: usize = MAX_VALUE_BYTES / 2;

/// `[cluster]`: the nodes and their state.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClusterSettings {
    /// Initial cluster size.
    #[default(100)]
    #[serde(with = "Integer::<2, MAX_NODES>")]
    pub nodes: usize,
    /// How the cluster is bootstrapped.
    #[default(Boot::Warm)]
    pub boot: Boot,
    /// Seed nodes that new and restarted nodes join through, as a count or a list such as `[0, 1, 2]`. A
    /// count selects the lowest-numbered nodes that aren't stopped by a fault, while listed nodes remain
    /// seeds regardless of faults. In a tiny cluster that boots by joining, the default leaves one node to join.
    #[default(Seeds::Count(3))]
    #[serde(with = "As::<Seeds>")]
    pub seeds: Seeds,
    /// Which nodes own keys at startup.
    #[default(Owners::All)]
    pub owners: Owners,
    /// Number of keys that each node owns at startup. A node's writes update these keys.
    #[default(8)]
    #[serde(with = "Integer::<0, MAX_KEYS_PER_NODE>")]
    pub keys_per_node: usize,
    /// Total size of the values that each node owns, in bytes. Sets `keys_per_node` based on the mean value
    /// size.
    #[serde(with = "ByteSize::<0, { 1 << 30 }>")]
    pub(crate) state_bytes: Option<usize>,
    /// Size of each initial value, in bytes. Defaults to `workload.write_bytes` if you set that key.
    #[default(128)]
    #[serde(with = "ByteSize::<1, MAX_WRITE_BYTES>")]
    pub value_bytes: usize,
    /// Size of an extra random value per node that never changes, like hash ring tokens, in bytes.
    #[serde(with = "ByteSize::<0, MAX_CONSTANT_BYTES>")]
    pub constant_bytes: usize,
    /// How long the workload is assumed to have run before a warm boot. Older clusters have higher
    /// version numbers, and therefore larger digests. The memberlist and Cassandra models also resend
    /// writes from that time.
    #[default(Duration::from_millis(DAY))]
    #[serde(with = "Span::<0, { 10 * YEAR }>")]
    pub age: Duration,
    /// CPU time to send or receive one packet. Simulation only. The cost applies to every packet,
    /// including acknowledgments. Nodes process packets sequentially, so this caps their combined send
    /// and receive rate, and they drop packets once the backlog exceeds 1 s. Real nodes take about
    /// "25us", and 0 disables the limit.
    #[serde(with = "Span::<0, SECOND>")]
    pub cpu_per_packet: Duration,
}

/// The approximate CPU time for a real node to send or receive one packet.
///
/// This is a constant so that simulations don't depend on the machine. On a 2 GHz Xeon, 10,000 nodes use 1.5
/// cores to send and receive 30,000 packets per second.
pub const TYPICAL_CPU_PER_PACKET: Duration = Duration::from_micros(25);

choices! {
    /// Which nodes own keys at startup.
    pub enum Owners {
        /// All nodes, including those that never write.
        All = "all",
        /// Only the nodes selected by `workload.writers`.
        Writers = "writers",
    }
}

choices! {
    /// How the cluster is bootstrapped.
    pub enum Boot {
        /// Start with membership and state already converged.
        Warm = "warm",
        /// Nodes join through the seeds.
        Join = "join",
    }
}
