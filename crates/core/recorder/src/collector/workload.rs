//! Measures state size and write rate.

use std::collections::BTreeMap;

use rumormill_protocol::{Key, NodeId, Time};
use rumormill_results::{Run, Workload, metric};

use crate::{
    CounterSnapshot,
    collector::{Collector, End, Observation},
    moments::Moments,
    truth::{GroundTruth, WriteRequest},
};

#[derive(Debug, Default)]
pub(crate) struct WorkloadCollector {
    /// The bytes of one node's own values, for each node in each snapshot.
    stores: Moments,
    /// The sizes of the written values in bytes.
    sizes: Moments,
    deletes: u64,
    /// The current second of the measured phase.
    second: u64,
    /// The keys that were written in it, with the size of their last value.
    changed_keys: BTreeMap<(NodeId, Key), usize>,
    /// The sum of these sizes in all earlier seconds.
    changed_bytes: usize,
}

impl WorkloadCollector {
    fn add_stores(&mut self, snapshot: &CounterSnapshot, at: Time, truth: &GroundTruth) {
        for (id, node) in (0..).map(NodeId).zip(&snapshot.nodes) {
            if let Some(bytes) = node.own_bytes
                && truth.generations.is_up(id, at)
            {
                self.stores.add(bytes as f64);
            }
        }
    }

    fn add_write(&mut self, request: &WriteRequest, truth: &GroundTruth) {
        let Some(bytes) = request.value_bytes else {
            self.deletes += 1;
            return;
        };
        self.sizes.add(bytes as f64);

        let second = (request.at - truth.measured.start).as_secs();
        if second > self.second {
            self.second = second;
            self.changed_bytes += std::mem::take(&mut self.changed_keys).into_values().sum::<usize>();
        }
        self.changed_keys.insert((request.writer, request.key.clone()), bytes);
    }
}

impl Collector for WorkloadCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match *observation {
            Observation::CountersSampled(snapshot) => self.add_stores(snapshot, at, truth),
            Observation::Wrote { request: Some(request), .. } if truth.writes.counts(request.at) => {
                self.add_write(request, truth);
            }
            _ => {}
        }
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        let node_seconds: f64 = end.traffic.live_seconds.iter().sum();
        let state_bytes = self.stores.mean().filter(|bytes| *bytes > 0.0 && end.case.owner_count() > 0);

        let writes = self.sizes.count() + self.deletes;
        if node_seconds <= 0.0 || state_bytes.is_none() && writes == 0 {
            // A run that stopped before it could see any of this still describes the planned workload.
            if !end.is_interrupted {
                run.conditions.workload = Workload::default();
            }
            return;
        }

        let changed_bytes = self.changed_bytes + self.changed_keys.values().sum::<usize>();
        run.conditions.workload.state_bytes_per_node = state_bytes;
        run.conditions.workload.write_bytes = self.sizes.mean();
        if let Some(bytes) = state_bytes {
            run.metrics.set(metric::STATE, bytes);
            run.metrics.set(metric::STATE_CHANGES, (changed_bytes as f64 / node_seconds / bytes).min(1.0));
        }
    }
}
