//! Compares the sustained rates of two load tests.

mod latency;

use itertools::Itertools;
use rumormill_results::{
    LimitCause, LoadResult, Metric, MetricGroup, Value,
    metric::{self, RegressionRule},
    text::list,
    units::{self, pluralize, time},
};

use self::latency::{Test, few_writes_in_baseline, have_the_same_curve, raised_limit};
use crate::{
    ComparedMetric, Diff, Finding, InvalidResults, Pairing, RateChange, SettingDifferences, Sides,
    UnmatchedMetric,
    diff::Place,
    regression::{must_be_reported_again, tolerated_losses},
};

/// By how much the default limit on latency may rise. A slower protocol must not earn a higher rate that way.
pub(crate) const LIMIT_TOLERANCE: f64 = 0.25;

/// The default tolerance in virtual time, where the search resolves the breaking point only to within 10%.
const SIMULATED_TOLERANCE: f64 = 0.15;

/// The default tolerance in real time. Repeated tests vary by this much even on a quiet machine.
const REAL_TOLERANCE: f64 = 0.25;

/// The latency curves must confirm this much of the tolerance. Requiring all of it would miss changes just beyond it.
const CURVE_TOLERANCE_FRACTION: f64 = 2.0 / 3.0;

/// Finds the changes between load tests, and adds the differences in their settings that other results can't have.
/// Also returns remarks on how far to trust the changes.
pub(crate) fn compare(
    pairing: &mut Pairing<'_>,
    min_effect: Option<f64>,
) -> Result<(Diff, Vec<String>), InvalidResults> {
    let Sides { old, new } = pairing.sides.as_ref().map(|side| side.summary);
    let is_simulated = new.conditions().iter().all(|cluster| cluster.is_simulated());
    let min_effect = min_effect.unwrap_or(if is_simulated { SIMULATED_TOLERANCE } else { REAL_TOLERANCE });
    let mut diff = Diff { repetitions: [1, 1], min_effect, ..Diff::default() };

    let mut few_writes = Vec::new();
    for (index, pair) in pairing.pairs.iter().enumerate() {
        let tests =
            Sides { old: Test::new(old, pair.rows.old.index), new: Test::new(new, pair.rows.new.index) };
        let results @ Sides { old, new } = tests.map(|test| test.result);
        let name = new.name();
        if new.status.is_valid() && new.was_disturbed() && fails_earlier(new, old, min_effect) {
            let reason = format!("The new load test of {name} was disturbed before it reached the old rate.");
            return Err(InvalidResults(vec![reason]));
        }

        add_differences(&mut pairing.settings, results);
        few_writes.extend(few_writes_in_baseline(tests));
        let finding = if new.status.is_valid() { finding(tests, min_effect) } else { Finding::NotEvaluated };
        add_metrics(&mut diff, &Place::new(index, pair), tests, finding);
        diff.variants.push(RateChange { name, old: old.sustained, new: new.sustained, finding });
    }

    let mut remarks = Vec::new();
    let unconfirmed = diff.variants.iter().filter(|change| change.finding == Finding::NotSignificant);
    if let names @ [_, ..] = &unconfirmed.map(|change| change.name.clone()).collect_vec()[..] {
        remarks.push(format!(
            "The latencies in the steps of {} don't confirm the change in the rate.",
            list(names)
        ));
    }
    if let Some(writes) = few_writes.into_iter().min() {
        remarks.push(format!(
            "The limit on convergence in OLD rests on only {}, so measure it again to catch smaller changes.",
            pluralize(writes, "write", "writes")
        ));
    }
    Ok((diff, remarks))
}

/// Adds the rates, the limit on convergence and the errors of two tests. `rate` is the finding for the sustained rate.
fn add_metrics(diff: &mut Diff, place: &Place, tests: Sides<Test<'_>>, rate: Finding) {
    let results = tests.map(|test| test.result);
    let is_valid = results.new.status.is_valid();
    for metric in
        Metric::all().filter(|&own| own.group == MetricGroup::Load && is_valid || LoadResult::is_error(own))
    {
        let is_safety = metric.regression_rule() == Some(RegressionRule::Safety);
        let Sides { old, new } = results.map(|result| result.value(metric));
        if new.is_none()
            && is_safety
            && is_valid
            && must_be_reported_again(metric, results.old.number(metric))
        {
            diff.vanished.push(UnmatchedMetric { place: place.clone(), metric });
        }
        let Some((old, new)) = old.or(is_safety.then(Value::default)).zip(new) else { continue };

        let mut row =
            ComparedMetric { is_judged: true, ..ComparedMetric::new(place, metric, Sides { old, new }) };
        let expected = old.number * results.new.writes as f64 / results.old.writes.max(1) as f64;
        if metric == metric::SUSTAINED {
            row.finding = rate;
        } else if is_safety && new.number > tolerated_losses(expected) {
            row.finding = Finding::Worse;
        } else if metric == metric::CONVERGENCE_LIMIT
            && let Some(rise) = raised_limit(tests)
        {
            row.finding = Finding::Worse;
            row.change = Some(rise);
        } else if (is_safety || metric == metric::CONVERGENCE_LIMIT) && row.rise() >= 0.0 {
            row.finding = if row.has_risen() { Finding::Small } else { Finding::Same };
        }
        diff.rows.push(row);
    }
}

