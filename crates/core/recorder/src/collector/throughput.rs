//! Measures throughput and decides whether the cluster kept up.

mod backlog;
mod edges;
mod outstanding;

use std::{ops::Range, time::Duration};

use rumormill_protocol::{Observations, Time};
use rumormill_results::{Problem, Run, WriteOutcome, mean, metric};
use rumormill_scenario::FaultKind;

use self::{
    backlog::{Backlog, WriteLatency},
    edges::Edges,
    outstanding::Outstanding,
};
use crate::{
    TimedSnapshot,
    collector::{Collector, End, Observation, even_sample::EvenSample},
    truth::{GroundTruth, WriteCoverage, WriteRequest},
};

/// A write is late if it is issued more than this far behind schedule.
const MAX_DELAY: Duration = Duration::from_millis(100);

/// The same for programs, which start a command for each write.
const MAX_COMMAND_DELAY: Duration = Duration::from_secs(1);

/// How many writes are sampled to compute the latency trend.
const MAX_SAMPLED: usize = 4_096;

/// Below this delivery ratio, measured writes may be stuck behind those of the warm-up.
const MIN_ARRIVED_FRACTION: f64 = 0.99;

/// By chance, the writes of one period can take this many more gossip rounds than those of another.
const SLACK_ROUNDS: u32 = 2;

/// Nodes that send at least this fraction of their syncs aren't held up by them.
const ON_SCHEDULE_FRACTION: f64 = 0.98;

/// Without a queue, gossip reaches everyone in fewer rounds than this.
const MAX_DRAIN_ROUNDS: u32 = 30;

/// A queue is overflowing if it keeps this fraction of the writes.
const QUEUED_FRACTION: f64 = 0.25;

/// Counts offered, late and delivered writes.
#[derive(Debug, Default)]
pub(crate) struct ThroughputCollector {
    late_writes: u64,
    /// Totals over finished writes. Open writes are still in the ground truth.
    totals: ThroughputTotals,
    edges: Edges,
}

/// The sums over writes. Unless a field states otherwise, only those of the measured phase count.
#[derive(Clone, Debug, Default)]
struct ThroughputTotals {
    writes: u64,
    expected_deliveries: u64,
    deliveries: u64,
    superseded_pairs: u64,
    last_arrival: Time,
    /// Deliveries during the measured phase, also of writes of the warm-up.
    deliveries_in_phase: u64,
    /// Includes the warm-up.
    outstanding: Outstanding,
    /// The times until half of the receivers had a write, and until all had it. They include the warm-up.
    median_latencies: EvenSample<WriteLatency>,
    last_latencies: EvenSample<WriteLatency>,
}

