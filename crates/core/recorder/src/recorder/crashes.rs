//! Records the crash round, a final phase that crashes nodes to measure detection latency, and merges its
//! metrics into the main result.
//!
//! The round has its own recorder so that its crashes don't affect other metrics. Its timestamps are still
//! relative to the main run's measured phase.

use rumormill_protocol::{NodeId, Time};
use rumormill_results::{AnomalyKind, Histogram, Metric, MetricGroup, Run, Unit, metric};
use rumormill_scenario::FaultKind;

use super::Recorder;
use crate::{
    RunOutcome,
    collector::{Collector, DepartureKind},
    validity::validate_crash_round,
};

impl Recorder<'_> {
    /// Whether the faults are over and the nodes have noticed, so that a crash round wouldn't measure them too.
    pub fn has_recovered(&self) -> bool {
        let mut active = self.truth.faults.all().iter().filter(|fault| fault.is_active());
        let are_over = active.all(|fault| match fault.planned.kind {
            FaultKind::JoinStorm => true,
            kind => kind.stops_nodes() && fault.planned.duration.is_none(),
        });
        are_over && self.collectors.recovery.is_settled(&self.truth) && self.all_crashes_detected()
    }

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

    /// Ends the crash round, and adds it to the preceding run.
    pub fn finish_crashes(mut self, outcome: &RunOutcome, run: &mut Run) {
        self.collectors.detection.include_earlier_crashes(&self.start.earlier_runs.detection);
        let traffic = self.end_traffic(&outcome.snapshot);
        let mut round = self.measure(outcome, &traffic, validate_crash_round);
        run.verdict.merge(std::mem::take(&mut round.verdict));

        // An agent may have been lost during the round.
        let agents = run.details.fleet.iter_mut().flat_map(|fleet| &mut fleet.agents);
        for (agent, later) in
            agents.zip(round.details.fleet.take().into_iter().flat_map(|fleet| fleet.agents))
        {
            agent.lost = later.lost;
            agent.lost_at_us = later.lost_at_us;
            agent.lost_reason = later.lost_reason;
        }

        round.details.anomalies.retain(|anomaly| {
            use AnomalyKind::{FalsePositive, Split, UndetectedCrash};
            matches!(anomaly.kind, Split | FalsePositive | UndetectedCrash)
        });
        round.details.anomalies.append(&mut run.details.anomalies);
        run.details.anomalies = self.worst_anomalies(std::mem::take(&mut round.details.anomalies));

        merge_detection(run, &mut round);
        run.event_hash = round.event_hash;
        run.details.packet_hash = round.details.packet_hash;

        let status_changes = &mut run.recording.status_changes;
        status_changes.omitted += round.recording.status_changes.omitted;
        for change in round.recording.status_changes.changes {
            status_changes.add(change);
        }
    }
}

/// Takes the latencies from the crash round, and adds up the counts. Counts of distinct nodes come from
/// the worse phase, since summing them could count a node twice.
fn merge_detection(run: &mut Run, round: &mut Run) {
    const DISTINCT_NODES: [Metric; 2] = [metric::FALSE_POSITIVES, metric::FALSE_POSITIVES_MULTI_OBSERVER];

    run.details.observed_node_seconds += round.details.observed_node_seconds;
    run.details.outages.merge(&round.details.outages);
    let counts = Metric::all().filter(|row| row.group == MetricGroup::Detection && row.unit == Unit::Count);
    for metric in counts.filter(|row| !DISTINCT_NODES.contains(row)) {
        let sum = round.metrics.number(metric).map(|count| count + run.metrics.or_zero(metric));
        round.metrics.set_optional(metric, sum);
    }

    let is_round_worse =
        round.metrics.count(metric::FALSE_POSITIVES) >= run.metrics.count(metric::FALSE_POSITIVES);
    run.copy_from(round, |row| {
        let describes_faults = matches!(
            row,
            metric::PARTITION | metric::RECOVERY | metric::BACK_TO_NORMAL | metric::UNNOTICED_RESTARTS
        );
        row.group == MetricGroup::Detection
            && !describes_faults
            && (is_round_worse || !DISTINCT_NODES.contains(&row))
    });
    if is_round_worse {
        run.details.longest_false_positive_seconds = round.details.longest_false_positive_seconds;
        run.details.evidence.false_positives = std::mem::take(&mut round.details.evidence.false_positives);
    }

    for (zone, later) in run.details.zones.values_mut().zip(round.details.zones.values()) {
        zone.metrics = zone.metrics.iter().chain(later.metrics.iter()).collect();
        if is_round_worse {
            zone.false_positives.clone_from(&later.false_positives);
        }
    }
}
