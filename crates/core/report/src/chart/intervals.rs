//! Bars for a matrix over settings that are not numbers, such as push and pull. Each bar is the mean of a metric with its 95 % confidence
//! interval.

use rumormill_metrics::{Metric, statistics::Interval};

use super::{
    Chart, VARIANTS_MAX,
    matrix::in_unit,
    rows::{self, rows},
};
use crate::estimates::VariantRuns;

/// A bar for each valid row among the first [`VARIANTS_MAX`] rows. `None` if the metric is 0 in all of them.
pub(crate) fn interval_bars(cells: &[Vec<VariantRuns<'_>>], metric: &Metric) -> Option<Chart> {
    let (factor, label) = in_unit(metric.unit);
    let mut bars = Vec::new();
    for (index, row) in cells.iter().flatten().take(VARIANTS_MAX).enumerate() {
        let Some(estimate) = row.estimate(&metric.path).filter(|_| row.is_valid()) else { continue };
        let Interval { mean, low, high } = estimate.interval;
        bars.push(rows::Row {
            index,
            name: row.short_name(),
            text: estimate.shown(metric.unit),
            value: mean * factor,
            low: low * factor,
            high: high * factor,
            is_bound: estimate.is_bound,
        });
    }
    let (svg, by) = rows(&bars, label)?;
    let title = format!("{}{by}", metric.label);
    let caption = String::new();
    Some(Chart { kind: "intervals", title, caption, legend: Vec::new(), svg })
}
