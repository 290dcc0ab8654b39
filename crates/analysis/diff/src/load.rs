//! Compares the sustained rates of two load tests.

use std::collections::BTreeSet;

use rumormill_load::{Bottleneck, LimitCause, LoadResult, RateThreshold, VariantLoad, rate};
use rumormill_protocol::{Unit, units};
use rumormill_report::{
    Layout, Table,
    format::NO_VALUE,
    layout::{Block, Fact, describe_clusters, title, with_warning_markers},
    summary::{Check, Point, ThresholdResult, Value, Warning},
};
use serde::Serialize;

use crate::{
    Conclusion, Failures, Finding, InvalidResults, Sides, comparable::NamePairs, failures::Outcomes,
};

/// The name of the only metric that is compared.
const SUSTAINED: &str = "sustained";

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
type Pair<'a> = (String, Sides<&'a VariantLoad>);

impl LoadComparison {
    /// Compares the sustained rates with a relative tolerance of `min_effect`. A threshold overrides the
    /// tolerance for the rows it selects.
    ///
    /// # Errors
    /// If a test ended early.
    pub fn new(
        old: &LoadResult,
        new: &LoadResult,
        min_effect: Option<f64>,
        thresholds: &[RateThreshold],
    ) -> Result<Self, InvalidResults> {
        if !old.finished || !new.finished {
            let side = if old.finished { "new" } else { "old" };
            return Err(InvalidResults(vec![format!("The {side} load test ended early.")]));
        }

        let tests = Sides { old, new };
        let pairs = pairs(tests);
        let reasons = incomparable(tests, &pairs);
        let changes = pairs.iter().map(|(name, pair)| RateChange {
            name: name.clone(),
            old: pair.old.sustained_writes_per_second,
            new: pair.new.sustained_writes_per_second,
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
        let worse = Vec::from_iter(is_worse.then(|| SUSTAINED.to_owned()));
        layout.status = conclusion.status(!thresholds.is_empty());
        layout.blocks.push(Block::Facts(vec![conclusion.fact(&failures, &worse)]));
        Ok(Self { conclusion, diff, failures, layout })
    }
}

fn pairs(tests: Sides<&LoadResult>) -> Vec<Pair<'_>> {
    let names = tests.map(|test| test.variants.iter().map(VariantLoad::label).collect());
    let name_pairs = NamePairs::new(&names, "variant", &mut Vec::new());

    let mut pairs = Vec::new();
    for new in &tests.new.variants {
        let Some(name) = name_pairs.new.get(&new.label()) else { continue };
        let old = tests.old.variants.iter().find(|old| name_pairs.old.get(&old.label()) == Some(name));
        pairs.extend(old.map(|old| (name.clone(), Sides { old, new })));
    }
    pairs
}

/// The rows of the old test that have no counterpart.
fn vanished_rows(old: &LoadResult, pairs: &[Pair<'_>]) -> Vec<String> {
    let labels = old.variants.iter().map(VariantLoad::label);
    labels.filter(|label| pairs.iter().all(|(_, pair)| pair.old.label() != *label)).collect()
}

/// The differences that make a comparison meaningless.
fn incomparable(tests: Sides<&LoadResult>, pairs: &[Pair<'_>]) -> Vec<String> {
    let mut facts = vec![
        ("cluster.nodes", tests.map(|test| test.nodes.to_string())),
        ("workload.write_bytes", tests.map(|test| test.write_bytes.to_string())),
        ("the step threshold", tests.map(|test| Vec::from_iter(test.step_thresholds.clone()).join(" and "))),
    ];

    facts.extend(pairs.iter().map(|(_, pair)| ("the backend", pair.map(|row| row.backend.to_string()))));
    // Fidelities may differ between variants, because not all protocols use QUIC.
    for (_, pair) in pairs.iter().filter(|(_, pair)| pair.old.name == pair.new.name) {
        let fidelities = pair.map(|row| row.conditions.as_ref()?.fidelity.clone());
        if let Sides { old: Some(old), new: Some(new) } = fidelities {
            facts.push(("fidelity", Sides { old, new }));
        }
    }

    facts.dedup();
    facts.retain(|(_, sides)| sides.old != sides.new);
    let mut reasons: Vec<_> = facts
        .iter()
        .map(|(what, Sides { old, new })| format!("{what} is {old} in OLD and {new} in NEW"))
        .collect();

    for (side, test, other) in [("OLD", tests.old, tests.new), ("NEW", tests.new, tests.old)] {
        let settings = only_in(test, other).into_iter().filter(|setting| !is_node_setting(setting));
        let points = &cluster_points(test) - &cluster_points(other);
        reasons.extend(settings.chain(points).map(|setting| format!("only {side} has {setting}")));
    }
    reasons
}

fn is_node_setting(setting: &str) -> bool {
    NODE_CAPACITY_KEYS.iter().any(|key| setting.starts_with(key))
}

/// The test's sweep points, ignoring `node.*` parameters.
fn cluster_points(test: &LoadResult) -> BTreeSet<String> {
    let points = test
        .variants
        .iter()
        .map(|row| Point::from_iter(row.point.pairs().filter(|(key, _)| !key.starts_with("node."))));
    points.map(|point| point.to_string()).filter(|point| !point.is_empty()).collect()
}

fn finding(Sides { old, new }: Sides<&VariantLoad>, min_effect: Option<f64>) -> Finding {
    let min_effect = min_effect.unwrap_or(if new.backend.has_virtual_time() {
        SIMULATED_TOLERANCE
    } else {
        REAL_TOLERANCE
    });
    let (lower, finding) = if fails_earlier(new, old, min_effect) {
        (new, Finding::Worse)
    } else if fails_earlier(old, new, min_effect) {
        (old, Finding::Better)
    } else if old.sustained_writes_per_second == new.sustained_writes_per_second {
        return Finding::Same;
    } else {
        return Finding::Small;
    };

    // A test that found no bottleneck says nothing about higher rates.
    let is_open_ended =
        lower.limited_by == Bottleneck::None || matches!(lower.cause, Some(LimitCause::Invalidated { .. }));
    if is_open_ended { Finding::NotEvaluated } else { finding }
}

/// Whether the breaking point of `one` is clearly below that of `other`. The geometric midpoints of the two
/// ranges must differ by more than `min_effect`, and each must be outside the other range.
fn fails_earlier(one: &VariantLoad, other: &VariantLoad, min_effect: f64) -> bool {
    let [[low, high], [other_low, other_high]] = [one, other].map(|variant| match variant.breaking_point {
        Some(range) if variant.confirmed => range,
        _ => [variant.sustained_writes_per_second; 2],
    });
    let middle = (low * high).sqrt();
    let other_middle = (other_low * other_high).sqrt();
    middle < other_middle * (1.0 - min_effect) && middle < other_low && high < other_middle
}

fn evaluate(thresholds: &[RateThreshold], pairs: &[Pair<'_>], changes: &[RateChange]) -> Outcomes {
    let rows = pairs.iter().map(|(_, pair)| pair.new).zip(changes);
    let selects =
        |threshold: &RateThreshold, row: &VariantLoad| row.point.is_selected(&row.name, &threshold.selector);
    let check = |change: &RateChange, passed| {
        Check::new(change.name.clone(), passed, Some(Value::exact(change.new)), Unit::Count)
    };

    let mut outcomes = Outcomes::default();
    for threshold in thresholds {
        let selected = rows.clone().filter(|(row, _)| selects(threshold, row));
        let checks = selected.map(|(_, change)| check(change, threshold.accepts(change.new, change.old)));
        outcomes.add_threshold(SUSTAINED, ThresholdResult::new(threshold, checks.collect()));
    }

    let regressions = rows.filter(|(row, change)| {
        change.finding == Finding::Worse && !thresholds.iter().any(|threshold| selects(threshold, row))
    });
    outcomes.add_regression(SUSTAINED, regressions.map(|(_, change)| check(change, false)).collect());
    outcomes
}

fn layout(tests: Sides<&LoadResult>, pairs: &[Pair<'_>], diff: &LoadDiff) -> Layout {
    let clusters: Vec<_> =
        tests.iter().flat_map(|test| &test.variants).filter_map(|row| row.conditions.as_ref()).collect();
    let mut conditions = describe_clusters(&clusters);
    conditions.extend(diff.reasons.iter().map(|reason| Fact::new("differs", reason)));
    for (side, settings) in [("OLD", &diff.old_settings), ("NEW", &diff.new_settings)] {
        let node_settings = settings.iter().filter(|setting| is_node_setting(setting));
        conditions
            .extend(node_settings.map(|setting| Fact::new("differs", format!("only {side} has {setting}"))));
    }

    let warnings = warnings(tests);
    let mut table = Table::new("sustained writes/s", ["finding", "change", "old", "new", "fails between"]);
    for ((name, pair), change) in pairs.iter().zip(&diff.variants) {
        let Sides { old, new } = pair;
        let sides = [format!("old {}", old.label()), format!("new {}", new.label())];
        let ranges =
            pair.map(|row| row.breaking_point.map_or(NO_VALUE.to_owned(), |range| range.map(rate).join("–")));

        let cells = vec![
            change.finding.to_string(),
            if change.old > 0.0 { units::change(change.new / change.old - 1.0) } else { NO_VALUE.to_owned() },
            old.sustained(),
            new.sustained(),
            format!("{} → {}", ranges.old, ranges.new),
        ];
        table.finding(&with_warning_markers(name, &sides, &warnings), change.finding.tone(), cells);
    }

    let names: Vec<_> = pairs.iter().map(|(_, pair)| pair.new.name.as_str()).collect();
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
fn warnings(tests: Sides<&LoadResult>) -> Vec<Warning> {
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
fn only_in(test: &LoadResult, other: &LoadResult) -> Vec<String> {
    test.changed_settings
        .iter()
        .filter(|setting| !other.changed_settings.contains(setting))
        .cloned()
        .collect()
}
