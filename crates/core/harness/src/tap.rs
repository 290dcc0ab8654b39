use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
};

use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::Scenario;

use crate::{Action, Cluster, ClusterError, Stamped};

/// Sees everything that happens in a cluster. The run does not notice it.
pub trait Tap: Send + Sync {
    /// A cluster has started. It can be told to record packets.
    fn launched(&self, scenario: &Scenario, cluster: &mut dyn Cluster);

    /// An action on a node takes effect at this time.
    fn acted(&self, _at: Time, _node: NodeId, _action: &Action) {}

    /// A node reported an event. The events of one node come in order.
    fn happened(&self, _event: &Stamped) {}

    /// The cluster has run until this time, and all events until then were reported.
    fn advanced(&self, _now: Time, _cluster: &mut dyn Cluster) {}
}

/// The cluster of a run, with the taps that see its actions and events.
pub(crate) struct Tapped<'a> {
    cluster: &'a mut dyn Cluster,
    taps: &'a [Arc<dyn Tap>],
}

impl<'a> Tapped<'a> {
    pub(crate) fn new(scenario: &Scenario, cluster: &'a mut dyn Cluster, taps: &'a [Arc<dyn Tap>]) -> Self {
        taps.iter().for_each(|tap| tap.launched(scenario, cluster));
        Self { cluster, taps }
    }

    /// See [`Cluster::act`].
    pub(crate) fn act(&mut self, node: NodeId, action: Action) -> Result<(), ClusterError> {
        let now = self.cluster.now();
        self.taps.iter().for_each(|tap| tap.acted(now, node, &action));
        self.cluster.act(node, action)
    }

    /// See [`Cluster::act_at`].
    pub(crate) fn act_at(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), ClusterError> {
        self.taps.iter().for_each(|tap| tap.acted(at, node, &action));
        self.cluster.act_at(at, node, action)
    }

    /// See [`Cluster::drain_events`].
    pub(crate) fn drain_events(&mut self, into: &mut dyn FnMut(Stamped)) {
        self.cluster.drain_events(&mut |event| {
            self.taps.iter().for_each(|tap| tap.happened(&event));
            into(event);
        });
        for tap in self.taps {
            tap.advanced(self.cluster.now(), self.cluster);
        }
    }
}

impl<'a> Deref for Tapped<'a> {
    type Target = dyn Cluster + 'a;

    fn deref(&self) -> &Self::Target {
        self.cluster
    }
}

impl DerefMut for Tapped<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.cluster
    }
}
