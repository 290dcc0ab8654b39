//! The [`View`] through which metrics inspect a node.

use rumormill_protocol::{Counter, NodeId, QueueStats, Status, View};

use super::{Memberlist, identity::MAX_GENERATION};

impl View for Memberlist {
    fn status(&self, node: NodeId) -> Status {
        self.member(node).status()
    }

    /// The generation tag saturates, so its maximum stands for any later generation.
    fn generation_of(&self, node: NodeId) -> u32 {
        match self.member(node).generation() {
            MAX_GENERATION => u32::MAX,
            generation => generation,
        }
    }

    fn alive(&self) -> usize {
        self.table.up_count()
    }

    /// For other writers this stays at the boot version, because later writes arrive out of order.
    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.start.me {
            return self.written;
        }
        self.warm.as_ref().map_or(0, |warm| warm.version(writer))
    }

    fn queues(&self) -> Option<QueueStats> {
        Some(self.count_queues())
    }

    fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::WritesReceived => self.writes_received,
            _ => 0,
        }
    }
}
