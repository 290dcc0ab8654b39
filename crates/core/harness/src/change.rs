//! The same run with one difference.

use std::{ops::Range, sync::Arc, time::Duration};

use rumormill_harness::{Action, Cluster, Impairment, Tap};
use rumormill_protocol::{NodeId, NodeSet, Time};
use rumormill_scenario::Scenario;

use crate::Variant;

/// One thing that is different when a run is repeated with the same seed. Until it happens, both runs are the same. Later random choices
/// can differ.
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
        let (plan, writes) = (&mut changed.scenario.plan, &mut changed.scenario.writes);
        let (mut decided, mut never) = (Vec::new(), Vec::new());
        for change in changes {
            match change {
                Change::Packets { from, to, sent, arrive } => {
                    let toward = Some(Arc::new(NodeSet::from_iter([*to])));
                    let decides = Some((sent.clone(), *arrive));
                    decided.push((*from, Impairment { toward, decides, ..Impairment::default() }));
                }
                Change::Fault { number, spares: Some(node) } => plan.faults[*number].spare(*node),
                Change::Fault { number, spares: None } => plan.faults[*number].nodes.clear(),
                Change::Write { number, later: Some(later) } => writes[*number].at += *later,
                Change::Write { number, later: None } => never.push(*number),
            }
        }
        // The numbers above count until here.
        plan.faults.retain(|fault| !fault.nodes.is_empty());
        let mut numbers = 0..;
        writes.retain(|_| numbers.next().is_some_and(|number| !never.contains(&number)));
        writes.sort_by_key(|write| write.at);
        if !decided.is_empty() {
            changed.taps.push(Arc::new(Decided(decided)));
        }
        changed
    }
}

/// Decides which packets of these senders arrive.
struct Decided(Vec<(NodeId, Impairment)>);

impl Tap for Decided {
    fn launched(&self, _: &Scenario, cluster: &mut dyn Cluster) {
        // The faults of the scenario have the lowest numbers.
        for ((node, impairment), number) in self.0.iter().zip((0..u32::MAX).rev()) {
            let action = Action::Impair { fault: number, impairment: impairment.clone() };
            cluster.act(*node, action).expect("a simulation cannot fail");
        }
    }
}

#[cfg(test)]
mod tests {
    use rumormill_metrics as measure;

    use super::*;
    use crate::{Experiment, Registry, Silent};

    const CUT: &str = r#"fault=[{at = "5s", kind = "partition", for = "20s", nodes = [3]}]"#;
    const NODES: u32 = 6;

    /// Runs a small cluster with these settings and changes.
    fn run(settings: &[&str], changes: &[Change]) -> measure::Variant {
        let registry = Registry::standard();
        let mut draft = registry.draft();
        let nodes = format!("cluster.nodes={NODES}");
        let common = ["protocol=memberlist", &nodes, "phases.measure=30s", "phases.cool_down=10s"];
        for setting in common.iter().chain(settings) {
            draft.set(setting).expect("a valid setting");
        }
        let scenario = draft.finish().expect("a valid scenario");
        let experiment = Experiment::simulated(scenario, &registry).expect("it can run");
        experiment.variants[0].changed(changes).measure(&registry, &mut Silent).expect("it runs").variant
    }

    #[test]
    fn a_run_without_its_only_fault_is_a_run_without_faults() {
        let without = Change::Fault { number: 0, spares: None };
        let spared = Change::Fault { number: 0, spares: Some(NodeId(3)) };
        let usual = run(&[], &[]).event_hash;
        assert_eq!(
            [run(&[CUT], &[without]).event_hash, run(&[CUT], &[spared]).event_hash],
            [usual.clone(), usual]
        );
    }

    #[test]
    fn a_write_that_is_never_made_does_not_change_the_others() {
        let [one, two] = [r#"{at = "8s", node = 1}"#, r#"{at = "9s", node = 2}"#];
        let without = Change::Write { number: 0, later: None };
        let changed = run(&[&format!("write=[{one}, {two}]")], &[without]);
        assert_eq!(changed.event_hash, run(&[&format!("write=[{two}]")], &[]).event_hash);
    }

    #[test]
    fn a_node_that_reaches_the_others_through_a_partition_is_not_declared_dead() {
        let deaths = |changes: &[Change]| run(&[CUT], changes).detection.false_dead_pairs;
        let mut open = Vec::new();
        for other in (0..NODES).filter(|other| *other != 3) {
            for (from, to) in [(3, other), (other, 3)].map(|(from, to)| (NodeId(from), NodeId(to))) {
                open.push(Change::Packets { from, to, sent: Time::ZERO..Time(u64::MAX), arrive: true });
            }
        }
        assert!(deaths(&[]) > 0);
        assert_eq!(deaths(&open), 0);
    }
}