impl Collector for ThroughputCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match *observation {
            Observation::Wrote { request: Some(request), .. } if is_late(request, at, truth) => {
                self.late_writes += 1;
            }
            Observation::WriteFinished(reach) => {
                self.totals.add(reach, &truth.measured);
                self.edges.add(reach, &truth.measured);
            }
            _ => {}
        }
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        let GroundTruth { writes, generations, measured, .. } = end.truth;
        let offered = writes.count_offered();
        let dropped = writes.untracked().count(WriteOutcome::Dropped);
        if offered + dropped == 0 || !end.reports.contains(Observations::WRITES) {
            return;
        }

        let mut totals = self.totals.clone();
        writes.for_each_since(Time::ZERO, &generations.receivers(), |reach| totals.add(reach, measured));

        let seconds = (end.at.min(measured.end) - measured.start).as_secs_f64();
        let awaited = totals.expected_deliveries as f64;
        let receivers = ratio(awaited, totals.writes as f64);
        let arrived = totals.deliveries + totals.superseded_pairs;
        let arrived_fraction = ratio(arrived as f64, awaited);
        let slack = round_slack(end);
        let backlog = totals.backlog(measured.start, arrived_fraction < MIN_ARRIVED_FRACTION, slack);

        // Outstanding writes also pile up during faults, and while a high-latency pipeline fills. Neither is
        // a backlog.
        let is_comparable =
            end.case.plan().faults.iter().all(|fault| fault.kind == FaultKind::Crash) && !end.is_interrupted;
        // A protocol that sends the newest writes first has no trend in its latency, but takes long to drain.
        let drains_slowly = totals.last_arrival - measured.end > end.case.round_duration() * MAX_DRAIN_ROUNDS;
        let is_slower_or_lossy =
            backlog.is_rising() || drains_slowly || arrived_fraction < MIN_ARRIVED_FRACTION;
        let tolerated_pairs = awaited * ratio(slack.as_secs_f64(), seconds);
        let falls_behind = is_comparable
            && is_slower_or_lossy
            && (totals.outstanding.falls_behind(awaited, receivers, tolerated_pairs)
                || totals.outstanding.ends_behind(awaited, receivers, tolerated_pairs));

        let never_issued =
            writes.pending().filter(|request| is_late(request, end.at, end.truth)).count() as u64;
        let has_recovered = arrived == totals.expected_deliveries && writes.pending().next().is_none();
        let backlog_grows = (backlog.grows || falls_behind) && !totals.outstanding.is_absorbed()
            || is_comparable && queues_overflow(end, &totals, offered);
        let deliveries = totals.deliveries_in_phase as f64;

        run.details.late_writes = self.late_writes + never_issued;
        run.details.arrived_fraction = arrived_fraction;
        run.metrics.set(metric::OFFERED, ratio(offered as f64, seconds));
        run.metrics.set(metric::DELIVERED, ratio(deliveries, receivers * seconds));
        run.metrics.set(metric::DROPPED_WRITES, dropped);
        run.metrics.set(metric::SUPERSEDED, ratio(totals.superseded_pairs as f64, awaited));
        run.metrics.set(metric::BACKLOG_GROWS, u64::from(backlog_grows));
        if has_recovered {
            run.metrics.set(metric::BACKLOG_RECOVERY, totals.last_arrival - measured.end);
        }
        if !end.case.mode().is_simulated() {
            run.metrics.set(metric::DELIVERIES_PER_CPU, (deliveries / end.usage.cpu_seconds).round());
        }
    }
}

impl ThroughputCollector {
    /// Whether the deliveries in flight at the ends of the measured phase distort the run's bandwidth.
    pub(crate) fn edge_effect(&self, end: &End<'_>, run: &Run) -> Option<Problem> {
        let GroundTruth { writes, generations, measured, .. } = end.truth;
        if end.is_cut_off || !end.reports.contains(Observations::WRITES) {
            return None;
        }

        let mut edges = self.edges.clone();
        writes.for_each_since(Time::ZERO, &generations.receivers(), |reach| edges.add(reach, measured));
        edges.problem(end, run.metrics.or_zero(metric::BANDWIDTH_CLUSTER) * end.traffic.seconds())
    }
}

impl ThroughputTotals {
    /// Adds a write of the warm-up or the measured phase.
    fn add(&mut self, reach: &WriteCoverage<'_>, measured: &Range<Time>) {
        if reach.has_died_out() {
            return;
        }

        let deliveries = reach.deliveries();
        let times = &deliveries.times;
        let awaited = times.len() + deliveries.missing_nodes.len();
        let superseded = deliveries.superseded_times.len() as u64;
        let last = deliveries.last;

        self.deliveries_in_phase +=
            count_within(times, measured) - count_within(&deliveries.superseded_times, measured);
        self.outstanding.change(awaited as i64, reach.scheduled_at, measured);
        self.outstanding.complete(times, measured);

        if reach.counts() {
            self.writes += 1;
            self.expected_deliveries += awaited as u64;
            self.deliveries += times.len() as u64 - superseded;
            self.superseded_pairs += superseded;
            self.last_arrival = self.last_arrival.max(last);
        }

        if times.len() > awaited / 2 && self.median_latencies.includes(reach.number()) {
            let median = *times.clone().select_nth_unstable(awaited / 2).1;
            add_latency(&mut self.median_latencies, reach, median, measured);
        }
        if times.len() == awaited {
            add_latency(&mut self.last_latencies, reach, last, measured);
        }
    }

