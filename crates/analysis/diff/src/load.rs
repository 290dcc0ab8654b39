//! Compares the sustained rates of two load tests.

use std::collections::BTreeSet;

use rumormill_protocol::{Unit, units};
use rumormill_report::{
    Layout, Table,
    layout::{Block, Fact, describe_clusters, title, with_warning_markers},
};
use rumormill_results::{
    Check, LoadResult, Metric, Status, Summary, Threshold, ThresholdResult, Value, Warning,
    format::{NO_VALUE, distinct, time, write_rate},
    metric,
};
use serde::Serialize;

use crate::{
    Conclusion, Failures, Finding, InvalidResults, Sides, comparable::NamePairs, failures::Outcomes,
    regression::DATA_LOSSES, thresholds::change,
};

/// By how much the default limit on latency may rise. A slower protocol must not earn a higher rate that way.
const LIMIT_TOLERANCE: f64 = 0.25;

/// The default tolerance in virtual time, where the search resolves the breaking point only to within 10%.
const SIMULATED_TOLERANCE: f64 = 0.15;

/// The default tolerance in real time. Repeated tests vary by this much even on a quiet machine.
const REAL_TOLERANCE: f64 = 0.25;

/// Setting prefixes that may differ between comparable tests. Link rates and CPU cost are included because
/// they are part of a node's capacity.
const NODE_CAPACITY_KEYS: [&str; 4] =
    ["node.", "network.rate=", "network.downlink_rate=", "cluster.cpu_per_packet="];

/// A comparison of two load tests.
#[derive(Clone, Debug)]
pub struct LoadComparison {
    /// The conclusion.
    pub conclusion: Conclusion,
    /// The rates of both tests.
    pub diff: LoadDiff,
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
    /// Settings that only the old test has.
    pub old_settings: Vec<String>,
    /// Settings that only the new test has.
    pub new_settings: Vec<String>,
    /// The differences in the cluster, the network and the workload, which make the tests incomparable.
    pub reasons: Vec<String>,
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
    /// If a test ended early, or a disturbance may have hidden a regression.
    pub fn new(
        old: &Summary,
        new: &Summary,
        min_effect: Option<f64>,
        thresholds: &[Threshold],
    ) -> Result<Self, InvalidResults> {
        if let Some((side, _)) =
            [("old", old), ("new", new)].iter().find(|(_, test)| test.status == Status::Invalid)
        {
            return Err(InvalidResults(vec![format!("The {side} load test ended early.")]));
        }

        let tests = Sides { old, new };
        let pairs = pairs(tests);
        let reasons = incomparable(tests, &pairs);
        let is_simulated = new.conditions().iter().all(|cluster| cluster.backend.has_virtual_time());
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
            finding: if reasons.is_empty() { finding(*pair, min_effect) } else { Finding::NotEvaluated },
        });
        let diff = LoadDiff {
            variants: changes.collect(),
            old_settings: only_in(old, new),
            new_settings: only_in(new, old),
            reasons,
        };

        let mut layout = layout(tests, &pairs, &diff);
        let mut conclusion = Conclusion::NotComparable;
        let mut failures = Failures::default();
        if diff.reasons.is_empty() {
            let mut outcomes = evaluate(thresholds, &pairs, &diff.variants);
            outcomes.add_vanished_rows(&vanished_rows(old, &pairs));
            conclusion = Conclusion::from_thresholds(&outcomes.results);
            layout.thresholds = outcomes.results;
            failures = outcomes.failures;
        }

        let is_worse = diff.variants.iter().any(|change| change.finding == Finding::Worse);
        let worse = Vec::from_iter(is_worse.then(|| metric::SUSTAINED.name()));
        layout.status = conclusion.status(!thresholds.is_empty());
        layout.blocks.push(Block::Facts(vec![conclusion.fact(&failures, &worse)]));
        Ok(Self { conclusion, diff, failures, layout })
    }
}

fn pairs(tests: Sides<&Summary>) -> Vec<Pair<'_>> {
    let names = tests.map(|test| test.load.iter().map(LoadResult::name).collect());
    let name_pairs = NamePairs::new(&names, "variant", &mut Vec::new());

    let mut pairs = Vec::new();
    for new in &tests.new.load {
        let Some(name) = name_pairs.new.get(&new.name()) else { continue };
        let old = tests.old.load.iter().find(|old| name_pairs.old.get(&old.name()) == Some(name));
        pairs.extend(old.map(|old| (name.clone(), Sides { old, new })));
    }
    pairs
}

