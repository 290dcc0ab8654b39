//! Chooses a second statement, for what the finding alone would seem to deny or forget.

use rumormill_results::{Check, Metric, Parameter, Row, Status, Summary, ThresholdResult, metric};

use super::{
    Change, Figure, Finding, compared_latencies, comparison, event, figure::STEADY_NOISE, healthy_rows, sweep,
};

/// The tail deserves a mention if it changes this many times as much as the finding's metric.
const NOTABLE_TAIL_FACTOR: f64 = 2.0;

/// What a title adds to its finding.
#[derive(Debug)]
pub enum Supplement<'a> {
    /// What became of the checks after the first that failed.
    OtherFailures,
    /// This many rows of a search for settings pass.
    PassingSettings(usize),
    /// The user's only threshold has passed, and this check came closest to its limit.
    PassedThreshold(&'a ThresholdResult, &'a Check),
    /// This many thresholds have all passed.
    PassedThresholds(usize),
    /// The lowest and the highest value of a latency that the finding isn't about.
    Timing([Figure<'a>; 2]),
    /// The variants tie on the event, but one beats another in something else. See [`Finding::Lead`].
    Lead(Change<'a>, Option<Change<'a>>),
    /// The winner, and the variants that are within its noise.
    Rivals(&'a Row, Vec<&'a Row>),
    /// The variant that a lead leaves out.
    ThirdVariant(Figure<'a>),
    /// The finding's change for the only other variant.
    OtherVariant(Change<'a>),
    /// A value of the parameter that the finding leaves out: the third choice, or the end at which a trend turns.
    OmittedValue(Parameter, Figure<'a>),
    /// What a numeric parameter changes, if the finding is only about traffic.
    Trend(Parameter, Change<'a>),
    /// Another metric that changes more between the finding's rows.
    LargerChange(Change<'a>),
    /// The rows that clearly have the lowest value at their point of the parameter.
    Winners {
        /// The parameter.
        axis: Parameter,
        /// At most one per point.
        figures: Vec<Figure<'a>>,
    },
    /// The finding's change vanishes at the other parameters' values in this row.
    NoEffectAt(Parameter, &'a Row),
    /// The faults could have got a live node declared dead, but didn't in any row.
    NoFalsePositives,
}

/// Applies the first rule that fits.
pub(super) fn find<'a>(summary: &'a Summary, finding: &Finding<'a>) -> Option<Supplement<'a>> {
    match finding {
        Finding::FailedThreshold(..) => Some(Supplement::OtherFailures),
        Finding::BestSetting { .. } => {
            let passing = summary.rows.iter().filter(|row| row.status == Status::Pass);
            Some(Supplement::PassingSettings(passing.count()))
        }
        Finding::Incomplete
        | Finding::Conclusion(_)
        | Finding::SustainedRates
        | Finding::NoSetting
        | Finding::Unhealthy
        | Finding::Description => None,
        _ => turning_end(summary, finding)
            .or_else(|| passed_thresholds(summary, finding))
            .or_else(|| from_the_rows(summary, finding)),
    }
}

fn from_the_rows<'a>(summary: &'a Summary, finding: &Finding<'a>) -> Option<Supplement<'a>> {
    let event = event::metric(summary);
    match finding {
        Finding::Ratio(_) => timing(summary, finding, event?),
        Finding::Lead { lead, .. } => rivals(summary, lead)
            .or_else(|| timing(summary, finding, event?))
            .or_else(|| third_variant(summary, lead)),
        Finding::Range(_) => {
            comparison::best_lead(summary).map(|(lead, traffic)| Supplement::Lead(lead, traffic))
        }
        Finding::RatioTrend(axis, _) if !sweep::is_scale(axis) => trend(summary, axis),
        Finding::Effect { axis, change, .. } => {
            // A sweep of conditions asks about convergence too, even if that turns out not to change.
            let is_condition = axis.is_numeric() && !axis.is_node_setting() && !sweep::is_scale(axis);
            let asked = event.or(is_condition.then_some(metric::CONVERGENCE));
            let is_tail_asked = asked.is_none_or(|asked| asked.base() == metric::CONVERGENCE);
            winners(summary, axis, change.from.row, change.metric())
                .or_else(|| no_effect_elsewhere(summary, axis, change))
                .or_else(|| tail(change).filter(|_| is_tail_asked))
                .or_else(|| timing(summary, finding, asked?))
                .or_else(|| third_choice(summary, axis, change))
                .or_else(|| other_variant(summary, axis, change))
                .or_else(|| larger_change(summary, change))
        }
        Finding::NoEffect { .. } => summary
            .parameters()
            .iter()
            .find_map(|axis| trend(summary, axis))
            .or_else(|| no_false_positives(summary)),
        Finding::Event(_) => no_false_positives(summary),
        _ => None,
    }
}

/// The end of a numeric series that the finding doesn't reach, because the trend doesn't hold there.
fn turning_end<'a>(summary: &'a Summary, finding: &Finding<'a>) -> Option<Supplement<'a>> {
    let Finding::Effect { axis, change, .. } = finding else { return None };
    let rows = sweep::series(summary, axis).into_iter().find(|rows| rows.contains(&change.from.row))?;
    let mut ends = [*rows.last()?, *rows.first()?]
        .into_iter()
        .filter(|end| ![change.from.row, change.to.row].contains(end));
    let figure = ends.find_map(|end| Figure::comparable(end, change.metric()))?;
    axis.is_numeric().then(|| Supplement::OmittedValue(axis.clone(), figure))
}

/// A threshold is a question too, unless the finding already has its metric at the only point.
fn passed_thresholds<'a>(summary: &'a Summary, finding: &Finding<'_>) -> Option<Supplement<'a>> {
    let result = match &summary.thresholds[..] {
        [] => return None,
        [only] => only,
        several => return Some(Supplement::PassedThresholds(several.len())),
    };

    let threshold = result.parsed().filter(|threshold| !threshold.is_change())?;
    if !summary.is_sweep() && finding.metrics(summary).contains(&threshold.metric()) {
        return None;
    }
    let distance = |check: &Check| (check.value.unwrap_or(0.0) - threshold.limit()).abs();
    let closest = result.checks.iter().min_by(|left, right| distance(left).total_cmp(&distance(right)))?;
    Some(Supplement::PassedThreshold(result, closest))
}

fn timing<'a>(summary: &'a Summary, finding: &Finding<'_>, metric: Metric) -> Option<Supplement<'a>> {
    // A range that leaves out the unhealthy rows would flatter the result.
    if finding.metrics(summary).contains(&metric) || summary.rows.iter().any(|row| !row.is_healthy()) {
        return None;
    }
    Figure::extremes(&summary.rows, metric).map(Supplement::Timing)
}

fn rivals<'a>(summary: &'a Summary, lead: &Change<'a>) -> Option<Supplement<'a>> {
    let mut rows = healthy_rows(summary);
    rows.retain(|&row| {
        row != lead.to.row && Figure::of(row, lead.metric()).is_some_and(|own| own.is_tied_with(&lead.to))
    });
    (!rows.is_empty()).then_some(Supplement::Rivals(lead.to.row, rows))
}

fn third_variant<'a>(summary: &'a Summary, lead: &Change<'a>) -> Option<Supplement<'a>> {
    third_row(summary, lead).map(Supplement::ThirdVariant)
}

fn third_choice<'a>(summary: &'a Summary, axis: &Parameter, change: &Change<'a>) -> Option<Supplement<'a>> {
    if axis.is_numeric() || axis.values.len() != 3 {
        return None;
    }
    Some(Supplement::OmittedValue(axis.clone(), third_row(summary, change)?))
}

/// The value of the only row that a change doesn't involve.
fn third_row<'a>(summary: &'a Summary, change: &Change<'a>) -> Option<Figure<'a>> {
    let others = summary.rows.iter().filter(|row| ![change.from.row, change.to.row].contains(row));
    let [row] = Vec::from_iter(others)[..] else { return None };
    Figure::comparable(row, change.metric())
}

/// A choice already names its effect on the other variant.
fn other_variant<'a>(summary: &'a Summary, axis: &Parameter, change: &Change<'a>) -> Option<Supplement<'a>> {
    let twin = |own: &Row| {
        let others = summary.rows.iter().filter(|row| row.point == own.point && row.variant != own.variant);
        if let [only] = Vec::from_iter(others)[..] { Some(only) } else { None }
    };
    let other = Change::between(twin(change.from.row)?, twin(change.to.row)?, change.metric())?;
    axis.is_numeric().then_some(Supplement::OtherVariant(other))
}

fn trend<'a>(summary: &'a Summary, axis: &Parameter) -> Option<Supplement<'a>> {
    let change = sweep::effect(summary, axis, &compared_latencies(summary))?;
    axis.is_numeric().then(|| Supplement::Trend(axis.clone(), change))
}

/// A sweep of the size or the rate leads with its usual metric, and cross-zone bandwidth leads only as a last resort.
fn larger_change<'a>(summary: &Summary, change: &Change<'a>) -> Option<Supplement<'a>> {
    let others = compared_latencies(summary).into_iter().chain([metric::BANDWIDTH_CROSS_ZONE]);
    let largest =
        Change::largest(others.filter_map(|metric| Change::between(change.from.row, change.to.row, metric)))?;
    (largest.factor() > STEADY_NOISE * change.factor()).then_some(Supplement::LargerChange(largest))
}

fn tail<'a>(change: &Change<'a>) -> Option<Supplement<'a>> {
    let tail = Change::between(change.from.row, change.to.row, metric::CONVERGENCE_P99)?;
    (tail.factor() > NOTABLE_TAIL_FACTOR * change.factor()).then_some(Supplement::LargerChange(tail))
}

/// The best variant at each point of the series that `row` is in.
fn winners<'a>(summary: &'a Summary, axis: &Parameter, row: &Row, metric: Metric) -> Option<Supplement<'a>> {
    if !axis.is_numeric() || !summary.has_variants() {
        return None;
    }

    let mut figures = Vec::new();
    let own = sweep::series(summary, axis).into_iter().find(|rows| rows.contains(&row))?;
    for point in own.iter().map(|row| &row.point) {
        let rivals: Vec<_> = summary.rows.iter().filter(|other| other.point.agrees_with(point)).collect();
        let Some([best, _]) = Figure::extremes(rivals.iter().copied(), metric) else { continue };
        let beaten = rivals.iter().filter(|other| Change::between(best.row, other, metric).is_some()).count();
        if beaten > 0 && beaten == rivals.len() - 1 {
            figures.push(best);
        }
    }
    (!figures.is_empty()).then(|| Supplement::Winners { axis: axis.clone(), figures })
}

/// Looks for the same two values of the parameter in another series of the same variant.
fn no_effect_elsewhere<'a>(
    summary: &'a Summary,
    axis: &Parameter,
    change: &Change<'a>,
) -> Option<Supplement<'a>> {
    sweep::series(summary, axis).into_iter().find_map(|rows| {
        let [from, to] = [change.from, change.to].map(|own| {
            let value = own.row.point.value(&axis.key);
            let twin = rows
                .iter()
                .find(|row| row.variant == own.row.variant && row.point.value(&axis.key) == value)?;
            Figure::of(twin, own.metric)
        });
        from?.is_tied_with(&to?).then_some(Supplement::NoEffectAt(axis.clone(), from?.row))
    })
}

fn no_false_positives(summary: &Summary) -> Option<Supplement<'_>> {
    let has_none = summary.rows.iter().all(|row| row.metrics.exact(metric::FALSE_POSITIVES) == Some(0.0));
    (has_none && event::disturbs_probes(summary)).then_some(Supplement::NoFalsePositives)
}
