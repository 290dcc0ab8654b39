//! Builds a [`Summary`] from runs that finish in any order.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
};

use super::{
    aggregate::{Pool, RunMetrics, aggregate},
    drift::Trends,
};
use crate::{
    CheapestPassing, Difference, Headline, Histograms, Invocation, Metric, Point, Problem, RatioMetric,
    Report, Row, Run, RunEntry, Setup, Status, Summary, Threshold, Verdict, VerdictStatus, code,
    merge_warnings, metric, warning::SEVERE_ERROR,
};

/// The maximum length of a row's name in a file name.
const MAX_STEM_LENGTH: usize = 120;

/// The variants that ratios refer to.
#[derive(Clone, Copy, Debug)]
pub struct RatioVariants {
    /// The denominator of the `relative` column. Where this variant is absent, the first row takes its place.
    pub baseline: &'static str,
    /// The numerator and the denominator of the headline.
    pub headline: [&'static str; 2],
}

/// Collects runs. Create it with the plan, call [`add`](Self::add) for each result, and take a
/// [`summary`](Self::summary) at any time. Runs that are still missing leave their rows stopped.
#[derive(Default)]
pub struct SummaryBuilder {
    /// The thresholds to evaluate.
    pub thresholds: Vec<Threshold>,
    /// The rows to compare with. Without them, the summary has no ratios.
    pub reference: Option<RatioVariants>,
    /// Whether the scenario is about one node that catches up, so that its traffic is the cost.
    pub is_single_catch_up: bool,
    /// See [`Summary::is_simulated_by_default`].
    pub is_simulated_by_default: bool,
    /// The summary without aggregates and run metrics.
    outline: Summary,
    is_sweep: bool,
    rows: Vec<RowData>,
    runs: Vec<RunData>,
}

#[derive(Default)]
struct RowData {
    /// The indexes of its runs, in the order of their repetitions.
    runs: Vec<usize>,
    /// The largest [`coverage`] of its runs. Only the runs that have it count.
    coverage: f64,
    pool: Pool,
    trends: Trends,
    first_run: Option<Run>,
    /// The largest fraction of a run's traffic that may be missing because values repeat.
    values_error: f64,
    /// Whether the variant is a sync strategy, rather than a protocol.
    is_strategy: bool,
}

struct RunData {
    row: usize,
    verdict: Verdict,
    measured: Option<RunMetrics>,
    coverage: f64,
}

impl SummaryBuilder {
    /// Starts a summary of these planned runs, each given by its point, variant and seed. Rows appear in the
    /// order of their first runs.
    pub fn new(
        scenario: &str,
        invocation: Invocation,
        plan: impl IntoIterator<Item = (Point, String, u64)>,
    ) -> Self {
        let outline = Summary {
            schema_version: Summary::SCHEMA_VERSION,
            invocation,
            scenario: scenario.to_owned(),
            ..Summary::default()
        };
        let mut builder = Self { outline, ..Self::default() };
        builder.plan(plan);
        builder
    }

    /// Appends the runs of further rows to the plan.
    pub fn plan(&mut self, plan: impl IntoIterator<Item = (Point, String, u64)>) {
        let Self { outline, rows, runs, .. } = self;
        let mut row_indexes = BTreeMap::new();
        for (point, variant, seed) in plan {
            let row = *row_indexes.entry(point.row_name(&variant)).or_insert(rows.len());
            if row == rows.len() {
                rows.push(RowData::default());
                outline.rows.push(Row { variant: variant.clone(), point: point.clone(), ..Row::default() });
            }

            rows[row].runs.push(runs.len());
            runs.push(RunData {
                row,
                verdict: Verdict::from_iter([Problem::not_started()]),
                measured: None,
                coverage: 0.0,
            });
            let repetition = rows[row].runs.len() as u64;
            outline.runs.push(RunEntry { variant, point, seed, repetition, ..RunEntry::default() });
        }

        let stems = outline.file_stems();
        for (run, data) in outline.runs.iter_mut().zip(runs) {
            run.directory = format!("{}-r{}", stems[data.row], run.repetition);
        }
        self.is_sweep = outline.is_sweep();
    }

