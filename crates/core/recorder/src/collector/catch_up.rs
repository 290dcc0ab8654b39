//! Follows joining and returning nodes until they have the writes they missed.

mod stored_keys;
mod versions;

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_net::Transmission;
use rumormill_protocol::{Dot, Key, NodeId, NodeSet, Time};
use rumormill_results::{CensoredHistogram, Run, Value, metric};
use rumormill_scenario::{Case, PlannedFault};

use self::{stored_keys::StoredKeys, versions::WriterVersions};
use crate::{
    collector::{Collector, End, Observation},
    time::micros,
    truth::GroundTruth,
};

/// A writer's initial writes all count as this one version. Each later write adds to it, and 0 means no data.
const INITIAL_VERSION: u64 = 1;

/// Derives each node's versions from its events, which unlike a query is exact at any instant on any backend.
#[derive(Debug, Default)]
pub(crate) struct CatchUpCollector {
    /// Unset if no node will join or return, or if the protocol keeps no state.
    is_enabled: bool,
    /// Without latency, the packet that completes a catch-up leaves at the very moment it ends. Otherwise,
    /// packets at that moment are only reactions to it.
    includes_end: bool,
    has_packet_log: bool,
    live: NodeSet,
    /// Indexed by writer.
    writers: Vec<Option<WriterVersions>>,
    /// Set if nodes may report the writes to a store one by one, instead of their versions.
    stored_keys: Option<StoredKeys>,
    /// Writers whose data the protocol may drop, so that nobody waits for it until they write again.
    expired: NodeSet,
    open: Vec<Episode>,
    samples: CatchUps,
    /// How long the closed episodes took that followed a fault, by its index.
    times_by_fault: BTreeMap<usize, Duration>,
}

/// The catch-up after one join or fault.
#[derive(Debug)]
struct Episode {
    /// The index of the fault whose end began it.
    fault: Option<usize>,
    began_at: Time,
    /// When a node last left `missing`, which is the end once that is empty.
    updated_at: Time,
    /// The nodes that were behind at the beginning.
    behind: NodeSet,
    /// The versions that they need, indexed by writer.
    targets: Vec<u64>,
    /// How many targets each node has yet to reach.
    missing: BTreeMap<NodeId, usize>,
    /// Whether the last node to leave `missing` went down instead of catching up.
    is_abandoned: bool,
    wire_bytes: u64,
}

impl Collector for CatchUpCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match *observation {
            Observation::Up(node) if self.is_enabled => self.record_up(at, node),
            Observation::Down(departure) if self.is_enabled => self.record_down(at, departure.node),
            Observation::FaultEnded(number) if self.is_enabled => {
                let fault = &truth.faults.all()[number].planned;
                // Each period of a recurring fault has had its own episode.
                if ends_in_return(fault) && fault.recurrence.is_none() && !truth.faults.rekey_continues(fault)
                {
                    self.begin_episode(at, Some(number), &returning_nodes(fault, truth), truth);
                }
            }
            Observation::Wrote { node, dot, request: Some(request) } => {
                if let Some(keys) = &mut self.stored_keys {
                    keys.record_write(dot, &request.key, [node].into_iter());
                }
            }
            _ => {}
        }
    }

    fn is_settled(&self, _: &GroundTruth) -> bool {
        self.open.iter().all(|episode| episode.missing.is_empty())
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        let mut samples = self.samples.clone();
        for episode in &self.open {
            episode.report(end.at, &mut samples);
        }

        let still_behind: BTreeSet<_> = self.open.iter().flat_map(|episode| episode.missing.keys()).collect();
        run.details.nodes_still_behind = still_behind.len() as u64;
        samples.report(run);
        if !self.has_packet_log {
            run.discard(|row| row == metric::CATCH_UP_BYTES);
        }
    }
}

