//! The same run with one difference.

use std::{ops::Range, sync::Arc, time::Duration};

use rumormill_protocol::{NodeId, NodeSet, Time};
use rumormill_scenario::Scenario;

use crate::{Action, Cluster, Impairment, Observer, Variant};

/// One difference in a run that is repeated with the same seed. Both runs are equal until the change happens.
/// Later random choices can differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The packets that `from` sends to `to` in this time arrive, or they are lost. The time counts from the start of the run.
    Packets {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// When they leave.
        sent: Range<Time>,
        /// Whether they arrive.
        arrive: bool,
    },
    /// A fault of the plan does not hit one of its nodes, or does not happen.
    Fault {
        /// Its number in the plan, counted from 0.
        number: usize,
        /// The node that it does not hit. `None` means all.
        spares: Option<NodeId>,
    },
    /// A write at a fixed time is made later, or never.
    Write {
        /// Its number in the scenario, counted from 0.
        number: usize,
        /// How much later. `None` means never.
        later: Option<Duration>,
    },
}

impl Variant {
    /// The same variant with these changes.
    #[must_use]
    pub fn changed(&self, changes: &[Change]) -> Self {
        let mut changed = self.clone();
        let plan = &mut changed.scenario.plan;
        let writes = &mut changed.scenario.writes;
        let mut overrides = Vec::new();
        let mut removed_writes = Vec::new();
        for change in changes {
            match change {
                Change::Packets { from, to, sent, arrive } => {
                    let toward = Some(Arc::new(NodeSet::from_iter([*to])));
                    let decides = Some((sent.clone(), *arrive));
                    overrides.push((*from, Impairment { toward, decides, ..Impairment::default() }));
                }
                Change::Fault { number, spares: Some(node) } => plan.faults[*number].spare(*node),
                Change::Fault { number, spares: None } => plan.faults[*number].nodes.clear(),
                Change::Write { number, later: Some(later) } => writes[*number].at += *later,
                Change::Write { number, later: None } => removed_writes.push(*number),
            }
        }
        // Remove faults and writes only now, because the changes above refer to them by index.
        plan.faults.retain(|fault| !fault.nodes.is_empty());
        let mut numbers = 0..;
        writes.retain(|_| numbers.next().is_some_and(|number| !removed_writes.contains(&number)));
        writes.sort_by_key(|write| write.at);
        if !overrides.is_empty() {
            changed.observers.push(Arc::new(PacketOverrides(overrides)));
        }
        changed
    }
}

/// Decides which packets of these senders arrive.
struct PacketOverrides(Vec<(NodeId, Impairment)>);

impl Observer for PacketOverrides {
    fn launched(&self, _: &Scenario, cluster: &mut dyn Cluster) {
        // The faults of the scenario have the lowest numbers.
        for ((node, impairment), number) in self.0.iter().zip((0..u32::MAX).rev()) {
            let action = Action::Impair { fault: number, impairment: impairment.clone() };
            cluster.act(*node, action).expect("a simulation cannot fail");
        }
    }
}
