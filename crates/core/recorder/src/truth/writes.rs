//! Tracks each write until all nodes have it.

mod forgotten;
mod outcome;
mod reach;
mod spread;

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use fixedbitset::FixedBitSet;
use rumormill_protocol::{Dot, Key, NodeId, NodeSet, RejectReason, Time, is_multi_writer};
use rumormill_results::{OutcomeCounts, WriteOutcome};

use super::receivers::Receivers;
use forgotten::{ForgottenOutcomes, ForgottenWrites};
pub(crate) use reach::WriteCoverage;
use spread::Spread;

/// The shortest time for which a write stays open. Events of different nodes come only roughly in order.
const MIN_WAIT: Duration = Duration::from_secs(1);

/// How long to wait for an unordered write before treating it as undelivered.
const MAX_WAIT: Duration = Duration::from_secs(300);

/// Tracks writes and their deliveries, with one entry per delivery of an open write.
///
/// A write is *open* until the recorder passes it to the collectors and calls [`forget`](Self::forget). It
/// *counts* if it was scheduled during the measured phase.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    /// Writes with a scheduled time in this range count.
    counted_period: Range<Time>,
    /// Indexed by node ID: the planned last initial write. Initial writes do not count.
    initial_versions: Vec<u64>,
    /// The last initial write that each writer actually reported.
    initial: BTreeMap<NodeId, u64>,
    /// The last write of each writer in earlier runs on the same cluster.
    earlier_runs: BTreeMap<NodeId, u64>,
    /// The number of the last requested write.
    last_number: u64,
    /// The number of requested writes that count.
    offered_count: u64,
    /// Requested writes that haven't been issued yet, by sequence number.
    pending: BTreeMap<u64, WriteRequest>,
    open: BTreeMap<Dot, OpenWrite>,
    /// The latest open write to each key, by the owner of the key. Shared keys have no owner.
    latest_by_key: BTreeMap<(Option<NodeId>, Key), Dot>,
    forgotten: BTreeMap<NodeId, ForgottenWrites>,
    /// The last graceful leave of each node, if that lets its keys expire.
    leaves: BTreeMap<NodeId, Leave>,
    /// Writes that count but were rejected, by reason.
    rejections: BTreeMap<RejectReason, u64>,
    /// The outcomes of counted writes whose deliveries aren't followed.
    untracked: OutcomeCounts<WriteOutcome>,
    /// Whether latencies start when the origin has the write, instead of at the scheduled time.
    pub(crate) measures_latency_from_issue: bool,
    model: DeliveryModel,
    /// Whether the nodes are a key-value store that may turn out to have no ordered log.
    pub(crate) tracks_keys: bool,
    /// Whether nodes may join or restart.
    pub(crate) expects_new_nodes: bool,
    /// Whether the protocol drops a writer's keys when it restarts.
    pub(crate) expire_on_restart: bool,
    /// Nodes that are ignored both as writers and as receivers.
    pub(crate) ignored_nodes: NodeSet,
    /// Whether the final inspection took place. It does not if the run is interrupted.
    is_inspected: bool,
}

/// What a node has once it has received a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum DeliveryModel {
    /// All earlier writes of the same writer. This holds until a node reports a write on its own.
    #[default]
    Log,
    /// That writer's earlier writes to the same key. Nodes that start later must receive it too.
    Store,
    /// Only that write.
    Broadcast,
}

/// A graceful leave, after which nodes may drop the earlier writes.
#[derive(Clone, Copy, Debug)]
struct Leave {
    at: Time,
    /// Until then, nodes must keep the writes that they have.
    expires_at: Time,
    /// The writer's last write before it left.
    last_counter: u64,
}

/// A write that the coordinator has asked a node to issue.
#[derive(Debug)]
pub(crate) struct WriteRequest {
    pub(crate) writer: NodeId,
    /// The scheduled time.
    pub(crate) at: Time,
    pub(crate) key: Key,
    /// `None` for a delete.
    pub(crate) value_bytes: Option<usize>,
    /// Its [`write_hash`](rumormill_net::write_hash).
    pub(crate) hash: u64,
}

