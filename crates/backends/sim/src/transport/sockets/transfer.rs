//! Carries a message over TCP, one congestion window per round trip.
//!
//! The state of a transfer travels with its segments, and returns in place of their acknowledgments. It therefore
//! ends by itself if the receiver is gone.

use std::time::Duration;

use rumormill_net::{PacketOutcome, PacketProtocol};
use rumormill_protocol::{MessageCategory, MessageSizes, NodeId, Time};

use super::{FlightContent, STALL_TIMEOUT, SocketFlight, SocketNode, TcpExchange};
use crate::{
    host::Outbox,
    packet::{Departure, FlightSize, SEGMENT_OVERHEAD_BYTES},
    transport::sockets::tcp::{self, CongestionWindow, SEGMENT_BYTES, TcpTimeouts},
};

/// How long a transfer waits for room in its own host's queue. That holds at least a second, so the link stays busy.
const FULL_QUEUE_WAIT: Duration = Duration::from_millis(200);

/// A message or a control segment on its way. Sizes exclude headers.
#[derive(Clone, Debug)]
pub(crate) struct Transfer {
    to: NodeId,
    /// See [`SocketFlight::Whole`].
    pub(super) address_changes: u16,
    pub(super) content: FlightContent,
    /// The generation of the sender.
    generation: u32,
    /// `None` for control segments.
    category: Option<MessageCategory>,
    /// The message's sizes, until it has been counted.
    uncounted: Option<MessageSizes>,
    unsent: FlightSize,
    lost: FlightSize,
    /// The segments of the current round trip that weren't lost.
    in_flight: FlightSize,
    window: CongestionWindow,
    /// Whether the current round trip has filled the window, without losing or repairing anything.
    may_widen: bool,
    /// Whether the current round trip has lost some of its segments.
    has_gap: bool,
    /// The number of consecutive round trips in which nothing arrived.
    tries: u32,
    progressed_at: Time,
}

impl Transfer {
    /// Whether the segments in flight are the last ones.
    pub(super) const fn is_complete(&self) -> bool {
        self.unsent.packets + self.lost.packets == 0
    }

    pub(super) const fn segments_in_flight(&self) -> u32 {
        self.in_flight.packets as u32
    }

    fn mark_lost(&mut self, segments: usize) {
        let bytes = self.in_flight.bytes * segments / self.in_flight.packets;
        let lost = take(&mut self.in_flight, segments, bytes);
        self.lost = add(self.lost, lost);
    }
}

impl SocketNode {
    /// Queues a message, or an empty segment.
    pub(super) fn push_message(
        &mut self,
        now: Time,
        to: NodeId,
        content: FlightContent,
        message: Option<(MessageCategory, MessageSizes)>,
    ) {
        let bytes = match content {
            FlightContent::Syn(_) | FlightContent::SynAck(..) => tcp::SYN_OPTIONS_BYTES,
            _ => message.map_or(0, |(_, sizes)| sizes.compressed),
        };
        let window = self.windows.get(&to).map_or(CongestionWindow::INITIAL, |window| window.restart(now));
        let transfer = Transfer {
            to,
            address_changes: self.address_changes_of(to),
            content,
            generation: self.generation.number,
            category: message.map(|(category, _)| category),
            uncounted: message.map(|(_, sizes)| sizes),
            unsent: FlightSize { packets: bytes.div_ceil(SEGMENT_BYTES).max(1), bytes },
            lost: FlightSize::default(),
            in_flight: FlightSize::default(),
            window,
            may_widen: false,
            has_gap: false,
            tries: 0,
            progressed_at: now,
        };
        self.transfers.push(now, Box::new(transfer));
    }

