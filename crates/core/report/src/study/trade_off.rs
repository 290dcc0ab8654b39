//! Two metrics against each other. The best settings of a variant are its Pareto front.

use rumormill_metrics::{Better, Metric};

use super::{Study, group_by};
use crate::{
    estimates::{Estimate, VariantRuns},
    parameter::Parameter,
};

/// The variants under the same conditions.
pub(crate) struct Panel {
    /// The values of the parameters that are no settings, such as `packet loss 5 %`. Empty without any.
    pub(crate) conditions: String,
    pub(crate) contenders: Vec<Contender>,
}

/// A variant or a protocol, with all its settings.
pub(crate) struct Contender {
    pub(crate) name: String,
    pub(crate) is_model: bool,
    /// In the order of the first metric.
    pub(crate) settings: Vec<Setting>,
}

/// The metrics of one cell.
pub(crate) struct Setting {
    /// The values of the settings, such as `200 ms, 3`.
    pub(crate) label: String,
    pub(crate) estimates: [Estimate; 2],
    pub(crate) is_default: bool,
    pub(crate) breaks_limit: bool,
    /// Whether no other setting of the contender is better in one metric, and as good in the other. A lower bound is never best.
    pub(crate) is_best: bool,
}

/// The parameters that move a point in its chart. These are the settings of the nodes, or the only parameter of a single variant.
pub(crate) fn setting_parameters<'a>(study: &'a Study<'_>) -> Vec<&'a Parameter> {
    let is_only = study.parameters.len() == 1 && !study.has_variants();
    let moves = |parameter: &&Parameter| !names_contender(parameter) && (is_only || is_setting(parameter));
    study.parameters.iter().filter(moves).collect()
}

/// Whether one point can beat another. That needs settings to choose from, and metrics with a better direction.
pub(crate) fn has_order(study: &Study<'_>, metrics: &[Metric; 2]) -> bool {
    study.parameters.iter().any(is_setting) && metrics.iter().all(|metric| metric.better != Better::Neither)
}

fn is_setting(parameter: &Parameter) -> bool {
    parameter.is_of_nodes() || parameter.is_of_epidemic()
}

fn names_contender(parameter: &Parameter) -> bool {
    ["protocol", "spread"].contains(&parameter.key.as_str())
}

/// The rows in which both metrics are valid, by their conditions.
pub(crate) fn panels(study: &Study<'_>, metrics: &[Metric; 2]) -> Vec<Panel> {
    let settings = setting_parameters(study);
    let unnamed: Vec<_> = study.parameters.iter().filter(|parameter| !names_contender(parameter)).collect();
    let conditions_of = |row: &VariantRuns<'_>| {
        let others = unnamed.iter().filter(|parameter| settings.iter().all(|own| own.key != parameter.key));
        others
            .map(|parameter| parameter.phrase(parameter.value_in(row.cell())))
            .collect::<Vec<_>>()
            .join(", ")
    };
    let measured = study.rows().filter_map(|row| Some((row, Setting::new(row, metrics, &settings)?)));
    let mut panels = Vec::new();
    for (conditions, rows) in group_by(measured, |(row, _)| conditions_of(row)) {
        let named = group_by(rows, |(row, _)| study.name(row, &unnamed)).into_iter();
        let contenders = named
            .map(|(name, rows)| Contender::new(name, rows, metrics, has_order(study, metrics)))
            .collect();
        panels.push(Panel { conditions, contenders });
    }
    panels
}

impl Contender {
    fn new(
        name: String,
        rows: Vec<(&VariantRuns<'_>, Setting)>,
        metrics: &[Metric; 2],
        has_order: bool,
    ) -> Self {
        let is_model = rows.iter().flat_map(|(row, _)| &row.runs).any(|(_, outline)| outline.is_model);
        let mut settings: Vec<_> = rows.into_iter().map(|(_, setting)| setting).collect();
        settings.sort_by(|left, right| left.mean(0).total_cmp(&right.mean(0)));
        let all_costs: Vec<_> = settings.iter().filter_map(|setting| setting.costs(metrics)).collect();
        let is_beaten = |own: [f64; 2]| {
            has_order
                && all_costs.iter().any(|other| *other != own && other[0] <= own[0] && other[1] <= own[1])
        };
        for setting in &mut settings {
            setting.is_best = setting.costs(metrics).is_some_and(|own| !is_beaten(own));
        }
        Self { name, is_model, settings }
    }
}

impl Setting {
    fn new(row: &VariantRuns<'_>, [x, y]: &[Metric; 2], parameters: &[&Parameter]) -> Option<Self> {
        let labels: Vec<_> =
            parameters.iter().map(|parameter| parameter.label(parameter.value_in(row.cell()))).collect();
        Some(Self {
            label: labels.join(", "),
            estimates: [row.valid_estimate(x)?, row.valid_estimate(y)?],
            is_default: parameters.iter().any(|parameter| parameter.is_of_nodes())
                && row.runs.iter().all(|(run, _)| run.has_default_settings),
            breaks_limit: row.limits().any(|limit| !limit.kept),
            is_best: false,
        })
    }

    /// The mean of the first (0) or the second (1) metric.
    pub(crate) const fn mean(&self, axis: usize) -> f64 {
        self.estimates[axis].interval.mean
    }

    pub(crate) fn is_bound(&self) -> bool {
        self.estimates.iter().any(|estimate| estimate.is_bound)
    }

    /// Both means, with signs for which less is better. `None` for a lower bound.
    fn costs(&self, metrics: &[Metric; 2]) -> Option<[f64; 2]> {
        let cost = |axis: usize| {
            if metrics[axis].better == Better::Higher { -self.mean(axis) } else { self.mean(axis) }
        };
        if self.is_bound() { None } else { Some([cost(0), cost(1)]) }
    }
}
