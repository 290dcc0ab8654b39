//! Tests each metric of two results: which became worse, which became better, and which differences are random.
//!
//! [`judge`] is the entry point. If both sides simulated the same messages, every difference is a real change
//! of the program. Otherwise a change counts only if it is statistically significant and large enough to
//! matter.

mod metric;

use std::collections::BTreeSet;

use rumormill_metrics::{
    Better, EpidemicRun, Metric, RunResult, Statistic, VariantResult,
    bandwidth::WIRE,
    churn, detection, mean, metrics, sections,
    statistics::{fisher, median},
};

use crate::{
    ComparedCell, ComparedMetric, Diff, Finding, Method, Sides,
    statistics::{Moderated, holm, mann_whitney, repetitions_needed, smallest},
};
use metric::{Kind, RUN_DEGREES_OF_FREEDOM, SampleValue, Samples, is_bound};

/// The default for the smallest relative change that counts.
const MIN_EFFECT: f64 = 0.05;

/// The false-alarm rate: the probability that a comparison of equal programs finds at least one change.
const FAMILY_LEVEL: f64 = 0.05;

/// The largest p-value at which a single metric exceeds its noise. It matches the 95 % confidence intervals.
const SINGLE_LEVEL: f64 = 0.05;

/// The two families of metrics: bytes on the wire, and all others. Each family gets an equal share of the
/// false-alarm rate.
const FAMILIES: f64 = 2.0;

/// The assumed relative error of a single run that cannot estimate its own error. With this value, a change
/// by a large factor is found, and a factor of 2 is not.
const ASSUMED_ERROR: f64 = 0.2;

/// Whether a run has only one sample of this metric: the recovery time after all faults, or the time until nodes that
/// joined together are known.
fn is_once_per_run(metric: &Metric) -> bool {
    metric.is(detection::NO_FALSE_POSITIVE) || metric.is(churn::KNOWN.at(Statistic::P50))
}

/// Compares the cells and variants that have the same name. `min_effect` is the smallest change that counts, relative
/// to the old value. The default is 0 for simulations with the same messages, and 5 % otherwise.
pub(crate) fn judge(old: &[ComparedCell], new: &[ComparedCell], min_effect: Option<f64>) -> Diff {
    let pairs: Vec<(&ComparedCell, &ComparedCell)> = old
        .iter()
        .filter_map(|cell| Some((cell, new.iter().find(|other| other.name == cell.name)?)))
        .collect();
    let exact = pairs.iter().all(|(old, new)| {
        have_same_messages(&old.runs, &new.runs)
            && old.epidemic.as_ref().map(|run| &run.epidemic)
                == new.epidemic.as_ref().map(|run| &run.epidemic)
    });
    let (method, default_effect) =
        if exact { (Method::Exact, 0.0) } else { (Method::Statistical, MIN_EFFECT) };
    let min_effect = min_effect.unwrap_or(default_effect);
    let tests: Vec<Test> = pairs.iter().flat_map(|(old, new)| cell_tests(old, new)).collect();
    let repetitions =
        Sides { old, new }.map(|cells| cells.iter().map(|cell| cell.runs.len().max(1)).min().unwrap_or(0));
    let mut rows = match method {
        Method::Exact => tests.into_iter().map(|test| test.judge_exactly(min_effect)).collect(),
        Method::Statistical => judge_statistically(tests, min_effect, repetitions),
    };
    excuse_category_growth(&mut rows);
    Diff {
        method,
        repetitions: [repetitions.old, repetitions.new],
        min_effect,
        family_level: FAMILY_LEVEL,
        rows,
    }
}

/// Whether each run has a counterpart on the other side that simulated the same messages with the same
/// effects. Then only the sizes of messages can differ.
fn have_same_messages(old: &[RunResult], new: &[RunResult]) -> bool {
    old.len() == new.len()
        && old.iter().zip(new).all(|(old, new)| {
            let mut variants = old.variants.iter().zip(&new.variants);
            old.seed == new.seed
                && old.backend.has_virtual_time()
                && variants.all(|(old, new)| variants_have_same_messages(old, new))
        })
}