    /// The planned rows and runs, with their names and directories but no metrics.
    pub const fn outline(&self) -> &Summary {
        &self.outline
    }

    /// Keeps the start time of the earlier command whose runs this one continues.
    pub fn continue_from(&mut self, earlier: &Summary) {
        self.outline.invocation.started_at.clone_from(&earlier.invocation.started_at);
    }

    /// Adds the result of the planned run with this index.
    pub fn add(&mut self, index: usize, run: &Run) {
        let data = &mut self.runs[index];
        data.verdict = run.verdict.clone();
        data.measured = Some(RunMetrics::new(run));
        data.coverage = coverage(run);

        let entry = &mut self.outline.runs[index];
        entry.verdict = Some(run.verdict.status);
        entry.event_hash.clone_from(&run.event_hash);
        entry.evidence.clone_from(&run.details.evidence);
        let is_first = entry.repetition == 1;

        let row = &mut self.outline.rows[data.row];
        let data = &mut self.rows[data.row];
        if coverage(run) < data.coverage {
            return;
        }
        if coverage(run) > data.coverage {
            *row = Row {
                variant: take(&mut row.variant),
                point: take(&mut row.point),
                differences: take(&mut row.differences),
                ..Row::default()
            };
            *data = RowData { runs: take(&mut data.runs), coverage: coverage(run), ..RowData::default() };
        }

        row.samples.add(run);
        row.not_checked = row.not_checked.or(run.details.not_checked);
        if is_first || row.conditions.is_none() {
            row.conditions = Some(run.conditions.clone());
            row.setup = Some(Setup::new(run));
        }
        if is_first {
            row.stages.clone_from(&run.details.stages);
        }

        data.pool.add(run);
        data.trends.add(run);
        data.values_error = data.values_error.max(run.details.repeated_values_error);
        // A denominator that is a third too low already inflates a ratio by half.
        row.repeats_values = 1.0 / (1.0 - data.values_error) >= 1.0 + SEVERE_ERROR;
        data.is_strategy = run.details.strategy.as_ref().is_some_and(|strategy| strategy.name == row.variant);
        if is_first && !self.is_sweep {
            data.first_run = Some(run.clone());
        }
    }

    /// Records that the run with this index ended with an error instead of a result.
    pub fn add_failure(&mut self, index: usize) {
        self.runs[index].verdict = Verdict::from_iter([Problem::run_failed()]);
    }

    /// Records how rows on different backends differ.
    pub fn add_differences(&mut self, differences: &[Difference]) {
        for row in &mut self.outline.rows {
            let name = row.name();
            row.differences.extend(differences.iter().filter(|found| found.variant == name).cloned());
        }
    }

    /// The pooled samples of each row.
    pub fn histograms(&self) -> impl Iterator<Item = Histograms> {
        self.rows.iter().map(|row| row.pool.histograms())
    }

    /// The summary with the data for its charts.
    pub fn report(&self) -> Report {
        Report {
            summary: self.summary(),
            histograms: if self.outline.shows_histograms() {
                self.histograms().collect()
            } else {
                Vec::new()
            },
            first_runs: self.rows.iter().filter_map(|row| row.first_run.clone()).collect(),
            ..Report::default()
        }
    }

