//! Builds a [`Summary`] from runs that finish in any order.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_metrics::{
    Difference, Histograms, Level, Measurement, Problem, Threshold, Verdict, mean, metrics_from,
    workload::{SEVERE_ERROR, STATE_CHANGE_RATE},
};

use super::{
    CheapestPassing, Cluster, Headline, Invocation, Point, RatioMetric, Report, Row, Run, Status, Summary,
    Values,
    aggregate::{MergedHistograms, aggregate},
    is_sync_behind, merge_warnings, thresholds,
};

/// The metrics that count lost data. A protocol can save any amount of bandwidth by losing data.
const LOSSES: [&str; 6] =
    ["undelivered", "undelivered-new", "disappeared", "rejected-writes", "lost-keys", "diverged"];

/// The variants that ratios refer to.
#[derive(Clone, Copy, Debug)]
pub struct RatioVariants {
    /// The denominator of the `relative` column. Where this variant is absent, the first row takes its place.
    pub baseline: &'static str,
    /// The numerator and the denominator of the headline.
    pub headline: [&'static str; 2],
}

/// Collects runs. Create it with the plan, call [`add`](Self::add) for each result, and take a
/// [`summary`](Self::summary) at any time. Runs that are still missing make their rows invalid.
pub struct Collector {
    /// The thresholds to evaluate.
    pub thresholds: Vec<Threshold>,
    /// The rows to compare with. Without them, the summary has no ratios.
    pub reference: Option<RatioVariants>,
    /// What the ratios compare. They fall back to bandwidth if no row has this metric.
    pub ratio_metric: RatioMetric,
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
    histograms: MergedHistograms,
    first_run: Option<Measurement>,
    /// The largest fraction of a run's traffic that may be missing because values repeat.
    values_error: f64,
    /// Whether the variant is a sync strategy, rather than a protocol or a backend.
    is_strategy: bool,
}

struct RunData {
    row: usize,
    verdict: Verdict,
    values: Option<Values>,
}

impl Collector {
    /// Starts a summary of these planned runs, each given by its point, variant and seed. Rows appear in the
    /// order of their first runs.
    pub fn new(
        scenario: &str,
        invocation: Invocation,
        plan: impl IntoIterator<Item = (Point, String, u64)>,
    ) -> Self {
        let mut outline = Summary {
            schema_version: Summary::SCHEMA_VERSION,
            invocation,
            scenario: scenario.to_owned(),
            ..Summary::default()
        };
        let mut rows: Vec<RowData> = Vec::new();
        let mut runs = Vec::new();

        let mut row_indexes = BTreeMap::new();
        for (point, variant, seed) in plan {
            let row = *row_indexes.entry(point.row_name(&variant)).or_insert(rows.len());
            if row == rows.len() {
                rows.push(RowData::default());
                outline.rows.push(Row { variant: variant.clone(), point: point.clone(), ..Row::default() });
            }
            rows[row].runs.push(runs.len());
            runs.push(RunData { row, verdict: Verdict::from_iter([Problem::MissingVariant]), values: None });
            outline.runs.push(Run {
                variant,
                point,
                seed,
                repetition: rows[row].runs.len() as u64,
                ..Run::default()
            });
        }

        let stems = outline.file_stems();
        for (run, data) in outline.runs.iter_mut().zip(&runs) {
            run.directory = format!("{}-r{}", stems[data.row], run.repetition);
        }

        Self {
            thresholds: Vec::new(),
            reference: None,
            ratio_metric: RatioMetric::default(),
            is_simulated_by_default: false,
            is_sweep: outline.is_sweep(),
            outline,
            rows,
            runs,
        }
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
    pub fn add(&mut self, index: usize, measurement: Measurement) {
        let Measurement { result, raw_data } = &measurement;
        let variant = &result.variants[0];

        let data = &mut self.runs[index];
        data.verdict = result.verdict.clone();
        data.values = Some(Values::read(variant));

        let run = &mut self.outline.runs[index];
        run.verdict = Some(data.verdict.status);
        let is_first = run.repetition == 1;

        let row = &mut self.outline.rows[data.row];
        row.samples.runs += 1;
        if is_first || row.conditions.is_none() {
            let changed = result.changed_settings.as_deref().unwrap_or_default();
            row.conditions = Some(Cluster::new(measurement.scenario_toml(), changed, variant));
        }

        run.event_hash.clone_from(&variant.event_hash);
        self.rows[data.row].histograms.add(variant, &raw_data.histograms);
        if let Some(error) = variant.workload.as_ref().and_then(|workload| workload.repeated_values_error) {
            self.rows[data.row].values_error = self.rows[data.row].values_error.max(error);
        }
        self.rows[data.row].is_strategy =
            variant.replication.as_ref().is_some_and(|sync| sync.strategy == row.variant);

        row.samples.add(variant);
        row.not_checked = row.not_checked.or(variant.consistency.not_checked);
        if is_first {
            row.stages.clone_from(&variant.stages);
        }

        if is_first && !self.is_sweep {
            self.rows[data.row].first_run = Some(measurement);
        }
    }

    /// Records that the run with this index ended with an error instead of a result.
    pub fn add_failure(&mut self, index: usize) {
        self.runs[index].verdict = Verdict::from_iter([Problem::RunFailed]);
    }

    /// Records how the backends at a point differ.
    pub fn add_differences(&mut self, point: &Point, differences: &[Difference]) {
        for row in self.outline.rows.iter_mut().filter(|row| row.point == *point) {
            row.differences =
                differences.iter().filter(|found| found.variant == row.variant).cloned().collect();
        }
    }

    /// The merged histograms of each row.
    pub fn histograms(&self) -> impl Iterator<Item = Histograms> {
        self.rows.iter().map(|row| row.histograms.expand())
    }

    /// The summary with the data for its charts.
    pub fn report(&self) -> Report {
        Report {
            summary: self.summary(),
            histograms: if self.is_sweep { Vec::new() } else { self.histograms().collect() },
            first_runs: self.rows.iter().filter_map(|row| row.first_run.clone()).collect(),
            scenario_toml: None,
        }
    }

    /// Aggregates the runs so far and evaluates the thresholds.
    pub fn summary(&self) -> Summary {
        let mut summary = self.outline.clone();
        summary.is_simulated_by_default = self.is_simulated_by_default;

        let mut listed: Vec<_> = metrics_from(Level::Listed).collect();
        listed.extend(self.thresholds.iter().map(Threshold::metric));
        for (run, data) in summary.runs.iter_mut().zip(&self.runs) {
            run.warnings = data.verdict.diagnostics().cloned().collect();
            for metric in &listed {
                run.values.set(metric, data.values.as_ref().and_then(|values| values.get(metric)));
            }
        }

        let mut verdicts = Vec::new();
        for (row, data) in summary.rows.iter_mut().zip(&self.rows) {
            let runs = data.runs.iter().map(|&index| &self.runs[index]);
            let values: Vec<_> = runs.clone().filter_map(|run| run.values.as_ref()).collect();
            row.status =
                data.runs.iter().map(|&index| summary.runs[index].status()).max().unwrap_or_default();
            row.values = aggregate(&values, &data.histograms, row.status == Status::Ok);

            let codes: BTreeSet<_> = runs
                .clone()
                .flat_map(|run| run.verdict.diagnostics())
                .map(|diagnostic| &diagnostic.code)
                .collect();
            row.warnings = codes.into_iter().cloned().collect();
            verdicts.extend(runs.map(|run| (row.name(), &run.verdict)));
        }
        summary.warnings = merge_warnings(&verdicts);

        summary.thresholds = self
            .thresholds
            .iter()
            .map(|threshold| thresholds::evaluate(threshold, &self.thresholds, &mut summary.rows))
            .collect();
        summary.status = summary.rows.iter().map(|row| row.status).max().unwrap_or(Status::Invalid);
        summary.cheapest_passing = self.cheapest_passing(&summary);

        if summary.rows.iter().any(|row| row.values.metrics.contains_key(self.ratio_metric.name())) {
            summary.ratio_metric = self.ratio_metric;
        }
        if let Some(reference) = self.reference
            && summary.rows.len() > 1
        {
            self.add_ratios(&mut summary, reference.baseline);
            summary.headline = self.headline(&summary, reference.headline);
        }
        summary
    }

    fn cheapest_passing(&self, summary: &Summary) -> Option<CheapestPassing> {
        let rows = &summary.rows;
        let sweeps_settings = summary.parameters().iter().all(|parameter| parameter.key.starts_with("node."));
        // A row without a result doesn't say what its variant is.
        let mut measured = self.rows.iter().zip(rows).filter(|(_, row)| row.samples.runs > 0);
        let varies_settings = !summary.has_variants() || measured.all(|(data, _)| data.is_strategy);
        if self.thresholds.is_empty() || rows.len() < 2 || !sweeps_settings || !varies_settings {
            return None;
        }

        let is_sound = |row: &Row| !has_lost_data(row) && !row.values.exceeds("undetected", 0.0);
        let passing =
            (0..rows.len()).filter(|&index| rows[index].status == Status::Pass && is_sound(&rows[index]));
        let bandwidths = passing.filter_map(|index| Some((rows[index].values.exact("bandwidth")?, index)));
        let Some((_, cheapest)) = bandwidths.min_by(|left, right| left.0.total_cmp(&right.0)) else {
            return Some(CheapestPassing { row: None });
        };

        // If that row's traffic is understated, we can't tell which one is the cheapest.
        self.is_fit(rows, cheapest).then(|| CheapestPassing { row: Some(rows[cheapest].name()) })
    }

    /// Whether a row's traffic can be taken at face value.
    fn is_fit(&self, rows: &[Row], index: usize) -> bool {
        let row = &rows[index];
        row.status != Status::Invalid
            && self.rows[index].values_error < SEVERE_ERROR
            && !row.warnings.iter().any(|code| is_sync_behind(code))
            && !has_lost_data(row)
    }

    /// Compares the variants within each point. If every point has just one, compares the points with the
    /// first.
    fn add_ratios(&self, summary: &mut Summary, baseline: &str) {
        let has_variants = summary.has_variants();
        let metric = summary.ratio_metric;
        let rows = &mut summary.rows;

        let mut groups = BTreeMap::<String, Vec<usize>>::new();
        for (index, row) in rows.iter().enumerate() {
            // Not every protocol can catch up.
            if metric == RatioMetric::CatchUpBytes && !row.values.metrics.contains_key(metric.name()) {
                continue;
            }
            groups
                .entry(if has_variants { row.point.to_string() } else { String::new() })
                .or_default()
                .push(index);
        }

        for group in groups.into_values() {
            let baseline =
                group.iter().copied().find(|&index| rows[index].variant == baseline).unwrap_or(group[0]);
            for index in group {
                rows[index].relative = self.ratio(metric, rows, index, baseline);
            }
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
            changed_fraction_per_second: rows[denominator].values.valid(&STATE_CHANGE_RATE.metric())?.number,
        })
    }

