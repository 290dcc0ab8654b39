//! The block of limits, with ✓ and ✗.

use rumormill_metrics::{Limit, Metric};
use rumormill_protocol::text::{list, paragraph};

use super::{
    Study,
    choice::{Choice, choices},
    group_by,
};
use crate::{VariantOutline, estimates::VariantRuns, metrics::LOWER_BOUND_MARK};

/// The maximum number of rows that a line names.
const NAMED_MAX: usize = 3;

/// Lines that each have passed or failed.
#[derive(Clone, Debug, Default)]
pub struct Checklist {
    /// The line above them.
    pub heading: String,
    /// Whether each has passed, and its words.
    pub items: Vec<(bool, String)>,
}

impl Checklist {
    /// The block for the terminal. Empty without items.
    pub fn text(&self) -> String {
        let lines: String = self
            .items
            .iter()
            .map(|(is_kept, words)| paragraph(&format!("  {} ", sign(*is_kept)), words))
            .collect();
        if lines.is_empty() { lines } else { paragraph("", &self.heading) + &lines }
    }
}

pub(crate) const fn sign(is_kept: bool) -> &'static str {
    if is_kept { "✓" } else { "✗" }
}

/// The limits that the runs had.
pub(crate) fn all(study: &Study<'_>) -> Vec<Limit> {
    let texts = group_by(study.rows().flat_map(VariantRuns::limits), |result| result.limit.clone());
    texts.iter().filter_map(|(text, _)| Limit::parse(text, false).ok()).collect()
}

/// The value and the text of each limit of a metric.
pub(crate) fn of_metric(study: &Study<'_>, metric: &Metric) -> Vec<(f64, String)> {
    let limits = all(study).into_iter().filter(|limit| limit.metric() == metric);
    limits.filter_map(|limit| Some((limit.value()?, limit.to_string()))).collect()
}

/// One line for each limit, or for each case of a search for settings.
pub(crate) fn checklist(study: &Study<'_>) -> Checklist {
    let limits = all(study);
    let choices = choices(study.index);
    if choices.is_empty() {
        return Checklist {
            heading: "Limits".to_owned(),
            items: limits.iter().map(|limit| item(study, limit)).collect(),
        };
    }
    let texts: Vec<_> = limits.iter().map(Limit::to_string).collect();
    Checklist {
        heading: format!("The cheapest settings that keep {}", list(&texts)),
        items: choices.iter().map(Choice::item).collect(),
    }
}

/// Names the rows that break a limit, each with the value of its worst run.
fn item(study: &Study<'_>, limit: &Limit) -> (bool, String) {
    let text = limit.to_string();
    let metric = limit.metric();
    let mut broken = Vec::new();
    for row in study.rows() {
        let runs = row
            .runs
            .iter()
            .map(|(_, run)| run)
            .filter(|run| run.limits.iter().any(|result| result.limit == text && !result.kept));
        let excess = |run: &VariantOutline| {
            run.metric_value(&metric.path)
                .zip(limit.value())
                .map_or(0.0, |(value, bound)| (value - bound).abs())
        };
        let Some(run) = runs.max_by(|left, right| excess(left).total_cmp(&excess(right))) else { continue };
        let bound = if run.bounds.contains(&metric.path) { LOWER_BOUND_MARK } else { "" };
        let value = run
            .metric_value(&metric.path)
            .map_or_else(|| "no value".to_owned(), |value| metric.unit.show(value));
        broken.push(format!("{bound}{value} ({})", study.name(row, &[])));
    }
    if broken.len() > NAMED_MAX {
        let more = broken.split_off(NAMED_MAX).len();
        broken.push(format!("{more} more"));
    }
    if broken.is_empty() { (true, text) } else { (false, format!("{text}: {}", list(&broken))) }
}
