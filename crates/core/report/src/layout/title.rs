//! The title of a result, which answers its question if the measurements allow that.

use rumormill_results::{
    Conditions, Metric, Parameter, Row, Status, Summary, SummaryKind,
    format::{distinct, write_rate},
    metric,
    text::list,
    units,
};

use super::{
    checks::errors,
    conditions::cluster_sizes,
    featured::{NOTICEABLE_FRACTION, featured, main_metric},
    load,
    rows::ratio,
};

/// The scenario names that a command gets by default, and that say nothing.
const DEFAULT_NAMES: [&str; 4] = ["compare", "diff", "load", "run"];

/// Further variants are only counted.
const MAX_NAMED_VARIANTS: usize = 4;

/// A description such as "Sweep of delta on 100 nodes, by fanout (crash)". `subject` is its first words.
pub fn title(
    subject: &str,
    variants: &[&str],
    clusters: &[&Conditions],
    parameters: &[Parameter],
    scenario: &str,
) -> String {
    let Some(nodes) = cluster_sizes(clusters) else { return format!("{subject} {scenario}") };
    let names = distinct(variants.iter().map(|name| (*name).to_owned()));
    let names =
        if names.len() > MAX_NAMED_VARIANTS { format!("{} variants", names.len()) } else { list(&names) };
    let mut title = format!("{subject} {names} on {nodes} nodes");

    let keys: Vec<_> = parameters.iter().map(Parameter::noun).filter(|key| key != "nodes").collect();
    if !keys.is_empty() {
        title += &format!(", by {}", list(&keys));
    }
    if !DEFAULT_NAMES.contains(&scenario) {
        title += &format!(" ({scenario})");
    }
    title
}

/// The answer if there is a trustworthy one, and otherwise a description.
pub(super) fn describe(summary: &Summary) -> String {
    let subject = match summary.status {
        Status::Invalid => "Invalid result for",
        Status::Stopped => "Stopped early: partial result for",
        Status::Fail if summary.kind == SummaryKind::Diff => {
            "Regression or failed threshold in a comparison of"
        }
        _ if matches!(summary.kind, SummaryKind::Load(_)) => "Load test of",
        _ if summary.is_sweep() => "Sweep of",
        _ => "Comparison of",
    };
    let variants: Vec<_> = summary.rows.iter().map(|row| row.variant.as_str()).collect();
    let description =
        title(subject, &variants, &summary.conditions(), &summary.parameters(), &summary.scenario);
    if !summary.status.is_valid() || summary.kind == SummaryKind::Diff {
        return description;
    }

    let title = answer(summary).unwrap_or(description);
    let rows = summary.checked_rows();
    let losses = errors(&rows, &[&metric::DATA_LOSSES[..], &[metric::UNDETECTED]].concat());
    let mut traces = rows.iter().filter_map(|row| row.cluster()?.trace);
    let mut values = featured(summary)
        .into_iter()
        .flat_map(|metric| rows.iter().filter_map(move |row| row.metrics.get(metric)));

    if summary.rows.iter().any(|row| summary.is_cheapest(row)) {
        // The cheapest row lost nothing.
        title
    } else if !losses.is_empty() {
        format!("{title}, but {} {losses}", if rows.len() > 1 { "with a total of" } else { "ends with" })
    } else if values.any(|value| value.is_lower_bound) {
        format!("{title} (some figures are lower bounds)")
    } else if traces.any(|trace| trace.lacks_snapshot) {
        format!("{title}, counting only the keys that the trace wrote")
    } else {
        title
    }
}

fn answer(summary: &Summary) -> Option<String> {
    let clusters = summary.conditions();
    let nodes = cluster_sizes(&clusters)?;
    if matches!(summary.kind, SummaryKind::Load(_)) {
        return load::answer(summary, &nodes);
    }

    let metric = main_metric(summary);
    let idle = if summary.has(metric::OFFERED) || summary.has(metric::CONVERGENCE) { "" } else { "idle " };
    let has_events = clusters.iter().any(|cluster| !cluster.faults.is_empty());
    let events = if has_events { " with faults or churn" } else { "" };
    let at = format!("At {nodes} {idle}nodes{}", if metric == metric::BANDWIDTH { events } else { "" });

    if summary.cheapest_passing.is_some() {
        let Some(row) = summary.rows.iter().find(|row| summary.is_cheapest(row)) else {
            let has_passed = summary.rows.iter().any(|row| row.status == Status::Pass);
            let ending = if has_passed { "without losing data or missing a crash" } else { "the thresholds" };
            return Some(format!("No setting passes {ending}"));
        };
        let name = summary.row_label(row, &summary.parameters());
        return Some(format!("Cheapest passing setting: {name}, at {}", amount(row, metric::BANDWIDTH)?));
    }

    // A comparison that only crashes nodes asks about detection.
    if let Some(headline) =
        summary.headline.as_ref().filter(|_| metric != metric::DETECTION || idle.is_empty())
    {
        let ending = if metric == metric::CATCH_UP_BYTES { " to catch up" } else { events };
        let [subject, baseline] = [&headline.subject, &headline.baseline].map(|name| gossip(name));
        let ratio = ratio(headline.ratio);
        return Some(format!(
            "At {nodes} {idle}nodes, {subject} sends {ratio} as much as {baseline}{ending}"
        ));
    }

    match (&summary.rows[..], &summary.parameters()[..]) {
        ([row], _) => Some(format!("{at}, {}", claim(row, metric, &amount(row, metric)?))),
        (rows, []) => {
            let row = rows.iter().find(|row| summary.is_lowest(row, metric))?;
            let rank = if metric.is_latency() { "fastest" } else { "lowest" };
            Some(format!("{at}, {}, the {rank} of {}", claim(row, metric, &amount(row, metric)?), rows.len()))
        }
        (_, [axis]) if axis.is_numeric() => trend(summary, axis, metric),
        _ => None,
    }
}

