//! Determines which keys must still exist at the end of a run.
//!
//! A key must persist if it ever reached a *survivor*, a node that stays up until the end. Survivors are
//! known in advance from the fault plan, so one counter per writer generation covers most keys.
//!
//! In a rolling restart, no node is a survivor at first. Some node is always up, though, so a key that every
//! live node has had must persist too.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rumormill_net::{StateQuery, StateReport, WriterStatus};
use rumormill_protocol::{Dot, Key, KeyExpiry, NodeId, NodeSet, Time, is_multi_writer};
use rumormill_scenario::Case;

use super::{Generations, GroundTruth, WriteRequest, Writes};

/// How long any protocol has to keep a tombstone, so that it reaches every node.
const SPREADING_TIME: Duration = Duration::from_secs(5);

/// The keys of all writers. Shared keys belong to no writer, and are omitted.
#[derive(Debug, Default)]
pub(crate) struct ExpectedKeys {
    expiry: KeyExpiry,
    /// By node ID.
    writers: Vec<WriterKeys>,
    /// The keys that need not persist yet.
    spreading: SpreadingKeys,
}

#[derive(Debug, Default)]
struct WriterKeys {
    initial_keys: Arc<BTreeSet<Key>>,
    /// How many more times the node will go down.
    remaining_stops: usize,
    /// When the node last went down.
    stopped_at: Option<Time>,
    has_announced_leave: bool,
    /// The number of its deletes in the measured phase.
    deletes: u64,
    ended: Vec<GenerationWrites>,
    current: GenerationWrites,
    /// The protocol may drop the keys of the generations before this one.
    first_retained_generation: usize,
    last_leave: Option<Leave>,
    /// For each key that the run has written, the version from which it exists. `None` after a delete.
    keys: BTreeMap<Key, Option<RequiredVersion>>,
    /// The hash of the last put to each key, since the writer last came up.
    values: BTreeMap<Key, u64>,
}

/// A graceful leave. The writer keeps its keys if all nodes learn of its return before they expire.
#[derive(Clone, Copy, Debug)]
struct Leave {
    expires_at: Time,
    /// The first generation whose keys were retained until the leave.
    first_generation: usize,
}

/// The writes of one generation of a writer.
#[derive(Clone, Copy, Debug, Default)]
struct GenerationWrites {
    /// The counter of the last write. 0 if there is none.
    last: u64,
    /// The counter up to which the writes must persist.
    required: u64,
}

/// The version at which a key exists: any node with this generation's writes up to `counter` has the key.
#[derive(Clone, Copy, Debug)]
struct RequiredVersion {
    generation: usize,
    counter: u64,
}

impl ExpectedKeys {
    pub(crate) fn new(case: &Case, nodes: usize, versions: &[u64], keys: &[Arc<BTreeSet<Key>>]) -> Self {
        let mut writers = Vec::new();
        writers.resize_with(nodes, WriterKeys::default);
        for node in case.plan().stopped_nodes() {
            if let Some(writer) = writers.get_mut(node.index()) {
                writer.remaining_stops += 1;
            }
        }

        for (index, (writer, &version)) in writers.iter_mut().zip(versions).enumerate() {
            writer.initial_keys = keys.get(index).cloned().unwrap_or_default();
            if index < case.cluster.nodes && version > 0 {
                writer.record_write(version);
            }
        }

        Self { expiry: case.subject().state.key_expiry, writers, spreading: SpreadingKeys::default() }
    }

