//! Ratios, ranges, times and names, as both sentences and tables print them.

use rumormill_results::{
    Conditions, Parameter, Row, Summary,
    units::{self, short_number, writes_per_second},
};

/// Three significant digits, however small the ratio is.
pub(crate) fn ratio(ratio: f64) -> String {
    if ratio > 0.0 && ratio < 0.1 {
        format!("{ratio:.*}×", (2.0 - ratio.log10().floor()).min(9.0) as usize)
    } else if ratio < 1_000.0 {
        units::significant(ratio) + "×"
    } else {
        units::count(ratio.round() as u64) + "×"
    }
}

/// The smallest and the largest value, or only one if they look the same.
pub(crate) fn range(values: impl Iterator<Item = f64> + Clone, show: fn(f64) -> String) -> Option<String> {
    let low = show(values.clone().reduce(f64::min)?);
    let high = show(values.reduce(f64::max)?);
    Some(if low == high { low } else { format!("{low} to {high}") })
}

/// Formats a moment as `12.5 s`, or as `1:02:03` from ten minutes on.
pub(crate) fn moment(seconds: f64) -> String {
    if seconds < 600.0 {
        // Adding 0 turns -0 into 0.
        return format!("{} s", (seconds * 10.0).round() / 10.0 + 0.0);
    }
    let seconds = seconds.round() as u64;
    format!("{}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}

/// Names a row among all others, given the summary's parameters.
pub(crate) fn row_name(summary: &Summary, row: &Row, parameters: &[Parameter]) -> String {
    let label = summary.row_label(row, parameters);
    match &row.step {
        Some(step) => format!("{label} at {}", writes_per_second(step.rate)),
        None => label,
    }
}

/// The number of nodes, or its range.
pub(crate) fn cluster_sizes(clusters: &[&Conditions]) -> Option<String> {
    let sizes = clusters.iter().flat_map(|cluster| cluster.size_range.unwrap_or([cluster.nodes; 2]));
    range(sizes.map(|nodes| nodes as f64), short_number)
}
