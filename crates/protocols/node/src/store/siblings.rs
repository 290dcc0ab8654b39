//! Conflict detection for shared keys, which any node may write. Concurrent writes are kept as *siblings*.
//!
//! Each write carries a causal context listing the other writers' writes that it or its predecessors
//! superseded. These are dotted version vectors (Preguiça et al., arXiv:1011.5808), minus the entries that
//! can be recovered from other writers' logs. Since logs arrive in any order, a write is held back until its
//! context is transitively known, because only then can we tell what it supersedes. Writes usually arrive in
//! causal order, so this is rare.
//!
//! As a result, every reported conflict is real and none is missed: some node reports either the concurrent
//! pair itself, or two later writes that each supersede exactly one of them. The exception is a write that
//! is lost in a restart. Its context goes with it, so a write that it had superseded can return as a sibling.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, Entry, Key, NodeId, is_multi_writer};

use super::sharing::Snapshot;
use crate::util::limits::COUNTER_BITS;

/// Maximum number of dots in a causal context. A write can't supersede more siblings than this, so the rest
/// remain in conflict with it until a later write.
pub(crate) const MAX_CONTEXT: usize = 256;

/// Sibling state for every shared key. Bounded by the log limits, as each writer has one write per key.
#[derive(Debug, Default)]
pub(crate) struct SharedKeys {
    keys: BTreeMap<Key, Siblings>,
}

/// The writes of one shared key.
#[derive(Debug, Default)]
struct Siblings {
    /// Writes that haven't been superseded, sorted.
    current: Vec<Dot>,
    /// Writes whose causal dependencies haven't all arrived.
    waiting: Vec<Waiting>,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    dot: Dot,
    /// Counter of this writer's last applied write to the key, or 0 if unknown.
    last_applied: u64,
}

/// A view of the state just after a given write. Writes are stored in batches, but conflict detection has to
/// see them one at a time.
#[derive(Clone, Copy)]
pub(crate) struct StateAfter<'a> {
    state: &'a Snapshot,
    /// Later writes by the same writer are hidden. `None` exposes the whole state.
    last: Option<Dot>,
}

impl<'a> StateAfter<'a> {
    pub(crate) const fn until(last: Dot, state: &'a Snapshot) -> Self {
        Self { state, last: Some(last) }
    }

    fn select(self, writer: NodeId, log: &'a [Entry]) -> &'a [Entry] {
        match self.last {
            Some(last) if last.writer == writer => {
                &log[..log.partition_point(|entry| entry.dot.counter <= last.counter)]
            }
            _ => log,
        }
    }

    fn log(self, writer: NodeId) -> &'a [Entry] {
        self.select(writer, self.state.contiguous_log(writer))
    }

    fn entries(self) -> impl Iterator<Item = &'a Entry> {
        self.state.logs(NodeId(0), NodeId(u32::MAX)).flat_map(move |(writer, log)| self.select(writer, log))
    }
}

/// The effect of a write and any others that it unblocked.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ApplyResult {
    /// Writes that have now been applied, including any that were immediately superseded.
    pub(crate) applied: Vec<Dot>,
    /// Pairs of concurrent writes, lower dot first.
    pub(crate) conflicts: Vec<(Dot, Dot)>,
}

impl ApplyResult {
    pub(crate) fn add(&mut self, other: Self) {
        self.applied.extend(other.applied);
        self.conflicts.extend(other.conflicts);
    }
}

impl SharedKeys {
    pub(crate) fn current_siblings(&self, key: &str) -> &[Dot] {
        self.keys.get(key).map_or(&[], |siblings| &siblings.current)
    }

    /// Handles a writer's latest write to a shared key.
    pub(crate) fn handle_remote_write(&mut self, entry: &Entry, state: StateAfter<'_>) -> ApplyResult {
        let siblings = self.keys.entry(entry.key.clone()).or_default();
        siblings.wait(entry.dot);
        siblings.apply_waiting(&entry.key, state)
    }

