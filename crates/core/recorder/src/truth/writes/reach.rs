//! A view of which nodes one write has reached.

use std::cell::OnceCell;

use fixedbitset::FixedBitSet;
use rumormill_protocol::{Dot, Key, NodeId, Time};

use super::{DeliveryModel, MAX_WAIT, MIN_WAIT, OpenWrite, Writes};
use crate::truth::{Receiver, Receivers};

/// How far a write has spread.
#[derive(Debug)]
pub(crate) struct WriteCoverage<'a> {
    pub(crate) dot: Dot,
    pub(crate) scheduled_at: Time,
    /// When the writer next went down, or [`Receiver::NEVER`].
    pub(super) writer_down_at: Time,
    /// See [`Spread::holders`](super::Spread::holders).
    pub(super) holders: &'a FixedBitSet,
    pub(super) write: &'a OpenWrite,
    pub(super) writes: &'a Writes,
    /// By receiver index, the time at which the receiver got the write.
    pub(super) received_at: &'a [Option<Time>],
    /// By receiver index, whether the receiver reported this very write, rather than just a later one.
    pub(super) reported: &'a [bool],
    pub(super) receivers: &'a Receivers,
    pub(super) deliveries: OnceCell<WriteDeliveries>,
}

/// The outcome of a write's expected deliveries.
#[derive(Debug)]
pub(crate) struct WriteDeliveries {
    /// When the nodes got the write or a later one that replaced it, in no particular order.
    pub(crate) times: Vec<Time>,
    /// The subset of `times` for which the write was superseded.
    pub(crate) superseded_times: Vec<Time>,
    pub(crate) missing_nodes: Vec<NodeId>,
    /// When the last delivery arrived, or [`Time::ZERO`] if none did.
    pub(crate) last: Time,
}

/// An expected delivery.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpectedDelivery {
    pub(crate) node: NodeId,
    /// When the node got the write, or a later write that replaced it.
    pub(crate) received_at: Option<Time>,
    /// Whether a later write to the same key replaced the write in flight, so that its value never arrived.
    pub(crate) is_superseded: bool,
}

