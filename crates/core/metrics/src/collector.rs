//! The interface between the recorder and the families of metrics.

use rumormill_net::{ContentReport, Inspection};
use rumormill_protocol::{Dot, Event, NodeId, Status, Time};
use rumormill_scenario::Scenario;

use crate::{
    Anomaly, Capabilities, CounterSnapshot, Histograms, MachineUsage, ProgressSample,
    traffic::Traffic,
    truth::{GroundTruth, Pair, Reach, WriteRequest},
};

/// Computes one block of a result. A collector reads the ground truth, but no other collector.
pub(crate) trait Collector {
    /// The block of `result.json`.
    type Block;

    /// Takes an observation. Unless its kind states otherwise, the truth already contains it.
    /// Every write at every node passes through this method, so implementations are `#[inline]`.
    #[inline]
    fn observe(&mut self, _at: Time, _observation: &Observation<'_>, _truth: &GroundTruth) {}

    /// Whether everything has happened that this collector waits for. The cool-down lasts until all collectors are settled.
    fn is_settled(&self, _truth: &GroundTruth) -> bool {
        true
    }

    /// Computes the block, and adds its histograms and anomalies to `details`.
    fn finish(&self, end: &End<'_>, details: &mut Details) -> Self::Block;
}

/// Something that happened in a run. Observations begin with the warm-up, so compare their time with [`GroundTruth::measured`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Observation<'a> {
    /// A live node reported an event. The truth does not contain it yet.
    /// Made, applied and received writes come as [`Wrote`](Self::Wrote) and [`Applied`](Self::Applied) instead.
    Reported { node: NodeId, event: Event },
    /// A node made a write other than its initial ones. `request` is missing if the run did not ask for it.
    Wrote { node: NodeId, dot: Dot, request: Option<&'a WriteRequest> },
    /// A node applied or received a write, and had not lost this write before.
    Applied { node: NodeId, dot: Dot },
    /// The generator gave up a write after the warm-up.
    WriteDropped,
    /// The truth is about to forget a write of the warm-up or the measured phase. The last write of each writer comes first.
    /// Writes that are still open at the end never come, so a collector adds them in [`Collector::finish`].
    WriteFinished(&'a Reach<'a>),
    /// Nodes were asked to propose values for a slot. The time is the scheduled one.
    Proposed { slot: u64, proposers: &'a [NodeId] },
    /// An observer declared a member dead that is down.
    Detected(Pair),
    /// An observer declared a member dead that is up again, and does not know this generation yet.
    DetectedLate(Pair),
    /// An observer declared a live member dead that it did not consider dead before. It comes in all phases.
    WronglyDeclaredDead(Pair),
    /// A false positive counts. An observer declared a live member dead after the warm-up, or considers it dead
    /// when the warm-up or the run ends. All metrics and stories about false positives begin here,
    /// so that they have the same cases.
    FalsePositive(Pair),
    /// An observer gave up a false positive, or one of both nodes went down.
    FalsePositiveEnded(Pair),
    /// A node joined or restarted.
    Up(NodeId),
    /// A node crashed, left or stopped.
    Down(&'a Departure),
    /// A pause of a node began or ended.
    Paused { node: NodeId, is_paused: bool },
    /// The fault with this number began. Its nodes go down or join afterwards.
    FaultBegan(usize),
    /// The fault with this number ended, and its nodes are up again.
    FaultEnded(usize),
    /// The state of all nodes. It comes about once per second of the measured phase.
    ProgressSampled(&'a ProgressSample),
    /// The counters of all nodes. They come at the start of the measured phase, and after each of its parts.
    Counted(&'a CounterSnapshot),
    /// The final views that nodes have of some members. Each member comes once.
    Inspected { members: &'a [NodeId], inspections: &'a [Inspection] },
    /// The final view that a live observer has of one member, with the generation that it knows.
    FinalView { pair: Pair, status: Status, generation: u32 },
    /// The final view is a false positive.
    FalsePositivePersists(Pair),
    /// The final keys and values of the live nodes.
    Content(&'a ContentReport),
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
    /// The node starts again later.
    Stop,
}

/// A run that has ended.
pub(crate) struct End<'a> {
    /// The end of the cool-down, or the time of the interruption.
    pub(crate) at: Time,
    pub(crate) scenario: &'a Scenario,
    pub(crate) capabilities: &'a Capabilities,
    pub(crate) truth: &'a GroundTruth,
    /// The counters of the measured phase.
    pub(crate) traffic: &'a Traffic<'a>,
    /// The usage of the machine in the measured phase.
    pub(crate) usage: &'a MachineUsage,
}

/// The parts of a result to which all families add.
#[derive(Debug, Default)]
pub(crate) struct Details {
    pub(crate) histograms: Histograms,
    /// In any order.
    pub(crate) anomalies: Vec<Anomaly>,
}