/// A write with its arrivals. Reports from receivers can arrive before the report of the writer.
#[derive(Debug, Default)]
struct OpenWrite {
    request_number: u64,
    /// When it was due, which decides whether it counts.
    due_at: Time,
    /// When its latency starts. `None` unless it was requested and its writer has reported it.
    scheduled_at: Option<Time>,
    /// `None` unless it was requested.
    key: Option<Key>,
    value_bytes: usize,
    /// The time of the next write to the same key.
    replaced_at: Option<Time>,
    /// Number of nodes that applied it.
    count: usize,
    /// IDs of the nodes that applied it during the warm-up.
    early_receivers: FixedBitSet,
    /// The arrivals after the warm-up. Excludes nodes that got a later write of the same writer first.
    arrivals: Vec<(NodeId, Time)>,
    /// Whether a live node had it at the end.
    is_active: bool,
    /// Whether a live node was missing it at the end.
    is_missing: bool,
}

/// The state of a write after an arrival.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WriteProgress {
    /// The number of nodes that have applied it. 0 for writes that are not tracked.
    pub(crate) count: usize,
    /// The scheduled time, if the writer has reported the write.
    pub(crate) scheduled_at: Option<Time>,
}

/// The writes that earlier runs have issued on a cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteHistory {
    /// The last write of each writer.
    versions: BTreeMap<NodeId, u64>,
    last_number: u64,
    model: DeliveryModel,
}

impl Writes {
    pub(crate) fn new(counted: Range<Time>, initial_versions: Vec<u64>) -> Self {
        Self { counted_period: counted, initial_versions, ..Self::default() }
    }

    /// All writes until now, for the next run on the same cluster.
    pub(crate) fn history(&self) -> WriteHistory {
        let mut versions = self.initial.clone();
        let forgotten = self.forgotten.iter().map(|(&writer, writes)| Dot { writer, counter: writes.last() });
        for dot in forgotten.chain(self.open.keys().copied()) {
            let version = versions.entry(dot.writer).or_default();
            *version = dot.counter.max(*version);
        }
        WriteHistory { versions, last_number: self.last_number, model: self.model }
    }

    /// Continues after earlier runs. Their writes become initial writes.
    pub(crate) fn continue_after(&mut self, history: &WriteHistory) {
        self.initial.extend(&history.versions);
        self.earlier_runs.clone_from(&history.versions);
        self.last_number = history.last_number;
        self.model = history.model;
    }

    /// Whether a write was issued before this run, by an earlier run on the same cluster.
    pub(crate) fn is_from_earlier_run(&self, dot: Dot) -> bool {
        self.earlier_runs.get(&dot.writer).is_some_and(|&last| dot.counter <= last)
    }

    /// Registers a request and returns its sequence number.
    pub(crate) fn schedule_write(&mut self, request: WriteRequest) -> u64 {
        self.last_number += 1;
        if self.counts(request.at) {
            self.offered_count += 1;
        }
        self.pending.insert(self.last_number, request);
        self.last_number
    }

    pub(crate) const fn last_number(&self) -> u64 {
        self.last_number
    }

    /// The last initial write of a node.
    pub(crate) fn last_initial(&self, writer: NodeId) -> u64 {
        self.initial.get(&writer).or(self.initial_versions.get(writer.index())).copied().unwrap_or(0)
    }

    pub(crate) fn record_initial_write(&mut self, dot: Dot) {
        self.initial.insert(dot.writer, dot.counter);
    }

    /// Records an issued write and returns the matching request.
    pub(crate) fn record_write(&mut self, at: Time, number: u64, dot: Dot) -> Option<WriteRequest> {
        let request = self.pending.remove(&number);
        if let Some(request) = &request {
            let owner = (!is_multi_writer(&request.key)).then_some(dot.writer);
            let previous = self.latest_by_key.insert((owner, request.key.clone()), dot);
            if let Some(previous) = previous.and_then(|previous| self.open.get_mut(&previous)) {
                previous.replaced_at = Some(at);
            }
            if self.counts(request.at) && self.ignored_nodes.contains(dot.writer) {
                self.untracked.add(WriteOutcome::Unmeasured, 1);
            }
        }

        let write = self.open.entry(dot).or_default();
        write.request_number = number;
        write.due_at = request.as_ref().map_or(at, |request| request.at);
        write.value_bytes = request.as_ref().and_then(|request| request.value_bytes).unwrap_or(0);
        write.key = request.as_ref().map(|request| request.key.clone());
        write.scheduled_at =
            request.as_ref().map(|request| if self.measures_latency_from_issue { at } else { request.at });
        request
    }

    /// The number and the scheduled time of an open write. `None` for other writes.
    pub(crate) fn request(&self, dot: Dot) -> Option<(u64, Time)> {
        let write = self.open.get(&dot)?;
        write.scheduled_at.map(|scheduled| (write.request_number, scheduled))
    }

