//! Builds the scenario of each step, and a scenario that replays all steps since the cluster was started.
//!
//! A step is one measurement of a load test, at a fixed write rate.

use std::time::Duration;

use rumormill_protocol::mix;
use rumormill_scenario::{FaultPlan, Scenario, WriteStage};

use crate::{
    defaults::{FIRST_RATE, REAL_TIME_LONG_STEP},
    search::{NextStep, StepLength},
};

/// The minimum warm-up per step. Within these bounds, the warm-up matches the convergence latency.
const WARM_UP_MIN: Duration = Duration::from_secs(1);
const WARM_UP_MAX: Duration = Duration::from_secs(30);

/// The shortest measured phase of a step, unless the long step is shorter.
const MEASURE_MIN: Duration = Duration::from_secs(3);

/// The number of writes that even the shortest measured phase should cover.
const WRITES_MIN: f64 = 10.0;
/// The minimum measured phase, as a multiple of the convergence latency.
const LATENCIES_MIN: u32 = 3;

/// A long step is extended until it has this number of writes.
const LONG_WRITES: f64 = 1_000.0;
/// No step is extended beyond this duration. The scenario can still request a longer one.
const LONG_MAX: Duration = Duration::from_secs(120);

/// A simulated long step is extended to this number of deliveries (writes × nodes). Small clusters get more
/// writes, because they are fast to simulate.
const LONG_DELIVERIES: f64 = 90_000.0;

/// The minimum cluster size assumed when converting [`LONG_DELIVERIES`] into writes.
const ASSUMED_NODES_MIN: usize = 10;

/// A medium step aims for the requested duration and [`LONG_DELIVERIES`], both divided by this.
const MEDIUM_DIVISOR: u64 = 3;

/// A short step aims at [`LONG_DELIVERIES`] divided by this number.
const SHORT_DIVISOR: f64 = 30.0;

/// The number of bits that a [`StepLength`] takes in the seed of a step.
const LENGTH_BITS: u32 = 2;

/// The recovery time after a real-time step, unless latency is high or the scenario has faults.
const RECOVERY: Duration = Duration::from_secs(6);

/// Builds the step scenarios for one variant.
pub(crate) struct StepPlan {
    /// The scenario for a long step at the starting rate.
    pub(crate) scenario: Scenario,
    pub(crate) is_simulated: bool,
}

/// Builds a low-rate scenario to run before a step at `rate`. Tree protocols flood every link with their
/// first writes, which would make a high-rate step fail.
pub(crate) fn priming_scenario(cluster: &Scenario, rate: f64) -> Scenario {
    let mut step = without_events(cluster);
    step.workload.writes_per_second = rate.min(FIRST_RATE);
    step.phases.measure = step.phases.warm_up.max(WARM_UP_MIN);
    step.phases.warm_up = Duration::ZERO;
    step
}

impl StepPlan {
    /// The scenario that boots the cluster of a step. In virtual time, each repetition of a step has its own
    /// seed.
    pub(crate) fn cluster_scenario(&self, next_step: NextStep) -> Scenario {
        let repetition = if self.is_simulated { next_step.repetition } else { 0 };
        // With some seeds, more nodes would leave than exist. Keep the original seed in that case:
        // `step_scenario` still gives each repetition different writes.
        let mut cluster = self.scenario.repetition(repetition).unwrap_or_else(|_| self.scenario.clone());
        if self.is_simulated {
            cluster.workload.writes_per_second = next_step.rate;
        }
        cluster
    }

    /// Builds a step's scenario. `latency` is the convergence latency when the cluster isn't overloaded.
    pub(crate) fn step_scenario(&self, next_step: NextStep, latency: Duration) -> Scenario {
        let whole_seconds = latency.as_secs_f64().ceil();
        let latency = Duration::from_secs_f64(whole_seconds).clamp(WARM_UP_MIN, WARM_UP_MAX);
        let cluster = self.cluster_scenario(next_step);
        let mut step = if next_step.is_long() { cluster } else { without_events(&cluster) };

        // Give each step its own seed, so that no two steps issue the same writes.
        let step_id = next_step.repetition << LENGTH_BITS | next_step.length as u64;
        step.run.seed = mix(step.run.seed ^ next_step.rate.to_bits() ^ step_id);

        step.workload.writes_per_second = next_step.rate;
        step.phases.warm_up = latency.max(step.phases.fault_lead_time);
        step.phases.measure = self.measured_time(next_step, latency);
        if !has_events(&step) && !self.is_simulated {
            step.phases.cool_down = RECOVERY.max(latency * LATENCIES_MIN).min(step.phases.cool_down);
        }
        step
    }

