//! Chooses the target nodes for each fault.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use humantime::format_duration;
use rand::seq::SliceRandom;
use rumormill_protocol::{Error, NodeId, Random, RandomStream, derive_seed, rank, seeded_rng};

use crate::{Boot, Fault, FaultKind, FaultPlan, NodeSelector, PlannedFault, Scenario, case::plan::trace};

const TRACE_HINT: &str = "put the event in the trace, or add listeners to target with `--nodes`";

/// Selects every fault's nodes, deterministically for a given seed, and returns the faults sorted by time.
///
/// - A fault gets exactly the requested number of nodes, or the scenario is rejected.
/// - Only a listed node is stopped more than once, and random selection avoids those.
/// - Other faults may share nodes, and prefer those that never crash or leave.
/// - Restarts choose a seed node only if they run out of other nodes. If the cluster boots by joining, so
///   do all other faults.
/// - If only some nodes write, faults that stop nodes spare `protected_writer` in the same way.
/// - A `join_storm` allocates IDs after those of the initial nodes.
/// - The events of a trace, `traced`, take precedence.
pub(super) fn select(
    scenario: &Scenario,
    traced: &FaultPlan,
    protected_writer: Option<NodeId>,
) -> Result<Vec<PlannedFault>, Error> {
    if scenario.faults.is_empty() && traced.faults.is_empty() {
        return Ok(Vec::new());
    }

    let mut selection = Selection::new(scenario, protected_writer);
    selection.planned.extend(traced.faults.iter().map(|fault| (usize::MAX, fault.clone())));
    for node in traced.stopped_nodes() {
        selection.survivors.remove(&node);
    }

    // Plan stops first, because the other faults must avoid nodes that are down.
    selection.plan_stops()?;
    selection.plan_others(traced.nodes as u32)?;

    let mut planned = selection.planned;
    planned.sort_by_key(|(index, fault)| (fault.at, *index));
    Ok(planned.into_iter().map(|(_, fault)| fault).collect())
}

/// The faults planned so far, and the nodes still available.
struct Selection<'a> {
    scenario: &'a Scenario,
    protected_writer: Option<NodeId>,
    random: Random,
    /// The planned faults, each with its index in the scenario.
    planned: Vec<(usize, PlannedFault)>,
    /// The initial nodes.
    all: BTreeSet<NodeId>,
    /// The remaining candidates for a random crash, leave or restart.
    stoppable_nodes: BTreeSet<NodeId>,
    /// The nodes that no fault stops permanently.
    survivors: BTreeSet<NodeId>,
}

impl<'a> Selection<'a> {
    fn new(scenario: &'a Scenario, protected_writer: Option<NodeId>) -> Self {
        let all: BTreeSet<_> = (0..scenario.cluster.nodes as u32).map(NodeId).collect();
        Self {
            scenario,
            protected_writer,
            random: seeded_rng(derive_seed(scenario.run.seed, RandomStream::Faults, None)),
            planned: Vec::new(),
            stoppable_nodes: all.clone(),
            survivors: all.clone(),
            all,
        }
    }

    /// The faults that stop nodes, or all others, with their indexes.
    fn faults(&self, stop_nodes: bool) -> Vec<(usize, &'a Fault)> {
        let faults = self.scenario.faults.iter().enumerate();
        faults.filter(|(_, fault)| fault.kind.stops_nodes() == stop_nodes).collect()
    }

    /// Plans all faults that stop nodes.
    fn plan_stops(&mut self) -> Result<(), Error> {
        let mut stops = self.faults(true);
        for (_, fault) in &stops {
            for node in fault.nodes.listed_ids().unwrap_or_default() {
                self.stoppable_nodes.remove(node);
            }
        }
        let leaders = self.stopped_leaders(&stops)?;

        // Plan the most constrained fault first, so that running out of nodes doesn't depend on the seed.
        stops.sort_by_cached_key(|(index, fault)| {
            let spared = spared_nodes(self.scenario, fault);
            (self.stoppable_nodes.len() - spared.intersection(&self.stoppable_nodes).count(), *index)
        });

        for (index, fault) in stops {
            let nodes = if let Some(&leader) = leaders.get(&index) {
                vec![leader]
            } else if let Some(nodes) = fault.listed_nodes() {
                nodes
            } else {
                let spared = spared_nodes(self.scenario, fault);
                let free = self.stoppable_nodes.difference(&spared).copied().collect();
                draw(self.scenario, self.protected_writer, fault, &free, &self.all, &mut self.random)?
            };

            if let Some(node) =
                trace::needed_nodes(self.scenario, fault.at).find(|node| nodes.binary_search(node).is_ok())
            {
                let problem = format!("stops node {}, which the trace still needs", node.0);
                return Err(Error::conflict("fault.nodes", problem, TRACE_HINT));
            }

            for node in &nodes {
                self.stoppable_nodes.remove(node);
                if !fault.restarts() {
                    self.survivors.remove(node);
                }
            }
            self.plan(index, fault, nodes);
        }

        Ok(())
    }

