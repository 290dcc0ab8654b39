//! The scenario of each step, and the scenario that repeats all steps of a boot.

use std::time::Duration;

use rumormill_protocol::mix;
use rumormill_scenario::{FaultPlan, Scenario, WriteStage};

use crate::{
    defaults::{FIRST_RATE, REAL_LONG_STEP},
    search::{NextStep, StepLength},
};

/// The bounds for the warm-up of a step. Between them, it lasts as long as a write needs to reach all nodes.
const WARM_UP_MIN: Duration = Duration::from_secs(1);
const WARM_UP_MAX: Duration = Duration::from_secs(30);

/// The shortest measured phase of a step, unless the long step is shorter.
const MEASURE_MIN: Duration = Duration::from_secs(3);

/// A step is long enough for this many writes, and for this many times the latency of a write.
const WRITES_MIN: f64 = 10.0;
const LATENCIES_MIN: u32 = 3;

/// A long step lasts until it has this many writes, but at most for this time, unless the scenario asks for more.
const LONG_WRITES: f64 = 1_000.0;
const LONG_MAX: Duration = Duration::from_secs(120);

/// A small simulated cluster takes little time. So its long steps go on for this many deliveries, and its medium steps for a third.
const LONG_DELIVERIES: f64 = 90_000.0;

/// The time that a real cluster gets to recover from a step, unless its writes are slow or the scenario has faults.
const RECOVERY: Duration = Duration::from_secs(6);

/// The scenarios of the steps of one variant.
pub(crate) struct StepPlan {
    /// The scenario of the long step, with the first rate.
    pub(crate) scenario: Scenario,
    pub(crate) is_simulated: bool,
}

/// A few slow writes before a step with this rate. The first writes of a protocol with a tree flood all links, which would break a fast step.
pub(crate) fn priming(cluster: &Scenario, rate: f64) -> Scenario {
    let mut step = without_events(cluster);
    step.workload.writes_per_second = rate.min(FIRST_RATE);
    step.phases.measure = step.phases.warm_up.max(WARM_UP_MIN);
    step.phases.warm_up = Duration::ZERO;
    step
}

impl StepPlan {
    /// The cluster of a step. In virtual time, each repetition of a step has its own seed.
    pub(crate) fn cluster(&self, trial: NextStep) -> Scenario {
        let repetition = if self.is_simulated { trial.repetition } else { 0 };
        // With some seeds, more nodes would leave than there are. The writes still differ then.
        let mut cluster = self.scenario.repetition(repetition).unwrap_or_else(|_| self.scenario.clone());
        if self.is_simulated {
            cluster.workload.writes_per_second = trial.rate;
        }
        cluster
    }

    /// The scenario of a step. `latency` is the time that a write needs to reach all nodes if the cluster keeps up.
    pub(crate) fn step(&self, trial: NextStep, latency: Duration) -> Scenario {
        let latency = Duration::from_secs_f64(latency.as_secs_f64().ceil()).clamp(WARM_UP_MIN, WARM_UP_MAX);
        let cluster = self.cluster(trial);
        let mut step = if trial.is_long() { cluster } else { without_events(&cluster) };
        // Each step has other writes.
        step.run.seed =
            mix(step.run.seed ^ trial.rate.to_bits() ^ (trial.repetition << 2 | trial.length as u64));
        step.workload.writes_per_second = trial.rate;
        step.phases.warm_up = latency.max(step.phases.head_start);
        step.phases.measure = self.measured_time(trial, latency);
        if !has_events(&step) && !self.is_simulated {
            step.phases.cool_down = RECOVERY.max(latency * LATENCIES_MIN).min(step.phases.cool_down);
        }
        step
    }

    /// The longest time of any step.
    pub(crate) fn step_duration_max(&self) -> Duration {
        let phases = &self.scenario.phases;
        WARM_UP_MAX.max(phases.head_start) + phases.measure.max(LONG_MAX) + phases.cool_down
    }