impl WriteCoverage<'_> {
    /// The write's sequence number.
    pub(crate) const fn number(&self) -> u64 {
        self.write.request_number
    }

    /// When it was due, and its key.
    pub(crate) fn request(&self) -> (Time, Option<&Key>) {
        (self.write.due_at, self.write.key.as_ref())
    }

    /// The size of its value, which is 0 for a delete.
    pub(crate) const fn value_bytes(&self) -> usize {
        self.write.value_bytes
    }

    /// Whether its key had been written again by this time.
    pub(crate) fn was_replaced_by(&self, at: Time) -> bool {
        self.write.replaced_at.is_some_and(|replaced_at| replaced_at < at)
    }

    /// Whether the write belongs to the measured phase.
    pub(crate) fn counts(&self) -> bool {
        self.writes.counts(self.write.due_at)
    }

    /// The expected deliveries, excluding those to nodes that went down before receiving the write.
    pub(crate) fn awaited(&self) -> impl Iterator<Item = ExpectedDelivery> {
        // Copies can stay in registers, which matters in a loop over all deliveries.
        let Self { scheduled_at, received_at, reported, .. } = *self;
        let replaced_at = self.write.replaced_at;
        self.counted_receivers().filter_map(move |(index, receiver)| {
            let received_at = received_at[index];
            let is_awaited =
                receiver.must_receive(scheduled_at) && (received_at.is_some() || receiver.is_still_up());

            // Some nodes report only the last write of a batch, so a missing report alone doesn't mean that
            // the write was superseded.
            let is_superseded = !reported[index]
                && replaced_at.zip(received_at).is_some_and(|(replaced, received)| replaced <= received);
            is_awaited.then_some(ExpectedDelivery { node: receiver.node, received_at, is_superseded })
        })
    }

    /// Summarizes [`awaited`](Self::awaited) in one pass, which all collectors share.
    pub(crate) fn deliveries(&self) -> &WriteDeliveries {
        self.deliveries.get_or_init(|| {
            let mut times = vec![Time::ZERO; self.received_at.len()];
            let mut count = 0;
            let mut superseded_times = Vec::new();
            let mut missing_nodes = Vec::new();
            let mut last = Time::ZERO;
            // Unlike a `for` loop, this makes no call per receiver if the compiler doesn't inline the filters.
            self.awaited().for_each(|pair| {
                let Some(at) = pair.received_at else {
                    return missing_nodes.push(pair.node);
                };
                times[count] = at;
                count += 1;
                if pair.is_superseded {
                    superseded_times.push(at);
                }
                last = last.max(at);
            });

            times.truncate(count);
            WriteDeliveries { last, times, superseded_times, missing_nodes }
        })
    }

    /// When all awaited nodes had the write, which is [`Time::ZERO`] if there are none. `None` if one of them
    /// is missing it.
    pub(crate) fn completed(&self) -> Option<Time> {
        let deliveries = self.deliveries();
        deliveries.missing_nodes.is_empty().then_some(deliveries.last)
    }

    /// Whether all live nodes have the write, or it cannot spread.
    pub(super) fn is_settled(&self) -> bool {
        self.live().all(|received_at| received_at.is_some()) || self.has_died_out()
    }

    /// Whether the write can be evicted because its latencies are final or it has timed out.
    pub(super) fn is_finished(&self, now: Time) -> bool {
        let age = now - self.scheduled_at;
        let waits = |(receiver, received_at): (&Receiver, Option<Time>)| {
            received_at.is_none() && receiver.is_still_up() && receiver.up.start <= self.scheduled_at
        };

        match self.writes.model {
            _ if age < MIN_WAIT => false,
            // Wait for ignored nodes too because their stale reads are counted.
            DeliveryModel::Log => !self.everyone().any(waits),
            // There is no final inspection, so only an open write can show that a new node lacks it.
            DeliveryModel::Store => !self.writes.expects_new_nodes && !self.others().any(waits),
            DeliveryModel::Broadcast => age > MAX_WAIT || !self.others().any(waits),
        }
    }

    /// When each node that is up at the end received the write. New nodes are excluded if they aren't
    /// expected to receive old writes, as with broadcasts or after the writer has left.
    pub(super) fn live(&self) -> impl Iterator<Item = Option<Time>> {
        let is_retained = self.is_retained();
        let live = self.others().filter(|(receiver, _)| receiver.is_still_up());
        live.filter(move |(receiver, _)| is_retained || receiver.must_receive(self.scheduled_at))
            .map(|(_, received_at)| received_at)
    }

    /// Whether nodes that start later must get the write too.
    fn is_retained(&self) -> bool {
        self.writes.model != DeliveryModel::Broadcast && !self.may_expire()
    }

    pub(super) fn may_expire(&self) -> bool {
        self.writes.may_expire(self.dot.writer, self.scheduled_at)
    }

    /// All receivers except the writer, with the time at which each got the write.
    pub(crate) fn everyone(&self) -> impl Iterator<Item = (&Receiver, Option<Time>)> {
        let all = self.receivers.all().iter().zip(self.received_at.iter().copied());
        all.filter(|(receiver, _)| receiver.node != self.dot.writer)
    }

    /// The receivers except the writer and ignored nodes, with the time at which each got the write.
    pub(crate) fn others(&self) -> impl Iterator<Item = (&Receiver, Option<Time>)> {
        self.counted_receivers().map(|(index, receiver)| (receiver, self.received_at[index]))
    }

    /// The receivers except the writer and ignored nodes, with their indexes.
    pub(super) fn counted_receivers(&self) -> impl Iterator<Item = (usize, &Receiver)> {
        let writer = self.dot.writer;
        let ignored = &self.writes.ignored_nodes;
        self.receivers
            .all()
            .iter()
            .enumerate()
            .filter(move |(_, receiver)| receiver.node != writer && !ignored.contains(receiver.node))
    }
}
