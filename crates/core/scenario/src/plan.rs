use std::{collections::BTreeSet, time::Duration};

use humantime::format_duration;
use rand::RngExt;
use rumormill_protocol::{NodeId, Purpose, Random, generator, stream};

use crate::{FaultKind, PlannedFault, Scenario, ScenarioError, selection::select};

/// The faults, joins and leaves of a scenario with their nodes. They depend only on the scenario and its seed, so
/// all variants have the same plan. Times count from the start of the measured phase.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultPlan {
    /// The faults, in the order of time.
    pub faults: Vec<PlannedFault>,
    /// New nodes and the times at which they join, in the order of time. A `join_storm` is a fault.
    pub joins: Vec<(Duration, NodeId)>,
    /// Nodes and the times at which they leave, in the order of time. A fault of kind `leave` is not here.
    pub leaves: Vec<(Duration, NodeId)>,
    /// The seed nodes for nodes that restart or join later. These are the nodes that `cluster.seeds` lists, or the
    /// lowest-numbered nodes that no fault stops. In a rolling restart of all nodes there may be none.
    pub seeds: Vec<NodeId>,
    /// Number of all nodes in the run, including nodes that join later. First come the nodes of the boot, then
    /// those of each `join_storm`, then those of `joins`.
    pub nodes: usize,
}

impl FaultPlan {
    /// Names a node once for each time that it crashes, leaves or stops for a restart.
    pub fn stops(&self) -> impl Iterator<Item = NodeId> {
        let faults = self.faults.iter().filter(|fault| fault.kind.stops_nodes());
        faults.flat_map(|fault| fault.nodes.iter().copied()).chain(self.leaves.iter().map(|&(_, node)| node))
    }

    /// Plans a scenario whose numbers were checked.
    ///
    /// # Errors
    /// If a fault or a leave needs more nodes than are available.
    pub(crate) fn new(scenario: &Scenario) -> Result<Self, ScenarioError> {
        let mut plan = Self { nodes: scenario.cluster.nodes, ..Self::default() };
        if scenario.epidemic.is_some() {
            return Ok(plan);
        }
        plan.faults = select(scenario)?;
        let boot = (0..plan.nodes as u32).map(NodeId);
        let mut stopped = BTreeSet::<NodeId>::new();
        let mut hit = BTreeSet::<NodeId>::new();
        // New nodes with the times of their joins.
        let mut coming = Vec::new();
        for fault in &plan.faults {
            if fault.kind == FaultKind::JoinStorm {
                plan.nodes += fault.nodes.len();
                coming.extend(fault.nodes.iter().map(|&node| (fault.at, node)));
            }
            if fault.kind.stops_nodes() {
                stopped.extend(&fault.nodes);
            }
            // A rekey hits every node, so it must not exclude its nodes from those that may leave.
            if fault.kind != FaultKind::Rekey {
                hit.extend(&fault.nodes);
            }
        }
        plan.seeds.clone_from(&scenario.seeds);
        if plan.seeds.is_empty() {
            let staying = boot.clone().filter(|id| !stopped.contains(id));
            plan.seeds = staying.take(scenario.cluster.seeds).collect();
        }

        let workload = &scenario.workload;
        let measured = scenario.phases.measure;
        let mut random = generator(stream(scenario.run.seed, Purpose::Churn, None));
        // Nodes that a fault hits, seed nodes, one of few writers, and nodes with writes at fixed times do not leave.
        hit.extend(scenario.protected_writer());
        hit.extend(scenario.writes.iter().filter_map(|write| write.node));
        let mut staying: Vec<_> = boot.filter(|id| !hit.contains(id) && !plan.seeds.contains(id)).collect();
        if !scenario.trace.is_empty() {
            plan.follow(scenario, staying, &mut random)?;
            return Ok(plan);
        }
        for at in times(workload.joins_per_second, measured, &mut random) {
            plan.joins.push((at, NodeId(plan.nodes as u32)));
            plan.nodes += 1;
        }
        coming.extend(&plan.joins);
        coming.sort();
        let mut coming = coming.into_iter().peekable();
        for at in times(workload.leaves_per_second, measured, &mut random) {
            while let Some((_, node)) = coming.next_if(|(joined, _)| *joined <= at) {
                staying.push(node);
            }
            if staying.is_empty() {
                let at = format_duration(Duration::from_secs(at.as_secs()));
                let rate = workload.leaves_per_second;
                let problem = format!(
                    "is {rate}, but after {at} of the measured phase there is no node left that may leave"
                );
                let fix = "lower it, or let more nodes join";
                return Err(ScenarioError::conflict("workload.leaves_per_second", problem, fix));
            }
            plan.leaves.push((at, staying.swap_remove(random.random_range(0..staying.len()))));
        }
        Ok(plan)
    }
}

/// One random time in each interval of `1 / per_second`, over the measured phase. The numbers of events differ by at
/// most one between seeds, so runs differ less than with a Poisson process.
fn times(per_second: f64, measured: Duration, random: &mut Random) -> Vec<Duration> {
    let seconds = measured.as_secs_f64();
    let intervals = (seconds * per_second).ceil() as u64;
    let times = (0..intervals).map(|number| (number as f64 + random.random::<f64>()) / per_second);
    times.filter(|at| *at < seconds).map(Duration::from_secs_f64).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::testing;

    fn scenario(seed: u32, settings: &[&str]) -> Scenario {
        let mut builder = testing::builder();
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        builder.set(&format!("seed={seed}")).expect("a valid seed");
        builder.finish().expect("a valid scenario")
    }

    #[test]
    fn joins_and_leaves_have_the_requested_rates_and_no_node_leaves_twice() {
        let settings = [
            "cluster.nodes=400",
            "phases.measure=100s",
            "workload.joins_per_second=2",
            "workload.leaves_per_second=3",
            r#"fault=[{at="50s",kind="join_storm",nodes=30},{at="1s",kind="crash",nodes=40}]"#,
        ];
        for seed in 0..20 {
            let scenario = scenario(seed, &settings);
            let FaultPlan { faults, joins, leaves, seeds, nodes } = &scenario.plan;
            assert_eq!(FaultPlan::new(&scenario).as_ref(), Ok(&scenario.plan));
            assert!(joins.is_sorted() && leaves.is_sorted());
            assert_eq!([joins.len(), leaves.len(), *nodes], [200, 300, 630]);
            let gone: BTreeSet<NodeId> = leaves.iter().map(|(_, node)| *node).collect();
            assert_eq!(gone.len(), 300, "no node leaves twice");
            for crash in faults.iter().filter(|fault| fault.kind == FaultKind::Crash) {
                assert!(crash.nodes.iter().all(|node| !gone.contains(node)));
            }
            assert!(seeds.iter().all(|seed| !gone.contains(seed)));
            // A new node leaves only after its join. The nodes of the storm have the first 30 numbers.
            for (at, node) in leaves.iter().filter(|(_, node)| node.index() >= 400) {
                let joined = joins.iter().find(|(_, joined)| joined == node).map(|(at, _)| *at);
                assert!(*at >= joined.unwrap_or(Duration::from_secs(50)), "{node} at {at:?}");
            }
            let newcomers = gone.iter().filter(|node| node.index() >= 400).count();
            assert!(newcomers > 10, "{newcomers} of {} leaving nodes had joined late", gone.len());
        }
    }

    #[test]
    fn the_rate_of_leaves_does_not_change_the_joins() {
        let joins = |leaves: &str| scenario(7, &["workload.joins_per_second=1", leaves]).plan.joins;
        assert_eq!(joins("workload.leaves_per_second=0"), joins("workload.leaves_per_second=1"));
    }
}
