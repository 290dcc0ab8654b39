//! Puts the result of a run together.

use rumormill_protocol::{NodeId, Time};

use super::Recorder;
use crate::{
    Anomaly, AnomalyKind, BootResult, Capabilities, FleetResult, Gap, MachineUsage, Phase, Recording,
    TimeSeries, TimedSnapshot, VariantResult,
    collector::{Details, End, Observation},
    time::micros,
    traffic::Traffic,
    validate,
};

/// The facts about a run that only its driver knows.
#[derive(Debug, Default)]
pub struct RunOutcome {
    /// The name of the variant.
    pub name: String,
    /// The name of the protocol.
    pub protocol: String,
    /// The start of the cluster.
    pub boot: BootResult,
    /// Whether the traffic was steady when the warm-up began.
    pub is_steady: bool,
    /// Whether the user interrupted the run.
    pub is_interrupted: bool,
    /// The last snapshot. Its time is the end of the run.
    pub snapshot: TimedSnapshot,
    /// The properties of the cluster at the end.
    pub capabilities: Capabilities,
    /// The usage of the machine in the measured phase.
    pub usage: MachineUsage,
    /// The agents that ran the nodes. The recorder fills in their bytes and the negative latencies.
    pub fleet: Option<FleetResult>,
    /// The phases that began, in order, with their start times.
    pub timeline: Vec<(Phase, Time)>,
}

impl<'a> Recorder<'a> {
    /// Creates the result with its verdict, and the recorded data behind it. `series` is the course of the run.
    ///
    /// An interrupted run ends its measured phase now. If the interruption came before the measured phase, that phase is empty.
    pub fn finish(mut self, ending: &RunOutcome, series: TimeSeries) -> (VariantResult, Recording) {
        let traffic = self.end_traffic(&ending.snapshot);
        let mut details = Details::default();
        let mut variant = self.variant(ending, &traffic, &mut details);
        variant.verdict = validate(&variant, &self.conditions(&variant, &traffic, ending));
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
        ending: &RunOutcome,
        traffic: &Traffic<'_>,
        details: &mut Details,
    ) -> VariantResult {
        let scenario = self.scenario;
        let traits = &scenario.node.traits;
        let end = End {
            at: ending.snapshot.at,
            scenario,
            capabilities: &ending.capabilities,
            truth: &self.truth,
            traffic,
            usage: &ending.usage,
        };
        let blocks = self.collectors.finish(&end, details);
        let has_partial_views = ending.capabilities.has_partial_views(scenario);
        let mut anomalies = self.worst_anomalies(std::mem::take(&mut details.anomalies));
        // Some protocols send nothing between two writes.
        if !has_partial_views && let Some(silence) = silence(traffic) {
            anomalies.insert(0, silence);
        }
        let unreported = ending.capabilities.unreported.iter().copied().flat_map(Gap::for_unreported);
        let mut unsupported: Vec<_> = unreported.collect();
        if has_partial_views {
            unsupported.extend(Gap::for_partial_views());
        }
        VariantResult {
            name: ending.name.clone(),
            protocol: ending.protocol.clone(),
            model_of: traits.model_of.map(str::to_owned),
            limitations: traits.limitations.map(str::to_owned),
            ip: scenario.network.ip,
            nodes: scenario.cluster.nodes as u64,
            measured_seconds: traffic.seconds(),
            boot: ending.boot.clone(),
            anomalies,
            load: ending.usage,
            clock: ending.capabilities.clock,
            cpu_us_per_node_per_second: ending
                .usage
                .cpu_us_per_node_second(traffic.live_seconds.iter().sum()),
            event_hash: ending.snapshot.snapshot.event_hash.clone(),
            packet_hash: ending.snapshot.snapshot.packet_hash.clone(),
            unsupported,
            fleet: ending.fleet.clone().map(|fleet| {
                let negative_latencies = self.collectors.convergence.negative_latencies(&self.truth);
                traffic.add_to_agents(FleetResult { negative_latencies, ..fleet })
            }),
            ..blocks
        }
    }

    /// Sorts anomalies, and shortens the list. The false positive of a healthy node is worse than that of a node with a fault.
    pub(super) fn worst_anomalies(&self, mut all: Vec<Anomaly>) -> Vec<Anomaly> {
        all.sort_by_cached_key(|anomaly| {
            let has_fault = anomaly.kind == AnomalyKind::FalsePositive
                && self.truth.faults.ever_hits(NodeId(anomaly.node), NodeId(anomaly.first));
            (anomaly.kind, has_fault, anomaly.at_us, anomaly.node)
        });
        let mut worst: Vec<Anomaly> = Vec::new();
        for anomaly in all {
            if worst.len() < Anomaly::LISTED || worst.last().is_some_and(|last| last.kind != anomaly.kind) {
                worst.push(anomaly);
            }
        }
        worst
    }
}

/// The anomaly about a cluster that has stopped to send.
fn silence(traffic: &Traffic<'_>) -> Option<Anomaly> {
    let at_us = micros(traffic.silent_since()?) as i64;
    let nodes = traffic.after.snapshot.nodes.iter().filter(|node| !node.crashed).count() as u64;
    Some(Anomaly { kind: AnomalyKind::Silence, at_us, node: 0, first: 0, nodes, write: None })
}