fn variants_have_same_messages(old: &VariantResult, new: &VariantResult) -> bool {
    old.event_hash.is_some()
        && old.bandwidth.messages_per_node_per_second == new.bandwidth.messages_per_node_per_second
        && old.checks_per_period == new.checks_per_period
        && (&old.convergence, &old.detection) == (&new.convergence, &new.detection)
}

/// The tests of all metrics that a cell has on both sides.
fn cell_tests(old: &ComparedCell, new: &ComparedCell) -> Vec<Test> {
    if let (Some(before), Some(after)) = (&old.epidemic, &new.epidemic) {
        let sides = Sides { old: &before.epidemic, new: &after.epidemic };
        let samples = metrics()
            .iter()
            .filter(|metric| metric.is_compared())
            .filter_map(|metric| Samples::of_epidemics(metric, sides));
        return samples.map(|samples| Test::new(&old.name, EpidemicRun::VARIANT, samples)).collect();
    }

    let mut tests = Vec::new();
    for VariantResult { name, .. } in old.runs.first().into_iter().flat_map(|run| &run.variants) {
        let all = [old.variants(name), new.variants(name)].concat();
        let sides = Sides { old, new }.map(|cell| runs_with_variant(&cell.runs, name));
        for metric in sections(&all).into_iter().flat_map(|section| section.metrics) {
            if metric.is_compared()
                && let Some(samples) = Samples::new(metric, sides.as_ref().map(Vec::as_slice))
            {
                tests.push(Test::new(&old.name, name, samples));
            }
        }
    }
    tests
}

/// The runs that have a variant with this name.
fn runs_with_variant<'a>(runs: &'a [RunResult], name: &str) -> Vec<(&'a RunResult, &'a VariantResult)> {
    let all = runs.iter().flat_map(|run| run.variants.iter().map(move |variant| (run, variant)));
    all.filter(|(_, variant)| variant.name == name).collect()
}

/// One metric on both sides, with its own test.
struct Test {
    cell: String,
    variant: String,
    samples: Samples,
    /// The middle of the values of each side.
    middles: Sides<SampleValue>,
    /// The half-width of the confidence interval of the change.
    noise: Option<f64>,
    /// The p-value of the rank test.
    rank_probability: Option<f64>,
    /// The p-value that does not need repetitions.
    probability: Option<f64>,
    /// A finding that needs no p-value.
    finding: Finding,
    /// The reason why there is no p-value.
    reason: Option<String>,
}

/// The decision about a metric.
struct Decision {
    probability: Option<f64>,
    corrected: Option<f64>,
    finding: Finding,
    repetitions_needed: Option<usize>,
}

