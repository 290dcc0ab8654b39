use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
};

use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::Scenario;

use crate::{Action, Cluster, ClusterError, TimedEvent};

/// Sees everything that happens in a cluster. The run does not notice it.
pub trait Observer: Send + Sync {
    /// A cluster has started. It can be told to record packets.
    fn launched(&self, scenario: &Scenario, cluster: &mut dyn Cluster);

    /// An action on a node takes effect at this time.
    fn on_action(&self, _at: Time, _node: NodeId, _action: &Action) {}

    /// A node reported an event. The events of one node come in order.
    fn on_event(&self, _event: &TimedEvent) {}

    /// The cluster has run until this time, and all events until then were reported.
    fn advanced(&self, _now: Time, _cluster: &mut dyn Cluster) {}
}

/// The cluster of a run, with the observers that see its actions and events.
pub(crate) struct ObservedCluster<'a> {
    cluster: &'a mut dyn Cluster,
    observers: &'a [Arc<dyn Observer>],
}

impl<'a> ObservedCluster<'a> {
    pub(crate) fn new(
        scenario: &Scenario,
        cluster: &'a mut dyn Cluster,
        observers: &'a [Arc<dyn Observer>],
    ) -> Self {
        for observer in observers {
            observer.launched(scenario, cluster);
        }
        Self { cluster, observers }
    }

    /// The earliest time at which a new action can take effect on all nodes.
    pub(crate) fn earliest_action(&mut self) -> Time {
        let now = self.cluster.now();
        self.cluster.remote().map_or(now, |remote| remote.clock() + remote.latency())
    }

    /// Waits for the end of an outage, if the cluster is remote.
    pub(crate) fn await_connections(&mut self) {
        if let Some(remote) = self.cluster.remote() {
            remote.await_connections();
        }
    }

    /// The time of the state that the next look returns.
    pub(crate) fn sample_time(&mut self) -> Time {
        let now = self.cluster.now();
        self.cluster.remote().map_or(now, |remote| remote.sampled_at())
    }

    /// See [`Cluster::act_at`].
    pub(crate) fn act_at(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), ClusterError> {
        for observer in self.observers {
            observer.on_action(at, node, &action);
        }
        self.cluster.act_at(at, node, action)
    }

    /// See [`Cluster::drain_events`].
    pub(crate) fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        self.cluster.drain_events(&mut |event| {
            for observer in self.observers {
                observer.on_event(&event);
            }
            into(event);
        });
        for observer in self.observers {
            observer.advanced(self.cluster.now(), self.cluster);
        }
    }
}

impl<'a> Deref for ObservedCluster<'a> {
    type Target = dyn Cluster + 'a;

    fn deref(&self) -> &Self::Target {
        self.cluster
    }
}

impl DerefMut for ObservedCluster<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.cluster
    }
}
