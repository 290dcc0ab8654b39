//! Measures the speed and accuracy of failure detection.

mod failures;
mod false_positive_pairs;
mod false_positives;
mod latencies;

use std::{collections::BTreeMap, ops::Range, time::Duration};

use rumormill_protocol::{Event, NodeId, NodeSet, Status, Time};
use rumormill_results::{Anomaly, AnomalyKind, OutageOutcome, Run, metric};

pub(crate) use self::latencies::DetectionLatencies;
use self::{failures::Failures, false_positive_pairs::FalsePositivePairs, false_positives::FalsePositives};
use crate::{
    collector::{Collector, End, Observation},
    time::micros_between,
    truth::{GroundTruth, Pair},
};

/// How long a run must continue after a fault to show whether the cluster recovers. Until then, an unnoticed
/// restart is not an anomaly.
pub const MIN_RECOVERY_WAIT: Duration = Duration::from_secs(5);

/// How long a join may take to propagate before it is an anomaly.
const JOIN_DEADLINE: Duration = Duration::from_secs(30);

/// A false positive that lasts for this time without a fault is a split.
const SPLIT_AFTER: Duration = Duration::from_secs(30);

/// Caps the members tracked per anomaly kind, since in a broken cluster every pair of nodes can be affected.
const MAX_MEMBERS: usize = 100;

/// Measures how fast nodes detect crashes, and how often they are wrong.
///
/// Detection times start at the crash. A false suspicion counts if it exists in the measured phase. A false
/// positive counts until the end of the run.
#[derive(Debug)]
pub(crate) struct DetectionCollector {
    failures: Failures,
    false_positives: FalsePositives,
    pairs: FalsePositivePairs,
    wrong_views: WrongViews,
}

impl Collector for DetectionCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match *observation {
            Observation::Down(departure) => self.failures.record_down(at, departure, &truth.generations),
            Observation::Up(node) => self.failures.record_up(at, node, truth),
            Observation::Reported {
                node,
                event: event @ (Event::Alive(member) | Event::DeclaredDead(member) | Event::Left(member)),
            } => {
                let is_alive = matches!(event, Event::Alive(_));
                self.failures.record_belief(Pair { observer: node, member }, is_alive, &truth.generations);
            }
            Observation::Reported { event: Event::Suspected(member), .. }
                if !truth.generations.is_up(member, at) =>
            {
                self.failures.record_suspicion(at, member);
            }
            Observation::Detected(pair) => self.failures.record_declared_dead(at, pair, &truth.generations),
            Observation::FalsePositive(pair) => self.record_false_positive(at, pair, truth),
            Observation::FalsePositiveEnded(pair) => self.false_positives.record_end(at, pair),
            Observation::FinalView { pair, status, generation }
                if truth.generations.is_up_now(pair.member) =>
            {
                self.check_live_member(at, pair, status, generation, truth);
            }
            Observation::FinalView { pair, status, .. } => self.check_gone_member(pair, status, truth),
            Observation::FalsePositivePersists(pair) => {
                self.pairs.record_persisting(pair, &truth.faults);
                self.check_split(at, pair, truth);
            }
            _ => {}
        }
    }

    fn is_settled(&self, truth: &GroundTruth) -> bool {
        truth.has_partial_views || self.failures.is_settled(&truth.generations)
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        let GroundTruth { generations, zones, measured, faults, .. } = end.truth;
        run.details.anomalies.extend(self.wrong_views.anomalies(measured.start));
        let outages = self.failures.totals(end.at, end.truth);
        run.metrics.set(metric::FAILURES, outages.timed);
        run.details.outages.clone_from(&outages.outcomes);
        outages.latencies.report(run);
        if end.truth.has_partial_views {
            return;
        }

        let node_seconds = generations.seconds(&(end.traffic.before.at..end.at));
        run.details.observed_node_seconds = node_seconds.iter().sum::<f64>().round() as u64;
        run.metrics.set(metric::FALSE_SUSPICIONS, end.truth.false_suspicions.counted());

        outages.by_zone.report(metric::DETECTION_PER_OBSERVER, run);
        if !end.is_cut_off {
            run.metrics.set(metric::UNDETECTED, outages.outcomes.count(OutageOutcome::Undetected));
        }
        if faults.all().iter().any(|fault| fault.planned.is_long_restart()) {
            run.metrics.set(metric::UNNOTICED_RESTARTS, outages.outcomes.count(OutageOutcome::Returned));
        }

        self.pairs.report(zones, run);
        self.false_positives.report(end.at, run);
    }
}

impl DetectionCollector {
    pub(crate) fn new(truth: &GroundTruth) -> Self {
        Self {
            failures: Failures::new(&truth.zones),
            false_positives: FalsePositives::default(),
            pairs: FalsePositivePairs::default(),
            wrong_views: WrongViews::default(),
        }
    }

    /// The samples of a run that ends at `end`.
    pub(crate) fn latencies(&self, end: Time, truth: &GroundTruth) -> DetectionLatencies {
        self.failures.totals(end, truth).latencies
    }

    /// Makes the crash round add its samples to those of the preceding run.
    pub(crate) fn include_earlier_crashes(&mut self, earlier: &DetectionLatencies) {
        self.failures.ended.latencies.clone_from(earlier);
    }

