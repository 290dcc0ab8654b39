//! What actually happened in a run: node uptime, active faults, deliveries and incorrect views.

mod bootstrap;
mod deliveries;
mod disappeared;
mod false_alarms;
mod faults;
mod generations;
mod joins;
mod keys;
mod pending;
mod receivers;
mod spreading;
mod writes;
mod zones;

use std::ops::Range;

use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::PlannedFault;

use bootstrap::Bootstrap;
use deliveries::DeliveryPace;
use disappeared::Disappeared;
use false_alarms::FalseAlarms;
pub(crate) use faults::{ActiveFault, Faults};
pub(crate) use generations::Generations;
use joins::Joins;
pub(crate) use keys::ExpectedKeys;
pub(crate) use pending::Pending;
pub(crate) use receivers::{Receiver, Receivers};
pub(crate) use writes::{WriteCoverage, WriteHistory, WriteRequest, Writes};
pub(crate) use zones::ZoneMap;

/// Facts shared by several metric groups. The recorder updates them, and collectors read them.
///
/// A node is live from the start or its join until it crashes or leaves, and again after a restart. A write
/// counts for each node that is live at the write's scheduled time. A restarted or new node counts only after
/// it has caught up with the others. A node that applied a write also has all earlier writes of the same
/// writer, including overwritten ones that were never sent. A node that only received a write may lack
/// earlier ones.
///
/// After a restart or join, an observer's view only counts as incorrect once it has seen the new generation
/// alive. Until then, its reports refer to the previous generation.
#[derive(Debug)]
pub(crate) struct GroundTruth {
    /// The planned time of the measured phase, which an interruption can cut short.
    pub(crate) measured: Range<Time>,
    pub(crate) generations: Generations,
    pub(crate) joins: Joins,
    pub(crate) faults: Faults,
    pub(crate) writes: Writes,
    pub(crate) deliveries: DeliveryPace,
    pub(crate) keys: ExpectedKeys,
    pub(crate) disappeared: Disappeared,
    pub(crate) bootstrap: Bootstrap,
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
    /// Creates the ground truth for `initial_nodes` nodes plus `newcomers` that join later.
    /// `initial_versions` holds each node's last initial write. Only writes scheduled within `measured` count
    /// toward the metrics.
    pub(crate) fn new(
        initial_nodes: usize,
        newcomers: usize,
        measured: Range<Time>,
        initial_versions: Vec<u64>,
        faults: Vec<PlannedFault>,
    ) -> Self {
        let owners = (0..initial_nodes as u32).zip(&initial_versions).filter(|(_, version)| **version > 0);
        let bootstrap = Bootstrap::new(owners.map(|(node, _)| NodeId(node)).collect());
        Self {
            generations: Generations::new(initial_nodes, newcomers),
            joins: Joins::default(),
            faults: Faults::new(faults),
            writes: Writes::new(measured.clone(), initial_versions),
            deliveries: DeliveryPace::default(),
            keys: ExpectedKeys::default(),
            disappeared: Disappeared::default(),
            bootstrap,
            false_suspicions: FalseAlarms::new(measured.clone()),
            false_positives: FalseAlarms::new(measured.clone()),
            zones: ZoneMap::default(),
            has_partial_views: false,
            measured,
        }
    }
}

/// An observer and a member in its view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pair {
    pub(crate) observer: NodeId,
    pub(crate) member: NodeId,
}
