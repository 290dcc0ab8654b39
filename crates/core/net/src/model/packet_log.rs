//! A timestamped log of the traffic to and from selected nodes.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use rumormill_protocol::{NodeId, NodeSet, Time};

/// Logs the packets of watched nodes, for measuring an interval whose end is only known in hindsight.
///
/// All of a cluster's senders share one log. The order of its entries depends on thread scheduling, so only
/// their sums are deterministic.
#[derive(Debug)]
pub struct PacketLog {
    is_active: AtomicBool,
    /// Indexed by node ID, and outside the lock so that other nodes' traffic never contends for it.
    is_watched: Box<[AtomicBool]>,
    entries: Mutex<Vec<Transmission>>,
}

/// Packets that left their sender together, whether or not they arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transmission {
    /// The departure time, which is after any wait in the uplink's queue.
    pub at: Time,
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// Includes UDP and IP headers.
    pub wire_bytes: u64,
}

impl PacketLog {
    /// Creates a log that watches none of the cluster's `nodes`.
    pub fn new(nodes: usize) -> Self {
        Self {
            is_active: AtomicBool::new(false),
            is_watched: (0..nodes).map(|_| AtomicBool::new(false)).collect(),
            entries: Mutex::default(),
        }
    }

    /// Replaces the set of watched nodes.
    pub fn watch(&self, nodes: &NodeSet) {
        let is_active = nodes.count() > 0;
        if is_active {
            for (node, is_watched) in (0..).map(NodeId).zip(&self.is_watched) {
                is_watched.store(nodes.contains(node), Relaxed);
            }
        }
        self.is_active.store(is_active, Relaxed);
    }

    /// Removes the entries that departed before `end`. Later ones are still queued at their sender.
    pub fn take_before(&self, end: Time) -> Vec<Transmission> {
        self.entries.lock().extract_if(.., |entry| entry.at < end).collect()
    }

    /// Whether any node is watched.
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        self.is_active.load(Relaxed)
    }

    /// Adds an entry if either end is watched. Only call this while the log [is active](Self::is_active).
    pub(crate) fn record(&self, entry: Transmission) {
        if self.is_watched(entry.from) || self.is_watched(entry.to) {
            self.entries.lock().push(entry);
        }
    }

    fn is_watched(&self, node: NodeId) -> bool {
        self.is_watched.get(node.index()).is_some_and(|is_watched| is_watched.load(Relaxed))
    }
}
