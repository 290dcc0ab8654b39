//! The `relative` column of tables and charts.

use std::collections::BTreeMap;

use rumormill_results::{Row, Summary};

/// The traffic of the rows as multiples of their baselines.
pub(crate) struct Ratios {
    /// The choice that each variant is compared with, or `None` for the summary's own ratios.
    pub(crate) choice: Option<String>,
    /// By the name of the row.
    pub(crate) by_row: BTreeMap<String, f64>,
}

impl Ratios {
    /// In a sweep of a choice, each row is compared with the first choice of its own variant.
    pub(crate) fn new(summary: &Summary) -> Self {
        let Some(axis) = summary.only_choice() else {
            let ratios = summary.rows.iter().filter_map(|row| Some((row.name(), row.relative?)));
            return Self { choice: None, by_row: ratios.collect() };
        };

        let traffic = |row: &Row| {
            let is_fit = row.status.is_valid() && row.is_healthy() && row.has_representative_traffic();
            row.metrics.exact(summary.ratio_metric.metric()).filter(|_| is_fit)
        };
        let mut by_row = BTreeMap::new();
        for rows in summary.series(&summary.rows, &axis) {
            if rows[0].point.value(&axis.key) == axis.values[0] {
                by_row.extend(
                    rows.iter().filter_map(|row| Some((row.name(), traffic(row)? / traffic(rows[0])?))),
                );
            }
        }
        by_row.retain(|_, ratio| ratio.is_finite());
        Self { choice: Some(axis.label(&axis.values[0])), by_row }
    }
}
