//! Diagnoses why a step failed.
//!
//! In virtual time, we rerun the step with one resource doubled (a [`Probe`]) and see whether that helps. In
//! real time, a resource is blamed only if it was saturated.

use rumormill_protocol::Error;
use rumormill_recorder::{BUSY_WARNING_FRACTION, LAG_SATURATED_US, LAG_WARNING_US};
use rumormill_results::{AgentResult, Busiest, LimitCause, Resource, Run, Statistic, VerdictStatus, metric};
use rumormill_scenario::Case;

use crate::{
    evaluate::StepFailure,
    search::{NextStep, rounded},
};

/// The utilization at which a resource is considered saturated.
const SATURATED_FRACTION: f64 = 0.9;

/// The utilization at which one passing probe is enough to blame a resource. Writes arrive at random times,
/// so queues build up well before mean utilization reaches 100%.
const BUSY_FRACTION: f64 = 0.7;

/// Below this utilization, conflicting probe results are treated as noise.
const IDLE_FRACTION: f64 = 0.25;

/// A resource below this utilization isn't probed, because the probe could only pass by luck. This includes
/// unlimited ones.
const UNUSED_FRACTION: f64 = 0.01;
/// A failing probe still counts as an improvement if median latency drops below this fraction of the
/// original.
const FASTER_FRACTION: f64 = 0.6;

/// A step near the breaking point can pass by luck, so a resource that isn't busy must also pass a second
/// probe at this multiple of the rate.
const SECOND_PROBE_FACTOR: f64 = 1.4;

/// A real-time step is invalid if other processes use more than this fraction of the CPU.
const MAX_OTHER_CPU_FRACTION: f64 = 0.1;

/// The generator has not kept up if more than this fraction of the offered writes is late.
const MAX_LATE_FRACTION: f64 = 0.05;

/// Fewer late writes than this can come from a single hiccup.
const MIN_LATE_WRITES: u64 = 10;

/// A rerun of the lowest failing step with one resource doubled.
pub(crate) struct Probe {
    pub(crate) scaled_resource: ScaledResource,
    /// Whether the cluster kept up and met the latency thresholds.
    pub(crate) passed: bool,
    pub(crate) median_seconds: f64,
}

#[derive(Clone, Copy, derive_more::Display, PartialEq, Eq)]
pub(crate) enum ScaledResource {
    #[display("twice the link rate")]
    Link,
    #[display("half the CPU time")]
    Cpu,
}

/// A failed step and its metrics.
pub(crate) struct FailedStep {
    pub(crate) step: NextStep,

    pub(crate) result: Run,
    pub(crate) failures: Vec<StepFailure>,
}

/// The outcome of [`FailedStep::diagnose`].
pub(crate) enum Diagnosis {
    Found(LimitCause),
    /// Another probe is needed, with this resource doubled and at this write rate.
    NeedsProbe(ScaledResource, f64),
}

impl FailedStep {
    /// Determines the cause from the step's failures and the probes run so far.
    pub(crate) fn diagnose(&self, probes: &[Probe]) -> Diagnosis {
        let result = &self.result;
        let lacks_keys =
            |failure: &StepFailure| matches!(failure, StepFailure::Superseded { has_enough_keys: false, .. });
        let cause = if self.failures.iter().all(lacks_keys) {
            LimitCause::Superseded
        } else if !self.failures.iter().any(StepFailure::is_overload) {
            LimitCause::Threshold
        } else if is_real(result) && self.fraction(ScaledResource::Link) >= SATURATED_FRACTION {
            self.cause(ScaledResource::Link)
        } else if is_real(result) {
            let invalidated = || Some(LimitCause::Invalidated { reason: invalidated_by(result)? });
            coordinator_cause(result)
                .or_else(|| machine_cause(result))
                .or_else(|| generator_cause(result))
                .or_else(invalidated)
                .unwrap_or(LimitCause::Unknown)
        } else if self.failures.iter().all(|failure| matches!(failure, StepFailure::GeneratorBehind { .. })) {
            LimitCause::Unknown
        } else {
            return self.diagnose_with_probes(probes);
        };

        Diagnosis::Found(cause)
    }