    /// Handles a local write, whose dependencies are all known unless we have restarted.
    pub(crate) fn handle_local_write(&mut self, entry: &Entry, state: &Snapshot) -> ApplyResult {
        let siblings = self.keys.entry(entry.key.clone()).or_default();
        if siblings.waits(entry.dot.writer).is_some() {
            return self.handle_remote_write(entry, StateAfter::until(entry.dot, state));
        }
        let mut outcome = ApplyResult::default();
        siblings.supersede(&[entry], &mut outcome);
        outcome
    }

    /// Rebuilds a key's siblings after a restarted writer unknowingly replaced one of its own writes.
    pub(crate) fn recompute(&mut self, key: &Key, state: StateAfter<'_>) -> ApplyResult {
        let mut siblings = Siblings::default();
        for entry in state.entries().filter(|entry| entry.key == *key) {
            siblings.wait(entry.dot);
        }
        let mut outcome = siblings.apply_waiting(key, state);
        let before = self.keys.insert(key.clone(), siblings).unwrap_or_default();
        // Only report writes that were waiting, since the others have been reported already.
        outcome.applied.retain(|dot| before.waits(dot.writer).is_some());
        outcome
    }

    /// Loads the shared keys of a warm boot.
    pub(crate) fn load(&mut self, state: &Snapshot) {
        let state = StateAfter { state, last: None };
        for entry in state.entries().filter(|entry| is_multi_writer(&entry.key)) {
            self.keys.entry(entry.key.clone()).or_default().wait(entry.dot);
        }
        for (key, siblings) in &mut self.keys {
            siblings.apply_waiting(key, state);
        }
    }

    /// Returns the causal context for `writer`'s next write to `key`.
    pub(crate) fn context(&self, writer: NodeId, key: &str, state: &Snapshot) -> Vec<Dot> {
        let Some(siblings) = self.keys.get(key) else { return Vec::new() };

        let mut context = BTreeMap::new();
        if let Some(earlier) = latest(state, writer, key) {
            for dot in earlier.metadata.context() {
                // A dot can be omitted once we've applied its writer's next write to the key, because no
                // relevant log contains it any more.
                let last = latest(state, dot.writer, key);
                if last.is_none_or(|last| last.dot.counter <= dot.counter)
                    || siblings.waits(dot.writer).is_some()
                {
                    context.insert(dot.writer, dot.counter);
                }
            }
        }

        for dot in siblings.current.iter().filter(|dot| dot.writer != writer) {
            if context.len() < MAX_CONTEXT || context.contains_key(&dot.writer) {
                let counter = context.entry(dot.writer).or_default();
                *counter = dot.counter.max(*counter);
            }
        }

        context.into_iter().map(|(writer, counter)| Dot { writer, counter }).collect()
    }
}

impl Siblings {
    fn wait(&mut self, dot: Dot) {
        match self.waiting.iter_mut().find(|waiting| waiting.dot.writer == dot.writer) {
            Some(waiting) => waiting.dot = dot,
            None => {
                let sibling = self.current.iter().find(|sibling| sibling.writer == dot.writer);
                self.waiting
                    .push(Waiting { dot, last_applied: sibling.map_or(0, |sibling| sibling.counter) });
            }
        }
    }

    fn waits(&self, writer: NodeId) -> Option<Waiting> {
        self.waiting.iter().find(|waiting| waiting.dot.writer == writer).copied()
    }

    /// Applies the waiting writes whose dependencies are now satisfied.
    fn apply_waiting(&mut self, key: &str, state: StateAfter<'_>) -> ApplyResult {
        let mut ready: Vec<&Entry> =
            self.waiting.iter().filter_map(|waiting| state.state.entry(waiting.dot)).collect();

        // Two writes may depend on each other's predecessors, so start by assuming that all are ready and
        // eliminate until we reach a fixed point.
        loop {
            let known = |dot: &Dot| {
                let is_applied = self.waits(dot.writer).is_none_or(|waiting| {
                    dot.counter <= waiting.last_applied || ready.iter().any(|entry| entry.dot == waiting.dot)
                });
                is_applied && has_write_or_successor(state, *dot, key)
            };
            let still_ready: Vec<&Entry> =
                ready.iter().copied().filter(|entry| entry.metadata.context().iter().all(known)).collect();
            let is_stable = still_ready.len() == ready.len();
            ready = still_ready;
            if is_stable {
                break;
            }
        }

        self.waiting.retain(|waiting| !ready.iter().any(|entry| entry.dot == waiting.dot));
        let mut outcome = ApplyResult::default();
        self.supersede(&ready, &mut outcome);
        outcome
    }