    /// The mean of the per-seed ratios, or `None` if either row's traffic can't be taken at face value.
    fn ratio(&self, metric: RatioMetric, rows: &[Row], numerator: usize, denominator: usize) -> Option<f64> {
        if !self.is_fit(rows, numerator) || !self.is_fit(rows, denominator) {
            return None;
        }

        // A denominator that is a third too low already inflates the ratio by half.
        let inflation = 1.0 / (1.0 - self.rows[denominator].values_error);
        if inflation >= 1.0 + SEVERE_ERROR {
            return None;
        }

        let traffic = |run: &usize| self.runs[*run].values.as_ref()?.exact(metric.name());
        let pairs = self.rows[numerator].runs.iter().zip(&self.rows[denominator].runs);
        let ratios: Vec<f64> =
            pairs.map(|(above, below)| Some(traffic(above)? / traffic(below)?)).collect::<Option<_>>()?;
        Some(mean(&ratios).0).filter(|ratio| ratio.is_finite())
    }
}

fn has_lost_data(row: &Row) -> bool {
    LOSSES.iter().any(|name| row.values.exceeds(name, 0.0))
}

impl From<Measurement> for Report {
    /// Builds a report for a single run, without a command line or thresholds.
    fn from(run: Measurement) -> Self {
        let machine = run.result.environment.clone();
        let invocation = Invocation { version: machine.version.clone(), machine, ..Invocation::default() };
        let mut collector = Collector::new(
            &run.result.scenario,
            invocation,
            [(Point::default(), run.variant().to_owned(), run.result.seed)],
        );
        collector.add(0, run);
        collector.report()
    }
}
