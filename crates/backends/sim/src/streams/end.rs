use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use rumormill_harness::TransitTimes;
use rumormill_protocol::{BoxedMessage, Cause, NodeId, Sizes, Time};

use super::flow::Flow;
use crate::{
    connections::{ConnectionEnd, Stage},
    simulated::micros,
    tcp::SEGMENT_BYTES,
};

/// Maximum number of bursts that arrived before an earlier one.
const EARLY_MAX: usize = 4_096;

/// A connection takes so many bytes before the peer has received them. This is the first window of a stream in Yamux.
const BUFFER_BYTES: usize = 256 * 1_024;

/// One end of a connection.
#[derive(Debug)]
pub(crate) struct End {
    pub(super) peer: NodeId,
    pub(super) stage: Stage,
    pub(super) flow: Flow,
    /// Messages that wait for earlier ones, and their size. The first ones are written to the connection. The others
    /// are in the node's queue, which can still drop them.
    waiting: VecDeque<QueuedMessage>,
    pub(super) waiting_bytes: usize,
    /// Number and size of the written messages.
    written: usize,
    written_bytes: usize,
    /// The message of which a part has left.
    pub(super) partial: Option<Partial>,
    /// Whether the connection waits for its turn to send.
    pub(super) is_queued: bool,
    /// Since when the sender's rate makes it wait, and the sum of earlier such times.
    pub(super) turn_since: Option<Time>,
    pub(super) turns: Duration,
    /// Number of bursts sent so far.
    pub(super) sent: u32,
    /// Number of the next burst from the peer, and the later ones that have arrived.
    expected: u32,
    early: BTreeMap<u32, Option<SentMessage>>,
    /// Number of segments from the peer so far.
    pub(super) segments_received: u64,
    /// Since when the peer owes an acknowledgement.
    pub(super) unanswered_since: Option<Time>,
    /// When this node asks the peer whether it still knows the connection.
    pub(super) probe_at: Option<Time>,
}

/// A message that will be sent on a connection.
#[derive(Debug)]
pub(crate) struct QueuedMessage {
    pub(super) cause: Cause,
    pub(super) sizes: Sizes,
    pub(super) message: BoxedMessage,
    /// Whether the message overtakes others in the node's queue.
    pub(super) is_urgent: bool,
    /// When the protocol sent it, and [`End::turns`] at that time.
    pub(super) since: Time,
    pub(super) turns: Duration,
}

/// A message on its way.
#[derive(Clone, Debug)]
pub(super) struct SentMessage {
    pub(super) message: BoxedMessage,
    /// When the protocol sent it, and when its last part left.
    pub(super) since: Time,
    pub(super) left: Time,
    /// How long the sender's rate made it wait in between.
    pub(super) turns: Duration,
    /// Whether earlier losses had narrowed the window.
    pub(super) is_throttled: bool,
}

impl SentMessage {
    /// The latency breakdown of a message that arrives now. `latency_max` is the longest time that a packet takes on
    /// the path. `is_late` tells whether a lost packet delayed the message.
    pub(super) fn times(&self, now: Time, latency_max: Duration, is_late: bool) -> TransitTimes {
        let window = (self.left - self.since).saturating_sub(self.turns);
        let transit = now - self.left;
        let extra_delay = transit.saturating_sub(latency_max);
        let mut times =
            TransitTimes { distance_us: micros(transit.min(latency_max)), ..TransitTimes::default() };
        if self.is_throttled {
            times.losses_us = micros(window);
        } else {
            times.windows_us = micros(window);
        }
        times.links_us = micros(self.turns);
        if is_late {
            times.losses_us += micros(extra_delay);
        } else {
            times.links_us += micros(extra_delay);
        }
        times
    }
}

/// The part of a message that has not left yet.
#[derive(Debug)]
pub(super) struct Partial {
    pub(super) queued: QueuedMessage,
    pub(super) segments: usize,
    pub(super) bytes: usize,
    /// The compressed bytes of the message that have not left.
    pub(super) uncounted: usize,
}