/// The rows of the old test that have no counterpart.
fn vanished_rows(old: &Summary, pairs: &[Pair<'_>]) -> Vec<String> {
    let labels = old.load.iter().map(LoadResult::name);
    labels.filter(|label| pairs.iter().all(|(_, pair)| pair.old.name() != *label)).collect()
}

/// The differences that make a comparison meaningless.
fn incomparable(tests: Sides<&Summary>, pairs: &[Pair<'_>]) -> Vec<String> {
    let mut reasons = Vec::new();
    for (_, pair) in pairs {
        let thresholds = pair.map(|test| match test.step_thresholds.is_empty() {
            true => "the default".to_owned(),
            false => Vec::from_iter(test.step_thresholds.clone()).join(" and "),
        });
        reasons.extend(thresholds.difference("the step threshold"));

        let rows = [tests.old.reported_step(pair.old), tests.new.reported_step(pair.new)];
        let [Some(old), Some(new)] = rows.map(|row| row?.cluster()) else { continue };
        reasons.extend(Sides { old: old.nodes, new: new.nodes }.difference("cluster.nodes"));
        reasons.extend(Sides { old: old.backend, new: new.backend }.difference("the backend"));

        // Fidelities may differ between variants, because not all protocols use QUIC.
        if let (Some(old), Some(new)) = (&old.fidelity, &new.fidelity)
            && pair.old.variant == pair.new.variant
        {
            reasons.extend(Sides { old, new }.difference("fidelity"));
        }
    }

    for (side, test, other) in [("OLD", tests.old, tests.new), ("NEW", tests.new, tests.old)] {
        let settings = only_in(test, other).into_iter().filter(|setting| !is_node_setting(setting));
        let points = &cluster_points(test) - &cluster_points(other);
        reasons.extend(settings.chain(points).map(|setting| format!("only {side} has {setting}")));
    }
    distinct(reasons)
}

fn is_node_setting(setting: &str) -> bool {
    NODE_CAPACITY_KEYS.iter().any(|key| setting.starts_with(key))
}

/// The test's sweep points, ignoring `node.*` parameters.
fn cluster_points(test: &Summary) -> BTreeSet<String> {
    let points = test.load.iter().map(|row| row.point.without_node_settings());
    points.map(|point| point.to_string()).filter(|point| !point.is_empty()).collect()
}

fn finding(Sides { old, new }: Sides<&LoadResult>, min_effect: f64) -> Finding {
    let (lower, finding) = if fails_earlier(new, old, min_effect) {
        (new, Finding::Worse)
    } else if fails_earlier(old, new, min_effect) {
        (old, Finding::Better)
    } else if old.sustained == new.sustained {
        return Finding::Same;
    } else {
        return Finding::Small;
    };

    // A test that stopped at `--max-rate` or was disturbed says nothing about higher rates.
    if lower.cause.is_none() || lower.was_disturbed() { Finding::NotEvaluated } else { finding }
}

/// Whether the breaking point of `one` is clearly below that of `other`. The geometric midpoints of the two
/// ranges must differ by more than `min_effect`, and each must be outside the other range.
fn fails_earlier(one: &LoadResult, other: &LoadResult, min_effect: f64) -> bool {
    let [[low, high], [other_low, other_high]] = [one, other].map(|variant| match variant.lowest_failing {
        Some(high) if variant.confirmed => [variant.highest_passing, high],
        _ => [variant.sustained; 2],
    });
    let middle = (low * high).sqrt();
    let other_middle = (other_low * other_high).sqrt();
    middle < other_middle * (1.0 - min_effect) && middle < other_low && high < other_middle
}

fn evaluate(thresholds: &[Threshold], pairs: &[Pair<'_>], changes: &[RateChange]) -> Outcomes {
    let selects = |threshold: &Threshold, (_, pair): &Pair<'_>| {
        pair.new.point.is_selected(&pair.new.variant, threshold.selector())
    };

    let mut outcomes = Outcomes::default();
    for threshold in thresholds {
        let metric = threshold.metric();
        let checks = pairs.iter().filter(|pair| selects(threshold, pair)).map(|(name, pair)| {
            let Sides { old, new } = pair.map(|test| test.number(metric).map(Value::exact));
            let (value, unit) = match threshold.is_change() {
                true => (old.zip(new).map(|(old, new)| change(old, new)), Unit::Fraction),
                false => (new, metric.unit),
            };
            Check::new(
                name.clone(),
                value.is_some_and(|value| threshold.accepts(value.number, false)),
                value,
                unit,
            )
        });
        outcomes.add_threshold(&metric.name(), ThresholdResult::new(threshold, checks.collect()));
    }

    for metric in [metric::SUSTAINED, metric::CONVERGENCE_LIMIT].into_iter().chain(DATA_LOSSES) {
        let (mut worse, mut vanished) = (Vec::new(), Vec::new());
        for (pair, rate) in pairs.iter().zip(changes) {
            if thresholds.iter().any(|one| one.tolerates(metric) && selects(one, pair)) {
                continue;
            }

            let Sides { old, new } = pair.1;
            let regressed_value = match metric {
                metric::SUSTAINED => (rate.finding == Finding::Worse).then_some(new.sustained),
                metric::CONVERGENCE_LIMIT => raised_limit(pair.1),
                _ => new.number(metric).filter(|count| *count > tolerated_losses(pair.1, metric)),
            };
            let failure = |value: Option<f64>| {
                Check::new(rate.name.clone(), false, value.map(Value::exact), metric.unit)
            };
            if regressed_value.is_some() {
                worse.push(failure(regressed_value));
            } else if old.number(metric).is_some() && new.number(metric).is_none() {
                vanished.push(failure(None));
            }
        }
        outcomes.add_regression(&metric.name(), worse);
        outcomes.add_vanished(&metric.name(), vanished);
    }
    outcomes
}

/// The new convergence limit, if it rose too much. The shared one alone would hide a slowdown of a fast variant.
fn raised_limit(pair: Sides<&LoadResult>) -> Option<f64> {
    let limits = [pair.map(|test| test.convergence_limit), pair.map(|test| test.own_convergence_limit)];
    limits.into_iter().find_map(|Sides { old, new }| (new? > old? * (1.0 + LIMIT_TOLERANCE)).then_some(new?))
}

/// Twice the old losses per write, plus three standard deviations of a Poisson count. That is 0 if the old test lost
/// nothing.
fn tolerated_losses(Sides { old, new }: Sides<&LoadResult>, metric: Metric) -> f64 {
    let expected = old.number(metric).unwrap_or(0.0) * new.writes as f64 / old.writes.max(1) as f64;
    2.0 * expected + 3.0 * expected.sqrt()
}

fn layout(tests: Sides<&Summary>, pairs: &[Pair<'_>], diff: &LoadDiff) -> Layout {
    let clusters: Vec<_> = tests.iter().flat_map(|test| test.conditions()).collect();
    let mut conditions = describe_clusters(&clusters);
    conditions.extend(diff.reasons.iter().map(|reason| Fact::new("differs", reason)));
    for (side, settings) in [("OLD", &diff.old_settings), ("NEW", &diff.new_settings)] {
        let node_settings = settings.iter().filter(|setting| is_node_setting(setting));
        conditions
            .extend(node_settings.map(|setting| Fact::new("differs", format!("only {side} has {setting}"))));
    }

    let limits = pairs.iter().filter_map(|(_, pair)| {
        Sides { old: pair.old.convergence_limit?, new: pair.new.convergence_limit? }
            .map(time)
            .difference("convergence-limit")
    });
    conditions.extend(distinct(limits).iter().map(|line| Fact::new("differs", line)));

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
        table.finding(&with_warning_markers(name, &sides, &warnings), change.finding.tone(), cells);
    }

    let names: Vec<_> = pairs.iter().map(|(_, pair)| pair.new.variant.as_str()).collect();
    Layout {
        title: title("Change in the sustained rate of", &names, &clusters, &[], &tests.new.scenario),
        conditions,
        blocks: vec![Block::Table(table)],
        leads_with_findings: true,
        warnings,
        ..Layout::default()
    }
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

/// The settings of `test` that `other` doesn't share.
fn only_in(test: &Summary, other: &Summary) -> Vec<String> {
    let settings = |summary: &Summary| -> BTreeSet<_> {
        summary.load.iter().flat_map(|test| test.changed_settings.clone()).collect()
    };
    Vec::from_iter(&settings(test) - &settings(other))
}
