use std::time::Duration;

use rumormill_protocol::ProtocolTraits;
use rumormill_scenario::{Direction, Fault, Scenario, ScenarioBuilder, ScenarioError};

use crate::fault_space::{SECONDS, all_durations};

/// When the first fault begins.
pub(crate) const FIRST_FAULT_AT: Duration = Duration::from_secs(5);

/// The time from the end of the last fault to the write that tests the cluster, in protocol periods.
const WRITE_PERIODS: u32 = 30;
/// The same for the crash. The false positives of memberlist come about 40 periods after a fault.
const CRASH_PERIODS: u32 = 60;
/// The same for the end of the measured phase.
const END_PERIODS: u32 = 100;

/// How long the cluster may take to heal, as a multiple of the protocol's period.
const HEAL_PERIODS: u32 = 300;

/// The shortest period for these times.
const PERIOD_MIN: Duration = Duration::from_secs(1);

/// Everything that happens to a cluster, which runs with many seeds.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TestCase {
    pub(crate) nodes: usize,
    pub(crate) faults: Vec<Fault>,
    pub(crate) checks: Checks,
    /// The age of the cluster when the faults begin. If it is set, the search compares an old cluster with a new one,
    /// and both must heal before the measured phase ends.
    pub(crate) age: Option<Duration>,
}

/// Events without which some invariants cannot break.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checks {
    /// A write in the middle of the longest fault.
    pub(crate) write_during: bool,
    /// A write after the faults.
    pub(crate) write_after: bool,
    /// A crash after the faults.
    pub(crate) crash: bool,
}

impl Checks {
    pub(crate) const NONE: Self = Self { write_during: false, write_after: false, crash: false };
    pub(crate) const CRASH: Self = Self { crash: true, ..Self::NONE };
    pub(crate) const WRITE_DURING: Self = Self { write_during: true, ..Self::NONE };
    pub(crate) const WRITE_AFTER: Self = Self { write_after: true, ..Self::NONE };
    pub(crate) const ALL: Self = Self { write_during: true, write_after: true, crash: true };
}

/// The size of an attempt. Sizes are compared field by field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TestCaseSize {
    faults: usize,
    /// The number of nodes that the faults hit.
    hit: usize,
    /// Whether the cluster must be old.
    is_old: bool,
    /// The position of the total duration in [`all_durations`]. A fault that does not end has the lowest one. A fault
    /// of one direction adds a step, because it is rare.
    step: usize,
    /// The number of faults of one direction.
    one_way: usize,
    /// The number of faults that recur.
    recurring: usize,
}

/// The writes that must reach all nodes.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequiredWrites {
    /// The time of the first one in the measured phase.
    pub first_at: Duration,
    /// Their number if all faults are over then. During a fault, a node can miss a write because it has just started.
    pub after_faults: Option<u64>,
}

impl TestCase {
    /// These faults with all checks. A small cluster has no room for another crash.
    pub(crate) fn new(nodes: usize, faults: Vec<Fault>) -> Self {
        let mut case = Self { nodes, faults, checks: Checks::ALL, age: None };
        case.checks.crash = case.leaves_a_cluster();
        case
    }

    /// How large the faults are.
    pub(crate) fn size(&self) -> TestCaseSize {
        let duration: Duration = self.faults.iter().filter_map(Fault::ends_after).sum();
        let step = all_durations().filter(|step| *step <= duration).count();
        let one_way = self.faults.iter().filter(|fault| fault.settings.direction != Direction::Both).count();
        TestCaseSize {
            faults: self.faults.len(),
            hit: self.hit(),
            is_old: self.age.is_some(),
            step: step + one_way,
            one_way,
            recurring: self.faults.iter().filter(|fault| fault.recurs()).count(),
        }
    }

    /// The number of nodes that the faults hit.
    pub(crate) fn hit(&self) -> usize {
        self.faults.iter().map(|fault| fault.nodes.count(self.nodes)).sum()
    }

    /// Whether the faults have the same kinds and settings, for any time.
    pub(crate) fn has_same_faults(&self, other: &Self) -> bool {
        let mut pairs = self.faults.iter().zip(&other.faults);
        pairs.all(|(left, right)| (left.kind, &left.settings) == (right.kind, &right.settings))
    }

    /// Whether at least two nodes are up at the end. A single node has nobody to talk to.
    pub(crate) fn leaves_a_cluster(&self) -> bool {
        let ends = |fault: &&Fault| fault.kind.stops_nodes() && fault.duration.is_none();
        let stopped: usize = self.faults.iter().filter(ends).map(|fault| fault.nodes.count(self.nodes)).sum();
        stopped + usize::from(self.checks.crash) + 2 <= self.nodes
    }

