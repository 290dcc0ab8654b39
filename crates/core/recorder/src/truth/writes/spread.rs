//! Accumulates arrivals from a writer's last write back to its first.

use fixedbitset::FixedBitSet;
use rumormill_protocol::{NodeId, Time};

use super::OpenWrite;
use crate::truth::{Receiver, Receivers};

/// Who has a write, either directly or through a later one that settles it.
#[derive(Clone)]
pub(super) struct Spread {
    /// Indexed by receiver.
    pub(super) received_at: Vec<Option<Time>>,
    /// When the writer next went down, or [`Receiver::NEVER`].
    pub(super) writer_down_at: Time,
    /// If it did, the receivers that got the write or a later one from before that. A write from after a restart
    /// proves nothing, because the writer may not have recovered its earlier ones.
    pub(super) holders: FixedBitSet,
}

impl Spread {
    pub(super) fn new(receivers: &Receivers) -> Self {
        Self {
            received_at: vec![None; receivers.all().len()],
            writer_down_at: Receiver::NEVER,
            holders: FixedBitSet::new(),
        }
    }

    pub(super) fn clear(&mut self) {
        self.received_at.fill(None);
        self.holders.clear();
    }

    /// Adds the arrivals of one write, and sets `reported` to the receivers that had one.
    #[inline]
    pub(super) fn add(
        &mut self,
        writer: NodeId,
        write: &OpenWrite,
        receivers: &Receivers,
        reported: &mut [bool],
    ) {
        reported.fill(false);
        // No node restarts during the warm-up, so node IDs are also receiver indices.
        for index in write.early_receivers.ones() {
            self.received_at[index] = Some(Time::ZERO);
            reported[index] = true;
        }

        // Ignore the writer because a restarted writer can get its own writes back.
        for (node, at) in write.arrivals.iter().copied().filter(|(node, _)| *node != writer) {
            let Some(index) = receivers.index(node, at) else { continue };
            self.received_at[index] = Some(self.received_at[index].map_or(at, |first| first.min(at)));
            reported[index] = true;
        }

        self.add_holders(writer, write, receivers);
    }

    fn add_holders(&mut self, writer: NodeId, write: &OpenWrite, receivers: &Receivers) {
        let generation = match (write.scheduled_at, write.arrivals.first()) {
            (Some(at), _) => receivers.generations(writer).find(|generation| at < generation.up.end),
            // Only its arrivals can date a write that nobody requested.
            (None, Some(&(_, at))) => {
                receivers.generations(writer).rfind(|generation| generation.up.start <= at)
            }
            (None, None) => return,
        };

        let writer_down_at = generation.map_or(Time::ZERO, |generation| generation.up.end);
        if writer_down_at != self.writer_down_at {
            self.writer_down_at = writer_down_at;
            self.holders.clear();
        }
        if writer_down_at != Receiver::NEVER {
            self.holders.union_with(&write.early_receivers);
            self.holders.extend(write.arrivals.iter().filter_map(|&(node, at)| receivers.index(node, at)));
        }
    }
}
