//! Sentences about several rows. They always quote both values, so an outcome only chooses the verb.

use itertools::Itertools;
use rumormill_results::{
    Parameter, RatioMetric, Statistic, Summary, metric,
    significance::{Outcome, TOLERANCE},
    text::capitalize,
    units::{self, short_percent},
};

use super::phrases::{action, amount, axis_values, circumstances, cost_scope, quantity};
use crate::{
    answer::{Change, Claim, Figure, Ratio},
    format,
};

pub(super) fn ratio(summary: &Summary, ends @ [lowest, highest]: &[Ratio<'_>; 2]) -> String {
    let point =
        |end: &Ratio<'_>| summary.parameters().iter().map(|axis| axis.phrase(&end.delta.point)).join(", ");
    let [low, high] = ends.map(|end| format::ratio(end.factor));
    let factors = if low == high {
        low
    } else {
        format!("from {low} ({}) to {high} ({})", point(lowest), point(highest))
    };

    // This fraction decides the ratio.
    let changed = ends.map(|end| end.delta.metrics.or_zero(metric::STATE_CHANGES));
    let condition = match (summary.ratio_metric, changed.map(units::percent)) {
        (RatioMetric::CatchUpBytes, _) => String::new(),
        _ if changed == [0.0; 2] => String::new(),
        (_, [low, high]) if low == high => format!(" when {low} of the state changes per second"),
        (_, [low, high]) => format!(" when {low} and {high} of the state changes per second, respectively"),
    };
    let setting = match summary.is_sweep() {
        false => circumstances(lowest.delta),
        true if lowest.delta.point == highest.delta.point => format!("With {}", point(lowest)),
        true => "In this sweep".to_owned(),
    };
    let scope = cost_scope(summary.ratio_metric);
    format!("{setting}, full-state gossip sends {factors} as much as delta gossip{scope}{condition}")
}

/// The variant that leads in the first metric that differs is the subject of both clauses.
pub(super) fn variants(claims: &[Claim<'_>]) -> String {
    let mut changes = claims.concat();
    if changes.iter().find(|change| change.differs()).is_some_and(|lead| !lead.is_rise()) {
        changes = changes.into_iter().map(Change::reversed).collect();
    }

    let mut text = format!("{}, {}", circumstances(changes[0].from.row), versus(&changes[0], false));
    if let [first, second] = &changes[..] {
        let is_price = first.differs() && second.differs() && !second.is_rise();
        text += &format!(", {} {}", if is_price { "but" } else { "and" }, versus(second, first.differs()));
    }
    text
}

/// Compares the first variant with the second. Their names `are_known` if the previous clause ranked them.
fn versus(change: &Change<'_>, are_known: bool) -> String {
    let metric = change.metric();
    let [own, other] = [change.from, change.to].map(|figure| figure.row.variant.as_str());
    let [from, to] = [change.from, change.to].each_ref().map(amount);
    let values = format!("{from} for {own} and {to} for {other}");
    match change.outcome {
        Outcome::Unknown => return format!("{} is {values}", quantity(metric)),
        Outcome::Equal => {
            return format!("{} is within {} ({values})", quantity(metric), short_percent(TOLERANCE));
        }
        Outcome::Differs => {}
    }

    let (who, than) = if are_known { ("it", String::new()) } else { (own, format!(" than {other}")) };
    let [less, sooner, lower] =
        if change.is_rise() { ["less", "sooner", "lower"] } else { ["more", "later", "higher"] };
    match (metric, action(metric)) {
        (metric::BANDWIDTH, _) => format!("{who} sends {less}{than} ({from} vs. {to} per node)"),
        (metric::BANDWIDTH_NODE_MAX, _) if are_known => {
            format!("its busiest node sends {less} ({from} vs. {to})")
        }
        (_, Some(action)) => {
            let statistic = if metric.statistic == Some(Statistic::P50) { "median " } else { "" };
            format!("{who} {action} {sooner}{than} ({statistic}{from} vs. {to})")
        }
        (_, None) => format!("{} is {lower} for {own} than for {other} ({from} vs. {to})", quantity(metric)),
    }
}

/// A sentence for each variant, about the same two values of a parameter.
pub(super) fn parameter(summary: &Summary, axis: &Parameter, claims: &[Claim<'_>]) -> String {
    let first = claims[0][0];
    let [from, to] = [first.from, first.to].map(|figure| axis.label(&figure.row.point.value(&axis.key)));
    let is_known = claims.concat().iter().any(|change| change.outcome != Outcome::Unknown);
    let [first_word, link] = if is_known { ["from", "to"] } else { ["with", "and"] };
    let course = format!("{first_word} {}, ", axis_values(axis, &format!("{from} {link} {to}")));

    let mut sentences = claims[0].iter().enumerate().map(|(index, change)| {
        let variant =
            if summary.has_variants() { format!("for {}, ", change.from.row.variant) } else { String::new() };
        let clauses = claims.iter().map(|claim| movement(&claim[index])).join(", and ");
        capitalize(&format!("{variant}{}{clauses}", if index == 0 { &course } else { "" }))
    });
    sentences.join(". ")
}

fn movement(change: &Change<'_>) -> String {
    let noun = quantity(change.metric());
    let [from, to] = [change.from, change.to].each_ref().map(amount);
    match change.outcome {
        Outcome::Differs if change.is_rise() => format!("{noun} rises from {from} to {to}"),
        Outcome::Differs => format!("{noun} falls from {from} to {to}"),
        Outcome::Equal => format!("{noun} stays within {} ({from} and {to})", short_percent(TOLERANCE)),
        Outcome::Unknown => format!("{noun} is {from} and {to}"),
    }
}

pub(super) fn range(summary: &Summary, changes: &[Change<'_>]) -> String {
    let end = |figure: &Figure<'_>| format!("{} ({})", amount(figure), rows_with(summary, figure));
    let mut clauses = changes.iter().map(|Change { from, to, .. }| {
        if amount(from) == amount(to) {
            format!("{} is {} throughout", quantity(from.metric), amount(from))
        } else {
            format!("{} ranges from {} to {}", quantity(from.metric), end(from), end(to))
        }
    });

    let claim = clauses.join(", and ");
    if summary.is_sweep() {
        capitalize(&claim)
    } else {
        format!("{}, {claim}", circumstances(changes[0].from.row))
    }
}

/// What the rows with this figure have in common. Naming just one of them would credit its other settings.
fn rows_with(summary: &Summary, figure: &Figure<'_>) -> String {
    let mut tied = Figure::ascending(&summary.rows, figure.metric);
    tied.retain(|other| amount(other) == amount(figure));
    let mut shared = summary.parameters();
    shared.retain(|axis| tied.iter().map(|own| own.row.point.value(&axis.key)).all_equal());

    let has_name =
        tied.iter().map(|own| &own.row.variant).all_equal() && (summary.has_variants() || !shared.is_empty());
    if has_name { summary.row_label(figure.row, &shared) } else { format!("{} rows", tied.len()) }
}
