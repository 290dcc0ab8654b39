//! The faults that a search tries, from short ones to long ones.

use std::time::Duration;

use rand::{RngExt, seq::IndexedRandom};
use rumormill_harness::SpecialNodes;
use rumormill_protocol::Random;
use rumormill_scenario::{Direction, Fault, FaultKind, FaultSettings, NodeSelector, Timing};

use crate::case::{FIRST_FAULT_AT, TestCase};

/// The durations of faults. Longer faults do not always break more, so a search tries short ones first.
pub(crate) const SECONDS: [u64; 7] = [1, 2, 4, 8, 15, 30, 60];

/// The durations of outages that outlast long timers.
const LONG_SECONDS: [u64; 2] = [120, 300];

/// The durations of faults that hit several nodes.
const SECONDS_OF_SEVERAL: [u64; 3] = [4, 15, 60];

/// The number of restarts of a node that restarts repeatedly.
const RESTARTS: u32 = 3;
/// The downtimes of such a node. Each attempt uses one of them.
const RESTART_SECONDS: [u64; 3] = [1, 8, 30];
const UP_BETWEEN_RESTARTS: Duration = Duration::from_secs(10);

/// The order of [`SECONDS`] for slow runs, whose search may end early. Most finds need long faults, and the search
/// shortens them later.
const SECONDS_IF_SLOW: [u64; 7] = [30, 8, 60, 15, 4, 2, 1];

/// The share of packets that a fault of the kind `loss` drops.
const LOSS: f64 = 0.5;

/// The delay of a fault of the kind `slow`.
const DELAY: Duration = Duration::from_secs(2);

/// How long nodes are offline while another fault begins.
const OFFLINE: Duration = Duration::from_secs(30);

/// The share of faults in random combinations that hit special nodes.
const SPECIAL_NODE_FRACTION: f64 = 0.3;

/// The share of random combinations that have two faults. The others have three.
const TWO_FAULTS_FRACTION: f64 = 0.75;

/// In random combinations, a later fault can begin this long after the end of the first one.
const PAUSE_SECONDS: u64 = 10;

/// The age of a cluster whose nodes restart. Some protocols ignore a restarted node for as long as it was up before.
const OLD_CLUSTER_AGE: Duration = Duration::from_secs(20 * 60);

/// The largest size of this cluster, which is small because its runs are long.
const OLD_NODES: usize = 6;

/// How long these nodes are down. The others may not notice the shorter time.
const DOWN_SECONDS: [u64; 2] = [20, 1];

/// The kinds of faults that a search can try. They spare the other nodes.
pub fn kinds() -> Vec<FaultKind> {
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

/// All durations that a search tries, in ascending order.
pub(crate) fn all_durations() -> impl DoubleEndedIterator<Item = Duration> {
    SECONDS.into_iter().chain(LONG_SECONDS).map(Duration::from_secs)
}

/// The faults that fit a cluster.
pub(crate) struct FaultSpace {
    pub(crate) kinds: Vec<FaultKind>,
    /// Nodes with a special task.
    pub(crate) special: Vec<SpecialNodes>,
    /// Whether runs are slow, because the nodes are a library or many.
    pub(crate) is_slow: bool,
}

impl FaultSpace {
    /// Faults of one node: all kinds for each duration. Special nodes come first. Seed nodes get no extra faults,
    /// because those matter only if another node joins.
    pub(crate) fn singles(&self, nodes: usize) -> Vec<Vec<TestCase>> {
        let special = self.special.iter().filter(|special| !special.are_seeds);
        let mut victims: Vec<_> = special.map(|special| NodeSelector::Nodes(special.nodes.clone())).collect();
        victims.push(NodeSelector::Count(1));
        self.steps(nodes, &victims, if self.is_slow { &SECONDS_IF_SLOW } else { &SECONDS })
    }

    /// Faults of two nodes, and of a quarter of the nodes.
    pub(crate) fn several(&self, nodes: usize) -> Vec<Vec<TestCase>> {
        let mut counts = vec![2, nodes / 4];
        counts.retain(|hit| (2..=nodes / 4).contains(hit));
        counts.dedup();
        counts
            .into_iter()
            .flat_map(|hit| self.steps(nodes, &[NodeSelector::Count(hit)], &SECONDS_OF_SEVERAL))
            .collect()
    }

    /// For each duration, all kinds of faults of these victims.
    fn steps(&self, nodes: usize, victims: &[NodeSelector], durations: &[u64]) -> Vec<Vec<TestCase>> {
        let mut steps = Vec::new();
        for (step, &seconds) in durations.iter().enumerate() {
            let duration = Duration::from_secs(seconds);
            let mut faults: Vec<_> =
                victims.iter().flat_map(|victims| faults(&self.kinds, victims, duration)).collect();
            // A join and a crash have no duration.
            faults.retain(|fault| fault.duration.is_some() || step == 0);
            steps.push(faults.into_iter().map(|fault| TestCase::new(nodes, vec![fault])).collect());
        }
        steps
    }

    /// Outages of one node that last for minutes.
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

    /// The same node restarts several times.
    pub(crate) fn repeated_restarts(&self, nodes: usize) -> Vec<TestCase> {
        if !self.kinds.contains(&FaultKind::Restart) {
            return Vec::new();
        }
        let mut cases = Vec::new();
        for down in RESTART_SECONDS.map(Duration::from_secs) {
            let mut fault = faults(&[FaultKind::Restart], &NodeSelector::Count(1), down).swap_remove(0);
            fault.settings.every = down + UP_BETWEEN_RESTARTS;
            fault.settings.repeat_for = RESTARTS * fault.settings.every;
            fault.settings.timing = Timing::Synchronized;
            cases.push(TestCase::new(nodes, vec![fault]));
        }
        cases
    }

    /// Faults that begin while other nodes are offline: first the seed nodes, then a random node.
    pub(crate) fn pairs(&self, nodes: usize) -> Vec<TestCase> {
        let mut pairs = Vec::new();
        if !self.kinds.contains(&FaultKind::Partition) {
            return pairs;
        }
        let seeds = self.special.iter().filter(|special| special.are_seeds);
        let seeds = seeds.map(|special| NodeSelector::Nodes(special.nodes.clone()));
        for victims in seeds.chain([NodeSelector::Count(1)]) {
            let offline = faults(&[FaultKind::Partition], &victims, OFFLINE).swap_remove(0);
            for second in faults(&self.kinds, &NodeSelector::Count(1), OFFLINE / 4) {
                let second = Fault { at: FIRST_FAULT_AT + OFFLINE / 2, ..second };
                pairs.push(TestCase::new(nodes, vec![offline.clone(), second]));
            }
        }
        pairs
    }

    /// Restarts in a small cluster that is old.
    pub(crate) fn late_restarts(&self, nodes: usize) -> Vec<TestCase> {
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
            let victims = match self.special.choose(random) {
                Some(special) if random.random_bool(SPECIAL_NODE_FRACTION) => {
                    NodeSelector::Nodes(special.nodes.clone())
                }
                _ => NodeSelector::Count(random.random_range(1..=(nodes / 4).max(1))),
            };
            let duration = Duration::from_secs(*SECONDS.choose(random).unwrap_or(&1));
            let Some(fault) = faults(&self.kinds, &victims, duration).choose(random).cloned() else { break };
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

/// A fault of each kind. A partition can also concern only one direction.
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
            FaultKind::JoinStorm if nodes.named().is_some() => {}
            FaultKind::JoinStorm | FaultKind::Crash => faults.push(Fault { duration: None, ..fault }),
            _ => faults.push(fault),
        }
    }
    faults
}