    /// Maps the index of each fault that stops the leader to its target. Leadership passes on in rank order.
    fn stopped_leaders(&mut self, stops: &[(usize, &Fault)]) -> Result<BTreeMap<usize, NodeId>, Error> {
        let mut leader_stops = stops.to_vec();
        leader_stops.retain(|(_, fault)| fault.nodes == NodeSelector::Leader);
        leader_stops.sort_by_key(|(_, fault)| fault.at);

        let mut leaders = BTreeMap::new();
        for (index, fault) in leader_stops {
            let leader = leader(&self.stoppable_nodes).ok_or_else(|| shortage(fault, 1, 0))?;
            self.stoppable_nodes.remove(&leader);
            leaders.insert(index, leader);
        }
        Ok(leaders)
    }

    /// Plans the faults that leave their nodes running. New nodes get IDs from `next_new`.
    fn plan_others(&mut self, mut next_new: u32) -> Result<(), Error> {
        for (index, fault) in self.faults(false) {
            let nodes = if fault.kind == FaultKind::JoinStorm {
                let first = next_new;
                next_new += fault.nodes.count(self.scenario.cluster.nodes) as u32;
                (first..next_new).map(NodeId).collect()
            } else if let Some(nodes) = fault.listed_nodes() {
                nodes
            } else if fault.nodes == NodeSelector::Leader {
                self.leader_at(fault.at).into_iter().collect()
            } else {
                self.draw_for(fault)?
            };
            self.plan(index, fault, nodes);
        }

        Ok(())
    }

    /// The expected leader at time `at`, if any node remains.
    fn leader_at(&self, at: Duration) -> Option<NodeId> {
        let mut up = self.all.clone();
        for (_, stop) in self.planned.iter().filter(|(_, stop)| stop.kind.stops_nodes() && stop.at <= at) {
            for node in &stop.nodes {
                up.remove(node);
            }
        }
        leader(&up)
    }

    /// Selects random nodes for a fault that doesn't stop them.
    fn draw_for(&mut self, fault: &Fault) -> Result<Vec<NodeId>, Error> {
        let mut free = self.all.clone();
        let mut preferred = self.survivors.clone();
        let span = fault.span();
        let needed = fault.required_uptime();

        for (_, stop) in &self.planned {
            // A `pause` or `block` fault needs its nodes to be up when it starts. Other faults take effect
            // once a node is back.
            let (is_ineligible, should_avoid) = if fault.kind.suspends_nodes() {
                (stop.keeps_down(&needed), stop.keeps_down(&span))
            } else {
                (stop.keeps_down_throughout(&span), false)
            };
            for node in &stop.nodes {
                if is_ineligible {
                    free.remove(node);
                }
                if should_avoid {
                    preferred.remove(node);
                }
            }
        }

        draw(self.scenario, self.protected_writer, fault, &free, &preferred, &mut self.random)
    }

    fn plan(&mut self, index: usize, fault: &Fault, nodes: Vec<NodeId>) {
        let planned = PlannedFault::plan(fault, nodes, self.all.len(), &mut self.random);
        self.planned.extend(planned.into_iter().map(|fault| (index, fault)));
    }
}

/// Draws a sorted sample from `free`, using nodes outside `preferred` only when necessary.
fn draw(
    scenario: &Scenario,
    protected_writer: Option<NodeId>,
    fault: &Fault,
    free: &BTreeSet<NodeId>,
    preferred: &BTreeSet<NodeId>,
    random: &mut Random,
) -> Result<Vec<NodeId>, Error> {
    let needs_seeds = scenario.cluster.boot == Boot::Join || fault.restarts();
    let requested = fault.nodes.count(scenario.cluster.nodes);
    let left = free.len();
    if requested > left && scenario.workload.trace.is_some() {
        let problem =
            format!("is {requested} for a `{}`, but the trace leaves only {left} available", fault.kind);
        return Err(Error::conflict("fault.nodes", problem, TRACE_HINT));
    }
    if requested > left {
        return Err(shortage(fault, requested, left));
    }

    let writer = protected_writer.filter(|_| fault.kind.stops_nodes());
    let is_needed = |id: NodeId| needs_seeds && scenario.cluster.seeds.contains(id) || writer == Some(id);
    let (mut first, mut rest): (Vec<_>, Vec<_>) =
        free.iter().partition(|id| preferred.contains(id) && !is_needed(**id));

    let more = requested.saturating_sub(first.len());
    let mut nodes: Vec<NodeId> = first.partial_shuffle(random, requested - more).0.to_vec();
    nodes.extend_from_slice(rest.partial_shuffle(random, more).0);
    nodes.sort_unstable();
    Ok(nodes)
}

