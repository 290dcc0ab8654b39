//! Turns thresholds and findings into a verdict, for results of `run` and of `load` alike.

use std::collections::{HashMap, HashSet};

use itertools::Itertools;
use rumormill_report::answer::DiffAnswer;
use rumormill_results::{
    Check, GATED_LOSSES, Metric, MetricGroup, Requirement, Statistic, Status, Threshold, ThresholdResult,
    Undecided, Unit, Value, metric::RegressionRule, significance::MIN_RUNS,
};
use serde::Serialize;

use crate::{ComparedMetric, Criteria, Diff, Finding, Pairing, Sides, method, regression::must_report_loss};

/// What to do about a baseline that an older method has measured.
const RENEWAL: &str =
    "To renew the baseline, run its command again on the old code, with this version of rumormill.";

/// The overall outcome of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Conclusion {
    /// None of the evaluated metrics regressed.
    NoRegression,
    /// A metric regressed, a metric or a row vanished, the new nodes failed the scenario, or a threshold failed.
    Regression,
    /// Two settings were compared without thresholds, so any trade-off is left to the user.
    NotEvaluated,
    /// The results differ in the cluster, the network or the workload.
    NotComparable,
    /// The results differ, but there are too few runs to tell a change from noise.
    TooFewRuns,
    /// Nothing failed, but a threshold or `--only` refers to a value that is marked with `!`.
    Marked,
    /// Nothing failed, but a lower bound could hide a regression in the bandwidth or in a metric that the user named.
    Bounded,
    /// Nothing failed, but a relative threshold or `--only` names a metric that the old result lacks.
    NotInBaseline,
}

/// The verdict on a comparison, with its reasons.
#[derive(Clone, Debug)]
pub struct Judgment {
    /// The overall outcome.
    pub conclusion: Conclusion,
    /// The conclusion as a status.
    pub status: Status,
    /// The checks, and what they left open.
    pub answer: DiffAnswer,
    /// What to do about anything that is left open.
    pub(crate) remarks: Vec<String>,
}

impl Judgment {
    /// A definite failure outweighs anything that can't be judged.
    pub(crate) fn new(pairing: &Pairing<'_>, diff: &Diff, criteria: &Criteria) -> Self {
        let mut gate = Gate { pairing, diff, criteria, answer: DiffAnswer::default() };
        gate.check_new_side();
        if pairing.is_comparable() {
            criteria.thresholds.iter().filter(|own| own.is_change()).for_each(|own| gate.check_change(own));
            gate.check_findings();
            gate.check_presence();
        } else if pairing.settings.has_outdated_baseline() {
            gate.answer.obstacles.extend(pairing.settings.experiment_settings.iter().cloned());
        } else {
            gate.answer.obstacles.push("the backend, cluster, network, workload or sweep differs".to_owned());
        }

        let (conclusion, status) = match gate.answer.undecided {
            _ if gate.answer.has_failed() => (Conclusion::Regression, Status::Fail),
            _ if !pairing.is_comparable() => (Conclusion::NotComparable, Status::Invalid),
            Some(Undecided::NotInBaseline | Undecided::Redefined) => {
                (Conclusion::NotInBaseline, Status::Invalid)
            }
            Some(Undecided::LowerBound) => (Conclusion::Bounded, Status::Invalid),
            Some(Undecided::Marked) => (Conclusion::Marked, Status::Invalid),
            Some(Undecided::TooFewRuns) => (Conclusion::TooFewRuns, Status::Invalid),
            None if criteria.is_explicit() => (Conclusion::NoRegression, Status::Pass),
            None => (Conclusion::NoRegression, Status::Ok),
        };
        Self { conclusion, status, remarks: Vec::from_iter(gate.remedy()), answer: gate.answer }
    }

    /// For two settings that the user only wants to see side by side.
    pub(crate) fn none() -> Self {
        let remarks = vec!["To make this comparison pass or fail, add --threshold or --only.".to_owned()];
        Self {
            conclusion: Conclusion::NotEvaluated,
            status: Status::Ok,
            answer: DiffAnswer::default(),
            remarks,
        }
    }
}

struct Gate<'a> {
    pairing: &'a Pairing<'a>,
    diff: &'a Diff,
    criteria: &'a Criteria,
    answer: DiffAnswer,
}

