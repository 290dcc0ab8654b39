//! Measures convergence latency and counts the outcomes of writes.

mod due;
mod listed;
mod over_time;
mod spread;

use std::{cmp::Reverse, collections::BTreeMap, ops::Range, time::Duration};

use rumormill_protocol::{Dot, Key, NodeId, Observations, Time};
use rumormill_results::{
    Anomaly, AnomalyKind, OutcomeCounts, Run, Value, WriteExample, WriteOutcome, metric,
};

use self::{due::DueDeliveries, listed::ListedWrites, spread::WriteSpread};
use crate::{
    collector::{Collector, End, Observation, even_sample::EvenSample},
    time::micros_between,
    truth::{GroundTruth, WriteCoverage},
};

/// How many undelivered writes are listed as anomalies.
const MAX_MISSING: usize = 3;

/// How many writes are sampled to estimate the effect of stalls.
const MAX_COMPLETIONS: usize = 10_000;

/// Computes how fast writes reached the nodes.
///
/// Latencies start at the *scheduled* time of a write. If a node never gets a write, the time until the end
/// of the run counts as a lower bound. A lost write has no latency.
#[derive(Debug)]
pub(crate) struct ConvergenceCollector {
    /// Totals over finished writes. Open writes are still in the ground truth.
    totals: ConvergenceTotals,
    clock_effects: ClockEffects,
    /// Each writer's latest finished write that awaits the inspection. A node that lacks any of them lacks this one.
    last_finished: BTreeMap<NodeId, Example>,
}

/// A write that may be quoted as undelivered. The earliest one sorts first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Example {
    due_at: Time,
    dot: Dot,
    key: Option<Key>,
}

/// Totals over the writes of the measured phase.
#[derive(Clone, Debug)]
struct ConvergenceTotals {
    /// Excludes the finished writes that await the final inspection.
    outcomes: OutcomeCounts<WriteOutcome>,
    /// Missed deliveries to nodes that joined or restarted before the write.
    missed_by_new_nodes: u64,
    spread: WriteSpread,
    listed: ListedWrites,
    /// The first writes that a live node was missing.
    missing: Vec<(Dot, Anomaly)>,
    /// The first undelivered write that some receiver never got.
    first_stuck: Option<Example>,
    /// The last one that its receivers got, but that a node lacks at the end.
    last_found_missing: Option<Example>,
    due: DueDeliveries,
}

/// Data for checking whether clock offsets or stalls distorted the latencies.
#[derive(Clone, Debug, Default)]
struct ClockEffects {
    negative_latencies: u64,
    /// For writes that reached all nodes, the time from the write to its last arrival.
    completions: EvenSample<Range<Time>>,
}