/// The nodes that this fault must not stop: explicit targets of an overlapping `pause` or `block` fault, and
/// nodes with a later `[[write]]` or events in the trace.
fn spared_nodes(scenario: &Scenario, fault: &Fault) -> BTreeSet<NodeId> {
    let down = fault.span();
    let until = down.end.saturating_add(fault.over);

    let mut spared: BTreeSet<_> = trace::needed_nodes(scenario, fault.at).collect();
    for other in scenario.faults.iter().filter(|other| other.kind.suspends_nodes()) {
        let needed = other.required_uptime();
        if needed.start < until && down.start < needed.end {
            spared.extend(other.nodes.listed_ids().unwrap_or_default());
        }
    }

    for write in
        scenario.writes.iter().filter(|write| down.start <= scenario.phases.fault_lead_time + write.at)
    {
        spared.extend(write.node);
    }
    spared
}

fn leader(nodes: &BTreeSet<NodeId>) -> Option<NodeId> {
    nodes.iter().copied().min_by_key(|node| rank(*node))
}

/// The error for a fault that needs more nodes than are available.
fn shortage(fault: &Fault, requested: usize, left: usize) -> Error {
    let kind = fault.kind.name();
    let at = format_duration(fault.at);
    let problem = format!(
        "needs {requested} nodes for the `{kind}` fault at {at}, but other faults \
        leave only {left} available"
    );
    let hint = format!("target at most {left} nodes, or change the other faults' times or targets");
    Error::conflict("fault.nodes", problem, hint)
}

impl Fault {
    /// The interval in which the fault is active, ending at `Duration::MAX` if it is permanent.
    pub(crate) fn span(&self) -> Range<Duration> {
        self.at..self.ends_after().map_or(Duration::MAX, |duration| self.at + duration)
    }

    /// When the targets must be up: at the start of the fault, or throughout if it recurs.
    fn required_uptime(&self) -> Range<Duration> {
        let duration = if self.recurs() { self.settings.repeat_for } else { Duration::from_nanos(1) };
        self.at..self.at + duration
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rumormill_protocol::rank;

    use super::*;
    use crate::{Case, testing};

    fn scenario(seed: u32, settings: &[&str], faults: &str) -> Case {
        let mut builder = testing::builder();
        builder.overlay(faults).expect("valid faults");
        for setting in settings {
            builder.set(setting).expect("a valid setting");
        }
        builder.set(&format!("seed={seed}")).expect("a valid seed");
        builder.finish().expect("a valid scenario")
    }

    fn distinct(faults: &[PlannedFault]) -> BTreeSet<u32> {
        faults.iter().flat_map(|fault| &fault.nodes).map(|id| id.0).collect()
    }

    #[test]
    fn no_node_is_stopped_twice_and_listed_nodes_are_not_selected() {
        let faults = r#"fault = [
            {at = "9s", kind = "crash", nodes = "50%"},
            {at = "1s", kind = "leave", nodes = [3, 1]},
            {at = "5s", kind = "crash", nodes = 7},
        ]"#;

        for seed in 0..50 {
            let scenario = scenario(seed, &["cluster.nodes=20"], faults);
            let faults = scenario.plan().faults.clone();
            let sizes: Vec<(u64, usize)> = faults.iter().map(|s| (s.at.as_secs(), s.nodes.len())).collect();
            assert_eq!(sizes, [(1, 2), (5, 7), (9, 10)]);
            assert_eq!(distinct(&faults).len(), 19);
        }
    }

