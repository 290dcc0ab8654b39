//! What the coordinator and the backends pass to the recorder.

mod delivery_batch;
mod snapshot;

use rumormill_protocol::{Event, NodeId, Observations, Subject, Time};
use rumormill_results::{FleetResult, MachineUsage, Phase, Problem};
use rumormill_scenario::Case;

pub use self::{delivery_batch::*, snapshot::*};

/// The sequence number shared by all initial writes, which are excluded from the metrics.
pub const INITIAL_WRITE: u64 = 0;

/// An event with its time and node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedEvent {
    /// The time since the run began.
    pub at: Time,
    /// The node that reported the event.
    pub node: NodeId,
    /// The event.
    pub event: Event,
}

/// Cluster startup, before the warm-up.
#[derive(Clone, Debug, Default)]
pub struct BootResult {
    /// Whether the nodes joined through seeds, instead of starting with the member list.
    pub has_joined: bool,
    /// Nodes that knew all members and had their connections at the end.
    pub nodes_up: u64,
    /// Whether the nodes never learned of all members and need not, so that the boot has no time.
    pub lacks_membership: bool,
    /// Time from the first command until all nodes knew each other, or until the boot timed out.
    pub seconds: f64,
    /// The mean bytes that a node sent.
    pub wire_bytes_per_node: f64,
    /// Set if the initial state of a library or program didn't reach all nodes.
    pub preload_problem: Option<Problem>,
}

impl BootResult {
    /// The nodes that came up during the boot, or else those that are up in a later snapshot.
    pub(crate) fn nodes_up_at(&self, case: &Case, snapshot: &CounterSnapshot) -> u64 {
        let nodes = case.cluster.nodes;
        let connected =
            snapshot.nodes.iter().take(nodes).filter(|node| node.pending_connections == 0 && !node.crashed);
        let members = connected.filter(|node| is_member(case.subject(), node.alive, nodes));
        self.nodes_up.max(members.count() as u64)
    }
}

/// Whether a node has joined the cluster.
/// `alive` is the number of live members that it knows, and `nodes` the size of the cluster.
pub const fn is_member(subject: &Subject, alive: usize, nodes: usize) -> bool {
    if subject.membership.has_partial_view { alive > 1 || nodes == 1 } else { alive == nodes }
}

/// How far a run got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ending {
    /// It went through all phases.
    #[default]
    Finished,
    /// It was interrupted, but still got through its cool-down and final inspection.
    Drained,
    /// It was interrupted, and ended there.
    CutOff,
    /// It ended where memory was about to run out.
    OutOfMemory,
}

/// The facts about a run that only the coordinator knows.
#[derive(Debug, Default)]
pub struct RunOutcome {
    /// Cluster startup metrics.
    pub boot: BootResult,
    /// How far the run got.
    pub ending: Ending,
    /// Whether the run stopped waiting for its writes because the cluster was falling apart.
    pub has_collapsed: bool,
    /// The last snapshot. Its time is the end of the run.
    pub snapshot: TimedSnapshot,
    /// What the nodes report, as of the end of the run.
    pub reports: Observations,
    /// The usage of the machine in the measured phase.
    pub usage: MachineUsage,
    /// The agents that ran the nodes. The recorder fills in their bytes and the negative latencies.
    pub fleet: Option<FleetResult>,
    /// The phases that began, in order, with their start times.
    pub timeline: Vec<(Phase, Time)>,
}
