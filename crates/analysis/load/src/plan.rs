//! Builds the scenario of each step.

use std::time::Duration;

use rumormill_coordinator::Settling;
use rumormill_protocol::Error;
use rumormill_results::GrowingState;
use rumormill_scenario::{Boot, Case, Phases, Scenario, WriteStage};

use crate::{
    search::{NextStep, StepLength},
    state,
};

/// The starting rate, in writes per second.
pub(crate) const FIRST_RATE: f64 = 10.0;

pub(crate) const REAL_TIME_LONG_STEP: Duration = Duration::from_secs(15);

/// The minimum warm-up per step. Within these bounds, the warm-up matches the convergence latency.
const MIN_WARM_UP: Duration = Duration::from_secs(1);
const MAX_WARM_UP: Duration = Duration::from_secs(30);

/// Agents can't restart a warm-up that the first writes overloaded, so theirs has to outlast the backlog.
const AGENT_WARM_UP: Duration = Duration::from_secs(10);
/// The shortest measured phase of a step, unless the long step is shorter.
const MIN_MEASURE: Duration = Duration::from_secs(3);

/// The number of writes that even the shortest measured phase should cover.
const MIN_WRITES: f64 = 10.0;
/// The minimum measured phase, as a multiple of the convergence latency.
pub(crate) const MIN_LATENCIES: u32 = 3;

/// A long step is extended until it has this number of writes.
const LONG_WRITES: f64 = 1_000.0;
/// The limit of that extension. The scenario can still request a longer step.
const MAX_LONG_STEP: Duration = Duration::from_secs(120);

/// A simulated long step has this many writes, however long they take. Otherwise, a protocol that loses a few
/// percent at any load would pass once the rate is low enough to hide them. By the rule of three, 300 writes
/// reveal a loss of 1% with a probability of 95%.
pub(crate) const CONCLUSIVE_WRITES: f64 = 300.0;

/// A simulated long step is extended to this number of deliveries (writes × nodes). Small clusters get more
/// writes, because they are fast to simulate.
const LONG_DELIVERIES: f64 = 90_000.0;

/// The simulated step that sets the limit on the p99 aims for this number of deliveries, with between
/// [`CONCLUSIVE_WRITES`] and [`LONG_WRITES`] writes. The p99 varies the most in small clusters.
const CALIBRATION_DELIVERIES: f64 = 10_000.0;

/// The minimum cluster size assumed when converting [`LONG_DELIVERIES`] into writes.
const MIN_ASSUMED_NODES: usize = 10;

/// A medium step aims for the requested duration and [`LONG_DELIVERIES`], both divided by this.
const MEDIUM_DIVISOR: u64 = 3;

/// A short step aims at [`LONG_DELIVERIES`] divided by this number.
const SHORT_DIVISOR: f64 = 30.0;

/// The recovery time after a real-time step, unless latency is high or the scenario has faults.
const RECOVERY: Duration = Duration::from_secs(6);

/// The seeds of a rate are interleaved by [`StepLength`], so that no two of its steps are alike.
const STEP_LENGTHS: u64 = 3;

/// Builds the step scenarios for one variant.
pub(crate) struct StepPlan {
    /// The scenario for a long step at the starting rate.
    pub(crate) case: Case,
    pub(crate) is_simulated: bool,
    pub(crate) has_agents: bool,
    /// `None` if the scenario's state is fixed.
    pub(crate) growing_state: Option<GrowingState>,
}

impl StepPlan {
    /// Builds a step's scenario. `latency` is the convergence latency at a light load, once it is known.
    pub(crate) fn step_case(&self, next_step: NextStep, latency: Option<Duration>) -> Result<Case, Error> {
        let with_seed = |seed| {
            self.case.derive(|step| {
                self.configure(step, next_step, latency);
                step.run.seed = seed;
            })
        };

        // With some seeds, more nodes would leave than exist.
        let repetition = next_step.repetition * STEP_LENGTHS + next_step.length as u64;
        with_seed(self.case.seed_of_repetition(repetition)).or_else(|_| with_seed(self.case.run.seed))
    }

    /// Like [`step_case`](Self::step_case), for a step that measures the latency at a light load.
    pub(crate) fn calibration_case(
        &self,
        next_step: NextStep,
        latency: Option<Duration>,
    ) -> Result<Case, Error> {
        let case = self.step_case(next_step, latency)?;
        // A short step can't raise the limit above its minimum, and in real time the user would have to wait.
        if next_step.length == StepLength::Short || !self.is_simulated {
            return Ok(case);
        }

        let writes =
            (CALIBRATION_DELIVERIES / case.cluster.nodes as f64).clamp(CONCLUSIVE_WRITES, LONG_WRITES);
        let measure = case.phases.measure.max(time_for_writes(writes, next_step.rate));
        case.derive(|step| step.phases.measure = measure)
    }

    /// Whether a step waits for steady traffic, as far as its scenario is concerned. That takes seconds of the
    /// user's time, and only a join or an external program leaves more to settle than the warm-up covers.
    pub(crate) fn settling(&self, next_step: NextStep) -> Settling {
        let starts_calm = self.case.cluster.boot == Boot::Warm && !self.case.subject().is_external();
        if self.is_simulated || next_step.is_long() || !starts_calm {
            Settling::UntilSteady
        } else {
            Settling::Skip
        }
    }

