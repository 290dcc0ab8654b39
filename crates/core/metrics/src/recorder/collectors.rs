//! Dispatches to all collectors. A new metric group must be added to every item in this file.

use rumormill_protocol::Time;
use rumormill_scenario::Scenario;

use crate::{
    Optimization, StatusChanges, VariantResult, bandwidth,
    catch_up::CatchUpCollector,
    churn::ChurnCollector,
    collector::{Collector, Details, End, Observation},
    conflicts::ConflictsCollector,
    consensus::ConsensusCollector,
    consistency::ConsistencyCollector,
    convergence::ConvergenceCollector,
    detection::DetectionCollector,
    election::ElectionCollector,
    fault::RecoveryCollector,
    membership::MembershipCollector,
    queues::QueuesCollector,
    stages::StagesCollector,
    throughput::ThroughputCollector,
    truth::GroundTruth,
    usage, utilization,
    workload::WorkloadCollector,
};

#[derive(Debug)]
pub(super) struct Collectors {
    pub(super) election: ElectionCollector,
    consensus: ConsensusCollector,
    conflicts: ConflictsCollector,
    churn: ChurnCollector,
    pub(super) catch_up: CatchUpCollector,
    membership: MembershipCollector,
    pub(super) consistency: ConsistencyCollector,
    queues: QueuesCollector,
    pub(super) recovery: RecoveryCollector,
    pub(super) detection: DetectionCollector,
    throughput: ThroughputCollector,
    stages: StagesCollector,
    workload: WorkloadCollector,
    pub(super) convergence: ConvergenceCollector,
    /// These are stored alongside the result.
    pub(super) status_changes: StatusChanges,
}

impl Collectors {
    pub(super) fn new(scenario: &Scenario, truth: &GroundTruth) -> Self {
        let nodes = truth.generations.nodes();
        let start = truth.measured.start;
        let elects = scenario.node.capabilities.election_lease.is_some();
        Self {
            election: ElectionCollector::new(elects, nodes, truth.generations.initial_nodes(), start),
            consensus: ConsensusCollector::default(),
            conflicts: ConflictsCollector::new(scenario.workload.hot_keys > 0, nodes),
            churn: ChurnCollector::default(),
            catch_up: CatchUpCollector::new(scenario, truth),
            membership: MembershipCollector::default(),
            consistency: ConsistencyCollector::default(),
            queues: QueuesCollector::default(),
            recovery: RecoveryCollector::new(truth),
            detection: DetectionCollector::default(),
            throughput: ThroughputCollector::default(),
            stages: StagesCollector::new(scenario, start),
            workload: WorkloadCollector::default(),
            convergence: ConvergenceCollector::new(truth),
            status_changes: StatusChanges::default(),
        }
    }

    #[inline]
    pub(super) fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        self.election.observe(at, observation, truth);
        self.consensus.observe(at, observation, truth);
        self.conflicts.observe(at, observation, truth);
        self.churn.observe(at, observation, truth);
        self.catch_up.observe(at, observation, truth);
        self.membership.observe(at, observation, truth);
        self.consistency.observe(at, observation, truth);
        self.queues.observe(at, observation, truth);
        self.recovery.observe(at, observation, truth);
        self.detection.observe(at, observation, truth);
        self.throughput.observe(at, observation, truth);
        self.stages.observe(at, observation, truth);
        self.workload.observe(at, observation, truth);
        self.convergence.observe(at, observation, truth);
        self.status_changes.observe(at, observation, truth);
    }

    pub(super) fn are_settled(&self, truth: &GroundTruth) -> bool {
        // Convergence comes last because it looks at all writes.
        self.election.is_settled(truth)
            && self.consensus.is_settled(truth)
            && self.conflicts.is_settled(truth)
            && self.churn.is_settled(truth)
            && self.catch_up.is_settled(truth)
            && self.membership.is_settled(truth)
            && self.consistency.is_settled(truth)
            && self.queues.is_settled(truth)
            && self.recovery.is_settled(truth)
            && self.detection.is_settled(truth)
            && self.throughput.is_settled(truth)
            && self.stages.is_settled(truth)
            && self.workload.is_settled(truth)
            && self.convergence.is_settled(truth)
    }

    /// Builds a result with only the measured sections filled in.
    pub(super) fn finish(&self, end: &End<'_>, details: &mut Details) -> VariantResult {
        let traffic = end.traffic;
        let faults = self.recovery.finish(end, details);
        let detection = self.detection.finish(end, details).with_recovery(&faults, end);
        let convergence = self.convergence.finish(end, details);
        let workload = self.workload.finish(end, details);
        let lag = traffic.after.snapshot.lag.since(&traffic.before.snapshot.lag);
        let transport = traffic.transport();
        let offload = (transport.offloaded_packets > 0).then_some(Optimization::SegmentationOffload);

        VariantResult {
            election: self.election.finish(end, details),
            consensus: self.consensus.finish(end, details),
            conflicts: self.conflicts.finish(end, details),
            churn: self.churn.finish(end, details),
            catch_up: self.catch_up.finish(end, details),
            membership: self.membership.finish(end, details),
            consistency: self.consistency.finish(end, details),
            queues: self.queues.finish(end, details),
            throughput: self.throughput.finish(end, details),
            stages: self.stages.finish(end, details),
            bandwidth: bandwidth::finish(end, &faults, convergence.writes, details),
            workload,
            transport,
            optimizations: end.capabilities.optimizations.iter().copied().chain(offload).collect(),
            utilization: utilization::finish(end),
            scheduler_lag_us: details.histograms.insert_and_summarize(usage::SCHEDULER_LAG, lag),
            faults,
            detection,
            convergence,
            ..VariantResult::default()
        }
    }
}
