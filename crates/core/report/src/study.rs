//! A study has variants, parameters and seeds. Its shape decides its answer.
//!
//! Without a parameter, `ratio` compares the variants. One parameter gives a `curve`, and two give a `map`.
//! With limits and `node.*` parameters, `choice` finds the cheapest settings.
//! `table` and `limits` are the same for all shapes. `trade_off` sets two metrics of any study against each other.

pub(crate) mod choice;
pub(crate) mod curve;
pub(crate) mod limits;
pub(crate) mod map;
pub(crate) mod ratio;
pub(crate) mod table;
pub(crate) mod trade_off;

use rumormill_metrics::{
    Metric, MetricSpec, Statistic, bandwidth::WIRE, convergence, detection, epidemic, throughput::SKIPPED,
};
use rumormill_protocol::HeadlineRole;

use crate::{
    Index,
    estimates::{VariantRuns, cells},
    parameter::Parameter,
};
use curve::{Line, Point};

/// The median time until all nodes have a write.
pub(crate) const CONVERGENCE: MetricSpec = convergence::T100.at(Statistic::P50);
/// The median time until all nodes know of a death.
pub(crate) const DETECTION: MetricSpec = detection::ALL_DEAD.at(Statistic::P50);

/// Curves and maps name skipped deliveries from this share on.
const SKIPPED_SHARE_MIN: f64 = 0.05;

/// The finished runs of an index.
pub(crate) struct Study<'a> {
    pub(crate) index: &'a Index,
    /// For each cell, a row for each variant.
    pub(crate) cells: Vec<Vec<VariantRuns<'a>>>,
    pub(crate) parameters: Vec<Parameter>,
    /// The metric that the answer is about.
    pub(crate) metric: Metric,
}

/// The form of an answer.
pub(crate) enum Shape<'a> {
    /// The rows differ only in the variant, or only in one setting that is no number.
    Ratio,
    Curve(&'a Parameter),
    /// The first parameter has at least as many values as the second one.
    Map([&'a Parameter; 2]),
    Table,
}

impl<'a> Study<'a> {
    pub(crate) fn new(index: &'a Index) -> Self {
        let mut cells = cells(index);
        let reaches_all =
            |row: &VariantRuns<'_>| row.mean(epidemic::RESIDUE).is_none_or(|share| share == 0.0);
        let metric = match index.is_epidemic() {
            false => WIRE,
            true if cells.iter().flatten().all(reaches_all) => epidemic::ROUNDS_TO_100,
            true => epidemic::RESIDUE,
        };
        let parameters = Parameter::of_cells(index.runs.iter().map(|run| run.cell.as_str()));
        cells.sort_by_cached_key(|rows| {
            let cell = rows.first().map_or("", VariantRuns::cell);
            let position = |parameter: &Parameter| {
                parameter.values.iter().position(|value| value == parameter.value_in(cell))
            };
            parameters.iter().map(position).collect::<Vec<_>>()
        });
        Self { index, cells, parameters, metric: metric.metric() }
    }

    pub(crate) fn shape(&self) -> Shape<'_> {
        match &self.parameters[..] {
            [] => Shape::Ratio,
            [only] if only.is_numeric() => Shape::Curve(only),
            [_] if !self.has_variants() => Shape::Ratio,
            [first, second] if self.has_variants() && self.index.diff_answer.is_none() => {
                Shape::Map(if first.values.len() > second.values.len() {
                    [first, second]
                } else {
                    [second, first]
                })
            }
            _ => Shape::Table,
        }
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = &VariantRuns<'a>> + Clone {
        self.cells.iter().flatten()
    }

    /// Whether a cell has several variants.
    pub(crate) fn has_variants(&self) -> bool {
        self.cells.iter().any(|rows| rows.len() > 1)
    }

    /// The names of the variants, in the order of the result.
    pub(crate) fn variants(&self) -> Vec<&'a str> {
        group_by(self.rows(), |row| row.variant).into_iter().map(|(name, _)| name).collect()
    }

    /// Whether several variants run side by side, and all of them have a sync strategy.
    pub(crate) fn compares_strategies(&self) -> bool {
        self.has_variants() && self.rows().all(|row| row.replication().is_some())
    }

    /// The names of the subject and the baseline of the headline, if the study has both.
    pub(crate) fn headline_pair(&self) -> Option<[&'a str; 2]> {
        let named = |role| {
            let row = self
                .rows()
                .find(|row| row.replication().is_some_and(|sync| sync.headline_role == Some(role)))?;
            Some(row.variant)
        };
        Some([named(HeadlineRole::Subject)?, named(HeadlineRole::Baseline)?])
    }

    /// The words that tell a row from the others, without the parameters in `known`.
    pub(crate) fn name(&self, row: &VariantRuns<'_>, known: &[&Parameter]) -> String {
        let others =
            self.parameters.iter().filter(|parameter| known.iter().all(|other| other.key != parameter.key));
        let mut words: Vec<_> =
            others.map(|parameter| parameter.phrase(parameter.value_in(row.cell()))).collect();
        if self.has_variants() || words.is_empty() {
            words.insert(0, row.variant.to_owned());
        }
        words.join(", ")
    }

    /// The valid values of a metric over a parameter. `fixed` selects the rows with one value of another parameter.
    pub(crate) fn lines(
        &self,
        metric: &Metric,
        axis: &Parameter,
        fixed: Option<(&Parameter, &str)>,
    ) -> Vec<Line> {
        let known: Vec<_> = fixed.map(|(parameter, _)| parameter).into_iter().chain([axis]).collect();
        let rows = self
            .rows()
            .filter(|row| fixed.is_none_or(|(parameter, value)| parameter.value_in(row.cell()) == value));
        Line::group(rows.filter_map(|row| {
            let estimate = row.valid_estimate(metric)?;
            let x = axis.number(axis.value_in(row.cell()))?;
            let data = row.data(&metric.path, estimate.interval.mean);
            Some((
                self.name(row, &known),
                Point { data, is_broken: row.limits().any(|limit| !limit.kept), ..Point::new(x, estimate) },
            ))
        }))
    }
}

/// The share of skipped deliveries, if it lowers the bytes of a row noticeably.
pub(crate) fn skipped_share(row: &VariantRuns<'_>) -> Option<f64> {
    row.mean(SKIPPED).filter(|share| *share >= SKIPPED_SHARE_MIN)
}

/// Groups items, in the order in which their keys appear first.
pub(crate) fn group_by<T, K: PartialEq>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> Vec<(K, Vec<T>)> {
    let mut groups: Vec<(K, Vec<T>)> = Vec::new();
    for item in items {
        let own = key(&item);
        match groups.iter_mut().find(|(known, _)| *known == own) {
            Some((_, group)) => group.push(item),
            None => groups.push((own, vec![item])),
        }
    }
    groups
}
