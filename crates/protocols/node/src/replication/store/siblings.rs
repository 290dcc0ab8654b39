//! Shared keys: which of their writes are present, and which are in conflict.
//!
//! The log of a writer holds its latest write to a key with a context. The context lists the writes of others that
//! this write or the writer's earlier ones superseded. These are dotted version vectors, without the parts that the logs
//! of other writers contain (Preguiça and others, "Dotted Version Vectors", arXiv:1011.5808).
//! Logs of different writers arrive in any order. So a write waits until all writes of its context are known,
//! all writes of their contexts, and so on. Only then the node knows what the write superseded.
//! Usually the writes arrive in that order, and none waits.
//!
//! So each reported conflict is real. No conflict is missed either: some node reports the two writes themselves,
//! or two later ones that each superseded exactly one of them.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, Entry, Key, NodeId, is_shared};

use super::Snapshot;
use crate::util::limits::COUNTER_BITS;

/// The maximum number of writes in one context. If there are more conflicting writes, a new write supersedes only
/// this number of them. The others stay in conflict with it until the next write.
pub(crate) const MAX_CONTEXT: usize = 256;

/// All shared keys with any writes.
/// The limits of the logs apply here too, because each writer has at most one write for each key.
#[derive(Debug, Default)]
pub(crate) struct SharedKeys {
    keys: BTreeMap<Key, Siblings>,
}

/// The writes of one shared key.
#[derive(Debug, Default)]
struct Siblings {
    /// The present writes: no other one superseded them. Ascending.
    current: Vec<Dot>,
    /// Writes with unknown ones in their contexts.
    waiting: Vec<Waiting>,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    dot: Dot,
    /// The last earlier write of the same writer that was taken in. 0 if the node does not remember it.
    taken: u64,
}

/// The state right after a certain write.
/// The node applies the writes of one writer together, but looks for conflicts one write after the other.
#[derive(Clone, Copy)]
pub(crate) struct StateAfter<'a> {
    state: &'a Snapshot,
    /// The write. Later ones of the same writer do not count yet. `None` if the whole state counts.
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
        self.select(writer, self.state.log(writer))
    }

    fn entries(self) -> impl Iterator<Item = &'a Entry> {
        self.state.logs(NodeId(0), NodeId(u32::MAX)).flat_map(move |(writer, log)| self.select(writer, log))
    }
}

/// The effect of a write, and of those that waited for it.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ApplyResult {
    /// Writes that count from now on, even if another one superseded them.
    pub(crate) applied: Vec<Dot>,
    /// Pairs of writes that had not seen each other, the lesser first.
    pub(crate) conflicts: Vec<(Dot, Dot)>,
}

impl ApplyResult {
    pub(crate) fn add(&mut self, other: Self) {
        self.applied.extend(other.applied);
        self.conflicts.extend(other.conflicts);
    }
}

impl SharedKeys {
    /// The present writes of a key.
    pub(crate) fn current_siblings(&self, key: &str) -> &[Dot] {
        self.keys.get(key).map_or(&[], |siblings| &siblings.current)
    }

    /// The latest write of a writer to a key has arrived.
    pub(crate) fn handle_remote_write(&mut self, entry: &Entry, state: StateAfter<'_>) -> ApplyResult {
        let siblings = self.keys.entry(entry.key.clone()).or_default();
        siblings.wait(entry.dot);
        siblings.apply_waiting(&entry.key, state)
    }

    /// This node has written a key. It knows all writes of the context, unless it has restarted.
    pub(crate) fn handle_local_write(&mut self, entry: &Entry, state: &Snapshot) -> ApplyResult {
        let siblings = self.keys.entry(entry.key.clone()).or_default();
        if siblings.waits(entry.dot.writer).is_some() {
            return self.handle_remote_write(entry, StateAfter::until(entry.dot, state));
        }
        let mut outcome = ApplyResult::default();
        siblings.supersede(&[entry], &mut outcome);
        outcome
    }

