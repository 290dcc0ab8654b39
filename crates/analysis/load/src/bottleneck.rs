//! Finds the cause of a broken step. In virtual time, probes repeat the step with more of a resource. In real time, a
//! resource must be saturated to count as the cause.

use rumormill_metrics::{
    AgentResult, BUSY_WARNING_FRACTION, Busiest, LAG_SATURATED_US, LAG_WARNING_US, VariantResult,
    VerdictStatus,
};
use rumormill_scenario::{BackendKind, Scenario};

use crate::{
    cause::{Cause, Resource},
    evaluate::StepFailure,
    result::{Probe, ScaledResource},
    search::{NextStep, rounded},
};

/// A resource with this use is full.
const FULL_FRACTION: f64 = 0.9;

/// From this use on, one kept probe proves a resource. Writes come at random times, so queues grow before the mean use is 100 %.
const BUSY_FRACTION: f64 = 0.7;

/// Below this utilization, probes of a resource that disagree count as chance.
const IDLE_FRACTION: f64 = 0.25;

/// A probe that is still broken has helped if its median write needs less than this share of the time.
const FASTER_FRACTION: f64 = 0.6;

/// A step at the edge can be kept by luck. So a resource that is not busy must keep this multiple of the rate too.
const SECOND_PROBE_FACTOR: f64 = 1.4;

/// A step of real nodes is disturbed if other programs use more than this share of the cores.
const OTHER_CPU_FRACTION_MAX: f64 = 0.1;

/// A broken step with its metrics.
pub(crate) struct FailedStep {
    pub(crate) step: NextStep,
    pub(crate) scenario: Scenario,
    pub(crate) result: VariantResult,
    pub(crate) failures: Vec<StepFailure>,
}

/// The state of the search for a cause.
pub(crate) enum Diagnosis {
    Found(Cause),
    /// The step has to run again with this relief and this rate.
    Needs(ScaledResource, f64),
}

impl FailedStep {
    /// Begins with the thresholds that failed. `probes` are the repetitions so far.
    pub(crate) fn diagnose(&self, probes: &[Probe]) -> Diagnosis {
        let result = &self.result;
        let cause = if self.failures.iter().all(|failure| matches!(failure, StepFailure::Superseded { .. })) {
            Cause::Superseded
        } else if !self.failures.iter().any(StepFailure::is_overload) {
            Cause::Threshold
        } else if is_real(result) && self.fraction(ScaledResource::Link) >= FULL_FRACTION {
            self.cause(ScaledResource::Link)
        } else if is_real(result) {
            let spoiled = || Some(Cause::Invalidated { reason: invalidated_by(result)? });
            coordinator_cause(result)
                .or_else(|| machine_cause(result))
                .or_else(|| generator_cause(result))
                .or_else(spoiled)
                .unwrap_or(Cause::Unknown)
        } else if self.failures.iter().all(|failure| matches!(failure, StepFailure::NotOffered { .. })) {
            Cause::Unknown
        } else {
            return self.by_probes(probes);
        };
        Diagnosis::Found(cause)
    }

    fn by_probes(&self, probes: &[Probe]) -> Diagnosis {
        let p50_us = self.result.convergence.t100_us.including_missing().p50 as f64;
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
                    && (probe.convergence_p50_us as f64) < FASTER_FRACTION * p50_us
            });
            match passed[..] {
                [] if with_scaled_resource(&self.scenario, scaled_resource) == self.scenario => {}
                [] => return Diagnosis::Needs(scaled_resource, self.step.rate),
                [true] if fraction < BUSY_FRACTION => {
                    return Diagnosis::Needs(scaled_resource, rounded(self.step.rate * SECOND_PROBE_FACTOR));
                }
                [.., true] => helpful.push(scaled_resource),
                // Twice as much can still be too little.
                [false] if is_faster && fraction >= BUSY_FRACTION => helpful.push(scaled_resource),
                [false] => is_marginal |= is_faster || fraction >= FULL_FRACTION,
                _ => is_marginal |= is_faster || fraction >= IDLE_FRACTION,
            }
        }
        let busy: Vec<_> = helpful
            .iter()
            .copied()
            .filter(|scaled_resource| self.fraction(*scaled_resource) >= BUSY_FRACTION)
            .collect();
        Diagnosis::Found(match (&helpful[..], &busy[..]) {
            ([only], _) | (_, [only]) => self.cause(*only),
            ([], _) if !is_marginal => Cause::Protocol,
            _ => Cause::Unknown,
        })
    }

    /// The busiest resource that a relief enlarges.
    fn resource(&self, scaled_resource: ScaledResource) -> (Resource, Option<Busiest>) {
        let used = &self.result.utilization;
        match scaled_resource {
            ScaledResource::Cpu => (Resource::Cpu, used.cpu),
            ScaledResource::Link
                if used.downlink.map(|link| link.fraction) > used.uplink.map(|link| link.fraction) =>
            {
                (Resource::Downlink, used.downlink)
            }
            ScaledResource::Link => (Resource::Uplink, used.uplink),
        }
    }

    fn fraction(&self, scaled_resource: ScaledResource) -> f64 {
        self.resource(scaled_resource).1.map_or(0.0, |busiest| busiest.fraction)
    }

    fn cause(&self, scaled_resource: ScaledResource) -> Cause {
        let (resource, busiest) = self.resource(scaled_resource);
        Cause::Resource { resource, busiest, is_tried: !is_real(&self.result) }
    }
}

