use rumormill_protocol::{Queues, Time};

use super::{QueueDepth, QueueDepths};
use crate::{
    CounterSnapshot,
    collector::{Collector, Details, End, Observation},
    truth::GroundTruth,
};

/// The lengths of all nodes' gossip queues, read once per second.
#[derive(Debug, Default)]
pub(crate) struct QueuesCollector {
    /// Number of read nodes, summed over all looks.
    count: u64,
    members: Lengths,
    intents: Lengths,
    writes: Lengths,
}

#[derive(Debug, Default)]
struct Lengths {
    sum: u64,
    longest: u64,
}

impl Lengths {
    fn add(&mut self, length: usize) {
        self.sum += length as u64;
        self.longest = self.longest.max(length as u64);
    }

    fn depth(&self, count: u64) -> QueueDepth {
        QueueDepth { mean: self.sum as f64 / count as f64, max: self.longest }
    }
}

impl Collector for QueuesCollector {
    /// `None` if the protocol has no such queues.
    type Block = Option<QueueDepths>;

    #[inline]
    fn observe(&mut self, _: Time, observation: &Observation<'_>, _: &GroundTruth) {
        let Observation::Looked(look) = observation else { return };
        for Queues { members, intents, writes, .. } in look.nodes.iter().filter_map(|node| node.queues) {
            self.count += 1;
            self.members.add(members);
            self.intents.add(intents);
            self.writes.add(writes);
        }
    }

    fn finish(&self, end: &End<'_>, _: &mut Details) -> Option<QueueDepths> {
        let before = &end.traffic.before.snapshot;
        let after = &end.traffic.after.snapshot;
        (self.count > 0).then(|| QueueDepths {
            members: self.members.depth(self.count),
            intents: self.intents.depth(self.count),
            writes: self.writes.depth(self.count),
            dropped: since(before, after, |queues| queues.dropped),
            warnings: since(before, after, |queues| queues.warnings),
        })
    }
}

/// How much a counter of all nodes grew between two snapshots.
fn since(before: &CounterSnapshot, after: &CounterSnapshot, counter: fn(&Queues) -> u64) -> u64 {
    let mut sum = 0;
    for (later, earlier) in after.nodes.iter().zip(&before.nodes) {
        let later = later.queues.as_ref().map_or(0, counter);
        let earlier = earlier.queues.as_ref().map_or(0, counter);
        // The counters of a restarted node begin at 0.
        sum += if later < earlier { later } else { later - earlier };
    }
    sum
}