    /// Whether only undelivered writes failed this step, and they were so rare that a step with `writes`
    /// might have none by chance (the rule of three).
    pub(crate) fn has_losses_too_rare_for(&self, writes: f64) -> bool {
        let is_due_to_loss = |failure: &StepFailure| match failure {
            StepFailure::Threshold { value: Some(value), .. } => value.is_lower_bound,
            StepFailure::MissingSamples { .. } => true,
            _ => false,
        };
        let metrics = &self.result.metrics;
        let lost_fraction = metrics.or_zero(metric::UNDELIVERED) / metrics.or_zero(metric::WRITES);

        self.failures.iter().all(is_due_to_loss) && lost_fraction > 0.0 && writes * lost_fraction < 3.0
    }

    fn diagnose_with_probes(&self, probes: &[Probe]) -> Diagnosis {
        let median_seconds = self.result.metrics.or_zero(metric::CONVERGENCE);
        let mut helpful = Vec::new();
        let mut is_marginal = false;

        for scaled_resource in [ScaledResource::Link, ScaledResource::Cpu] {
            let fraction = self.fraction(scaled_resource);
            let passed: Vec<_> = probes
                .iter()
                .filter(|probe| probe.scaled_resource == scaled_resource)
                .map(|probe| probe.passed)
                .collect();
            let is_faster = probes.iter().any(|probe| {
                probe.scaled_resource == scaled_resource
                    && probe.median_seconds < FASTER_FRACTION * median_seconds
            });

            match passed[..] {
                [] if fraction < UNUSED_FRACTION => {}
                // It would lose the tie below even if it helped.
                [] if fraction < BUSY_FRACTION
                    && helpful.iter().any(|other| self.fraction(*other) >= BUSY_FRACTION) => {}
                [] => return Diagnosis::NeedsProbe(scaled_resource, self.step.rate),
                [true] if fraction < BUSY_FRACTION => {
                    return Diagnosis::NeedsProbe(
                        scaled_resource,
                        rounded(self.step.rate * SECOND_PROBE_FACTOR),
                    );
                }
                [.., true] => helpful.push(scaled_resource),
                // Doubling a busy resource may help without being enough to pass.
                [false] if is_faster && fraction >= BUSY_FRACTION => helpful.push(scaled_resource),
                [false] => is_marginal |= is_faster || fraction >= SATURATED_FRACTION,
                _ => is_marginal |= is_faster || fraction >= IDLE_FRACTION,
            }
        }

        // If both resources helped, utilization breaks the tie.
        let busy: Vec<_> = helpful
            .iter()
            .copied()
            .filter(|scaled_resource| self.fraction(*scaled_resource) >= BUSY_FRACTION)
            .collect();
        Diagnosis::Found(match (&helpful[..], &busy[..]) {
            ([only], _) | (_, [only]) => self.cause(*only),
            ([], _) if !is_marginal => LimitCause::Protocol,
            _ => LimitCause::Unknown,
        })
    }

    /// The busiest of the resources that `scaled_resource` covers.
    fn resource(&self, scaled_resource: ScaledResource) -> (Resource, Option<Busiest>) {
        let metrics = &self.result.metrics;
        let resource = match scaled_resource {
            ScaledResource::Cpu => Resource::Cpu,
            ScaledResource::Link if metrics.number(metric::DOWNLINK) > metrics.number(metric::UPLINK) => {
                Resource::Downlink
            }
            ScaledResource::Link => Resource::Uplink,
        };
        (resource, busiest(&self.result, self.step.rate, resource))
    }

    fn fraction(&self, scaled_resource: ScaledResource) -> f64 {
        self.resource(scaled_resource).1.map_or(0.0, |busiest| busiest.fraction)
    }

    fn cause(&self, scaled_resource: ScaledResource) -> LimitCause {
        let (resource, busiest) = self.resource(scaled_resource);
        LimitCause::Resource { resource, busiest, is_confirmed: !is_real(&self.result) }
    }
}

/// The node that used the most of a resource in a step at this rate.
pub(crate) fn busiest(run: &Run, rate: f64, resource: Resource) -> Option<Busiest> {
    let metric = match resource {
        Resource::Uplink => metric::UPLINK,
        Resource::Downlink => metric::DOWNLINK,
        Resource::Cpu => metric::NODE_CPU,
    };
    let node = *run.details.busiest_nodes.get(&metric.name())?;
    Some(Busiest { node, fraction: run.metrics.or_zero(metric), rate })
}

