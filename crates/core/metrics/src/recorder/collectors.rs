//! Computes the figures of a result.

use std::{collections::BTreeMap, ops::Range};

use rumormill_metrics::{
    Concern, Conflicts, Consensus, Convergence, Detection, Election, FaultReport, Histograms, Membership,
    Shards, Staleness, StallEffect, Turnover,
};
use rumormill_protocol::{Refusal, Time};

use super::{Recorder, stalls};
use crate::Stall;

impl Recorder {
    /// The most frequent reason why nodes refused writes of the measured phase.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        self.writes.refusal()
    }

    /// Computes how writes spread in a run that ended at `end`. Stores histograms in `kept` and standard
    /// errors in `errors`.
    pub(crate) fn convergence(
        &self,
        end: Time,
        kept: &mut Histograms,
        errors: &mut BTreeMap<String, f64>,
    ) -> Convergence {
        self.writes.convergence(end, &self.lives.receivers(), &self.zones, kept, errors)
    }

    /// The number of pairs of a write and a node that lost it again, and of those without a fault.
    pub(crate) fn disappeared(&self) -> [u64; 2] {
        self.disappeared.counts()
    }

    /// Computes how stalls changed the times of writes and failures. `stalls` do not overlap.
    pub(crate) fn stall_effects(&self, stalls: &[Stall]) -> Vec<StallEffect> {
        if stalls.is_empty() {
            return Vec::new();
        }
        let arrivals = self.writes.arrivals(&self.lives.receivers());
        let detected = self.failures.detected(&self.lives.throughout());
        let effects = [
            stalls::effect("all nodes have a write", &arrivals, stalls),
            stalls::effect("all nodes know a failure", &detected, stalls),
        ];
        effects.into_iter().flatten().collect()
    }

    /// The time of the first crash.
    pub(crate) fn first_crash(&self) -> Option<Time> {
        self.failures.first()
    }

    /// The number of pairs of a write and a receiver with a negative latency. It is positive only if the
    /// clocks of several hosts differ.
    pub(crate) fn negative_latencies(&self) -> u64 {
        self.writes.negative_latencies(&self.lives.receivers())
    }

    /// Computes how often a read returns old data, in a measured phase that ended at `end`. Stores the
    /// standard error in `errors`.
    pub(crate) fn staleness(&self, end: Time, errors: &mut BTreeMap<String, f64>) -> Option<Staleness> {
        self.writes.staleness(end, &self.lives.receivers(), self.lives.residents(), errors)
    }

    /// Compares the reported conflicts with the true ones.
    pub(crate) fn conflicts(&self) -> Option<Conflicts> {
        self.conflicts.as_ref().map(|conflicts| conflicts.report(&self.lives))
    }

    /// Computes how failures were detected in a run that ended at `end`. Stores histograms in `kept` and
    /// standard errors in `errors`.
    pub(crate) fn detection(
        &self,
        end: Time,
        kept: &mut Histograms,
        errors: &mut BTreeMap<String, f64>,
    ) -> Detection {
        if self.has_partial_views {
            return Detection { failures: self.failures.count(), ..Detection::default() };
        }
        let mut by_zone = self.zones.observers();
        self.failures.by_zone(end, &self.lives.throughout(), &self.zones).detection(&mut by_zone);
        let mut detection = Detection {
            false_suspicions: self.suspicions.counted(),
            by_zone,
            ..self.failures.detection(end, &self.lives.throughout(), kept, errors)
        };
        self.false_deaths.detection(&self.zones, &mut detection);
        self.misjudged.detection(self.measured.start, end, self.lives.count_up(), &mut detection);
        detection.false_deaths_per_outage = self.misjudged.per_outage(self.faults.outages());
        let node_hours: f64 = self.live_seconds(self.measured.start..end).iter().sum::<f64>() / 3_600.0;
        if node_hours > 0.0 {
            detection.false_positives_per_node_hour = detection.false_positives as f64 / node_hours;
        }
        detection
    }

    /// The number of false suspicions, of live nodes that were declared dead, and of declarations about healthy nodes so far.
    pub(crate) fn false_alarms(&self) -> [u64; 3] {
        [self.suspicions.counted(), self.misjudged.count(), self.false_deaths.unprovoked()]
    }

    /// Computes how quickly joins and leaves became known, and how long restarted nodes were missing, in a run that
    /// ended at `end`.
    pub(crate) fn turnover(&self, end: Time) -> Turnover {
        let mut report = self.turnover.report(end, &self.lives);
        if self.has_partial_views {
            return Turnover { joined: report.joined, left: report.left, ..Turnover::default() };
        }
        self.restarts.report(end, &mut report);
        report
    }

    /// The mistakes of the cluster, the worst first, and the slowest write.
    pub(crate) fn concerns(&self) -> Vec<Concern> {
        let mut others = self.writes.concerns(self.measured.start, &self.lives.receivers());
        others.extend(self.restarts.concern(self.measured.start));
        others.extend(self.disappeared.concern(self.measured.start, |write| self.writes.asked(write)));
        self.concerns.report(self.measured.start, others)
    }

    /// The final membership views of all nodes.
    pub(crate) fn membership(&self) -> Membership {
        self.membership
    }

    /// The faults, and how long the cluster took to recover from each.
    pub(crate) fn faults(&self) -> Vec<FaultReport> {
        let receivers = self.lives.receivers();
        self.faults.reports(self.measured.start, |end| self.writes.agreed(end, &receivers))
    }

    /// The figures of leader election in a run that has [finished](Self::finish).
    pub(crate) fn election(&self) -> Election {
        self.leaders.report()
    }

    /// Whether there was a leader in a measured phase that ended at `end`.
    pub(crate) fn any_led(&self, end: Time) -> bool {
        self.leaders.any_led(end)
    }

    /// The first time at which more than one node led.
    pub(crate) const fn first_several_led(&self) -> Option<Time> {
        self.leaders.first_several()
    }

    /// How long shards lacked a primary in a run that ended at `end`. `None` if nodes serve no shards.
    pub(crate) fn shards(&self, end: Time) -> Option<Shards> {
        self.shards.report(end)
    }

    /// The figures of agreement on values in a run that ended at `end`. `None` if nothing was proposed.
    pub(crate) fn consensus(&self, end: Time) -> Option<Consensus> {
        self.settlements.report(end, &self.lives.up_since())
    }

    /// How long each node was up within `time`, in seconds.
    pub(crate) fn live_seconds(&self, time: Range<Time>) -> Vec<f64> {
        self.lives.seconds(&time)
    }
}
