//! Sentences about several rows. They always quote both values, so an outcome only chooses the verb.

use itertools::Itertools;
use rumormill_results::{
    Parameter, RatioMetric, Statistic, Summary,
    format::percent,
    metric,
    significance::{Outcome, TOLERANCE},
    text::capitalize,
    units,
};

use super::phrases::{action, amount, axis_noun, axis_values, circumstances, with_unit};
use crate::{
    answer::{Change, Claim, Figure, Ratio},
    format,
};

pub(super) fn ratio(summary: &Summary, ends: &[Ratio<'_>; 2]) -> String {
    let parameters = summary.parameters();
    let factors = ends.iter().map(|end| {
        let point = parameters.iter().map(|axis| axis.phrase(&end.delta.point)).join(", ");
        format::ratio(end.factor) + &if point.is_empty() { point } else { format!(" ({point})") }
    });
    let factors = match &factors.unique().collect_vec()[..] {
        [lowest, highest] => format!("from {lowest} to {highest}"),
        only => only.concat(),
    };

    // This fraction decides the ratio.
    let changed = ends.map(|end| end.delta.metrics.or_zero(metric::STATE_CHANGES));
    let condition = match summary.ratio_metric {
        RatioMetric::CatchUpBytes => " to catch up".to_owned(),
        RatioMetric::Bandwidth if changed == [0.0; 2] => String::new(),
        RatioMetric::Bandwidth => {
            let fractions = changed.map(units::percent).iter().unique().join(" to ");
            format!(" when {fractions} of the state changes per second")
        }
    };
    let claim = format!("full-state gossip sends {factors} as much as delta gossip{condition}");
    if summary.is_sweep() { capitalize(&claim) } else { format!("{}, {claim}", circumstances(ends[0].delta)) }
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
        Outcome::Unknown => return format!("{} is {values}", metric.noun()),
        Outcome::Equal => return format!("{} is within {} ({values})", metric.noun(), percent(TOLERANCE)),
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
        (_, None) => format!("{} is {lower} for {own} than for {other} ({from} vs. {to})", metric.noun()),
    }
}

/// A sentence for each variant, about the same two values of a parameter.
pub(super) fn parameter(summary: &Summary, axis: &Parameter, claims: &[Claim<'_>]) -> String {
    let first = claims[0][0];
    let [from, to] = [first.from, first.to].map(|figure| axis.label(&figure.row.point.value(&axis.key)));
    let course = if claims.concat().iter().all(|change| change.outcome == Outcome::Unknown) {
        format!("with {}, ", axis_values(axis, &format!("{from} and {to}")))
    } else {
        format!("as {} goes from {from} to {}, ", axis_noun(axis), with_unit(axis, &to))
    };

    let mut sentences = claims[0].iter().enumerate().map(|(index, change)| {
        let variant =
            if summary.has_variants() { format!("for {}, ", change.from.row.variant) } else { String::new() };
        let clauses = claims.iter().map(|claim| movement(&claim[index])).join(", and ");
        capitalize(&format!("{variant}{}{clauses}", if index == 0 { &course } else { "" }))
    });
    sentences.join(". ")
}

fn movement(change: &Change<'_>) -> String {
    let noun = change.metric().noun();
    let [from, to] = [change.from, change.to].each_ref().map(amount);
    match change.outcome {
        Outcome::Differs if change.is_rise() => format!("{noun} rises from {from} to {to}"),
        Outcome::Differs => format!("{noun} falls from {from} to {to}"),
        Outcome::Equal => format!("{noun} stays within {} ({from} and {to})", percent(TOLERANCE)),
        Outcome::Unknown => format!("{noun} is {from} and {to}"),
    }
}

pub(super) fn range(summary: &Summary, changes: &[Change<'_>]) -> String {
    let parameters = summary.parameters();
    let end =
        |figure: &Figure<'_>| format!("{} ({})", amount(figure), summary.row_label(figure.row, &parameters));
    let mut clauses = changes.iter().map(|Change { from, to, .. }| {
        if amount(from) == amount(to) {
            format!("{} is {} throughout", from.metric.noun(), amount(from))
        } else {
            format!("{} ranges from {} to {}", from.metric.noun(), end(from), end(to))
        }
    });

    let claim = clauses.join(", and ");
    if summary.is_sweep() {
        capitalize(&claim)
    } else {
        format!("{}, {claim}", circumstances(changes[0].from.row))
    }
}
