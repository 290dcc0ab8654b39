//! Folds finished writes into the collectors and forgets them, so that memory does not grow with the duration of a run.

use rumormill_protocol::Time;

use super::Recorder;
use crate::collector::Observation;

/// A simulation does not fold until it has more open writes than this. So a short run evaluates all writes at its end,
/// when it is known which nodes restarted after each write.
const RETAINED_WRITES: usize = 2_000;

/// The same limit in pairs of a write and a node. The lower limit applies.
const RETAINED_PAIRS: usize = 4_000_000;

/// The number of new pairs between two folds. A fold takes a few milliseconds, in which real nodes get no writes.
const PAIRS_PER_FOLD: usize = 65_536;

/// Decides when to fold.
#[derive(Debug)]
pub(super) struct FoldSchedule {
    /// The next fold starts when more writes than this are open.
    open_writes_max: usize,
    /// The smallest number of new writes between two folds.
    new_writes_min: usize,
}

impl FoldSchedule {
    pub(super) fn new(is_real_time: bool, nodes: usize) -> Self {
        let new_writes_min = (PAIRS_PER_FOLD / nodes.max(1)).clamp(1, RETAINED_WRITES);
        let kept_writes = (RETAINED_PAIRS / nodes.max(1)).clamp(1, RETAINED_WRITES);
        Self { open_writes_max: if is_real_time { new_writes_min } else { kept_writes }, new_writes_min }
    }
}

impl Recorder<'_> {
    pub(super) fn fold_if_due(&mut self, now: Time) {
        if self.truth.writes.count_open() > self.folds.open_writes_max {
            self.fold(now);
            // A fold visits all open writes. With a large backlog, folds become rare, so their cost per write stays constant.
            let open = self.truth.writes.count_open();
            self.folds.open_writes_max = open + self.folds.new_writes_min.max(open / 4);
        }
    }

    pub(super) fn fold(&mut self, now: Time) {
        let mut finished = Vec::new();
        self.truth.writes.for_each_since(Time::ZERO, &self.truth.generations.receivers(), |reach| {
            if reach.is_finished(now) {
                self.collectors.observe(now, &Observation::WriteFinished(reach), &self.truth);
                finished.push(reach.dot);
            }
        });
        self.truth.writes.forget(&finished, now);
    }
}