/// A scenario with twice as much of a resource. It stays the same if the resource has no limit.
pub(crate) fn with_scaled_resource(scenario: &Scenario, scaled_resource: ScaledResource) -> Scenario {
    let mut with_scaled_resource = scenario.clone();
    match scaled_resource {
        ScaledResource::Link => with_scaled_resource.double_link_rates(),
        ScaledResource::Cpu => with_scaled_resource.cluster.cpu_per_packet /= 2,
    }
    with_scaled_resource
}

/// The sentence about a fault of the harness in a step of real nodes. `None` if the CPU usage of the nodes explains
/// the verdict.
pub(crate) fn invalidated_by(result: &VariantResult) -> Option<String> {
    if !is_real(result) || coordinator_cause(result).is_some() {
        return None;
    }
    if let Some(fraction) =
        result.load.other_cpu_fraction.filter(|fraction| *fraction > OTHER_CPU_FRACTION_MAX)
    {
        return Some(format!("Other programs used {:.0}% of the cores.", fraction * 100.0));
    }
    let mut usages = hosts(result).iter().map(|agent| &agent.load).chain([&result.load]);
    if usages
        .any(|usage| usage.machine_busy_fraction.is_some_and(|fraction| fraction > BUSY_WARNING_FRACTION))
    {
        return None;
    }
    if result.verdict.machine_delay_us.is_none()
        && let Some(reason) = result.verdict.reasons.first()
    {
        return Some(reason.text.clone());
    }
    generator_cause(result).map(|_| "The load generator fell behind its schedule.".to_owned())
}

fn is_real(result: &VariantResult) -> bool {
    result.backend.is_some_and(|backend| !backend.has_virtual_time())
}

fn machine_cause(result: &VariantResult) -> Option<Cause> {
    let host = hosts(result).iter().max_by(|left, right| machine_load(left).total_cmp(&machine_load(right)));
    let (usage, lag_us) = host.map_or((&result.load, result.scheduler_lag_us.p99), |agent| {
        (&agent.load, agent.scheduler_lag_us.p99)
    });
    let busy_fraction = usage.machine_busy_fraction.unwrap_or(0.0);
    let is_strained = busy_fraction > BUSY_WARNING_FRACTION || lag_us > LAG_WARNING_US;
    // Late writes also make a fleet saturated. On idle hosts, the coordinator or its connection is the reason.
    let is_fed_late = hosts(result).iter().any(|agent| agent.actions_late_us.p99 > LAG_SATURATED_US);
    let is_saturated = result.verdict.status == VerdictStatus::Saturated
        && result.verdict.machine_delay_us.is_none()
        && !is_fed_late;
    (is_saturated || is_strained).then(|| Cause::Machine {
        host: host.map(|agent| agent.name.clone()),
        busy_fraction,
        lag_us,
    })
}

/// The agents, if they have their own hosts.
fn hosts(result: &VariantResult) -> &[AgentResult] {
    match &result.fleet {
        Some(fleet) if result.backend.is_some_and(BackendKind::has_hosts) => &fleet.agents,
        _ => &[],
    }
}

/// The CPU use and the lag of a host, each relative to its limit for a warning.
fn machine_load(agent: &AgentResult) -> f64 {
    let busy = agent.load.machine_busy_fraction.unwrap_or(0.0) / BUSY_WARNING_FRACTION;
    busy + agent.scheduler_lag_us.p99 as f64 / LAG_WARNING_US as f64
}

fn coordinator_cause(result: &VariantResult) -> Option<Cause> {
    let fleet = result.fleet.as_ref()?;
    // A coordinator that gives up writes has less to record, so it is only nearly full.
    let is_slow = fleet.has_slow_coordinator()
        || fleet.coordinator_busy_fraction >= FULL_FRACTION && generator_cause(result).is_some();
    is_slow.then_some(Cause::Coordinator { busy_fraction: fleet.coordinator_busy_fraction })
}

fn generator_cause(result: &VariantResult) -> Option<Cause> {
    let throughput = result.throughput.unwrap_or_default();
    (throughput.dropped_writes > 0 || throughput.has_many_late_writes(result.measured_seconds))
        .then_some(Cause::Generator { late_writes: throughput.late_writes + throughput.dropped_writes })
}
