//! The keys that a cluster must still have at the end.
//!
//! A key must stay if a *survivor* has had it: a node that stays up until the end. The plan of the faults
//! tells in advance which nodes these are. So one counter for each generation of a writer is enough,
//! instead of the holders of each key.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_net::{ContentQuery, ContentReport, ContentRole};
use rumormill_protocol::{Dot, Key, KeyExpiry, NodeId, Time, is_shared};
use rumormill_scenario::Scenario;

use super::{GroundTruth, WriteRequest};
use crate::InitialState;

/// The keys of all writers. Shared keys belong to no writer, and are left out.
#[derive(Debug, Default)]
pub(crate) struct ExpectedKeys {
    expiry: KeyExpiry,
    initial_keys: BTreeSet<Key>,
    /// By node number.
    writers: Vec<WriterKeys>,
}

#[derive(Debug, Default)]
struct WriterKeys {
    has_initial_keys: bool,
    /// How often the node will still go down.
    stops_ahead: usize,
    /// The time at which the node last went down.
    stopped_at: Option<Time>,
    has_announced_leave: bool,
    ended: Vec<GenerationWrites>,
    current: GenerationWrites,
    /// The protocol may drop the keys of the generations before this one.
    first_kept_generation: usize,
    /// For each key that the run has written, the write that proves its existence. `None` after a delete.
    keys: BTreeMap<Key, Option<Proof>>,
}

/// The writes of one generation of a writer.
#[derive(Clone, Copy, Debug, Default)]
struct GenerationWrites {
    /// The counter of the last write. 0 if there is none.
    last: u64,
    /// The highest counter that a survivor has had.
    survived: u64,
}

/// A node has a key if it has the writes of this generation up to this counter.
#[derive(Clone, Copy, Debug)]
struct Proof {
    generation: usize,
    counter: u64,
}

impl ExpectedKeys {
    pub(crate) fn new(scenario: &Scenario, start: &InitialState) -> Self {
        let mut writers = Vec::new();
        writers.resize_with(start.nodes, WriterKeys::default);
        for node in scenario.plan.stops() {
            if let Some(writer) = writers.get_mut(node.index()) {
                writer.stops_ahead += 1;
            }
        }
        for (index, (writer, &version)) in writers.iter_mut().zip(&start.initial_versions).enumerate() {
            writer.has_initial_keys = version > 0;
            if index < scenario.cluster.nodes && version > 0 {
                writer.record_write(version);
            }
        }
        Self { expiry: scenario.node.traits.key_expiry, initial_keys: start.initial_keys.clone(), writers }
    }

    /// A writer made a write. Initial writes have no request. `last_initial` is the counter of the writer's last initial write.
    pub(crate) fn record_write(&mut self, dot: Dot, request: Option<&WriteRequest>, last_initial: u64) {
        let Some(writer) = self.writers.get_mut(dot.writer.index()) else { return };
        writer.record_write(dot.counter);
        let Some(request) = request.filter(|request| !is_shared(&request.key)) else { return };
        if request.value_bytes.is_none() {
            return self.record_delete(dot.writer, request.key.clone());
        }
        let earlier = writer.proof(&request.key, &self.initial_keys, last_initial);
        // A node can skip a write that this one replaces. So the earlier proof holds only if a survivor already has it.
        if !earlier.is_some_and(|proof| writer.has_survived(proof)) {
            let proof = Proof { generation: writer.ended.len(), counter: dot.counter };
            writer.keys.insert(request.key.clone(), Some(proof));
        }
    }

    pub(crate) fn record_delete(&mut self, writer: NodeId, key: Key) {
        if let Some(writer) = self.writers.get_mut(writer.index()) {
            writer.keys.insert(key, None);
        }
    }

    /// The deleted keys with their writers.
    pub(crate) fn deleted(&self) -> impl Iterator<Item = (NodeId, Key)> {
        (0..).map(NodeId).zip(&self.writers).flat_map(|(node, writer)| {
            writer.keys.iter().filter(|(_, proof)| proof.is_none()).map(move |(key, _)| (node, key.clone()))
        })
    }

