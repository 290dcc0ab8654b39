//! Sentences about failed thresholds and unhealthy rows.

use itertools::Itertools;
use rumormill_results::{
    Check, Row, Status, Summary, Threshold, ThresholdResult, Unit,
    format::{bits, pluralize, write_rate},
    metric,
    text::{capitalize, list},
    units,
};

use super::phrases::{axis_values, nodes, subject};
use crate::answer::trouble::Trouble;

/// Further rows are only counted.
const MAX_NAMED_ROWS: usize = 3;

pub(super) fn failed_threshold(summary: &Summary, result: &ThresholdResult, check: &Check) -> String {
    let claim = match result.parsed().filter(|threshold| !threshold.is_change()) {
        Some(threshold) => violation(threshold, check),
        None => format!("the check '{}' failed: {}", result.threshold, result.show(check)),
    };
    if summary.reported_rows().len() <= 1 {
        return capitalize(&claim);
    }

    let row = summary.rows.iter().find(|row| row.name() == check.row);
    format!("For {}, {claim}", row.map_or_else(|| check.row.clone(), |row| subject(summary, row)))
}

/// `check` is the one that came closest to the limit.
pub(super) fn passed_threshold(summary: &Summary, result: &ThresholdResult, check: &Check) -> Option<String> {
    let threshold = result.parsed()?;
    let metric = threshold.metric();
    let value = check.value?;
    let is_single = result.checks.len() == 1;
    let claim = if metric.is_error_count() && result.checks.iter().all(|check| check.value == Some(0.0)) {
        format!("there are no {}", metric.bare_noun())
    } else {
        let bound = match (threshold.is_upper, is_single) {
            (true, false) => "at most ",
            (false, false) => "at least ",
            (_, true) if check.is_lower_bound => "at least ",
            (_, true) => "",
        };
        let [fact, limit] = fact_and_limit(threshold, check.unit, value, bound);
        format!("{fact}, {} {limit}", if threshold.is_upper { "within" } else { "which meets" })
    };

    Some(match summary.rows.iter().find(|row| row.name() == check.row) {
        _ if summary.rows.len() == 1 => capitalize(&claim),
        _ if result.checks.len() == summary.rows.len() => format!("In every row, {claim}"),
        Some(row) if is_single => format!("For {}, {claim}", subject(summary, row)),
        _ => format!("In the rows with a threshold, {claim}"),
    })
}

/// `convergence p99 is 5.40 s` and `the limit of 2 s`. `bound` goes before the value.
fn fact_and_limit(threshold: &Threshold, unit: Unit, value: f64, bound: &str) -> [String; 2] {
    let metric = threshold.metric();
    let mut shown = unit.show_against(value, threshold.limit()) + metric.unit_suffix();
    let mut limit = unit.show_exact(threshold.limit());
    if threshold.is_in_bits {
        shown += &format!(" ({})", units::bits_per_second(value));
        limit = bits(8.0 * threshold.limit());
    }

    let fact = if metric.is_error_count() {
        format!("there {} {bound}{}", if value == 1.0 { "is" } else { "are" }, metric.counted(value as u64))
    } else {
        format!("{} is {bound}{shown}", metric.noun())
    };
    [fact, format!("the {} of {limit}", if threshold.is_upper { "limit" } else { "minimum" })]
}

fn violation(threshold: &Threshold, check: &Check) -> String {
    let Some(value) = check.value else {
        return format!("the threshold on {} fails, because nothing measured it", threshold.metric().noun());
    };

    let bound = if check.is_lower_bound { "at least " } else { "" };
    let [fact, limit] = fact_and_limit(threshold, check.unit, value, bound);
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
pub(super) fn other_failures(summary: &Summary) -> Option<String> {
    let checks = summary.thresholds.iter().flat_map(|result| &result.checks);
    let others = checks.filter(|check| !check.passed).skip(1).count() as u64;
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
        _ if others == 1 => Some("Another check fails too".to_owned()),
        _ => Some(format!("Another {others} checks fail too")),
    }
}

pub(super) fn troubles(summary: &Summary, troubles: &[Trouble<'_>]) -> Vec<String> {
    troubles.iter().enumerate().map(|(index, one)| trouble(summary, one, index > 0)).collect()
}

fn trouble(summary: &Summary, &Trouble { metric, ref rows }: &Trouble<'_>, follows_worse: bool) -> String {
    let is_whole = summary.rows.len() == 1;
    let who = if is_whole { "The cluster".to_owned() } else { names(summary, rows, follows_worse) };
    let total: f64 = rows.iter().map(|row| row.metrics.or_zero(metric)).sum();
    let writes = pluralize(total as u64, "write", "writes");
    let scope = match rows[..] {
        [row] if row.samples.runs > 1 => format!(" in {} runs", row.samples.runs),
        [_] => String::new(),
        _ => " in all".to_owned(),
    };

    match (metric, &rows[..]) {
        (metric::DELIVERED, [row]) => {
            let rates = format!(
                "{} of {} writes/s",
                write_rate(total),
                write_rate(row.metrics.or_zero(metric::OFFERED))
            );
            if is_whole {
                format!("{} can't keep up: they deliver {rates}", nodes(row))
            } else {
                format!("{who} can't keep up: it delivers {rates}")
            }
        }
        (metric::DELIVERED, _) => format!("{who} can't keep up with the writes"),
        (metric::BACKLOG_GROWS, _) => format!("{who} built up a backlog"),
        (metric::TWO_LEADERS, _) => format!("{who} had two leaders at once"),
        (metric::UNDELIVERED, _) => format!("{who} failed to deliver {writes}{scope}"),
        (metric::LOST_WRITES, _) => format!("{who} lost {writes}{scope} when nodes went down"),
        _ => format!("{who} had {}{scope}", metric.counted(total as u64)),
    }
}

fn names(summary: &Summary, rows: &[&Row], follows_worse: bool) -> String {
    let variants = rows.iter().map(|row| row.variant.clone()).unique().collect_vec();
    let all_of_variants = summary.rows.iter().filter(|row| variants.contains(&row.variant)).count();
    match rows.len() {
        _ if summary.is_load_test() => format!("In the steps that passed, {}", list(&variants)),
        count if count == summary.rows.len() && count > 2 => format!("The {count} rows"),
        count if count == all_of_variants => list(&variants),
        // Rows with a worse problem may have this one too, so the count isn't one out of all rows.
        count @ 2.. if summary.parameters().len() > 1 && follows_worse => format!("Another {count} rows"),
        // Each of their names is a list already.
        count @ 2.. if summary.parameters().len() > 1 => {
            format!("{count} of the {} rows", summary.rows.len())
        }
        ..=MAX_NAMED_ROWS => list(&Vec::from_iter(rows.iter().map(|row| subject(summary, row)))),
        count => format!("{} and {} more rows", subject(summary, rows[0]), count - 1),
    }
}
