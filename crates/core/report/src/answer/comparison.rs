//! Answers a comparison of variants: with the ratio of full state to deltas, a winner or a trade-off.

use rumormill_results::{Metric, Row, Summary};

use super::{Change, Figure, Finding, compared_latencies, event, healthy_rows};

/// `None` unless there is a single point with several healthy rows.
pub(super) fn find(summary: &Summary) -> Option<Finding<'_>> {
    let rows = healthy_rows(summary);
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

    // An event asks who handles it best, even if nobody does.
    let event = event::metric(summary);
    let asked = event.unwrap_or(summary.ratio_metric.metric());
    let is_measured = rows.iter().all(|row| Figure::comparable(row, asked).is_some());
    match best_lead(summary) {
        Some((lead, traffic)) if !is_measured || event.is_none_or(|event| event == lead.metric()) => {
            Some(Finding::Lead { lead, traffic })
        }
        _ if is_measured => Figure::extremes(rows, asked).map(Finding::Range),
        _ => None,
    }
}

/// A lead in latency with the traffic of the same rows, or else a lead in traffic.
pub(super) fn best_lead(summary: &Summary) -> Option<(Change<'_>, Option<Change<'_>>)> {
    let traffic = summary.ratio_metric.metric();
    let mut rows = healthy_rows(summary);
    rows.sort_by(|left, right| left.metrics.or_zero(traffic).total_cmp(&right.metrics.or_zero(traffic)));

    match compared_latencies(summary).into_iter().find_map(|metric| lead(&rows, metric)) {
        Some(lead) => Some((lead, Change::between(lead.from.row, lead.to.row, traffic))),
        None => Some((lead(&rows, traffic)?, None)),
    }
}

/// Compares the best row with the cheapest one that it clearly beats. `rows` start with the cheapest, which also
/// breaks a tie for the best.
fn lead<'a>(rows: &[&'a Row], metric: Metric) -> Option<Change<'a>> {
    let beats = |winner, loser| Change::between(loser, winner, metric).filter(|change| !change.is_rise());
    let mut unbeaten = rows.iter().filter(|row| rows.iter().all(|other| beats(other, row).is_none()));
    unbeaten.find_map(|winner| rows.iter().find_map(|loser| beats(winner, loser)))
}
