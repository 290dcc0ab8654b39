//! Dispatches to all collectors. A new metric group must be added to every item in this file.

use rumormill_protocol::{Key, NodeId, Time};
use rumormill_results::{Run, StatusChanges};
use rumormill_scenario::Case;

use crate::{
    collector::{
        Collector, End, Observation, bandwidth, catch_up::CatchUpCollector, churn::ChurnCollector,
        conflicts::ConflictsCollector, consensus::ConsensusCollector, consistency::ConsistencyCollector,
        convergence::ConvergenceCollector, detection::DetectionCollector, election::ElectionCollector,
        fault::RecoveryCollector, membership::MembershipCollector, preloaded_keys::PreloadedKeysCollector,
        queues::QueuesCollector, stages::StagesCollector, throughput::ThroughputCollector, utilization,
        workload::WorkloadCollector,
    },
    truth::GroundTruth,
};

#[derive(Debug)]
pub(crate) struct Collectors {
    pub(crate) election: ElectionCollector,
    consensus: ConsensusCollector,
    conflicts: ConflictsCollector,
    churn: ChurnCollector,
    pub(crate) catch_up: CatchUpCollector,
    membership: MembershipCollector,
    pub(crate) consistency: ConsistencyCollector,
    preloaded_keys: PreloadedKeysCollector,
    queues: QueuesCollector,
    pub(crate) recovery: RecoveryCollector,
    pub(crate) detection: DetectionCollector,
    pub(crate) throughput: ThroughputCollector,
    stages: StagesCollector,
    workload: WorkloadCollector,
    pub(crate) convergence: ConvergenceCollector,
    status_changes: StatusChanges,
}

impl Collectors {
    pub(crate) fn new(case: &Case, truth: &GroundTruth, preloaded_keys: Vec<Vec<Key>>) -> Self {
        let nodes = truth.generations.nodes();
        let start = truth.measured.start;
        let elects = case.subject().membership.election_lease.is_some();
        // An earlier run on the same cluster may have added nodes, or crashed some.
        let live = (0..nodes as u32).map(NodeId).filter(|&node| truth.generations.is_up_now(node)).collect();
        Self {
            election: ElectionCollector::new(elects, nodes, live, start),
            consensus: ConsensusCollector::default(),
            conflicts: ConflictsCollector::new(case.workload.hot_keys > 0, nodes),
            churn: ChurnCollector::default(),
            catch_up: CatchUpCollector::new(case, truth, &preloaded_keys),
            membership: MembershipCollector::default(),
            consistency: ConsistencyCollector::default(),
            preloaded_keys: PreloadedKeysCollector::new(preloaded_keys),
            queues: QueuesCollector::default(),
            recovery: RecoveryCollector::new(truth),
            detection: DetectionCollector::new(truth),
            throughput: ThroughputCollector::default(),
            stages: StagesCollector::new(case, start),
            workload: WorkloadCollector::default(),
            convergence: ConvergenceCollector::new(truth),
            status_changes: StatusChanges::default(),
        }
    }

    #[inline]
    pub(crate) fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        self.election.observe(at, observation, truth);
        self.consensus.observe(at, observation, truth);
        self.conflicts.observe(at, observation, truth);
        self.churn.observe(at, observation, truth);
        self.catch_up.observe(at, observation, truth);
        self.membership.observe(at, observation, truth);
        self.consistency.observe(at, observation, truth);
        self.preloaded_keys.observe(at, observation, truth);
        self.queues.observe(at, observation, truth);
        self.recovery.observe(at, observation, truth);
        self.detection.observe(at, observation, truth);
        self.throughput.observe(at, observation, truth);
        self.stages.observe(at, observation, truth);
        self.workload.observe(at, observation, truth);
        self.convergence.observe(at, observation, truth);
        self.status_changes.observe(at, observation, truth);
    }

    pub(crate) fn are_settled(&self, truth: &GroundTruth) -> bool {
        // Convergence comes last because it looks at all writes.
        self.election.is_settled(truth)
            && self.consensus.is_settled(truth)
            && self.conflicts.is_settled(truth)
            && self.churn.is_settled(truth)
            && self.catch_up.is_settled(truth)
            && self.membership.is_settled(truth)
            && self.consistency.is_settled(truth)
            && self.preloaded_keys.is_settled(truth)
            && self.queues.is_settled(truth)
            && self.recovery.is_settled(truth)
            && self.detection.is_settled(truth)
            && self.throughput.is_settled(truth)
            && self.stages.is_settled(truth)
            && self.workload.is_settled(truth)
            && self.convergence.is_settled(truth)
    }

    /// Writes all metrics to `run`.
    pub(crate) fn finish(&self, end: &End<'_>, run: &mut Run) {
        run.details.transport = end.traffic.transport();
        self.election.finish(end, run);
        self.consensus.finish(end, run);
        self.conflicts.finish(end, run);
        self.churn.finish(end, run);
        self.catch_up.finish(end, run);
        self.membership.finish(end, run);
        self.consistency.finish(end, run);
        self.preloaded_keys.finish(end, run);
        self.queues.finish(end, run);
        self.recovery.finish(end, run);
        self.detection.finish(end, run);
        self.workload.finish(end, run);
        self.throughput.finish(end, run);
        self.stages.finish(end, run);
        self.convergence.finish(end, run);
        self.status_changes.finish(end, run);
        utilization::finish(end, run);

        // These build on the faults, the final views and the number of writes.
        super::fault::add_worst_cases(end, |fault| self.catch_up.time_after(fault), run);
        bandwidth::finish(end, run);
    }
}
