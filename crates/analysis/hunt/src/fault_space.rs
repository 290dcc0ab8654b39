//! Generates the faults that a search tries.

use std::time::Duration;

use rand::{RngExt, seq::IndexedRandom};
use rumormill_coordinator::SpecialNodes;
use rumormill_protocol::Random;
use rumormill_scenario::{Direction, Fault, FaultKind, FaultSettings, NodeSelector, RecurrenceTiming};

use crate::case::{FAULT_DURATIONS_SECONDS, FIRST_FAULT_AT, LONG_SECONDS, TestCase};

/// The durations of faults that target several nodes.
const MULTI_NODE_SECONDS: [u64; 3] = [4, 15, 60];

/// The number of restarts in a crash loop.
const RESTARTS: u32 = 3;
/// The downtimes in a crash loop, one per test case.
const RESTART_SECONDS: [u64; 3] = [1, 8, 30];
const UP_BETWEEN_RESTARTS: Duration = Duration::from_secs(10);

/// [`FAULT_DURATIONS_SECONDS`] reordered for slow runs, where the budget may run out. Most findings need a
/// long fault, which shrinking can shorten afterward.
const SECONDS_IF_SLOW: [u64; 7] = [30, 8, 60, 15, 4, 2, 1];

/// The fraction of packets that a `loss` fault drops.
const LOSS: f64 = 0.5;

/// The delay that a `slow` fault adds.
const DELAY: Duration = Duration::from_secs(2);

/// The duration of an outage that overlaps with a second fault.
const OFFLINE: Duration = Duration::from_secs(30);

/// The fraction of faults in random combinations that target special nodes.
const SPECIAL_NODE_FRACTION: f64 = 0.3;

/// The fraction of random combinations with two faults rather than three.
const TWO_FAULTS_FRACTION: f64 = 0.75;

/// In random combinations, a later fault can begin this long after the end of the first one.
const PAUSE_SECONDS: u64 = 10;

/// The cluster's age for late restarts. Some protocols ignore a restarted node for as long as its previous
/// uptime.
const OLD_CLUSTER_AGE: Duration = Duration::from_secs(20 * 60);

/// The maximum cluster size for late restarts, which is small because these runs are long.
const OLD_NODES: usize = 6;

/// The downtimes for late restarts. The shorter one may go undetected.
const DOWN_SECONDS: [u64; 2] = [20, 1];

/// The fault kinds that a search can inject. All of them leave untargeted nodes healthy.
pub fn fault_kinds() -> Vec<FaultKind> {
    vec![
        FaultKind::Partition,
        FaultKind::Pause,
        FaultKind::Restart,
        FaultKind::Block,
        FaultKind::Leave,
        FaultKind::Loss,
        FaultKind::Slow,
        FaultKind::JoinStorm,
        FaultKind::Crash,
    ]
}

/// A generator of test cases for one protocol.
pub(crate) struct FaultSpace {
    pub(crate) kinds: Vec<FaultKind>,
    /// Nodes that the protocol treats differently, such as a central server or the seed nodes.
    pub(crate) special_nodes: Vec<SpecialNodes>,
    /// Whether runs are slow because they use an external library or a large cluster.
    pub(crate) is_slow: bool,
}

impl FaultSpace {
    /// Single-node faults of every kind, grouped by duration, with special nodes first. Seeds aren't singled
    /// out, because their failure only matters when another node joins.
    pub(crate) fn single_node(&self, nodes: usize) -> Vec<Vec<TestCase>> {
        let special_nodes = self.special_nodes.iter().filter(|special_nodes| !special_nodes.are_seeds);
        let mut targets: Vec<_> =
            special_nodes.map(|special_nodes| NodeSelector::Nodes(special_nodes.nodes.clone())).collect();
        targets.push(NodeSelector::Count(1));
        self.steps(nodes, &targets, if self.is_slow { &SECONDS_IF_SLOW } else { &FAULT_DURATIONS_SECONDS })
    }

    /// Faults that target two nodes, and a quarter of the cluster.
    pub(crate) fn multi_node(&self, nodes: usize) -> Vec<Vec<TestCase>> {
        let mut counts = vec![2, nodes / 4];
        counts.retain(|count| (2..=nodes / 4).contains(count));
        counts.dedup();
        counts
            .into_iter()
            .flat_map(|count| self.steps(nodes, &[NodeSelector::Count(count)], &MULTI_NODE_SECONDS))
            .collect()
    }

    /// One group of cases per duration, covering every fault kind and target.
    fn steps(&self, nodes: usize, targets: &[NodeSelector], durations: &[u64]) -> Vec<Vec<TestCase>> {
        let mut steps = Vec::new();
        for (step, &seconds) in durations.iter().enumerate() {
            let duration = Duration::from_secs(seconds);
            let mut faults: Vec<_> =
                targets.iter().flat_map(|targets| faults(&self.kinds, targets, duration)).collect();
            // Joins and crashes have no duration, so they only belong in the first group.
            faults.retain(|fault| fault.duration.is_some() || step == 0);
            steps.push(faults.into_iter().map(|fault| TestCase::new(nodes, vec![fault])).collect());
        }
        steps
    }

