//! Ratios and ranges, as both sentences and tables print them.

use rumormill_results::{Conditions, format::short_number, units};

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

/// The number of nodes, or its range.
pub(crate) fn cluster_sizes(clusters: &[&Conditions]) -> Option<String> {
    let sizes = clusters.iter().flat_map(|cluster| cluster.size_range.unwrap_or([cluster.nodes; 2]));
    range(sizes.map(|nodes| nodes as f64), short_number)
}
