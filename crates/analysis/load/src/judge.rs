//! Decides whether a step is kept.

use rumormill_metrics::{Limit, Summary, VariantResult};
use rumormill_protocol::units;

use crate::{
    result::{LoadStep, StepTime},
    search::NextStep,
};

/// The share of its deliveries that must arrive in a kept step.
pub(crate) const ARRIVED_MIN: f64 = 0.99;

/// The largest share of a kept step's writes that the generator may give up.
const DROPPED_MAX: f64 = 0.01;

/// The row of a finished step, in the boot with this number.
pub(crate) fn judge(trial: NextStep, boot: u32, result: &VariantResult, limits: &[Limit]) -> LoadStep {
    let throughput = result.throughput.unwrap_or_default();
    let utilization = &result.utilization;
    let convergence = &result.convergence.t100_us;
    let problems = problems(trial, result, limits);
    let links = [utilization.uplink, utilization.downlink];
    let is_real = result.backend.is_some_and(|backend| !backend.has_virtual_time());
    LoadStep {
        offered_per_second: trial.rate,
        delivered_per_second: throughput.delivered_per_second,
        kept: problems.is_empty(),
        problems,
        long: trial.is_long(),
        seconds: result.measured_seconds,
        boot,
        convergence_p50: percentile(convergence, |summary| summary.p50),
        convergence_p99: percentile(convergence, |summary| summary.p99),
        bandwidth_bytes_per_second: result.bandwidth.wire_bytes_per_node_per_second.mean,
        arrived_share: throughput.arrived_share,
        skipped_share: throughput.skipped_share,
        link_share: links.iter().flatten().map(|link| link.share).reduce(f64::max),
        cpu_share: if is_real {
            result.load.machine_busy_share
        } else {
            utilization.cpu.map(|cpu| cpu.share)
        },
        deliveries_per_cpu_second: throughput.deliveries_per_cpu_second,
        backlog_grows: throughput.backlog_grows,
        recovery_us: throughput.recovery_us,
    }
}

/// The reasons why a step is broken, each as a sentence.
fn problems(trial: NextStep, result: &VariantResult, limits: &[Limit]) -> Vec<String> {
    let throughput = result.throughput.unwrap_or_default();
    let mut problems = Vec::new();
    for limit in limits {
        // Only the long step has faults, and so only it has metrics such as detection.
        if trial.is_long() || limit.metric().get(result).is_some() {
            problems.extend(limit.problem_with(result));
        }
    }
    if throughput.backlog_grows {
        problems.push("The backlog grows.".to_owned());
    }
    if throughput.arrived_share < ARRIVED_MIN {
        problems
            .push(format!("Only {} of the deliveries arrived.", units::percent(throughput.arrived_share)));
    }
    let scheduled = trial.rate * result.measured_seconds;
    let unmade = throughput.dropped_writes + result.convergence.unmade_writes;
    if unmade as f64 > scheduled * DROPPED_MAX {
        problems.push(format!("{} writes could not be offered on time.", units::count(unmade)));
    }
    problems
}

/// A percentile of all writes, also of those that never reached all nodes. `None` without writes.
pub(crate) fn percentile(summary: &Summary, pick: fn(&Summary) -> u64) -> Option<StepTime> {
    let us = pick(&summary.including_missing());
    (summary.count > 0 || summary.at_least.is_some())
        .then(|| StepTime { us, is_lower_bound: summary.is_bound(us) })
}
