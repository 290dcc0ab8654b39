//! Encoding of individual events.

use std::collections::BTreeMap;

use rumormill_coordinator::TimedEvent;
use rumormill_protocol::{Event, NodeId, Time};
use serde::{Deserialize, Serialize};

/// Events grouped by node, preserving each node's order.
///
/// Distinct events are stored once in `kinds`, and timestamps are delta-encoded in microseconds, so an event
/// takes one or two bytes for each.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct EncodedEvents {
    begin_us: u64,
    kinds: Vec<Event>,
    runs: Vec<NodeEvents>,
}

#[derive(Debug, Serialize, Deserialize)]
struct NodeEvents {
    /// Difference from the previous node's ID.
    gap: u32,
    /// Pairs of an index into `kinds` and the microseconds since the previous event.
    events: Vec<(u32, u64)>,
}

/// Maximum number of events per report.
pub(crate) const MAX_EVENTS: usize = 1 << 16;

impl EncodedEvents {
    pub(crate) fn from_events(mut events: Vec<TimedEvent>) -> Self {
        let begin_us = events.iter().map(|event| event.at.micros()).min().unwrap_or(0);
        // The sort is stable, so the events of each node stay in order.
        events.sort_by_key(|event| event.node);

        let mut kinds = Vec::new();
        let mut kind_indices = BTreeMap::new();
        let mut runs = Vec::<NodeEvents>::new();
        let mut last = None;
        let mut before_us = begin_us;
        for TimedEvent { at, node, event, .. } in events {
            if last != Some(node) {
                let gap = node.0 - last.map_or(0, |last: NodeId| last.0);
                runs.push(NodeEvents { gap, events: Vec::new() });
                last = Some(node);
                before_us = begin_us;
            }

            let index = *kind_indices.entry(event).or_insert_with(|| {
                kinds.push(event);
                kinds.len() as u32 - 1
            });
            let at_us = at.micros().max(before_us);
            if let Some(run) = runs.last_mut() {
                run.events.push((index, at_us - before_us));
            }
            before_us = at_us;
        }

        Self { begin_us, kinds, runs }
    }

    /// Decodes the events, or returns `None` if the encoding is malformed.
    pub(crate) fn read(&self) -> Option<Vec<TimedEvent>> {
        if self.runs.iter().map(|run| run.events.len()).sum::<usize>() > MAX_EVENTS {
            return None;
        }

        let mut events = Vec::new();
        let mut node = 0_u32;
        for run in &self.runs {
            node = node.checked_add(run.gap)?;
            let mut at_us = self.begin_us;
            for &(index, since) in &run.events {
                at_us = at_us.checked_add(since)?;
                let event = *self.kinds.get(index as usize)?;
                events.push(TimedEvent { at: Time(at_us.checked_mul(1_000)?), node: NodeId(node), event });
            }
        }

        Some(events)
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::{Dot, RejectReason};

    use super::*;

    fn timed(us: u64, node: u32, event: Event) -> TimedEvent {
        TimedEvent { at: Time(us * 1_000), node: NodeId(node), event }
    }

    fn round_trip(events: Vec<TimedEvent>) -> (usize, Vec<TimedEvent>) {
        let bytes = postcard::to_vec(&EncodedEvents::from_events(events)).expect("value should serialize");
        let encoding: EncodedEvents = postcard::from_bytes(&bytes).expect("encoded data should decode");
        (bytes.len(), encoding.read().expect("encoded data should decode"))
    }

    #[test]
    fn events_arrive_unchanged_and_in_order_per_node() {
        let first_dot = Dot { writer: NodeId(9), counter: 1 << 40 };
        let second_dot = Dot { writer: NodeId(2), counter: 3 };
        let at_seven = [
            Event::Suspected(NodeId(1)),
            Event::DeclaredDead(NodeId(u32::MAX)),
            Event::Alive(NodeId(1)),
            Event::Left(NodeId(4)),
            Event::Wrote { request_id: 1, dot: first_dot },
            Event::Wrote { request_id: 2, dot: second_dot },
            Event::Applied(second_dot),
            Event::Received(second_dot),
            Event::LeaderChosen { leader: NodeId(5), term: 8 },
            Event::LeaderLost,
            Event::Decided { slot: 4, value: u64::MAX },
            Event::Conflict(second_dot, first_dot),
            Event::Rejected { request_id: 3, rejection: RejectReason::Absent },
            Event::Rejected { request_id: 4, rejection: RejectReason::TooManyWaiting },
        ];
        let mut events: Vec<_> =
            at_seven.iter().enumerate().map(|(at, &event)| timed(5 + at as u64 / 3, 7, event)).collect();
        events.insert(4, timed(2, 3, Event::LeaderLost));

        let mut by_node = events.clone();
        by_node.sort_by_key(|event| event.node);
        assert_eq!(round_trip(events).1, by_node);
        assert_eq!(round_trip(Vec::new()).1, []);
    }

    /// 100 of 10,000 nodes crash, and 2,500 others learn of each crash within a short time. An event takes 3
    /// bytes.
    #[test]
    fn large_batches_take_three_bytes_per_event() {
        let mut events = Vec::new();
        for node in 0..2_500_u32 {
            for victim in 0..100 {
                // Ten events per packet, with packets about 12 ms apart.
                let us = u64::from(node * 37 % 20_000 + victim / 10 * 12_345);
                events.push(timed(us, node * 4, Event::DeclaredDead(NodeId(victim * 97))));
            }
        }

        let bytes: usize = events.chunks(MAX_EVENTS).map(|part| round_trip(part.to_vec()).0).sum();
        let count = events.len();
        assert!(bytes < 3 * count, "{bytes} bytes for {count} events");
    }

    #[test]
    fn malformed_encodings_are_rejected() {
        let encoding = |gap, index, since| EncodedEvents {
            begin_us: 5,
            kinds: vec![Event::LeaderLost],
            runs: vec![
                NodeEvents { gap: 1, events: vec![] },
                NodeEvents { gap, events: vec![(index, since)] },
            ],
        };

        assert!(encoding(0, 0, 0).read().is_some());
        for wrong in [
            encoding(u32::MAX, 0, 0),
            encoding(0, 1, 0),
            encoding(0, 0, u64::MAX),
            encoding(0, 0, u64::MAX / 999),
        ] {
            assert!(wrong.read().is_none(), "{wrong:?}");
        }
    }
}
