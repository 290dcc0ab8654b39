//! Schedules a run's faults and churn ahead of time.

pub(crate) mod planned_fault;
pub(crate) mod recurrence;
mod selection;
mod trace;

use std::{collections::BTreeSet, time::Duration};

use humantime::format_duration;
use rand::RngExt;
use rumormill_protocol::{Error, NodeId, Random, RandomStream, derive_seed, seeded_rng};

use crate::{FaultKind, PlannedFault, Scenario};

/// The schedule of faults, joins and leaves, with their nodes selected.
///
/// It depends only on the scenario and seed, so all variants see the same events. Join and leave times are
/// relative to the start of the measured phase.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultPlan {
    /// The faults, sorted by start time.
    pub faults: Vec<PlannedFault>,
    /// Joins from churn, sorted by time. Excludes `join_storm` faults.
    pub joins: Vec<(Duration, NodeId)>,
    /// Leaves from churn, sorted by time. Excludes `leave` faults.
    pub leaves: Vec<(Duration, NodeId)>,
    /// The seed nodes for later joins and restarts: those listed in `cluster.seeds`, or else the lowest IDs
    /// that no fault stops. May be empty if every node restarts.
    pub seeds: Vec<NodeId>,
    /// The total node count. IDs go to the initial nodes, a trace's joins, each `join_storm` and random joins, in
    /// that order.
    pub nodes: usize,
}

impl FaultPlan {
    /// Yields a node once for each time it crashes, leaves or restarts.
    pub fn stopped_nodes(&self) -> impl Iterator<Item = NodeId> {
        let faults = self.faults.iter().filter(|fault| fault.kind.stops_nodes());
        faults.flat_map(|fault| fault.nodes.iter().copied()).chain(self.leaves.iter().map(|&(_, node)| node))
    }

    /// Builds the plan for a validated scenario.
    ///
    /// # Errors
    /// If a fault or a leave needs more nodes than are available.
    pub(super) fn new(scenario: &Scenario, protected_writer: Option<NodeId>) -> Result<Self, Error> {
        let mut plan = Self::from_trace(scenario);
        plan.faults = selection::select(scenario, &plan, protected_writer)?;

        let initial_nodes = (0..scenario.cluster.nodes as u32).map(NodeId);
        let stopped: BTreeSet<_> = plan.stopped_nodes().collect();
        let mut protected: BTreeSet<_> = trace::needed_nodes(scenario, Duration::ZERO).collect();
        let mut joiners = Vec::new();
        for fault in &plan.faults {
            if fault.kind == FaultKind::JoinStorm {
                plan.nodes += fault.nodes.len();
                joiners.extend(fault.nodes.iter().map(|&node| (fault.at, node)));
            }
            // A rekey may target the whole cluster, which would leave no candidates for churn.
            if fault.kind != FaultKind::Rekey {
                protected.extend(&fault.nodes);
            }
        }

        plan.seeds = scenario.cluster.seeds.listed().to_vec();
        if plan.seeds.is_empty() {
            let survivors = initial_nodes.clone().filter(|id| !stopped.contains(id));
            plan.seeds = survivors.take(scenario.cluster.seeds.count()).collect();
        }

        let workload = &scenario.workload;
        let measured = scenario.phases.measure;
        let mut random = seeded_rng(derive_seed(scenario.run.seed, RandomStream::Churn, None));

        // Churn never removes fault targets, seed nodes, the protected writer or nodes with scheduled writes.
        protected.extend(protected_writer);
        protected.extend(scenario.writes.iter().filter_map(|write| write.node));
        let mut leave_candidates: Vec<_> =
            initial_nodes.filter(|id| !protected.contains(id) && !plan.seeds.contains(id)).collect();

        for at in times(workload.joins_per_second, measured, &mut random) {
            let join = (at, NodeId(plan.nodes as u32));
            plan.joins.push(join);
            joiners.push(join);
            plan.nodes += 1;
        }

        // A new node becomes a candidate for leaving only once it has joined.
        joiners.sort();
        let mut joiners = joiners.into_iter().peekable();
        for at in times(workload.leaves_per_second, measured, &mut random) {
            while let Some((_, node)) = joiners.next_if(|(joined, _)| *joined <= at) {
                leave_candidates.push(node);
            }
            if leave_candidates.is_empty() {
                let at = format_duration(Duration::from_secs(at.as_secs()));
                let rate = workload.leaves_per_second;
                let problem = format!(
                    "is {rate}, so the cluster runs out of nodes that can leave {at} into the measured phase"
                );
                let hint = "lower it, or raise `cluster.nodes` or `workload.joins_per_second`";
                return Err(Error::conflict("workload.leaves_per_second", problem, hint));
            }
            plan.leaves
                .push((at, leave_candidates.swap_remove(random.random_range(0..leave_candidates.len()))));
        }

        plan.joins.sort();
        plan.leaves.sort();
        Ok(plan)
    }
}

/// Draws one random time from each `1 / per_second` interval. Unlike with a Poisson process, the event count
/// varies by at most one between seeds, which reduces run-to-run variance.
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
    use crate::{Case, testing};

    fn scenario(seed: u32, settings: &[&str]) -> Case {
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
            let FaultPlan { faults, joins, leaves, seeds, nodes } = scenario.plan();
            assert_eq!(FaultPlan::new(&scenario, None).as_ref(), Ok(scenario.plan()));
            assert!(joins.is_sorted());
            assert!(leaves.is_sorted());
            assert_eq!([joins.len(), leaves.len(), *nodes], [200, 300, 630]);

            let gone: BTreeSet<NodeId> = leaves.iter().map(|(_, node)| *node).collect();
            assert_eq!(gone.len(), 300, "no node leaves twice");
            for crash in faults.iter().filter(|fault| fault.kind == FaultKind::Crash) {
                assert!(crash.nodes.iter().all(|node| !gone.contains(node)));
            }
            assert!(seeds.iter().all(|seed| !gone.contains(seed)));

            // A new node must join before it leaves. The storm's nodes take the first 30 new IDs.
            for (at, node) in leaves.iter().filter(|(_, node)| node.index() >= 400) {
                let joined = joins.iter().find(|(_, joined)| joined == node).map(|(at, _)| *at);
                assert!(*at >= joined.unwrap_or(Duration::from_secs(50)), "{node} at {at:?}");
            }
            let newcomers = gone.iter().filter(|node| node.index() >= 400).count();
            assert!(newcomers > 10, "{newcomers} of {} leaving nodes had joined late", gone.len());
        }
    }

    #[test]
    fn the_leave_rate_does_not_change_the_joins() {
        let joins = |leaves: &str| scenario(7, &["workload.joins_per_second=1", leaves]).plan().joins.clone();
        assert_eq!(joins("workload.leaves_per_second=0"), joins("workload.leaves_per_second=1"));
    }
}
