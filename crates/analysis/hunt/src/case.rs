//! Test cases: a set of faults, plus the writes and crashes that check the cluster's health.

use std::time::Duration;

use rumormill_protocol::{Error, Subject};
use rumormill_scenario::{Case, Direction, Fault, ScenarioBuilder, key};

/// The standard fault durations. Longer faults aren't always worse, so short ones are tried first.
pub(crate) const FAULT_DURATIONS_SECONDS: [u64; 7] = [1, 2, 4, 8, 15, 30, 60];

/// The durations of outages that outlast long timers.
pub(crate) const LONG_SECONDS: [u64; 2] = [120, 300];

/// When the first fault begins.
pub(crate) const FIRST_FAULT_AT: Duration = Duration::from_secs(5);

/// The delay from the end of the last fault to the follow-up write, in protocol periods.
const WRITE_PERIODS: u32 = 30;
/// The delay to the follow-up crash. It leaves room for memberlist's false positives, which appear about 40
/// periods after a fault.
const CRASH_PERIODS: u32 = 60;
/// The delay to the end of the measured phase.
const END_PERIODS: u32 = 100;

/// How long the cluster may take to heal, as a multiple of the protocol's period.
const HEAL_PERIODS: u32 = 300;

/// A floor for the protocol period when computing these delays.
const MIN_PERIOD: Duration = Duration::from_secs(1);

/// A cluster size and fault schedule, to be run with many seeds.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TestCase {
    pub(crate) nodes: usize,
    pub(crate) faults: Vec<Fault>,
    pub(crate) checks: HealthChecks,
    /// The cluster's age when the faults begin. If set, the baseline is a fresh cluster with the same faults,
    /// and both must heal before the measured phase ends.
    pub(crate) age: Option<Duration>,
}

/// Extra events that are needed to expose violations of some invariants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HealthChecks {
    /// A write in the middle of the longest fault.
    pub(crate) write_during: bool,
    /// A write after the faults.
    pub(crate) write_after: bool,
    /// A crash after the faults.
    pub(crate) crash: bool,
}

impl HealthChecks {
    pub(crate) const NONE: Self = Self { write_during: false, write_after: false, crash: false };
    pub(crate) const CRASH: Self = Self { crash: true, ..Self::NONE };
    pub(crate) const WRITE_DURING: Self = Self { write_during: true, ..Self::NONE };
    pub(crate) const WRITE_AFTER: Self = Self { write_after: true, ..Self::NONE };
    pub(crate) const ALL: Self = Self { write_during: true, write_after: true, crash: true };
}

/// Orders test cases from simplest to most complex, comparing fields lexicographically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TestCaseSize {
    faults: usize,
    affected_nodes: usize,
    /// Whether the cluster must be old.
    is_old: bool,
    /// The rank of the total duration in [`all_durations`], with permanent faults lowest. Each one-way fault
    /// adds a rank because such faults are rare in practice.
    step: usize,
    /// The number of one-way faults.
    one_way: usize,
    /// The number of faults that recur.
    recurring: usize,
}

/// The writes that must reach all nodes.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequiredWrites {
    /// The offset of the first one into the measured phase.
    pub first_at: Duration,
    /// The number of writes, if all of them follow the faults. During a fault, a node may legitimately miss a
    /// write because it has only just started.
    pub after_faults: Option<u64>,
}

impl TestCase {
    /// Creates a case with all checks enabled, except for the crash if the cluster is too small for it.
    pub(crate) fn new(nodes: usize, faults: Vec<Fault>) -> Self {
        let mut case = Self { nodes, faults, checks: HealthChecks::ALL, age: None };
        case.checks.crash = case.keeps_two_nodes_up();
        case
    }

    pub(crate) fn size(&self) -> TestCaseSize {
        let duration: Duration = self.faults.iter().filter_map(Fault::ends_after).sum();
        let step = all_durations().filter(|step| *step <= duration).count();
        let one_way = self.faults.iter().filter(|fault| fault.settings.direction != Direction::Both).count();

        TestCaseSize {
            faults: self.faults.len(),
            affected_nodes: self.affected_nodes(),
            is_old: self.age.is_some(),
            step: step + one_way,
            one_way,
            recurring: self.faults.iter().filter(|fault| fault.recurs()).count(),
        }
    }

    /// The number of nodes that the faults target, counted once per fault.
    pub(crate) fn affected_nodes(&self) -> usize {
        self.faults.iter().map(|fault| fault.nodes.count(self.nodes)).sum()
    }

    /// Whether the faults have the same kinds and settings, regardless of timing.
    pub(crate) fn has_same_faults(&self, other: &Self) -> bool {
        let mut pairs = self.faults.iter().zip(&other.faults);
        pairs.all(|(left, right)| (left.kind, &left.settings) == (right.kind, &right.settings))
    }

    /// Whether at least two nodes are still up at the end.
    pub(crate) fn keeps_two_nodes_up(&self) -> bool {
        let ends = |fault: &&Fault| fault.kind.stops_nodes() && fault.duration.is_none();
        let stopped: usize = self.faults.iter().filter(ends).map(|fault| fault.nodes.count(self.nodes)).sum();
        stopped + usize::from(self.checks.crash) + 2 <= self.nodes
    }