    /// Whether a lower rate than this one would have a smaller state.
    pub(crate) fn can_shrink_state(&self, rate: f64) -> bool {
        self.growing_state.is_some_and(|state| state::keys_per_node(state, &self.case, rate) > 1)
    }

    /// Whether the state has grown in proportion to this rate.
    pub(crate) fn has_enough_keys(&self, rate: f64) -> bool {
        self.growing_state.is_some_and(|state| rate <= state.capped_rate())
    }

    fn configure(&self, step: &mut Scenario, next_step: NextStep, latency: Option<Duration>) {
        let whole_seconds = latency.unwrap_or_default().as_secs_f64().ceil();
        let settling = Duration::from_secs_f64(whole_seconds).clamp(MIN_WARM_UP, MAX_WARM_UP);

        if !next_step.is_long() {
            remove_events(step);
        }
        if let Some(state) = self.growing_state {
            step.cluster.keys_per_node = state::keys_per_node(state, &self.case, next_step.rate);
        }
        step.phases.crash_round = false;
        step.phases.warm_up = step.phases.warm_up.max(settling);
        step.phases.measure = self.measured_time(next_step, settling);
        if let Some(latency) = latency.filter(|_| !next_step.is_long() || !has_events(&self.case)) {
            // Waiting for a backlog wouldn't make an overloaded step pass.
            let recovery = if self.is_simulated { Phases::MIN_FULL_COOL_DOWN / 2 } else { RECOVERY };
            step.phases.cool_down = recovery.max(latency * MIN_LATENCIES).min(step.phases.cool_down);
        }

        // A tree floods every link with its first writes, so simulated links get those at a low rate. Slower protocols
        // need the full rate to reach their steady state, and so does the batching of real nodes.
        let is_periodic = step.subject().gossip.sync.is_some_and(|sync| sync.interval.is_some());
        step.workload.writes_per_second = next_step.rate;
        if next_step.rate > FIRST_RATE && settling == MIN_WARM_UP && !is_periodic {
            if self.is_simulated {
                step.workload.writes_per_second = FIRST_RATE;
                step.stages = vec![WriteStage::constant(step.phases.measure, next_step.rate)];
            } else if self.has_agents {
                step.phases.warm_up = step.phases.warm_up.max(AGENT_WARM_UP);
            }
        }
    }

    fn measured_time(&self, next_step: NextStep, latency: Duration) -> Duration {
        let requested_duration = self.case.phases.measure;
        let time_for = |writes: f64| time_for_writes(writes, next_step.rate).min(MAX_LONG_STEP);
        let cheap_writes = if self.is_simulated {
            LONG_DELIVERIES / self.case.cluster.nodes.max(MIN_ASSUMED_NODES) as f64
        } else {
            0.0
        };

        // Don't extend a real-time step that the user has deliberately shortened.
        let is_shortened = !self.is_simulated && requested_duration < REAL_TIME_LONG_STEP;
        // A longer step would dilute the faults, and joins and leaves are planned only for the requested duration.
        let is_stable = self.case.is_stable();
        let long_duration = if is_shortened || !is_stable {
            requested_duration
        } else {
            requested_duration.max(time_for(LONG_WRITES.max(cheap_writes)))
        };

        let target_duration = match next_step.length {
            StepLength::Long if self.is_simulated && is_stable => {
                return long_duration.max(time_for_writes(CONCLUSIVE_WRITES, next_step.rate));
            }
            StepLength::Long => return long_duration,
            StepLength::Medium => Duration::from_secs(requested_duration.as_secs() / MEDIUM_DIVISOR)
                .max(time_for(cheap_writes / MEDIUM_DIVISOR as f64)),
            StepLength::Short => time_for(cheap_writes / SHORT_DIVISOR),
        };
        let duration_min = MIN_MEASURE.max(time_for(MIN_WRITES)).max(latency * MIN_LATENCIES);
        target_duration.max(duration_min).min(long_duration)
    }
}

/// How long this many writes take, in whole seconds.
fn time_for_writes(writes: f64, writes_per_second: f64) -> Duration {
    Duration::from_secs_f64((writes / writes_per_second).ceil())
}

/// Whether a scenario has faults, joins, leaves, proposals or writes at fixed times. Only long steps have
/// them.
pub(crate) fn has_events(case: &Case) -> bool {
    changes_cluster(case) || !case.writes.is_empty()
}

/// Whether this scenario has faults, joins, leaves or proposals.
pub(crate) fn changes_cluster(case: &Case) -> bool {
    !case.is_stable() || case.workload.proposals_per_second > 0.0
}

fn remove_events(step: &mut Scenario) {
    step.faults.clear();
    step.writes.clear();
    step.workload.trace = None;
    step.workload.joins_per_second = 0.0;
    step.workload.leaves_per_second = 0.0;
    step.workload.proposals_per_second = 0.0;
    step.phases.fault_lead_time = Duration::ZERO;
}