    /// Applies writes whose dependencies are satisfied, and records the resulting conflicts.
    fn supersede(&mut self, ready: &[&Entry], outcome: &mut ApplyResult) {
        self.current.retain(|dot| !ready.iter().any(|entry| supersedes(entry, *dot)));
        for dot in ready.iter().map(|entry| entry.dot) {
            outcome.applied.push(dot);
            if !ready.iter().any(|entry| supersedes(entry, dot)) {
                outcome.conflicts.extend(self.current.iter().map(|other| (dot.min(*other), dot.max(*other))));
                self.current.push(dot);
            }
        }
        self.current.sort_unstable();
    }
}

/// Whether `dot` is an earlier write by the same writer, or is covered by `entry`'s context.
fn supersedes(entry: &Entry, dot: Dot) -> bool {
    let mut seen = entry.metadata.context().iter().chain([&entry.dot]);
    entry.dot != dot && seen.any(|seen| seen.writer == dot.writer && seen.counter >= dot.counter)
}

/// Whether `entry` drops part of the context of the write it replaces, which revives the writes in that part.
pub(super) fn loses_context(state: &Snapshot, entry: &Entry) -> bool {
    let Some(replaced) = latest(state, entry.dot.writer, &entry.key) else { return false };
    replaced.dot.counter >> COUNTER_BITS < entry.dot.counter >> COUNTER_BITS
        && replaced
            .metadata
            .context()
            .iter()
            .any(|dot| !supersedes(entry, *dot) && state.entry(*dot).is_some())
}

/// Whether we have `dot` or its writer's later write to `key`. Checking the version isn't enough, because the
/// superseding write may still be in flight.
fn has_write_or_successor(state: StateAfter<'_>, dot: Dot, key: &str) -> bool {
    let mut later = state.log(dot.writer).iter().rev().take_while(|entry| entry.dot.counter >= dot.counter);
    later.any(|entry| *entry.key == *key)
}

/// Returns `writer`'s latest write to `key`.
fn latest<'a>(state: &'a Snapshot, writer: NodeId, key: &str) -> Option<&'a Entry> {
    state.view(writer).iter().rev().find(|entry| *entry.key == *key)
}

#[cfg(test)]
mod tests {
    use std::{
        collections::{BTreeMap, BTreeSet},
        sync::Arc,
    };

    use proptest::prelude::*;
    use rumormill_protocol::Value;

    use super::*;
    use crate::store::{NodeStore, Scope};

    const KEY: &str = "@k";
    const WRITERS: u32 = 5;

    /// A set of stores, with each write's full causal history as an oracle.
    #[derive(Default)]
    struct Model {
        stores: Vec<NodeStore>,
        /// The writes that each node has applied.
        applied: Vec<BTreeSet<Dot>>,
        reported: Vec<BTreeSet<(Dot, Dot)>>,
        histories: BTreeMap<Dot, BTreeSet<Dot>>,
        max_context_len: usize,
    }

    impl Model {
        fn new() -> Self {
            Self {
                stores: (0..WRITERS).map(|_| NodeStore::default()).collect(),
                applied: vec![BTreeSet::new(); WRITERS as usize],
                reported: vec![BTreeSet::new(); WRITERS as usize],
                ..Self::default()
            }
        }

        fn write(&mut self, node: usize, key: &str, deletes: bool) {
            let store = &mut self.stores[node];
            let me = NodeId(node as u32);
            let value = Value::from([7]);
            let entry =
                if deletes { store.delete(me, 0, key.into()) } else { store.write(me, 0, key.into(), value) };
            let entry = entry.expect("within the limits");

            if key == KEY {
                let seen =
                    self.applied[node].iter().filter_map(|dot| self.histories.get(dot)).flatten().copied();
                self.histories.insert(entry.dot, seen.chain([entry.dot]).collect());
                self.max_context_len = self.max_context_len.max(entry.metadata.context().len());
            }

            let outcome = self.stores[node].resolve_local_write(entry.dot);
            self.record(node, outcome);
        }