    /// Returns the first growing trend, falling back to that of the median receiver. The last receiver is
    /// checked too because one saturated link doesn't move the median.
    fn backlog(&self, start: Time, includes_warm_up: bool, slack: Duration) -> Backlog {
        let mut trends = Vec::new();
        for since in [start].into_iter().chain(includes_warm_up.then_some(Time::ZERO)) {
            for sample in [&self.median_latencies, &self.last_latencies] {
                trends.push(Backlog::new(
                    sample.values().copied().filter(|write| write.scheduled_at >= since).collect(),
                    slack,
                ));
            }
        }
        trends.iter().copied().find(|trend| trend.grows).unwrap_or(trends[0])
    }
}

/// Whether writes pile up in the nodes' own queues, for long enough that some of them are late.
///
/// A queue that sends the newest writes first keeps most of them fast, even as it grows.
fn queues_overflow(end: &End<'_>, totals: &ThroughputTotals, offered: u64) -> bool {
    let mean_depth = |at: &TimedSnapshot| {
        let depths = at.snapshot.nodes.iter().filter_map(|node| Some(node.queues?.writes as f64));
        mean(&Vec::from_iter(depths)).0
    };
    let growth = mean_depth(&end.traffic.after) - mean_depth(&end.traffic.before);

    let round = end.case.subject().gossip.interval + end.case.latency_max();
    let latencies = || totals.last_latencies.values();
    let on_time = latencies().filter(|write| write.latency < round * MAX_DRAIN_ROUNDS).count();
    let is_slow = (on_time as f64) < MIN_ARRIVED_FRACTION * latencies().count() as f64;
    growth > QUEUED_FRACTION * offered as f64 && is_slow
}

/// How much later writes can arrive without any queue, because gossip picks its peers at random.
///
/// It is zero if there are no such rounds, or if nodes had to skip some.
fn round_slack(end: &End<'_>) -> Duration {
    let gossip = &end.case.subject().gossip;
    let is_on_schedule =
        end.traffic.completed_sync_fraction().is_none_or(|fraction| fraction > ON_SCHEDULE_FRACTION);
    let has_rounds = gossip.fanout.is_some() && is_on_schedule;
    if has_rounds { gossip.round_interval() * SLACK_ROUNDS } else { Duration::ZERO }
}

fn count_within(times: &[Time], period: &Range<Time>) -> u64 {
    times.iter().filter(|at| period.contains(at)).count() as u64
}

/// Samples a write's latency, unless it arrived during the warm-up, when arrival times aren't recorded.
fn add_latency(
    sample: &mut EvenSample<WriteLatency>,
    reach: &WriteCoverage<'_>,
    at: Time,
    measured: &Range<Time>,
) {
    if at >= measured.start {
        sample.add(
            reach.number(),
            WriteLatency { scheduled_at: reach.scheduled_at, latency: at - reach.scheduled_at },
        );
        sample.limit(MAX_SAMPLED);
    }
}

/// Whether a measured write issued at `at` is late. Delays are excused if a fault affects the writer.
fn is_late(request: &WriteRequest, at: Time, truth: &GroundTruth) -> bool {
    let delay_max = if truth.writes.measures_latency_from_issue { MAX_COMMAND_DELAY } else { MAX_DELAY };
    let writer = request.writer;
    truth.writes.counts(request.at)
        && at - request.at > delay_max
        && truth.generations.is_always_up(writer)
        && !truth.faults.impairs(writer, writer, request.at)
        && !truth.faults.impairs(writer, writer, at)
}

/// The quotient, or 0 if the divisor is 0.
fn ratio(dividend: f64, divisor: f64) -> f64 {
    if divisor > 0.0 { dividend / divisor } else { 0.0 }
}