    /// The same run without the alleged cause: the faults, or the age of the cluster. `None` if nothing is left to compare with.
    pub(crate) fn baseline(&self) -> Option<Self> {
        match self.age {
            Some(age) if !age.is_zero() => Some(Self { age: Some(Duration::ZERO), ..self.clone() }),
            _ if self.faults.is_empty() => None,
            _ => Some(Self { faults: Vec::new(), ..self.clone() }),
        }
    }

    /// A single fault with all durations that a search tries. Otherwise only the attempt itself.
    pub(crate) fn durations(&self) -> Vec<Self> {
        let [fault] = &self.faults[..] else { return vec![self.clone()] };
        let Some(own_duration) = fault.duration else { return vec![self.clone()] };
        if fault.recurs() || self.age.is_some() {
            return vec![self.clone()];
        }
        let mut all: Vec<_> = SECONDS.map(Duration::from_secs).into();
        all.push(own_duration);
        all.sort();
        all.dedup();
        let with = |duration| Self {
            faults: vec![Fault { duration: Some(duration), ..fault.clone() }],
            ..self.clone()
        };
        all.into_iter().map(with).collect()
    }

    /// The effort of a run, in virtual seconds of a node.
    pub(crate) fn cost(&self, traits: &ProtocolTraits) -> f64 {
        self.nodes as f64 * (self.faults_end() + END_PERIODS * period(traits)).as_secs_f64()
    }

    /// The checks that happen until this time of the measured phase.
    pub(crate) fn checks_until(&self, until: Duration, traits: &ProtocolTraits) -> Checks {
        let first_write = Self { checks: Checks::WRITE_DURING, ..self.clone() }.write_times(traits);
        Checks {
            write_during: self.checks.write_during && first_write.iter().any(|at| *at <= until),
            write_after: self.checks.write_after
                && self.faults_end() + WRITE_PERIODS * period(traits) <= until,
            crash: self.checks.crash && self.faults_end() + CRASH_PERIODS * period(traits) <= until,
        }
    }

    /// The end of the last fault.
    fn faults_end(&self) -> Duration {
        let ends =
            self.faults.iter().map(|fault| fault.at + fault.over + fault.ends_after().unwrap_or_default());
        self.age.unwrap_or_default() + ends.max().unwrap_or(FIRST_FAULT_AT)
    }

    /// The times of the writes that all nodes must get. Only some protocols repair a write that was lost during a fault.
    fn write_times(&self, traits: &ProtocolTraits) -> Vec<Duration> {
        let mut writes = Vec::new();
        let longest = self.faults.iter().max_by_key(|fault| fault.duration);
        if let Some((at, duration)) = longest.and_then(|fault| Some((fault.at, fault.duration?)))
            && self.checks.write_during
            && !traits.may_lose_writes
        {
            writes.push(self.age.unwrap_or_default() + at + duration / 2);
        }
        if self.checks.write_after {
            writes.push(self.faults_end() + WRITE_PERIODS * period(traits));
        }
        writes
    }

    pub(crate) fn written(&self, traits: &ProtocolTraits) -> RequiredWrites {
        let writes = self.write_times(traits);
        let from = writes.first().copied().unwrap_or_default();
        RequiredWrites {
            first_at: from,
            after_faults: (from > self.faults_end()).then_some(writes.len() as u64),
        }
    }

    /// Lays the attempt on top of the conditions in `base`.
    pub(crate) fn builder(
        &self,
        base: &ScenarioBuilder,
        traits: &ProtocolTraits,
    ) -> Result<ScenarioBuilder, ScenarioError> {
        let mut builder = base.clone();
        let over = self.faults_end();
        let period = period(traits);
        let heal = if self.age.is_some() { Duration::ZERO } else { HEAL_PERIODS * period };
        builder.set(&format!("cluster.nodes={}", self.nodes))?;
        builder.set(&format!("phases.measure={}s", (over + END_PERIODS * period).as_secs_f64()))?;
        builder.set(&format!("phases.cool_down={}s", heal.as_secs_f64()))?;
        for at in self.write_times(traits) {
            builder.add_write(at);
        }
        let mut faults = self.faults.clone();
        for fault in &mut faults {
            fault.at += self.age.unwrap_or_default();
        }
        if self.checks.crash {
            faults.push(Fault::crash(over + CRASH_PERIODS * period, 1));
        }
        builder.set_faults(&faults)?;
        Ok(builder)
    }

    pub(crate) fn scenario(
        &self,
        base: &ScenarioBuilder,
        traits: &ProtocolTraits,
    ) -> Result<Scenario, ScenarioError> {
        self.builder(base, traits)?.finish()
    }
}

/// The time between two checks of a node.
fn period(traits: &ProtocolTraits) -> Duration {
    traits.period.max(PERIOD_MIN)
}
