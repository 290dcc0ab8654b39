//! Finds the cause of a broken step. In virtual time, probes repeat the step with more of a resource. In real time, a
//! resource must be saturated to count as the cause.

use rumormill_metrics::{
    AgentResult, BUSY_WARNING_SHARE, Busiest, LAG_SATURATED_US, LAG_WARNING_US, VariantResult, VerdictStatus,
};
use rumormill_scenario::{BackendKind, Scenario};

use crate::{
    cause::{Cause, Resource},
    judge::Breach,
    result::{Probe, Relief},
    search::{NextStep, rounded},
};

/// A resource with this use is full.
const FULL_SHARE: f64 = 0.9;

/// From this use on, one kept probe proves a resource. Writes come at random times, so queues grow before the mean use is 100 %.
const BUSY_SHARE: f64 = 0.7;

/// Below this utilization, probes of a resource that disagree count as chance.
const IDLE_SHARE: f64 = 0.25;

/// A probe that is still broken has helped if its median write needs less than this share of the time.
const FASTER_SHARE: f64 = 0.6;

/// A step at the edge can be kept by luck. So a resource that is not busy must keep this multiple of the rate too.
const SECOND_PROBE_FACTOR: f64 = 1.4;

/// A step of real nodes is disturbed if other programs use more than this share of the cores.
const FOREIGN_SHARE_MAX: f64 = 0.1;

/// A broken step with its metrics.
pub(crate) struct BrokenStep {
    pub(crate) step: NextStep,
    pub(crate) scenario: Scenario,
    pub(crate) result: VariantResult,
    pub(crate) breaches: Vec<Breach>,
}

/// The state of the search for a cause.
pub(crate) enum Diagnosis {
    Found(Cause),
    /// The step has to run again with this relief and this rate.
    Needs(Relief, f64),
}

impl BrokenStep {
    /// Begins with the thresholds that failed. `probes` are the repetitions so far.
    pub(crate) fn diagnose(&self, probes: &[Probe]) -> Diagnosis {
        let result = &self.result;
        let cause = if self.breaches.iter().all(|breach| matches!(breach, Breach::Superseded { .. })) {
            Cause::Superseded
        } else if !self.breaches.iter().any(Breach::is_overload) {
            Cause::Threshold
        } else if is_real(result) && self.share(Relief::Link) >= FULL_SHARE {
            self.cause(Relief::Link)
        } else if is_real(result) {
            let spoiled = || Some(Cause::Spoiled { reason: spoiled_by(result)? });
            coordinator_cause(result)
                .or_else(|| machine_cause(result))
                .or_else(|| generator_cause(result))
                .or_else(spoiled)
                .unwrap_or(Cause::Unknown)
        } else if self.breaches.iter().all(|breach| matches!(breach, Breach::NotOffered { .. })) {
            Cause::Unknown
        } else {
            return self.by_probes(probes);
        };
        Diagnosis::Found(cause)
    }

    fn by_probes(&self, probes: &[Probe]) -> Diagnosis {
        let p50_us = self.result.convergence.t100_us.including_missing().p50 as f64;
        let mut helpful = Vec::new();
        let mut is_doubtful = false;
        for relief in [Relief::Link, Relief::Cpu] {
            let share = self.share(relief);
            let kept: Vec<_> =
                probes.iter().filter(|probe| probe.relief == relief).map(|probe| probe.kept).collect();
            let is_faster = probes.iter().any(|probe| {
                probe.relief == relief && (probe.convergence_p50_us as f64) < FASTER_SHARE * p50_us
            });
            match kept[..] {
                [] if relieved(&self.scenario, relief) == self.scenario => {}
                [] => return Diagnosis::Needs(relief, self.step.rate),
                [true] if share < BUSY_SHARE => {
                    return Diagnosis::Needs(relief, rounded(self.step.rate * SECOND_PROBE_FACTOR));
                }
                [.., true] => helpful.push(relief),
                // Twice as much can still be too little.
                [false] if is_faster && share >= BUSY_SHARE => helpful.push(relief),
                [false] => is_doubtful |= is_faster || share >= FULL_SHARE,
                _ => is_doubtful |= is_faster || share >= IDLE_SHARE,
            }
        }
        let busy: Vec<_> =
            helpful.iter().copied().filter(|relief| self.share(*relief) >= BUSY_SHARE).collect();
        Diagnosis::Found(match (&helpful[..], &busy[..]) {
            ([only], _) | (_, [only]) => self.cause(*only),
            ([], _) if !is_doubtful => Cause::Protocol,
            _ => Cause::Unknown,
        })
    }

