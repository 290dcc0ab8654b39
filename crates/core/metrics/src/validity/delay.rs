//! The part of a measured time that the machine explains, in real time.

use rumormill_protocol::Unit;

use crate::{
    Basis, Family, Level, Metric, Problem, Severity, StallEffect, VariantResult, Verdict, catalog::metrics,
};

/// A time is marked if the machine explains more than this share of it, and more than [`EXPLAINED_US`].
const EXPLAINED_FRACTION: f64 = 0.25;
const EXPLAINED_US: f64 = 20_000.0;

/// The hops to the last node, for each doubling of the cluster. Our tree has 8 hops with 100 nodes, and 18 with 10,000.
const HOPS_PER_DOUBLING: f64 = 1.3;

/// The time that the machine can add to the way of a message to all nodes, in µs. The message waits for a late node at each hop.
pub(super) fn machine_delay_us(variant: &VariantResult, stalls: &[StallEffect]) -> u64 {
    let hops = HOPS_PER_DOUBLING * (variant.nodes as f64).log2();
    let by_lag_us = (hops * variant.scheduler_lag_us.p99 as f64) as u64;
    stalls.iter().map(|stall| stall.p99_us.saturating_sub(stall.without_us)).fold(by_lag_us, u64::max)
}

/// Whether this delay spoils a time that users compare.
/// The lag covers only the measured phase, so it says nothing about the boot.
pub(super) fn distorts_latency(variant: &VariantResult, delay_us: u64) -> bool {
    let mut compared =
        metrics().iter().filter(|metric| metric.level >= Level::Judged && metric.family != Family::Boot);
    compared.any(|metric| metric.value(variant).is_some_and(|value| metric.is_delayed(value, delay_us)))
}

/// Reports the uncertainty of the clocks if it exceeds a time that users compare.
/// Up to [`EXPLAINED_US`] it is only a warning, because a busy machine can cause the same error.
pub(super) fn check_clocks(verdict: &mut Verdict, variant: &VariantResult, uncertainty_us: u64) {
    if metrics().iter().any(|metric| metric.level >= Level::Judged && variant.is_within_clock_error(metric)) {
        let severity =
            if uncertainty_us as f64 > EXPLAINED_US { Severity::Delayed } else { Severity::Warning };
        verdict.add(Problem::ClockUncertainty { severity, uncertainty_us });
    }
}

impl Metric {
    /// Whether this is a time between two hosts, and the error of their clocks is larger than this value.
    pub fn is_below_clock_error(&self, value: f64, uncertainty_us: u64) -> bool {
        self.unit == Unit::Micros
            && matches!(self.family, Family::Convergence | Family::Detection)
            && value < uncertainty_us as f64
    }

    /// Whether this is a time, and a delay of the machine explains too much of this value.
    pub fn is_delayed(&self, value: f64, delay_us: u64) -> bool {
        let explained_us = value.min(delay_us as f64);
        let is_time = self.unit == Unit::Micros && self.basis == Basis::Times;
        is_time && explained_us > EXPLAINED_US.max(value * EXPLAINED_FRACTION)
    }
}