        fn compact(&mut self, node: usize) {
            self.stores[node]
                .compact(NodeId(node as u32), 0, Scope::AllGenerations, |_| true)
                .expect("within the limits");
        }

        /// Copies up to `limit` of `writer`'s missing writes from one node to another.
        fn sync(&mut self, from: usize, to: usize, writer: u32, limit: usize) {
            let version = self.stores[to].version(NodeId(writer));
            let log = self.stores[from].contiguous_log(NodeId(writer)).iter();
            let missing: Vec<Entry> =
                log.filter(|entry| entry.dot.counter > version).take(limit).cloned().collect();
            self.stores[to].apply(&missing);
            missing.iter().for_each(|entry| self.resolve(to, entry.dot));
        }

        fn resolve(&mut self, node: usize, dot: Dot) {
            let outcome = self.stores[node].resolve_write(dot);
            self.record(node, outcome);
        }

        fn record(&mut self, node: usize, outcome: Option<ApplyResult>) {
            if let Some(outcome) = outcome {
                self.applied[node].extend(outcome.applied);
                self.reported[node].extend(outcome.conflicts);
            }

            let siblings = self.stores[node].current_siblings(KEY);
            for (at, first) in siblings.iter().enumerate() {
                for second in &siblings[at + 1..] {
                    assert!(self.reported[node].contains(&(*first, *second)), "unreported at node {node}");
                }
            }
        }

        fn sync_all(&mut self, rotation: u32) {
            for _ in 0..2 {
                for (from, to) in (0..WRITERS).flat_map(|from| (0..WRITERS).map(move |to| (from, to))) {
                    for writer in 0..WRITERS {
                        let from = (from + rotation) % WRITERS;
                        let to = (to + 2 * rotation) % WRITERS;
                        self.sync(from as usize, to as usize, (writer + rotation) % WRITERS, usize::MAX);
                    }
                }
            }
        }

        fn are_concurrent(&self, first: Dot, second: Dot) -> bool {
            !self.histories[&first].contains(&second) && !self.histories[&second].contains(&first)
        }

        /// Whether this conflict was reported, either directly or through its successors.
        fn is_reported(&self, first: Dot, second: Dot) -> bool {
            let has_seen = |dot: &Dot, other: Dot| self.histories[dot].contains(&other);
            let histories = &self.histories;
            assert!(histories.contains_key(&first));
            self.reported.iter().flatten().any(|(left, right)| {
                let covers = |left, right| {
                    has_seen(left, first)
                        && !has_seen(right, first)
                        && has_seen(right, second)
                        && !has_seen(left, second)
                };
                covers(left, right) || covers(right, left)
            })
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(400))]

