//! Compares the deliveries that are outstanding at the two ends of the measured phase.
//!
//! The phase pays for the first and not for the second, so its bandwidth is only right if they balance.

use std::{ops::Range, time::Duration};

use rumormill_protocol::Time;
use rumormill_results::{Problem, Severity::Warning, code, try_duration, try_warm_up};
use rumormill_scenario::{Case, Phases, Values};

use crate::{collector::End, truth::WriteCoverage};

/// The largest harmless difference, as a fraction of the phase's deliveries.
const MAX_IMBALANCE: f64 = 0.1;

/// At a constant rate, the ends also differ by chance. This many standard deviations are tolerated.
const MAX_DEVIATIONS: f64 = 3.0;

/// The approximate size of a delivery apart from its value.
const OVERHEAD_BYTES: usize = 16;

/// Sums of deliveries, each weighted by its size in bytes. The arrays are for the start and the end of the phase.
#[derive(Clone, Debug, Default)]
pub(super) struct Edges {
    /// Those of the phase's writes that weren't superseded.
    due: f64,
    /// Those that arrived later.
    delayed: [f64; 2],
    /// Those that never arrived.
    missing: [f64; 2],
    /// The variance of the difference between the ends, if writes are a Poisson process (Campbell's theorem).
    variance: f64,
    last_arrival: Time,
}

impl Edges {
    /// Adds a write of the warm-up or the measured phase.
    pub(super) fn add(&mut self, reach: &WriteCoverage<'_>, measured: &Range<Time>) {
        // No node can send this write anymore, so its missing deliveries aren't outstanding.
        if reach.has_died_out() {
            return;
        }

        let deliveries = reach.deliveries();
        let weight = |count: usize| count as f64 * (reach.value_bytes() + OVERHEAD_BYTES) as f64;
        // Once a key has been overwritten, the nodes are only owed the newer value, which has its own deliveries.
        let missing_at = |edge| if reach.was_replaced_by(edge) { 0 } else { deliveries.missing_nodes.len() };
        if reach.counts() {
            self.due +=
                weight(deliveries.times.len() - deliveries.superseded_times.len() + missing_at(measured.end));
        }
        self.last_arrival = self.last_arrival.max(deliveries.last);

        // A delivery is outstanding at an edge if its write was scheduled before it and it hadn't arrived yet. A
        // slow write from the warm-up can be outstanding at both, and then cancels out of the difference.
        let mut delayed = [0.0; 2];
        let edges = [measured.start, measured.end].into_iter().enumerate();
        for (index, edge) in edges.filter(|&(_, edge)| reach.scheduled_at < edge) {
            self.missing[index] += weight(missing_at(edge));
            if deliveries.last >= edge {
                let count_after = |times: &[Time]| times.iter().filter(|&&at| at >= edge).count();
                // A delivery that was superseded later on was still owed at the edge.
                let superseded =
                    if reach.was_replaced_by(edge) { count_after(&deliveries.superseded_times) } else { 0 };
                delayed[index] = weight(count_after(&deliveries.times) - superseded);
                self.delayed[index] += delayed[index];
            }
        }
        self.variance += (delayed[1] - delayed[0]).powi(2);
    }

    /// The warning for a phase in which the cluster sent `wire_bytes`, if its ends differ too much.
    pub(super) fn problem(&self, end: &End<'_>, wire_bytes: f64) -> Option<Problem> {
        let case = end.case;
        let mut growth = self.delayed[1] - self.delayed[0];
        // A write that the protocol has given up on costs nothing more.
        if !case.subject().gossip.may_lose_writes {
            growth += self.missing[1] - self.missing[0];
        }

        let is_incompressible = case.workload.values == Values::Random && case.workload.change == 1.0;
        let is_impossible = is_incompressible && wire_bytes < (1.0 - MAX_IMBALANCE) * self.due;
        let is_chance = has_constant_rate(case) && growth.abs() <= MAX_DEVIATIONS * self.variance.sqrt();
        if growth.abs() <= MAX_IMBALANCE * self.due || is_chance && !is_impossible {
            return None;
        }

        let measured = &end.truth.measured;
        let drained_at = if self.delayed[1] > 0.0 { self.last_arrival } else { end.at };
        Some(if growth > 0.0 {
            let text = format!(
                "{:.0}% of deliveries arrived after the measurement ended, so bandwidth is a lower bound. {}",
                100.0 * (growth / self.due).min(1.0),
                remedy_for_late(case, drained_at - measured.end, growth / self.due)
            );
            Problem::new(Warning, code::LATE_DELIVERIES, text)
        } else {
            let text = format!(
                "{:.0}% of deliveries were left over from the warm-up, so bandwidth is \
                 overstated. Measure more writes.",
                100.0 * growth / (growth - self.due)
            );
            Problem::new(Warning, code::WARM_UP_DELIVERIES, text)
        })
    }
}

/// How to balance the ends, if the last delivery came `tail` after the phase and `imbalance` of them were late.
fn remedy_for_late(case: &Case, tail: Duration, imbalance: f64) -> String {
    let Phases { warm_up, measure, .. } = case.phases;
    let is_steady = case.traced_workload().is_none() && case.workload.writes_per_second > 0.0;

    // A final stage without writes stretches with the duration.
    if case.stages.last().is_some_and(|stage| stage.writes_per_second > 0.0) {
        format!("End with a stage of {}s without writes.", tail.as_secs_f64().ceil())
    } else if !is_steady || !case.stages.is_empty() {
        try_duration((measure + tail).as_secs_f64())
    } else if case.faults.is_empty() && case.writes.is_empty() && warm_up < tail {
        try_warm_up(2.0 * tail.as_secs_f64())
    } else {
        // Steady writes go on in a longer phase, so it also has to dilute what is in flight at its end.
        let diluted = measure.mul_f64(2.0 * imbalance.min(1.0) / MAX_IMBALANCE);
        try_duration(diluted.max(measure + tail).as_secs_f64())
    }
}

fn has_constant_rate(case: &Case) -> bool {
    let is_scheduled = !case.stages.is_empty() || !case.writes.is_empty();
    !is_scheduled && case.traced_workload().is_none() && !case.phases.warm_up.is_zero()
}