    /// The key of an open write, if keys are tracked.
    pub(crate) fn key(&self, dot: Dot) -> Option<&Key> {
        self.open.get(&dot)?.key.as_ref().filter(|_| self.tracks_keys)
    }

    /// The number of nodes that have applied an open write.
    pub(crate) fn count_applied(&self, dot: Dot) -> usize {
        self.open.get(&dot).map_or(0, |write| write.count)
    }

    pub(crate) fn record_rejection(&mut self, number: u64, reason: RejectReason) {
        let request = self.pending.remove(&number);
        if request.is_some_and(|request| self.counts(request.at)) {
            *self.rejections.entry(reason).or_default() += 1;
            self.untracked.add(WriteOutcome::Rejected, 1);
        }
    }

    /// The most frequent reason why nodes rejected writes.
    pub(crate) fn rejection(&self) -> Option<RejectReason> {
        self.rejections.iter().max_by_key(|(_, count)| **count).map(|(&reason, _)| reason)
    }

    /// The number of counted writes that were requested.
    pub(crate) const fn count_offered(&self) -> u64 {
        self.offered_count
    }

    /// Records a write of the measured phase that the load generator skipped.
    pub(crate) fn record_drop(&mut self) {
        self.untracked.add(WriteOutcome::Dropped, 1);
    }

    /// The outcomes of the counted writes that are neither [pending](Self::pending) nor ever visited.
    pub(crate) const fn untracked(&self) -> &OutcomeCounts<WriteOutcome> {
        &self.untracked
    }