    /// Computes the present writes of a key again, after a restarted writer has replaced a write that it did not know.
    pub(crate) fn recompute(&mut self, key: &Key, state: StateAfter<'_>) -> ApplyResult {
        let mut siblings = Siblings::default();
        for entry in state.entries().filter(|entry| entry.key == *key) {
            siblings.wait(entry.dot);
        }
        let mut outcome = siblings.apply_waiting(key, state);
        let before = self.keys.insert(key.clone(), siblings).unwrap_or_default();
        // Only a write that waited is new for the caller. The others were reported as applied before.
        outcome.applied.retain(|dot| before.waits(dot.writer).is_some());
        outcome
    }

    /// Loads the shared keys of a warm boot.
    pub(crate) fn load(&mut self, state: &Snapshot) {
        let state = StateAfter { state, last: None };
        for entry in state.entries().filter(|entry| is_shared(&entry.key)) {
            self.keys.entry(entry.key.clone()).or_default().wait(entry.dot);
        }
        for (key, siblings) in &mut self.keys {
            siblings.apply_waiting(key, state);
        }
    }

    /// The context for the next write of `writer` to a key.
    pub(crate) fn context(&self, writer: NodeId, key: &str, state: &Snapshot) -> Vec<Dot> {
        let Some(siblings) = self.keys.get(key) else { return Vec::new() };
        let mut context = BTreeMap::new();
        if let Some(earlier) = latest(state, writer, key) {
            for dot in earlier.tag.context() {
                // If a writer wrote the key again, and the node has seen that, no relevant log contains its earlier write.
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
                let stands = self.current.iter().find(|standing| standing.writer == dot.writer);
                self.waiting.push(Waiting { dot, taken: stands.map_or(0, |standing| standing.counter) });
            }
        }
    }

    fn waits(&self, writer: NodeId) -> Option<Waiting> {
        self.waiting.iter().find(|waiting| waiting.dot.writer == writer).copied()
    }

