//! Samples every node's gossip queue depths once per second.

use rumormill_protocol::{QueueStats, Time};
use rumormill_results::{QueueDepth, QueueDepths, Run};

use crate::{
    CounterSnapshot,
    collector::{Collector, End, Observation},
    truth::GroundTruth,
};

#[derive(Debug, Default)]
pub(crate) struct QueuesCollector {
    /// Number of samples: one per node per second.
    samples: u64,
    members: DepthTotals,
    intents: DepthTotals,
    writes: DepthTotals,
}

impl Collector for QueuesCollector {
    #[inline]
    fn observe(&mut self, _: Time, observation: &Observation<'_>, _: &GroundTruth) {
        let Observation::ProgressSampled(sample) = observation else { return };
        for QueueStats { members, intents, writes, .. } in sample.nodes.iter().filter_map(|node| node.queues)
        {
            self.samples += 1;
            self.members.add(members);
            self.intents.add(intents);
            self.writes.add(writes);
        }
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        let before = &end.traffic.before.snapshot;
        let after = &end.traffic.after.snapshot;
        run.details.queues = (self.samples > 0).then(|| QueueDepths {
            members: self.members.depth(self.samples),
            intents: self.intents.depth(self.samples),
            writes: self.writes.depth(self.samples),
            dropped: counter_growth(before, after, |queues| queues.dropped),
            warnings: counter_growth(before, after, |queues| queues.warnings),
        });
    }
}

#[derive(Debug, Default)]
struct DepthTotals {
    sum: u64,
    max: u64,
}

impl DepthTotals {
    fn add(&mut self, depth: usize) {
        self.sum += depth as u64;
        self.max = self.max.max(depth as u64);
    }

    fn depth(&self, samples: u64) -> QueueDepth {
        QueueDepth { mean: self.sum as f64 / samples as f64, max: self.max }
    }
}

/// How much a counter of all nodes grew between two snapshots.
fn counter_growth(before: &CounterSnapshot, after: &CounterSnapshot, counter: fn(&QueueStats) -> u64) -> u64 {
    let mut sum = 0;
    for (later, earlier) in after.nodes.iter().zip(&before.nodes) {
        let later = later.queues.as_ref().map_or(0, counter);
        let earlier = earlier.queues.as_ref().map_or(0, counter);
        // The counters of a restarted node begin at 0.
        sum += if later < earlier { later } else { later - earlier };
    }
    sum
}
