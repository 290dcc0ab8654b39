//! The scenario of each step, and the scenario that repeats all steps of a boot.

use std::time::Duration;

use rumormill_scenario::{FaultPlan, Scenario, WriteStage};

use crate::{
    defaults::FIRST_RATE,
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

/// The time that a cluster gets to recover from a step, unless its writes are slow or the scenario has faults.
const RECOVERY: Duration = Duration::from_secs(6);

/// The scenarios of the steps of one variant.
pub(crate) struct StepPlan {
    /// The scenario of the long step, with the first rate.
    pub(crate) scenario: Scenario,
}

impl StepPlan {
    /// A few slow writes after a boot. The first writes of a protocol with a tree flood all links, which would break a fast step.
    pub(crate) fn priming(&self) -> Scenario {
        let mut step = without_events(&self.scenario);
        step.workload.writes_per_second = step.workload.writes_per_second.min(FIRST_RATE);
        step.phases.measure = step.phases.warm_up.max(WARM_UP_MIN);
        step.phases.warm_up = Duration::ZERO;
        step
    }

    /// The step with this number, counted from 1. `latency` is the time that a write needs to reach all nodes if the cluster keeps up.
    pub(crate) fn step(&self, number: usize, trial: NextStep, latency: Duration) -> Scenario {
        let latency = Duration::from_secs_f64(latency.as_secs_f64().ceil()).clamp(WARM_UP_MIN, WARM_UP_MAX);
        let mut step = if trial.is_long() { self.scenario.clone() } else { without_events(&self.scenario) };
        // Each step has other writes.
        step.run.seed = step.run.seed.wrapping_add((number as u64) << 32);
        step.workload.writes_per_second = trial.rate;
        step.phases.warm_up = latency.max(step.phases.head_start);
        if !trial.is_long() {
            let for_writes = Duration::from_secs_f64((WRITES_MIN / trial.rate).ceil().min(1e6));
            let long = step.phases.measure;
            let least =
                if trial.length == StepLength::Medium { MEASURE_MIN.max(long / 3) } else { MEASURE_MIN };
            step.phases.measure = least.max(for_writes).max(latency * LATENCIES_MIN).min(long);
        }
        if !has_events(&step) {
            step.phases.cool_down = RECOVERY.max(latency * LATENCIES_MIN).min(step.phases.cool_down);
        }
        step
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