    /// Takes in the waiting writes whose contexts contain only known writes that do not have to wait themselves.
    fn apply_waiting(&mut self, key: &str, state: StateAfter<'_>) -> ApplyResult {
        let mut ready: Vec<&Entry> =
            self.waiting.iter().filter_map(|waiting| state.state.entry(waiting.dot)).collect();
        // Two writes may name each other's earlier writes. So all start as ready, and the loop removes those that are not.
        loop {
            let known = |dot: &Dot| {
                let has_come = self.waits(dot.writer).is_none_or(|waiting| {
                    dot.counter <= waiting.taken || ready.iter().any(|entry| entry.dot == waiting.dot)
                });
                has_come && has_write_or_successor(state, *dot, key)
            };
            let still_ready: Vec<&Entry> =
                ready.iter().copied().filter(|entry| entry.tag.context().iter().all(known)).collect();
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

    /// These writes count from now on. All writes that they supersede are known.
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

/// Whether `entry` replaces another write of its writer, or has it in its context.
fn supersedes(entry: &Entry, dot: Dot) -> bool {
    let mut seen = entry.tag.context().iter().chain([&entry.dot]);
    entry.dot != dot && seen.any(|seen| seen.writer == dot.writer && seen.counter >= dot.counter)
}

/// Whether `entry` lacks a part of the context of the write that it will replace in `state`.
/// The writes of this part then count again.
pub(super) fn loses_context(state: &Snapshot, entry: &Entry) -> bool {
    let Some(replaced) = latest(state, entry.dot.writer, &entry.key) else { return false };
    replaced.dot.counter >> COUNTER_BITS < entry.dot.counter >> COUNTER_BITS
        && replaced.tag.context().iter().any(|dot| !supersedes(entry, *dot) && state.entry(*dot).is_some())
}

/// Whether the log of a writer contains a write to a key, or a later one that replaced it. Other later writes mean
/// nothing: the write that replaced it may still be under way.
fn has_write_or_successor(state: StateAfter<'_>, dot: Dot, key: &str) -> bool {
    let mut later = state.log(dot.writer).iter().rev().take_while(|entry| entry.dot.counter >= dot.counter);
    later.any(|entry| *entry.key == *key)
}

/// The latest write of a writer to a key.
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
    use crate::replication::store::NodeStore;

    const KEY: &str = "@k";
    const WRITERS: u32 = 5;

    /// Several nodes, with a naive record of what each write had seen: the set of all writes before it.
    #[derive(Default)]
    struct Model {
        stores: Vec<NodeStore>,
        /// The writes that each node counts.
        applied: Vec<BTreeSet<Dot>>,
        reported: Vec<BTreeSet<(Dot, Dot)>>,
        histories: BTreeMap<Dot, BTreeSet<Dot>>,
        most_named: usize,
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
            let entry = entry.expect("there is room");
            if key == KEY {
                let seen =
                    self.applied[node].iter().filter_map(|dot| self.histories.get(dot)).flatten().copied();
                self.histories.insert(entry.dot, seen.chain([entry.dot]).collect());
                self.most_named = self.most_named.max(entry.tag.context().len());
            }
            let outcome = self.stores[node].resolve_local_write(entry.dot);
            self.note(node, outcome);
        }

        fn compact(&mut self, node: usize) {
            self.stores[node].compact(NodeId(node as u32), 0).expect("there is room");
        }

        /// Sends a node at most `most` writes of a writer that another node has and it lacks.
        fn tell(&mut self, from: usize, to: usize, writer: u32, most: usize) {
            let version = self.stores[to].version(NodeId(writer));
            let log = self.stores[from].log(NodeId(writer)).iter();
            let lacks: Vec<Entry> =
                log.filter(|entry| entry.dot.counter > version).take(most).cloned().collect();
            self.stores[to].apply(&lacks);
            lacks.iter().for_each(|entry| self.take_in(to, entry.dot));
        }

        fn take_in(&mut self, node: usize, dot: Dot) {
            let outcome = self.stores[node].resolve_write(dot);
            self.note(node, outcome);
        }

        fn note(&mut self, node: usize, outcome: Option<ApplyResult>) {
            if let Some(outcome) = outcome {
                self.applied[node].extend(outcome.applied);
                self.reported[node].extend(outcome.conflicts);
            }
            let standing = self.stores[node].current_siblings(KEY);
            for (at, first) in standing.iter().enumerate() {
                for second in &standing[at + 1..] {
                    assert!(self.reported[node].contains(&(*first, *second)), "both stand at {node}");
                }
            }
        }

        fn tell_all(&mut self, rotation: u32) {
            for _ in 0..2 {
                for (from, to) in (0..WRITERS).flat_map(|from| (0..WRITERS).map(move |to| (from, to))) {
                    for writer in 0..WRITERS {
                        let from = (from + rotation) % WRITERS;
                        let to = (to + 2 * rotation) % WRITERS;
                        self.tell(from as usize, to as usize, (writer + rotation) % WRITERS, usize::MAX);
                    }
                }
            }
        }

        fn are_concurrent(&self, first: Dot, second: Dot) -> bool {
            !self.histories[&first].contains(&second) && !self.histories[&second].contains(&first)
        }

        /// Whether a reported pair represents this one.
        fn is_reported(&self, first: Dot, second: Dot) -> bool {
            let has_seen = |dot: &Dot, other: Dot| self.histories[dot].contains(&other);
            let histories = &self.histories;
            assert!(histories.contains_key(&first));
            self.reported.iter().flatten().any(|(left, right)| {
                let stands = |left, right| {
                    has_seen(left, first)
                        && !has_seen(right, first)
                        && has_seen(right, second)
                        && !has_seen(left, second)
                };
                stands(left, right) || stands(right, left)
            })
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(400))]

        /// The model keeps the whole history of each write.
        /// In any order of arrival, all nodes agree with it in the end, each conflict is real, and none is missed.
        #[test]
        fn dotted_version_vectors_say_what_whole_histories_say(
            steps in proptest::collection::vec((0usize..5, 0usize..5, 0u32..5, 0u8..11, 1usize..4), 1..120),
            rotation in 0u32..5,
        ) {
            let mut model = Model::new();
            for (node, peer, writer, what, most) in steps {
                match what {
                    0 | 1 => model.write(node, KEY, false),
                    2 => model.write(node, KEY, true),
                    3 => model.write(node, "own", false),
                    4 => model.compact(node),
                    5 => (0..WRITERS).for_each(|writer| model.tell(node, peer, writer, usize::MAX)),
                    _ => model.tell(node, peer, writer, most),
                }
            }
            model.tell_all(rotation);
            let writes: Vec<Dot> = model.histories.keys().copied().collect();
            let unseen = |dot: &&Dot| !model.histories.iter().any(|(by, seen)| by != *dot && seen.contains(dot));
            let maximal: Vec<Dot> = writes.iter().filter(unseen).copied().collect();
            for store in &model.stores {
                prop_assert_eq!(store.current_siblings(KEY), &maximal[..]);
                prop_assert_eq!(store.hash(), model.stores[0].hash());
            }
            for (first, second) in model.reported.iter().flatten() {
                prop_assert!(model.are_concurrent(*first, *second), "{first:?} and {second:?} are no conflict");
            }
            for (at, first) in writes.iter().enumerate() {
                for second in writes[at + 1..].iter().filter(|second| model.are_concurrent(*first, **second)) {
                    prop_assert!(model.is_reported(*first, *second), "{first:?} and {second:?} were missed");
                }
            }
            prop_assert!(model.most_named < WRITERS as usize);
        }
    }

