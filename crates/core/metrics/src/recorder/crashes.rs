//! Records the crash round after a run, and adds its detection to the result.
//!
//! The round has its own recorder, so its crashes change no other metric. Its times count from the same measured phase.

use rumormill_protocol::{NodeId, Time};

use super::{Recorder, RunOutcome};
use crate::{
    AnomalyKind, Detection, Family, Record, VariantResult,
    collector::{Collector, DepartureKind, Details},
    metrics,
    validity::check_crashes,
};

impl Recorder<'_> {
    /// A node crashes now, outside of the plan of faults.
    pub fn crashed(&mut self, node: NodeId, at: Time) {
        self.record_node_down(node, at, DepartureKind::Crash);
    }

    /// Whether all nodes that never went down know of all crashes.
    pub fn are_crashes_known(&self) -> bool {
        self.collectors.detection.is_settled(&self.truth)
    }

    /// Ends the crash round, and adds it to the result and the record of the preceding run.
    pub fn finish_crashes(
        mut self,
        ending: &RunOutcome,
        wire_bytes_per_node_per_crash: Option<u64>,
        variant: &mut VariantResult,
        record: &mut Record,
    ) {
        let traffic = self.end_traffic(&ending.snapshot);
        let mut details = Details::default();
        let mut round = self.variant(ending, &traffic, &mut details);
        variant.verdict.merge(check_crashes(&round, &self.conditions(&round, &traffic, ending)));
        let agents = variant.fleet.iter_mut().flat_map(|fleet| &mut fleet.agents);
        for (agent, later) in agents.zip(round.fleet.take().into_iter().flat_map(|fleet| fleet.agents)) {
            agent.lost = later.lost;
            agent.lost_at_us = later.lost_at_us;
            agent.lost_reason = later.lost_reason;
        }
        for metric in metrics().iter().filter(|metric| metric.family == Family::Detection) {
            if let Some(row) = metric.histogram
                && let Some(histogram) = details.histograms.get(row)
            {
                record.histograms.keep(row, histogram.clone());
            }
        }
        round.anomalies.retain(|anomaly| {
            use AnomalyKind::{FalsePositive, Split, UndetectedCrash};
            matches!(anomaly.kind, Split | FalsePositive | UndetectedCrash)
        });
        round.anomalies.append(&mut variant.anomalies);
        variant.anomalies = self.worst_anomalies(round.anomalies);
        variant.detection =
            Detection { wire_bytes_per_node_per_crash, ..round.detection.with_alarms_of(&variant.detection) };
        variant.event_hash = round.event_hash;
        variant.packet_hash = round.packet_hash;
        let status_changes = record.status_changes.get_or_insert_default();
        status_changes.omitted += self.collectors.status_changes.omitted;
        for opinion in self.collectors.status_changes.changes {
            status_changes.add(opinion);
        }
    }
}

impl Detection {
    /// Adds the false alarms of an earlier phase. Dead nodes are those of the worse phase, because both can have the same ones.
    fn with_alarms_of(mut self, earlier: &Self) -> Self {
        self.false_suspicions += earlier.false_suspicions;
        self.false_positives_of_healthy += earlier.false_positives_of_healthy;
        self.false_positives_of_healthy_at_healthy += earlier.false_positives_of_healthy_at_healthy;
        if earlier.false_positives > self.false_positives {
            self.false_positives = earlier.false_positives;
            self.false_positives_multi_observer = earlier.false_positives_multi_observer;
            self.false_positive_details = earlier.false_positive_details;
            for (zone, earlier) in self.by_zone.values_mut().zip(earlier.by_zone.values()) {
                zone.false_positive_pairs.clone_from(&earlier.false_positive_pairs);
            }
        }
        self
    }
}
