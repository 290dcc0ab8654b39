//! The size of the nodes' keys and values, and the memory that they occupy.

use std::collections::BTreeSet;

use crate::{Boot, Case, StoredData};

/// Memory per key on top of its value. All nodes in a process share the initial state.
const KEY_BYTES: f64 = 200.0;

/// With this many keys per node, replicas that are out of step no longer share one index of the keys.
const MIN_COPIED_KEYS: usize = 128;

/// Memory per key in each copy of that index.
const COPIED_KEY_BYTES: f64 = 160.0;

/// The most copies that writes keep alive, as measured after partitions.
const MAX_WRITE_COPIES: f64 = 20.0;

/// A joining node receives the state from several neighbors at once.
const TRANSFER_COPIES: f64 = 5.0;

/// Simulated nodes adopt the logs that they have received in full, so many joins keep no more copies than this.
const MAX_SIMULATED_JOIN_COPIES: f64 = 30.0;

impl Case {
    /// The size of the initial state, or the peak of a trace's. Zero for protocols that treat writes as events.
    pub fn stored_data(&self) -> StoredData {
        if let Some(trace) = self.traced_workload().filter(|_| self.owner_count() > 0) {
            return trace.outline.stored;
        }

        let cluster = &self.cluster;
        let keys = cluster.keys_per_node + usize::from(cluster.constant_bytes > 0);
        let bytes = cluster.keys_per_node * cluster.value_bytes + cluster.constant_bytes;
        StoredData { keys: self.owner_count() * keys, bytes: self.owner_count() * bytes }
    }

    /// The memory that it takes to build one copy of the initial state, in bytes.
    pub fn initial_state_memory_bytes(&self) -> f64 {
        let data = self.stored_data();
        data.bytes as f64 + data.keys as f64 * KEY_BYTES
    }

    /// The peak memory of the initial state and its copies in one process, in bytes.
    pub fn state_memory_bytes(&self) -> f64 {
        let data = self.stored_data();
        let value_copies = if self.empty_starts() > 0 { TRANSFER_COPIES } else { 1.0 };
        let key_bytes = KEY_BYTES + self.index_copies() * COPIED_KEY_BYTES;
        data.bytes as f64 * value_copies + data.keys as f64 * key_bytes
    }

    /// Estimates how many writes an average node gains or loses relative to the initial state. An overwrite
    /// counts as both, and a node that starts empty gains everything.
    pub fn changed_keys_per_node(&self) -> f64 {
        let keys = self.stored_data().keys as f64;
        let writes = self.random_write_count() + self.fixed_writes().count as f64;
        let empty_fraction = (self.empty_starts() as f64 / self.total_nodes() as f64).min(1.0);
        empty_fraction * keys + (1.0 - empty_fraction) * 2.0 * writes.min(keys)
    }

    fn index_copies(&self) -> f64 {
        if self.cluster.keys_per_node < MIN_COPIED_KEYS {
            return 0.0;
        }

        let writes = self.random_write_count() + self.fixed_writes().count as f64;
        let for_writes = if writes > 0.0 && !self.is_stable() {
            MAX_WRITE_COPIES
        } else {
            (writes / self.owner_count().max(1) as f64).min(MAX_WRITE_COPIES)
        };
        let for_joins = match self.empty_starts() {
            0 => 0.0,
            starts if self.mode().is_simulated() => {
                (starts as f64 + TRANSFER_COPIES).min(MAX_SIMULATED_JOIN_COPIES)
            }
            starts => starts as f64 + TRANSFER_COPIES,
        };
        (for_writes + for_joins).min(self.total_nodes() as f64)
    }

    /// How many nodes have to fetch the whole state, because they join or restart.
    pub(super) fn empty_starts(&self) -> usize {
        let warm_nodes = if self.cluster.boot == Boot::Warm { self.cluster.nodes } else { 0 };
        let restarts = self.plan().faults.iter().filter(|fault| fault.restarts());
        let restarted: BTreeSet<_> = restarts.flat_map(|fault| &fault.nodes).collect();
        self.total_nodes().saturating_sub(warm_nodes) + restarted.len()
    }
}