    /// The busiest resource that a relief enlarges.
    fn resource(&self, relief: Relief) -> (Resource, Option<Busiest>) {
        let used = &self.result.utilization;
        match relief {
            Relief::Cpu => (Resource::Cpu, used.cpu),
            Relief::Link if used.downlink.map(|link| link.share) > used.uplink.map(|link| link.share) => {
                (Resource::Downlink, used.downlink)
            }
            Relief::Link => (Resource::Uplink, used.uplink),
        }
    }

    fn share(&self, relief: Relief) -> f64 {
        self.resource(relief).1.map_or(0.0, |busiest| busiest.share)
    }

    fn cause(&self, relief: Relief) -> Cause {
        let (resource, busiest) = self.resource(relief);
        Cause::Resource { resource, busiest, is_tried: !is_real(&self.result) }
    }
}

/// A scenario with twice as much of a resource. It stays the same if the resource has no limit.
pub(crate) fn relieved(scenario: &Scenario, relief: Relief) -> Scenario {
    let mut relieved = scenario.clone();
    match relief {
        Relief::Link => relieved.double_link_rates(),
        Relief::Cpu => relieved.cluster.cpu_per_packet /= 2,
    }
    relieved
}

/// The sentence about a fault of the harness in a step of real nodes. `None` if the CPU usage of the nodes explains
/// the verdict.
pub(crate) fn spoiled_by(result: &VariantResult) -> Option<String> {
    if !is_real(result) || coordinator_cause(result).is_some() {
        return None;
    }
    if let Some(share) = result.load.foreign_share.filter(|share| *share > FOREIGN_SHARE_MAX) {
        return Some(format!("Other programs used {:.0}% of the cores.", share * 100.0));
    }
    let mut usages = hosts(result).iter().map(|agent| &agent.load).chain([&result.load]);
    if usages.any(|usage| usage.machine_busy_share.is_some_and(|share| share > BUSY_WARNING_SHARE)) {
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
    let host = hosts(result).iter().max_by(|left, right| strain(left).total_cmp(&strain(right)));
    let (usage, lag_us) = host.map_or((&result.load, result.scheduler_lag_us.p99), |agent| {
        (&agent.load, agent.scheduler_lag_us.p99)
    });
    let busy_share = usage.machine_busy_share.unwrap_or(0.0);
    let is_strained = busy_share > BUSY_WARNING_SHARE || lag_us > LAG_WARNING_US;
    // Late writes also make a fleet saturated. On idle hosts, the coordinator or its connection is the reason.
    let is_fed_late = hosts(result).iter().any(|agent| agent.actions_late_us.p99 > LAG_SATURATED_US);
    let is_saturated = result.verdict.status == VerdictStatus::Saturated
        && result.verdict.machine_delay_us.is_none()
        && !is_fed_late;
    (is_saturated || is_strained).then(|| Cause::Machine {
        host: host.map(|agent| agent.name.clone()),
        busy_share,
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
fn strain(agent: &AgentResult) -> f64 {
    let busy = agent.load.machine_busy_share.unwrap_or(0.0) / BUSY_WARNING_SHARE;
    busy + agent.scheduler_lag_us.p99 as f64 / LAG_WARNING_US as f64
}

fn coordinator_cause(result: &VariantResult) -> Option<Cause> {
    let fleet = result.fleet.as_ref()?;
    // A coordinator that gives up writes has less to record, so it is only nearly full.
    let is_slow = fleet.has_slow_coordinator()
        || fleet.coordinator_busy_share >= FULL_SHARE && generator_cause(result).is_some();
    is_slow.then_some(Cause::Coordinator { busy_share: fleet.coordinator_busy_share })
}

fn generator_cause(result: &VariantResult) -> Option<Cause> {
    let throughput = result.throughput.unwrap_or_default();
    (throughput.dropped_writes > 0 || throughput.has_many_late_writes(result.measured_seconds))
        .then_some(Cause::Generator { late_writes: throughput.late_writes + throughput.dropped_writes })
}
