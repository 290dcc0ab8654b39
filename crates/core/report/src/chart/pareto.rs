//! Computes each variant's Pareto front over two metrics.

use rumormill_results::{Better, Metric, Parameter, Row, Status, Value};

use super::{Sweep, group_by};

/// The variants under the same conditions.
pub(super) struct Panel {
    /// The parameters that are fixed in this panel, such as `packet loss 5%`. May be empty.
    pub(super) conditions: String,
    pub(super) all_series: Vec<Series>,
}

/// A variant or a protocol, with all its settings.
pub(super) struct Series {
    pub(super) name: String,
    pub(super) is_model: bool,
    /// Sorted by the first metric.
    pub(super) settings: Vec<Setting>,
}

/// The metrics of one row.
pub(super) struct Setting {
    /// The values of the settings, such as `200 ms, 3`.
    pub(super) label: String,
    pub(super) values: [Value; 2],
    pub(super) is_default: bool,
    pub(super) has_failed: bool,
    /// Whether the point is on its series' Pareto front. A lower bound never is.
    pub(super) is_best: bool,
}

/// The parameters that vary within a series: the node settings, or a single variant's only parameter.
pub(super) fn setting_parameters<'a>(sweep: &'a Sweep<'_>) -> Vec<&'a Parameter> {
    let is_only = sweep.parameters.len() == 1 && !sweep.has_variants;
    let moves = |parameter: &&Parameter| !names_series(parameter) && (is_only || parameter.is_node_setting());
    sweep.parameters.iter().filter(moves).collect()
}

/// Whether one point can dominate another, which requires tunable settings and metrics with a preferred
/// direction.
pub(super) fn has_order(sweep: &Sweep<'_>, metrics: &[Metric; 2]) -> bool {
    sweep.parameters.iter().any(Parameter::is_node_setting)
        && metrics.iter().all(|metric| metric.better != Better::Neither)
}

fn names_series(parameter: &Parameter) -> bool {
    parameter.key == "protocol"
}

/// Groups the rows where both metrics are valid by their conditions.
pub(super) fn panels(sweep: &Sweep<'_>, metrics: &[Metric; 2]) -> Vec<Panel> {
    let settings = setting_parameters(sweep);
    let unnamed: Vec<_> = sweep.parameters.iter().filter(|parameter| !names_series(parameter)).collect();
    let conditions_of = |row: &Row| {
        let others = unnamed.iter().filter(|parameter| settings.iter().all(|own| own.key != parameter.key));
        others.map(|parameter| parameter.phrase(&row.point)).collect::<Vec<_>>().join(", ")
    };

    let measured =
        sweep.summary.rows.iter().filter_map(|row| Some((row, Setting::new(row, metrics, &settings)?)));

    let mut panels = Vec::new();
    for (conditions, rows) in group_by(measured, |(row, _)| conditions_of(row)) {
        let named = group_by(rows, |(row, _)| sweep.name(row, &unnamed)).into_iter();
        let all_series =
            named.map(|(name, rows)| Series::new(name, rows, metrics, has_order(sweep, metrics))).collect();
        panels.push(Panel { conditions, all_series });
    }
    panels
}

impl Series {
    fn new(name: String, rows: Vec<(&Row, Setting)>, metrics: &[Metric; 2], has_order: bool) -> Self {
        let is_model =
            rows.iter().filter_map(|(row, _)| row.cluster()).any(|cluster| cluster.model_of.is_some());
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
    fn new(row: &Row, &[x, y]: &[Metric; 2], parameters: &[&Parameter]) -> Option<Self> {
        let labels: Vec<_> =
            parameters.iter().map(|parameter| parameter.label(&row.point.value(&parameter.key))).collect();
        Some(Self {
            label: labels.join(", "),
            values: [row.metrics.valid(x)?, row.metrics.valid(y)?],
            is_default: parameters.iter().any(|parameter| parameter.is_node_setting())
                && row.cluster().is_some_and(|cluster| {
                    !cluster.settings.iter().any(|setting| setting.starts_with("node."))
                }),
            has_failed: row.status == Status::Fail,
            is_best: false,
        })
    }

    /// The mean of the first (0) or the second (1) metric.
    pub(super) const fn mean(&self, axis: usize) -> f64 {
        self.values[axis].number
    }

    pub(super) fn is_lower_bound(&self) -> bool {
        self.values.iter().any(|value| value.is_lower_bound)
    }

    /// Both means, negated where needed so that lower is better. `None` for a lower bound.
    fn costs(&self, metrics: &[Metric; 2]) -> Option<[f64; 2]> {
        let cost = |axis: usize| {
            if metrics[axis].better == Better::Higher { -self.mean(axis) } else { self.mean(axis) }
        };
        if self.is_lower_bound() { None } else { Some([cost(0), cost(1)]) }
    }
}
