//! Compares the sustained rates of two load tests.

mod latency;

use itertools::Itertools;
use rumormill_report::{
    Layout, Table,
    layout::{Block, Fact, describe_clusters, with_warning_markers},
};
use rumormill_results::{
    Check, LimitCause, LoadResult, Metric, Run, Summary, Threshold, ThresholdResult, Value, Warning,
    metric::{self, RegressionRule},
    text::list,
    units::{self, NO_VALUE, pluralize, time, write_rate},
};
use rumormill_scenario::Protocols;
use serde::Serialize;

use self::latency::{Test, few_writes_in_baseline, have_the_same_curve, raised_limit};
use crate::{
    Conclusion, Failures, Finding, InvalidResults, SettingDifferences, Sides, comparable::NamePairs,
    failures::Outcomes, regression::must_be_reported_again,
};

/// By how much the default limit on latency may rise. A slower protocol must not earn a higher rate that way.
const LIMIT_TOLERANCE: f64 = 0.25;

/// The default tolerance in virtual time, where the search resolves the breaking point only to within 10%.
const SIMULATED_TOLERANCE: f64 = 0.15;

/// The default tolerance in real time. Repeated tests vary by this much even on a quiet machine.
const REAL_TOLERANCE: f64 = 0.25;

/// The latency curves must confirm this much of the tolerance. Requiring all of it would miss changes just beyond it.
const CURVE_TOLERANCE_FRACTION: f64 = 2.0 / 3.0;

/// A comparison of two load tests.
#[derive(Clone, Debug)]
pub struct LoadComparison {
    /// The conclusion.
    pub conclusion: Conclusion,
    /// The rates of both tests.
    pub diff: LoadDiff,
    /// The differences between the scenarios.
    pub settings: SettingDifferences,
    /// What failed.
    pub failures: Failures,
    /// The table, thresholds, warnings and status.
    pub layout: Layout,
}

/// The differences between two load tests.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LoadDiff {
    /// The rows that both tests have.
    pub variants: Vec<RateChange>,
}

/// The sustained rate of one row in two tests.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RateChange {
    /// The name of the row.
    pub name: String,
    /// The old rate in writes per second.
    pub old: f64,
    /// The new rate in writes per second.
    pub new: f64,
    /// Whether the breaking point moved by more than the tolerance.
    pub finding: Finding,
}

/// The name of a row, and its result in both tests.
type Pair<'a> = (String, Sides<&'a LoadResult>);

impl LoadComparison {
    /// Compares the sustained rates with a relative tolerance of `min_effect`. A threshold overrides the
    /// tolerance for the rows it selects.
    ///
    /// # Errors
    /// If a test is invalid, or a disturbance may have hidden a regression.
    pub fn new(
        old: &Summary,
        new: &Summary,
        min_effect: Option<f64>,
        thresholds: &[Threshold],
        protocols: &Protocols,
    ) -> Result<Self, InvalidResults> {
        if let Some((side, _)) = [("old", old), ("new", new)].iter().find(|(_, test)| !test.status.is_valid())
        {
            return Err(InvalidResults(vec![format!("The {side} load test is invalid or ended early.")]));
        }

        let tests = Sides { old, new };
        let pairs = pairs(tests);
        let settings = setting_differences(tests, &pairs, protocols);
        let is_comparable = settings.experiment_settings.is_empty();
        let is_simulated = new.conditions().iter().all(|cluster| cluster.is_simulated());
        let min_effect =
            min_effect.unwrap_or(if is_simulated { SIMULATED_TOLERANCE } else { REAL_TOLERANCE });
        let is_doubtful =
            |(_, pair): &&Pair<'_>| pair.new.was_disturbed() && fails_earlier(pair.new, pair.old, min_effect);
        if let Some((name, _)) = pairs.iter().find(is_doubtful) {
            return Err(InvalidResults(vec![format!(
                "The new load test of {name} was disturbed before it reached the old rate."
            )]));
        }

        let changes = pairs.iter().map(|(name, pair)| RateChange {
            name: name.clone(),
            old: pair.old.sustained,
            new: pair.new.sustained,
            finding: if is_comparable {
                finding(with_steps(tests, *pair), min_effect)
            } else {
                Finding::NotEvaluated
            },
        });
        let diff = LoadDiff { variants: changes.collect() };

        let mut layout = layout(tests, &pairs, &diff, &settings);
        let mut conclusion = Conclusion::NotComparable;
        let mut failures = Failures::default();
        if is_comparable {
            let mut outcomes = evaluate(thresholds, tests, &pairs, &diff.variants);
            outcomes.add_vanished_rows(&settings.vanished_rows);
            conclusion = Conclusion::from_thresholds(&outcomes.results);
            layout.thresholds = outcomes.results;
            failures = outcomes.failures;
        }

        let is_worse = diff.variants.iter().any(|change| change.finding == Finding::Worse);
        let worse = Vec::from_iter(is_worse.then(|| metric::SUSTAINED.name()));
        layout.status = conclusion.status(!thresholds.is_empty());
        layout.title = conclusion.describe(&failures, &worse);
        let remarks = [conclusion.remedy(&failures), unconfirmed(&diff), noisy_baseline(tests, &pairs)];
        layout.remark = remarks.iter().filter(|remark| !remark.is_empty()).join(" ");
        if let Some(outcome) = settings.outdated_baseline() {
            (layout.title, layout.remark) = outcome;
        }
        Ok(Self { conclusion, diff, settings, failures, layout })
    }
}