impl Collector for ConvergenceCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        if let Observation::WriteFinished(reach) = *observation
            && reach.counts()
        {
            if reach.awaits_inspection() {
                let latency = self.totals.add_deliveries(reach, at, truth);
                self.totals.listed.add(reach, latency, None);
                self.totals.due.add(reach, WriteOutcome::Delivered);
                if self.last_finished.get(&reach.dot.writer).is_none_or(|last| last.dot < reach.dot) {
                    self.last_finished.insert(reach.dot.writer, Example::new(reach));
                }
            } else {
                self.totals.add(reach, reach.outcome(at, truth), at, truth);
            }
            self.clock_effects.add(reach);
        }
    }

    fn is_settled(&self, truth: &GroundTruth) -> bool {
        truth.bootstrap.is_settled() && truth.writes.is_settled(&truth.generations.receivers())
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        let GroundTruth { writes, disappeared, generations, measured, .. } = end.truth;
        let receivers = generations.receivers();
        let mut totals = self.totals.clone();
        writes.for_each(&receivers, |reach| {
            let outcome = match reach.outcome(end.at, end.truth) {
                WriteOutcome::Undelivered if end.is_cut_off => WriteOutcome::InFlight,
                outcome => outcome,
            };
            totals.add(reach, outcome, end.at, end.truth);
        });
        let mut forgotten = OutcomeCounts::default();
        let inspection = writes.forgotten_outcomes(&receivers);
        for (writer, outcomes) in inspection.counts() {
            forgotten.merge(&outcomes);
            if outcomes.count(WriteOutcome::Undelivered) > 0 {
                totals.last_found_missing =
                    totals.last_found_missing.max(self.last_finished.get(&writer).cloned());
            }
        }
        totals.outcomes.merge(&forgotten);
        run.recording.writes = totals.listed.finish(measured.start, |dot| inspection.outcome(dot));

        if end.reports.contains(Observations::WRITES) {
            let found_missing = forgotten.total() - forgotten.count(WriteOutcome::Delivered);
            run.recording.outstanding = Some(totals.due.finish(end.at, found_missing));
            run.details.evidence.undelivered_write =
                totals.first_stuck.or(totals.last_found_missing).map(|write| write.describe(end));
        }

        // An interrupted run can't tell whether its open writes would have arrived, so only finished writes can
        // be missing. Open ones still contribute lower bounds, because omitting them would flatter the latency.
        if end.is_cut_off {
            totals.missing.clone_from(&self.totals.missing);
        }
        run.details.anomalies.extend(totals.missing.into_iter().map(|(_, anomaly)| anomaly));
        run.details.anomalies.extend(disappeared.anomaly(measured.start, writes));

        totals.spread.report(forgotten.count(WriteOutcome::Lost), run);
        end.traffic.add_messages(&mut run.recording.windows);
        self.report_outcomes(totals.outcomes, end, run);

        run.metrics.set(metric::DISAPPEARED, disappeared.count());
        run.details.disappeared_between_healthy = disappeared.count_of_healthy();

        if end.is_cut_off {
            run.discard(|row| row == metric::RELIABILITY);
        } else if receivers.all().iter().any(|receiver| receiver.is_new() && !receiver.up.is_empty()) {
            run.metrics.set(metric::UNDELIVERED_NEW, totals.missed_by_new_nodes);
        }
    }
}

impl ConvergenceCollector {
    pub(crate) fn new(truth: &GroundTruth) -> Self {
        let totals = ConvergenceTotals {
            outcomes: OutcomeCounts::default(),
            missed_by_new_nodes: 0,
            spread: WriteSpread::new(truth),
            listed: ListedWrites::default(),
            missing: Vec::new(),
            first_stuck: None,
            last_found_missing: None,
            due: DueDeliveries::new(&truth.measured),
        };
        Self { totals, clock_effects: ClockEffects::default(), last_finished: BTreeMap::new() }
    }

    /// Sets the counts of writes, given the outcomes of those that measured nodes have issued.
    fn report_outcomes(&self, mut outcomes: OutcomeCounts<WriteOutcome>, end: &End<'_>, run: &mut Run) {
        run.metrics.set(metric::WRITES, outcomes.total());

        let writes = &end.truth.writes;
        let if_pending = if end.is_cut_off { WriteOutcome::Pending } else { WriteOutcome::Unissued };
        outcomes.add(if_pending, writes.pending().count() as u64);
        outcomes.merge(writes.untracked());

        let is_lower_bound = end.is_cut_off && !self.is_settled(end.truth);
        let undelivered = outcomes.count(WriteOutcome::Undelivered);
        run.metrics.set(metric::UNDELIVERED, Value { is_lower_bound, ..undelivered.into() });
        // Only the writes of faulty nodes can be lost, so without those a count of zero would prove nothing.
        if outcomes.count(WriteOutcome::Unmeasured) == 0 {
            run.metrics.set(metric::LOST_WRITES, outcomes.count(WriteOutcome::Lost));
        }
        run.metrics.set(metric::REJECTED_WRITES, outcomes.count(WriteOutcome::Rejected));
        run.metrics.set(metric::UNISSUED_WRITES, outcomes.count(WriteOutcome::Unissued));
        run.details.writes = outcomes;
    }

    /// Counts the deliveries that appear to precede their write's scheduled time.
    pub(crate) fn negative_latencies(&self, truth: &GroundTruth) -> u64 {
        self.all_clock_effects(truth).negative_latencies
    }

