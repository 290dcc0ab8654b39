//! Compares the results of two load tests.

use std::collections::BTreeSet;

use rumormill_load::{
    Bottleneck, Cause, LoadResult, LoadStep, SustainedLimit, VariantLoad, rate, writes_per_second,
};
use rumormill_protocol::{printable, text::paragraph, units};
use rumormill_report::{Header, Table};
use serde::Serialize;

use crate::{
    Conclusion, NotValid, Sides,
    comparable::Partners,
    text::{NOT_COMPARABLE, limits, list},
};

/// The smallest change of a simulated edge that counts. The search narrows it only to 10 %.
const SIMULATED_EFFECT: f64 = 0.15;

/// The smallest change that counts with real nodes. Repeated tests on a quiet machine differ by up to this share.
const REAL_EFFECT: f64 = 0.25;

/// Two tests are judged if they differ only in these keys. The link and the CPU are a part of a node's capacity.
const KEYS_OF_NODES: [&str; 4] = ["node.", "network.rate=", "network.down=", "cluster.cpu_per_packet="];

/// Two load tests, with their differences and the answer.
#[derive(Clone, Debug, PartialEq)]
pub struct LoadComparison {
    /// The answer.
    pub conclusion: Conclusion,
    /// The rates of both tests.
    pub diff: LoadDiff,
    /// A sentence for each limit that is not kept.
    pub broken_limits: Vec<String>,
}

impl LoadComparison {
    /// Compares the sustained rates. `min_effect` is the smallest relative change that counts, from 0 to 1. Without limits, each
    /// regression counts.
    ///
    /// # Errors
    /// If a test ended early.
    pub fn new(
        old: &LoadResult,
        new: &LoadResult,
        min_effect: Option<f64>,
        limits: &[SustainedLimit],
    ) -> Result<Self, NotValid> {
        if !old.finished || !new.finished {
            let side = if old.finished { "new" } else { "old" };
            return Err(NotValid(vec![format!("The {side} load test ended early.")]));
        }
        let diff = LoadDiff::new(old, new, min_effect);
        if !diff.reasons.is_empty() {
            return Ok(Self { conclusion: Conclusion::NotComparable, diff, broken_limits: Vec::new() });
        }
        let mut broken_limits = Vec::new();
        for change in &diff.variants {
            let broken = limits.iter().filter(|limit| !limit.is_kept(change.new, change.old));
            broken_limits.extend(broken.map(|limit| format!("{}: {limit} is not kept.", change.name)));
        }
        let is_worse = if limits.is_empty() {
            diff.variants.iter().any(|change| change.is_regression)
        } else {
            !broken_limits.is_empty()
        };
        let conclusion = if is_worse { Conclusion::Regression } else { Conclusion::NoRegression };
        Ok(Self { conclusion, diff, broken_limits })
    }

    /// The changes and the broken limits, for the terminal.
    pub fn text(&self) -> String {
        if self.conclusion == Conclusion::NotComparable {
            self.diff.text() + &list(NOT_COMPARABLE, &self.diff.reasons)
        } else if self.broken_limits.is_empty() {
            self.diff.text()
        } else {
            self.diff.text() + &limits(&self.broken_limits)
        }
    }
}

/// The differences between two load tests.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LoadDiff {
    /// The variants that both tests have.
    pub variants: Vec<RateChange>,
    /// Settings that only the old test has.
    pub old_settings: Vec<String>,
    /// Settings that only the new test has.
    pub new_settings: Vec<String>,
    /// The differences in the cluster, the network and the workload.
    pub reasons: Vec<String>,
    /// The facts that both tests have in common.
    pub conditions: String,
}

/// The sustained rate of one variant in two tests.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RateChange {
    /// Name of the variant.
    pub name: String,
    /// The old rate in writes per second.
    pub old: f64,
    /// The new rate in writes per second.
    pub new: f64,
    /// Whether the rate fell by more than the smallest change that counts.
    pub is_regression: bool,
    /// The change in words.
    pub summary: String,
}

impl LoadDiff {
    fn new(old: &LoadResult, new: &LoadResult, min_effect: Option<f64>) -> Self {
        let old_settings = only_in(old, new);
        let new_settings = only_in(new, old);
        let mut reasons = Vec::new();
        if old.question() != new.question() {
            reasons.push(format!("The old test has {} The new one has {}", old.question(), new.question()));
        }
        for (side, settings) in [("old", &old_settings), ("new", &new_settings)] {
            let others =
                settings.iter().filter(|setting| !KEYS_OF_NODES.iter().any(|key| setting.starts_with(key)));
            reasons.extend(others.map(|setting| format!("Only the {side} test has {setting}.")));
        }
        let names = Sides { old, new }.map(|test| test.variants.iter().map(VariantLoad::label).collect());
        let partners = Partners::new(&names, "variant", &mut Vec::new());
        let clusters = Sides { old, new }
            .map(|test| test.variants.iter().map(without_node_settings).collect::<BTreeSet<_>>());
        let others = clusters.old.symmetric_difference(&clusters.new).filter(|cell| !cell.is_empty());
        reasons.extend(others.map(|cell| format!("Only one test has {cell}.")));
        let mut pairs = Vec::new();
        for after in &new.variants {
            let Some(name) = partners.new.get(&after.label()) else { continue };
            let Some(before) =
                old.variants.iter().find(|before| partners.old.get(&before.label()) == Some(name))
            else {
                continue;
            };
            if before.backend != after.backend {
                reasons.push(format!("{name} ran on {}, and then on {}.", before.backend, after.backend));
            }
            pairs.push((name, Sides { old: before, new: after }));
        }
        let variants = pairs
            .into_iter()
            .map(|(name, pair)| RateChange::new(name, pair, min_effect, reasons.is_empty()))
            .collect();
        let mut conditions = old.conditions.clone();
        conditions.narrow(&new.conditions);
        Self { variants, old_settings, new_settings, reasons, conditions: conditions.to_string() }
    }