    #[test]
    fn a_write_that_saw_both_sides_of_a_conflict_ends_it() {
        let mut model = Model::new();
        model.write(0, KEY, false);
        model.write(1, KEY, true);
        model.tell(0, 1, 0, 1);
        let first = Dot { writer: NodeId(0), counter: 1 };
        let second = Dot { writer: NodeId(1), counter: 1 };
        assert_eq!(model.stores[1].current_siblings(KEY), [first, second]);
        assert!(model.stores[1].has(NodeId(1), KEY), "one side has a value");
        model.write(1, KEY, true);
        let resolved = Dot { writer: NodeId(1), counter: 2 };
        assert_eq!(model.stores[1].current_siblings(KEY), [resolved]);
        assert!(!model.stores[1].has(NodeId(1), KEY));
        // This write can arrive before the writes that it saw. Then it waits.
        model.tell(1, 2, 1, 5);
        assert_eq!(model.stores[2].current_siblings(KEY), []);
        model.tell(0, 2, 0, 5);
        assert_eq!(model.stores[2].current_siblings(KEY), [resolved]);
        assert_eq!(model.reported[2], BTreeSet::new());
    }

    /// Node 1 replaces a write of node 0, restarts, and writes again without knowing either. Node 3 never sees its first write.
    #[test]
    fn nodes_agree_on_a_key_whose_restarted_writer_forgot_its_context() {
        let mut model = Model::new();
        model.write(0, KEY, false);
        (1..4).for_each(|node| model.tell(0, node, 0, 1));
        model.write(1, KEY, false);
        model.tell(1, 2, 1, 1);
        let again =
            NodeStore::default().write(NodeId(1), 1 << 32, KEY.into(), [7].into()).expect("there is room");
        for store in &mut model.stores[2..4] {
            store.apply(std::slice::from_ref(&again));
            store.resolve_write(again.dot);
            assert_eq!(store.current_siblings(KEY), [Dot { writer: NodeId(0), counter: 1 }, again.dot]);
        }
    }

    #[test]
    fn a_context_has_a_bound_and_what_it_leaves_out_stays_in_conflict() {
        let many = MAX_CONTEXT as u32 + 20;
        let mut store = NodeStore::default();
        for writer in 0..many {
            let entry = Entry {
                dot: Dot { writer: NodeId(writer), counter: 1 },
                key: Arc::from(KEY),
                value: Arc::from([]),
                tag: rumormill_protocol::Tag::default(),
            };
            store.apply(std::slice::from_ref(&entry));
            store.resolve_write(entry.dot);
        }
        assert_eq!(store.current_siblings(KEY).len(), many as usize);
        let me = NodeId(5_000);
        for stands in [21, 21] {
            let entry = store.write(me, 0, Arc::from(KEY), Arc::from([])).expect("there is room");
            assert_eq!(entry.tag.context().len(), MAX_CONTEXT);
            store.resolve_local_write(entry.dot);
            assert_eq!(store.current_siblings(KEY).len(), stands);
        }
        // Another writer's next write supersedes those too.
        let entry = store.write(NodeId(5_001), 0, Arc::from(KEY), Arc::from([])).expect("there is room");
        store.resolve_local_write(entry.dot);
        assert_eq!(store.current_siblings(KEY), [entry.dot]);
    }
}