impl Test {
    fn new(cell: &str, variant: &str, samples: Samples) -> Self {
        let Samples { metric, values, kind, parts_variance, in_pairs } = &samples;
        let Sides { old: olds, new: news } =
            values.as_ref().map(|side| side.iter().map(|value| value.adjusted).collect::<Vec<_>>());
        let has_repetitions = olds.len() > 1 && news.len() > 1 && !in_pairs;
        let noise = parts_variance.or_else(|| own_noise(&samples)).or_else(|| assumed_noise(&olds, &news));
        let moderated = if *in_pairs {
            Moderated::from_pairs(&olds, &news)
        } else {
            Moderated::new([&olds, &news], noise)
        };
        let difference = mean(&news).0 - mean(&olds).0;
        let rank = has_repetitions.then(|| mann_whitney(&olds, &news));
        let (probability, reason) = match kind {
            Kind::Few(why) | Kind::Unreached(why) | Kind::Machine(why) => (None, Some(why.clone())),
            Kind::Count(cases) => {
                // Events that come in bursts vary more than independent ones. The larger p-value counts.
                let in_bursts = moderated.map_or(0.0, |moderated| moderated.tail(difference));
                (Some(p_value_if_independent(cases).max(in_bursts)), None)
            }
            Kind::Size => match moderated {
                Some(moderated) => (Some(moderated.tail(difference)), None),
                None => {
                    (None, Some("needs repetitions, because one run cannot estimate its error".to_owned()))
                }
            },
        };
        let finding = match kind {
            Kind::Unreached(_) => Finding::NotJudged,
            _ if olds == news => Finding::Same,
            // False alarms have one case per node and second, so all cases can never be hits.
            Kind::Count(cases) if !metric.is_false_alarm() => all_or_nothing_change(cases, metric.better),
            _ if is_once_per_run(metric) => all_or_nothing_change(&unreached_by_run(values), metric.better),
            _ => Finding::NotJudged,
        };
        let middles = values.as_ref().map(|side| middle_value(kind, side));
        let is_size = *kind == Kind::Size;
        let noise =
            moderated.and_then(|moderated| relative_distance(moderated.noise(), middles.old.adjusted));
        Self {
            cell: cell.to_owned(),
            variant: variant.to_owned(),
            middles,
            noise: if is_size { noise } else { None },
            rank_probability: if is_size { rank } else { None },
            probability,
            finding,
            reason,
            samples,
        }
    }

    /// The change relative to the old value. `None` if the old value is 0.
    fn change(&self) -> Option<f64> {
        let Sides { old, new } = self.middles.map(|middle| middle.adjusted);
        relative_distance(new - old, old)
    }

    /// Judges a metric of runs that simulated the same messages. If the average hides a regression, the row shows the
    /// pair of runs with the largest regression.
    fn judge_exactly(mut self, min_effect: f64) -> ComparedMetric {
        let Samples { metric, values, kind, .. } = &self.samples;
        let sign = if metric.better == Better::Higher { -1.0 } else { 1.0 };
        // Each run has a counterpart. An improvement in one run does not offset a regression in another.
        let pairs = values.old.iter().zip(&values.new);
        let pairs: Vec<_> =
            pairs.map(|(old, new)| (sign * (new.measured - old.measured), old, new)).collect();
        let mut large =
            pairs.iter().filter(|(growth, old, _)| growth.abs() >= min_effect * old.measured.abs());
        let finding = match kind {
            Kind::Machine(_) => self.finding,
            _ if pairs.iter().all(|(growth, ..)| *growth == 0.0) => Finding::Same,
            _ if large.clone().any(|(growth, ..)| *growth > 0.0) => Finding::Worse,
            _ if large.any(|(growth, ..)| *growth < 0.0) => Finding::Better,
            _ => Finding::Small,
        };
        let Sides { old, new } = self.middles;
        if finding == Finding::Worse
            && sign * (new.adjusted - old.adjusted) <= 0.0
            && let Some((_, old, new)) = pairs.iter().max_by(|left, right| left.0.total_cmp(&right.0))
        {
            self.middles =
                Sides { old, new }.map(|value| SampleValue { adjusted: value.measured, ..**value });
        }
        let reason = if finding == Finding::NotJudged { self.reason.take() } else { None };
        let decision = Decision { probability: None, corrected: None, finding, repetitions_needed: None };
        Self { noise: None, rank_probability: None, reason, ..self }.row(decision)
    }

    fn row(self, decision: Decision) -> ComparedMetric {
        let change = self.change();
        let Sides { old, new } = self.middles;
        ComparedMetric {
            cell: self.cell,
            variant: self.variant,
            metric: self.samples.metric,
            old: old.adjusted,
            new: new.adjusted,
            old_measured: old.measured,
            new_measured: new.measured,
            old_is_bound: old.is_bound,
            new_is_bound: new.is_bound,
            change,
            noise: self.noise,
            rank_probability: self.rank_probability,
            probability: decision.probability,
            corrected: decision.corrected,
            finding: decision.finding,
            repetitions_needed: decision.repetitions_needed,
            reason: self.reason,
        }
    }
}

