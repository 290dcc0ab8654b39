//! Checks reported conflicts against the true causal history of writes.

use std::collections::{BTreeMap, BTreeSet};

use fixedbitset::FixedBitSet;
use rumormill_protocol::{Dot, Event, Key, NodeId, Time, is_multi_writer};
use rumormill_results::{Run, metric};

use crate::{
    collector::{Collector, End, Observation},
    truth::{Generations, GroundTruth},
};

/// Records the causal past of every write to a shared key.
///
/// This takes one bit per write per node and one per pair of writes, so the scenario caps the number of
/// writes.
#[derive(Debug, Default)]
pub(crate) struct ConflictsCollector {
    /// Whether the scenario has shared keys. Otherwise the collector records nothing.
    is_enabled: bool,
    /// The index of each write, in the order of first reports.
    numbers: BTreeMap<Dot, usize>,
    writes: Vec<Option<Write>>,
    /// The writes that each node has issued or applied since it started.
    known_by_node: Vec<FixedBitSet>,
    /// Restarted nodes that lost their writes and have not written since.
    restarted: BTreeSet<NodeId>,
    /// Writes that a restarted writer didn't recover before writing again. All nodes drop them.
    disowned_writes: FixedBitSet,
    reported_pairs: BTreeSet<(Dot, Dot)>,
    /// The index of each writer's last write to each key.
    last_writes: BTreeMap<(NodeId, Key), usize>,
    blind_overwrites: u64,
}

/// A write to a shared key.
#[derive(Debug)]
struct Write {
    at: Time,
    key: Key,
    dot: Dot,
    /// Whether it belongs to the measured phase.
    counts: bool,
    /// Writes that the writer had applied before.
    seen_writes: FixedBitSet,
}

/// Pairs of writes to the same key.
#[derive(Default)]
struct PairCounts {
    /// Neither writer had applied the other's write, and both writes or their successors survived.
    concurrent: u64,
    /// Concurrent pairs that some node reported.
    reported: u64,
    /// Reported pairs that were not concurrent.
    spurious: u64,
}

impl Collector for ConflictsCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        if !self.is_enabled {
            return;
        }

        match *observation {
            Observation::Wrote { node, dot, request } => {
                self.disown_lost_writes(node);
                if let Some(request) = request.filter(|request| is_multi_writer(&request.key)) {
                    self.record_write(at, dot, request.key.clone(), truth.writes.counts(request.at));
                }
            }
            Observation::Applied { dot, arrivals } => {
                for &(node, _) in arrivals {
                    self.record_applied(node, dot);
                }
            }
            Observation::Reported { event: Event::Conflict(first, second), .. }
                if !truth.writes.is_from_earlier_run(first) && !truth.writes.is_from_earlier_run(second) =>
            {
                self.reported_pairs.insert((first, second));
            }
            Observation::Down(departure) => self.record_data_loss(departure.node),
            _ => {}
        }
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        if self.is_enabled {
            let pairs = self.report(&end.truth.generations);
            run.metrics.set(metric::CONFLICTS, pairs.concurrent);
            run.metrics.set(metric::CONFLICTS_REPORTED, pairs.reported);
            run.metrics.set(metric::CONFLICTS_MISSED, pairs.concurrent - pairs.reported);
            run.metrics.set(metric::CONFLICTS_SPURIOUS, pairs.spurious);
            run.details.blind_overwrites = self.blind_overwrites;
        }
    }
}

impl ConflictsCollector {
    pub(crate) fn new(is_enabled: bool, nodes: usize) -> Self {
        Self { is_enabled, known_by_node: vec![FixedBitSet::default(); nodes], ..Self::default() }
    }

    fn intern(&mut self, dot: Dot) -> usize {
        let next = self.numbers.len();
        let number = *self.numbers.entry(dot).or_insert(next);
        self.writes.resize_with(self.numbers.len(), || None);
        number
    }

    fn record_applied(&mut self, node: NodeId, dot: Dot) {
        let number = self.intern(dot);
        self.known_by_node[node.index()].grow_and_insert(number);
    }

    /// On a node's first write after a restart, discards the earlier writes that it didn't recover.
    fn disown_lost_writes(&mut self, node: NodeId) {
        if !self.restarted.remove(&node) {
            return;
        }

        let first = Dot { writer: node, counter: 0 };
        let last = Dot { writer: node, counter: u64::MAX };
        let known = &self.known_by_node[node.index()];
        let not_restored = self.numbers.range(first..=last).filter(|(_, number)| !known.contains(**number));
        for (_, &number) in not_restored {
            self.disowned_writes.grow_and_insert(number);
        }
    }

    fn record_write(&mut self, at: Time, dot: Dot, key: Key, counts: bool) {
        let number = self.intern(dot);
        let known = &mut self.known_by_node[dot.writer.index()];
        let previous = self.last_writes.insert((dot.writer, key.clone()), number);
        self.blind_overwrites += u64::from(previous.is_some_and(|previous| !known.contains(previous)));

        self.writes[number] = Some(Write { at, key, dot, counts, seen_writes: known.clone() });
        known.grow_and_insert(number);
    }