impl Gate<'_> {
    /// Judges every new row as `run` or `load` would, whether or not it has a baseline.
    fn check_new_side(&mut self) {
        let new = &self.pairing.sides.new;
        let all = &self.criteria.thresholds[..];
        let absolute = all.iter().filter(|threshold| !threshold.is_change()).cloned().collect_vec();

        // An invalid row fails every threshold, but that says nothing about its figures.
        let rows = new.rows.iter().map(|own| own.row);
        let (valid, invalid): (Vec<_>, Vec<_>) = rows.partition(|row| row.status.is_valid());
        absolute.iter().for_each(|threshold| self.add(threshold.evaluate(&valid, all)));
        for reason in new.reasons() {
            let names = invalid.iter().map(|row| row.name()).filter(|name| reason.rows.contains(name));
            self.add(unmet(Requirement::NoDefect(reason.code.clone()), names));
        }

        // A relative threshold only sets a tolerance, so it implies nothing, and allows nothing without a baseline.
        let added = self.pairing.unpaired().new;
        let totals = added.iter().map(|row| new.with_all_losses(row)).collect_vec();
        let allowances = absolute.iter().filter(|own| own.is_upper).cloned().collect_vec();
        let mut gated = Vec::from_iter(totals.iter().map(|row| (row, &allowances[..])));
        let results = &mut self.answer.results;
        if new.summary.is_load_test() {
            // `load` has its own criteria for the deliveries of a step.
            let tests = if absolute.is_empty() { &added } else { &valid };
            results.extend(ThresholdResult::failed_rates(tests, results));
        } else if !absolute.is_empty() {
            gated.extend(valid.iter().filter(|row| !added.contains(row)).map(|&row| (row, all)));
        }
        results.extend(ThresholdResult::failed_losses(&gated));
    }

    /// Checks a relative threshold against the change that the table shows, or else against that of the rows.
    fn check_change(&mut self, threshold: &Threshold) {
        let metric = threshold.metric();
        let mut checks = Vec::new();
        for (index, pair) in self.pairing.pairs.iter().enumerate() {
            let row = pair.rows().new;
            if !row.status.is_valid() || !pair.point.is_selected(&row.variant, threshold.selector()) {
                continue;
            }
            let Sides { old, new } = match self.diff.of_pair(index).iter().find(|row| row.metric == metric) {
                // The user chose the rate at which both tests stopped.
                Some(own) if metric.group == MetricGroup::Load => {
                    own.means.map(|mean| Some(mean.number.into()))
                }
                Some(own) if metric.tail_quantile().is_none() => own.means.map(Some),
                _ => pair.rows.as_ref().map(|own| own.figure(metric)),
            };
            let check = match method::is_redefined(pair.rows(), metric) && new.is_some() {
                true => Check::undecided(pair.name(), Undecided::Redefined),
                false => threshold.check_change(pair.name(), old, new),
            };
            checks.push((row, check));
        }

        let result = threshold.conclude(checks);
        for reason in result.checks.iter().filter_map(|check| check.undecided) {
            self.omit(metric.name(), reason, true);
        }
        // It may select nothing but new rows.
        if result.checks.is_empty() && !self.answer.has_failed() {
            self.omit(metric.name(), Undecided::NotInBaseline, true);
        }
        self.add(result);
    }

    /// Fails each regression that no threshold covers, and notes what has no verdict.
    fn check_findings(&mut self) {
        let mut covered = HashSet::new();
        for result in &self.answer.results {
            let metrics = result.parsed().map(covered_metrics).unwrap_or_default();
            covered.extend(result.checks.iter().map(|check| check.row.clone()).cartesian_product(metrics));
        }

        let mut worse = HashMap::<_, Vec<_>>::new();
        for row in self.diff.rows.iter().filter(|row| row.is_judged) {
            let pair = &self.pairing.pairs[row.place.pair];
            if pair.names().any(|name| covered.contains(&(name, row.metric))) {
                self.answer.tolerated.extend((row.finding == Finding::Worse).then_some(row.metric));
            } else if row.finding == Finding::Worse {
                let change = Value { number: row.change.unwrap_or(f64::INFINITY), ..row.means.new };
                worse.entry(row.metric).or_default().push(Check::of_change(pair.name(), false, change));
            } else if let Some(reason) = row.undecided.filter(|_| pair.rows().new.status.is_valid()) {
                self.omit(row.metric.name(), reason, self.needs_verdict(row, reason));
            } else if row.finding == Finding::NotSignificant {
                self.answer.is_noisy |= row.direction() == Finding::Worse;
            }
        }
        for (metric, checks) in Metric::all().filter_map(|metric| worse.remove_entry(&metric)) {
            self.add(ThresholdResult::new(Requirement::NoRegression(metric), checks));
        }
    }

    /// Whether the comparison can't pass while this metric is undecided.
    fn needs_verdict(&self, row: &ComparedMetric, reason: Undecided) -> bool {
        // Thresholds let a comparison of few runs go ahead, and vouch for traffic that hasn't changed by a single byte.
        let has_thresholds = !self.criteria.thresholds.is_empty();
        let may_hide_traffic = row.metric.unit == Unit::Rate && !(has_thresholds && row.rise() == 0.0);
        reason == Undecided::TooFewRuns && !has_thresholds
            || reason == Undecided::LowerBound && may_hide_traffic
            || row.metric.regression_rule() == Some(RegressionRule::Safety) && row.has_risen()
            || self.criteria.only.contains(&row.metric)
    }

    /// Fails the metrics and rows that the new side lacks, and notes those that the old side lacks.
    fn check_presence(&mut self) {
        let Self { pairing, diff, criteria, .. } = *self;
        let unpaired = pairing.unpaired();
        let vanished = diff.vanished.iter().map(|row| (row.metric, pairing.pairs[row.place.pair].name()));
        let mut missing = vanished.collect_vec();

        // A new row can only be trusted to lose nothing if it counts its losses, like the rows of the baseline.
        for (new, metric) in unpaired.new.iter().copied().cartesian_product(GATED_LOSSES) {
            let mut peers = pairing.sides.old.rows.iter().filter(|own| own.row.point.agrees_with(&new.point));
            if !new.metrics.has(metric)
                && peers.any(|old| must_report_loss(metric, Sides { old: old.row, new }))
            {
                missing.push((metric, new.name()));
            }
        }

        // A metric that the user asked for can't pass without having been measured.
        let rows = pairing.sides.new.rows.iter().map(|own| own.row).filter(|row| row.status.is_valid());
        for &metric in &criteria.only {
            if !rows.clone().any(|row| row.has_measured(metric)) {
                missing.extend(rows.clone().map(|row| (metric, row.name())));
            }
        }

        let mut missing = missing.into_iter().unique().into_group_map();
        for (metric, names) in Metric::all().filter_map(|metric| missing.remove_entry(&metric)) {
            self.add(unmet(Requirement::Measured(metric), names));
        }
        if pairing.across.is_none() {
            self.add(unmet(Requirement::EveryRow, unpaired.old.iter().map(|row| row.name())));
        }

        for row in &diff.not_in_baseline {
            self.omit(row.metric.name(), diff.absence(row.metric), criteria.only.contains(&row.metric));
        }
        if !self.answer.has_failed() {
            unpaired.new.iter().for_each(|row| self.omit(row.name(), Undecided::NotInBaseline, false));
        }
    }

    fn add(&mut self, result: ThresholdResult) {
        if !result.checks.is_empty() {
            self.answer.results.push(result);
        }
    }

    fn omit(&mut self, name: String, reason: Undecided, needs_verdict: bool) {
        self.answer.omitted.push((name, reason));
        if needs_verdict {
            self.answer.undecided = Some(self.answer.undecided.map_or(reason, |known| known.min(reason)));
        }
    }

    fn remedy(&self) -> Option<String> {
        let Self { pairing, diff, answer, .. } = self;
        if !pairing.is_comparable() {
            let remedy = "Measure both sides with the same `rumormill run --duration`.";
            let remedy = pairing.settings.has_other_duration.then_some(remedy);
            return if pairing.settings.has_outdated_baseline() { Some(RENEWAL) } else { remedy }
                .map(str::to_owned);
        }

        let is_omitted = |reason: &Undecided| answer.omitted.iter().any(|(_, own)| own == reason);
        let reason = answer
            .undecided
            .or_else(|| [Undecided::Redefined, Undecided::Marked].into_iter().find(is_omitted));
        let bounded = answer.omitted.iter().filter(|(_, own)| *own == Undecided::LowerBound);
        let mut bounded = bounded.filter_map(|(name, _)| Metric::find(name));
        let runs = diff.repetitions[0].min(diff.repetitions[1]);
        let remedy = match reason {
            Some(Undecided::Redefined) => RENEWAL,
            _ if answer.has_failed() => return None,
            Some(Undecided::NotInBaseline) => "Use a baseline that has the metric, or remove the check.",
            Some(Undecided::LowerBound) if bounded.any(|metric| metric.unit == Unit::Rate) => {
                "Lengthen `--duration` on both sides, so that the last writes spread while bytes are counted."
            }
            Some(Undecided::LowerBound) => {
                "Lengthen `phases.cool_down` on both sides. If a few events never arrive, check their median instead."
            }
            Some(Undecided::Marked) => {
                "To compare latencies, measure both sides with `rumormill run --on sim`."
            }
            Some(Undecided::TooFewRuns) if self.criteria.thresholds.is_empty() && runs < MIN_RUNS => {
                &format!(
                    "Measure both sides with `rumormill run --repetitions {MIN_RUNS}`, or set a threshold such as \
                 --threshold 'bandwidth <= +10%'."
                )
            }
            _ if answer.is_noisy && diff.variants.is_empty() || is_omitted(&Undecided::TooFewRuns) => {
                &format!("Measure both sides with `rumormill run --repetitions {}`.", MIN_RUNS.max(2 * runs))
            }
            _ => return None,
        };
        Some(remedy.to_owned())
    }
}

/// A rule that these rows have broken, and that has no figure to show.
fn unmet(requirement: Requirement, rows: impl IntoIterator<Item = String>) -> ThresholdResult {
    let checks = rows.into_iter().map(|row| Check::new(row, false, None, Unit::Count));
    ThresholdResult::new(requirement, checks.collect())
}

/// The metrics whose test a threshold replaces. One on a latency's median or mean covers both.
fn covered_metrics(threshold: &Threshold) -> Vec<Metric> {
    let metric = threshold.metric();
    let averages = [Statistic::Mean, Statistic::P50].map(|statistic| metric.at(statistic));
    let covered = if metric.is_latency() && averages.contains(&metric) { &averages[..] } else { &[metric] };
    if threshold.tolerates(metric) { covered.to_vec() } else { Vec::new() }
}
