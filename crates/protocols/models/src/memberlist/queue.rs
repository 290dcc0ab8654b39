use std::{cmp::Reverse, collections::BTreeMap};

use rumormill_protocol::NodeId;

use super::message::MemberlistMessage;

/// Maximum length of Serf's queues between two checks of their length. memberlist's queue has at most one message per member.
const QUEUE_MAX: usize = 65_536;

/// The messages for gossip. Each is sent a limited number of times. Messages that were sent less often come
/// first, then longer ones, then newer ones.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: BTreeMap<Priority, MemberlistMessage>,
    /// The position of the message about each member.
    named: BTreeMap<NodeId, Priority>,
    serial: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    sent: u16,
    bytes: Reverse<u32>,
    serial: Reverse<u32>,
}

/// How often each message is sent in a cluster of `nodes` members.
pub(super) fn transmissions(retransmit_mult: usize, nodes: usize) -> usize {
    retransmit_mult * ((nodes + 1) as f64).log10().ceil() as usize
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Drops the messages that would be sent last, until at most `most` are left. Returns the dropped messages.
    pub(super) fn prune(&mut self, most: usize) -> Vec<MemberlistMessage> {
        let mut dropped = Vec::new();
        while self.waiting.len() > most {
            dropped.extend(self.waiting.pop_last().map(|(_, message)| message));
        }
        dropped
    }

    /// Whether a message about the leave or death of this member is waiting.
    pub(super) fn announces_leave(&self, member: NodeId) -> bool {
        self.waiting.values().any(|message| match message {
            MemberlistMessage::Leave { node, .. } => *node == member,
            MemberlistMessage::Dead(accusation) => accusation.node == member,
            _ => false,
        })
    }

    /// Adds a message with a length of `bytes`. A message about a member replaces the earlier one about this
    /// member.
    pub(super) fn push(&mut self, about: Option<NodeId>, message: MemberlistMessage, bytes: usize) {
        if self.waiting.len() >= QUEUE_MAX && about.is_none() {
            self.waiting.pop_last();
        }
        self.serial = self.serial.wrapping_add(1);
        let priority = Priority { sent: 0, bytes: Reverse(bytes as u32), serial: Reverse(self.serial) };
        if let Some(old) = about.and_then(|about| self.named.insert(about, priority)) {
            self.waiting.remove(&old);
        }
        self.waiting.insert(priority, message);
    }

    /// Takes messages that fit into `room`, with `overhead` bytes for each. Returns the remaining room.
    pub(super) fn take(
        &mut self,
        mut room: usize,
        overhead: usize,
        transmissions: usize,
        into: &mut Vec<MemberlistMessage>,
    ) -> usize {
        let mut sent = 0;
        let mut again = Vec::new();
        while let Some(free) = room.checked_sub(overhead).filter(|&free| free > 0) {
            let longest = Reverse(u32::try_from(free).unwrap_or(u32::MAX));
            let range_start = Priority { sent, bytes: longest, serial: Reverse(u32::MAX) };
            let Some((&priority, _)) = self.waiting.range(range_start..).next() else { break };
            if priority.sent > sent {
                // The search has reached messages with more transmissions, longest first.
                // If this one does not fit, search again among them.
                sent = priority.sent;
                if priority.bytes < longest {
                    continue;
                }
            }
            let Some(message) = self.waiting.remove(&priority) else { break };
            room -= overhead + priority.bytes.0 as usize;
            into.push(message.clone());
            again.push((priority, message));
        }
        for (priority, message) in again {
            let about = message_subject(&message).filter(|about| self.named.get(about) == Some(&priority));
            let next = Priority { sent: priority.sent + 1, ..priority };
            if usize::from(next.sent) >= transmissions {
                if let Some(about) = about {
                    self.named.remove(&about);
                }
                continue;
            }
            if let Some(about) = about {
                self.named.insert(about, next);
            }
            self.waiting.insert(next, message);
        }
        room
    }
}

/// The member that a message of memberlist is about.
const fn message_subject(message: &MemberlistMessage) -> Option<NodeId> {
    match message {
        MemberlistMessage::Alive { node, .. } => Some(node.id()),
        MemberlistMessage::Suspect(accusation) | MemberlistMessage::Dead(accusation) => Some(accusation.node),
        _ => None,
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
            // There is room for two short messages, or for a single long one.
            let room = queue.take(100, 2, 3, &mut packet);
            assert!(room < 42 && !packet.is_empty());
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
    fn a_message_is_sent_four_times_for_each_digit_of_the_number_of_nodes() {
        assert_eq!([8, 9, 10, 99, 100, 9_999].map(|nodes| transmissions(4, nodes)), [4, 4, 8, 8, 12, 16]);
    }
}
