//! Decides which metrics have regressed.
//!
//! A metric regresses if its mean is worse by more than the tolerance and a t-test, paired by seed where the
//! seeds match, gives p ≤ 0.05 after the Benjamini-Hochberg correction. A count of failures also regresses if
//! it is zero in every old run and positive in every new one. The metric table gives some
//! metrics a stricter [`RegressionRule`].

use itertools::Itertools;
use rumormill_results::{
    Conditions, GATED_LOSSES, Metric, MetricGroup, NotChecked, Row, RunEntry, Threshold, Undecided, Unit,
    Value, main_message_types,
    metric::{self, RegressionRule},
    significance::{
        COST_TOLERANCE, Correction, Evidence, MetricTest, SIGNIFICANCE, TOLERANCE, judged_metrics,
        paired_runs,
    },
};

use crate::{
    ComparedMetric, Diff, Finding, SideRow, Sides, UnmatchedMetric, diff::Place, method, pairing::Pair,
};

/// The least change that counts without a t-test, which has little power with three runs. Three healthy runs
/// are all worse than three others one time in 20, but rarely by this much.
const SHIFT_TOLERANCE: f64 = 0.25;

/// The user's definition of a regression.
#[derive(Clone, Debug, Default)]
pub struct Criteria {
    /// The tolerance, relative to the old value. The default depends on the kind of result.
    pub min_effect: Option<f64>,
    /// Thresholds, each of which replaces the default regression rule for its metric.
    pub thresholds: Vec<Threshold>,
    /// The metrics to evaluate. If empty, the default set is used.
    pub only: Vec<Metric>,
}

impl Criteria {
    pub(crate) const fn is_explicit(&self) -> bool {
        !self.thresholds.is_empty() || !self.only.is_empty()
    }
}

