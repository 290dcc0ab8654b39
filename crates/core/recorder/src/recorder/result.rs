//! Assembles a run's result.

use std::collections::BTreeMap;

use itertools::Itertools;
use rumormill_net::NodeSnapshot;
use rumormill_protocol::{NodeId, Observations};
use rumormill_results::{
    Anomaly, AnomalyKind, Conditions, Details, Evidence, FleetResult, Metrics, Optimization, Run,
    StrategyInfo, Trend, Unit, Value, Verdict, code, mean, metric,
};
use rumormill_scenario::Case;

use super::Recorder;
use crate::{
    Ending, RunOutcome, TimedSnapshot,
    collector::{End, Observation},
    time::micros,
    traffic::{Traffic, links::uplink_limits},
    validity::{
        Facts,
        stall::{self, Stall, StallEffect},
        validate,
    },
};

impl<'a> Recorder<'a> {
    /// Builds the result, including its verdict.
    ///
    /// An interrupted run ends its measured phase now. If the interruption came before the measured phase,
    /// the result has no metrics.
    pub fn finish(mut self, outcome: &RunOutcome) -> Run {
        let traffic = self.end_traffic(&outcome.snapshot);
        let mut run = self.measure(outcome, &traffic, validate);
        if outcome.ending != Ending::Finished && traffic.seconds() == 0.0 {
            run.discard(|_| true);
            run.details.evidence = Evidence::default();
        }
        run
    }