    /// A node restarted without its data.
    fn record_data_loss(&mut self, node: NodeId) {
        self.known_by_node[node.index()] = FixedBitSet::default();
        self.restarted.insert(node);
    }

    /// Writes that live nodes have at the end, without dropped ones.
    fn held_writes(&self, generations: &Generations) -> FixedBitSet {
        let mut held = FixedBitSet::default();
        let nodes =
            (0u32..).map(NodeId).zip(&self.known_by_node).filter(|(node, _)| generations.is_up_now(*node));
        for (_, known) in nodes {
            held.union_with(known);
        }
        held.difference_with(&self.disowned_writes);
        held
    }

    fn report(&self, generations: &Generations) -> PairCounts {
        let mut keys = BTreeMap::<&Key, Vec<(usize, &Write)>>::new();
        for (number, write) in self.writes.iter().enumerate() {
            if let Some(write) = write {
                keys.entry(&write.key).or_default().push((number, write));
            }
        }

        let held = self.held_writes(generations);
        let mut report = PairCounts::default();
        let mut classified = 0;
        for writes in keys.values_mut() {
            writes.sort_by_key(|(number, write)| (write.at, *number));
            classified += self.classify(&in_causal_order(writes), &held, &mut report);
        }

        // Reported pairs that include an unknown write, or writes to different keys.
        report.spurious += (self.reported_pairs.len() - classified) as u64;
        report
    }

    /// Compares the conflicts of one key with the reported ones. Writes must be in causal order. Returns the
    /// number of reported conflicts of this key.
    fn classify(&self, writes: &[(usize, &Write)], held: &FixedBitSet, report: &mut PairCounts) -> usize {
        let histories = histories(writes);
        let positions: BTreeMap<Dot, usize> =
            writes.iter().enumerate().map(|(index, (_, write))| (write.dot, index)).collect();

        // A reported conflict also covers the earlier writes that only one of its two sides had seen.
        let mut covered = vec![FixedBitSet::default(); writes.len()];
        let mut classified = 0;
        for (first, second) in &self.reported_pairs {
            let Some((&first, &second)) = positions.get(first).zip(positions.get(second)) else { continue };
            classified += 1;
            if !are_concurrent(&histories, first, second) {
                report.spurious += 1;
                continue;
            }

            let mut left = histories[first].clone();
            left.difference_with(&histories[second]);
            let mut right = histories[second].clone();
            right.difference_with(&histories[first]);
            for write in left.ones() {
                covered[write].union_with(&right);
            }
            for write in right.ones() {
                covered[write].union_with(&left);
            }
        }

        // The writes that live nodes have at the end, and all writes that those had seen.
        let mut surviving = FixedBitSet::default();
        let held_positions = (0..writes.len()).filter(|&index| held.contains(writes[index].0));
        for index in held_positions {
            surviving.union_with(&histories[index]);
        }

        let counted: Vec<usize> = surviving.ones().filter(|&index| writes[index].1.counts).collect();

        for (position, &second) in counted.iter().enumerate() {
            for &first in
                counted[..position].iter().filter(|&&first| are_concurrent(&histories, first, second))
            {
                report.concurrent += 1;
                report.reported += u64::from(covered[second].contains(first));
            }
        }
        classified
    }
}

/// Whether neither write had seen the other.
fn are_concurrent(histories: &[FixedBitSet], first: usize, second: usize) -> bool {
    !histories[first.max(second)].contains(first.min(second))
}

/// Sorts writes so that each comes after all writes that it had seen. Times alone are not enough because the
/// clocks of hosts differ.
fn in_causal_order<'a>(writes: &[(usize, &'a Write)]) -> Vec<(usize, &'a Write)> {
    let mut ordered = Vec::with_capacity(writes.len());
    let mut visited = vec![false; writes.len()];
    for first in 0..writes.len() {
        if visited[first] {
            continue;
        }

        // A stack: each write had been seen by the one before it.
        let mut stack = vec![first];
        while let Some(&last) = stack.last() {
            visited[last] = true;
            let seen = &writes[last].1.seen_writes;
            match (0..writes.len()).find(|&other| !visited[other] && seen.contains(writes[other].0)) {
                Some(other) => stack.push(other),
                None => ordered.extend(stack.pop().map(|last| writes[last])),
            }
        }
    }
    ordered
}

/// Computes each write's causal history: the write itself and everything it transitively depends on.
fn histories(writes: &[(usize, &Write)]) -> Vec<FixedBitSet> {
    let mut histories: Vec<FixedBitSet> = Vec::with_capacity(writes.len());
    for (index, (_, write)) in writes.iter().enumerate() {
        let mut history = FixedBitSet::default();
        for earlier in (0..index).rev() {
            if write.seen_writes.contains(writes[earlier].0) && !history.contains(earlier) {
                history.union_with(&histories[earlier]);
            }
        }
        history.grow_and_insert(index);
        histories.push(history);
    }
    histories
}
