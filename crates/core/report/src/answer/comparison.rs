//! Answers for several rows: the ratio of full state to deltas, a contrast or a range.

use std::cmp::Ordering;

use itertools::Itertools;
use rumormill_results::{
    Metric, Parameter, Row, Summary, metric,
    significance::{MIN_RUNS, RowTests, TOLERANCE},
};

use super::{Change, Figure, Finding, event};

/// A contrast has a sentence for each variant.
pub const MAX_CONTRASTED_VARIANTS: usize = 2;

/// The changes of one metric, with one per variant if a parameter is contrasted.
pub type Claim<'a> = Vec<Change<'a>>;

/// Full-state gossip at one point, with the row of delta gossip that its `relative` refers to.
#[derive(Clone, Copy, Debug)]
pub struct Ratio<'a> {
    /// The traffic of `full` as a multiple of `delta`'s.
    pub factor: f64,
    /// The row of `delta`.
    pub delta: &'a Row,
}

/// The lowest and the highest ratio, unless the sweep has only choices.
pub(super) fn ratio<'a>(summary: &Summary, rows: &[&'a Row]) -> Option<Finding<'a>> {
    if summary.is_sweep() && !summary.parameters().iter().any(Parameter::is_numeric) {
        return None;
    }

    let baselines = rows.iter().filter(|row| row.variant == "delta" && row.relative == Some(1.0));
    let ratios = baselines.filter_map(|&delta| {
        let full = rows.iter().find(|row| row.variant == "full" && row.point == delta.point)?;
        Some(Ratio { factor: full.relative?, delta })
    });
    let (lowest, highest) =
        ratios.minmax_by(|left, right| left.factor.total_cmp(&right.factor)).into_option()?;
    Some(Finding::Ratio([lowest, highest]))
}

/// A contrast of these rows if they allow one, and otherwise their range. If any metrics are `asked` for, the finding
/// is about one of those.
pub(super) fn find<'a>(summary: &'a Summary, rows: &[&'a Row], asked: &[Metric]) -> Option<Finding<'a>> {
    let contrast = match (&summary.parameters()[..], rows) {
        ([], &[from, to]) => {
            let tests = RowTests::new(summary, &[[from, to]], 1);
            claims(summary, asked, |metric| Change::all(&tests, metric))
                .map(|claims| Finding::Contrast { axis: None, claims })
        }
        ([axis], _) => along(summary, rows, asked, axis),
        _ => None,
    };

    contrast.or_else(|| {
        let range = |metric| {
            let figures = Figure::ascending(rows.iter().copied(), metric);
            let [lowest, .., highest] = figures[..] else { return None };
            let pairs = figures.len() * (figures.len() - 1) / 2;
            let change = Change::between(summary, [lowest.row, highest.row], metric, pairs)?;
            // A run has so few crashes that the extremes of detection are mostly luck.
            let may_be_luck = metric == metric::DETECTION && asked.is_empty() && !summary.has_crashes();
            (change.differs() || !may_be_luck || lowest.row.samples.runs < MIN_RUNS as u64)
                .then(|| vec![change])
        };
        Some(Finding::Range(claims(summary, asked, range)?.concat()))
    })
}

/// Contrasts the first value of a parameter with the one whose figures are furthest from it.
fn along<'a>(
    summary: &'a Summary,
    rows: &[&'a Row],
    asked: &[Metric],
    axis: &Parameter,
) -> Option<Finding<'a>> {
    let mut all = summary.series(rows.iter().copied(), axis);
    if all.len() > MAX_CONTRASTED_VARIANTS {
        return None;
    }
    all.retain(|own| own.len() > 1);

    let at = |value: &String| -> Option<Vec<&Row>> {
        all.iter().map(|own| own.iter().copied().find(|row| row.point.value(&axis.key) == *value)).collect()
    };
    let points: Vec<_> = axis.values.iter().filter_map(at).filter(|point| !point.is_empty()).collect();
    let (first, ends) = points.split_first()?;
    let tests = Vec::from_iter(ends.iter().map(|end| {
        let pairs: Vec<_> = first.iter().zip(end).map(|(&from, &to)| [from, to]).collect();
        RowTests::new(summary, &pairs, ends.len())
    }));

    let candidates = tests.iter().enumerate().filter_map(|(index, tests)| {
        Some((index, claims(summary, asked, |metric| Change::all(tests, metric))?))
    });
    let (end, claims) = candidates.max_by(|left, right| by_weight(&left.1.concat(), &right.1.concat()))?;

    // A trend must not end early because of noise, and every point must follow it, including those after its end.
    let ends_in_noise = end + 1 < ends.len() && !claims.concat().iter().any(Change::differs);
    let strays = claims
        .iter()
        .flat_map(|claim| claim.iter().enumerate())
        .any(|(index, change)| !change.is_followed_by(points.iter().map(|point| point[index])));
    let is_fair = !axis.is_numeric() || !ends_in_noise && !strays;
    is_fair.then(|| Finding::Contrast { axis: Some(axis.clone()), claims })
}

/// Chooses one time and one measure of traffic, starting with the more important. `None` if there is neither.
fn claims<'a>(
    summary: &Summary,
    asked: &[Metric],
    about: impl Fn(Metric) -> Option<Claim<'a>>,
) -> Option<Vec<Claim<'a>>> {
    let weightiest = |metrics: &[Metric]| {
        metrics.iter().rev().filter_map(|&metric| about(metric)).max_by(|left, right| by_weight(left, right))
    };
    if !asked.is_empty() {
        return weightiest(asked).map(|claim| vec![claim]);
    }

    let event = event::metric(summary).and_then(&about);
    let has_event = event.is_some();
    let time = event.or_else(|| {
        weightiest(&[metric::CONVERGENCE, metric::DETECTION]).filter(|time| factor(time) > 1.0 + TOLERANCE)
    });
    let leads = has_event || time.iter().flatten().any(Change::differs);

    let mut claims = Vec::from_iter(time.into_iter().chain(traffic(summary, &about)));
    if !leads {
        claims.sort_by(|left, right| by_weight(right, left));
    }
    (!claims.is_empty()).then_some(claims)
}

fn traffic<'a>(summary: &Summary, about: impl Fn(Metric) -> Option<Claim<'a>>) -> Option<Claim<'a>> {
    let mut claim = about(summary.quoted_cost()).or_else(|| about(metric::BANDWIDTH))?;
    if claim[0].metric() != metric::BANDWIDTH {
        return Some(claim);
    }

    // The mean doesn't describe a cluster with a hub.
    for (change, busiest) in claim.iter_mut().zip(about(metric::BANDWIDTH_NODE_MAX).unwrap_or_default()) {
        if summary.hub(busiest.from.row).or(summary.hub(busiest.to.row)).is_some() {
            *change = busiest;
        }
    }
    Some(claim)
}

/// A difference that the runs show outweighs any that they don't.
fn by_weight(left: &[Change<'_>], right: &[Change<'_>]) -> Ordering {
    let [left_shown, right_shown] =
        [left, right].map(|changes| factor(&Vec::from_iter(changes.iter().copied().filter(Change::differs))));
    left_shown.total_cmp(&right_shown).then(factor(left).total_cmp(&factor(right)))
}

fn factor(changes: &[Change<'_>]) -> f64 {
    changes.iter().map(Change::factor).fold(1.0, f64::max)
}