    /// Records a write. Initial writes have no request.
    pub(crate) fn record_write(&mut self, dot: Dot, request: Option<&WriteRequest>, writes: &Writes) {
        let Some(writer) = self.writers.get_mut(dot.writer.index()) else { return };
        writer.record_write(dot.counter);
        writer.deletes += u64::from(
            request.is_some_and(|request| request.value_bytes.is_none() && writes.counts(request.at)),
        );

        let Some(request) = request.filter(|request| !is_multi_writer(&request.key)) else { return };
        if request.value_bytes.is_none() {
            return self.record_delete(dot.writer, request.key.clone());
        }

        writer.values.insert(request.key.clone(), request.hash);
        let earlier = writer.required_version(&request.key, writes.last_initial(dot.writer));
        // This write may supersede the earlier one in flight, so the earlier version only suffices if it has
        // already reached a survivor.
        if earlier.is_some_and(|required| writer.has_survived(required, writer.first_retained_generation)) {
            return;
        }

        let generation = writer.ended.len();
        writer.keys.insert(request.key.clone(), Some(RequiredVersion { generation, counter: dot.counter }));
        if earlier.is_some_and(|required| required.generation < generation) {
            self.spreading.remove(&(dot.writer, request.key.clone()));
        }
        if writer.remaining_stops > 0 && writes.are_ordered() {
            self.spreading.record_put(dot, &request.key);
        }
    }

    pub(crate) fn record_delete(&mut self, writer: NodeId, key: Key) {
        self.spreading.remove(&(writer, key.clone()));
        if let Some(writer) = self.writers.get_mut(writer.index()) {
            writer.keys.insert(key, None);
        }
    }

    /// The deleted keys with their writers.
    pub(crate) fn deleted(&self) -> impl Iterator<Item = (NodeId, Key)> {
        (0..).map(NodeId).zip(&self.writers).flat_map(|(node, writer)| {
            writer
                .keys
                .iter()
                .filter(|(_, required)| required.is_none())
                .map(move |(key, _)| (node, key.clone()))
        })
    }

    pub(crate) fn will_stop(&self, node: NodeId) -> bool {
        self.writers.get(node.index()).is_some_and(|writer| writer.remaining_stops > 0)
    }

    /// Records that some nodes have `dot` and all earlier writes of that generation, apart from superseded
    /// ones.
    #[inline]
    pub(crate) fn record_stored(&mut self, dot: Dot, arrivals: &[(NodeId, Time)], generations: &Generations) {
        if self.follows_copies_of(dot.writer) {
            self.record_copies(dot, arrivals, generations);
        }
    }

    /// Whether it matters which nodes have a writer's writes. One that never goes down is itself a survivor, so all
    /// its writes must persist.
    #[inline]
    pub(crate) fn follows_copies_of(&self, writer: NodeId) -> bool {
        self.writers
            .get(writer.index())
            .is_some_and(|writer| writer.remaining_stops > 0 || !writer.ended.is_empty())
    }

    // Keeps the common case in `record_stored` small enough to inline.
    #[inline(never)]
    fn record_copies(&mut self, dot: Dot, arrivals: &[(NodeId, Time)], generations: &Generations) {
        let nodes =
            || arrivals.iter().map(|&(node, _)| node).filter(|node| node.index() < generations.nodes());
        let has_survivor = nodes().any(|node| !self.will_stop(node));
        if has_survivor {
            self.require(dot);
        }

        if let Some((key, is_everywhere)) = self.spreading.record_applied(dot, nodes(), generations)
            && (has_survivor || is_everywhere)
        {
            self.require_key(&key);
        }
    }

    /// Records that a spreading key must persist, even if its latest value doesn't.
    fn require_key(&mut self, key: &OwnedKey) {
        let Some(first) = self.spreading.remove(key) else { return };
        if let Some(Some(required)) = self.writers[first.writer.index()].keys.get_mut(&key.1) {
            required.counter = first.counter;
        }
        self.require(first);
    }

    /// Records that `dot` and the earlier writes of its generation must persist.
    pub(crate) fn require(&mut self, dot: Dot) {
        let Some(writer) = self.writers.get_mut(dot.writer.index()) else { return };
        let ended = writer.ended.iter_mut().find(|generation| dot.counter <= generation.last);
        let generation = ended.unwrap_or(&mut writer.current);
        generation.required = generation.required.max(dot.counter);
    }