/// The answers at both ends of a sweep along one axis.
fn trend(summary: &Summary, axis: &Parameter, metric: Metric) -> Option<String> {
    let variant = if summary.has_variants() { "full" } else { &summary.rows[0].variant };
    let row_at = |value: &String| {
        summary.rows.iter().find(|row| row.variant == variant && row.point.value(&axis.key) == *value)
    };
    let first = row_at(axis.values.first()?)?;
    let last = row_at(axis.values.last()?)?;

    let finding = if !summary.has_variants() {
        claim(first, metric, &format!("{} to {}", amount(first, metric)?, amount(last, metric)?))
    } else if metric == metric::BANDWIDTH && summary.rows.iter().any(|row| row.variant == "delta") {
        let [low, high] = [first.relative?, last.relative?].map(ratio);
        format!("full-state gossip sends {low} to {high} as much as delta gossip")
    } else {
        return None;
    };
    Some(format!("From {} to {}, {finding}", axis.phrase(&first.point), axis.phrase(&last.point)))
}

fn amount(row: &Row, metric: Metric) -> Option<String> {
    Some(row.metrics.valid(metric)?.show(metric.unit).replace('>', "more than"))
}

/// Says that a row's main metric has this `amount`.
fn claim(row: &Row, metric: Metric, amount: &str) -> String {
    let name = if row.strategy() == Some(&row.variant) { gossip(&row.variant) } else { row.variant.clone() };
    match metric {
        metric::DETECTION => format!("{name} detects a crash in a median of {amount}"),
        metric::CATCH_UP => format!("{name} catches up after a partition in a median of {amount}"),
        metric::CATCH_UP_BYTES => format!("{name} needs a median of {amount} per node to catch up"),
        metric::JOIN_PROPAGATION => format!("{name} spreads a join in a median of {amount}"),
        metric::BOOT => format!("{name} forms the cluster in {amount}"),
        _ => format!("{name} sends an average of {amount} per node"),
    }
}

fn gossip(strategy: &str) -> String {
    format!("{} gossip", if strategy == "full" { "full-state" } else { strategy })
}

/// A sentence or two that put the answer in perspective.
pub(super) fn remark(summary: &Summary) -> String {
    let rows = summary.checked_rows();
    let superseded = rows.iter().map(|row| row.metrics.or_zero(metric::SUPERSEDED)).fold(0.0, f64::max);
    let superseded = (superseded > NOTICEABLE_FRACTION).then(|| {
        let limit = if rows.len() > 1 { "Up to " } else { "" };
        format!("{limit}{} of writes are superseded.", units::percent(superseded))
    });
    Vec::from_iter(context(summary).into_iter().chain(superseded)).join(" ")
}

fn context(summary: &Summary) -> Option<String> {
    if let [test] = summary.load_tests() {
        return load::remark(test);
    }
    if let [row] = &summary.rows[..] {
        let [cluster, busiest] =
            [metric::BANDWIDTH_CLUSTER, metric::BANDWIDTH_NODE_MAX].map(|of| amount(row, of));
        let traffic =
            format!("The whole cluster sends {}, and its busiest node averages {}.", cluster?, busiest?);
        return Some(traffic + &shortfall(row).unwrap_or_default());
    }

    let Some(cheapest) = summary.rows.iter().find(|row| summary.is_cheapest(row)) else {
        let changed = units::percent(summary.headline.as_ref()?.changed_fraction_per_second);
        return Some(format!("{changed} of the state changes per second."));
    };
    let bandwidth = |row: &Row| row.metrics.get(metric::BANDWIDTH).unwrap_or_default();
    let others = summary.rows.iter().filter(|row| row.status == Status::Pass && !summary.is_cheapest(row));
    let next = others.min_by(|left, right| bandwidth(left).number.total_cmp(&bandwidth(right).number))?;
    let is_close = !bandwidth(cheapest).is_clearly_below(&bandwidth(next)) && !next.metrics.has_lost_data();
    is_close.then(|| {
        format!("The runner-up ({}) is within the noise.", summary.row_label(next, &summary.parameters()))
    })
}

/// The delivered write rate, if it is noticeably lower than the offered one.
fn shortfall(row: &Row) -> Option<String> {
    let delivered = row.metrics.exact(metric::DELIVERED)?;
    let offered = row.metrics.exact(metric::OFFERED)?;
    (delivered < offered * (1.0 - NOTICEABLE_FRACTION))
        .then(|| format!(" It delivers {} of {} writes/s.", write_rate(delivered), write_rate(offered)))
}