    /// Ends the run with its last snapshot, and returns the traffic of the measured phase.
    pub(super) fn end_traffic(&mut self, last: &TimedSnapshot) -> Traffic<'a> {
        self.observe(last.at, Observation::RunEnded);
        match self.meter.take() {
            Some(meter) => meter.finish(self.case, &self.truth, last, self.applied_writes),
            None => Traffic::between(self.case, &self.truth, last.clone(), last.clone()),
        }
    }

    /// Returns the result with the verdict of `judge`.
    pub(super) fn measure(
        &self,
        outcome: &RunOutcome,
        traffic: &Traffic<'_>,
        judge: fn(&Facts<'_>) -> Verdict,
    ) -> Run {
        let case = self.case;
        let end = End {
            at: outcome.snapshot.at,
            is_interrupted: outcome.ending != Ending::Finished,
            is_cut_off: matches!(outcome.ending, Ending::CutOff | Ending::OutOfMemory),
            case,
            reports: outcome.reports,
            truth: &self.truth,
            traffic,
            usage: &outcome.usage,
        };

        let mut run = self.describe(outcome, traffic);
        self.collectors.finish(&end, &mut run);
        if !outcome.boot.lacks_membership {
            run.metrics.set(metric::BOOT, outcome.boot.seconds);
            run.metrics.set(metric::BOOT_BYTES, outcome.boot.wire_bytes_per_node);
        }
        run.recording.nodes = traffic.by_node();

        let Run { conditions, details, metrics, .. } = &mut run;
        let faults = details.faults.iter().map(|fault| (fault.kind, fault.nodes));
        // A run that stopped before anything happened is still about the planned scenario.
        if !end.is_interrupted || traffic.seconds() > 0.0 {
            conditions.count_events(faults, details.joined_nodes, details.departed_nodes);
        }
        if !end.is_interrupted || metrics.or_zero(metric::OFFERED) > 0.0 {
            conditions.workload.writes_per_second = metrics.or_zero(metric::OFFERED);
        }
        conditions.gossip.reached_peers = reached_peers(self.case, traffic);
        conditions.revisions = revisions(self.case, metrics);
        if outcome.boot.lacks_membership {
            conditions
                .caveats
                .push("the library doesn't report all members, so its boot has no time".to_owned());
        }
        conditions.caveats.extend(details.fleet.iter().flat_map(FleetResult::caveats));
        if details.transport.offloaded_packets > 0 {
            details.optimizations.push(Optimization::SegmentationOffload);
        }

        details.anomalies = self.worst_anomalies(std::mem::take(&mut details.anomalies));
        // Some protocols send nothing between two writes.
        if outcome.reports.contains(Observations::VIEWS)
            && let Some(silence) = silence(traffic)
        {
            details.anomalies.insert(0, silence);
        }

        discard_unreported(&mut run, outcome.reports);
        run.verdict = judge(&Facts {
            run: &run,
            end: &end,
            outcome,
            collectors: &self.collectors,
            scheduled_writes: self.scheduled_writes,
            stall_effects: self
                .stall_effects(&stall::merge_overlapping(outcome.snapshot.snapshot.stalls.clone())),
        });
        // Stalled nodes send nothing, which would look like drift.
        let trend = traffic.trend().filter(|_| run.verdict.status.is_valid());
        run.details.trend = trend.map(|trend| Trend { warm_up_bandwidth: self.warm_up_bandwidth(), ..trend });
        if run.verdict.has(code::LATE_DELIVERIES) {
            mark_traffic_as_lower_bound(case, &mut run);
        }
        run
    }

    /// Wire bytes per node per second between the samples of the warm-up.
    fn warm_up_bandwidth(&self) -> Vec<f64> {
        let nodes = self.case.cluster.nodes as f64;
        let parts = self.warm_up_samples.iter().tuple_windows();
        parts
            .map(|(from, to)| to.1.saturating_sub(from.1) as f64 / (to.0 - from.0).as_secs_f64() / nodes)
            .collect()
    }

    /// Computes how stalls changed the times of writes and failures. `stalls` do not overlap.
    fn stall_effects(&self, stalls: &[Stall]) -> Vec<StallEffect> {
        if stalls.is_empty() {
            return Vec::new();
        }

        let arrivals = self.collectors.convergence.completions(&self.truth);
        let detected = self.collectors.detection.detection_times(&self.truth);
        let effects =
            [stall::effect("convergence", &arrivals, stalls), stall::effect("detection", &detected, stalls)];
        effects.into_iter().flatten().collect()
    }

    /// A result with everything that no collector computes.
    fn describe(&self, outcome: &RunOutcome, traffic: &Traffic<'_>) -> Run {
        let case = self.case;
        let last = &outcome.snapshot.snapshot;
        let fleet = outcome.fleet.clone().map(|fleet| {
            let negative_latencies = self.collectors.convergence.negative_latencies(&self.truth);
            traffic.add_to_agents(FleetResult { negative_latencies, ..fleet })
        });

        Run {
            schema_version: Run::SCHEMA_VERSION,
            method_version: Run::METHOD_VERSION,
            seed: case.run.seed,
            event_hash: last.event_hash.clone(),
            conditions: Conditions {
                agents: fleet.as_ref().map_or(0, |fleet| fleet.agents.len() as u64),
                limitations: case.subject().notes.limitations.map(str::to_owned),
                is_nondeterministic: !outcome.reports.contains(Observations::REPEATABILITY),
                measured_seconds: traffic.seconds(),
                ..Conditions::planned(case)
            },
            details: Details {
                fleet,
                usage: outcome.usage,
                strategy: case.subject().gossip.sync.map(|sync| StrategyInfo {
                    name: sync.strategy.to_owned(),
                    description: sync.description.to_owned(),
                    interval_seconds: sync.interval.map(|interval| interval.duration.as_secs_f64()),
                }),
                warm_up_seconds: case.phases.warm_up.as_secs_f64(),
                has_joined: outcome.boot.has_joined,
                booted_nodes: outcome.boot.nodes_up,
                packet_hash: last.packet_hash.clone(),
                is_catch_up_unreported: self.truth.writes.are_broadcasts() && !case.is_stable(),
                ..Details::default()
            },
            ..Run::default()
        }
    }

    /// Sorts anomalies by severity and truncates the list. False positives about healthy nodes rank first
    /// within their kind.
    pub(super) fn worst_anomalies(&self, mut all: Vec<Anomaly>) -> Vec<Anomaly> {
        all.sort_by_cached_key(|anomaly| {
            let has_fault = anomaly.kind == AnomalyKind::FalsePositive
                && self.truth.faults.ever_targets(NodeId(anomaly.node), NodeId(anomaly.first_observer));
            (anomaly.kind, has_fault, anomaly.at_us, anomaly.node)
        });

        let mut worst: Vec<Anomaly> = Vec::new();
        for anomaly in all {
            if worst.len() < Anomaly::MAX_LISTED || worst.last().is_some_and(|last| last.kind != anomaly.kind)
            {
                worst.push(anomaly);
            }
        }
        worst
    }
}

