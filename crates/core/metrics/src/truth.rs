//! The ground truth of a run: which nodes are up, which faults are active, which node has which write, and which views are wrong.

mod catch_up;
mod disappeared;
mod false_alarms;
mod faults;
mod generations;
mod joins;
mod keys;
mod pending;
mod receivers;
mod writes;
mod zones;

use std::ops::Range;

use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::PlannedFault;

use catch_up::CatchUp;
use disappeared::Disappeared;
use false_alarms::FalseAlarms;
pub(crate) use faults::{ActiveFault, Faults};
pub(crate) use generations::Generations;
use joins::Joins;
pub(crate) use keys::ExpectedKeys;
pub(crate) use pending::Pending;
pub(crate) use receivers::{Receiver, Receivers};
pub(crate) use writes::{Arrival, Reach, WriteHistory, WriteProgress, WriteRequest, Writes};
pub(crate) use zones::ZoneMap;

/// The facts that several families of metrics need. Only the recorder changes them, and collectors read them.
///
/// A node is live from the start or its join until it crashes or leaves, and again after a restart. A write counts
/// for each node that is live at the write's scheduled time. A restarted or new node counts only after it has caught up
/// with the others. A node that applied a write also has all earlier writes of the same writer, including
/// overwritten ones that were never sent. A node that only received a write may lack earlier ones.
///
/// After a restart or join, an observer's status of the node is false only once the observer has reported
/// the new generation as alive. Earlier reports are late news about the previous generation.
#[derive(Debug)]
pub(crate) struct GroundTruth {
    /// The planned time of the measured phase.
    pub(crate) measured: Range<Time>,
    pub(crate) generations: Generations,
    pub(crate) joins: Joins,
    pub(crate) faults: Faults,
    pub(crate) writes: Writes,
    pub(crate) keys: ExpectedKeys,
    pub(crate) disappeared: Disappeared,
    pub(crate) catch_up: CatchUp,
    /// Suspicions of live members.
    pub(crate) false_suspicions: FalseAlarms,
    /// Live members that observers consider dead.
    pub(crate) false_positives: FalseAlarms,
    pub(crate) zones: ZoneMap,
    /// Whether each node knows only some members.
    /// In that case the run does not wait until all nodes know about joins, leaves and failures.
    pub(crate) has_partial_views: bool,
}

impl GroundTruth {
    /// Creates the truth about `initial_nodes` nodes of the boot and `newcomers` that join later. `initial_versions` has
    /// the last initial write of each node. Initial writes do not count. Other writes count if their scheduled time
    /// is in the measured phase.
    pub(crate) fn new(
        initial_nodes: usize,
        newcomers: usize,
        measured: Range<Time>,
        initial_versions: Vec<u64>,
        faults: Vec<PlannedFault>,
    ) -> Self {
        let owners = (0..initial_nodes as u32).zip(&initial_versions).filter(|(_, version)| **version > 0);
        let catch_up = CatchUp::new(owners.map(|(node, _)| NodeId(node)).collect());
        Self {
            generations: Generations::new(initial_nodes, newcomers),
            joins: Joins::default(),
            faults: Faults::new(faults),
            writes: Writes::new(measured.clone(), initial_versions),
            keys: ExpectedKeys::default(),
            disappeared: Disappeared::default(),
            catch_up,
            false_suspicions: FalseAlarms::new(measured.clone()),
            false_positives: FalseAlarms::new(measured.clone()),
            zones: ZoneMap::default(),
            has_partial_views: false,
            measured,
        }
    }
}

/// A node that has a view of a member, and this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pair {
    pub(crate) observer: NodeId,
    pub(crate) member: NodeId,
}
