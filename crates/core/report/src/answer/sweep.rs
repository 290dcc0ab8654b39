//! Answers a sweep with the largest effect that any of its parameters has.

use std::collections::BTreeMap;

use rumormill_results::{Metric, Parameter, Row, Summary, metric};

use super::{Change, Figure, Finding, compared_metrics, event};

const FULL: &str = "full";
const DELTA: &str = "delta";

/// `None` unless the summary is a sweep with comparable rows. `only` restricts the answer to one metric.
pub(super) fn find(summary: &Summary, only: Option<Metric>) -> Option<Finding<'_>> {
    let parameters = summary.parameters();
    let traffic = summary.ratio_metric.metric();
    let all_metrics = only.map_or_else(|| compared_metrics(summary), |metric| vec![metric]);
    // A sweep of the size or the rate asks how the scenario's own figure scales.
    let scaled = only.or(event::metric(summary).filter(|_| traffic == metric::BANDWIDTH)).unwrap_or(traffic);
    let metrics_of = |axis: &Parameter| if is_scale(axis) { vec![scaled] } else { all_metrics.clone() };

    let mut strongest = strongest_effect(summary, &parameters, metrics_of);
    if strongest.is_none() && only.is_none() {
        strongest = strongest_effect(summary, &parameters, |_| vec![metric::BANDWIDTH_CROSS_ZONE]);
    }
    let axis = strongest.map(|(axis, _)| axis).or(parameters.first())?;

    if scaled == traffic
        && let Some(ends) = ratio_ends(summary, axis)
    {
        return Some(Finding::RatioTrend(axis.clone(), ends));
    }
    let Some((_, change)) = strongest else {
        let checked = metrics_of(parameters.iter().find(|axis| is_scale(axis)).unwrap_or(axis));
        return no_effect(summary, &parameters, checked);
    };

    let others =
        all_metrics.iter().filter_map(|&metric| Change::between(change.from.row, change.to.row, metric));
    let opposite = Change::largest(others.filter(|other| other.is_rise() != change.is_rise()));
    let parallel = if axis.is_numeric() || opposite.is_some() { None } else { parallel(summary, &change) };
    Some(Finding::Effect { axis: axis.clone(), change, parallel, opposite })
}

fn strongest_effect<'a, 'b>(
    summary: &'a Summary,
    parameters: &'b [Parameter],
    metrics_of: impl Fn(&Parameter) -> Vec<Metric>,
) -> Option<(&'b Parameter, Change<'a>)> {
    let effects =
        parameters.iter().filter_map(|axis| Some((axis, effect(summary, axis, &metrics_of(axis))?)));
    effects.min_by(|left, right| right.1.factor().total_cmp(&left.1.factor()))
}

pub(super) fn is_scale(axis: &Parameter) -> bool {
    axis.is_size() || axis.is_write_rate()
}

/// Groups the rows that differ only along `axis`, in the order of its values.
pub(crate) fn series<'a>(summary: &'a Summary, axis: &Parameter) -> Vec<Vec<&'a Row>> {
    // Without several variants per point, a row may be named after the point.
    let has_variants = summary.has_variants();
    let mut indexes = BTreeMap::new();
    let mut all: Vec<Vec<&Row>> = Vec::new();
    for row in &summary.rows {
        let others: Vec<_> = row.point.pairs().filter(|(key, _)| *key != axis.key).collect();
        let index = *indexes.entry((has_variants.then_some(&row.variant), others)).or_insert(all.len());
        all.resize(all.len().max(index + 1), Vec::new());
        all[index].push(row);
    }

    for rows in &mut all {
        rows.sort_by_cached_key(|row| {
            let own = row.point.value(&axis.key);
            axis.values.iter().position(|value| *value == own)
        });
    }
    all
}

pub(super) fn effect<'a>(summary: &'a Summary, axis: &Parameter, metrics: &[Metric]) -> Option<Change<'a>> {
    let all = series(summary, axis);
    Change::largest(
        all.iter().flat_map(|rows| metrics.iter().filter_map(|&metric| change_along(rows, axis, metric))),
    )
}

/// The change from the first row to the last number, or to the earliest of the choices that matter most. If that
/// misses an extreme, it is the change between the extremes.
fn change_along<'a>(rows: &[&'a Row], axis: &Parameter, metric: Metric) -> Option<Change<'a>> {
    let rows: Vec<_> = rows.iter().copied().filter(|row| Figure::comparable(row, metric).is_some()).collect();
    let mut extremes = Figure::extremes(rows.iter().copied(), metric)?.map(|figure| figure.row);
    extremes.sort_by_key(|extreme| rows.iter().position(|row| row.point == extreme.point));
    let [earlier, later] = extremes;
    let is_like = |row, extreme| Change::between(row, extreme, metric).is_none();

    let from = if is_like(rows[0], earlier) { rows[0] } else { earlier };
    let candidates = if axis.is_numeric() { &rows[rows.len() - 1..] } else { &rows[1..] };
    let to = candidates.iter().copied().find(|row| is_like(row, later)).unwrap_or(later);
    Change::between(from, to, metric).or_else(|| Change::between(earlier, later, metric))
}

fn parallel<'a>(summary: &'a Summary, change: &Change<'a>) -> Option<Change<'a>> {
    let variant = if change.from.row.variant == DELTA { FULL } else { DELTA };
    let twin = |own: &Row| summary.rows.iter().find(|row| row.variant == variant && row.point == own.point);
    let other = Change::between(twin(change.from.row)?, twin(change.to.row)?, change.metric())?;
    (other.is_rise() == change.is_rise()).then_some(other)
}

/// The first and the last row of `full` that has a ratio to `delta`.
fn ratio_ends<'a>(summary: &'a Summary, axis: &Parameter) -> Option<[&'a Row; 2]> {
    if !axis.is_numeric() {
        return None;
    }

    let is_baseline = |row: &Row| row.variant == DELTA && row.relative == Some(1.0) && row.is_healthy();
    let baselines: Vec<_> = summary.rows.iter().filter(|row| is_baseline(row)).collect();
    series(summary, axis).into_iter().find_map(|mut rows| {
        rows.retain(|row| row.variant == FULL && row.relative.is_some() && row.is_healthy());
        rows.retain(|row| baselines.iter().any(|baseline| baseline.point.agrees_with(&row.point)));
        if let [first, .., last] = rows[..] { Some([first, last]) } else { None }
    })
}

/// Says that nothing changes, but only of the metrics that every row can vouch for.
fn no_effect<'a>(
    summary: &'a Summary,
    parameters: &[Parameter],
    mut metrics: Vec<Metric>,
) -> Option<Finding<'a>> {
    let all: Vec<_> = parameters.iter().flat_map(|axis| series(summary, axis)).collect();
    let extremes = |metric| all.iter().filter_map(move |rows| Figure::extremes(rows.iter().copied(), metric));
    let vouches =
        |row, metric| Figure::comparable(row, metric).is_some_and(|figure| figure.value.number > 0.0);
    metrics.retain(|&metric| {
        summary.rows.iter().all(|row| vouches(row, metric))
            && extremes(metric).all(|[low, high]| low.is_tied_with(&high))
    });

    let spread = |[low, high]: &[Figure<'_>; 2]| high.value.number / low.value.number;
    let extremes =
        extremes(*metrics.first()?).max_by(|left, right| spread(left).total_cmp(&spread(right)))?;
    Some(Finding::NoEffect { metrics, extremes })
}