    fn measured_time(&self, trial: NextStep, latency: Duration) -> Duration {
        let asked = self.scenario.phases.measure;
        let time_for =
            |writes: f64| Duration::from_secs_f64((writes / trial.rate).ceil().min(LONG_MAX.as_secs_f64()));
        let is_cheap = self.is_simulated && !self.scenario.node.traits.accumulates_writes;
        let cheap_writes =
            if is_cheap { LONG_DELIVERIES / self.scenario.cluster.nodes.max(10) as f64 } else { 0.0 };
        // A user who shortens the step of real nodes does not want to wait.
        let is_shortened = !self.is_simulated && asked < REAL_LONG_STEP;
        // Joins and leaves are planned only for the asked time.
        let has_churn = !self.scenario.plan.joins.is_empty() || !self.scenario.plan.leaves.is_empty();
        let long = if is_shortened || has_churn {
            asked
        } else {
            asked.max(time_for(LONG_WRITES.max(cheap_writes)))
        };
        let least = match trial.length {
            StepLength::Long => return long,
            StepLength::Medium => Duration::from_secs(asked.as_secs() / 3).max(time_for(cheap_writes / 3.0)),
            StepLength::Short => time_for(cheap_writes / 30.0),
        };
        least.max(MEASURE_MIN).max(time_for(WRITES_MIN)).max(latency * LATENCIES_MIN).min(long)
    }
}

/// Whether a scenario has faults, joins, leaves or writes at fixed times. They happen only in the long step.
pub(crate) fn has_events(scenario: &Scenario) -> bool {
    changes_cluster(scenario) || !scenario.writes.is_empty()
}

/// Whether the cluster is another one after this scenario, so that a further step needs a new boot.
pub(crate) fn changes_cluster(scenario: &Scenario) -> bool {
    let FaultPlan { faults, joins, leaves, .. } = &scenario.plan;
    !faults.is_empty()
        || !joins.is_empty()
        || !leaves.is_empty()
        || scenario.workload.proposals_per_second > 0.0
}

fn without_events(scenario: &Scenario) -> Scenario {
    let mut quiet = scenario.clone();
    quiet.faults.clear();
    quiet.writes.clear();
    quiet.trace.clear();
    quiet.workload.joins_per_second = 0.0;
    quiet.workload.leaves_per_second = 0.0;
    quiet.workload.proposals_per_second = 0.0;
    quiet.phases.head_start = Duration::ZERO;
    // Nodes that join in the long step already exist, and are silent.
    quiet.plan =
        FaultPlan { nodes: scenario.plan.nodes, seeds: scenario.plan.seeds.clone(), ..FaultPlan::default() };
    quiet
}

/// The steps of one boot as one scenario with stages.
pub(crate) struct BootScenario {
    scenario: Scenario,
}

impl BootScenario {
    pub(crate) fn new(long_step: &Scenario) -> Self {
        let mut scenario = without_events(long_step);
        scenario.phases.warm_up = Duration::ZERO;
        scenario.phases.measure = Duration::ZERO;
        Self { scenario }
    }

    /// Appends a finished step, and the pause in which the cluster worked off its backlog. The events of the step keep their distance from
    /// its start.
    pub(crate) fn add(&mut self, step: &Scenario, pause: Duration) {
        let all = &mut self.scenario;
        let start = all.phases.measure + step.phases.warm_up;
        for mut fault in step.faults.iter().cloned() {
            fault.at += start - step.phases.head_start;
            all.faults.push(fault);
        }
        for mut write in step.writes.iter().cloned() {
            write.at += start;
            all.writes.push(write);
        }
        for mut change in step.trace.iter().cloned() {
            change.at += start;
            all.trace.push(change);
        }
        let duration = step.phases.warm_up + step.phases.measure;
        all.stages.push(WriteStage::constant(duration, step.workload.writes_per_second));
        let pause = Duration::from_millis(pause.as_millis() as u64);
        if !pause.is_zero() {
            all.stages.push(WriteStage::constant(pause, 0.0));
        }
        all.phases.measure += duration + pause;
    }

    /// The scenario file. `None` if no step has finished.
    pub(crate) fn to_toml(&self) -> Option<String> {
        (!self.scenario.stages.is_empty()).then(|| self.scenario.to_toml())
    }
}