    #[test]
    fn a_temporary_fault_targets_nodes_that_are_up_at_its_start() {
        let faults = r#"fault = [
            {at = "1s", kind = "pause", for = "1s", nodes = "100%"},
            {at = "2s", kind = "loss", loss = 0.5, for = "1s", nodes = 4},
            {at = "9s", kind = "crash", nodes = 5},
            {at = "9s", kind = "restart", nodes = 1},
            {at = "12s", kind = "pause", for = "1s", nodes = "50%"},
        ]"#;

        for seed in 0..50 {
            let faults = scenario(seed, &["cluster.nodes=10"], faults).plan().faults.clone();
            let sizes: Vec<usize> = faults.iter().map(|fault| fault.nodes.len()).collect();
            assert_eq!(sizes, [10, 4, 5, 1, 5]);
            let [lossy, dead, paused] = [1, 2, 4].map(|at| distinct(&faults[at..=at]));
            assert!(lossy.is_disjoint(&dead), "nodes that survive are preferred");
            assert!(paused.is_disjoint(&dead));
        }
    }

    #[test]
    fn a_stopped_node_is_not_paused_but_can_be_partitioned_after_its_restart() {
        let faults = r#"fault = [
            {at = "5s", kind = "restart", for = "10s", nodes = 4},
            {at = "12s", kind = "pause", for = "5s", nodes = "60%"},
            {at = "14s", kind = "partition", for = "5s", nodes = "80%"},
            {at = "16s", kind = "pause", for = "5s", nodes = "100%"},
        ]"#;

        for seed in 0..20 {
            let faults = scenario(seed, &["cluster.nodes=10"], faults).plan().faults.clone();
            let [down, paused, partitioned, later] = [0, 1, 2, 3].map(|at| distinct(&faults[at..=at]));
            assert_eq!(paused.len(), 6);
            assert!(paused.is_disjoint(&down));
            assert_eq!((partitioned.len(), later.len()), (8, 10));
        }
    }

    /// Covers every pair of the listed fault kinds.
    #[test]
    #[ignore = "slow: resolves 1,200 scenarios"]
    fn a_fault_targets_the_requested_number_of_nodes_or_is_rejected() {
        let kinds = [
            r#"kind = "crash""#,
            r#"kind = "leave""#,
            r#"kind = "restart", for = "2s""#,
            r#"kind = "pause", for = "9s""#,
            r#"kind = "block", for = "1s", every = "2s", repeat_for = "9s""#,
            r#"kind = "partition", for = "9s""#,
            r#"kind = "loss", loss = 0.5, for = "9s""#,
            r#"kind = "slow", delay = "1s", for = "9s""#,
            r#"kind = "skew", drift = 0.5, for = "9s""#,
            r#"kind = "join_storm""#,
        ];

        let mut valid = 0;
        let mut rejected = 0;
        for (nodes, boot) in [(3, "warm"), (3, "join"), (10, "warm"), (10, "join")] {
            for (first, second) in kinds.iter().flat_map(|first| kinds.map(|second| (first, second))) {
                for (fraction, other) in [(80, 10), (40, 40), (60, 100)] {
                    let mut builder = testing::builder();
                    builder.set(&format!("cluster.nodes={nodes}")).expect("a valid setting");
                    builder.set(&format!("cluster.boot={boot}")).expect("a valid setting");
                    let faults = format!(
                        concat!(r#"fault=[{{at="5s",{},nodes="{}%"}},"#, r#"{{at="6s",{},nodes="{}%"}}]"#),
                        first, fraction, second, other
                    );
                    builder.set(&faults).expect("valid faults");

                    let Ok(scenario) = builder.finish() else {
                        rejected += 1;
                        continue;
                    };
                    valid += 1;

                    let expected = [fraction, other]
                        .map(|percent| (f64::from(nodes * percent) / 100.0).round().max(1.0));
                    let targets: Vec<f64> =
                        scenario.plan().faults.iter().map(|fault| fault.nodes.len() as f64).collect();
                    assert_eq!(targets, expected, "{nodes} nodes, {boot}, {faults}");
                    assert!(!scenario.plan().seeds.is_empty());
                }
            }
        }

        assert!(valid > 600, "{valid} valid, {rejected} rejected");
        assert!(rejected > 100, "{valid} valid, {rejected} rejected");
    }

    /// The crash must avoid nodes 5 and 6, which are paused later, so it is planned before the restart.
    #[test]
    fn a_shortage_of_nodes_does_not_depend_on_the_seed() {
        let faults = r#"fault = [
            {at = "1s", kind = "restart", nodes = 5},
            {at = "4s", kind = "crash", nodes = 4},
            {at = "9s", kind = "pause", for = "1s", nodes = [5, 6]},
        ]"#;
        for seed in 0..100 {
            assert_eq!(distinct(&scenario(seed, &["cluster.nodes=10"], faults).plan().faults[..2]).len(), 9);
        }
    }

    #[test]
    fn staggered_fault_targets_nodes_at_equal_intervals_in_random_order() {
        let restart = r#"fault = [{at = "4s", kind = "restart", nodes = "20%", over = "10s"}]"#;
        let faults = scenario(3, &[], restart).plan().faults.clone();
        let at: Vec<_> = faults.iter().map(|fault| fault.at.as_millis()).collect();
        assert_eq!(at, (0..20).map(|turn| 4_000 + 500 * turn).collect::<Vec<_>>());
        assert!(faults.iter().all(|fault| fault.nodes.len() == 1));
        assert_eq!(distinct(&faults).len(), 20);
        assert!(!faults.is_sorted_by_key(|fault| fault.nodes[0]));
    }

    #[test]
    fn partition_sides_are_sorted() {
        let partition =
            r#"fault = [{at = "1s", kind = "partition", for = "1s", between = [[7, 3], [2, 1]]}]"#;
        let case = scenario(1, &[], partition);
        let [fault] = &case.plan().faults[..] else { panic!("one fault") };
        assert_eq!(fault.nodes, [1, 2, 3, 7].map(NodeId));
        assert_eq!(fault.first_side, Some(vec![NodeId(3), NodeId(7)]));
    }

    #[test]
    fn seed_nodes_are_selected_last() {
        let all = r#"fault = [{at = "1s", kind = "restart", nodes = "100%"}]"#;
        let faults =
            scenario(1, &["cluster.nodes=10", "cluster.seeds=3"], r#"fault = []"#).plan().faults.clone();
        assert_eq!(faults, []);

        for boot in ["cluster.boot=warm", "cluster.boot=join"] {
            let restart = |fraction| {
                scenario(1, &["cluster.nodes=10", "cluster.seeds=4", boot], &all.replace("100%", fraction))
            };
            assert_eq!(distinct(&restart("60%").plan().faults), (4..10).collect());
            assert_eq!(restart("60%").plan().seeds, [0, 1, 2, 3].map(NodeId));

            let targets = distinct(&restart("80%").plan().faults);
            let seeds = restart("80%").plan().seeds.clone();
            assert_eq!(targets.len(), 8);
            assert!(targets.is_superset(&(4..10).collect()));
            assert_eq!(seeds.len(), 2);
            assert!(seeds.iter().all(|seed| !targets.contains(&seed.0)));
        }

        let named = r#"fault = [
            {at = "1s", kind = "restart", nodes = [0, 2]},
            {at = "1s", kind = "leave", nodes = [1]},
        ]"#;
        assert_eq!(scenario(1, &["cluster.nodes=5"], named).plan().seeds, [3, 4].map(NodeId));
    }

    #[test]
    fn another_seed_selects_other_nodes() {
        let first = |seed| {
            distinct(
                &scenario(seed, &[], r#"fault = [{at = "1s", kind = "crash", nodes = 1}]"#).plan().faults,
            )
        };
        let distinct: BTreeSet<_> = (0..20).map(first).collect();
        assert!(distinct.len() > 5, "20 seeds drew only {distinct:?}");
    }

    #[test]
    fn leaders_fail_in_the_order_of_rank_and_are_not_selected_at_random() {
        let mut builder = testing::builder();
        builder.set("cluster.nodes=20").expect("a valid setting");
        let faults = r#"fault=[
            {at = "9s", kind = "crash", nodes = "leader"},
            {at = "1s", kind = "crash", nodes = 15},
            {at = "2s", kind = "crash", nodes = "leader"},
            {at = "5s", kind = "pause", for = "1s", nodes = "leader"},
        ]"#;
        builder.set(faults).expect("valid faults");
        let faults = builder.finish().expect("a valid scenario").plan().faults.clone();

        let mut order: Vec<NodeId> = (0..20).map(NodeId).collect();
        order.sort_by_key(|node| rank(*node));
        let [many, first, paused, second] = &faults[..] else { panic!("four faults") };
        assert_eq!(first.nodes, [order[0]]);
        assert_eq!(second.nodes, [order[1]]);
        assert!(!many.nodes.contains(&order[0]));
        assert!(!many.nodes.contains(&order[1]));
        assert_eq!(paused.nodes, second.nodes, "it is the leader by then, and it is up");
    }
}
