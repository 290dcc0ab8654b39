//! The faults that a search tries, from short ones to long ones.

use std::time::Duration;

use rand::{RngExt, seq::IndexedRandom};
use rumormill_harness::SpecialNodes;
use rumormill_protocol::Random;
use rumormill_scenario::{Direction, Fault, FaultKind, FaultSettings, Victims};

use crate::attempt::{Attempt, BEGIN};

/// The durations of faults. Longer faults do not always break more, so a search tries short ones first.
pub(crate) const SECONDS: [u64; 7] = [1, 2, 4, 8, 15, 30, 60];

/// The same durations for a search without enough time for all. Most breaks need long faults, and the search then makes them shorter.
const SECONDS_IF_SLOW: [u64; 7] = [30, 8, 60, 15, 4, 2, 1];

/// The share of packets that a fault of the kind `loss` drops.
const LOSS: f64 = 0.5;

/// The delay of a fault of the kind `slow`.
const DELAY: Duration = Duration::from_secs(2);

/// How long nodes are offline while another fault begins.
const OFFLINE: Duration = Duration::from_secs(30);

/// The share of faults in random combinations that hit special nodes.
const SPECIAL_NODE_SHARE: f64 = 0.3;

/// In random combinations, a later fault can begin this long after the end of the first one.
const PAUSE_SECONDS: u64 = 10;

/// The age of a cluster whose nodes restart. Some protocols ignore a restarted node for as long as it was up before.
const OLD_CLUSTER_AGE: Duration = Duration::from_secs(20 * 60);

/// The largest size of this cluster. Valkey needs 6 nodes.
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

/// The faults that fit a cluster.
pub(crate) struct Ladder {
    pub(crate) kinds: Vec<FaultKind>,
    /// Nodes with a special task.
    pub(crate) special: Vec<SpecialNodes>,
    /// Whether the time is too short for all faults.
    pub(crate) is_slow: bool,
}

impl Ladder {
    /// Single faults of `hit` nodes: all kinds for each duration. Those of special nodes come first, except for seed nodes, because a fault
    /// of these matters only if another node joins.
    pub(crate) fn singles(&self, nodes: usize, hit: usize) -> Vec<Vec<Attempt>> {
        let special = self.special.iter().filter(|special| hit == 1 && !special.are_seeds);
        let mut victims: Vec<_> = special.map(|special| Victims::Nodes(special.nodes.clone())).collect();
        victims.push(Victims::Count(hit));
        let mut steps = Vec::new();
        for (step, seconds) in (if self.is_slow { SECONDS_IF_SLOW } else { SECONDS }).into_iter().enumerate()
        {
            let lasts = Duration::from_secs(seconds);
            let mut faults: Vec<_> =
                victims.iter().flat_map(|victims| faults(&self.kinds, victims, lasts)).collect();
            // A join and a crash have no duration.
            faults.retain(|fault| fault.lasts.is_some() || step == 0);
            steps.push(faults.into_iter().map(|fault| Attempt::new(nodes, vec![fault])).collect());
        }
        steps
    }

    /// Faults that begin while other nodes are offline: first the seed nodes, then a random node.
    pub(crate) fn pairs(&self, nodes: usize) -> Vec<Attempt> {
        let mut pairs = Vec::new();
        if !self.kinds.contains(&FaultKind::Partition) {
            return pairs;
        }
        let seeds = self.special.iter().filter(|special| special.are_seeds);
        let seeds = seeds.map(|special| Victims::Nodes(special.nodes.clone()));
        for victims in seeds.chain([Victims::Count(1)]) {
            let offline = faults(&[FaultKind::Partition], &victims, OFFLINE).swap_remove(0);
            for second in faults(&self.kinds, &Victims::Count(1), OFFLINE / 4) {
                let second = Fault { at: BEGIN + OFFLINE / 2, ..second };
                pairs.push(Attempt::new(nodes, vec![offline.clone(), second]));
            }
        }
        pairs
    }

    /// Restarts in a small cluster that is old.
    pub(crate) fn late_restarts(&self, nodes: usize) -> Vec<Attempt> {
        if !self.kinds.contains(&FaultKind::Restart) {
            return Vec::new();
        }
        let restart =
            |seconds| faults(&[FaultKind::Restart], &Victims::Count(1), Duration::from_secs(seconds));
        let faults = DOWN_SECONDS.map(restart).concat();
        vec![Attempt { age: Some(OLD_CLUSTER_AGE), ..Attempt::new(nodes.min(OLD_NODES), faults) }]
    }

    /// Two or three random faults. Most of them overlap.
    pub(crate) fn combination(&self, nodes: usize, random: &mut Random) -> Attempt {
        let count = if random.random_bool(0.75) { 2 } else { 3 };
        let mut combined: Vec<Fault> = Vec::new();
        while combined.len() < count {
            let special = self.special.choose(random).filter(|_| random.random_bool(SPECIAL_NODE_SHARE));
            let victims = match special {
                Some(special) => Victims::Nodes(special.nodes.clone()),
                None => Victims::Count(random.random_range(1..=(nodes / 4).max(1))),
            };
            let lasts = Duration::from_secs(*SECONDS.choose(random).unwrap_or(&1));
            let Some(fault) = faults(&self.kinds, &victims, lasts).choose(random).cloned() else { break };
            let first = combined.first().and_then(|fault| fault.lasts).unwrap_or_default();
            let latest = if combined.is_empty() { 0 } else { first.as_secs() + PAUSE_SECONDS };
            combined
                .push(Fault { at: BEGIN + Duration::from_secs(random.random_range(0..=latest)), ..fault });
        }
        combined.sort_by_key(|fault| fault.at);
        Attempt::new(nodes, combined)
    }
}

/// A fault of each kind. A partition can also concern only one direction.
pub(crate) fn faults(kinds: &[FaultKind], nodes: &Victims, lasts: Duration) -> Vec<Fault> {
    let mut faults = Vec::new();
    for &kind in kinds {
        let fault = Fault { kind, nodes: nodes.clone(), lasts: Some(lasts), ..Fault::crash(BEGIN, 1) };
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
            FaultKind::JoinStorm | FaultKind::Crash => faults.push(Fault { lasts: None, ..fault }),
            _ => faults.push(fault),
        }
    }
    faults
}