impl CatchUpCollector {
    /// `preloaded_keys` has the keys of each node's initial writes, in order, if the nodes had to issue those.
    pub(crate) fn new(case: &Case, truth: &GroundTruth, preloaded_keys: &[Vec<Key>]) -> Self {
        let has_joins = truth.generations.nodes() > truth.generations.initial_nodes();
        let has_returns = truth.faults.all().iter().any(|fault| ends_in_return(&fault.planned));
        if !(has_joins || has_returns) || truth.writes.are_broadcasts() {
            return Self::default();
        }

        let nodes = (0..truth.generations.initial_nodes() as u32).map(NodeId);
        let live: NodeSet = nodes.clone().collect();

        let mut writers: Vec<_> = (0..truth.generations.nodes()).map(|_| None).collect();
        for owner in nodes.clone().filter(|&node| truth.writes.last_initial(node) > 0) {
            writers[owner.index()] = Some(WriterVersions::new(live.clone(), INITIAL_VERSION));
        }

        let mut stored_keys = StoredKeys::default();
        for (writer, keys) in nodes.clone().zip(preloaded_keys) {
            let first = (truth.writes.last_initial(writer) + 1).saturating_sub(keys.len() as u64);
            for (counter, key) in (first..).zip(keys) {
                stored_keys.record_write(Dot { writer, counter }, key, nodes.clone());
            }
        }

        Self {
            is_enabled: true,
            stored_keys: truth.writes.tracks_keys.then_some(stored_keys),
            includes_end: case.network.latency.is_zero(),
            writers,
            live,
            ..Self::default()
        }
    }

    /// Discards all samples, because the protocol broadcasts independent events and has no state to fetch.
    pub(crate) fn disable(&mut self) {
        if self.is_enabled {
            *self = Self::default();
        }
    }

    /// Starts an episode for nodes that have just joined or returned, unless none of them is behind.
    pub(crate) fn begin(&mut self, at: Time, affected: &[NodeId], truth: &GroundTruth) {
        self.begin_episode(at, None, affected, truth);
    }

    /// How long the nodes took to catch up after the fault with this index, or `None` if some haven't.
    pub(crate) fn time_after(&self, fault: usize) -> Option<Duration> {
        match self.open.iter().find(|episode| episode.fault == Some(fault)) {
            Some(episode) => Some(episode.ended_at()? - episode.began_at),
            None => Some(self.times_by_fault.get(&fault).copied().unwrap_or_default()),
        }
    }

    fn begin_episode(&mut self, at: Time, fault: Option<usize>, affected: &[NodeId], truth: &GroundTruth) {
        let mut targets = vec![0; truth.generations.nodes()];
        let live = affected.iter().filter(|node| self.live.contains(**node));
        let mut missing: BTreeMap<_, _> = live.map(|&node| (node, 0)).collect();

        for (writer, versions) in (0..).map(NodeId).zip(&self.writers) {
            let Some(versions) = versions else { continue };
            if versions.all_agree() || self.expired.contains(writer) {
                continue;
            }
            let target = versions.newest();
            targets[writer.index()] = target;
            for (&node, count) in &mut missing {
                *count += usize::from(!versions.has(node, target));
            }
        }

        missing.retain(|_, count| *count > 0);
        if !missing.is_empty() {
            self.open.push(Episode {
                fault,
                began_at: at,
                updated_at: at,
                behind: missing.keys().copied().collect(),
                targets,
                missing,
                is_abandoned: false,
                wire_bytes: 0,
            });
        }
    }

    /// Records that these nodes have the writer's writes up to and including `dot`.
    #[inline]
    pub(crate) fn record_version(&mut self, dot: Dot, arrivals: &[(NodeId, Time)], truth: &GroundTruth) {
        let writer = dot.writer;
        if !self.is_enabled || writer.index() >= truth.generations.nodes() {
            return;
        }
        let Some(later_writes) = dot.counter.checked_sub(truth.writes.last_initial(writer)) else { return };
        let version = later_writes.saturating_add(INITIAL_VERSION);
        let versions =
            self.writers[writer.index()].get_or_insert_with(|| WriterVersions::new(self.live.clone(), 0));

        // A writer doesn't report internal writes such as compaction markers, but it does have them.
        let is_new_write = version > versions.newest() && self.live.contains(writer);
        if is_new_write {
            self.expired.remove(writer);
        }

        let origin = if is_new_write { arrivals.first().map(|&(_, at)| (writer, at)) } else { None };
        for &(holder, at) in origin.iter().chain(arrivals) {
            let Some(previous) = versions.advance(holder, version) else { continue };
            for episode in self.open.iter_mut().filter(|episode| episode.behind.contains(holder)) {
                if (previous + 1..=version).contains(&episode.targets[writer.index()]) {
                    episode.reach_target(at, holder);
                }
            }
        }
    }

