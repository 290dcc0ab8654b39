//! The 95 % confidence intervals of the three headlines, from one run.
//! `.ci/checks/check-intervals.py` compares them with many seeds.

use std::{collections::BTreeMap, ops::Range};

use rumormill_protocol::Time;

use crate::{
    Histogram, Histograms,
    Statistic::P50,
    VariantResult,
    bandwidth::{CAUSES_OF_WRITES, WIRE},
    convergence::T100,
    detection::ALL_DEAD,
    noise::share_of_causes,
    statistics::{BATCHES, Interval, TAIL_95, error_of_sum, median, student_quantile},
    time::micros,
    traffic::Traffic,
};

/// The standard error of a median, as a multiple of that of the mean.
/// It lies between 1.25 for normal samples and 1.73 for uniform ones.
const MEDIAN_ERROR_FACTOR: f64 = 1.5;

/// The number of parts that can have a burst which all seeds share, such as the building of a new tree.
const BURSTS_MAX: usize = 3;

/// Writes share packets, so one more write costs only a share of the mean. The share that explains the parts best counts.
const MARGINAL_SHARES: [f64; 6] = [0.5, 0.6, 0.7, 0.8, 0.9, 1.0];

/// Our node builds three trees in this time.
const SEVERAL_TREES_SECONDS: f64 = 90.0;

/// The fewest batches that give an interval.
const BATCHES_MIN: usize = 4;

/// The relative effect of the seed on the bytes, in a cluster of one node. It shrinks with the square root of the nodes.
/// The parts of one run cannot show this effect, because they share their initial values and the phases of their timers.
const SEED_SHARE_OF_BYTES: f64 = 0.03;

/// Like [`SEED_SHARE_OF_BYTES`], for the time of convergence.
const SEED_SHARE_OF_TIMES: f64 = 0.06;

/// The intervals by the paths of their metrics. A lower bound has none.
/// `completions` has the start and the end of writes, in order.
pub(crate) fn intervals(
    variant: &VariantResult,
    traffic: &Traffic<'_>,
    completions: &[Range<Time>],
    histograms: &Histograms,
) -> BTreeMap<String, Interval> {
    let mut intervals = BTreeMap::new();
    for (row, half_width) in [
        (WIRE, bandwidth_half_width(variant, traffic)),
        (
            T100.at(P50),
            histograms.get(T100).and_then(|times| convergence_half_width(times, traffic, completions)),
        ),
        (ALL_DEAD.at(P50), histograms.get(ALL_DEAD).and_then(median_half_width)),
    ] {
        if let Some((measured, half_width)) =
            row.metric().get(variant).filter(|measured| !measured.is_bound).zip(half_width)
        {
            intervals.insert(row.path(), Interval::around(measured.value, half_width));
        }
    }
    intervals
}

/// Batch means (Law, Simulation Modeling and Analysis, section 9.5.3), without what all seeds have in common:
/// the number of writes, the handshakes of new partners, and bursts at fixed times.
/// Only the writes that are under way at both ends of the phase vary.
fn bandwidth_half_width(variant: &VariantResult, traffic: &Traffic<'_>) -> Option<f64> {
    let mut bytes = Vec::new();
    let mut applied = Vec::new();
    for part in &traffic.parts {
        let sent = &part.traffic_counters;
        bytes.push(sent.wire_bytes(traffic.scenario.network.ip).saturating_sub(sent.handshake_bytes) as f64);
        applied.push(part.applied_writes as f64);
    }
    let all_bytes: f64 = bytes.iter().sum();
    let all_applied = applied.iter().sum::<f64>().max(1.0);
    if bytes.len() < BATCHES || all_bytes <= 0.0 {
        return None;
    }
    let write_share = share_of_causes(&traffic.counters_by_node, &CAUSES_OF_WRITES);
    let errors = MARGINAL_SHARES.map(|marginal_share| {
        let bytes_per_write = marginal_share * write_share * all_bytes / all_applied;
        let rest: Vec<f64> =
            bytes.iter().zip(&applied).map(|(bytes, applied)| bytes - bytes_per_write * applied).collect();
        ((BATCHES as f64).sqrt() * trimmed_deviation(rest))
            .hypot(bytes_per_write * trimmed_deviation(applied.clone()))
    });
    let error = errors.into_iter().fold(f64::MAX, f64::min);
    let seed_share = SEED_SHARE_OF_BYTES / root_of_nodes(traffic);
    Some(
        (student_quantile(TAIL_95, (BATCHES - BURSTS_MAX - 1) as f64) * error / all_bytes).hypot(seed_share)
            * variant.wire_rate(),
    )
}

/// The standard deviation of the values of the parts, without the highest ones.
fn trimmed_deviation(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.truncate(BATCHES - BURSTS_MAX);
    error_of_sum(&values).unwrap_or(0.0) / (values.len() as f64).sqrt()
}

/// The interval of the medians of batches. Writes that spread at the same time share their exchanges,
/// so a batch lasts at least as long as a write spreads, if the run allows it.
fn convergence_half_width(
    times: &Histogram,
    traffic: &Traffic<'_>,
    completions: &[Range<Time>],
) -> Option<f64> {
    let times_us: Vec<f64> = completions.iter().map(|write| micros(write.end - write.start) as f64).collect();
    if times_us.len() < BATCHES_MIN {
        return None;
    }
    // Times along a tree are whole numbers of hops. All ranks that chance could make the median can then have the same one.
    let ranks = Interval::with_error(0.5, 0.5 / (times_us.len() as f64).sqrt());
    if times.quantile(ranks.low) == times.quantile(ranks.high) {
        // A short run has only one tree, and another one can be a hop deeper.
        let median_us = times.quantile(0.5);
        let distances = times.entries().into_iter().map(|(time_us, _)| time_us.abs_diff(median_us));
        let hop_us = distances.filter(|distance| *distance > median_us / 100).min().unwrap_or(0);
        return Some(if traffic.seconds() < SEVERAL_TREES_SECONDS { hop_us as f64 } else { 0.0 });
    }
    let median_us = times.quantile(0.5) as f64;
    let batches = ((traffic.seconds() * 1e6 / median_us) as usize).clamp(BATCHES_MIN, BATCHES);
    let medians: Vec<f64> = times_us.chunks(times_us.len().div_ceil(batches)).filter_map(median).collect();
    let interval = Interval::from_values(&medians)?;
    Some((interval.high - interval.mean).hypot(median_us * SEED_SHARE_OF_TIMES / root_of_nodes(traffic)))
}

/// Student's interval for the median of independent samples.
fn median_half_width(times: &Histogram) -> Option<f64> {
    let freedom = times.count() as f64 - 1.0;
    (freedom >= 1.0).then(|| {
        student_quantile(TAIL_95, freedom) * MEDIAN_ERROR_FACTOR * times.counts().stdev() / freedom.sqrt()
    })
}

fn root_of_nodes(traffic: &Traffic<'_>) -> f64 {
    (traffic.scenario.cluster.nodes as f64).sqrt()
}
