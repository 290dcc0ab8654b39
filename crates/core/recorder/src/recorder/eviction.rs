//! Hands finished writes to the collectors and then evicts them, so that memory does not grow with the
//! duration of a run.

use rumormill_protocol::Time;

use super::Recorder;
use crate::collector::Observation;

/// A simulation evicts nothing until it has more open writes than this, so a short run evaluates all writes
/// at its end, when it is known which nodes restarted after each write.
const RETAINED_WRITES: usize = 2_000;

/// The same limit in deliveries (writes × nodes). The lower of the two applies.
const RETAINED_PAIRS: usize = 4_000_000;

/// Deliveries between eviction passes. A pass blocks the load generator for a few milliseconds.
const DELIVERIES_PER_EVICTION: usize = 65_536;

/// Decides when to evict finished writes.
#[derive(Debug)]
pub(super) struct EvictionSchedule {
    /// The next pass starts when more writes than this are open.
    open_writes_max: usize,
    /// The smallest number of new writes between two passes.
    new_writes_min: usize,
}

impl EvictionSchedule {
    pub(super) fn new(is_real_time: bool, nodes: usize) -> Self {
        let new_writes_min = (DELIVERIES_PER_EVICTION / nodes.max(1)).clamp(1, RETAINED_WRITES);
        let retained_writes = (RETAINED_PAIRS / nodes.max(1)).clamp(1, RETAINED_WRITES);
        Self { open_writes_max: if is_real_time { new_writes_min } else { retained_writes }, new_writes_min }
    }
}

impl Recorder<'_> {
    pub(super) fn evict_if_due(&mut self, now: Time) {
        if self.truth.writes.count_open() > self.eviction_schedule.open_writes_max {
            self.evict_finished_writes(now);
            // A pass visits every open write, so back off as the backlog grows to keep the amortized cost
            // constant.
            let open = self.truth.writes.count_open();
            self.eviction_schedule.open_writes_max =
                open + self.eviction_schedule.new_writes_min.max(open / 4);
        }
    }

    pub(super) fn evict_finished_writes(&mut self, now: Time) {
        let mut finished = Vec::new();
        self.truth.writes.for_each_finished(now, &self.truth.generations.receivers(), |reach| {
            self.collectors.observe(now, &Observation::WriteFinished(reach), &self.truth);
            finished.push((reach.dot, reach.awaits_inspection()));
        });
        self.truth.writes.forget(&finished, now);
    }
}
