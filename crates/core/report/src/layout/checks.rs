//! The lines that say what was checked, and how it went.

use itertools::Itertools;
use rumormill_results::{
    Check, Metric, NotChecked, Row, Statistic, Summary, ThresholdResult, metric, text::list, units,
};

use super::{Notice, Tone};
use crate::{Answer, evidence, format::row_name};

/// The errors of all rows, followed by the checks that every row passed and those that weren't possible.
pub(super) fn checks(answer: &Answer<'_>) -> Vec<Notice> {
    let summary = answer.summary;
    let rows = summary.checked_rows();
    let is_zero = |metric| !rows.is_empty() && rows.iter().all(|row| row.metrics.exact(metric) == Some(0.0));
    let seconds: f64 = rows.iter().map(|row| row.samples.observed_node_seconds as f64).sum();
    let hours = units::significant(seconds / 3_600.0);
    let observed = if seconds > 0.0 { format!(" in {hours} node-hours") } else { String::new() };

    let mut failed = errors(&rows);
    if total(&rows, metric::FALSE_POSITIVES) > 0 {
        failed += &observed;
    }

    let mut passed = Vec::new();
    let is_intact = !rows.iter().any(|row| row.metrics.has_lost_data());
    if is_intact && is_zero(metric::DIVERGED) {
        // Checksums vouch for each delivery, but don't show which keys a library's nodes end up with.
        passed.push(if is_zero(metric::LOST_KEYS) { "replicas equal" } else { "checksums match" }.to_owned());
    }
    if is_intact && is_zero(metric::UNDELIVERED) && total(&rows, metric::WRITES) > 0 {
        let is_partial = rows.iter().any(|row| row.samples.unmeasured_writes > 0);
        if is_partial && total(&rows, metric::LOST_WRITES) == 0 {
            passed.push("all writes of healthy nodes delivered".to_owned());
        } else if is_zero(metric::LOST_WRITES) {
            passed.push("no lost writes".to_owned());
        }
    }
    if is_zero(metric::FALSE_POSITIVES) {
        passed.push(format!("no false positives{observed}"));
    }

    if let Some(first) = passed.first_mut().filter(|_| summary.is_load_test()) {
        first.insert_str(0, "in the steps that passed: ");
    }

    let mut lines = vec![
        Notice::new(Tone::Bad, failed),
        Notice::new(Tone::Bad, evidence::undelivered_write(summary, &rows).unwrap_or_default()),
        Notice::new(Tone::Bad, evidence::false_positives(summary, &rows).unwrap_or_default()),
        Notice::new(Tone::Warning, lost_writes(&rows)),
        Notice::new(Tone::Warning, answer.other_hubs()),
        Notice::new(Tone::Good, passed.join(", ")),
    ];
    let writing = rows.iter().filter(|row| row.samples.writes > 0);
    for reason in writing.clone().filter_map(|row| row.not_checked).unique() {
        let affected = writing.clone().filter(|row| row.not_checked == Some(reason));
        let names = list(&affected.map(|row| row.variant.clone()).unique().collect_vec());
        if reason != NotChecked::NotReported {
            lines.push(Notice::new(Tone::Warning, format!("values not checked for {names}: {reason}")));
        }
    }
    lines.retain(|line| !line.text.is_empty());
    lines
}

/// For each threshold, who is behind its worst failure, if that is a single node.
pub(super) fn sources(summary: &Summary) -> Vec<Option<String>> {
    let source = |result: &ThresholdResult| {
        let worst = result.worst_failure(Check::has_failed)?;
        let rows = summary.reported_rows();
        let (_, row) = rows.into_iter().find(|(point, row)| point.row_name(&row.variant) == worst.row)?;

        let source = evidence::source(summary, row, result.parsed()?.metric())?;
        Some(match result.checks.len() {
            1 => format!(", from {source}"),
            _ => {
                let name = row_name(summary, row, &summary.parameters());
                format!(", at worst with {} from {source} ({name})", result.show(worst))
            }
        })
    };
    summary.thresholds.iter().map(source).collect()
}

