//! Records the crash round, a final phase that crashes nodes to measure detection latency, and merges its
//! metrics into the main result.
//!
//! The round has its own recorder so that its crashes don't affect other metrics. Its timestamps are still
//! relative to the main run's measured phase.

use rumormill_protocol::{NodeId, Time};

use super::{Recorder, RunOutcome};
use crate::{
    AnomalyKind, Detection, Histogram, MetricGroup, RawData, VariantResult,
    collector::{Collector, DepartureKind, Details},
    metrics,
    validity::check_crashes,
};

impl Recorder<'_> {
    /// Records a crash that is not part of the fault plan.
    pub fn node_crashed(&mut self, node: NodeId, at: Time) {
        self.record_node_down(node, at, DepartureKind::Crash);
    }

    /// Whether all nodes that never went down know of all crashes.
    pub fn all_crashes_detected(&self) -> bool {
        self.collectors.detection.is_settled(&self.truth)
    }

    /// The detection latency of each crash that all observers know of so far.
    pub fn detection_latencies(&self) -> Histogram {
        let mut latencies = Histogram::default();
        for span in self.collectors.detection.detection_times(&self.truth) {
            latencies.record(span.end - span.start);
        }
        latencies
    }

    /// Ends the crash round, and adds it to the result and the raw data of the preceding run.
    pub fn finish_crashes(
        mut self,
        outcome: &RunOutcome,
        variant: &mut VariantResult,
        raw_data: &mut RawData,
    ) {
        let traffic = self.end_traffic(&outcome.snapshot);
        let mut details = Details::default();
        let mut round = self.variant(outcome, &traffic, &mut details);
        variant.verdict.merge(check_crashes(&round, &self.conditions(&round, &traffic, outcome)));

        // An agent may have been lost during the round.
        let agents = variant.fleet.iter_mut().flat_map(|fleet| &mut fleet.agents);
        for (agent, later) in agents.zip(round.fleet.take().into_iter().flat_map(|fleet| fleet.agents)) {
            agent.lost = later.lost;
            agent.lost_at_us = later.lost_at_us;
            agent.lost_reason = later.lost_reason;
        }

        for metric in metrics().iter().filter(|metric| metric.group == MetricGroup::Detection) {
            if let Some(row) = metric.histogram
                && let Some(histogram) = details.histograms.get(row)
            {
                raw_data.histograms.insert_and_summarize(row, histogram.clone());
            }
        }

        round.anomalies.retain(|anomaly| {
            use AnomalyKind::{FalsePositive, Split, UndetectedCrash};
            matches!(anomaly.kind, Split | FalsePositive | UndetectedCrash)
        });
        round.anomalies.append(&mut variant.anomalies);
        variant.anomalies = self.worst_anomalies(round.anomalies);

        variant.detection = round.detection.merge_false_alarms(&variant.detection);
        variant.event_hash = round.event_hash;
        variant.packet_hash = round.packet_hash;

        let status_changes = raw_data.status_changes.get_or_insert_default();
        status_changes.omitted += self.collectors.status_changes.omitted;
        for change in self.collectors.status_changes.changes {
            status_changes.add(change);
        }
    }
}

impl Detection {
    /// Merges in an earlier phase's false suspicions and false positives. Counts of distinct nodes come from
    /// the worse phase, since summing them could count a node twice.
    fn merge_false_alarms(mut self, earlier: &Self) -> Self {
        self.observed_node_seconds += earlier.observed_node_seconds;
        self.false_suspicions += earlier.false_suspicions;
        self.false_positives_of_healthy += earlier.false_positives_of_healthy;
        self.false_positives_of_healthy_at_healthy += earlier.false_positives_of_healthy_at_healthy;

        if earlier.false_positives > self.false_positives {
            self.false_positives = earlier.false_positives;
            self.false_positives_multi_observer = earlier.false_positives_multi_observer;
            self.false_positive_details = earlier.false_positive_details;
            for (zone, earlier) in self.by_zone.values_mut().zip(earlier.by_zone.values()) {
                zone.false_positives_by_member_zone.clone_from(&earlier.false_positives_by_member_zone);
            }
        }
        self
    }
}
