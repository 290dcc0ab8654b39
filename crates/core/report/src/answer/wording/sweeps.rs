//! Sentences about what a parameter changes.

use itertools::Itertools;
use rumormill_results::{
    Conditions, Metric, Parameter, Row, Summary,
    format::percent,
    text::{capitalize, list},
    units,
};
use rumormill_scenario::key;

use super::{
    phrases::{
        amount, axis_noun, circumstances, in_one_run, is_cluster_size, nodes, settings, span, with_unit,
    },
    rows::{purpose, saving},
};
use crate::{
    answer::{Change, Figure, figure::STEADY_NOISE},
    format::ratio,
};

pub(super) fn ratio_trend(summary: &Summary, axis: &Parameter, [first, last]: [&Row; 2]) -> Option<String> {
    let [from, to] = [first, last].map(|row| axis.label(&row.point.value(&axis.key)));
    let course = if is_cluster_size(axis) || axis.is_write_rate() {
        format!("From {} to {}", axis.phrase(&first.point), axis.phrase(&last.point))
    } else {
        format!("As {} grows from {from} to {to}", axis_noun(axis))
    };
    Some(format!(
        "{course}{}, full-state gossip sends {} as much as delta gossip{}",
        settings(first, &other_parameters(summary, axis)),
        [first.relative?, last.relative?].map(ratio).into_iter().unique().join(" to "),
        purpose(summary)
    ))
}

pub(super) fn trend(
    summary: &Summary,
    axis: &Parameter,
    change: &Change<'_>,
    opposite: Option<&Change<'_>>,
) -> String {
    let [from, to] = ends(axis, change);
    let cause = if is_cluster_size(axis) {
        format!("the cluster grows from {from} to {to} nodes")
    } else {
        format!("{} grows from {from} to {}", axis_noun(axis), with_unit(axis, &to))
    };

    let contrast = opposite.map(|other| format!(", while {}", movement(other))).unwrap_or_default();
    let claim = format!("{} as {cause}{contrast}", movement(change));

    let row = change.from.row;
    let others = other_parameters(summary, axis);
    if others.is_empty() && !summary.has_variants() {
        capitalize(&claim)
    } else {
        format!("For {}{}, {claim}", row.variant, settings(row, &others))
    }
}

/// `bandwidth rises from 1 kB/s to 2 kB/s`.
pub(super) fn movement(change: &Change<'_>) -> String {
    let verb = if change.is_rise() { "rises" } else { "falls" };
    format!("{} {verb} from {} to {}", change.metric().noun(), amount(&change.from), amount(&change.to))
}

pub(super) fn choice(
    summary: &Summary,
    axis: &Parameter,
    change: &Change<'_>,
    parallel: Option<&Change<'_>>,
    opposite: Option<&Change<'_>>,
) -> String {
    let verb = |change: &Change<'_>| {
        format!("{} {}", if change.is_rise() { "raises" } else { "cuts" }, change.metric().noun())
    };
    let effect = if summary.has_variants() {
        let sizes = [change]
            .into_iter()
            .chain(parallel)
            .map(|one| format!("{} for {}", size(one), one.to.row.variant));
        format!("{} by {}", verb(change), list(&Vec::from_iter(sizes)))
    } else {
        format!("{} from {} to {}", verb(change), amount(&change.from), amount(&change.to))
    };
    let contrast =
        opposite.map(|other| format!(", but {} by {}", verb(other), size(other))).unwrap_or_default();

    let row = change.from.row;
    let mut others = other_parameters(summary, axis);
    others.retain(|other| !is_cluster_size(other));
    let [from, to] = ends(axis, change);
    // The parameter may change the faults or the writes too.
    let place = if circumstances(row) == circumstances(change.to.row) {
        circumstances(row)
    } else {
        format!("At {}", nodes(row))
    };
    let switch = match (from.parse(), to.parse()) {
        (Ok(false), Ok(true)) => format!("turning on {}", axis_noun(axis)),
        (Ok(true), Ok(false)) => format!("turning off {}", axis_noun(axis)),
        _ => format!("switching {} from {from} to {to}", axis_noun(axis)),
    };
    format!("{place}{}, {switch} {effect}{contrast}", settings(row, &others))
}

fn size(change: &Change<'_>) -> String {
    match change.ratio() {
        ..1.0 => saving(change),
        small @ ..2.0 => units::percent(small - 1.0),
        large => ratio(large),
    }
}

fn ends(axis: &Parameter, change: &Change<'_>) -> [String; 2] {
    [change.from, change.to].map(|figure| axis.label(&figure.row.point.value(&axis.key)))
}

pub(super) fn other_parameters(summary: &Summary, axis: &Parameter) -> Vec<Parameter> {
    summary.parameters().into_iter().filter(|other| other.key != axis.key).collect()
}

pub(super) fn no_effect(
    summary: &Summary,
    metrics: &[Metric],
    extremes @ [low, high]: &[Figure<'_>; 2],
) -> String {
    let parameters = summary.parameters();
    let factor = high.value.number / low.value.number;
    let kinds = summary.conditions().into_iter().map(Conditions::is_simulated).unique().collect_vec();
    if kinds.len() > 1 && parameters.iter().all(|axis| axis.key == key::ON.path) && factor <= STEADY_NOISE {
        let margin = percent((1e3 * (factor - 1.0)).ceil().max(1.0) / 1e3);
        return format!("Simulated and real nodes agree on {} within {margin}", low.metric.noun());
    }

    let causes = list(&Vec::from_iter(parameters.iter().map(axis_noun)));
    let claim =
        format!("Varying {causes} has no clear effect on {}{}", alternatives(metrics), in_one_run(summary));
    if metrics.len() == 1 && parameters.len() == 1 && !summary.has_variants() {
        format!("{claim}: it is {}", span(extremes))
    } else {
        claim
    }
}

/// `bandwidth, convergence or detection`.
pub(super) fn alternatives(metrics: &[Metric]) -> String {
    let nouns = metrics.iter().map(|metric| metric.noun()).unique().collect_vec();
    match &nouns[..] {
        [first @ .., last] if !first.is_empty() => format!("{} or {last}", first.join(", ")),
        _ => nouns.concat(),
    }
}
