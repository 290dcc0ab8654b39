//! The broadcast queue, modeled on memberlist's `TransmitLimitedQueue`.

use std::{cmp::Reverse, collections::BTreeMap};

use rumormill_protocol::{Key, NodeId};
use smart_default::SmartDefault;

use super::wire::MemberlistMessage;

/// Hard cap on queued writes and intents. Membership updates and values are already limited to one per subject.
const MAX_QUEUE: usize = 65_536;

/// Messages awaiting gossip, each sent a limited number of times. The least-transmitted go first, with
/// ties going to longer and then newer messages.
#[derive(Debug, SmartDefault)]
pub(super) struct Queue<S = NodeId> {
    waiting: BTreeMap<Priority, MemberlistMessage>,
    /// The key in `waiting` of each subject's message.
    named: BTreeMap<S, Priority>,
    serial: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    sent: u16,
    bytes: Reverse<u32>,
    serial: Reverse<u32>,
}

/// The retransmit limit for a cluster of `nodes` members.
pub(super) fn transmissions(retransmit_mult: usize, nodes: usize) -> usize {
    retransmit_mult * ((nodes + 1) as f64).log10().ceil() as usize
}

impl<S: Subject> Queue<S> {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Removes and returns the lowest-priority messages until at most `max_len` remain.
    pub(super) fn prune(&mut self, max_len: usize) -> Vec<MemberlistMessage> {
        let mut dropped = Vec::new();
        while self.waiting.len() > max_len {
            dropped.extend(self.waiting.pop_last().map(|(_, message)| message));
        }
        dropped
    }

    /// Whether a `Leave` or `Dead` message about this member is queued.
    pub(super) fn announces_leave(&self, member: NodeId) -> bool {
        self.waiting.values().any(|message| match message {
            MemberlistMessage::Leave { node, .. } => *node == member,
            MemberlistMessage::Dead(accusation) => accusation.node == member,
            _ => false,
        })
    }

    /// Queues a message of `bytes` bytes, replacing any earlier one with the same `subject`.
    pub(super) fn push(&mut self, subject: Option<S>, message: MemberlistMessage, bytes: usize) {
        if self.waiting.len() >= MAX_QUEUE && subject.is_none() {
            self.waiting.pop_last();
        }
        self.serial = self.serial.wrapping_add(1);
        let priority = Priority { sent: 0, bytes: Reverse(bytes as u32), serial: Reverse(self.serial) };
        if let Some(old) = subject.and_then(|subject| self.named.insert(subject, priority)) {
            self.waiting.remove(&old);
        }
        self.waiting.insert(priority, message);
    }

    /// Takes the messages that fit in `space`, allowing `overhead` bytes for each. Returns the space
    /// left.
    pub(super) fn take(
        &mut self,
        mut space: usize,
        overhead: usize,
        transmissions: usize,
        into: &mut Vec<MemberlistMessage>,
    ) -> usize {
        let mut sent = 0;
        let mut requeue = Vec::new();
        while let Some(free) = space.checked_sub(overhead).filter(|&free| free > 0) {
            let longest = Reverse(u32::try_from(free).unwrap_or(u32::MAX));
            let range_start = Priority { sent, bytes: longest, serial: Reverse(u32::MAX) };
            let Some((&priority, _)) = self.waiting.range(range_start..).next() else { break };
            if priority.sent > sent {
                // We've reached the next transmit count, whose longest message comes first. If that
                // doesn't fit, search again within this tier.
                sent = priority.sent;
                if priority.bytes < longest {
                    continue;
                }
            }

            let Some(message) = self.waiting.remove(&priority) else { break };
            space -= overhead + priority.bytes.0 as usize;
            into.push(message.clone());
            requeue.push((priority, message));
        }

        // Requeue only now, so that no message goes into the same packet twice.
        for (priority, message) in requeue {
            let subject = S::of(&message).filter(|subject| self.named.get(subject) == Some(&priority));
            let next = Priority { sent: priority.sent + 1, ..priority };
            if usize::from(next.sent) >= transmissions {
                if let Some(subject) = subject {
                    self.named.remove(&subject);
                }
                continue;
            }
            if let Some(subject) = subject {
                self.named.insert(subject, next);
            }
            self.waiting.insert(next, message);
        }

        space
    }
}

/// What a message is about. A later one about the same makes it obsolete.
pub(super) trait Subject: Ord + Sized {
    fn of(message: &MemberlistMessage) -> Option<Self>;
}

/// A member.
impl Subject for NodeId {
    fn of(message: &MemberlistMessage) -> Option<Self> {
        match message {
            MemberlistMessage::Alive { node, .. } => Some(node.id()),
            MemberlistMessage::Suspect(accusation) | MemberlistMessage::Dead(accusation) => {
                Some(accusation.node)
            }
            _ => None,
        }
    }
}

/// A writer's key.
impl Subject for (NodeId, Key) {
    fn of(message: &MemberlistMessage) -> Option<Self> {
        let MemberlistMessage::User(write) = message else { return None };
        Some(write.owned_key())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memberlist::address::Address;

    fn alive(node: u32, incarnation: u32) -> MemberlistMessage {
        MemberlistMessage::Alive { incarnation, node: Address::first(NodeId(node)), generation: 0 }
    }

    #[test]
    fn the_least_sent_messages_come_first_and_each_is_sent_up_to_the_limit() {
        let mut queue = Queue::default();
        for node in 0..5 {
            queue.push(Some(NodeId(node)), alive(node, 1), 40);
        }
        queue.push(Some(NodeId(2)), alive(2, 2), 90);

        let mut sent = Vec::new();
        let mut packets = 0;
        while !queue.is_empty() {
            let mut packet = Vec::new();
            // A packet fits two short messages or one long one.
            let space = queue.take(100, 2, 3, &mut packet);
            assert!(space < 42);
            assert!(!packet.is_empty());
            sent.extend(packet);
            packets += 1;
        }

        assert_eq!((sent.len(), packets), (15, 3 + 6));
        for node in 0..5 {
            let incarnation = if node == 2 { 2 } else { 1 };
            assert_eq!(sent.iter().filter(|message| **message == alive(node, incarnation)).count(), 3);
        }
        assert_eq!(sent[0], alive(2, 2), "the longest is first");
        assert!(queue.named.is_empty());
    }

    #[test]
    fn the_retransmit_limit_grows_logarithmically() {
        assert_eq!([8, 9, 10, 99, 100, 9_999].map(|nodes| transmissions(4, nodes)), [4, 4, 8, 8, 12, 16]);
    }
}