    /// The control case, without the suspected cause: the cluster's age, or else the faults. `None` if there
    /// is nothing to remove.
    pub(crate) fn baseline(&self) -> Option<Self> {
        match self.age {
            Some(age) if !age.is_zero() => Some(Self { age: Some(Duration::ZERO), ..self.clone() }),
            _ if self.faults.is_empty() => None,
            _ => Some(Self { faults: Vec::new(), ..self.clone() }),
        }
    }

    /// Variations of a single-fault case with each standard duration. Other cases are returned unchanged.
    pub(crate) fn durations(&self) -> Vec<Self> {
        let [fault] = &self.faults[..] else { return vec![self.clone()] };
        let Some(own_duration) = fault.duration else { return vec![self.clone()] };
        if fault.recurs() || self.age.is_some() {
            return vec![self.clone()];
        }

        let mut all: Vec<_> = FAULT_DURATIONS_SECONDS.map(Duration::from_secs).into();
        all.push(own_duration);
        all.sort();
        all.dedup();

        let with = |duration| Self {
            faults: vec![Fault { duration: Some(duration), ..fault.clone() }],
            ..self.clone()
        };
        all.into_iter().map(with).collect()
    }

    /// The cost of one run, in simulated node-seconds.
    pub(crate) fn cost(&self, subject: &Subject) -> f64 {
        self.nodes as f64 * (self.faults_end() + END_PERIODS * period(subject)).as_secs_f64()
    }

    /// The checks that have happened by `until`, an offset into the measured phase.
    pub(crate) fn checks_until(&self, until: Duration, subject: &Subject) -> HealthChecks {
        let first_write = Self { checks: HealthChecks::WRITE_DURING, ..self.clone() }.write_times(subject);
        HealthChecks {
            write_during: self.checks.write_during && first_write.iter().any(|at| *at <= until),
            write_after: self.checks.write_after
                && self.faults_end() + WRITE_PERIODS * period(subject) <= until,
            crash: self.checks.crash && self.faults_end() + CRASH_PERIODS * period(subject) <= until,
        }
    }

    /// The end of the last fault.
    fn faults_end(&self) -> Duration {
        let ends =
            self.faults.iter().map(|fault| fault.at + fault.over + fault.ends_after().unwrap_or_default());
        self.age.unwrap_or_default() + ends.max().unwrap_or(FIRST_FAULT_AT)
    }

    /// The times of the writes that must reach all nodes. The mid-fault write is skipped for protocols that
    /// don't repair lost writes.
    fn write_times(&self, subject: &Subject) -> Vec<Duration> {
        let mut writes = Vec::new();
        let longest = self.faults.iter().max_by_key(|fault| fault.duration);
        if let Some((at, duration)) = longest.and_then(|fault| Some((fault.at, fault.duration?)))
            && self.checks.write_during
            && !subject.gossip.may_lose_writes
        {
            writes.push(self.age.unwrap_or_default() + at + duration / 2);
        }

        if self.checks.write_after {
            writes.push(self.faults_end() + WRITE_PERIODS * period(subject));
        }
        writes
    }

    pub(crate) fn required_writes(&self, subject: &Subject) -> RequiredWrites {
        let writes = self.write_times(subject);
        let from = writes.first().copied().unwrap_or_default();
        RequiredWrites {
            first_at: from,
            after_faults: (from > self.faults_end()).then_some(writes.len() as u64),
        }
    }

    /// Applies this case on top of the `base` scenario.
    pub(crate) fn builder(
        &self,
        base: &ScenarioBuilder,
        subject: &Subject,
    ) -> Result<ScenarioBuilder, Error> {
        let mut builder = base.clone();
        let faults_end = self.faults_end();
        let period = period(subject);
        let heal = if self.age.is_some() { Duration::ZERO } else { HEAL_PERIODS * period };

        builder.assign(key::NODES, self.nodes)?;
        builder.assign(key::MEASURE, faults_end + END_PERIODS * period)?;
        builder.assign(key::COOL_DOWN, heal)?;
        for at in self.write_times(subject) {
            builder.add_write(at);
        }

        let mut faults = self.faults.clone();
        for fault in &mut faults {
            fault.at += self.age.unwrap_or_default();
        }
        if self.checks.crash {
            faults.push(Fault::crash(faults_end + CRASH_PERIODS * period, 1));
        }
        builder.set_faults(&faults)?;
        Ok(builder)
    }

    pub(crate) fn scenario(&self, base: &ScenarioBuilder, subject: &Subject) -> Result<Case, Error> {
        self.builder(base, subject)?.finish()
    }
}

/// The protocol period, but at least [`MIN_PERIOD`].
fn period(subject: &Subject) -> Duration {
    subject.period.max(MIN_PERIOD)
}

/// All durations that a search tries, in ascending order.
pub(crate) fn all_durations() -> impl DoubleEndedIterator<Item = Duration> {
    FAULT_DURATIONS_SECONDS.into_iter().chain(LONG_SECONDS).map(Duration::from_secs)
}
