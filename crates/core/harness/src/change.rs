//! Counterfactual runs: replaying a simulation with one thing changed.

use std::{ops::Range, sync::Arc, time::Duration};

use rumormill_protocol::{NodeId, NodeSet, Time};
use rumormill_scenario::Scenario;

use crate::{Action, Cluster, Impairment, Observer, Variant};

/// A modification to a run that is replayed with the same seed.
///
/// The two runs are identical until the change takes effect, after which random choices may diverge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Forces the packets from one node to another to arrive or be lost.
    Packets {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The send times affected, relative to the start of the run.
        sent: Range<Time>,
        /// Whether they arrive.
        arrive: bool,
    },
    /// Exempts one node from a planned fault, or removes the fault.
    Fault {
        /// The fault's index in the plan.
        number: usize,
        /// The node to exempt, or `None` to remove the whole fault.
        exempt_node: Option<NodeId>,
    },
    /// Delays or removes a fixed-time write.
    Write {
        /// The write's index in the scenario.
        number: usize,
        /// The delay, or `None` to remove the write.
        later: Option<Duration>,
    },
}

impl Variant {
    /// Returns a copy of this variant with `changes` applied.
    #[must_use]
    pub fn with_changes(&self, changes: &[Change]) -> Self {
        let mut changed = self.clone();
        let plan = &mut changed.scenario.plan;
        let writes = &mut changed.scenario.writes;
        let mut overrides = Vec::new();
        let mut removed_writes = Vec::new();

        for change in changes {
            match change {
                Change::Packets { from, to, sent, arrive } => {
                    let toward = Some(Arc::new(NodeSet::from_iter([*to])));
                    let delivery_override = Some((sent.clone(), *arrive));
                    overrides
                        .push((*from, Impairment { toward, delivery_override, ..Impairment::default() }));
                }
                Change::Fault { number, exempt_node: Some(node) } => {
                    plan.faults[*number].remove_target(*node);
                }
                Change::Fault { number, exempt_node: None } => plan.faults[*number].nodes.clear(),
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

/// Installs the impairments for [`Change::Packets`] on their senders.
struct PacketOverrides(Vec<(NodeId, Impairment)>);

impl Observer for PacketOverrides {
    fn on_launch(&self, _: &Scenario, cluster: &mut dyn Cluster) {
        // Count down from the top to avoid the IDs of the scenario's own faults.
        for ((node, impairment), number) in self.0.iter().zip((0..u32::MAX).rev()) {
            let action = Action::Impair { fault: number, impairment: impairment.clone() };
            cluster.act(*node, action).expect("a simulation cannot fail");
        }
    }
}
