//! Holds an agent's events until all agents have reported the same period.

use std::ops::Range;

use rumormill_coordinator::{DeliveryBatch, TimedEvent};
use rumormill_protocol::Time;

use crate::encoding::EncodedReport;

/// The memory limit of a queue. It normally holds about 200 ms of events.
const MAX_BYTES: usize = 256 << 20;

/// One agent's decoded events, with times on the run clock.
#[derive(Debug)]
pub struct EventQueue {
    nodes: Range<usize>,
    events: Vec<TimedEvent>,
    batches: Vec<DeliveryBatch>,
    batch_bytes: usize,
}

impl EventQueue {
    /// Creates a queue for the agent that runs `nodes`.
    pub const fn new(nodes: Range<usize>) -> Self {
        Self { nodes, events: Vec::new(), batches: Vec::new(), batch_bytes: 0 }
    }

    /// Adds a part of a report from an agent whose clock is `offset_ns` ahead. Times are clamped to
    /// `earliest`, so that a new clock estimate can't move an event before those already recorded.
    ///
    /// Returns `None` if the part is malformed, names another agent's node or overfills the queue.
    pub fn push(&mut self, part: &[u8], offset_ns: i64, earliest: Time) -> Option<()> {
        let report: EncodedReport<'_> = postcard::from_bytes(part).ok()?;
        let run_time =
            move |at: Time| Time(at.nanos().saturating_add_signed(offset_ns.saturating_neg())).max(earliest);

        for event in report.events.read()? {
            if !self.nodes.contains(&event.node.index()) || self.is_full() {
                return None;
            }
            self.events.push(TimedEvent { at: run_time(event.at), ..event });
        }

        for batch in report.batches {
            let batch = batch.read(run_time)?;
            self.batch_bytes += memory_bytes(&batch);
            if !batch.arrivals.iter().all(|(node, _)| self.nodes.contains(&node.index())) || self.is_full() {
                return None;
            }
            self.batches.push(batch);
        }
        Some(())
    }

    /// Removes the individual events before `end`.
    pub fn drain_events(&mut self, end: Time) -> impl Iterator<Item = TimedEvent> {
        self.events.extract_if(.., move |event| event.at < end)
    }

    /// Removes the batched deliveries before `end`.
    pub fn drain_batches(&mut self, end: Time) -> Vec<DeliveryBatch> {
        let batches = DeliveryBatch::take_before(&mut self.batches, end);
        self.batch_bytes = self.batches.iter().map(memory_bytes).sum();
        batches
    }

    fn is_full(&self) -> bool {
        size_of_val(&self.events[..]) + self.batch_bytes >= MAX_BYTES
    }
}

fn memory_bytes(batch: &DeliveryBatch) -> usize {
    size_of_val(batch) + size_of_val(&batch.arrivals[..])
}