    /// Aggregates the runs so far and evaluates the thresholds.
    pub fn summary(&self) -> Summary {
        let mut summary = self.outline.clone();
        summary.is_simulated_by_default = self.is_simulated_by_default;

        let mut listed: Vec<_> = Metric::all().filter(|metric| metric.is_listed()).collect();
        listed.extend(self.thresholds.iter().map(Threshold::metric));
        let verdicts = self.verdicts();
        for ((run, data), verdict) in summary.runs.iter_mut().zip(&self.runs).zip(&verdicts) {
            run.warnings.clone_from(&verdict.warnings);
            for &metric in &listed {
                run.metrics.replace(metric, data.measured.as_ref().and_then(|run| run.metrics.get(metric)));
            }
        }

        let mut named_verdicts = Vec::new();
        for (row, data) in summary.rows.iter_mut().zip(&self.rows) {
            let runs = data.runs.iter().map(|&index| &self.runs[index]);
            let counted = runs.filter(|run| run.coverage == data.coverage);
            let values: Vec<_> = counted.filter_map(|run| run.measured.as_ref()).collect();
            row.status =
                data.runs.iter().map(|&index| summary.runs[index].status()).max().unwrap_or_default();
            row.metrics = aggregate(&values, &data.pool);

            let own = data.runs.iter().map(|&index| &verdicts[index]);
            let problems = own.clone().flat_map(|verdict| &verdict.warnings);
            row.warnings = Vec::from_iter(BTreeSet::from_iter(problems.map(|problem| problem.code.clone())));
            named_verdicts.extend(own.map(|verdict| (row.name(), verdict)));
        }
        summary.warnings = merge_warnings(&named_verdicts);

        summary.thresholds = crate::threshold::evaluate_all(&self.thresholds, &mut summary.rows);
        summary.status = summary.rows.iter().map(|row| row.status).max().unwrap_or(Status::Invalid);
        summary.ratio_metric = RatioMetric::choose(&summary.rows, self.is_single_catch_up);
        summary.cheapest_passing = self.cheapest_passing(&summary);

        if let Some(reference) = self.reference
            && summary.rows.len() > 1
        {
            self.add_ratios(&mut summary, reference.baseline);
            summary.headline = self.headline(&summary, reference.headline);
        }
        summary
    }

    /// The verdict of each run, with the problems that only show in all the runs of a row.
    fn verdicts(&self) -> Vec<Verdict> {
        let mut verdicts: Vec<_> = self.runs.iter().map(|run| run.verdict.clone()).collect();
        for row in &self.rows {
            let more_specific = [code::DRIFT, code::LATE_DELIVERIES, code::WARM_UP_DELIVERIES];
            let is_reported =
                row.runs.iter().any(|&index| more_specific.iter().any(|code| verdicts[index].has(code)));
            let Some(problem) = row.trends.problem().filter(|_| !is_reported) else { continue };
            for &index in &row.runs {
                verdicts[index].add(problem.clone());
            }
        }
        verdicts
    }

    fn cheapest_passing(&self, summary: &Summary) -> Option<CheapestPassing> {
        let rows = &summary.rows;
        let sweeps_settings = summary.parameters().iter().all(|parameter| parameter.key.starts_with("node."));
        // A row without a result doesn't say what its variant is.
        let mut measured = self.rows.iter().zip(rows).filter(|(_, row)| row.samples.runs > 0);
        let varies_settings = !summary.has_variants() || measured.all(|(data, _)| data.is_strategy);
        let is_covered = |row: &Row| {
            self.thresholds.iter().any(|threshold| row.point.is_selected(&row.variant, threshold.selector()))
        };
        if !self.is_sweep || !rows.iter().all(is_covered) || !sweeps_settings || !varies_settings {
            return None;
        }

        let passing =
            (0..rows.len()).filter(|&index| rows[index].status == Status::Pass && rows[index].is_healthy());
        let cost = summary.ratio_metric.metric();
        let costs = passing.filter_map(|index| Some((rows[index].metrics.valid(cost)?.number, index)));
        let Some((_, cheapest)) = costs.min_by(|left, right| left.0.total_cmp(&right.0)) else {
            return Some(CheapestPassing { row: None });
        };

        // If that row's traffic is understated, we can't tell which one is the cheapest.
        self.is_fit(rows, cheapest).then(|| CheapestPassing { row: Some(rows[cheapest].name()) })
    }

    /// Whether a row's traffic can be taken at face value.
    fn is_fit(&self, rows: &[Row], index: usize) -> bool {
        let row = &rows[index];
        row.status.is_valid()
            && self.rows[index].values_error < SEVERE_ERROR
            && !row.has_shifted_traffic()
            && !row.metrics.has_lost_data()
    }

