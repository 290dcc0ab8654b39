//! The answer of a comparison: the ratio of two bandwidths, and the drawbacks of the cheapest variant.

use rumormill_metrics::{bandwidth::WIRE, convergence::UNCONVERGED, throughput::SKIPPED, workload::CHANGED};
use rumormill_protocol::{Unit, text::list, units};

use super::{CONVERGENCE, Study};
use crate::{
    estimates::{BANDWIDTH_NOISE_SHARE, Estimate, TIME_NOISE_SHARE, VariantRuns},
    metrics::margin,
};

/// The answer names skipped deliveries from this share on.
const SKIPPED_SHARE_MIN: f64 = 0.001;

/// A row with valid bytes.
struct Competitor<'a> {
    row: &'a VariantRuns<'a>,
    name: String,
    bandwidth: Estimate,
}

impl Competitor<'_> {
    /// `None` unless all writes reached all nodes.
    fn convergence(&self) -> Option<Estimate> {
        let is_complete = self.row.mean(UNCONVERGED).is_none_or(|writes| writes == 0.0);
        self.row.valid_estimate(&CONVERGENCE.metric()).filter(|time| is_complete && !time.is_bound)
    }
}

/// Compares the headline pair, or else the rows with the highest and the lowest bandwidth.
/// `None` with fewer than two rows, or if a row has no valid bandwidth.
pub(crate) fn answer(study: &Study<'_>) -> Option<String> {
    let mut all = Vec::new();
    for row in study.rows() {
        let name = study.name(row, &[]);
        let bandwidth = row.valid_estimate(&WIRE.metric()).filter(|bytes| bytes.interval.mean > 0.0)?;
        all.push(Competitor { row, name, bandwidth });
    }
    all.sort_by(|left, right| left.bandwidth.interval.mean.total_cmp(&right.bandwidth.interval.mean));
    let [cheapest, .., costliest] = &all[..] else { return None };
    let pair = study.headline_pair();
    let mut main = all.iter().filter(|one| pair.is_some_and(|pair| pair.contains(&one.row.variant)));
    let (less, more) = main.next().zip(main.next()).unwrap_or((cheapest, costliest));
    let mut sentences = vec![ratio(more, less)?];
    sentences.extend(more.row.replication().and(less.row.replication()).and(more.row.mean(CHANGED)).map(
        |share| {
            format!(
                "The ratio depends on the share of the state that changes in each second, here {}.",
                units::percent(share)
            )
        },
    ));
    sentences.extend(convergence(more, less));
    sentences.extend(drawbacks_of_cheapest(&all));
    Some(sentences.join(" "))
}

fn ratio(more: &Competitor<'_>, less: &Competitor<'_>) -> Option<String> {
    let ratio = more.bandwidth.relative_to(&less.bandwidth)?;
    let is_tie = more.bandwidth.order(&less.bandwidth, BANDWIDTH_NOISE_SHARE).is_eq();
    let relation = if is_tie && ratio.interval.mean <= 1.0 + BANDWIDTH_NOISE_SHARE {
        format!("about the same bandwidth as {}", less.name)
    } else {
        let margin =
            if ratio.is_repeated { format!(" ({})", margin(&ratio.interval)) } else { String::new() };
        let doubt = if is_tie { ", which chance can explain" } else { "" };
        format!(
            "{} times the bandwidth of {}{margin}{doubt}",
            units::significant(ratio.interval.mean),
            less.name
        )
    };
    let [first, second] = [more, less].map(|one| one.bandwidth.shown(Unit::Rate));
    Some(format!("{} needs {relation}: {first} against {second} per node.", more.name))
}

fn convergence(left: &Competitor<'_>, right: &Competitor<'_>) -> Option<String> {
    let times = [left.convergence()?, right.convergence()?];
    let [first, second] = times.map(|time| time.shown(Unit::Micros));
    let is_same = times[0].order(&times[1], TIME_NOISE_SHARE).is_eq()
        && times[0].distance(&times[1]) <= TIME_NOISE_SHARE;
    Some(if is_same {
        format!("Convergence is about the same with both: {first} and {second}.")
    } else {
        format!("Convergence is {first} with {} and {second} with {}.", left.name, right.name)
    })
}

/// The drawbacks of the first competitor. `None` if chance explains its lead, or if it has none.
fn drawbacks_of_cheapest(all: &[Competitor<'_>]) -> Option<String> {
    let [cheapest, second] = all.first_chunk()?;
    let mut drawbacks = Vec::new();
    let skipped = cheapest.row.mean(SKIPPED).filter(|share| *share >= SKIPPED_SHARE_MIN);
    drawbacks.extend(skipped.map(|share| format!("skips {} of the deliveries", units::percent(share))));
    let converged = all.iter().filter_map(|one| Some((one, one.convergence()?)));
    if let Some((fastest, time)) =
        converged.min_by(|(_, left), (_, right)| left.interval.mean.total_cmp(&right.interval.mean))
        && cheapest.convergence().is_some_and(|own| own.order(&time, TIME_NOISE_SHARE).is_gt())
    {
        drawbacks.push(format!("converges later than {}", fastest.name));
    }
    let has_lead = cheapest.bandwidth.order(&second.bandwidth, BANDWIDTH_NOISE_SHARE).is_lt();
    (has_lead && !drawbacks.is_empty())
        .then(|| format!("{} needs the fewest bytes, but {}.", cheapest.name, list(&drawbacks)))
}
