//! Estimates how much of a real-time latency is caused by the machine rather than the protocol.

use rumormill_protocol::Unit;

use crate::{
    Level, MeasurementKind, Metric, MetricGroup, Problem, StallEffect, VariantResult, Verdict,
    catalog::metrics,
};

/// A latency is untrusted if the machine accounts for more than this fraction of it and more than
/// [`EXPLAINED_US`].
const EXPLAINED_FRACTION: f64 = 0.25;
const EXPLAINED_US: f64 = 20_000.0;

/// Broadcast depth per doubling of the cluster size. Our tree is 8 hops deep at 100 nodes and 18 at 10,000.
const HOPS_PER_DOUBLING: f64 = 1.3;

/// Estimates how much the machine can delay a broadcast, in µs, assuming scheduler lag at every hop.
pub(super) fn machine_delay_us(variant: &VariantResult, stalls: &[StallEffect]) -> u64 {
    let hops = HOPS_PER_DOUBLING * (variant.nodes as f64).log2();
    let by_lag_us = (hops * variant.scheduler_lag_us.p99 as f64) as u64;
    stalls.iter().map(|stall| stall.p99_us.saturating_sub(stall.without_us)).fold(by_lag_us, u64::max)
}

/// Whether `delay_us` distorts a latency that users compare. Boot metrics are exempt because lag is only
/// measured afterwards.
pub(super) fn distorts_latency(variant: &VariantResult, delay_us: u64) -> bool {
    let mut compared = metrics()
        .iter()
        .filter(|metric| metric.level >= Level::Validated && metric.group != MetricGroup::Boot);
    compared.any(|metric| metric.value(variant).is_some_and(|value| metric.is_delayed(value, delay_us)))
}

/// Warns if the clock uncertainty exceeds a latency that users compare. Only those latencies are marked, so
/// the run stays valid.
pub(super) fn check_clocks(verdict: &mut Verdict, variant: &VariantResult, uncertainty_us: u64) {
    if metrics()
        .iter()
        .any(|metric| metric.level >= Level::Validated && variant.is_within_clock_error(metric))
    {
        verdict.add(Problem::ClockUncertainty { uncertainty_us });
    }
}

impl Metric {
    /// Whether this is a cross-host latency and `value` is below the clock uncertainty.
    pub fn is_below_clock_error(&self, value: f64, uncertainty_us: u64) -> bool {
        self.unit == Unit::Micros
            && matches!(self.group, MetricGroup::Convergence | MetricGroup::Detection)
            && value < uncertainty_us as f64
    }

    /// Whether this is a latency and the machine's delay accounts for too much of `value`.
    pub fn is_delayed(&self, value: f64, delay_us: u64) -> bool {
        let explained_us = value.min(delay_us as f64);
        let is_time = self.unit == Unit::Micros && self.basis == MeasurementKind::Times;
        is_time && explained_us > EXPLAINED_US.max(value * EXPLAINED_FRACTION)
    }
}