    /// The time of the first crash.
    pub(crate) const fn first_crash(&self) -> Option<Time> {
        self.failures.first_crash_at
    }

    /// For each crash that all observers know, the time from the crash to its last detection.
    pub(crate) fn detection_times(&self, truth: &GroundTruth) -> Vec<Range<Time>> {
        self.failures.detection_times(&truth.generations)
    }

    fn record_false_positive(&mut self, at: Time, pair: Pair, truth: &GroundTruth) {
        let Pair { observer, member } = pair;
        let faults = &truth.faults;
        self.pairs.record_declaration(at, pair, faults);
        if faults.are_partitioned(observer, member) {
            return;
        }

        let is_healthy = !faults.ever_targets(member, observer);
        self.false_positives.record_declaration(at, pair, is_healthy);
        if !faults.impairs(observer, member, at) && !faults.impairs(member, observer, at) {
            self.wrong_views.record(AnomalyKind::FalsePositive, member, at, observer);
        }
    }

    /// Reports a split if a false positive persists although the two nodes had time to reconcile.
    fn check_split(&mut self, end: Time, pair: Pair, truth: &GroundTruth) {
        let Some(declared) = self.pairs.declared_at(pair) else { return };
        let fault_ended = truth.faults.last_impaired(pair.observer, pair.member, end);
        if declared.max(fault_ended.unwrap_or(declared)) + SPLIT_AFTER <= end {
            self.wrong_views.record(AnomalyKind::Split, pair.member, declared, pair.observer);
        }
    }

    /// Checks the final view of a member that is up.
    fn check_live_member(
        &mut self,
        at: Time,
        pair: Pair,
        status: Status,
        generation: u32,
        truth: &GroundTruth,
    ) {
        let Pair { observer, member } = pair;
        let is_gone = matches!(status, Status::Dead | Status::Left);
        let has_old_view = status != Status::Unknown && generation < truth.generations.generation(member);

        if let Some(restarted) = truth.generations.restarted(member)
            && (has_old_view || is_gone && !truth.generations.knows_generation(observer, member))
        {
            if at < restarted + MIN_RECOVERY_WAIT {
                return;
            }
            self.wrong_views.record(AnomalyKind::RestartUnknown, member, restarted, observer);
        }

        if status == Status::Unknown
            && !truth.has_partial_views
            && let Some(joined) =
                truth.generations.joined_at(member).filter(|joined| *joined + JOIN_DEADLINE < at)
        {
            self.wrong_views.record(AnomalyKind::JoinUnknown, member, joined, observer);
        }

        if is_gone && !truth.faults.are_partitioned(observer, member) {
            self.false_positives.record_persisting(member);
        }
    }

    /// Checks the final view of a member that is down.
    fn check_gone_member(&mut self, Pair { observer, member }: Pair, status: Status, truth: &GroundTruth) {
        // Some protocols forget dead members after a while.
        let has_forgotten = status == Status::Unknown
            && (self.failures.has_declared_dead(observer, member) || self.failures.is_early(member));
        let generations = &truth.generations;
        let has_missed = if generations.is_always_up(observer) {
            status != Status::Dead && !has_forgotten
        } else {
            // A node that started later may never have known the member. If every node did, they all count.
            let counts = self.failures.is_witness(Pair { observer, member }, generations)
                || generations.count_always_up() == 0;
            counts && matches!(status, Status::Alive | Status::Suspect)
        };

        if has_missed && let Some(crashed) = self.failures.mark_missed(member) {
            self.wrong_views.record(AnomalyKind::UndetectedCrash, member, crashed, observer);
        }
    }
}

/// The members that other nodes had an incorrect view of.
#[derive(Debug, Default)]
struct WrongViews(BTreeMap<(AnomalyKind, NodeId), WrongView>);

#[derive(Debug)]
struct WrongView {
    at: Time,
    first: NodeId,
    nodes: NodeSet,
    count: u64,
}

impl WrongViews {
    /// Records an incorrect view of `member`. `at` is when the view arose, or the time of the event that
    /// `observer` missed.
    fn record(&mut self, kind: AnomalyKind, member: NodeId, at: Time, observer: NodeId) {
        let same_kind = self.0.range((kind, NodeId(0))..=(kind, NodeId(u32::MAX)));
        if !self.0.contains_key(&(kind, member)) && same_kind.count() >= MAX_MEMBERS {
            return;
        }

        let new = || WrongView { at, first: observer, nodes: NodeSet::default(), count: 0 };
        let view = self.0.entry((kind, member)).or_insert_with(new);
        if !view.nodes.contains(observer) {
            view.nodes.insert(observer);
            view.count += 1;
        }
    }

    /// One anomaly for each member and kind. The measured phase began at `start`.
    fn anomalies(&self, start: Time) -> impl Iterator<Item = Anomaly> {
        self.0.iter().map(move |(&(kind, member), view)| Anomaly {
            kind,
            at_us: micros_between(start, view.at),
            node: member.0,
            first_observer: view.first.0,
            nodes: view.count,
            write: None,
        })
    }
}
