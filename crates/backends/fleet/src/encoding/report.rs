//! Encoding of a report, in which the deliveries of each write form batches.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
};

use postcard::SerializerError;
use rumormill_coordinator::{DeliveryBatch, TimedEvent};
use rumormill_protocol::{Dot, Event, NodeId, Time};
use serde::{Deserialize, Serialize};

use super::events::{EncodedEvents, MAX_EVENTS};

/// The longest time between consecutive deliveries in a batch.
const MAX_GAP_US: u64 = u16::MAX as u64;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EncodedReport<'a> {
    pub(crate) events: EncodedEvents,
    #[serde(borrow)]
    pub(crate) batches: Vec<EncodedBatch<'a>>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EncodedBatch<'a> {
    key: BatchKey,
    begin_us: u64,
    /// Three bytes per delivery: the low byte of the node ID, and the microseconds since the previous
    /// delivery in little-endian order. A fixed width decodes much faster than varints.
    #[serde(borrow)]
    arrivals: Cow<'a, [u8]>,
}

/// What all deliveries in a batch have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct BatchKey {
    dot: Dot,
    has_earlier: bool,
    /// The node ID without its low byte.
    node_prefix: u32,
}

/// Encodes an agent's events as one or more parts for [`EventQueue::push`](crate::EventQueue::push).
/// Timestamps are rounded down to microseconds.
///
/// # Errors
/// Fails if an event cannot be serialized.
pub fn encode_report(
    events: &[TimedEvent],
    uses_batches: bool,
) -> Result<Vec<Vec<u8>>, SerializerError<Infallible, Infallible>> {
    // An empty report still advances the watermark.
    let parts = events.chunks(MAX_EVENTS).chain(events.is_empty().then_some(events));
    parts.map(|part| postcard::to_vec(&EncodedReport::new(part, uses_batches))).collect()
}

impl EncodedReport<'_> {
    fn new(events: &[TimedEvent], uses_batches: bool) -> Self {
        // If a node writes in the same microsecond as a delivery, only their positions show which came first.
        let writes = events.iter().filter(|timed| matches!(timed.event, Event::Wrote { .. }));
        let write_times: BTreeSet<_> = writes.map(|timed| (timed.node, timed.at.micros())).collect();

        let mut others = Vec::new();
        let mut deliveries = BTreeMap::<_, Vec<_>>::new();
        for timed in events {
            match timed.event {
                Event::Applied(dot) | Event::Received(dot)
                    if uses_batches && !write_times.contains(&(timed.node, timed.at.micros())) =>
                {
                    let has_earlier = matches!(timed.event, Event::Applied(_));
                    let key = BatchKey { dot, has_earlier, node_prefix: timed.node.0 >> u8::BITS };
                    deliveries.entry(key).or_default().push((timed.at.micros(), timed.node.0 as u8));
                }
                _ => others.push(*timed),
            }
        }

        let mut batches = Vec::new();
        for (key, mut arrivals) in deliveries {
            arrivals.sort_unstable();
            let runs =
                arrivals.chunk_by(|(earlier_us, _), (later_us, _)| later_us - earlier_us <= MAX_GAP_US);
            batches.extend(runs.map(|run| EncodedBatch::new(key, run)));
        }
        Self { events: EncodedEvents::from_events(others), batches }
    }
}

impl EncodedBatch<'_> {
    fn new(key: BatchKey, run: &[(u64, u8)]) -> Self {
        let (begin_us, _) = run[0];
        let mut previous_us = begin_us;
        let mut arrivals = Vec::new();
        for &(at_us, node) in run {
            let [low, high] = ((at_us - previous_us) as u16).to_le_bytes();
            arrivals.extend([node, low, high]);
            previous_us = at_us;
        }
        Self { key, begin_us, arrivals: arrivals.into() }
    }

    /// Decodes the batch and converts its timestamps with `run_time`. Returns `None` if it is malformed.
    pub(crate) fn read(&self, run_time: impl Fn(Time) -> Time) -> Option<DeliveryBatch> {
        let BatchKey { dot, has_earlier, node_prefix } = self.key;
        let first_node = node_prefix.checked_mul(1 << u8::BITS)?;
        let (arrivals, []) = self.arrivals.as_chunks() else { return None };
        // Rule out an overflow once instead of for each delivery.
        self.begin_us.checked_add(MAX_GAP_US * arrivals.len() as u64)?.checked_mul(1_000)?;

        let mut at_us = self.begin_us;
        let arrivals = arrivals.iter().map(move |&[node, low, high]| {
            at_us += u64::from(u16::from_le_bytes([low, high]));
            (NodeId(first_node + u32::from(node)), run_time(Time(at_us * 1_000)))
        });
        Some(DeliveryBatch { dot, has_earlier, arrivals: arrivals.collect() })
    }
}