    /// Records that `node` goes down. `generations` must still count it as up.
    pub(crate) fn record_down(&mut self, node: NodeId, at: Time, generations: &Generations) {
        for key in self.spreading.record_down(node, generations) {
            self.require_key(&key);
        }

        let Some(writer) = self.writers.get_mut(node.index()) else { return };
        writer.remaining_stops = writer.remaining_stops.saturating_sub(1);
        writer.stopped_at = Some(at);
        writer.values.clear();
        writer.ended.push(std::mem::take(&mut writer.current));
        if self.expiry.after_restart {
            writer.first_retained_generation = writer.ended.len();
        }
    }

    /// Records that the last node with the cluster's state went down, so that no earlier write has to persist.
    pub(crate) fn record_extinction(&mut self) {
        for generation in self.writers.iter_mut().flat_map(|writer| &mut writer.ended) {
            generation.required = 0;
        }
    }

    /// Records that the node that just went down left gracefully.
    pub(crate) fn record_leave(&mut self, node: NodeId, at: Time) {
        let Some(writer) = self.writers.get_mut(node.index()) else { return };
        writer.has_announced_leave = true;
        if let Some(retention) = self.expiry.after_leave
            && !self.expiry.after_restart
        {
            writer.last_leave = Some(Leave {
                expires_at: at + retention,
                first_generation: writer.first_retained_generation,
            });
            writer.first_retained_generation = writer.ended.len();
        }
    }

    /// Builds the query for comparing the nodes' state at `at`.
    pub(crate) fn query(&self, at: Time, truth: &GroundTruth) -> StateQuery {
        let measured = truth.measured.end - truth.measured.start;
        let halfway = truth.measured.start + measured / 2;

        let mut writers = Vec::new();
        for (node, writer) in (0..).map(NodeId).zip(&self.writers) {
            let is_up = truth.generations.is_up_now(node);
            let last_write = (is_up && writer.current.last > 0).then_some(writer.current.last);
            writers.push(WriterStatus {
                is_up,
                is_gone: !is_up && self.is_retained_after_stop(writer, halfway),
                recent_deletes: (writer.deletes as f64 * SPREADING_TIME.div_duration_f64(measured)).ceil()
                    as usize,
                may_be_dropped: self.may_be_dropped(writer, is_up, at),
                last_write,
            });
        }
        StateQuery { writers }
    }

    /// Whether a writer stopped before `at`, and its keys are still around then. The declared retention allows
    /// for a clock that runs twice as fast.
    fn is_retained_after_stop(&self, writer: &WriterKeys, at: Time) -> bool {
        let stopped_at = writer.stopped_at.unwrap_or(Time::ZERO);
        let retention = self.expiry.after_leave.filter(|_| writer.has_announced_leave);
        stopped_at < at && retention.is_none_or(|retention| at < stopped_at + 2 * retention)
    }

    fn may_be_dropped(&self, writer: &WriterKeys, is_up: bool, at: Time) -> bool {
        let Some(stopped_at) = writer.stopped_at else { return false };
        if is_up {
            // Until its first write, a restarted writer has only keys of earlier generations.
            return self.expiry.after_restart && writer.current.last == 0;
        }
        let has_passed = |retention| at >= stopped_at + retention;
        writer.has_announced_leave && self.expiry.after_leave.is_some_and(has_passed)
    }