    /// A live node has a write, and the earlier ones of the same generation that no later write has replaced.
    #[inline]
    pub(crate) fn record_held(&mut self, node: NodeId, dot: Dot) {
        let Some(writer) = self.writers.get(dot.writer.index()) else { return };
        // A writer that never goes down is the survivor of all its writes.
        let needs_survivor = writer.stops_ahead > 0 || !writer.ended.is_empty();
        if needs_survivor && self.writers.get(node.index()).is_some_and(|node| node.stops_ahead == 0) {
            let writer = &mut self.writers[dot.writer.index()];
            let ended = writer.ended.iter_mut().find(|generation| dot.counter <= generation.last);
            let generation = ended.unwrap_or(&mut writer.current);
            generation.survived = generation.survived.max(dot.counter);
        }
    }

    pub(crate) fn record_down(&mut self, node: NodeId, at: Time) {
        let Some(writer) = self.writers.get_mut(node.index()) else { return };
        writer.stops_ahead = writer.stops_ahead.saturating_sub(1);
        writer.stopped_at = Some(at);
        writer.ended.push(std::mem::take(&mut writer.current));
        if self.expiry.after_restart {
            writer.first_kept_generation = writer.ended.len();
        }
    }

    /// A node that has just gone down has said goodbye.
    pub(crate) fn record_leave(&mut self, node: NodeId) {
        let Some(writer) = self.writers.get_mut(node.index()) else { return };
        writer.has_announced_leave = true;
        if self.expiry.after_leave.is_some() {
            writer.first_kept_generation = writer.ended.len();
        }
    }

    /// The question that compares the nodes at this time.
    pub(crate) fn query(&self, at: Time, truth: &GroundTruth) -> ContentQuery {
        let mut roles = Vec::new();
        for (node, writer) in (0..).map(NodeId).zip(&self.writers) {
            let is_up = truth.generations.is_up_at_end(node);
            let last_write = (is_up && writer.current.last > 0).then_some(writer.current.last);
            roles.push(ContentRole {
                is_up,
                may_be_dropped: self.may_be_dropped(writer, is_up, at),
                last_write,
            });
        }
        ContentQuery { roles }
    }

    fn may_be_dropped(&self, writer: &WriterKeys, is_up: bool, at: Time) -> bool {
        let Some(stopped_at) = writer.stopped_at else { return false };
        if is_up {
            // Until its first write, a restarted writer has only keys of earlier generations.
            return self.expiry.after_restart && writer.current.last == 0;
        }
        let has_passed = |kept_for| at >= stopped_at + kept_for;
        writer.has_announced_leave && self.expiry.after_leave.is_some_and(has_passed)
    }

    /// The number of keys of live writers that a survivor has had, and that the report lacks.
    pub(crate) fn count_lost(&self, report: &ContentReport, truth: &GroundTruth) -> u64 {
        let mut lost = 0;
        for (node, writer) in (0..).map(NodeId).zip(&self.writers) {
            if !truth.generations.is_up_at_end(node) {
                continue;
            }
            let held = report.keys.get(&node);
            let unwritten = self.initial_keys.iter().filter(|key| !writer.keys.contains_key(*key));
            for key in unwritten.chain(writer.keys.keys()) {
                if held.is_none_or(|held| !held.contains(key)) {
                    let proof = writer.proof(key, &self.initial_keys, truth.writes.last_initial(node));
                    lost += u64::from(proof.is_some_and(|proof| writer.has_survived(proof)));
                }
            }
        }
        lost
    }
}

impl WriterKeys {
    const fn record_write(&mut self, counter: u64) {
        self.current.last = counter;
        if self.stops_ahead == 0 {
            self.current.survived = u64::MAX;
        }
    }

    /// `None` if the key is deleted, or was never written.
    fn proof(&self, key: &Key, initial_keys: &BTreeSet<Key>, last_initial: u64) -> Option<Proof> {
        if let Some(&proof) = self.keys.get(key) {
            return proof;
        }
        let is_initial = self.has_initial_keys && initial_keys.contains(key);
        is_initial.then_some(Proof { generation: 0, counter: last_initial })
    }

    fn has_survived(&self, proof: Proof) -> bool {
        let generation = self.ended.get(proof.generation).unwrap_or(&self.current);
        proof.generation >= self.first_kept_generation && proof.counter <= generation.survived
    }
}