    /// Records that these nodes have one write to a store, which says nothing about the other keys.
    pub(crate) fn record_received(&mut self, dot: Dot, arrivals: &[(NodeId, Time)], truth: &GroundTruth) {
        let writer = dot.writer;
        for &(node, at) in arrivals {
            let Some(keys) = &mut self.stored_keys else { return };
            keys.record_received(dot, node);

            let versions = self.writers.get(writer.index()).and_then(Option::as_ref);
            let later_writes = versions.map_or(0, |versions| versions.of(node)).checked_sub(INITIAL_VERSION);
            let counter = later_writes.map_or(0, |writes| truth.writes.last_initial(writer) + writes);
            if let Some(last) = keys.last_in_order(node, Dot { writer, counter }) {
                self.record_version(last, &[(node, at)], truth);
            }
        }
    }

    /// Stops waiting for a writer's data, which the protocol may now drop.
    pub(crate) fn expire(&mut self, at: Time, writer: NodeId) {
        self.expired.insert(writer);
        let Some(Some(versions)) = self.writers.get(writer.index()) else { return };
        for episode in &mut self.open {
            episode.lower_target(at, writer, 0, versions);
        }
    }

    /// The nodes whose traffic currently counts.
    pub(crate) fn watched_nodes(&self) -> NodeSet {
        let mut nodes = NodeSet::default();
        for episode in &self.open {
            nodes.union_with(&episode.behind);
        }
        nodes
    }

    /// Adds packets to the open episodes. All events up to their departure must have been recorded.
    pub(crate) fn record_packets(&mut self, packets: &[Transmission]) {
        self.has_packet_log = true;
        for episode in &mut self.open {
            let end = episode.ended_at().map_or(u64::MAX, |end| end.nanos() + u64::from(self.includes_end));
            let interval = episode.began_at..Time(end);
            for packet in packets.iter().filter(|packet| interval.contains(&packet.at)) {
                if episode.behind.contains(packet.from) || episode.behind.contains(packet.to) {
                    episode.wire_bytes += packet.wire_bytes;
                }
            }
        }
    }

    /// Turns the episodes that ended before `now` into samples, once all their packets have been recorded.
    pub(crate) fn close_episodes(&mut self, now: Time) {
        for episode in self.open.extract_if(.., |episode| episode.ended_at().is_some_and(|end| end < now)) {
            episode.report(now, &mut self.samples);
            self.times_by_fault
                .extend(episode.fault.map(|fault| (fault, episode.updated_at - episode.began_at)));
        }
    }

    fn record_up(&mut self, at: Time, node: NodeId) {
        // Overlapping restarts can restart a node that is already up.
        if self.live.contains(node) {
            self.record_down(at, node);
        }

        self.live.insert(node);
        for versions in self.writers.iter_mut().flatten() {
            versions.insert(node, 0);
        }
    }

    fn record_down(&mut self, at: Time, node: NodeId) {
        self.live.remove(node);
        if let Some(keys) = &mut self.stored_keys {
            keys.record_down(node);
        }
        for episode in &mut self.open {
            episode.stop_awaiting(at, node);
        }

        // Writes that only this node had are lost.
        for (writer, versions) in (0..).map(NodeId).zip(&mut self.writers) {
            let Some(versions) = versions else { continue };
            let newest = versions.newest();
            versions.remove(node);
            if versions.newest() < newest {
                for episode in &mut self.open {
                    episode.lower_target(at, writer, versions.newest(), versions);
                }
            }
        }
    }
}

impl Episode {
    fn ended_at(&self) -> Option<Time> {
        self.missing.is_empty().then_some(self.updated_at)
    }