    /// Counted writes that have been neither issued nor rejected yet.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &WriteRequest> {
        self.pending.values().filter(|request| self.counts(request.at))
    }

    /// Marks the pending writes of a node that went down as unissued.
    pub(crate) fn record_down(&mut self, node: NodeId) {
        let unissued = self.pending().filter(|request| request.writer == node).count();
        self.untracked.add(WriteOutcome::Unissued, unissued as u64);
        self.pending.retain(|_, request| request.writer != node);
    }

    /// Records a graceful leave under a protocol that may drop the node's keys after `retention`.
    pub(crate) fn record_leave(&mut self, writer: NodeId, at: Time, retention: Duration) {
        let open =
            self.open.range(Dot { writer, counter: 0 }..=Dot { writer, counter: u64::MAX }).next_back();
        let forgotten = self.forgotten.get(&writer).map(ForgottenWrites::last);
        let last_counter = open.map(|(dot, _)| dot.counter).max(forgotten).unwrap_or(0);
        self.leaves.insert(writer, Leave { at, expires_at: at + retention, last_counter });
    }

    /// Whether a writer has left since the scheduled time of a write.
    /// Nodes may drop such a write, so later nodes need not get it.
    pub(crate) fn may_expire(&self, writer: NodeId, scheduled_at: Time) -> bool {
        self.leaves.get(&writer).is_some_and(|leave| scheduled_at <= leave.at)
    }

    /// The time in which writes count.
    pub(crate) const fn counted_period(&self) -> &Range<Time> {
        &self.counted_period
    }

    /// Whether a write with this scheduled time belongs to the measured phase.
    pub(crate) fn counts(&self, at: Time) -> bool {
        self.counted_period.contains(&at)
    }

    /// Records deliveries, given in chronological order.
    #[inline(always)]
    pub(crate) fn record_applied(&mut self, dot: Dot, arrivals: &[(NodeId, Time)]) -> WriteProgress {
        if dot.counter <= self.last_initial(dot.writer) {
            return WriteProgress::default();
        }

        let write = match self.open.get_mut(&dot) {
            Some(write) => write,
            None => {
                if self.is_forgotten(dot) {
                    return WriteProgress::default();
                }
                self.open.entry(dot).or_default()
            }
        };

        let early_count = arrivals.iter().take_while(|&&(_, at)| at < self.counted_period.start).count();
        for (node, _) in &arrivals[..early_count] {
            write.early_receivers.grow_and_insert(node.index());
        }
        // An agent can name any write, so only those that were requested get room in advance.
        // Growing step by step would be a large part of the cost of a delivery.
        let on_time = &arrivals[early_count..];
        let is_spreading = on_time.len() > 1 || write.arrivals.len() == self.initial_versions.len() / 8;
        if is_spreading && write.scheduled_at.is_some() {
            write.arrivals.reserve_exact(self.initial_versions.len().saturating_sub(write.arrivals.len()));
        }
        write.arrivals.extend_from_slice(on_time);

        write.count += arrivals.len();
        WriteProgress { count: write.count, scheduled_at: write.scheduled_at }
    }

    /// Notes that the protocol can deliver writes out of order.
    pub(crate) const fn mark_unordered(&mut self) {
        self.model = if self.tracks_keys { DeliveryModel::Store } else { DeliveryModel::Broadcast };
    }

    /// Whether a node that has a write also has all earlier writes of the same writer.
    pub(crate) const fn are_ordered(&self) -> bool {
        matches!(self.model, DeliveryModel::Log)
    }

    /// Whether writes are independent events, so that there is no state to catch up with.
    pub(crate) const fn are_broadcasts(&self) -> bool {
        matches!(self.model, DeliveryModel::Broadcast)
    }

    /// Records that a live node ended with the writes of `writer` up to `version`.
    pub(crate) fn record_stored(&mut self, writer: NodeId, version: u64) {
        if !self.are_ordered() {
            // A version doesn't identify which unordered writes a node has.
            return;
        }

        self.is_inspected = true;
        if let Some(forgotten) = self.forgotten.get_mut(&writer) {
            forgotten.record_stored(version);
        }

        let all = Dot { writer, counter: 0 }..=Dot { writer, counter: u64::MAX };
        for (dot, write) in self.open.range_mut(all) {
            if dot.counter <= version {
                write.is_active = true;
            } else {
                write.is_missing = true;
            }
        }
    }

    /// All nodes that issued writes.
    pub(crate) fn writers(&self) -> Vec<NodeId> {
        let open = self.open.keys().map(|dot| dot.writer);
        let mut writers: Vec<_> = open.chain(self.forgotten.keys().copied()).collect();
        writers.sort_unstable();
        writers.dedup();
        writers
    }

    pub(crate) fn count_open(&self) -> usize {
        self.open.len()
    }

    /// Forgets these writes, and those that no metric needs. `finished` is in the order of
    /// [`all_since`](Self::all_since), and says whether each one
    /// [awaits the inspection](WriteCoverage::awaits_inspection).
    pub(crate) fn forget(&mut self, finished: &[(Dot, bool)], now: Time) {
        for &(dot, is_inspected) in finished.iter().rev() {
            self.open.remove(&dot);
            self.forgotten.entry(dot.writer).or_default().add(dot.counter, is_inspected);
        }

        self.open.retain(|dot, write| match write.scheduled_at {
            Some(at) if self.ignored_nodes.contains(dot.writer) && now - at > MAX_WAIT => {
                self.forgotten.entry(dot.writer).or_default().add(dot.counter, false);
                false
            }
            Some(_) => true,
            // Nodes can issue writes that were never requested.
            None => {
                self.model != DeliveryModel::Log
                    || self.forgotten.get(&dot.writer).is_none_or(|writes| dot.counter > writes.last())
            }
        });
        self.latest_by_key.retain(|_, dot| self.open.contains_key(dot));
    }

    /// Whether a write has been evicted and is no longer tracked.
    pub(crate) fn is_forgotten(&self, dot: Dot) -> bool {
        self.forgotten.get(&dot.writer).is_some_and(|writes| dot.counter <= writes.last())
            && dot.counter > self.last_initial(dot.writer)
            && !self.open.contains_key(&dot)
    }

    /// The outcomes of the forgotten writes that [awaited the inspection](WriteCoverage::awaits_inspection).
    pub(crate) fn forgotten_outcomes(&self, receivers: &Receivers) -> ForgottenOutcomes<'_> {
        let has_survivor = receivers.all().iter().any(|receiver| receivers.is_always_up(receiver.node));
        let mut outcomes = ForgottenOutcomes::default();
        for (&writer, writes) in &self.forgotten {
            // The outcome of a write that no live node stores. It isn't lost if its writer never went down.
            let if_gone = if receivers.is_always_up(writer) {
                WriteOutcome::Undelivered
            } else if has_survivor || self.expire_on_restart {
                // The nodes had them, and dropped them along with their writer.
                WriteOutcome::Delivered
            } else {
                WriteOutcome::Lost
            };

            let leave = self.leaves.get(&writer);
            if let Some(leave) = leave {
                // Writes from before a leave expire at each node separately, so it's fine if only some nodes still
                // store them. If none does, that only matters if the writer returned before they expired.
                let mut starts = receivers.generations(writer).map(|generation| generation.up.start);
                let is_back_in_time = starts.any(|at| (leave.at..leave.expires_at).contains(&at));
                let if_expired = if is_back_in_time { if_gone } else { WriteOutcome::Delivered };
                outcomes.add(writer, writes, 0..=leave.last_counter, WriteOutcome::Delivered, if_expired);
            }

            let kept = leave.map_or(0, |leave| leave.last_counter.saturating_add(1))..=u64::MAX;
            outcomes.add(writer, writes, kept, WriteOutcome::Undelivered, if_gone);
        }
        outcomes
    }

    /// Whether every counted write was issued and has reached all live nodes.
    #[allow(
        clippy::redundant_closure_for_method_calls,
        reason = "the method path isn't generic over the lifetime"
    )]
    pub(crate) fn is_settled(&self, receivers: &Receivers) -> bool {
        self.pending.is_empty()
            && self.all_since(self.counted_period.start, receivers, |_| true, |reach| reach.is_settled())
    }

    /// Visits all open writes that count, in the order of [`all_since`](Self::all_since).
    pub(crate) fn for_each(&self, receivers: &Receivers, visit: impl FnMut(&WriteCoverage<'_>)) {
        self.for_each_since(self.counted_period.start, receivers, visit);
    }

    /// Visits all open writes from `start` to the end of the measured phase, in the order of
    /// [`all_since`](Self::all_since).
    pub(crate) fn for_each_since(
        &self,
        start: Time,
        receivers: &Receivers,
        mut visit: impl FnMut(&WriteCoverage<'_>),
    ) {
        self.all_since(
            start,
            receivers,
            |_| true,
            |reach| {
                visit(reach);
                true
            },
        );
    }

    /// Visits the writes that can be evicted, in the order of [`all_since`](Self::all_since).
    pub(crate) fn for_each_finished(
        &self,
        now: Time,
        receivers: &Receivers,
        mut visit: impl FnMut(&WriteCoverage<'_>),
    ) {
        // Evaluating a write reads all its arrivals, so skip the writers that only have recent ones.
        let old =
            self.open.iter().filter(|(_, write)| write.scheduled_at.is_some_and(|at| now - at >= MIN_WAIT));
        let writers: BTreeSet<_> = old.map(|(dot, _)| dot.writer).collect();
        let is_selected = |writer| writers.contains(&writer);
        self.all_since(Time::ZERO, receivers, is_selected, |reach| {
            if reach.is_finished(now) {
                visit(reach);
            }
            true
        });
    }

    /// Whether the selected writers' open writes from `start` to the end of the measured phase all pass
    /// `check`. Stops at the first write that fails.
    ///
    /// The order is by writer, and from the last write of each writer to the first. That way, each
    /// write can start from the [`Spread`] of the one that settles it.
    fn all_since(
        &self,
        start: Time,
        receivers: &Receivers,
        is_selected: impl Fn(NodeId) -> bool,
        mut check: impl FnMut(&WriteCoverage<'_>) -> bool,
    ) -> bool {
        let mut spread = Spread::new(receivers);
        let mut reported = vec![false; receivers.all().len()];
        let mut writer = None;
        let mut overwrites = BTreeMap::new();

        // Writes that we don't check, such as those after the measured phase, must still enter the spread, because
        // receiving one of them can settle an earlier write.
        let writes = self.open.iter().rev().filter(|(dot, _)| is_selected(dot.writer));
        for (&dot, write) in writes.filter(|(_, write)| write.scheduled_at.is_none() || write.due_at >= start)
        {
            // Start from the nodes that got a later write that settles this one. In a log, that is any write by the
            // same writer, in a store only one to the same key, and with broadcasts none.
            match self.model {
                DeliveryModel::Log if writer.replace(dot.writer) == Some(dot.writer) => {}
                DeliveryModel::Log | DeliveryModel::Broadcast => spread.clear(),
                DeliveryModel::Store => match overwrites.remove(&(dot.writer, &write.key)) {
                    Some(overwrite) => spread = overwrite,
                    None => spread.clear(),
                },
            }

            spread.add(dot.writer, write, receivers, &mut reported);
            if self.model == DeliveryModel::Store && write.key.is_some() {
                overwrites.insert((dot.writer, &write.key), spread.clone());
            }

            let Some(scheduled) = write.scheduled_at else { continue };
            if write.due_at >= self.counted_period.end || self.ignored_nodes.contains(dot.writer) {
                continue;
            }

            let reach = WriteCoverage {
                dot,
                scheduled_at: scheduled,
                writer_down_at: spread.writer_down_at,
                holders: &spread.holders,
                write,
                writes: self,
                received_at: &spread.received_at,
                reported: &reported,
                receivers,
                deliveries: OnceCell::new(),
            };
            if !check(&reach) {
                return false;
            }
        }
        true
    }
}
