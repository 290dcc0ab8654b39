//! The reaction to agents that fail.

use rumormill_harness::{ClusterError, NodeSnapshot};
use tracing::info;

use super::{FleetCluster, OnLoss, connection::ConnectionError};

impl FleetCluster {
    /// Gives up an agent. Its nodes count as crashed.
    pub(super) fn lose(&mut self, number: usize, error: &ConnectionError) {
        let link = &mut self.agents[number];
        if link.lost {
            return;
        }
        info!(%error, "lost {}", link.name);
        link.lost = true;
        link.connection.end();
        link.connection.cut();
        for node in &mut link.snapshot.last.nodes {
            *node = NodeSnapshot {
                traffic_counters: std::mem::take(&mut node.traffic_counters),
                messages_dropped: node.messages_dropped,
                crashed: true,
                ..NodeSnapshot::default()
            };
        }
        let name = link.name.clone();
        let all = self.agents.iter().all(|link| link.lost);
        if self.on_loss == OnLoss::End || all {
            self.failed.get_or_insert(format!("lost {name}: {error}"));
        }
    }

    /// Returns an error if the run cannot continue.
    pub(super) fn failure(&self) -> Result<(), ClusterError> {
        self.failed.as_ref().map_or(Ok(()), |why| Err(ClusterError::Fleet(why.clone())))
    }
}