fn add_differences(settings: &mut SettingDifferences, pair: Sides<&LoadResult>) {
    let thresholds = pair.map(|test| match test.step_thresholds.is_empty() {
        true => "the default".to_owned(),
        false => test.step_thresholds.iter().join(" and "),
    });
    settings.experiment_settings.extend(thresholds.difference("the step threshold"));

    // What follows depends on the outcome of the search.
    if !pair.new.status.is_valid() {
        return;
    }
    settings.experiment_settings.extend(state_difference(pair));
    if let Sides { old: Some(old), new: Some(new) } = pair.map(|test| test.growing_state) {
        let times = Sides { old, new }.map(|state| time(state.rewrite_seconds));
        settings.node_settings.extend(times.difference("the time between rewrites of a key"));
    }

    // Only method 1 has this cause with a fixed state.
    let limits_overwrites =
        pair.map(|test| test.growing_state.is_none() && test.cause == Some(LimitCause::Superseded));
    if limits_overwrites.old != limits_overwrites.new {
        settings.add_method_change("overwrites of a fixed state don't fail a step since method 2".to_owned());
    }

    if let Some(cap) = cap(pair.new)
        && pair.new.sustained < pair.old.sustained
    {
        settings
            .experiment_settings
            .insert(format!("{cap} stopped {} in NEW below its rate in OLD", pair.new.name()));
    }
}

/// Compares the rules that size the state. A cap only matters at the rates where it applies. The time between rewrites
/// follows from the measured latency, so it only matters if it gave NEW an easier test.
fn state_difference(pair: Sides<&LoadResult>) -> Option<String> {
    if let Some((old, new)) = pair.old.growing_state.zip(pair.new.growing_state)
        && old.rewrite_seconds > new.rewrite_seconds * (1.0 + LIMIT_TOLERANCE)
    {
        return Some(
            "NEW has a smaller state at the same rate, because its keys are rewritten sooner".to_owned(),
        );
    }

    let is_capped = pair
        .iter()
        .any(|test| test.growing_state.is_some_and(|state| test.highest_passing > state.capped_rate()));
    let describe = |test: &LoadResult| match test.growing_state {
        None => "fixed".to_owned(),
        Some(state) if is_capped => format!("capped at {} keys", units::count(state.keys_max as u64)),
        Some(_) => "growing with the rate".to_owned(),
    };
    pair.map(describe).difference("the state")
}

/// What ended a search before any step had failed.
const fn cap(test: &LoadResult) -> Option<&'static str> {
    match test.cause {
        None => Some("--max-rate"),
        Some(LimitCause::Capacity { .. }) => Some("the machine's capacity"),
        Some(_) => None,
    }
}

fn finding(Sides { old, new }: Sides<Test<'_>>, min_effect: f64) -> Finding {
    // Such a test has no limit, wherever it stopped.
    let has_plateau = |test: Test<'_>| test.result.cause == Some(LimitCause::Plateau);
    let (lower, higher, finding) = if has_plateau(old) && has_plateau(new) {
        return Finding::Same;
    } else if fails_earlier(new.result, old.result, min_effect) {
        (new, old, Finding::Worse)
    } else if fails_earlier(old.result, new.result, min_effect) {
        (old, new, Finding::Better)
    } else if old.result.sustained == new.result.sustained {
        return Finding::Same;
    } else {
        return Finding::Small;
    };

    // A test that was capped or disturbed says nothing about higher rates.
    if cap(lower.result).is_some() || has_plateau(lower) || lower.result.was_disturbed() {
        Finding::NotEvaluated
    } else if have_the_same_curve(lower, higher, CURVE_TOLERANCE_FRACTION * min_effect) {
        Finding::NotSignificant
    } else {
        finding
    }
}

/// Whether the breaking point of `one` is clearly below that of `other`. The geometric midpoints of the two
/// ranges must differ by more than `min_effect`, and each must be outside the other range. The sustained rate must be
/// lower too.
fn fails_earlier(one: &LoadResult, other: &LoadResult, min_effect: f64) -> bool {
    let [[low, high], [other_low, other_high]] = [one, other].map(|variant| match variant.lowest_failing {
        Some(high) if variant.confirmed => [variant.highest_passing, high],
        _ => [variant.sustained; 2],
    });
    let middle = (low * high).sqrt();
    let other_middle = (other_low * other_high).sqrt();
    let is_apart = middle < other_middle * (1.0 - min_effect) && middle < other_low && high < other_middle;
    is_apart && one.sustained < other.sustained
}
