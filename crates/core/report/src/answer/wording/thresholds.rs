//! Sentences about thresholds.

use std::cmp::Ordering;

use rumormill_results::{
    Check, Status, Summary, SummaryKind, Threshold, ThresholdResult,
    text::{capitalize, list},
    units::{self, short_bits},
};

use super::phrases::{MAX_NAMED_ROWS, axis_values, quantity, subject};
use crate::{answer::Finding, evidence};

/// What became of the thresholds, apart from what the finding says.
pub(super) fn outcome(summary: &Summary, finding: &Finding<'_>) -> Option<String> {
    let count = |status| summary.rows.iter().filter(|row| row.status == status).count();
    let claim = match (finding, count(Status::Pass)) {
        (Finding::FailedThreshold(..), _) => return other_failures(summary),
        (Finding::Incomplete | Finding::NoSetting | Finding::Unhealthy, _) | (_, 0) => return None,
        (Finding::BestSetting { .. }, 1) => "No other setting passes".to_owned(),
        (Finding::BestSetting { .. }, all) if all == summary.rows.len() => "Every setting passes".to_owned(),
        (Finding::BestSetting { .. }, some) => format!("Of the {} settings, {some} pass", summary.rows.len()),
        _ if summary.kind != SummaryKind::Runs || count(Status::Fail) > 0 => return None,
        _ if !summary.status.is_valid() => "No valid row fails a threshold".to_owned(),
        _ => match summary.thresholds.len() {
            1 => "The threshold passes".to_owned(),
            2 => "Both thresholds pass".to_owned(),
            all => format!("All {all} thresholds pass"),
        },
    };
    Some(claim)
}

pub(super) fn failure(summary: &Summary, result: &ThresholdResult, check: &Check) -> String {
    let row = summary.rows.iter().find(|row| row.name() == check.row);
    let claim = match result.parsed() {
        Some(threshold) if threshold.is_change() && check.value.is_some() => {
            let verb = match check.value.and_then(|change| change.partial_cmp(&0.0)) {
                Some(Ordering::Greater) => "rose",
                Some(Ordering::Less) => "fell",
                _ => "changed",
            };
            format!("{} {verb} {}, which fails '{threshold}'", quantity(threshold.metric()), extent(check))
        }
        Some(threshold) => {
            let source = row.and_then(|row| evidence::source(summary, row, threshold.metric()));
            violation(threshold, check)
                + &source.map(|source| format!(". It comes from {source}")).unwrap_or_default()
        }
        None => format!("the check '{}' failed: {}", result.threshold, result.show(check)),
    };
    if summary.reported_rows().len() <= 1 {
        return capitalize(&claim);
    }

    format!("For {}, {claim}", row.map_or_else(|| check.row.clone(), |row| subject(summary, row)))
}

/// The size of a relative change: `by 12%` or `from 0`.
pub(super) fn extent(check: &Check) -> String {
    match check.value {
        Some(change) if !check.is_from_zero => {
            let bound = if check.is_lower_bound { "at least " } else { "" };
            format!("by {bound}{}", units::percent(change.abs()))
        }
        _ => units::FROM_ZERO.to_owned(),
    }
}

fn violation(threshold: &Threshold, check: &Check) -> String {
    let metric = threshold.metric();
    let Some(value) = check.value else {
        return format!("the threshold on {} fails, because nothing measured it", metric.noun());
    };

    let mut shown = check.unit.show_against(value, threshold.limit()) + metric.unit_suffix();
    let mut limit = check.unit.show_exact(threshold.limit());
    if threshold.is_in_bits {
        shown += &format!(" ({})", units::bits_per_second(value));
        limit = short_bits(8.0 * threshold.limit());
    }

    let bound = if check.is_lower_bound { "at least " } else { "" };
    let fact = if metric.is_error_count() {
        format!("there {} {bound}{}", if value == 1.0 { "is" } else { "are" }, metric.counted(value as u64))
    } else {
        format!("{} is {bound}{shown}", metric.noun())
    };
    let limit = format!("the {} of {limit}", if threshold.is_upper { "limit" } else { "minimum" });
    match (threshold.accepts(value, false), &check.missing_samples) {
        (true, Some(missing)) => format!("{fact}, but {} can't meet {limit}", missing.metric.bare_noun()),
        (true, None) if check.is_lower_bound => format!("{fact}, and may be above {limit}"),
        (true, None) => format!("{fact}, which is too uncertain to check against {limit}"),
        _ if value > threshold.limit() => format!("{fact}, above {limit}"),
        _ if !threshold.is_upper && check.is_lower_bound => format!("{fact}, but may be below {limit}"),
        _ if value < threshold.limit() => format!("{fact}, below {limit}"),
        _ => format!("{fact}, which isn't {} {limit}", if threshold.is_upper { "below" } else { "above" }),
    }
}

/// Says which rows pass, or else how many more checks fail.
fn other_failures(summary: &Summary) -> Option<String> {
    let checks = summary.thresholds.iter().flat_map(|result| &result.checks);
    let others = checks.filter(|check| !check.passed).skip(1).count();
    let passing: Vec<_> = summary.rows.iter().filter(|row| row.status == Status::Pass).collect();
    let are_all_checked = summary.rows.iter().all(|row| row.status != Status::Ok && row.step.is_none());

    if let [axis] = &summary.parameters()[..]
        && are_all_checked
        && summary.thresholds.len() == 1
        && !summary.has_variants()
        && (1..=MAX_NAMED_ROWS).contains(&passing.len())
    {
        let labels = Vec::from_iter(passing.iter().map(|row| axis.label(&row.point.value(&axis.key))));
        return Some(format!("It passes only with {}", axis_values(axis, &list(&labels))));
    }
    match passing[..] {
        [_, _, ..] if others == 0 && are_all_checked => {
            Some(format!("The other {} rows pass", passing.len()))
        }
        _ if others == 0 => None,
        [only] if are_all_checked => Some(format!("Only {} passes", subject(summary, only))),
        [_, _, ..] if are_all_checked => {
            Some(format!("Only {} of the {} rows pass", passing.len(), summary.rows.len()))
        }
        _ => further_failures(others),
    }
}

pub(super) fn further_failures(count: usize) -> Option<String> {
    match count {
        0 => None,
        1 => Some("Another check fails too".to_owned()),
        _ => Some(format!("Another {count} checks fail too")),
    }
}