/// Any asynchronous protocol can lose these, so they aren't among the errors.
fn lost_writes(rows: &[&Row]) -> String {
    let text = match total(rows, metric::LOST_WRITES) {
        0 => return String::new(),
        1 => "1 write was lost with the nodes that held it".to_owned(),
        count => format!("{} writes were lost with the nodes that held them", units::count(count)),
    };

    let affected: Vec<_> = rows.iter().filter(|row| row.metrics.count(metric::LOST_WRITES) > 0).collect();
    let names = affected.iter().map(|row| row.variant.clone()).unique().collect_vec();
    match affected.len() {
        1 if rows.iter().all(|row| row.variant == names[0]) => text,
        1 => format!("{text} ({})", names[0]),
        count => format!("{text} (the total of {count} rows)"),
    }
}

fn total(rows: &[&Row], metric: Metric) -> u64 {
    rows.iter().map(|row| row.metrics.or_zero(metric)).sum::<f64>() as u64
}

/// The totals that aren't zero, as in `12 undelivered writes and 1 diverged node`.
fn errors(rows: &[&Row]) -> String {
    let mut metrics = metric::TABLE.to_vec();
    metrics
        .retain(|&metric| metric.is_featured() && metric.is_error_count() && metric != metric::LOST_WRITES);
    // The observed time follows the false positives.
    metrics.sort_by_key(|&metric| metric == metric::FALSE_POSITIVES);

    let totals = metrics.into_iter().map(|metric| (metric, total(rows, metric)));
    list(&Vec::from_iter(totals.filter(|&(_, count)| count > 0).map(|(metric, count)| metric.counted(count))))
}

/// A threshold with its value, or the number of rows that fail it. Tables mark which ones.
pub(super) fn threshold(result: &ThresholdResult) -> Notice {
    let is_in_bits = result.parsed().is_some_and(|threshold| threshold.is_in_bits);
    let rows = result.checks.len();
    let failed: Vec<_> = result.checks.iter().filter(|check| !check.passed).collect();
    let mut outcome = match (&result.checks[..], &failed[..]) {
        ([only @ Check { value: Some(rate), .. }], _) if is_in_bits => {
            format!(": {} ({})", result.show(only), units::bits_per_second(*rate))
        }
        (_, [only]) if result.parsed().is_none() && only.value.is_none() && !only.is_from_zero => {
            format!(": fails for {}", only.row)
        }
        ([only], _) => format!(": {}", result.show(only)),
        (_, []) => " passes in every row".to_owned(),
        _ if !result.has_failed() => format!(" is undecided in {} of {rows} rows", failed.len()),
        _ => format!(" fails in {} of {rows} rows", failed.len()),
    };

    let mut notes = failed
        .iter()
        .filter_map(|check| match &check.missing_samples {
            Some(missing) => Some(format!("because of {}", missing.metric.bare_noun())),
            None if check.undecided.is_some() => Some(result.show(check)),
            None if check.is_stopped => Some("stopped early".to_owned()),
            None => (check.value.is_none() && !check.is_from_zero).then(|| "not always measured".to_owned()),
        })
        .unique()
        .collect_vec();
    let samples = result.checks.iter().filter_map(|check| check.insufficient_sample_count).min();
    notes.extend(samples.map(|count| format!("as few as {} samples", units::count(count))));
    if rows > 1 && !notes.is_empty() {
        outcome += &format!(" ({})", notes.join("; "));
    }

    if result.parsed().is_some_and(|threshold| {
        threshold.omits_statistic && threshold.metric().statistic == Some(Statistic::P50)
    }) {
        outcome += " (median)";
    }
    let is_undecided = !result.passed && !result.has_failed();
    let tone = if is_undecided { Tone::Warning } else { Tone::from_passed(result.passed) };
    Notice::new(tone, format!("{}{outcome}{}", result.threshold, result.explanation()))
}