/// Explains the changes that the latency curves don't confirm. Empty if there are none.
fn unconfirmed(diff: &LoadDiff) -> String {
    let changes = diff.variants.iter().filter(|change| change.finding == Finding::NotSignificant);
    match &changes.map(|change| change.name.clone()).collect_vec()[..] {
        [] => String::new(),
        names => {
            format!("The latencies in the steps of {} don't confirm the change in the rate.", list(names))
        }
    }
}

fn noisy_baseline(tests: Sides<&Summary>, pairs: &[Pair<'_>]) -> String {
    let writes = pairs.iter().filter_map(|(_, pair)| few_writes_in_baseline(with_steps(tests, *pair))).min();
    writes.map_or_else(String::new, |writes| {
        format!(
            "The limit on convergence in OLD rests on only {}, so measure it again to catch smaller changes.",
            pluralize(writes, "write", "writes")
        )
    })
}

fn pairs(tests: Sides<&Summary>) -> Vec<Pair<'_>> {
    let names = tests.map(|test| test.load_tests().iter().map(LoadResult::name).collect());
    let name_pairs = NamePairs::new(&names, "variant", &mut Vec::new());

    let mut pairs = Vec::new();
    for new in tests.new.load_tests() {
        let Some(name) = name_pairs.new.get(&new.name()) else { continue };
        let old = tests.old.load_tests().iter().find(|old| name_pairs.old.get(&old.name()) == Some(name));
        pairs.extend(old.map(|old| (name.clone(), Sides { old, new })));
    }
    pairs
}