/// Decides about all metrics together. Bytes on the wire are a family of their own, because most users care about
/// them. Otherwise the large number of other metrics could hide their change.
fn judge_statistically(tests: Vec<Test>, min_effect: f64, repetitions: Sides<usize>) -> Vec<ComparedMetric> {
    let mut decisions = Vec::new();
    for Test { probability, finding, .. } in &tests {
        let probability = *probability;
        let finding = *finding;
        decisions.push(Decision { probability, corrected: None, finding, repetitions_needed: None });
    }
    // A metric that is 0 on both sides needs no test (Tarone 1990, Biometrics 46).
    let mut judged: Vec<usize> = (0..tests.len()).collect();
    judged.retain(|&index| {
        tests[index].probability.is_some() && tests[index].middles.iter().any(|middle| middle.adjusted != 0.0)
    });
    let (wire, others) =
        judged.into_iter().partition::<Vec<_>, _>(|&index| tests[index].samples.metric.is(WIRE));
    for indexes in [wire, others] {
        let family: Vec<_> = indexes.iter().map(|&index| &tests[index]).collect();
        for (index, decision) in indexes.into_iter().zip(decide(&family, min_effect, repetitions)) {
            decisions[index] = decision;
        }
    }
    tests.into_iter().zip(decisions).map(|(test, decision)| test.row(decision)).collect()
}

/// Judges one family of metrics. If there are enough repetitions for the rank test, it replaces the other
/// tests, because it does not assume a distribution.
fn decide(family: &[&Test], min_effect: f64, repetitions: Sides<usize>) -> Vec<Decision> {
    let can_rank =
        FAMILIES * smallest(repetitions.old, repetitions.new) * family.len() as f64 <= FAMILY_LEVEL;
    let mut probabilities = Vec::new();
    for test in family {
        let rank_probability = if can_rank { test.rank_probability } else { None };
        probabilities.push(rank_probability.or(test.probability).unwrap_or(1.0));
    }
    let mut decisions = Vec::new();
    for ((test, &probability), corrected) in family.iter().zip(&probabilities).zip(holm(&probabilities)) {
        let metric = &test.samples.metric;
        let corrected = (FAMILIES * corrected).min(1.0);
        let is_large_enough = test.change().is_none_or(|change| change.abs() >= min_effect);
        let beyond_noise = match test.change().zip(test.noise) {
            Some((change, noise)) => change.abs() > noise,
            // Counts, and metrics that were 0, have no confidence interval.
            None => probability <= SINGLE_LEVEL,
        };
        let Sides { old, new } = test.middles;
        let finding = match (corrected <= FAMILY_LEVEL, is_large_enough) {
            _ if test.finding != Finding::NotJudged => test.finding,
            (false, _) if !beyond_noise => Finding::Chance,
            (_, false) => Finding::Small,
            (false, true) => Finding::CannotTell,
            (true, true) => finding_for_change(new.adjusted > old.adjusted, metric.better),
        };
        let level = FAMILY_LEVEL / FAMILIES / family.len() as f64;
        let needed =
            || repetitions_needed(repetitions.old.min(repetitions.new), probability.min(SINGLE_LEVEL), level);
        decisions.push(Decision {
            probability: Some(probability),
            corrected: Some(corrected),
            finding,
            repetitions_needed: (finding == Finding::CannotTell).then(needed),
        });
    }
    decisions
}

/// The p-value of two numbers of events, if all events are independent.
fn p_value_if_independent(sides: &Sides<Vec<(u64, u64)>>) -> f64 {
    let Sides { old, new } = sides
        .as_ref()
        .map(|side| side.iter().fold((0, 0), |sum, (hits, cases)| (sum.0 + hits, sum.1 + cases)));
    fisher(old, new)
}