    /// A table and a paragraph for each variant, with regressions first, and the settings that differ.
    fn text(&self) -> String {
        let mut changes: Vec<_> = self.variants.iter().collect();
        changes.sort_by_key(|change| !change.is_regression);
        let mut table = Table::new(["old", "new", "ratio"].map(str::to_owned).into());
        for RateChange { name, old, new, .. } in &changes {
            let ratio = if *old > 0.0 { units::significant(new / old) } else { "from 0".to_owned() };
            table.row(name.clone(), vec![writes_per_second(*old), writes_per_second(*new), ratio]);
        }
        let mut summaries = changes.iter().map(|change| format!("{}: {}", change.name, change.summary));
        let mut text = Header::new(&summaries.next().unwrap_or_default(), self.conditions.clone())
            .around(&table.render());
        text.extend(summaries.map(|summary| paragraph("", &summary)));
        for (label, settings) in
            [("Only the old test has: ", &self.old_settings), ("Only the new test has: ", &self.new_settings)]
        {
            if !settings.is_empty() {
                text += &paragraph(label, &printable(&settings.join(", ")));
            }
        }
        text
    }
}

impl RateChange {
    fn new(
        name: &str,
        Sides { old: before, new: after }: Sides<&VariantLoad>,
        min_effect: Option<f64>,
        is_judged: bool,
    ) -> Self {
        let old = before.sustained_writes_per_second;
        let new = after.sustained_writes_per_second;
        let default_effect = if after.backend.has_virtual_time() { SIMULATED_EFFECT } else { REAL_EFFECT };
        let min_effect = min_effect.unwrap_or(default_effect);
        let is_lower = lies_below(after, before, min_effect);
        // A test that ended at its last rate says nothing about higher ones.
        let is_regression = is_judged
            && is_lower
            && after.limited_by != Bottleneck::None
            && !matches!(after.cause, Some(Cause::Spoiled { .. }));
        let judgement = if !is_judged {
            String::new()
        } else if is_lower && !is_regression {
            "The new test found no limit, so it shows no regression.".to_owned()
        } else if is_regression {
            "This is a regression.".to_owned()
        } else if lies_below(before, after, min_effect) && before.limited_by != Bottleneck::None {
            "This is an improvement.".to_owned()
        } else {
            format!("A change counts only if the whole range moves by more than {:.0} %.", min_effect * 100.0)
        };
        let change = if old > 0.0 { format!(" ({})", units::change(new / old - 1.0)) } else { String::new() };
        let mut summary =
            format!("sustained {}, and now {}{change}. {judgement}", before.sustained(), after.sustained());
        if let Some((old, new)) = before.breaks_between.zip(after.breaks_between) {
            summary += &format!(
                " It broke between {}, and now between {}.",
                old.map(rate).join(" and "),
                new.map(rate).join(" and ")
            );
        }
        summary.extend(at_common_rate(before, after));
        Self { name: name.to_owned(), old, new, is_regression, summary }
    }
}

/// Whether the range in which one cluster breaks lies below that of another. The middles must differ by `min_effect`,
/// and neither may lie in the other range.
fn lies_below(one: &VariantLoad, other: &VariantLoad, min_effect: f64) -> bool {
    let [[low, high], [other_low, other_high]] = [one, other].map(|variant| match variant.breaks_between {
        Some(edge) if variant.confirmed => edge,
        _ => [variant.sustained_writes_per_second; 2],
    });
    let middle = (low * high).sqrt();
    let other_middle = (other_low * other_high).sqrt();
    middle < other_middle * (1.0 - min_effect) && middle < other_low && high < other_middle
}

/// The values of a variant's lists that describe the cluster, the network or the workload.
fn without_node_settings(variant: &VariantLoad) -> String {
    variant.cell.split(", ").filter(|setting| !setting.starts_with("node.")).collect::<Vec<_>>().join(", ")
}

/// Latency and bandwidth at the highest rate that both tests kept.
fn at_common_rate(before: &VariantLoad, after: &VariantLoad) -> Option<String> {
    let old_steps = before.steps_by_rate();
    let old_step = |new: &LoadStep| {
        old_steps.iter().find(|old| old.kept && old.offered_per_second == new.offered_per_second)
    };
    let new = after.steps_by_rate().into_iter().rfind(|new| new.kept && old_step(new).is_some())?;
    let old = old_step(new)?;
    Some(format!(
        " At {}, the p99 went from {} to {}, and the bandwidth from {} to {}.",
        writes_per_second(new.offered_per_second),
        old.convergence_p99?,
        new.convergence_p99?,
        units::bytes_per_second(old.bandwidth_bytes_per_second),
        units::bytes_per_second(new.bandwidth_bytes_per_second)
    ))
}

/// The settings of a test that another one lacks.
fn only_in(test: &LoadResult, other: &LoadResult) -> Vec<String> {
    test.changed_settings
        .iter()
        .filter(|setting| !other.changed_settings.contains(setting))
        .cloned()
        .collect()
}
