//! Gossip rounds and piggybacking.

use std::time::Duration;

use rumormill_protocol::{MessageCategory, Time};

use super::{
    Memberlist, MemberlistSettings,
    address::Address,
    member::State,
    queue::transmissions,
    wire::{ENCRYPTION_BYTES, MemberlistMessage, PacketTransport},
};

/// Maximum datagram size before compression.
const DATAGRAM_BYTES: usize = 1_400;
/// Bytes that memberlist reserves for the header of a compound message, and for each part of it.
const HEADER_BYTES: usize = 2;
const PART_BYTES: usize = 2;

/// Space available for messages in a packet.
const fn payload_capacity(config: &MemberlistSettings) -> usize {
    DATAGRAM_BYTES - HEADER_BYTES - if config.encrypt { ENCRYPTION_BYTES } else { 0 }
}

/// Size of the largest message that can be gossiped, including its type byte.
pub(super) const fn message_bytes_max(config: &MemberlistSettings) -> usize {
    payload_capacity(config) - PART_BYTES
}

impl Memberlist {
    /// Sends a message, piggybacking as many broadcasts as fit.
    pub(super) fn send_with_broadcasts(
        &mut self,
        to: Address,
        category: MessageCategory,
        message: MemberlistMessage,
    ) {
        let space = payload_capacity(&self.config) - message.length(self.encoding());
        let mut messages = vec![message];
        self.take_broadcasts(space, &mut messages);
        self.send(to, PacketTransport::Datagram, category, messages);
    }

    fn take_broadcasts(&mut self, mut space: usize, messages: &mut Vec<MemberlistMessage>) {
        let mult = self.config.retransmit_mult;
        if !self.broadcasts.is_empty() {
            space = self.broadcasts.take(
                space,
                PART_BYTES,
                transmissions(mult, self.table.unreaped_count()),
                messages,
            );
        }

        if !self.user_messages.queue.is_empty() {
            let times = transmissions(mult, self.table.up_count());
            space = self.user_messages.queue.take(space, PART_BYTES, times, messages);
        }

        if !self.serf.has_broadcasts() {
            return;
        }
        let times = transmissions(mult, self.table.known_count());
        for queue in [&mut self.serf.intents, &mut self.serf.events] {
            space = queue.take(space, PART_BYTES, times, messages);
        }
    }

    fn has_broadcasts(&self) -> bool {
        !self.broadcasts.is_empty() || self.serf.has_broadcasts() || !self.user_messages.queue.is_empty()
    }

    /// Runs a gossip round if one is due.
    pub(super) fn gossip(&mut self, now: Time) {
        if self.is_blocked || self.next_gossip.is_none_or(|at| at > now) {
            return;
        }
        self.next_gossip = None;

        let gossip_to_dead_for = self.config.gossip_to_the_dead_time;
        let table = &self.table;
        let peers = table.choose(
            self.config.member_selection,
            self.config.gossip_nodes,
            &mut self.random,
            |id, state| {
                let died_recently = state == State::Dead && table.died_within(id, now, gossip_to_dead_for);
                id != self.start.me && (state.is_up() || died_recently)
            },
        );

        for peer in peers {
            let mut messages = Vec::new();
            self.take_broadcasts(payload_capacity(&self.config), &mut messages);
            if messages.is_empty() {
                break;
            }

            // Only attribute the packet to writes if it carries nothing else.
            let mut categories = messages.iter().map(MemberlistMessage::category);
            let category = categories
                .find(|&category| category != MessageCategory::Delta)
                .unwrap_or(MessageCategory::Delta);
            self.send(self.table.address(peer), PacketTransport::CheckedDatagram, category, messages);
        }
    }

    /// Schedules the next round if there is something to send.
    pub(super) fn schedule_gossip(&mut self, now: Time) {
        if self.next_gossip.is_some() || !self.has_broadcasts() {
            return;
        }
        let interval = self.config.gossip_interval.max(Duration::from_millis(1));
        self.next_gossip = Some(next_tick(now, interval, self.gossip_phase));
    }
}

/// The next tick of a periodic timer with offset `phase`, which must be less than `interval`.
pub(super) fn next_tick(now: Time, interval: Duration, phase: Duration) -> Time {
    let interval = interval.as_nanos() as u64;
    let phase = phase.as_nanos() as u64;
    let ticks = (now.nanos() + interval - phase) / interval;
    Time(ticks * interval + phase)
}
