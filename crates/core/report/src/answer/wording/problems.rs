//! Sentences about unhealthy, distorted and invalid rows.

use itertools::Itertools;
use rumormill_results::{
    Row, Summary, code, metric,
    text::list,
    units::{pluralize, write_rate},
};

use super::phrases::{MAX_NAMED_ROWS, nodes, subject};
use crate::answer::{
    trouble::{self, Trouble, UNFINISHED_JOINS},
    valid_rows,
};

pub(super) fn trouble(summary: &Summary, &Trouble { metric, ref rows }: &Trouble<'_>) -> String {
    // A full link also delivers fewer writes because more are overwritten, which alone isn't falling behind.
    let is_behind =
        rows.iter().all(|row| row.metrics.count(metric::BACKLOG_GROWS) > 0 || !row.status.is_valid());
    let is_whole = summary.rows.len() == 1;
    let who = who(summary, rows);
    let total: f64 = rows.iter().map(|row| row.metrics.or_zero(metric)).sum();
    let writes = pluralize(total as u64, "write", "writes");
    let scope = match rows[..] {
        [row] if row.samples.runs > 1 => format!(" in {} runs", row.samples.runs),
        [_] => String::new(),
        _ => " in all".to_owned(),
    };

    match (metric, &rows[..]) {
        (metric::DELIVERED, _) if !is_behind => format!("{who} saturated a link or a CPU"),
        (metric::DELIVERED, _) => {
            breaking_point(summary, rows).unwrap_or_else(|| overload(&who, rows, is_whole))
        }
        (UNFINISHED_JOINS, _) => format!("{who} left some joins unfinished"),
        (metric::BACKLOG_GROWS, _) => format!("{who} built up a backlog"),
        (metric::TWO_LEADERS, _) => format!("{who} had two leaders at once"),
        (metric::UNDELIVERED, _) => format!("{who} failed to deliver {writes}{scope}"),
        (metric::LOST_WRITES, _) => format!("{who} lost {writes}{scope} when nodes went down"),
        _ => format!("{who} had {}{scope}", metric.counted(total as u64)),
    }
}

fn overload(who: &str, rows: &[&Row], is_whole: bool) -> String {
    let [row] = rows else { return format!("{who} can't keep up with the writes") };
    let rates =
        [metric::DELIVERED, metric::OFFERED].map(|own| write_rate(row.metrics.or_zero(own))).join(" of ");
    if is_whole {
        format!("{} can't keep up: they deliver {rates} writes/s", nodes(row))
    } else {
        format!("{who} can't keep up: it delivers {rates} writes/s")
    }
}

/// Where a numeric parameter passes from a healthy row to the `overloaded` ones, if it does so only once.
fn breaking_point(summary: &Summary, overloaded: &[&Row]) -> Option<String> {
    let [axis] = &summary.parameters()[..] else { return None };
    let all = summary.series(&summary.rows, axis);
    let own = all.iter().find(|own| axis.is_numeric() && overloaded.iter().all(|row| own.contains(row)))?;
    let steps =
        own.iter().tuple_windows().filter(|(from, to)| overloaded.contains(from) != overloaded.contains(to));
    let (from, to) = steps.exactly_one().ok()?;

    let [last, first] = if overloaded.contains(to) { [from, to] } else { [to, from] };
    let [good, bad] = [axis.phrase(&last.point), axis.label(&first.point.value(&axis.key))];
    let who = if summary.has_variants() { &last.variant } else { "The cluster" };
    (last.status.is_valid() && last.is_healthy())
        .then(|| format!("{who} keeps up at {good}, but not at {bad}"))
}

/// Names the healthy rows whose bandwidth isn't what their workload costs. After late deliveries, the figure itself
/// says that it's a lower bound.
pub(super) fn distorted_traffic(summary: &Summary) -> impl Iterator<Item = String> {
    let sentence = |has_cause: fn(&Row) -> bool, cause: &str, effect: &str| {
        let mut rows = valid_rows(summary);
        rows.retain(|row| row.is_healthy() && has_cause(row));
        (!rows.is_empty()).then(|| format!("{} {cause}, so the bandwidth is {effect}", who(summary, &rows)))
    };
    [
        sentence(|row| row.has_warning(code::SYNC_BEHIND), "skipped sync rounds", "understated"),
        sentence(|row| row.repeats_values, "sent repeated values", "understated"),
        sentence(
            |row| row.has_warning(code::WARM_UP_DELIVERIES),
            "had writes left from the warm-up",
            "overstated",
        ),
    ]
    .into_iter()
    .flatten()
}

/// Names the rows that the answer of a sweep leaves out, unless a trouble does.
pub(super) fn invalid_rows(summary: &Summary) -> Option<String> {
    let rows: Vec<_> = summary.rows.iter().filter(|row| trouble::is_inconclusive(row)).collect();
    let names: Vec<_> = rows.iter().map(|row| row.name()).collect();
    let warnings =
        summary.warnings.iter().filter(|warning| warning.rows.iter().any(|row| names.contains(row)));
    let codes = warnings.filter(|warning| warning.invalidates).map(|warning| &warning.code).join(", ");
    (!rows.is_empty()).then(|| format!("The result is invalid ({codes}) for {}", self::names(summary, &rows)))
}

fn who(summary: &Summary, rows: &[&Row]) -> String {
    if summary.rows.len() == 1 { "The cluster".to_owned() } else { names(summary, rows) }
}

fn names(summary: &Summary, rows: &[&Row]) -> String {
    let variants = rows.iter().map(|row| row.variant.clone()).unique().collect_vec();
    let all_of_variants = summary.rows.iter().filter(|row| variants.contains(&row.variant)).count();
    match rows.len() {
        _ if summary.is_load_test() => format!("In the steps that passed, {}", list(&variants)),
        count if count == summary.rows.len() && count > 2 => format!("The {count} rows"),
        count if count == all_of_variants => list(&variants),
        // Each of their names is a list already.
        count @ 2.. if summary.parameters().len() > 1 => {
            format!("{count} of the {} rows", summary.rows.len())
        }
        ..=MAX_NAMED_ROWS => list(&Vec::from_iter(rows.iter().map(|row| subject(summary, row)))),
        count => format!("{} and {} more rows", subject(summary, rows[0]), count - 1),
    }
}