    /// Sends as many segments as the window and the queues at both ends allow.
    pub(super) fn send_window(
        &mut self,
        now: Time,
        mut transfer: Box<Transfer>,
        outbox: &mut Outbox<'_, SocketFlight>,
    ) {
        let to = transfer.to;
        let has_stalled = now.since(transfer.progressed_at) > STALL_TIMEOUT;
        if !self.is_current(to, &transfer.content).unwrap_or(!has_stalled) {
            return;
        }

        let left = add(transfer.unsent, transfer.lost);
        let segment_bytes = left.bytes.min(SEGMENT_BYTES) + SEGMENT_OVERHEAD_BYTES;
        let downlink =
            self.network.link_capacity(to).downlink_queue_bytes().map(|bytes| bytes / segment_bytes);
        let limits = [outbox.room(to, segment_bytes), downlink, Some(transfer.window.segments())];
        let segments = limits.into_iter().flatten().fold(left.packets, usize::min);
        if segments == 0 {
            return self.transfers.push(now + FULL_QUEUE_WAIT, transfer);
        }

        let is_recovering = transfer.lost.packets > 0 && transfer.tries == 0;
        self.take_segments(&mut transfer, segments);
        let Departure { outcome, lost, .. } =
            outbox.depart(PacketProtocol::Tcp, to, with_headers(transfer.in_flight));
        if lost == segments {
            return self.retransmit(now, transfer);
        }

        transfer.may_widen = lost == 0 && !is_recovering && segments == transfer.window.segments();
        transfer.has_gap = lost > 0;
        if transfer.has_gap {
            transfer.mark_lost(lost);
            transfer.window.shrink(now);
        }
        if matches!(transfer.content, FlightContent::Message(..)) && transfer.window.has_seen_loss() {
            self.windows.insert(to, transfer.window);
        }
        // The host may be down, so a SYN is sent until the dial has completed. A probe is over before that.
        if let FlightContent::Syn(connection_id) = &transfer.content
            && !self.dialed.get(connection_id).is_some_and(TcpExchange::is_probe)
        {
            self.retransmit(now, transfer.clone());
        }

        // A duplicate must not continue the transfer a second time.
        let outcome = PacketOutcome { copy: outcome.copy.filter(|_| transfer.is_complete()), ..outcome };
        outbox.deliver(to, outcome, with_headers(transfer.in_flight), SocketFlight::Segments(transfer));
    }

    /// Puts segments in flight, lost ones first, and counts them.
    fn take_segments(&mut self, transfer: &mut Transfer, segments: usize) {
        let resent = take(&mut transfer.lost, segments, segments * SEGMENT_BYTES);
        let new_segments = segments - resent.packets;
        let new = take(&mut transfer.unsent, new_segments, new_segments * SEGMENT_BYTES);
        transfer.in_flight = add(resent, new);

        let counters = &mut self.traffic_counters;
        let sent = with_headers(transfer.in_flight);
        let mut overhead_bytes = sent.bytes;
        if let Some(category) = transfer.category {
            if let Some(sizes) = transfer.uncounted.take() {
                counters.begin_message(category, sizes);
            }
            counters.record_message_bytes(category, new.bytes);
            overhead_bytes -= new.bytes;
        }
        counters.packets += sent.packets as u64;
        counters.quic_bytes += sent.bytes as u64;
        counters.tcp_packets += sent.packets as u64;
        counters.tcp_bytes += sent.bytes as u64;
        counters.tcp_overhead_bytes += overhead_bytes as u64;
    }

    /// Continues a transfer whose segments have arrived.
    pub(super) fn handle_acknowledgment(&mut self, now: Time, mut transfer: Box<Transfer>) {
        if transfer.generation != self.generation.number {
            return;
        }
        if transfer.may_widen {
            transfer.window.widen(now);
        }
        transfer.tries = 0;
        transfer.progressed_at = now;
        self.record_progress(now, &transfer.content);
        let wait =
            if transfer.has_gap { self.timeouts(transfer.to).reordering_window() } else { Duration::ZERO };
        self.transfers.push(now + wait, transfer);
    }

    /// Schedules the next attempt after all segments in flight were lost.
    pub(super) fn retransmit(&mut self, now: Time, mut transfer: Box<Transfer>) {
        if transfer.generation != self.generation.number {
            return;
        }
        let segments = transfer.in_flight.packets;
        let is_handshake = matches!(transfer.content, FlightContent::Syn(_) | FlightContent::SynAck(..));
        let linear =
            if matches!(transfer.content, FlightContent::Syn(_)) { tcp::LINEAR_SYN_TIMEOUTS } else { 0 };
        let wait = self.timeouts(transfer.to).retransmit_delay(
            is_handshake,
            segments,
            transfer.tries.saturating_sub(linear),
        );

        transfer.mark_lost(segments);
        transfer.window.collapse(now);
        transfer.tries += 1;
        self.transfers.push(now + wait, transfer);
    }

    fn timeouts(&self, to: NodeId) -> TcpTimeouts {
        TcpTimeouts::for_path(self.network.path(self.generation.node, to))
    }
}

/// Removes up to this many segments and bytes.
fn take(from: &mut FlightSize, segments: usize, bytes: usize) -> FlightSize {
    let taken = FlightSize { packets: segments.min(from.packets), bytes: bytes.min(from.bytes) };
    from.packets -= taken.packets;
    from.bytes -= taken.bytes;
    taken
}

const fn add(one: FlightSize, other: FlightSize) -> FlightSize {
    FlightSize { packets: one.packets + other.packets, bytes: one.bytes + other.bytes }
}

const fn with_headers(size: FlightSize) -> FlightSize {
    FlightSize { bytes: size.bytes + size.packets * SEGMENT_OVERHEAD_BYTES, ..size }
}
