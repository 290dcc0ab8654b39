//! Chooses the measure of traffic by which a summary compares its rows.

use itertools::Itertools;
use serde::{Deserialize, Serialize};

use crate::{Metric, Row, Summary, metric};

/// Cross-zone traffic is the cost if it varies by this many times the factor of all traffic. Seeds alone move the
/// quotient by a few percent.
const CROSS_ZONE_FACTOR: f64 = 1.25;

/// The measure of traffic that a summary compares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RatioMetric {
    /// The mean bandwidth per node.
    #[default]
    #[serde(rename = "bandwidth-mean")]
    Bandwidth,
    /// The whole cluster's bandwidth between zones.
    #[serde(rename = "bandwidth-cross-zone")]
    CrossZone,
    /// The median traffic that a node needs to catch up.
    #[serde(rename = "catch-up-bytes-p50")]
    CatchUpBytes,
}

impl RatioMetric {
    /// The row of the metric table.
    pub const fn metric(self) -> Metric {
        match self {
            Self::Bandwidth => metric::BANDWIDTH,
            Self::CrossZone => metric::BANDWIDTH_CROSS_ZONE,
            Self::CatchUpBytes => metric::CATCH_UP_BYTES,
        }
    }

    pub(super) fn choose(rows: &[Row], is_single_catch_up: bool) -> Self {
        if is_single_catch_up && rows.iter().any(|row| row.metrics.has(metric::CATCH_UP_BYTES)) {
            Self::CatchUpBytes
        } else if differ_across_zones(rows) {
            Self::CrossZone
        } else {
            Self::Bandwidth
        }
    }
}

impl Summary {
    /// The cost that a title quotes. It is the [`ratio_metric`](Self::ratio_metric), except in the results of earlier
    /// methods, whose ratios never compare traffic between zones.
    pub fn quoted_cost(&self) -> Metric {
        RatioMetric::choose(&self.rows, self.ratio_metric == RatioMetric::CatchUpBytes).metric()
    }
}

/// Whether alternatives differ in where their traffic goes, rather than just in how much there is. Alternatives are the
/// node settings of one variant under the same conditions, or the only two variants.
fn differ_across_zones(rows: &[Row]) -> bool {
    let measured = rows.iter().filter(|row| row.status.is_valid());
    if !measured.clone().all(|row| row.metrics.has(metric::BANDWIDTH_CROSS_ZONE)) {
        return false;
    }

    // Rows that lost data or fell behind can send any amount.
    let alternatives = measured.filter(|row| row.is_healthy()).into_group_map_by(|row| {
        let variant = if rows.len() == 2 { "" } else { &row.variant };
        row.point.without_node_settings().row_name(variant)
    });
    alternatives.values().any(|rows| {
        factor(rows, metric::BANDWIDTH_CROSS_ZONE)
            >= CROSS_ZONE_FACTOR * factor(rows, metric::BANDWIDTH_CLUSTER)
    })
}

/// The highest value divided by the lowest.
fn factor(rows: &[&Row], metric: Metric) -> f64 {
    let values = rows.iter().map(|row| row.metrics.or_zero(metric));
    values.clone().fold(0.0, f64::max) / values.fold(f64::INFINITY, f64::min)
}