        /// For any delivery order, nodes converge on the oracle's siblings with no spurious or missed
        /// conflicts.
        #[test]
        fn dotted_version_vectors_match_causal_histories(
            steps in proptest::collection::vec((0usize..5, 0usize..5, 0u32..5, 0u8..11, 1usize..4), 1..120),
            rotation in 0u32..5,
        ) {
            let mut model = Model::new();
            for (node, peer, writer, what, limit) in steps {
                match what {
                    0 | 1 => model.write(node, KEY, false),
                    2 => model.write(node, KEY, true),
                    3 => model.write(node, "own", false),
                    4 => model.compact(node),
                    5 => (0..WRITERS).for_each(|writer| model.sync(node, peer, writer, usize::MAX)),
                    _ => model.sync(node, peer, writer, limit),
                }
            }
            model.sync_all(rotation);

            let writes: Vec<Dot> = model.histories.keys().copied().collect();
            let unseen =
                |dot: &&Dot| !model.histories.iter().any(|(by, seen)| by != *dot && seen.contains(dot));
            let maximal: Vec<Dot> = writes.iter().filter(unseen).copied().collect();
            for store in &model.stores {
                prop_assert_eq!(store.current_siblings(KEY), &maximal[..]);
                prop_assert_eq!(store.hash(), model.stores[0].hash());
            }

            for (first, second) in model.reported.iter().flatten() {
                prop_assert!(model.are_concurrent(*first, *second), "spurious: {first:?}, {second:?}");
            }
            for (at, first) in writes.iter().enumerate() {
                let later = writes[at + 1..].iter();
                for second in later.filter(|second| model.are_concurrent(*first, **second)) {
                    prop_assert!(model.is_reported(*first, *second), "{first:?} and {second:?} were missed");
                }
            }
            prop_assert!(model.max_context_len < WRITERS as usize);
        }
    }

    #[test]
    fn write_that_supersedes_both_siblings_resolves_conflict() {
        let mut model = Model::new();
        model.write(0, KEY, false);
        model.write(1, KEY, true);
        model.sync(0, 1, 0, 1);
        let first = Dot { writer: NodeId(0), counter: 1 };
        let second = Dot { writer: NodeId(1), counter: 1 };
        assert_eq!(model.stores[1].current_siblings(KEY), [first, second]);
        assert!(model.stores[1].has(NodeId(1), KEY), "one side has a value");

        model.write(1, KEY, true);
        let resolved = Dot { writer: NodeId(1), counter: 2 };
        assert_eq!(model.stores[1].current_siblings(KEY), [resolved]);
        assert!(!model.stores[1].has(NodeId(1), KEY));

        // The resolving write has to wait if it arrives before its dependencies.
        model.sync(1, 2, 1, 5);
        assert_eq!(model.stores[2].current_siblings(KEY), []);
        model.sync(0, 2, 0, 5);
        assert_eq!(model.stores[2].current_siblings(KEY), [resolved]);
        assert_eq!(model.reported[2], BTreeSet::new());
    }

    /// Node 1 overwrites node 0's write, restarts, and writes again knowing neither. Node 3 never sees node
    /// 1's first write.
    #[test]
    fn nodes_agree_on_a_key_whose_restarted_writer_forgot_its_context() {
        let mut model = Model::new();
        model.write(0, KEY, false);
        (1..4).for_each(|node| model.sync(0, node, 0, 1));
        model.write(1, KEY, false);
        model.sync(1, 2, 1, 1);

        let again = NodeStore::default()
            .write(NodeId(1), 1 << 32, KEY.into(), [7].into())
            .expect("within the limits");
        for store in &mut model.stores[2..4] {
            store.apply(std::slice::from_ref(&again));
            store.resolve_write(again.dot);
            assert_eq!(store.current_siblings(KEY), [Dot { writer: NodeId(0), counter: 1 }, again.dot]);
        }
    }

    #[test]
    fn siblings_beyond_the_context_limit_stay_in_conflict() {
        let many = MAX_CONTEXT as u32 + 20;
        let mut store = NodeStore::default();
        for writer in 0..many {
            let entry = Entry {
                dot: Dot { writer: NodeId(writer), counter: 1 },
                key: Arc::from(KEY),
                value: Arc::from([]),
                metadata: rumormill_protocol::WriteMetadata::default(),
            };
            store.apply(std::slice::from_ref(&entry));
            store.resolve_write(entry.dot);
        }
        assert_eq!(store.current_siblings(KEY).len(), many as usize);

        let me = NodeId(5_000);
        for expected in [21, 21] {
            let entry = store.write(me, 0, Arc::from(KEY), Arc::from([])).expect("within the limits");
            assert_eq!(entry.metadata.context().len(), MAX_CONTEXT);
            store.resolve_local_write(entry.dot);
            assert_eq!(store.current_siblings(KEY).len(), expected);
        }

        // Another writer's next write supersedes those too.
        let entry = store.write(NodeId(5_001), 0, Arc::from(KEY), Arc::from([])).expect("within the limits");
        store.resolve_local_write(entry.dot);
        assert_eq!(store.current_siblings(KEY), [entry.dot]);
    }
}