impl Diff {
    /// Tests the metrics of each pair.
    pub(crate) fn new(pairs: &[Pair<'_>], criteria: &Criteria) -> Self {
        let mut diff = Self {
            repetitions: [usize::MAX; 2],
            min_effect: criteria.min_effect.unwrap_or(TOLERANCE),
            significance: SIGNIFICANCE,
            ..Self::default()
        };
        for (index, pair) in pairs.iter().enumerate() {
            diff.add_pair(&Place::new(index, pair), pair.rows.as_ref(), criteria);
        }

        diff.redefined = diff.redefined.into_iter().unique().collect();

        let tested: Vec<_> = diff.rows.iter_mut().filter_map(|row| Some((row.test?, row))).collect();
        let Correction { p_values, level } =
            Correction::new(&Vec::from_iter(tested.iter().map(|(test, _)| test.p_value())));
        for ((test, row), corrected) in tested.into_iter().zip(p_values) {
            row.p_value = Some(corrected);
            if row.metric.unit != Unit::Count && row.change.is_some() {
                row.interval = Some(test.interval(level).map(f64::exp_m1));
            }
            if row.finding == Finding::NotSignificant && corrected <= SIGNIFICANCE {
                row.finding = row.direction();
            }
        }

        for row in &mut diff.rows {
            row.doubt(diff.repetitions[1]);
            row.is_judged |= criteria.thresholds.iter().any(|threshold| threshold.metric() == row.metric);
        }
        diff
    }

    pub(crate) const fn cost_tolerance(&self) -> f64 {
        self.min_effect.max(COST_TOLERANCE)
    }

    pub(crate) const fn shift_tolerance(&self) -> f64 {
        self.min_effect.max(SHIFT_TOLERANCE)
    }

    fn add_pair(&mut self, place: &Place, sides: Sides<&SideRow<'_>>, criteria: &Criteria) {
        let rows = sides.map(|own| own.row);
        let runs = paired_runs([&sides.old.runs, &sides.new.runs]);
        self.repetitions = [0, 1].map(|side| self.repetitions[side].min(runs[side].len()));

        // Nothing can hide lost data: neither `--only`, nor a defect that distorts all other figures.
        let chosen = if rows.new.status.is_valid() { chosen_metrics(criteria, sides) } else { Vec::new() };
        let evaluated = chosen.iter().copied().chain(GATED_LOSSES).unique().collect_vec();

        for metric in listed_metrics(&evaluated, criteria, rows) {
            let is_evaluated = evaluated.contains(&metric);
            let unmatched = UnmatchedMetric { place: place.clone(), metric };
            let must_stay = chosen.contains(&metric) || is_evaluated && must_report_loss(metric, rows);
            if must_stay && has_vanished(metric, sides) || metric == metric::LOST_KEYS && drops_state(rows) {
                self.vanished.push(unmatched.clone());
            }

            let figures = sides.map(|own| own.figure(metric));
            let is_redefined = method::is_redefined(rows, metric);
            if is_evaluated && let Some(means) = new_violation(metric, sides) {
                let row = ComparedMetric::new(place, metric, means);
                self.rows.push(ComparedMetric { finding: Finding::Worse, is_judged: true, ..row });
            } else if !is_redefined && let Some(samples) = MetricTest::new(metric, &runs) {
                let [old, new] = samples.means;
                let row = ComparedMetric::new(place, metric, Sides { old, new });
                self.rows.push(if is_evaluated { self.test(row, &samples) } else { row });
            } else if !is_redefined && let Some((old, new)) = figures.old.zip(figures.new) {
                // Either the summary doesn't list it for each run, or the seeds that both sides share lack it.
                self.rows.push(ComparedMetric::new(place, metric, Sides { old, new }));
            } else if is_evaluated && figures.new.is_some() {
                self.not_in_baseline.push(unmatched);
                self.redefined.extend(is_redefined.then_some(metric));
            }
        }
    }

    /// Gives a row its provisional finding. Significance is decided later, once all p-values are known.
    fn test(&self, mut row: ComparedMetric, samples: &MetricTest) -> ComparedMetric {
        let rule = row.metric.regression_rule();
        let change = samples.relative_change();
        let is_tolerated_cost = rule == Some(RegressionRule::Cost) && change <= self.cost_tolerance();
        let has_shifted =
            rule == Some(RegressionRule::Shift) && samples.are_disjoint && change > self.shift_tolerance();

        row.is_judged = true;
        match samples.evidence {
            Evidence::Marked => row.undecided = Some(Undecided::Marked),
            Evidence::Same => row.finding = Finding::Same,
            _ if is_tolerated_cost => row.finding = Finding::Small,
            Evidence::TooFewRuns => row.finding = Finding::TooFewRuns,
            Evidence::OrderUnknown => row.undecided = Some(Undecided::LowerBound),
            Evidence::FailsOnOneSide => row.finding = row.direction(),
            Evidence::Tested(test) => {
                // Every tested row takes part in the correction, even if its change is small. Selecting rows by
                // their outcome would understate the number of tests.
                row.test = Some(test);
                row.finding = if has_shifted {
                    row.direction()
                } else if change <= self.min_effect {
                    Finding::Small
                } else {
                    Finding::NotSignificant
                };
            }
        }
        row
    }
}

impl ComparedMetric {
    /// Takes back a reassuring finding that the runs don't support.
    fn doubt(&mut self, runs: usize) {
        let Sides { old, new } = self.means;
        // A t-test on a few counts that vary a lot can miss a hundredfold rise.
        let loses_more = self.metric.regression_rule() == Some(RegressionRule::Safety)
            && self.metric.is_error_count()
            && new.number * runs as f64 > tolerated_losses(old.number * runs as f64);

        match self.finding {
            Finding::Worse | Finding::NotEvaluated => {}
            Finding::NotSignificant if loses_more => self.finding = Finding::TooFewRuns,
            Finding::TooFewRuns => {}
            // If the new value may be larger than it seems, it can show a regression, but can't rule one out.
            _ if new.is_lower_bound => {
                self.finding = Finding::NotEvaluated;
                self.undecided = Some(Undecided::LowerBound);
            }
            _ if old.is_lower_bound && self.has_risen() && self.metric.unit == Unit::Rate => {
                self.undecided = Some(Undecided::LowerBound);
            }
            _ => {}
        }
        if self.finding == Finding::TooFewRuns {
            self.undecided = Some(Undecided::TooFewRuns);
        }
    }
}

/// Twice the losses that the baseline leads us to expect, plus three standard deviations of a Poisson count. That is
/// 0 if the baseline lost nothing.
pub(crate) fn tolerated_losses(expected: f64) -> f64 {
    2.0 * expected + 3.0 * expected.sqrt()
}

fn chosen_metrics(criteria: &Criteria, sides: Sides<&SideRow<'_>>) -> Vec<Metric> {
    if !criteria.only.is_empty() {
        return criteria.only.clone();
    }
    let has_joined = sides.iter().all(|own| own.row.cluster().is_some_and(Conditions::boots_by_joining));
    judged_metrics(&[&sides.old.runs[..], &sides.new.runs].concat(), has_joined)
}

/// The evaluated metrics, followed by those with thresholds and by others that help to explain a change.
fn listed_metrics(evaluated: &[Metric], criteria: &Criteria, rows: Sides<&Row>) -> Vec<Metric> {
    let types = main_message_types(&[&rows.old.metrics, &rows.new.metrics]);
    let compared = Metric::all().filter(|metric| metric.is_compared()).chain(types);
    let mut others: Vec<_> = criteria.thresholds.iter().map(Threshold::metric).chain(compared).collect();

    // Tails come from the pooled samples rather than from a mean.
    others.retain(|metric| metric.tail_quantile().is_none());
    evaluated.iter().copied().chain(others).unique().collect_vec()
}

/// The means of a safety metric, if some new run violated it and no old run is known to have.
fn new_violation(metric: Metric, sides: Sides<&SideRow<'_>>) -> Option<Sides<Value>> {
    if metric.regression_rule() != Some(RegressionRule::Safety) {
        return None;
    }

    let means = sides.map(|own| {
        let counts: Vec<_> = own.runs.iter().map(|run| run.metrics.or_zero(metric)).collect();
        let is_lower_bound = own.runs.iter().any(|run| !run.metrics.has(metric));
        Value { is_lower_bound, ..Value::mean(&counts) }
    });
    (means.old.number == 0.0 && means.new.number > 0.0).then_some(means)
}

/// Whether the new row has to count this kind of loss because the old one did, whatever the user chose to check.
/// Another protocol may have no replicas to compare, but any library can report checksums.
pub(crate) fn must_report_loss(metric: Metric, rows @ Sides { old, new }: Sides<&Row>) -> bool {
    let lacks_checksums = metric == metric::DIVERGED && new.not_checked == Some(NotChecked::NoChecksums);
    new.status.is_valid()
        && must_be_reported_again(metric, old.metrics.number(metric).filter(|_| old.has_measured(metric)))
        && (metric.group != MetricGroup::Consistency || is_same_protocol(rows) || lacks_checksums)
}

/// Whether a library has stopped declaring its state, after which none of its keys can go missing.
fn drops_state(rows @ Sides { old, new }: Sides<&Row>) -> bool {
    is_same_protocol(rows)
        && old.has_state()
        && !new.has_state()
        && new.not_checked != Some(NotChecked::NotReported)
}

fn is_same_protocol(rows: Sides<&Row>) -> bool {
    rows.iter().map(|row| row.setup.as_ref().map(|setup| &setup.protocol)).all_equal()
}

/// Whether an old value means that the new side must have the metric too. A library only reports `lost-keys` if
/// it lost some, so a fix makes that metric disappear.
pub(crate) fn must_be_reported_again(metric: Metric, old: Option<f64>) -> bool {
    old.is_some_and(|old| metric != metric::LOST_KEYS || old == 0.0)
}

/// Whether the old runs have a metric that the new ones lack.
fn has_vanished(metric: Metric, sides: Sides<&SideRow<'_>>) -> bool {
    let Sides { old, new } = sides;
    if !old.runs.iter().any(|run| must_be_reported_again(metric, run.metrics.number(metric))) {
        return false;
    }

    let is_measured = |run: &&RunEntry| run.metrics.has(metric);
    let in_all = sides.map(|own| own.runs.iter().all(is_measured));
    let is_absent = !new.runs.iter().any(is_measured);
    match metric.group {
        // A single unchecked run can hide any amount of divergence.
        MetricGroup::Consistency if in_all.old => !in_all.new,
        // Whether a short outage leaves a node behind depends on the seed and on the protocol. Catch-up has
        // only vanished if a run doesn't track versions, or has no writes to show that it does.
        MetricGroup::CatchUp => {
            let is_unreported = new.row.setup.as_ref().is_some_and(|setup| setup.is_catch_up_unreported);
            let is_idle = new.runs.iter().any(|run| run.metrics.count(metric::WRITES) == 0);
            in_all.old && is_absent && (is_unreported || is_idle)
        }
        // `--across` may compare a cluster with zones to one without.
        _ if metric == metric::BANDWIDTH_CROSS_ZONE => {
            is_absent && new.row.cluster().is_some_and(|cluster| cluster.network.zones > 1)
        }
        _ => is_absent,
    }
}

#[cfg(test)]
mod tests;