    fn reach_target(&mut self, at: Time, node: NodeId) {
        let Some(count) = self.missing.get_mut(&node) else { return };
        *count -= 1;
        if *count == 0 {
            self.stop_awaiting(at, node);
        }
    }

    fn stop_awaiting(&mut self, at: Time, node: NodeId) {
        if let Some(targets_left) = self.missing.remove(&node) {
            self.is_abandoned = targets_left > 0;
            self.updated_at = self.updated_at.max(at);
        }
    }

    fn lower_target(&mut self, at: Time, writer: NodeId, target: u64, versions: &WriterVersions) {
        let previous = self.targets[writer.index()];
        if target >= previous {
            return;
        }

        self.targets[writer.index()] = target;
        for node in self.missing.keys().copied().collect::<Vec<_>>() {
            if versions.has(node, target) && !versions.has(node, previous) {
                self.reach_target(at, node);
            }
        }
    }

    fn report(&self, now: Time, samples: &mut CatchUps) {
        let sample = Sample {
            time_us: micros(self.ended_at().unwrap_or(now) - self.began_at),
            wire_bytes_per_node: self.wire_bytes / self.behind.count() as u64,
        };

        let is_unfinished = !self.missing.is_empty();
        if self.is_abandoned && !is_unfinished {
            samples.record_abandoned(sample);
        } else {
            samples.record(sample, is_unfinished);
        }
    }
}

/// Whether a fault temporarily takes nodes away, as opposed to degrading them.
fn ends_in_return(fault: &PlannedFault) -> bool {
    fault.duration.is_some()
        && (fault.kind.stops_nodes() || fault.kind.suspends_nodes() || fault.cuts_links())
}

/// A fault's own nodes, or for a partition the side with fewer live nodes, or both sides if they are equal.
fn returning_nodes(fault: &PlannedFault, truth: &GroundTruth) -> Vec<NodeId> {
    if !fault.cuts_links() {
        return fault.nodes.clone();
    }

    let (side, mut both) = match &fault.first_side {
        Some(side) => (side, fault.nodes.clone()),
        None => (&fault.nodes, (0..truth.generations.nodes() as u32).map(NodeId).collect()),
    };
    both.retain(|&node| truth.generations.is_up_now(node));

    let (first, second): (Vec<_>, Vec<_>) = both.iter().partition(|node| side.binary_search(node).is_ok());
    match first.len().cmp(&second.len()) {
        Ordering::Less => first,
        Ordering::Equal => both,
        Ordering::Greater => second,
    }
}

/// The cost of one catch-up, ordered by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Sample {
    time_us: u64,
    wire_bytes_per_node: u64,
}

#[derive(Clone, Debug, Default)]
struct CatchUps {
    times: CensoredHistogram,
    bytes: CensoredHistogram,
    longest: Option<Sample>,
    longest_abandoned: Option<Sample>,
}

impl CatchUps {
    fn record(&mut self, sample: Sample, is_lower_bound: bool) {
        self.times.record_value(sample.time_us, is_lower_bound);
        self.bytes.record_value(sample.wire_bytes_per_node, is_lower_bound);
        self.longest = self.longest.max(Some(sample));
    }

    /// Records the wait of a node that went down while it was behind. Short-lived nodes are normal under
    /// churn, so this only counts if it exceeds every other sample.
    fn record_abandoned(&mut self, sample: Sample) {
        self.longest_abandoned = self.longest_abandoned.max(Some(sample));
    }

    fn report(mut self, run: &mut Run) {
        if let Some(sample) = self.longest_abandoned.filter(|&sample| Some(sample) > self.longest) {
            self.record(sample, true);
        }

        for (row, samples) in [(metric::CATCH_UP, self.times), (metric::CATCH_UP_BYTES, self.bytes)] {
            run.set_distribution(row, samples);

            // A node that is still behind must not hide behind the median.
            for metric in row.parts().into_iter().filter(|_| run.details.nodes_still_behind > 0) {
                let bound = run.metrics.get(metric).map(|value| Value { is_lower_bound: true, ..value });
                run.metrics.set_optional(metric, bound);
            }
        }
    }
}
