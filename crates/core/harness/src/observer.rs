//! Hooks for watching a run as it happens.

use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
};

use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::Scenario;

use crate::{Action, Cluster, ClusterError, DeliveryBatch, RemoteCluster, TimedEvent};

/// Receives every action and event in a cluster.
pub trait Observer: Send + Sync {
    /// Called once the cluster exists, before it boots. This is the place to enable packet capture.
    fn on_launch(&self, scenario: &Scenario, cluster: &mut dyn Cluster);

    /// Called for each action, with the time at which it takes effect.
    fn on_action(&self, _at: Time, _node: NodeId, _action: &Action) {}

    /// Called for each event. Events are ordered per node, but not across nodes. A remote cluster's batched
    /// deliveries aren't included.
    fn on_event(&self, _event: &TimedEvent) {}

    /// Called once all events up to `now` have been reported.
    fn on_advance(&self, _now: Time, _cluster: &mut dyn Cluster) {}
}

/// A cluster wrapper that notifies observers of actions and events.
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
            observer.on_launch(scenario, cluster);
        }
        Self { cluster, observers }
    }

    /// The earliest time at which a new action can take effect on all nodes.
    pub(crate) fn earliest_action(&mut self) -> Time {
        let now = self.cluster.now();
        self.cluster.remote().map_or(now, |remote| remote.clock() + remote.latency())
    }

    /// Waits out any control connection outage, if the cluster is remote.
    pub(crate) fn await_connections(&mut self) {
        if let Some(remote) = self.cluster.remote() {
            remote.await_connections();
        }
    }

    /// The time that the next progress sample will reflect.
    pub(crate) fn sample_time(&mut self) -> Time {
        let now = self.cluster.now();
        self.cluster.remote().map_or(now, |remote| remote.sampled_at())
    }

    /// See [`Cluster::schedule_action`].
    pub(crate) fn schedule_action(
        &mut self,
        at: Time,
        node: NodeId,
        action: Action,
    ) -> Result<(), ClusterError> {
        for observer in self.observers {
            observer.on_action(at, node, &action);
        }
        self.cluster.schedule_action(at, node, action)
    }

    /// See [`Cluster::drain_events`]. Returns a remote cluster's batched deliveries.
    pub(crate) fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) -> Vec<DeliveryBatch> {
        self.cluster.drain_events(&mut |event| {
            for observer in self.observers {
                observer.on_event(&event);
            }
            into(event);
        });

        for observer in self.observers {
            observer.on_advance(self.cluster.now(), self.cluster);
        }
        self.cluster.remote().map(RemoteCluster::drain_batches).unwrap_or_default()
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
