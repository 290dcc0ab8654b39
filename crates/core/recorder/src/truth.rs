//! What actually happened in a run: node uptime, active faults, deliveries and incorrect views.

mod bootstrap;
mod disappeared;
mod false_alarms;
mod faults;
mod generations;
mod joins;
mod keys;
mod pending;
mod receivers;
mod writes;

use std::{ops::Range, time::Duration};

use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::{Case, PlannedFault};

use bootstrap::Bootstrap;
use disappeared::Disappeared;
use false_alarms::FalseAlarms;
pub(crate) use faults::{ActiveFault, Faults};
pub(crate) use generations::Generations;
use joins::Joins;
pub(crate) use keys::ExpectedKeys;
pub(crate) use pending::Pending;
pub(crate) use receivers::{Receiver, Receivers};
pub(crate) use writes::{WriteCoverage, WriteHistory, WriteRequest, Writes};

/// Push gossip misses a straggler with a probability of about 1/e per round, so a healthy cluster practically
/// never goes this many rounds without a delivery.
const MAX_IDLE_ROUNDS: u32 = 20;

/// Leaves room for a retransmission timeout, even if no delivery has needed one yet.
const MIN_TIME_TO_SPREAD: Duration = Duration::from_secs(2);
const MAX_TIME_TO_SPREAD: Duration = Duration::from_secs(10);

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

/// When writes last arrived, and how long they have taken.
#[derive(Debug, Default)]
pub(crate) struct DeliveryPace {
    /// The estimated duration of a gossip round.
    pub(crate) round: Duration,
    /// Whether the network has bandwidth limits, heavy loss or a very high latency.
    pub(crate) has_poor_links: bool,
    /// The time of the last delivery.
    pub(crate) last_at: Time,
    /// When a fault last ended or a node last started. Waiting for that says nothing about the protocol's
    /// speed, so latencies count from here.
    pub(crate) unblocked_at: Time,
    latency_max: Duration,
}

impl DeliveryPace {
    /// Records a delivery. `scheduled_at` is `None` for writes that aren't tracked, such as initial ones.
    #[inline]
    pub(crate) fn record(&mut self, at: Time, scheduled_at: Option<Time>) {
        self.last_at = self.last_at.max(at);
        if let Some(scheduled_at) = scheduled_at {
            self.latency_max = self.latency_max.max(at.since(scheduled_at.max(self.unblocked_at)));
        }
    }

    /// How long a node must stay up after a write to have had its chance to pass it on or to get it.
    pub(crate) fn time_to_spread(&self) -> Duration {
        if self.latency_max.is_zero() {
            return MAX_TIME_TO_SPREAD;
        }
        (2 * self.latency_max).clamp(MIN_TIME_TO_SPREAD, MAX_TIME_TO_SPREAD)
    }

    /// The longest gap between deliveries that slowness can explain. The observed latency covers what the
    /// scenario doesn't reveal, such as backlogs or a library's intervals.
    pub(crate) fn gap_max(&self) -> Duration {
        (self.round * MAX_IDLE_ROUNDS).max(2 * self.latency_max)
    }
}

/// The zone of each node. Empty if the scenario has no zones.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZoneMap {
    names: Vec<String>,
    /// The index of the zone in `names`, by node ID.
    by_node: Vec<u8>,
    /// The number of nodes that start with the run. Others join later.
    pub(crate) initial_nodes: usize,
}

impl ZoneMap {
    pub(crate) fn from_case(case: &Case) -> Self {
        Self {
            names: case.zones.iter().map(|zone| zone.name.clone()).collect(),
            by_node: case.zone_of_nodes(),
            initial_nodes: case.cluster.nodes,
        }
    }

    /// The name of a node's zone. `None` without zones.
    pub(crate) fn name(&self, node: NodeId) -> Option<&str> {
        self.zone_index(node).map(|number| self.names[usize::from(number)].as_str())
    }

    /// The position of a node's zone in [`ZoneMap::names`]. `None` without zones.
    pub(crate) fn zone_index(&self, node: NodeId) -> Option<u8> {
        self.by_node.get(node.index()).copied().filter(|&number| usize::from(number) < self.names.len())
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }
}