/// Applies the rules for ordinary runs to each pair, and adds the differences that only load tests can have.
fn setting_differences(
    tests: Sides<&Summary>,
    pairs: &[Pair<'_>],
    protocols: &Protocols,
) -> SettingDifferences {
    let mut settings = SettingDifferences::default();
    let old_rows = tests.old.load_tests().iter().map(LoadResult::name);
    settings.vanished_rows =
        old_rows.filter(|row| pairs.iter().all(|(_, pair)| pair.old.name() != *row)).collect();

    let points = tests
        .map(|summary| summary.load_tests().iter().map(|test| test.point.to_string()).unique().collect_vec());
    NamePairs::new(&points, "sweep point", &mut settings.experiment_settings);

    for (name, pair) in pairs {
        match as_run(tests.old, pair.old).zip(as_run(tests.new, pair.new)) {
            Some((old, new)) => settings.add(&old, &new, protocols),
            None => settings
                .experiment_settings
                .push(format!("the settings of {name} are unknown, so measure it again")),
        }

        let thresholds = pair.map(|test| match test.step_thresholds.is_empty() {
            true => "the default".to_owned(),
            false => test.step_thresholds.iter().join(" and "),
        });
        settings.experiment_settings.extend(thresholds.difference("the step threshold"));

        settings.experiment_settings.extend(state_difference(*pair));

        // Only method 1 has this cause with a fixed state.
        let limits_overwrites =
            pair.map(|test| test.growing_state.is_none() && test.cause == Some(LimitCause::Superseded));
        if limits_overwrites.old != limits_overwrites.new {
            settings
                .add_method_change("overwrites of a fixed state don't fail a step since method 2".to_owned());
        }

        if let Some(cap) = cap(pair.new)
            && pair.new.sustained < pair.old.sustained
        {
            settings.experiment_settings.push(format!("{cap} stopped {name} in NEW below its rate in OLD"));
        }
    }
    settings.deduplicate();
    settings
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

/// The reported step with the settings of the whole test, because the search chose its rate, keys and duration.
fn as_run(summary: &Summary, test: &LoadResult) -> Option<Run> {
    let mut run = summary.reported_step(test)?.restore_run(summary.runs.get(test.row?)?)?;
    run.origin.changed_settings.clone_from(&test.changed_settings);
    run.conditions.measured_seconds = 0.0;
    Some(run)
}

/// What ended a search before any step had failed.
const fn cap(test: &LoadResult) -> Option<&'static str> {
    match test.cause {
        None => Some("--max-rate"),
        Some(LimitCause::Capacity { .. }) => Some("the machine's capacity"),
        Some(_) => None,
    }
}

const fn with_steps<'a>(summaries: Sides<&'a Summary>, pair: Sides<&'a LoadResult>) -> Sides<Test<'a>> {
    Sides {
        old: Test { summary: summaries.old, result: pair.old },
        new: Test { summary: summaries.new, result: pair.new },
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

fn evaluate(
    thresholds: &[Threshold],
    tests: Sides<&Summary>,
    pairs: &[Pair<'_>],
    changes: &[RateChange],
) -> Outcomes {
    let selects = |threshold: &Threshold, (_, pair): &Pair<'_>| {
        pair.new.point.is_selected(&pair.new.variant, threshold.selector())
    };

    let mut outcomes = Outcomes::default();
    for threshold in thresholds {
        let metric = threshold.metric();
        let checks = pairs.iter().filter(|pair| selects(threshold, pair)).map(|(name, pair)| {
            let Sides { old, new } = pair.map(|test| test.number(metric).map(Value::exact));
            if threshold.is_change() {
                return Check::of_change(name.clone(), threshold, old, new);
            }
            let passed = new.is_some_and(|value| threshold.accepts(value.number, false));
            Check::new(name.clone(), passed, new, metric.unit)
        });
        outcomes.add_threshold(metric, ThresholdResult::new(threshold, checks.collect()));
    }

    let safety = Metric::all().filter(|metric| metric.regression_rule() == Some(RegressionRule::Safety));
    for metric in [metric::SUSTAINED, metric::CONVERGENCE_LIMIT].into_iter().chain(safety) {
        let (mut worse, mut vanished) = (Vec::new(), Vec::new());
        for (pair, rate) in pairs.iter().zip(changes) {
            if thresholds.iter().any(|one| one.tolerates(metric) && selects(one, pair)) {
                continue;
            }

            let Sides { old, new } = pair.1;
            let regressed_value = match metric {
                metric::SUSTAINED => (rate.finding == Finding::Worse).then_some(new.sustained),
                metric::CONVERGENCE_LIMIT => raised_limit(with_steps(tests, pair.1)),
                _ => new.number(metric).filter(|count| *count > tolerated_losses(pair.1, metric)),
            };
            let failure = |value: Option<f64>| {
                Check::new(rate.name.clone(), false, value.map(Value::exact), metric.unit)
            };
            if regressed_value.is_some() {
                worse.push(failure(regressed_value));
            } else if must_be_reported_again(metric, old.number(metric)) && new.number(metric).is_none() {
                vanished.push(failure(None));
            }
        }
        outcomes.add_regression(&metric.name(), worse);
        outcomes.add_vanished(&metric.name(), vanished);
    }
    outcomes
}

/// Twice the old losses per write, plus three standard deviations of a Poisson count. That is 0 if the old test lost
/// nothing.
fn tolerated_losses(Sides { old, new }: Sides<&LoadResult>, metric: Metric) -> f64 {
    let expected = old.number(metric).unwrap_or(0.0) * new.writes as f64 / old.writes.max(1) as f64;
    2.0 * expected + 3.0 * expected.sqrt()
}

fn layout(
    tests: Sides<&Summary>,
    pairs: &[Pair<'_>],
    diff: &LoadDiff,
    settings: &SettingDifferences,
) -> Layout {
    let clusters: Vec<_> = tests.iter().flat_map(|test| test.conditions()).collect();
    let mut conditions = describe_clusters(&clusters);
    conditions.extend(settings.facts());

    let limits = pairs.iter().filter_map(|(_, pair)| {
        Sides { old: pair.old.convergence_limit?, new: pair.new.convergence_limit? }
            .map(time)
            .difference("convergence-limit")
    });
    let rewrites = pairs.iter().filter_map(|(_, pair)| {
        Sides { old: pair.old.growing_state?, new: pair.new.growing_state? }
            .map(|state| time(state.rewrite_seconds))
            .difference("the time between rewrites of a key")
    });
    conditions.extend(limits.chain(rewrites).unique().map(|line| Fact::new("differs", line)));

    let warnings = warnings(tests);
    let mut table = Table::new("sustained writes/s", ["finding", "change", "old", "new", "highest passing"]);
    for ((name, pair), change) in pairs.iter().zip(&diff.variants) {
        let Sides { old, new } = pair;
        let sides = [format!("old {}", old.name()), format!("new {}", new.name())];

        let cells = vec![
            change.finding.to_string(),
            if change.old > 0.0 { units::change(change.new / change.old - 1.0) } else { NO_VALUE.to_owned() },
            old.show_sustained(),
            new.show_sustained(),
            format!("{} → {}", write_rate(old.highest_passing), write_rate(new.highest_passing)),
        ];
        table.row(&with_warning_markers(name, &sides, &warnings), change.finding.tone(), cells);
    }

    Layout { conditions, blocks: vec![Block::Table(table)], warnings, ..Layout::default() }
}

/// The warnings of both tests, merged by code and severity.
fn warnings(tests: Sides<&Summary>) -> Vec<Warning> {
    let mut merged: Vec<Warning> = Vec::new();
    for (side, test) in [("old", tests.old), ("new", tests.new)] {
        for warning in &test.warnings {
            let rows = warning.rows.iter().map(|row| format!("{side} {row}"));
            match merged
                .iter_mut()
                .find(|known| known.code == warning.code && known.invalidates == warning.invalidates)
            {
                Some(known) => {
                    known.text_varies |= warning.text_varies || known.text != warning.text;
                    known.rows.extend(rows);
                }
                None => merged.push(Warning { rows: rows.collect(), ..warning.clone() }),
            }
        }
    }
    merged
}
