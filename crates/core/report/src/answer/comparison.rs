//! Answers a comparison of variants: with the ratio of full state to deltas, a winner or a trade-off.

use rumormill_results::{Metric, Row, Summary};

use super::{Change, Figure, Finding, compared_metrics, event, healthy_rows};

/// `None` unless there is a single point with several healthy rows.
pub(super) fn find(summary: &Summary) -> Option<Finding<'_>> {
    let mut rows = healthy_rows(summary);
    if summary.is_sweep() || rows.len() < 2 {
        return None;
    }

    let is_healthy = |variant: &str| rows.iter().any(|row| row.variant == variant);
    if let Some(headline) = &summary.headline
        && is_healthy(&headline.subject)
        && is_healthy(&headline.baseline)
    {
        return Some(Finding::Ratio(headline));
    }

    let traffic = summary.ratio_metric.metric();
    rows.sort_by(|left, right| left.metrics.or_zero(traffic).total_cmp(&right.metrics.or_zero(traffic)));
    let mut latencies = compared_metrics(summary).into_iter().filter(|&metric| metric != traffic);
    if let Some(lead) = latencies.find_map(|metric| lead(&rows, metric)) {
        return Some(Finding::Lead { lead, traffic: Change::between(lead.from.row, lead.to.row, traffic) });
    }
    if let Some(lead) = lead(&rows, traffic) {
        return Some(Finding::Lead { lead, traffic: None });
    }

    let tied = event::metric(summary).unwrap_or(traffic);
    if rows.iter().any(|row| Figure::comparable(row, tied).is_none()) {
        return None;
    }
    Figure::extremes(rows, tied).map(Finding::Range)
}

/// Compares the best row with the cheapest one that it clearly beats. `rows` start with the cheapest, which also
/// breaks a tie for the best.
fn lead<'a>(rows: &[&'a Row], metric: Metric) -> Option<Change<'a>> {
    let beats = |winner, loser| Change::between(loser, winner, metric).filter(|change| !change.is_rise());
    let mut unbeaten = rows.iter().filter(|row| rows.iter().all(|other| beats(other, row).is_none()));
    unbeaten.find_map(|winner| rows.iter().find_map(|loser| beats(winner, loser)))
}