    /// For counted writes that reached all nodes, the time from the write to its last arrival.
    pub(crate) fn completions(&self, truth: &GroundTruth) -> Vec<Range<Time>> {
        self.all_clock_effects(truth).completions.values().cloned().collect()
    }

    fn all_clock_effects(&self, truth: &GroundTruth) -> ClockEffects {
        let mut effects = self.clock_effects.clone();
        truth.writes.for_each(&truth.generations.receivers(), |reach| effects.add(reach));
        effects
    }
}

impl ConvergenceTotals {
    fn add(&mut self, reach: &WriteCoverage<'_>, outcome: WriteOutcome, now: Time, truth: &GroundTruth) {
        self.outcomes.add(outcome, 1);
        self.due.add(reach, outcome);
        if outcome == WriteOutcome::Undelivered {
            let example = Some(Example::new(reach));
            if reach.completed().is_some() {
                self.last_found_missing = self.last_found_missing.take().max(example);
            } else if self.first_stuck.is_none() || example < self.first_stuck {
                self.first_stuck = example;
            }
        }

        let is_gone = match outcome {
            WriteOutcome::Lost => true,
            // All its receivers went down without it.
            WriteOutcome::Undelivered => reach.has_died_out() && reach.awaited().next().is_none(),
            _ => false,
        };
        if is_gone {
            self.spread.add_lost(reach.scheduled_at);
            self.listed.add(reach, None, Some(outcome));
        } else {
            let latency = self.add_deliveries(reach, now, truth);
            self.listed.add(reach, latency, Some(outcome));
        }
    }

    /// Adds the deliveries of a measured write, and returns its latency. Outstanding ones are censored at `now`.
    fn add_deliveries(
        &mut self,
        reach: &WriteCoverage<'_>,
        now: Time,
        truth: &GroundTruth,
    ) -> Option<Duration> {
        if truth.generations.transient_nodes().next().is_some() {
            let new = reach.others().filter(|(receiver, _)| receiver.is_new() && receiver.is_still_up());
            let due = new.filter(|(receiver, _)| receiver.up.start <= reach.scheduled_at);
            self.missed_by_new_nodes += due.filter(|(_, received_at)| received_at.is_none()).count() as u64;
        }

        self.add_anomaly(reach, truth.measured.start);
        self.spread.add(reach, now)
    }

    /// Keeps a write if it is among the first missing ones. The measured phase began at `start`.
    fn add_anomaly(&mut self, reach: &WriteCoverage<'_>, start: Time) {
        let missing_nodes = &reach.deliveries().missing_nodes;
        let Some(first) = missing_nodes.first() else { return };
        let anomaly = Anomaly {
            kind: AnomalyKind::MissingWrite,
            at_us: micros_between(start, reach.scheduled_at),
            node: reach.dot.writer.0,
            first_observer: first.0,
            nodes: missing_nodes.len() as u64,
            write: Some(reach.number()),
        };

        self.missing.push((reach.dot, anomaly));
        self.missing.sort_by_key(|(dot, anomaly)| (anomaly.at_us, Reverse(*dot)));
        self.missing.truncate(MAX_MISSING);
    }
}

impl Example {
    fn new(reach: &WriteCoverage<'_>) -> Self {
        let (due_at, key) = reach.request();
        Self { due_at, dot: reach.dot, key: key.cloned() }
    }

    fn describe(self, end: &End<'_>) -> WriteExample {
        let is_private = end.case.traced_workload().is_some();
        WriteExample {
            writer: self.dot.writer.0,
            key: if is_private { None } else { self.key.map(|key| key.to_string()) },
            at_seconds: (self.due_at - end.truth.measured.start).as_secs_f64(),
        }
    }
}

impl ClockEffects {
    fn add(&mut self, reach: &WriteCoverage<'_>) {
        let times = &reach.deliveries().times;
        self.negative_latencies += times.iter().filter(|&&at| at < reach.scheduled_at).count() as u64;
        if !times.is_empty()
            && !reach.has_died_out()
            && let Some(last) = reach.completed()
        {
            self.completions.add(reach.number(), reach.scheduled_at..last.max(reach.scheduled_at));
            self.completions.limit(MAX_COMPLETIONS);
        }
    }
}