/// The mean number of peers in a round, if it is noticeably below the fanout. Rounds with neighbors only use their open
/// connections.
fn reached_peers(case: &Case, traffic: &Traffic<'_>) -> Option<f64> {
    let gossip = &case.subject().gossip;
    let fanout = gossip.fanout?;
    let resized = traffic.midpoint.as_ref().filter(|_| {
        let sizes = case.size_range();
        sizes.start() != sizes.end()
    });

    let nodes = resized
        .unwrap_or(&traffic.before.snapshot)
        .nodes
        .iter()
        .filter(|node| !node.crashed && node.alive > 1);
    let reachable =
        |node: &NodeSnapshot| if gossip.has_neighbors { node.open_connections } else { node.alive - 1 };
    let (peers, _) = mean(&Vec::from_iter(nodes.map(|node| reachable(node).min(fanout) as f64)));
    Some((10.0 * peers).round() / 10.0).filter(|peers| (1.0..fanout as f64).contains(peers))
}

/// See [`Conditions::revisions`].
fn revisions(case: &Case, metrics: &Metrics) -> BTreeMap<String, u32> {
    let subject = case.subject();
    let has_congestion =
        case.mode().is_simulated() && metrics.or_zero(metric::TCP) > 0.0 && case.may_congest();
    let all = [
        (format!("{} model", subject.name), subject.notes.writes_revised_in.filter(|_| case.has_writes())),
        ("TCP model".to_owned(), has_congestion.then_some(2)),
        ("default warm-up".to_owned(), case.warms_up_connections().then_some(2)),
    ];
    all.into_iter().filter_map(|(name, version)| Some((name, version?))).collect()
}

/// Reports an anomaly if the cluster stopped sending.
fn silence(traffic: &Traffic<'_>) -> Option<Anomaly> {
    let at_us = micros(traffic.silent_since()?) as i64;
    let nodes = traffic.after.snapshot.nodes.iter().filter(|node| !node.crashed).count() as u64;
    Some(Anomaly { kind: AnomalyKind::Silence, at_us, node: 0, first_observer: 0, nodes, write: None })
}

/// A node's figure that has reached the rate of the fastest link can't be any higher, so it stays exact.
fn mark_traffic_as_lower_bound(case: &Case, run: &mut Run) {
    let fastest_link = uplink_limits(case).into_iter().max().unwrap_or(u64::MAX) as f64;
    let last_stage = run.details.stages.last_mut().map(|stage| &mut stage.metrics);
    for metrics in last_stage.into_iter().chain([&mut run.metrics]) {
        let marked = metrics.iter().map(|(metric, value)| {
            let can_rise =
                metric.unit == Unit::Rate && !(metric.is_node_bandwidth() && value.number >= fastest_link);
            (metric, Value { is_lower_bound: value.is_lower_bound || can_rise, ..value })
        });
        *metrics = marked.collect();
    }
}

/// Removes the metrics that would read as zero only because the nodes don't report their events.
fn discard_unreported(run: &mut Run, mut reports: Observations) {
    if run.details.is_catch_up_unreported {
        reports -= Observations::CATCH_UP;
    }
    if !reports.contains(Observations::DEATHS) {
        reports -= Observations::SUSPICIONS;
    }
    if !reports.contains(Observations::WRITES) {
        reports -= Observations::DISAPPEARANCES;
    }
    run.discard(|row| !reports.contains(row.needs));
    if !run.metrics.has(metric::FALSE_POSITIVES) {
        run.details.evidence.false_positives.clear();
    }
}
