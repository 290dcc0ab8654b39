//! The collectors, which each compute one group of metrics.

pub(crate) mod all;
pub(crate) mod bandwidth;
pub(crate) mod catch_up;
mod churn;
mod conflicts;
mod consensus;
pub(crate) mod consistency;
mod convergence;
pub(crate) mod detection;
mod election;
mod even_sample;
mod fault;
mod membership;
mod preloaded_keys;
mod queues;
mod stages;
mod status_changes;
mod throughput;
mod utilization;
mod workload;
mod zone_times;

use rumormill_net::{Inspection, StateReport};
use rumormill_protocol::{Dot, Event, NodeId, Observations, Status, Time};
use rumormill_results::{MachineUsage, Run};
use rumormill_scenario::{Case, FaultKind, PlannedFault};

use crate::{
    CounterSnapshot, ProgressSample,
    traffic::Traffic,
    truth::{GroundTruth, Pair, WriteCoverage, WriteRequest},
};

/// Computes one group of metrics. Collectors may read the ground truth, but not each other.
pub(crate) trait Collector {
    /// Handles an observation, which `truth` already reflects unless its variant says otherwise.
    ///
    /// This runs for every delivery, so implementations should be `#[inline]`.
    #[inline]
    fn observe(&mut self, _at: Time, _observation: &Observation<'_>, _truth: &GroundTruth) {}

    /// Whether the collector has no outstanding events. The cool-down ends once all collectors are settled.
    fn is_settled(&self, _truth: &GroundTruth) -> bool {
        true
    }

    /// Writes the metrics to `run`, once it has ended.
    fn finish(&self, end: &End<'_>, run: &mut Run);
}

/// Something that happened in a run. Observations begin with the warm-up, so compare their time with
/// [`GroundTruth::measured`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Observation<'a> {
    /// A live node reported an event that the ground truth doesn't reflect yet. Writes and deliveries arrive
    /// as [`Wrote`](Self::Wrote) and [`Applied`](Self::Applied) instead.
    Reported { node: NodeId, event: Event },
    /// A node issued a write other than an initial one. `request` is `None` if the coordinator didn't request it.
    Wrote { node: NodeId, dot: Dot, request: Option<&'a WriteRequest> },
    /// Nodes applied or received a write that they had not lost before. A
    /// [`DeliveryBatch`](crate::DeliveryBatch) can be observed after events that followed it.
    Applied { dot: Dot, arrivals: &'a [(NodeId, Time)] },
    /// A write is about to be evicted from the ground truth. Each writer's writes arrive newest first. Writes
    /// still open at the end are never observed, so add them in [`Collector::finish`].
    WriteFinished(&'a WriteCoverage<'a>),
    /// Nodes were asked to propose values for a slot. The time is the scheduled one.
    Proposed { slot: u64, proposers: &'a [NodeId] },
    /// An observer correctly declared a member dead.
    Detected(Pair),
    /// An observer declared a restarted member dead before learning of its new generation.
    DetectedLate(Pair),
    /// An observer newly declared a live member dead, in any phase.
    WronglyDeclaredDead(Pair),
    /// A false positive that counts: it occurred after the warm-up, or was in effect when the warm-up or the
    /// run ended. Metrics and anomalies are both derived from this, so they always agree.
    FalsePositive(Pair),
    /// An observer retracted a false positive, or either node went down.
    FalsePositiveEnded(Pair),
    /// A node joined or restarted.
    Up(NodeId),
    /// A node crashed, left or stopped.
    Down(&'a Departure),
    /// A node was paused or resumed.
    Paused { node: NodeId, is_paused: bool },
    /// The fault with this index began. Its `Up` and `Down` observations follow.
    FaultBegan(usize),
    /// The fault with this index ended, and its nodes are back up.
    FaultEnded(usize),
    /// A progress sample, taken about once per second during the measured phase.
    ProgressSampled(&'a ProgressSample),
    /// A counter snapshot, taken at the start of the measured phase and after each of its parts.
    CountersSampled(&'a CounterSnapshot),
    /// The nodes' final views of a batch of members. Each member is in only one batch.
    Inspected { members: &'a [NodeId], inspections: &'a [Inspection] },
    /// The final view that a live observer has of one member, with the generation that it knows.
    FinalView { pair: Pair, status: Status, generation: u32 },
    /// The final view is a false positive.
    FalsePositivePersists(Pair),
    /// The final keys and values of the live nodes.
    FinalState(&'a StateReport),
    /// The run ended. This is the last observation.
    RunEnded,
}

/// A node that went down.
#[derive(Debug)]
pub(crate) struct Departure {
    pub(crate) node: NodeId,
    pub(crate) kind: DepartureKind,
    /// Whether the node was up for the whole run until now.
    pub(crate) was_always_up: bool,
    /// Whether an observer already suspected the node.
    pub(crate) was_suspected: bool,
    /// The observers that already considered the node dead. They will not report it again.
    pub(crate) declared_dead_by: Vec<NodeId>,
}

/// How a node goes down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DepartureKind {
    /// The node fails for good.
    Crash,
    /// The node leaves for good.
    Leave,
    /// The node fails for long enough that the others should notice.
    LongRestart,
    /// The node fails, but comes back too soon to time its detection.
    ShortRestart,
    /// The node leaves, and comes back later.
    GracefulRestart,
}

impl DepartureKind {
    /// How a fault takes its nodes down, if it does.
    pub(crate) fn of(fault: &PlannedFault) -> Option<Self> {
        match fault.kind {
            FaultKind::Crash => Some(Self::Crash),
            FaultKind::Leave if fault.restarts() => Some(Self::GracefulRestart),
            FaultKind::Leave => Some(Self::Leave),
            _ if fault.is_long_restart() => Some(Self::LongRestart),
            kind => kind.stops_nodes().then_some(Self::ShortRestart),
        }
    }
}

/// What collectors need to know about a finished run.
pub(crate) struct End<'a> {
    /// The end of the run, including any drain.
    pub(crate) at: Time,
    pub(crate) is_interrupted: bool,
    /// Whether the interruption also prevented the final inspection.
    pub(crate) is_cut_off: bool,
    pub(crate) case: &'a Case,
    pub(crate) reports: Observations,
    pub(crate) truth: &'a GroundTruth,
    /// The counters of the measured phase.
    pub(crate) traffic: &'a Traffic<'a>,
    /// The usage of the machine in the measured phase.
    pub(crate) usage: &'a MachineUsage,
}
