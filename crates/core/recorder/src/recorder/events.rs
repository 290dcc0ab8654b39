//! Interprets the events that nodes report.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, Event, NodeId, NodeSet, Time};

use super::Recorder;
use crate::{DeliveryBatch, DeliveryBatcher, INITIAL_WRITE, TimedEvent, collector::Observation, truth::Pair};

impl Recorder<'_> {
    /// Records everything that nodes reported in a period in which no fault, join or leave began or ended.
    /// Only each node's own events need to be in order.
    pub fn record_events(&mut self, mut events: Vec<TimedEvent>, mut batches: Vec<DeliveryBatch>) {
        if !batches.is_empty() {
            self.unbatch_lagging_nodes(&mut batches, &mut events);
            self.unbatch_overwritten_writes(&mut batches, &mut events);
        }

        // The stable sort preserves each node's event order. Breaking ties by node makes the result
        // independent of the thread count.
        let order = |event: &TimedEvent| (event.at, event.node);
        if !events.is_sorted_by_key(order) {
            events.sort_by_key(order);
        }
        for run in events.chunk_by(continues_log) {
            let (implied, rest) = run.split_at(self.count_implied_writes(run));
            self.applied_writes += implied.len() as u64;
            rest.iter().for_each(|event| self.record_event(*event));
        }

        for batch in batches.iter().filter(|batch| !batch.arrivals.is_empty()) {
            self.applied_writes += batch.arrivals.len() as u64;
            self.record_arrivals(batch.dot, &batch.arrivals, batch.has_earlier);
        }
    }

    /// How many events at the start of a [run](continues_log) say nothing that the next one doesn't. These are
    /// initial writes, which make up most of the events of a node that joins.
    #[inline]
    fn count_implied_writes(&self, run: &[TimedEvent]) -> usize {
        let [TimedEvent { event: Event::Applied(Dot { writer, .. }), .. }, _, ..] = *run else { return 0 };
        // Shared keys, a library's keys and those of a writer that goes down are followed one by one.
        if !DeliveryBatch::is_allowed(self.case)
            || self.case.subject().is_external()
            || self.truth.keys.follows_copies_of(writer)
        {
            return 0;
        }

        let last_initial = self.truth.writes.last_initial(writer);
        let is_initial =
            |timed: &&TimedEvent| matches!(timed.event, Event::Applied(dot) if dot.counter <= last_initial);
        run[1..].iter().take_while(is_initial).count()
    }

    /// Returns a batcher for the next call to [`record_events`](Self::record_events).
    pub fn delivery_batcher(&self) -> DeliveryBatcher {
        DeliveryBatcher::new(self.truth.generations.nodes(), self.lagging_nodes())
    }

    /// The nodes that are down or catching up. For all others, it doesn't matter in which order deliveries are
    /// recorded.
    fn lagging_nodes(&self) -> NodeSet {
        let mut lagging = self.nodes_catching_up();
        lagging.union_with(self.truth.generations.down_nodes());
        self.truth.bootstrap.lagging_nodes().for_each(|node| lagging.insert(node));
        lagging
    }

    /// Moves the deliveries to lagging nodes into `events`.
    fn unbatch_lagging_nodes(&self, batches: &mut [DeliveryBatch], events: &mut Vec<TimedEvent>) {
        let lagging = self.lagging_nodes();
        if lagging.count() > 0 {
            for batch in batches {
                let arrivals = batch.arrivals.extract_if(.., |(node, _)| lagging.contains(*node)).collect();
                events.extend(DeliveryBatch { arrivals, ..*batch }.events());
            }
        }
    }

    /// Moves a batch into `events` if its writer has written again and will go down. Whether a key must
    /// survive then depends on whether the deliveries came before the overwrite.
    fn unbatch_overwritten_writes(&self, batches: &mut Vec<DeliveryBatch>, events: &mut Vec<TimedEvent>) {
        let mut versions = BTreeMap::new();
        for timed in &*events {
            if let Event::Wrote { dot, .. } = timed.event
                && self.truth.keys.will_stop(dot.writer)
            {
                versions.insert(dot.writer, dot);
            }
        }

        for batch in batches.extract_if(.., |batch| versions.get(&batch.dot.writer) > Some(&batch.dot)) {
            events.extend(batch.events());
        }
    }

    /// Records an event. Events of one node must be in order, and events of different nodes roughly in order.
    /// Events of a node that is down do not count.
    pub fn record_event(&mut self, TimedEvent { at, node, event }: TimedEvent) {
        if matches!(event, Event::Applied(_) | Event::Received(_)) {
            self.applied_writes += 1;
        }
        if !self.truth.generations.is_up(node, at) {
            return;
        }

        if !matches!(event, Event::Wrote { .. } | Event::Applied(_) | Event::Received(_)) {
            self.observe(at, Observation::Reported { node, event });
        }

        match event {
            Event::Wrote { request_id, dot } => self.record_write(at, node, request_id, dot),
            Event::Rejected { request_id, rejection } => {
                self.truth.writes.record_rejection(request_id, rejection);
            }
            Event::Applied(dot) | Event::Received(dot) if self.truth.disappeared.record_return(node, dot) => {
            }
            Event::Applied(dot) => {
                self.record_arrivals(dot, &[(node, at)], true);
                self.advance_bootstrap(node, dot);
            }
            Event::Received(dot) => self.record_arrivals(dot, &[(node, at)], false),
            Event::WriteLost(dot) => self.record_lost_write(at, node, dot),
            Event::Suspected(member) => self.record_suspicion(at, Pair { observer: node, member }),
            Event::DeclaredDead(member) => self.record_declared_dead(at, Pair { observer: node, member }),
            Event::Alive(member) => self.record_alive(at, Pair { observer: node, member }),
            Event::Left(member) => self.retract_alarms(at, Pair { observer: node, member }),
            // These do not show that a node has caught up, or that a fault has healed.
            Event::Ignored(_) | Event::Dropped(_) | Event::Corrupted(_) => return,
            // These change no ground truth.
            Event::LeaderChosen { .. } | Event::LeaderLost => {
                self.leader_events.insert(node, TimedEvent { at, node, event });
            }
            // Only the collectors need the other events.
            _ => {}
        }

        // A new node writes its own keys before it has contact with others.
        if !matches!(event, Event::Wrote { .. } | Event::Rejected { .. }) {
            self.check_caught_up(node, at);
        }
        self.check_recovery(at);
    }

    #[inline(always)]
    pub(super) fn check_caught_up(&mut self, node: NodeId, at: Time) {
        if self.truth.bootstrap.try_finish(node) {
            self.truth.generations.record_caught_up(node, at);
            self.recent.record_caught_up(node, &self.truth);
        }
    }

    fn record_write(&mut self, at: Time, node: NodeId, request_id: u64, dot: Dot) {
        if request_id == INITIAL_WRITE {
            self.truth.writes.record_initial_write(dot);
            self.truth.keys.record_write(dot, None, &self.truth.writes);
        } else {
            let request = self.truth.writes.record_write(at, request_id, dot);
            self.truth.keys.record_write(dot, request.as_ref(), &self.truth.writes);
            self.recent.record_write(dot, &self.truth);
            self.observe(at, Observation::Wrote { node, dot, request: request.as_ref() });
            self.evict_if_due(at);
        }
        self.advance_bootstrap(node, dot);
        self.collectors.catch_up.record_version(dot, &[(node, at)], &self.truth);
    }

    /// Records a write's deliveries to live nodes, given in chronological order. `has_earlier` is set if the
    /// nodes also have all of the writer's earlier writes.
    // Inlining removes the loops for a single event.
    #[inline(always)]
    fn record_arrivals(&mut self, dot: Dot, arrivals: &[(NodeId, Time)], has_earlier: bool) {
        let progress = self.truth.writes.record_applied(dot, arrivals);
        let Some(&(_, last_at)) = arrivals.last() else { return };
        self.truth.deliveries.record(last_at, progress.scheduled_at);
        if progress.scheduled_at.is_none() && progress.count == arrivals.len() {
            self.recent.record_early_write(dot, &self.truth);
        }
        self.recent.record_arrivals(dot, arrivals, has_earlier);
        self.observe(last_at, Observation::Applied { dot, arrivals });
        if !has_earlier {
            if self.truth.writes.tracks_keys {
                self.recent.record_overwrite(dot, arrivals, &self.truth);
                self.truth.bootstrap.ignore_initial_writes();
                self.collectors.catch_up.record_received(dot, arrivals, &self.truth);
            } else {
                self.collectors.catch_up.disable();
            }
            return self.truth.writes.mark_unordered();
        }

        self.truth.keys.record_stored(dot, arrivals, &self.truth.generations);
        if 2 * progress.count >= self.truth.generations.count_up()
            && !self.truth.writes.may_expire(dot.writer, progress.scheduled_at.unwrap_or(Time::ZERO))
        {
            self.truth.bootstrap.mark_spread(dot);
        }
        self.collectors.catch_up.record_version(dot, arrivals, &self.truth);
    }

    /// Records that `node` has the writer's writes up to and including `dot`.
    fn advance_bootstrap(&mut self, node: NodeId, dot: Dot) {
        let has_initial = dot.counter >= self.truth.writes.last_initial(dot.writer);
        self.truth.bootstrap.record_applied(node, dot, has_initial);
    }

    /// Records that `node` lost a write it once had.
    fn record_lost_write(&mut self, at: Time, node: NodeId, dot: Dot) {
        let truth = &mut self.truth;
        if at >= truth.measured.start {
            let has_fault =
                truth.faults.ever_targets(node, dot.writer) || truth.faults.ever_targets(dot.writer, node);
            truth.disappeared.record_loss(
                at,
                node,
                dot,
                !has_fault && truth.generations.is_up(dot.writer, at),
            );
        }
    }

    fn record_suspicion(&mut self, at: Time, pair: Pair) {
        let Pair { observer, member } = pair;
        self.suspects.raise(pair);
        if self.truth.generations.is_up(member, at)
            && self.truth.generations.knows_generation(observer, member)
        {
            self.retract_false_positive(at, pair);
            self.truth.false_suspicions.raise(at, observer, member);
        }
    }

    /// Classifies a `Dead` declaration as a detection, a late detection of an earlier generation or a false
    /// positive.
    fn record_declared_dead(&mut self, at: Time, pair: Pair) {
        let Pair { observer, member } = pair;
        self.suspects.resolve(pair);
        if !self.truth.generations.is_up(member, at) {
            self.observe(at, Observation::Detected(pair));
        } else if !self.truth.generations.knows_generation(observer, member) {
            self.observe(at, Observation::DetectedLate(pair));
        } else {
            self.suspects.raise(pair);
            self.truth.false_suspicions.retract(observer, member);
            if self.truth.false_positives.raise(at, observer, member) {
                self.observe(at, Observation::WronglyDeclaredDead(pair));
            }
            if at >= self.truth.measured.start {
                self.observe(at, Observation::FalsePositive(pair));
            }
        }
    }

    fn record_alive(&mut self, at: Time, pair: Pair) {
        self.retract_alarms(at, pair);
        let truth = &mut self.truth;
        if truth.generations.is_up(pair.member, at) {
            truth.generations.record_alive(at, pair.observer, pair.member);
            truth.joins.record_alive(at, pair.observer, pair.member, &truth.generations);
        }
    }

    /// Clears the observer's false suspicion or false positive about the member.
    fn retract_alarms(&mut self, at: Time, pair: Pair) {
        self.suspects.resolve(pair);
        self.truth.false_suspicions.retract(pair.observer, pair.member);
        self.retract_false_positive(at, pair);
    }

    pub(super) fn retract_false_positive(&mut self, at: Time, pair: Pair) {
        if self.truth.false_positives.is_active(pair.observer, pair.member) {
            self.truth.false_positives.retract(pair.observer, pair.member);
            self.observe(at, Observation::FalsePositiveEnded(pair));
        }
    }
}

/// Whether a node has applied two writes of the same writer at once, and in order.
#[inline]
fn continues_log(previous: &TimedEvent, next: &TimedEvent) -> bool {
    let (Event::Applied(earlier), Event::Applied(later)) = (previous.event, next.event) else { return false };
    earlier.writer == later.writer
        && earlier.counter < later.counter
        && (previous.at, previous.node) == (next.at, next.node)
}
