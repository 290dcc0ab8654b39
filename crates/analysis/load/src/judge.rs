//! Decides whether a step is kept.

use std::fmt;

use rumormill_metrics::{Family, FleetResult, Limit, Summary, Throughput, VariantResult};
use rumormill_protocol::{Unit, units};

use crate::{
    result::{LoadStep, StepTime, writes_per_second},
    search::NextStep,
};

/// The share of its deliveries that must arrive in a kept step.
pub(crate) const ARRIVED_MIN: f64 = 0.99;

/// The largest share of a kept step's writes that the generator may give up.
const DROPPED_MAX: f64 = 0.01;

/// The largest share of a kept step's deliveries that later writes may replace.
const SKIPPED_MAX: f64 = 0.05;

/// A reason why a step is broken.
#[derive(Clone, Debug)]
pub(crate) enum Breach {
    Limit { sentence: String, family: Family, is_latency: bool },
    Backlog { delivered_per_second: f64 },
    Missing { arrived_share: f64 },
    NotOffered { writes: u64 },
    Skipped { share: f64 },
    Unrecorded,
}

impl Breach {
    /// Whether the cluster or the harness was too slow.
    pub(crate) const fn is_overload(&self) -> bool {
        !matches!(self, Self::Limit { is_latency: false, .. } | Self::Skipped { .. })
    }
}

/// The end of a sentence that begins with "At 200 writes/s, ".
impl fmt::Display for Breach {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Limit { sentence, .. } => out.write_str(sentence),
            Self::Backlog { delivered_per_second } => {
                write!(out, "the backlog grows, and {} arrive.", writes_per_second(*delivered_per_second))
            }
            Self::Missing { arrived_share } => {
                write!(out, "only {} of the deliveries arrive.", units::percent(*arrived_share))
            }
            Self::NotOffered { writes } => {
                write!(out, "{} writes could not be made on time.", units::count(*writes))
            }
            Self::Unrecorded => out.write_str("the events come faster than they are recorded."),
            Self::Skipped { share } => {
                write!(out, "{} of the deliveries are skipped.", units::percent(*share))
            }
        }
    }
}

/// The row of a finished step, in the boot with this number.
pub(crate) fn row(step: NextStep, boot: u32, result: &VariantResult, breaches: &[Breach]) -> LoadStep {
    let throughput = result.throughput.unwrap_or_default();
    let utilization = &result.utilization;
    let convergence = &result.convergence.t100_us;
    let links = [utilization.uplink, utilization.downlink];
    let is_real = result.backend.is_some_and(|backend| !backend.has_virtual_time());
    LoadStep {
        offered_per_second: step.rate,
        delivered_per_second: throughput.delivered_per_second,
        kept: breaches.is_empty(),
        problems: breaches.iter().map(Breach::to_string).collect(),
        writes: result.convergence.writes,
        lost_writes: result.convergence.unconverged_writes,
        long: step.is_long(),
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

/// The reasons why a step is broken. Empty if it is kept.
pub(crate) fn breaches(step: NextStep, result: &VariantResult, limits: &[Limit]) -> Vec<Breach> {
    let throughput = result.throughput.unwrap_or_default();
    let Throughput { delivered_per_second, arrived_share, skipped_share, .. } = throughput;
    let mut breaches = Vec::new();
    // Only the long step has faults, and so only it has metrics such as detection.
    for limit in limits.iter().filter(|limit| step.is_long() || limit.metric().get(result).is_some()) {
        let is_latency = limit.metric().unit == Unit::Micros && limit.metric().get(result).is_some();
        breaches.extend(limit.problem_with(result).map(|sentence| Breach::Limit {
            sentence,
            family: limit.metric().family,
            is_latency,
        }));
    }
    if throughput.backlog_grows {
        breaches.push(Breach::Backlog { delivered_per_second });
    }
    if arrived_share < ARRIVED_MIN {
        breaches.push(Breach::Missing { arrived_share });
    }
    let writes = throughput.dropped_writes + result.convergence.unmade_writes;
    if writes as f64 > step.rate * result.measured_seconds * DROPPED_MAX {
        breaches.push(Breach::NotOffered { writes });
    }
    if skipped_share > SKIPPED_MAX {
        breaches.push(Breach::Skipped { share: skipped_share });
    }
    if result.fleet.as_ref().is_some_and(FleetResult::has_slow_coordinator) {
        breaches.push(Breach::Unrecorded);
    }
    breaches
}

/// A percentile of all writes, also of those that never reached all nodes. `None` without writes.
pub(crate) fn percentile(summary: &Summary, pick: fn(&Summary) -> u64) -> Option<StepTime> {
    let us = pick(&summary.including_missing());
    (summary.count > 0 || summary.at_least.is_some())
        .then(|| StepTime { us, is_lower_bound: summary.is_bound(us) })
}
