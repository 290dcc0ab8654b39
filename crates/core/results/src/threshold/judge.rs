//! Decides whether rows meet their thresholds. `run`, `compare`, `load` and `diff` all come here.

use std::collections::BTreeMap;

use crate::{
    Check, Conditions, GATED_LOSSES, MissingSamples, Row, Run, Status, Threshold, ThresholdResult, Undecided,
    Unit, Value, code, metric,
};

impl Threshold {
    /// Checks an absolute threshold in each of the `rows` that it selects. `all` are the user's thresholds, which
    /// may allow [missing samples](Self::missing_samples).
    pub fn evaluate(&self, rows: &[&Row], all: &[Self]) -> ThresholdResult {
        let mut checks = Vec::new();
        for &row in rows.iter().filter(|row| self.selects(row)) {
            let mut check = self.check(row);
            if let Some(metric) = self.missing_samples()
                && let count @ 1.. = row.metrics.count(metric)
                && !all.iter().any(|other| other.selects(row) && other.tolerates(metric))
            {
                check.passed = false;
                check.missing_samples = Some(MissingSamples { metric, count });
            }
            checks.push((row, check));
        }
        self.conclude(checks)
    }

    /// Checks a row's figure against an absolute threshold. A missing or invalid value fails.
    pub fn check(&self, row: &Row) -> Check {
        let value = row.metrics.get(self.metric);
        // A latency that is only marked for scheduling delay is still what the nodes experienced.
        let accepts_marks = row.status != Status::Invalid && !row.has_warning(code::CLOCK_UNCERTAINTY);
        let is_met = value
            .is_some_and(|value| (accepts_marks || !value.is_invalid) && self.is_met(value, row.cluster()));

        let is_stopped = row.status == Status::Stopped;
        Check {
            is_stopped,
            insufficient_sample_count: row.samples.too_few_for(self.metric),
            ..Check::new(row.name(), is_met && !is_stopped, value, self.metric.unit)
        }
    }

    /// Checks the change between two results against a relative threshold.
    pub fn check_change(&self, row: String, old: Option<Value>, new: Option<Value>) -> Check {
        let Some(new) = new else { return Check::new(row, false, None, Unit::Fraction) };
        let Some(old) = old else { return Check::undecided(row, Undecided::NotInBaseline) };
        if old.is_invalid || new.is_invalid {
            return Check::undecided(row, Undecided::Marked);
        }

        let change = new.change_from(old);
        let least = if old.is_lower_bound { -1.0 } else { change.number };
        let most = if new.is_lower_bound { f64::INFINITY } else { change.number };
        let passed = self.accepts(least, false);
        if passed == self.accepts(most, false) {
            Check::of_change(row, passed, change)
        } else {
            Check::undecided(row, Undecided::LowerBound)
        }
    }

    /// Combines the checks of these rows. They all fail unless some row [has measured](Row::has_measured) the metric.
    pub fn conclude(&self, checks: Vec<(&Row, Check)>) -> ThresholdResult {
        let is_measured = checks.iter().any(|(row, _)| row.has_measured(self.metric));
        let checks = checks.into_iter().map(|(_, check)| {
            if is_measured { check } else { Check::new(check.row, false, None, check.unit) }
        });
        ThresholdResult::new(self, checks.collect())
    }

    /// Whether a single run passes, or `None` if it didn't measure the metric.
    pub fn is_met_by(&self, run: &Run) -> Option<bool> {
        run.metrics.get(self.metric).map(|value| self.is_met(value, Some(&run.conditions)))
    }

    /// Whether a value that was measured in this cluster passes.
    pub fn is_met(&self, value: Value, cluster: Option<&Conditions>) -> bool {
        // However much was left to send, no node can exceed its link.
        let link_limit = cluster.and_then(|cluster| cluster.network.node_bytes_per_second_max());
        let is_capped =
            self.metric.is_node_bandwidth() && link_limit.is_some_and(|limit| self.accepts(limit, false));
        self.accepts(value.number, value.is_lower_bound && !is_capped)
    }

    fn selects(&self, row: &Row) -> bool {
        row.point.is_selected(&row.variant, &self.selector)
    }
}

impl ThresholdResult {
    /// The [implied thresholds](GATED_LOSSES) that fail. Each row comes with the thresholds that may replace them.
    pub fn failed_losses(rows: &[(&Row, &[Threshold])]) -> Vec<Self> {
        let mut results = Vec::new();
        for metric in GATED_LOSSES {
            let mut checks = Vec::new();
            for (row, thresholds) in rows {
                let has_own = thresholds.iter().any(|own| own.metric == metric && own.selects(row));
                if !has_own && let Some(value) = row.metrics.get(metric) {
                    checks.push(Check::new(row.name(), value.number == 0.0, Some(value), metric.unit));
                }
            }

            let threshold =
                Threshold::parse(&format!("{metric} <= 0"), false).expect("the threshold is valid");
            results.push(Self { is_implied: true, ..Self::new(&threshold, checks) });
        }
        results.retain(|result| !result.passed);
        results
    }

    /// The failure of those [outcomes of load tests](crate::Summary::outcome_rows) in which no rate passed, unless
    /// one of the `results` has failed them already.
    pub fn failed_rates(rows: &[&Row], results: &[Self]) -> Option<Self> {
        let statuses = Self::statuses(results);
        let mut rows = rows.to_vec();
        rows.retain(|row| {
            row.metrics.number(metric::SUSTAINED) == Some(0.0)
                && statuses.get(&row.name()) != Some(&Status::Fail)
        });
        let threshold = Threshold::parse("sustained > 0", false).expect("the threshold is valid");
        (!rows.is_empty()).then(|| threshold.evaluate(&rows, &[]))
    }

    /// `PASS` or `FAIL` for the name of each row that has a verdict. An implied threshold can only fail a row.
    pub fn statuses(results: &[Self]) -> BTreeMap<String, Status> {
        let mut statuses = BTreeMap::new();
        for result in results {
            for check in &result.checks {
                if check.has_failed() {
                    statuses.insert(check.row.clone(), Status::Fail);
                } else if check.passed && !result.is_implied {
                    statuses.entry(check.row.clone()).or_insert(Status::Pass);
                }
            }
        }
        statuses
    }
}

/// Checks the thresholds and those that they imply, and updates the status of the rows.
pub(crate) fn evaluate_all(thresholds: &[Threshold], rows: &mut [Row]) -> Vec<ThresholdResult> {
    if thresholds.is_empty() {
        return Vec::new();
    }

    let all = Vec::from_iter(rows.iter());
    let mut results = Vec::from_iter(thresholds.iter().map(|threshold| threshold.evaluate(&all, thresholds)));
    results.extend(ThresholdResult::failed_losses(&Vec::from_iter(all.iter().map(|&row| (row, thresholds)))));

    let statuses = ThresholdResult::statuses(&results);
    for row in rows {
        row.status = row.status.max(statuses.get(&row.name()).copied().unwrap_or_default());
    }
    results
}
