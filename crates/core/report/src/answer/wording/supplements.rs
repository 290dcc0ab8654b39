//! The sentences that follow a finding.

use itertools::Itertools;
use rumormill_results::{
    Conditions, Metric, Parameter, RatioMetric, Summary,
    format::time,
    metric,
    text::{capitalize, list},
};

use super::{
    phrases::{amount, axis_values, in_one_run, settings},
    problems, rows, sweeps,
};
use crate::answer::{Figure, Supplement};

/// Less idle time than this fraction of the measured phase hardly changes the bandwidth.
const NOTABLE_IDLE_FRACTION: f64 = 0.1;

pub(super) fn sentence(summary: &Summary, supplement: &Supplement<'_>) -> Option<String> {
    Some(match supplement {
        Supplement::OtherFailures => problems::other_failures(summary)?,
        Supplement::PassedThreshold(result, check) => problems::passed_threshold(summary, result, check)?,
        Supplement::PassedThresholds(2) => "Both thresholds pass".to_owned(),
        Supplement::PassedThresholds(count) => format!("All {count} thresholds pass"),
        Supplement::PassingSettings(1) => "No other setting passes".to_owned(),
        Supplement::PassingSettings(count) if *count == summary.rows.len() => {
            "Every setting passes".to_owned()
        }
        Supplement::PassingSettings(count) => format!("Of the {} settings, {count} pass", summary.rows.len()),
        Supplement::Rivals(winner, rivals) => {
            let names = Vec::from_iter(rivals.iter().map(|row| row.variant.clone()));
            let verb = if names.len() == 1 { "is" } else { "are" };
            format!("{} {verb} within the noise of {}", list(&names), winner.variant)
        }
        Supplement::ThirdVariant(figure) => {
            format!("For {}, {} is {}", figure.row.variant, figure.metric.noun(), amount(figure))
        }
        Supplement::OtherVariant(change) => {
            format!("For {}, {}", change.from.row.variant, sweeps::movement(change))
        }
        Supplement::OmittedValue(axis, figure) => {
            format!("With {}, {} is {}", axis.phrase(&figure.row.point), figure.metric.noun(), amount(figure))
        }
        Supplement::Timing(extremes) => timing(summary, extremes),
        Supplement::NoEffectAt(axis, row) => {
            format!("It makes no clear difference{}", settings(row, &sweeps::other_parameters(summary, axis)))
        }
        Supplement::Lead(lead, traffic) => rows::lead(summary, lead, traffic.as_ref()),
        Supplement::Trend(axis, change) => sweeps::trend(summary, axis, change, None),
        Supplement::LargerChange(change) => capitalize(&sweeps::movement(change)),
        Supplement::Winners { axis, figures } => winners(axis, figures),
        Supplement::NoFalsePositives => "There are no false positives".to_owned(),
    })
}

fn timing(summary: &Summary, extremes @ [low, high]: &[Figure<'_>; 2]) -> String {
    let mut claim = rows::spread(summary, extremes);
    if low.is_tied_with(high) && amount(low) != amount(high) {
        claim += &format!(", with no clear difference{}", in_one_run(summary));
    }

    // The finding is about one series only.
    let axes = summary.parameters().len() + usize::from(summary.has_variants());
    if axes > 1 { format!("Across all rows, {claim}") } else { capitalize(&claim) }
}

fn winners(axis: &Parameter, figures: &[Figure<'_>]) -> String {
    let noun = figures[0].metric.noun();
    let variants = figures.iter().map(|figure| &figure.row.variant).unique().collect_vec();
    if let [only] = variants[..]
        && figures.len() == axis.values.len()
    {
        return format!("{only} has the lowest {noun} throughout");
    }

    let mut wins = variants.iter().map(|&variant| {
        let own = figures.iter().filter(|figure| figure.row.variant == *variant);
        let labels: Vec<_> = own.map(|figure| axis.label(&figure.row.point.value(&axis.key))).collect();
        format!("for {variant} at {}", axis_values(axis, &list(&labels)))
    });
    let rest = if figures.len() < axis.values.len() { ", with no clear winner elsewhere" } else { "" };
    capitalize(&format!("{noun} is lowest {}{rest}", wins.join(", and ")))
}

/// What a trace leaves out of a ratio of traffic.
pub(super) fn missing_snapshot(summary: &Summary) -> Option<String> {
    let mut traces = summary.conditions().into_iter().filter_map(|cluster| cluster.trace);
    traces
        .any(|trace| trace.lacks_snapshot)
        .then(|| "That counts only the keys that the trace wrote".to_owned())
}

/// Says that the mean bandwidth is diluted by the time after a trace's end.
pub(super) fn idle_end(summary: &Summary, metrics: &[Metric]) -> Option<String> {
    let is_notable =
        |cluster: &&Conditions| cluster.idle_seconds() > NOTABLE_IDLE_FRACTION * cluster.measured_seconds;
    let longest =
        summary.conditions().into_iter().filter(is_notable).map(Conditions::idle_seconds).reduce(f64::max)?;
    let is_about_bandwidth =
        summary.ratio_metric == RatioMetric::Bandwidth && metrics.contains(&metric::BANDWIDTH);
    is_about_bandwidth
        .then(|| format!("That includes {} without writes after the trace's end", time(longest)))
}