/// Returns the scenario with one resource doubled, or unchanged if that resource is unlimited.
pub(crate) fn with_scaled_resource(case: &Case, scaled_resource: ScaledResource) -> Result<Case, Error> {
    case.derive(|scaled| match scaled_resource {
        ScaledResource::Link => scaled.double_link_rates(),
        ScaledResource::Cpu => scaled.cluster.cpu_per_packet /= 2,
    })
}

/// Describes the harness or machine problem that invalidates a real-time step. Returns `None` if there is
/// none, or if the offered load itself explains the verdict.
pub(crate) fn invalidated_by(result: &Run) -> Option<String> {
    if !is_real(result) || coordinator_cause(result).is_some() {
        return None;
    }

    if let Some(fraction) =
        result.details.usage.other_cpu_fraction.filter(|fraction| *fraction > MAX_OTHER_CPU_FRACTION)
    {
        return Some(format!("Other processes used {:.0}% of the CPU.", fraction * 100.0));
    }

    if is_machine_busy(result) {
        return None;
    }

    if result.verdict.machine_delay_us.is_none()
        && let Some(reason) = result.verdict.reasons().next()
    {
        return Some(reason.text.clone());
    }
    generator_cause(result).map(|_| "The load generator fell behind its schedule.".to_owned())
}

/// Whether this machine or a host was short of CPU time.
pub(crate) fn is_machine_busy(result: &Run) -> bool {
    let mut usages = hosts(result).iter().map(|agent| &agent.load).chain([&result.details.usage]);
    usages.any(|usage| usage.machine_busy_fraction.is_some_and(|fraction| fraction > BUSY_WARNING_FRACTION))
}

fn is_real(result: &Run) -> bool {
    !result.conditions.is_simulated()
}

fn machine_cause(result: &Run) -> Option<LimitCause> {
    let host = hosts(result).iter().max_by(|left, right| machine_load(left).total_cmp(&machine_load(right)));
    let (usage, lag_us) = host
        .map_or((&result.details.usage, result.metrics.micros(metric::LAG.at(Statistic::P99))), |agent| {
            (&agent.load, agent.scheduler_lag_us.p99)
        });
    let busy_fraction = usage.machine_busy_fraction.unwrap_or(0.0);
    let is_strained = busy_fraction > BUSY_WARNING_FRACTION || lag_us > LAG_WARNING_US;

    // Late writes also mark a fleet as saturated. If the hosts are idle, blame the coordinator or its
    // connection instead.
    let has_late_actions = hosts(result).iter().any(|agent| agent.action_delay_us.p99 > LAG_SATURATED_US);
    let is_saturated = result.verdict.status == VerdictStatus::Saturated
        && result.verdict.machine_delay_us.is_none()
        && !has_late_actions;

    (is_saturated || is_strained).then(|| LimitCause::Machine {
        host: host.map(|agent| agent.name.clone()),
        busy_fraction,
        lag_us,
    })
}

/// The agents, if they have their own hosts.
fn hosts(result: &Run) -> &[AgentResult] {
    match &result.details.fleet {
        Some(fleet) if result.conditions.has_hosts() => &fleet.agents,
        _ => &[],
    }
}

/// The sum of a host's CPU utilization and scheduler lag, each relative to its warning level.
fn machine_load(agent: &AgentResult) -> f64 {
    let busy = agent.load.machine_busy_fraction.unwrap_or(0.0) / BUSY_WARNING_FRACTION;
    busy + agent.scheduler_lag_us.p99 as f64 / LAG_WARNING_US as f64
}

fn coordinator_cause(result: &Run) -> Option<LimitCause> {
    let fleet = result.details.fleet.as_ref()?;
    // Dropping writes leaves the coordinator less to record, so it may appear just short of saturation.
    let is_slow = fleet.has_slow_coordinator()
        || fleet.coordinator_busy_fraction >= SATURATED_FRACTION && generator_cause(result).is_some();
    is_slow.then_some(LimitCause::Coordinator { busy_fraction: fleet.coordinator_busy_fraction })
}

fn generator_cause(result: &Run) -> Option<LimitCause> {
    let late = result.details.late_writes;
    let dropped = result.metrics.count(metric::DROPPED_WRITES);
    let offered = result.metrics.or_zero(metric::OFFERED) * result.conditions.measured_seconds;

    let has_many_late = late >= MIN_LATE_WRITES && late as f64 > MAX_LATE_FRACTION * offered;
    (dropped > 0 || has_many_late).then_some(LimitCause::Generator { late_writes: late + dropped })
}
