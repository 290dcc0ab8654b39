//! The state of a node, as the metrics see it.

use rumormill_protocol::{Counter, NodeId, Queues, Status, View};

use super::{Memberlist, identity::GENERATION_MAX};

impl View for Memberlist {
    fn status(&self, node: NodeId) -> Status {
        self.member(node).status()
    }

    /// The highest generation of the tag stands for all later ones.
    fn generation_of(&self, node: NodeId) -> u32 {
        match self.member(node).generation() {
            GENERATION_MAX => u32::MAX,
            generation => generation,
        }
    }

    fn alive(&self) -> usize {
        self.table.up_count()
    }

    /// For other writers, only the writes of the boot count, because later ones have no order.
    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.start.me {
            return self.written;
        }
        self.warm.as_ref().map_or(0, |warm| warm.version(writer))
    }

    fn queues(&self) -> Option<Queues> {
        Some(self.count_queues())
    }

    fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::WritesReceived => self.writes_received,
            _ => 0,
        }
    }
}
