//! Estimates how much of a real-time latency is caused by the machine rather than the protocol.

use rumormill_results::{Metric, Problem, Run, StallEffect, Statistic, Verdict, metric};

/// Broadcast depth per doubling of the cluster size. Our tree is 8 hops deep at 100 nodes and 18 at 10,000.
const HOPS_PER_DOUBLING: f64 = 1.3;

/// Estimates how much the machine can delay a broadcast, in µs, assuming scheduler lag at every hop.
pub(super) fn machine_delay_us(run: &Run, stalls: &[StallEffect]) -> u64 {
    let hops = HOPS_PER_DOUBLING * (run.conditions.nodes as f64).log2();
    let by_lag_us = (hops * run.metrics.micros(metric::LAG.at(Statistic::P99)) as f64) as u64;
    stalls.iter().map(|stall| stall.p99_us.saturating_sub(stall.without_us)).fold(by_lag_us, u64::max)
}

/// Whether `delay_us` distorts a latency that users compare. Boot metrics are exempt because lag is only
/// measured afterwards.
pub(super) fn distorts_latency(run: &Run, delay_us: u64) -> bool {
    Metric::all().any(|metric| metric.is_compared() && run.is_delayed(metric, delay_us))
}

/// Warns if the clock uncertainty exceeds a latency that users compare. Only those latencies are marked, so
/// the run stays valid.
pub(super) fn check_clocks(verdict: &mut Verdict, run: &Run, uncertainty_us: u64) {
    if Metric::all().any(|metric| metric.is_compared() && run.is_within_clock_error(metric)) {
        verdict.add(Problem::ClockUncertainty { uncertainty_us });
    }
}