impl ConnectionEnd for End {
    fn new(peer: NodeId, stage: Stage, now: Time) -> Self {
        Self {
            peer,
            stage,
            flow: Flow::new(now),
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            written: 0,
            written_bytes: 0,
            partial: None,
            is_queued: false,
            turn_since: None,
            turns: Duration::ZERO,
            sent: 0,
            expected: 1,
            early: BTreeMap::new(),
            segments_received: 0,
            unanswered_since: None,
            probe_at: None,
        }
    }

    fn peer(&self) -> NodeId {
        self.peer
    }

    fn stage_mut(&mut self) -> &mut Stage {
        &mut self.stage
    }
}

impl End {
    /// Adds a message to the node's queue. Returns whether it has room.
    pub(super) fn try_enqueue(&mut self, mut queued: QueuedMessage, queue_length: usize) -> bool {
        let queue = self.waiting.range(self.written..);
        if queue.len() >= queue_length && !queued.is_urgent {
            return false;
        }
        let index = match queued.is_urgent {
            true => self.written + queue.take_while(|other| other.is_urgent).count(),
            false => self.waiting.len(),
        };
        let waits = self.turn_since.map_or(Duration::ZERO, |since| queued.since - since);
        queued.turns = self.turns + waits;
        self.waiting_bytes += queued.sizes.compressed;
        self.waiting.insert(index, queued);
        true
    }

    /// The first message in the node's queue.
    pub(super) fn queued(&self) -> Option<&QueuedMessage> {
        self.waiting.get(self.written)
    }

    /// Whether the buffers of the connection have room for another message.
    pub(super) fn has_room(&self) -> bool {
        let partial = self.partial.as_ref().map_or(0, |partial| partial.bytes);
        self.written_bytes + partial + self.flow.in_flight() * SEGMENT_BYTES < BUFFER_BYTES
    }

    /// Writes the first message of the node's queue to the connection.
    pub(super) fn write(&mut self) {
        if let Some(queued) = self.waiting.get(self.written) {
            self.written += 1;
            self.written_bytes += queued.sizes.compressed;
        }
    }

    /// Drops the first message of the node's queue.
    pub(super) fn drop_queued(&mut self) {
        if let Some(queued) = self.waiting.remove(self.written) {
            self.waiting_bytes -= queued.sizes.compressed;
        }
    }

    /// The number of segments that wait for their turn.
    pub(super) fn waiting_segments(&self) -> usize {
        let waiting = self.written_bytes.div_ceil(SEGMENT_BYTES);
        waiting + self.partial.as_ref().map_or(0, |partial| partial.segments)
    }

    /// The next message to send.
    pub(super) fn pop_message(&mut self) -> Option<QueuedMessage> {
        self.written = self.written.checked_sub(1)?;
        let queued = self.waiting.pop_front()?;
        if self.waiting.is_empty() {
            // Most connections are idle, and large clusters must not keep that memory.
            self.waiting = VecDeque::new();
        }
        self.written_bytes -= queued.sizes.compressed;
        self.waiting_bytes -= queued.sizes.compressed;
        Some(queued)
    }

    /// Whether the burst with this number has not arrived yet.
    pub(super) fn is_new(&self, number: u32) -> bool {
        number >= self.expected && !self.early.contains_key(&number)
    }

    /// Sorts a new burst. Returns the messages that the protocol can receive now, and `None` if too many came early.
    pub(super) fn reorder(&mut self, number: u32, message: Option<SentMessage>) -> Option<Vec<SentMessage>> {
        self.early.insert(number, message);
        let mut messages = Vec::new();
        while let Some(next) = self.early.remove(&self.expected) {
            messages.extend(next);
            self.expected += 1;
        }
        (self.early.len() <= EARLY_MAX).then_some(messages)
    }
}
