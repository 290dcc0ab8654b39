//! Cluster formation: booting, then waiting for a steady state.

use std::collections::BTreeMap;

use rumormill_protocol::{Event, NodeId};
use rumormill_recorder::BootResult;
use rumormill_results::Phase;
use rumormill_scenario::Case;

use crate::{
    Cluster, TimedEvent, boot::boot, preload::preload, progress::ticker::Ticker, steady::wait_until_steady,
    stop::Abort,
};

/// Whether a run waits for the traffic of its boot to die down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settling {
    /// Wait, so that the bandwidth is that of a cluster that has been running for long.
    UntilSteady,
    /// Begin the warm-up at once, because the run's bandwidth decides nothing.
    Skip,
}

/// What we learned while the cluster formed.
#[derive(Default)]
pub(crate) struct StableCluster {
    pub(crate) boot: BootResult,
    /// Each node's latest leadership event and corrupted value, and the last of the writes that preloaded its keys.
    pub(crate) events: Vec<TimedEvent>,
}

impl StableCluster {
    /// Boots the cluster, and waits for steady traffic.
    pub(crate) fn form_cluster(
        &mut self,
        case: &Case,
        settling: Settling,
        cluster: &mut dyn Cluster,
        ticker: &mut Ticker<'_>,
    ) -> Result<(), Abort> {
        let newcomers = case.cluster.nodes.min(cluster.nodes())..cluster.nodes();
        ticker.set_presence(newcomers.map(|number| NodeId(number as u32)), false);

        let mut leaders = BTreeMap::new();
        let mut initial = BTreeMap::new();
        let mut corrupted = BTreeMap::new();
        let mut record = |timed: TimedEvent| {
            match timed.event {
                Event::LeaderChosen { .. } | Event::LeaderLost => leaders.insert(timed.node, timed),
                Event::Wrote { .. } => initial.insert(timed.node, timed),
                Event::Corrupted(_) => corrupted.insert(timed.node, timed),
                _ => None,
            };
        };

        boot(case, cluster, ticker, &mut self.boot, &mut record)?;
        ticker.begin(Phase::Settle, cluster.now(), None);
        self.boot.preload_problem = preload(case, cluster, ticker, &mut record)?;
        if settling == Settling::UntilSteady {
            wait_until_steady(case, cluster, ticker, &mut record)?;
        }
        self.events =
            leaders.into_values().chain(initial.into_values()).chain(corrupted.into_values()).collect();
        Ok(())
    }
}