    /// Counts the live writers' keys that must persist but are missing from `report`, or lack their last
    /// value in it.
    pub(crate) fn count_lost(&self, report: &StateReport, truth: &GroundTruth) -> u64 {
        let mut lost = 0;
        for (node, writer) in (0..).map(NodeId).zip(&self.writers) {
            if !truth.generations.is_up_now(node) {
                continue;
            }

            let first_generation = match writer.last_leave.zip(truth.generations.known_to_all_at(node)) {
                Some((leave, returned_at)) if returned_at < leave.expires_at => leave.first_generation,
                _ => writer.first_retained_generation,
            };

            let held = report.keys.get(&node);
            let unwritten = writer.initial_keys.iter().filter(|key| !writer.keys.contains_key(*key));
            for key in unwritten.chain(writer.keys.keys()) {
                // Replicas that all decode or order writes wrongly still agree with each other.
                let has_wrong_value =
                    writer.values.get(key).is_some_and(|hash| !report.writes.contains(hash));
                if has_wrong_value || held.is_none_or(|held| !held.contains(key)) {
                    let required = writer.required_version(key, truth.writes.last_initial(node));
                    lost += u64::from(
                        required.is_some_and(|required| writer.has_survived(required, first_generation)),
                    );
                }
            }
        }
        lost
    }
}

impl WriterKeys {
    const fn record_write(&mut self, counter: u64) {
        self.current.last = counter;
        if self.remaining_stops == 0 {
            self.current.required = u64::MAX;
        }
    }

    /// `None` if the key is deleted, or was never written.
    fn required_version(&self, key: &Key, last_initial: u64) -> Option<RequiredVersion> {
        if let Some(&required) = self.keys.get(key) {
            return required;
        }
        self.initial_keys.contains(key).then_some(RequiredVersion { generation: 0, counter: last_initial })
    }

    fn has_survived(&self, required: RequiredVersion, first_generation: usize) -> bool {
        let generation = self.ended.get(required.generation).unwrap_or(&self.current);
        required.generation >= first_generation && required.counter <= generation.required
    }
}

/// A key with its writer.
pub(super) type OwnedKey = (NodeId, Key);

/// Holders are tracked per key rather than per write, because a key that is overwritten faster than it
/// spreads can reach every node although none of its values does.
#[derive(Debug, Default)]
pub(super) struct SpreadingKeys {
    keys: BTreeMap<OwnedKey, SpreadingKey>,
    by_write: BTreeMap<Dot, OwnedKey>,
}

#[derive(Debug, Default)]
struct SpreadingKey {
    writes: Vec<Dot>,
    /// The live nodes that have any of the writes.
    holders: NodeSet,
}

impl SpreadingKeys {
    pub(super) fn record_put(&mut self, dot: Dot, key: &Key) {
        let spreading = self.keys.entry((dot.writer, key.clone())).or_default();
        spreading.writes.push(dot);
        spreading.holders.insert(dot.writer);
        self.by_write.insert(dot, (dot.writer, key.clone()));
    }

    /// Records that `nodes` have applied `dot`. Returns its key, if that is tracked, and whether every live
    /// node has it.
    pub(super) fn record_applied(
        &mut self,
        dot: Dot,
        nodes: impl Iterator<Item = NodeId>,
        generations: &Generations,
    ) -> Option<(OwnedKey, bool)> {
        let key = self.by_write.get(&dot)?;
        let holders = &mut self.keys.get_mut(key)?.holders;
        for node in nodes.filter(|&node| generations.is_up_now(node)) {
            holders.insert(node);
        }
        Some((key.clone(), holders.count() >= generations.count_up()))
    }

    /// Records that `node` is about to go down, and returns the keys that every live node has until then.
    pub(super) fn record_down(&mut self, node: NodeId, generations: &Generations) -> Vec<OwnedKey> {
        let mut everywhere = Vec::new();
        for (key, spreading) in &mut self.keys {
            if spreading.holders.count() >= generations.count_up() {
                everywhere.push(key.clone());
            }
            spreading.holders.remove(node);
        }
        everywhere
    }

    /// Stops tracking a key, and returns its first write.
    pub(super) fn remove(&mut self, key: &OwnedKey) -> Option<Dot> {
        let writes = self.keys.remove(key)?.writes;
        for dot in &writes {
            self.by_write.remove(dot);
        }
        writes.first().copied()
    }
}