    /// An upper bound on the duration of any step.
    pub(crate) fn step_duration_max(&self) -> Duration {
        let phases = &self.scenario.phases;
        let cool_down = phases.cool_down + self.scenario.step_drain_duration_max();
        WARM_UP_MAX.max(phases.fault_lead_time) + phases.measure.max(LONG_MAX) + cool_down
    }

    fn measured_time(&self, next_step: NextStep, latency: Duration) -> Duration {
        let requested_duration = self.scenario.phases.measure;
        let time_for = |writes: f64| {
            let seconds = (writes / next_step.rate).ceil();
            Duration::from_secs_f64(seconds.min(LONG_MAX.as_secs_f64()))
        };
        let cheap_writes = if self.is_simulated {
            LONG_DELIVERIES / self.scenario.cluster.nodes.max(ASSUMED_NODES_MIN) as f64
        } else {
            0.0
        };

        // Don't extend a real-time step that the user has deliberately shortened.
        let is_shortened = !self.is_simulated && requested_duration < REAL_TIME_LONG_STEP;
        // Joins and leaves are planned only for the requested duration.
        let has_churn = !self.scenario.plan.joins.is_empty() || !self.scenario.plan.leaves.is_empty();
        let long_duration = if is_shortened || has_churn {
            requested_duration
        } else {
            requested_duration.max(time_for(LONG_WRITES.max(cheap_writes)))
        };

        let target_duration = match next_step.length {
            StepLength::Long => return long_duration,
            StepLength::Medium => Duration::from_secs(requested_duration.as_secs() / MEDIUM_DIVISOR)
                .max(time_for(cheap_writes / MEDIUM_DIVISOR as f64)),
            StepLength::Short => time_for(cheap_writes / SHORT_DIVISOR),
        };
        let duration_min = MEASURE_MIN.max(time_for(WRITES_MIN)).max(latency * LATENCIES_MIN);
        target_duration.max(duration_min).min(long_duration)
    }
}

/// Whether a scenario has faults, joins, leaves, proposals or writes at fixed times. Only long steps have
/// them.
pub(crate) fn has_events(scenario: &Scenario) -> bool {
    changes_cluster(scenario) || !scenario.writes.is_empty()
}

/// Whether this scenario permanently changes the cluster, so that the next step needs a new boot.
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
    quiet.phases.fault_lead_time = Duration::ZERO;

    // Nodes that join during the long step still exist, but stay idle.
    quiet.plan =
        FaultPlan { nodes: scenario.plan.nodes, seeds: scenario.plan.seeds.clone(), ..FaultPlan::default() };
    quiet
}

/// A staged scenario that replays all steps of one cluster boot.
pub(crate) struct ReplayScenario {
    scenario: Scenario,
}

impl ReplayScenario {
    pub(crate) fn new(long_step: &Scenario) -> Self {
        let mut scenario = without_events(long_step);
        scenario.phases.warm_up = Duration::ZERO;
        scenario.phases.measure = Duration::ZERO;
        Self { scenario }
    }

    /// Appends a finished step and the pause in which the cluster drained its backlog. Events keep their
    /// offsets from the start of the step.
    pub(crate) fn add(&mut self, step: &Scenario, pause: Duration) {
        let combined = &mut self.scenario;
        let start = combined.phases.measure + step.phases.warm_up;

        for mut fault in step.faults.iter().cloned() {
            // Unlike other events, faults are timed from `fault_lead_time` before the measured phase.
            fault.at += start - step.phases.fault_lead_time;
            combined.faults.push(fault);
        }
        for mut write in step.writes.iter().cloned() {
            write.at += start;
            combined.writes.push(write);
        }
        for mut change in step.trace.iter().cloned() {
            change.at += start;
            combined.trace.push(change);
        }

        let duration = step.phases.warm_up + step.phases.measure;
        combined.stages.push(WriteStage::constant(duration, step.workload.writes_per_second));
        let pause = Duration::from_millis(pause.as_millis() as u64);
        if !pause.is_zero() {
            combined.stages.push(WriteStage::constant(pause, 0.0));
        }
        combined.phases.measure += duration + pause;
    }

    /// The scenario file. `None` if no step has finished.
    pub(crate) fn to_toml(&self) -> Option<String> {
        (!self.scenario.stages.is_empty()).then(|| self.scenario.to_toml())
    }
}
