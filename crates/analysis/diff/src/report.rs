//! Merges both sides into one summary with `old` and `new` rows, for its conditions, warnings and charts.

use std::path::Path;

use rumormill_results::{Invocation, Metric, Report, Run, Summary, SummaryBuilder, SummaryKind};

use crate::{ComparedPoint, SavedRun, Sides, method};

/// Adds the histograms and the time series in a directory to its run.
pub type ReadRecording<'a> = &'a dyn Fn(&mut Run, &Path);

/// Summarizes both sides without evaluating them. Each run's histograms are pooled before the next are read. Rows keep
/// the figures that they saved, except that the old side loses its `redefined` metrics.
pub(crate) fn collect(
    sides: &Sides<Vec<ComparedPoint>>,
    redefined: &[Metric],
    read_recording: ReadRecording<'_>,
) -> Report {
    let mut plan = Vec::new();
    let mut runs = Vec::new();
    let mut saved_rows = Vec::new();
    for (side, points) in [("old", &sides.old), ("new", &sides.new)] {
        for point in points {
            for variant in point.variant_names() {
                let name = side_name(side, point, variant);
                let own = point.saved.iter().filter(|saved| saved.run.labels.variant == variant);
                saved_rows.extend(own.clone().next().map(|first| (side, point, variant, &first.row_metrics)));
                for saved in own {
                    plan.push((point.point.clone(), name.clone(), saved.run.seed));
                    runs.push((side, name.clone(), saved));
                }
            }
        }
    }

    let mut builder = SummaryBuilder::new("diff", Invocation::default(), plan);
    for (index, (side, name, SavedRun { run, directory, .. })) in runs.into_iter().enumerate() {
        let mut run = run.clone();
        run.labels.variant = name;
        if let Some(directory) = directory {
            read_recording(&mut run, directory);
        }
        if side == "old" {
            method::remove(redefined, &mut run);
        }
        builder.add(index, &run);
    }

    let mut report = builder.report();
    report.summary.kind = SummaryKind::Diff;
    for (side, point, variant, saved) in saved_rows {
        let Some(index) = find_row(&report.summary, side, point, variant) else { continue };
        let kept = saved.iter().filter(|(metric, _)| side == "new" || !redefined.contains(metric));
        report.summary.rows[index].metrics = kept.collect();
    }
    report
}

/// Returns the index of the summary row for one side of a pair.
pub(crate) fn find_row(summary: &Summary, side: &str, point: &ComparedPoint, variant: &str) -> Option<usize> {
    let name = side_name(side, point, variant);
    summary.rows.iter().position(|row| row.variant == name && row.point == point.point)
}

/// The name of a variant in the summary.
fn side_name(side: &str, point: &ComparedPoint, variant: &str) -> String {
    let side = point.side_name.as_deref().unwrap_or(side);
    if point.variant_names().count() > 1 { format!("{side} {variant}") } else { side.to_owned() }
}
