//! Assembles a run's result.

use rumormill_protocol::{NodeId, Time};

use super::Recorder;
use crate::{
    Anomaly, AnomalyKind, BootResult, Capabilities, FleetResult, MachineUsage, MetricGroup, Phase, Recording,
    TimeSeries, TimedSnapshot, UnsupportedMetric, VariantResult,
    collector::{Details, End, Observation},
    time::micros,
    traffic::Traffic,
    validate,
};

/// The facts about a run that only the harness knows.
#[derive(Debug, Default)]
pub struct RunOutcome {
    /// The name of the variant.
    pub name: String,
    /// The name of the protocol.
    pub protocol: String,
    /// Cluster startup metrics.
    pub boot: BootResult,
    /// Whether the traffic was steady when the warm-up began.
    pub is_steady: bool,
    /// Whether the user interrupted the run.
    pub is_interrupted: bool,
    /// The last snapshot. Its time is the end of the run.
    pub snapshot: TimedSnapshot,
    /// The backend's capabilities, read at the end of the run.
    pub capabilities: Capabilities,
    /// The usage of the machine in the measured phase.
    pub usage: MachineUsage,
    /// The agents that ran the nodes. The recorder fills in their bytes and the negative latencies.
    pub fleet: Option<FleetResult>,
    /// The phases that began, in order, with their start times.
    pub timeline: Vec<(Phase, Time)>,
}

impl<'a> Recorder<'a> {
    /// Builds the result, including its verdict, and the recording behind it.
    ///
    /// An interrupted run ends its measured phase now. If the interruption came before the measured phase,
    /// that phase is empty.
    pub fn finish(mut self, outcome: &RunOutcome, series: TimeSeries) -> (VariantResult, Recording) {
        let traffic = self.end_traffic(&outcome.snapshot);
        let mut details = Details::default();
        let mut variant = self.variant(outcome, &traffic, &mut details);
        variant.verdict = validate(&variant, &self.conditions(&variant, &traffic, outcome));

        let recording = Recording {
            histograms: details.histograms,
            series,
            status_changes: self.collectors.status_changes,
            nodes: traffic.by_node(),
        };
        (variant, recording)
    }

    /// Ends the run with its last snapshot, and returns the traffic of the measured phase.
    pub(super) fn end_traffic(&mut self, last: &TimedSnapshot) -> Traffic<'a> {
        self.observe(last.at, Observation::RunEnded);
        match self.meter.take() {
            Some(meter) => meter.finish(self.scenario, &self.truth, last),
            None => Traffic::between(self.scenario, &self.truth, last.clone(), last.clone()),
        }
    }

    /// The result without its verdict. Only the histograms remain in `details`.
    pub(super) fn variant(
        &self,
        outcome: &RunOutcome,
        traffic: &Traffic<'_>,
        details: &mut Details,
    ) -> VariantResult {
        let scenario = self.scenario;
        let capabilities = &scenario.node.capabilities;
        let end = End {
            at: outcome.snapshot.at,
            is_interrupted: outcome.is_interrupted,
            scenario,
            capabilities: &outcome.capabilities,
            truth: &self.truth,
            traffic,
            usage: &outcome.usage,
        };
        let measured = self.collectors.finish(&end, details);

        let has_partial_views = outcome.capabilities.has_partial_views(scenario);
        let mut anomalies = self.worst_anomalies(std::mem::take(&mut details.anomalies));
        // Some protocols send nothing between two writes.
        if !has_partial_views && let Some(silence) = silence(traffic) {
            anomalies.insert(0, silence);
        }

        let unreported =
            outcome.capabilities.unreported.iter().copied().flat_map(UnsupportedMetric::for_unreported);
        let mut unsupported: Vec<_> = unreported.collect();
        if has_partial_views {
            unsupported.extend(UnsupportedMetric::for_partial_views());
        }
        if !self.truth.writes.are_ordered() && !scenario.is_stable() {
            unsupported.push(UnsupportedMetric::Group(MetricGroup::CatchUp));
        }

        VariantResult {
            name: outcome.name.clone(),
            protocol: outcome.protocol.clone(),
            model_of: capabilities.model_of.map(str::to_owned),
            limitations: capabilities.limitations.map(str::to_owned),
            ip: scenario.network.ip,
            nodes: scenario.cluster.nodes as u64,
            measured_seconds: traffic.seconds(),
            boot: outcome.boot.clone(),
            anomalies,
            load: outcome.usage,
            clock: outcome.capabilities.clock,
            cpu_us_per_node_per_second: outcome
                .usage
                .cpu_us_per_node_second(traffic.live_seconds.iter().sum()),
            event_hash: outcome.snapshot.snapshot.event_hash.clone(),
            packet_hash: outcome.snapshot.snapshot.packet_hash.clone(),
            unsupported,
            fleet: outcome.fleet.clone().map(|fleet| {
                let negative_latencies = self.collectors.convergence.negative_latencies(&self.truth);
                traffic.add_to_agents(FleetResult { negative_latencies, ..fleet })
            }),
            ..measured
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
            if worst.len() < Anomaly::LISTED_MAX || worst.last().is_some_and(|last| last.kind != anomaly.kind)
            {
                worst.push(anomaly);
            }
        }
        worst
    }
}

/// Reports an anomaly if the cluster stopped sending.
fn silence(traffic: &Traffic<'_>) -> Option<Anomaly> {
    let at_us = micros(traffic.silent_since()?) as i64;
    let nodes = traffic.after.snapshot.nodes.iter().filter(|node| !node.crashed).count() as u64;
    Some(Anomaly { kind: AnomalyKind::Silence, at_us, node: 0, first_observer: 0, nodes, write: None })
}
