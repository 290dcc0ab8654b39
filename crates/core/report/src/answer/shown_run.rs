//! Chooses the run whose timeline stands for a row.

use rumormill_results::{Better, Metric, Row, RunEntry, Status, metric};

use super::Answer;

/// The run that best explains a row.
#[derive(Debug)]
pub struct ShownRun<'a> {
    /// The run.
    pub run: &'a RunEntry,
    /// Which run it is and why, as in `run 2 of 3, the worst by detection max`. Empty if the row has only one.
    pub choice: String,
}

impl<'a> Answer<'a> {
    /// The run that made the row invalid or fail, or else its worst by lost writes or by the metric of the title. `None`
    /// if no run has a result.
    pub fn shown_run(&self, row: &Row) -> Option<ShownRun<'a>> {
        let runs = self.summary.runs_of(row);
        let invalid = runs.iter().find(|run| run.status() == Status::Invalid && run.verdict.is_some());
        let (run, reason) = match invalid {
            Some(&run) => (run, "which is invalid".to_owned()),
            None => self.failing_run(row).or_else(|| self.worst_run(row))?,
        };

        let choice = match runs.len() {
            1 => String::new(),
            count => format!("run {} of {count}, {reason}", run.repetition),
        };
        Some(ShownRun { run, choice })
    }

    /// The run that contributes most to the first threshold that the row fails.
    fn failing_run(&self, row: &Row) -> Option<(&'a RunEntry, String)> {
        let summary = self.summary;
        let (threshold, check) = summary.failed_checks(row).next()?;
        if let Some(missing) = &check.missing_samples {
            let run = summary.worst_run(row, missing.metric)?;
            return Some((run, format!("which has the most {}", missing.metric.bare_noun())));
        }

        let metric = threshold.metric();
        let extreme = summary.extreme_run(row, metric, threshold.is_upper)?;
        let fails_alone = |run: &&RunEntry| {
            run.metrics.get(metric).is_some_and(|value| !threshold.is_met(value, row.cluster()))
        };
        // A lower bound can fail although its number isn't the highest, and a sum although no run does.
        let runs = summary.runs_of(row);
        if let Some(run) = [extreme].into_iter().chain(runs.iter().copied()).find(fails_alone) {
            return Some((run, format!("which fails {threshold}")));
        }
        // A run that never recovered has no time for that.
        match runs.iter().find(|run| check.is_lower_bound && !run.metrics.has(metric)) {
            Some(run) => Some((run, format!("which has no {metric}"))),
            None => Some((extreme, worst_by(metric))),
        }
    }

    fn worst_run(&self, row: &Row) -> Option<(&'a RunEntry, String)> {
        let mut metrics = self.named_metrics();
        // A row that has none of the title's errors has no worst run by them.
        metrics.insert(0, metric::UNDELIVERED);
        metrics.retain(|&metric| !metric.is_error_count() || row.metrics.count(metric) > 0);
        metrics.push(metric::BANDWIDTH_MAX);

        metrics.into_iter().find_map(|metric| {
            let run = self.summary.extreme_run(row, metric, metric.better != Better::Higher)?;
            Some((run, worst_by(metric)))
        })
    }
}

fn worst_by(metric: Metric) -> String {
    format!("the worst by {}", metric.noun())
}
