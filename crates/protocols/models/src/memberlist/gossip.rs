use std::time::Duration;

use rumormill_protocol::{Cause, Time};

use super::{
    Memberlist, MemberlistSettings,
    address::Address,
    member::State,
    message::MemberlistMessage,
    packet::{PacketTransport, SEAL_BYTES},
    queue::transmissions,
};

/// The longest datagram, before compression.
const DATAGRAM_BYTES: usize = 1_400;
/// Bytes that memberlist reserves for the header of a compound message, and for each part of it.
const HEADER_BYTES: usize = 2;
const PART_BYTES: usize = 2;

/// The bytes of a packet that messages can use.
const fn payload_capacity(config: &MemberlistSettings) -> usize {
    DATAGRAM_BYTES - HEADER_BYTES - if config.encrypt { SEAL_BYTES } else { 0 }
}

/// The length of the longest message that is ever gossiped, with its type.
pub(super) const fn message_bytes_max(config: &MemberlistSettings) -> usize {
    payload_capacity(config) - PART_BYTES
}

impl Memberlist {
    /// Sends a message, and adds as much news as fits into the packet.
    pub(super) fn send_with_broadcasts(&mut self, to: Address, cause: Cause, message: MemberlistMessage) {
        let room = payload_capacity(&self.config) - message.length(self.encoding());
        let mut messages = vec![message];
        self.take_broadcasts(room, &mut messages);
        self.send(to, PacketTransport::Datagram, cause, messages);
    }

    fn take_broadcasts(&mut self, mut room: usize, messages: &mut Vec<MemberlistMessage>) {
        let mult = self.config.retransmit_mult;
        if !self.broadcasts.is_empty() {
            room = self.broadcasts.take(room, PART_BYTES, transmissions(mult, self.table.listed()), messages);
        }
        if !self.user_messages.queue.is_empty() {
            let times = transmissions(mult, self.table.up_count());
            room = self.user_messages.queue.take(room, PART_BYTES, times, messages);
        }
        if !self.serf.has_broadcasts() {
            return;
        }
        let times = transmissions(mult, self.table.known_count());
        for queue in [&mut self.serf.intents, &mut self.serf.events] {
            room = queue.take(room, PART_BYTES, times, messages);
        }
    }

    fn has_broadcasts(&self) -> bool {
        !self.broadcasts.is_empty() || self.serf.has_broadcasts() || !self.user_messages.queue.is_empty()
    }

    /// Does a round of gossip if one is due.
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
            // The cause of a packet with news about members is not `Delta`, even if it also contains events.
            let mut causes = messages.iter().map(MemberlistMessage::cause);
            let cause = causes.find(|&cause| cause != Cause::Delta).unwrap_or(Cause::Delta);
            self.send(self.table.address(peer), PacketTransport::CheckedDatagram, cause, messages);
        }
    }

    /// Schedules the next round if there is something to send.
    pub(super) fn plan_gossip(&mut self, now: Time) {
        if self.next_gossip.is_some() || !self.has_broadcasts() {
            return;
        }
        let interval = self.config.gossip_interval.max(Duration::from_millis(1));
        self.next_gossip = Some(next_tick(now, interval, self.gossip_phase));
    }
}

/// The next tick of a regular timer. `phase` is the offset of its ticks, and shorter than `interval`.
pub(super) fn next_tick(now: Time, interval: Duration, phase: Duration) -> Time {
    let interval = interval.as_nanos() as u64;
    let phase = phase.as_nanos() as u64;
    let ticks = (now.nanos() + interval - phase) / interval;
    Time(ticks * interval + phase)
}
