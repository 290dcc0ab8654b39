//! Both sides as one summary with `old` and `new` rows, which provides the conditions, warnings and charts.

use rumormill_metrics::{Measurement, RunResult};
use rumormill_report::{Collector, Report, Status, Summary, are_histograms_of, summary::Invocation};

use crate::{ComparedPoint, Comparison, Sides, sides::row_name};

/// The summary of both sides, without a judgment.
pub(crate) fn collect(sides: &Sides<Vec<ComparedPoint>>) -> Report {
    let mut plan = Vec::new();
    let mut runs = Vec::new();
    for (side, points) in [("old", &sides.old), ("new", &sides.new)] {
        for compared_point in points {
            for run in measurements(compared_point) {
                plan.push((
                    compared_point.point.clone(),
                    side_name(side, compared_point, run.variant()),
                    run.seed(),
                ));
                runs.push(run);
            }
        }
    }

    let mut collector = Collector::new("diff", Invocation::default(), plan);
    for (index, run) in runs.into_iter().enumerate() {
        collector.add(index, run);
    }

    let mut report = Report { first_runs: Vec::new(), ..collector.report() };
    report.summary.is_diff = true;
    report
}

/// The row of one side of a pair.
pub(crate) fn find_row(
    summary: &Summary,
    side: &str,
    compared_point: &ComparedPoint,
    variant: &str,
) -> Option<usize> {
    let name = side_name(side, compared_point, variant);
    summary.rows.iter().position(|row| row.variant == name && row.point == compared_point.point)
}

impl Comparison {
    /// The summary of both sides, with the outcome of the comparison.
    pub fn report(&self, invocation: Invocation) -> Report {
        let mut report = self.both_sides.clone();
        let summary = &mut report.summary;
        summary.invocation = invocation;
        summary.status = self.status;
        summary.thresholds.clone_from(&self.thresholds);

        for compared_point in &self.sides.new {
            for variant in compared_point.variant_names() {
                let name = row_name(&compared_point.name, variant);
                let checks = self
                    .thresholds
                    .iter()
                    .flat_map(|result| &result.checks)
                    .filter(|check| check.row == name);
                if let Some(row) = find_row(summary, "new", compared_point, variant) {
                    summary.rows[row].status =
                        checks.map(|check| Status::from_passed(check.passed)).max().unwrap_or_default();
                }
            }
        }
        report
    }
}

/// The name of a variant in the summary.
fn side_name(side: &str, compared_point: &ComparedPoint, variant: &str) -> String {
    if compared_point.variant_names().count() > 1 { format!("{side} {variant}") } else { side.to_owned() }
}

/// Splits a cell into its runs again.
fn measurements(compared_point: &ComparedPoint) -> Vec<Measurement> {
    let mut all = Vec::from_iter(compared_point.epidemic.clone().map(Measurement::Epidemic));
    for run in &compared_point.runs {
        for variant in &run.variants {
            let record =
                compared_point.records.iter().find(|record| are_histograms_of(&record.histograms, variant));
            let result = RunResult {
                verdict: variant.verdict.clone(),
                variants: vec![variant.clone()],
                ..run.clone()
            };
            all.push(Measurement::Cluster(Box::new(result), record.cloned().unwrap_or_default()));
        }
    }
    all
}