    /// Single-node outages that last for minutes.
    pub(crate) fn long_outages(&self, nodes: usize) -> Vec<TestCase> {
        let mut kinds = self.kinds.clone();
        kinds.retain(|kind| matches!(kind, FaultKind::Partition | FaultKind::Pause | FaultKind::Restart));
        let mut cases = Vec::new();
        for duration in LONG_SECONDS.map(Duration::from_secs) {
            let mut faults = faults(&kinds, &NodeSelector::Count(1), duration);
            faults.retain(|fault| fault.settings.direction == Direction::Both);
            cases.extend(faults.into_iter().map(|fault| TestCase::new(nodes, vec![fault])));
        }
        cases
    }

    /// Crash loops, in which one node restarts several times.
    pub(crate) fn repeated_restarts(&self, nodes: usize) -> Vec<TestCase> {
        if !self.kinds.contains(&FaultKind::Restart) {
            return Vec::new();
        }

        let mut cases = Vec::new();
        for down in RESTART_SECONDS.map(Duration::from_secs) {
            let mut fault = faults(&[FaultKind::Restart], &NodeSelector::Count(1), down).swap_remove(0);
            fault.settings.every = down + UP_BETWEEN_RESTARTS;
            fault.settings.repeat_for = RESTARTS * fault.settings.every;
            fault.settings.timing = RecurrenceTiming::Synchronized;
            cases.push(TestCase::new(nodes, vec![fault]));
        }
        cases
    }

    /// Faults that begin while other nodes are offline: first the seed nodes, then a random node.
    pub(crate) fn overlapping_faults(&self, nodes: usize) -> Vec<TestCase> {
        let mut pairs = Vec::new();
        if !self.kinds.contains(&FaultKind::Partition) {
            return pairs;
        }

        let seeds = self.special_nodes.iter().filter(|special_nodes| special_nodes.are_seeds);
        let seeds = seeds.map(|special_nodes| NodeSelector::Nodes(special_nodes.nodes.clone()));
        for targets in seeds.chain([NodeSelector::Count(1)]) {
            let offline = faults(&[FaultKind::Partition], &targets, OFFLINE).swap_remove(0);
            for second in faults(&self.kinds, &NodeSelector::Count(1), OFFLINE / 4) {
                let second = Fault { at: FIRST_FAULT_AT + OFFLINE / 2, ..second };
                pairs.push(TestCase::new(nodes, vec![offline.clone(), second]));
            }
        }
        pairs
    }

    /// Restarts in a small cluster that has been running for a long time.
    pub(crate) fn restarts_after_long_uptime(&self, nodes: usize) -> Vec<TestCase> {
        if !self.kinds.contains(&FaultKind::Restart) {
            return Vec::new();
        }
        let restart =
            |seconds| faults(&[FaultKind::Restart], &NodeSelector::Count(1), Duration::from_secs(seconds));
        let faults = DOWN_SECONDS.map(restart).concat();
        vec![TestCase { age: Some(OLD_CLUSTER_AGE), ..TestCase::new(nodes.min(OLD_NODES), faults) }]
    }

    /// Two or three random faults. Most of them overlap.
    pub(crate) fn combination(&self, nodes: usize, random: &mut Random) -> TestCase {
        let count = if random.random_bool(TWO_FAULTS_FRACTION) { 2 } else { 3 };
        let mut combined: Vec<Fault> = Vec::new();
        while combined.len() < count {
            let targets = match self.special_nodes.choose(random) {
                Some(special_nodes) if random.random_bool(SPECIAL_NODE_FRACTION) => {
                    NodeSelector::Nodes(special_nodes.nodes.clone())
                }
                _ => NodeSelector::Count(random.random_range(1..=(nodes / 4).max(1))),
            };
            let duration = Duration::from_secs(*FAULT_DURATIONS_SECONDS.choose(random).unwrap_or(&1));
            let Some(fault) = faults(&self.kinds, &targets, duration).choose(random).cloned() else { break };

            let first = combined.first().and_then(|fault| fault.duration).unwrap_or_default();
            let latest = if combined.is_empty() { 0 } else { first.as_secs() + PAUSE_SECONDS };
            combined.push(Fault {
                at: FIRST_FAULT_AT + Duration::from_secs(random.random_range(0..=latest)),
                ..fault
            });
        }

        combined.sort_by_key(|fault| fault.at);
        TestCase::new(nodes, combined)
    }
}

/// One fault of each kind, plus both one-way variants of a partition.
pub(crate) fn faults(kinds: &[FaultKind], nodes: &NodeSelector, duration: Duration) -> Vec<Fault> {
    let mut faults = Vec::new();
    for &kind in kinds {
        let fault =
            Fault { kind, nodes: nodes.clone(), duration: Some(duration), ..Fault::crash(FIRST_FAULT_AT, 1) };
        let with = |settings| Fault { settings, ..fault.clone() };

        match kind {
            FaultKind::Partition => faults.extend(
                [Direction::Both, Direction::Out, Direction::In]
                    .map(|direction| with(FaultSettings { direction, ..FaultSettings::default() })),
            ),
            FaultKind::Loss => faults.push(with(FaultSettings { loss: LOSS, ..FaultSettings::default() })),
            FaultKind::Slow => faults.push(with(FaultSettings { delay: DELAY, ..FaultSettings::default() })),
            // A join storm cannot name its nodes, because new nodes have no ID yet.
            FaultKind::JoinStorm if nodes.listed_ids().is_some() => {}
            FaultKind::JoinStorm | FaultKind::Crash => faults.push(Fault { duration: None, ..fault }),
            _ => faults.push(fault),
        }
    }
    faults
}