/// The mean of one side's counts, or the median of other values. A median would hide counts that are 0 in most runs.
fn middle_value(kind: &Kind, side: &[SampleValue]) -> SampleValue {
    let adjusted = average(kind, side.iter().map(|value| value.adjusted));
    SampleValue {
        measured: average(kind, side.iter().map(|value| value.measured)),
        adjusted,
        error: None,
        is_bound: is_bound(side, adjusted),
    }
}

/// The mean of counts, and the median of other values.
fn average(kind: &Kind, values: impl Iterator<Item = f64>) -> f64 {
    let values: Vec<f64> = values.collect();
    if matches!(kind, Kind::Count(_)) { mean(&values).0 } else { median(&values).unwrap_or(0.0) }
}

/// A distance as a share of the old value. `None` if the old value is 0.
fn relative_distance(distance: f64, old: f64) -> Option<f64> {
    let share = distance / old.abs();
    if share.is_finite() { Some(share) } else { None }
}

/// Finds a change from no hits to hits in all cases, or back. It counts even with few cases, because many
/// runs have only one failure.
fn all_or_nothing_change(sides: &Sides<Vec<(u64, u64)>>, better: Better) -> Finding {
    let no_hits = sides.as_ref().map(|side| side.iter().all(|&(hits, cases)| hits == 0 && cases > 0));
    let all_hits = sides.as_ref().map(|side| side.iter().all(|&(hits, cases)| hits == cases && cases > 0));
    match (no_hits.old && all_hits.new, all_hits.old && no_hits.new) {
        (true, _) => finding_for_change(true, better),
        (_, true) => finding_for_change(false, better),
        _ => Finding::NotJudged,
    }
}

/// For each run, one case that is a hit if the value is only a lower bound.
fn unreached_by_run(values: &Sides<Vec<SampleValue>>) -> Sides<Vec<(u64, u64)>> {
    values.as_ref().map(|side| side.iter().map(|value| (u64::from(value.is_bound), 1)).collect())
}

/// The finding for a metric that grew or shrank.
fn finding_for_change(grew: bool, better: Better) -> Finding {
    if grew == (better == Better::Higher) { Finding::Better } else { Finding::Worse }
}

/// The mean of the variances that the runs estimated themselves, and its degrees of freedom.
fn own_noise(samples: &Samples) -> Option<(f64, f64)> {
    let errors: Option<Vec<f64>> = samples.values.iter().flatten().map(|value| value.error).collect();
    let squares: Vec<f64> = errors?.iter().map(|error| error * error).collect();
    Some((mean(&squares).0, RUN_DEGREES_OF_FREEDOM))
}

/// An assumed variance for single runs without their own estimate. It is based on the smaller value, so that
/// a large increase does not hide itself.
fn assumed_noise(olds: &[f64], news: &[f64]) -> Option<(f64, f64)> {
    let [old] = olds else { return None };
    let [new] = news else { return None };
    let smaller = old.min(*new);
    (smaller > 0.0).then(|| ((ASSUMED_ERROR * smaller).powi(2), RUN_DEGREES_OF_FREEDOM))
}

/// If total bytes went down, growth in a single category is not a regression.
fn excuse_category_growth(rows: &mut [ComparedMetric]) {
    let mut shrank = BTreeSet::new();
    for row in rows.iter().filter(|row| row.metric.is(WIRE) && row.finding == Finding::Better) {
        shrank.insert((row.cell.clone(), row.variant.clone()));
    }
    for row in rows.iter_mut().filter(|row| row.metric.cause().is_some()) {
        if row.finding == Finding::Worse && shrank.contains(&(row.cell.clone(), row.variant.clone())) {
            row.finding = Finding::Outweighed;
        }
    }
}

#[cfg(test)]
mod tests;