    /// Compares the variants within each point. If every point has just one, compares the points with the
    /// first.
    fn add_ratios(&self, summary: &mut Summary, baseline: &str) {
        let has_variants = summary.has_variants();
        let metric = summary.ratio_metric;
        let rows = &mut summary.rows;

        // Not every protocol can catch up.
        let is_compared =
            |row: &Row| metric != RatioMetric::CatchUpBytes || row.metrics.has(metric::CATCH_UP_BYTES);
        let compared: Vec<_> = (0..rows.len()).filter(|&index| is_compared(&rows[index])).collect();

        for &index in &compared {
            let peers = compared
                .iter()
                .filter(|&&other| !has_variants || rows[other].point.agrees_with(&rows[index].point));
            // A protocol that lacks a swept key is the baseline for all values of that key.
            let base = peers.min_by_key(|&&other| {
                (has_variants.then(|| rows[other].point.pairs().count()), rows[other].variant != baseline)
            });
            rows[index].relative = base.and_then(|&base| self.ratio(metric, rows, index, base));
        }
    }

    fn headline(&self, summary: &Summary, [subject, baseline]: [&str; 2]) -> Option<Headline> {
        if self.is_sweep {
            return None;
        }
        let rows = &summary.rows;
        let numerator = rows.iter().position(|row| row.variant == subject)?;
        let denominator = rows.iter().position(|row| row.variant == baseline)?;

        Some(Headline {
            subject: subject.to_owned(),
            baseline: baseline.to_owned(),
            ratio: self.ratio(summary.ratio_metric, rows, numerator, denominator)?,
            changed_fraction_per_second: rows[denominator].metrics.valid(metric::STATE_CHANGES)?.number,
        })
    }

    /// The quotient of two rows' costs, or `None` if either row's traffic can't be taken at face value.
    fn ratio(&self, metric: RatioMetric, rows: &[Row], numerator: usize, denominator: usize) -> Option<f64> {
        if !self.is_fit(rows, numerator)
            || !self.is_fit(rows, denominator)
            || rows[numerator].has_warning(code::DEAD_DATA)
            || !rows[denominator].has_representative_traffic()
        {
            return None;
        }

        let cost = |row: usize| rows[row].metrics.exact(metric.metric());
        Some(cost(numerator)? / cost(denominator)?).filter(|ratio| ratio.is_finite())
    }
}

/// The seconds that a stopped run measured, or infinity for any other. A row describes its finished runs, or else
/// its longest stopped one, because a run that has only just begun would distort the mean.
fn coverage(run: &Run) -> f64 {
    if run.verdict.status == VerdictStatus::Stopped { run.conditions.measured_seconds } else { f64::INFINITY }
}

impl From<Run> for Report {
    /// Builds a report for a single run, without a command line or thresholds.
    fn from(run: Run) -> Self {
        let machine = run.origin.machine.clone();
        let invocation = Invocation { version: machine.version.clone(), machine, ..Invocation::default() };
        let plan = [(Point::default(), run.labels.variant.clone(), run.seed)];
        let mut builder = SummaryBuilder::new(&run.labels.scenario, invocation, plan);
        builder.add(0, &run);
        builder.report()
    }
}

/// Converts row names to file name prefixes that are unique even on case-insensitive file systems. They
/// contain only letters, digits, `-`, `_`, `=` and `.`.
pub(super) fn stems(names: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut stems: Vec<String> = Vec::new();
    let mut taken = BTreeSet::new();
    for name in names {
        let wanted = stem(&name);
        let mut unique = wanted.clone();
        let mut suffix = 2;
        while !taken.insert(unique.to_lowercase()) {
            unique = format!("{wanted}-{suffix}");
            suffix += 1;
        }
        stems.push(unique);
    }
    stems
}

fn stem(name: &str) -> String {
    let name: String = name.chars().take(MAX_STEM_LENGTH).collect();
    let stem = name.replace(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '_' | '.' | '='), "-");
    let stem = stem.trim_start_matches(['.', '-']).trim_end_matches('.');
    if stem.is_empty() { "variant-".to_owned() } else { stem.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_stems_contain_only_safe_characters() {
        for (name, expected) in [
            ("delta", "delta"),
            ("nodes=100,loss=0.01", "nodes=100-loss=0.01"),
            ("../../etc/passwd", "etc-passwd"),
            ("a\\b:c*?\"<>|", "a-b-c------"),
            ("", "variant-"),
            ("ende.", "ende"),
        ] {
            assert_eq!(stem(name), expected);
        }
        assert_eq!(stem(&"ä".repeat(500)).len(), "variant-".len());
        assert_eq!(stem(&"x".repeat(500)).len(), MAX_STEM_LENGTH);
    }
}
