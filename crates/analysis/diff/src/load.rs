//! Compares the results of two load tests.

use rumormill_load::{Bottleneck, LoadResult, LoadStep, SustainedLimit, VariantLoad, writes_per_second};
use rumormill_protocol::{printable, text::paragraph, units};
use serde::Serialize;

use crate::{Conclusion, Refusal, text::list};

/// The smallest change of a simulated rate that counts. The search narrows a rate only to 10 %.
const SIMULATED_EFFECT: f64 = 0.15;

/// The smallest change that counts with real nodes. Repeated tests on a quiet machine differ by up to this share.
const REAL_EFFECT: f64 = 0.25;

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
    /// If a test ended early, or if the tests differ in more than the settings of the nodes and the seed.
    pub fn new(
        old: &LoadResult,
        new: &LoadResult,
        min_effect: Option<f64>,
        limits: &[SustainedLimit],
    ) -> Result<Self, Refusal> {
        if !old.finished || !new.finished {
            let side = if old.finished { "new" } else { "old" };
            return Err(Refusal::NotValid(vec![format!("The {side} load test ended early.")]));
        }
        let diff = LoadDiff::new(old, new, min_effect)?;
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
        if self.broken_limits.is_empty() {
            self.diff.text()
        } else {
            self.diff.text() + &list("Broken limits:", &self.broken_limits)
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
    fn new(old: &LoadResult, new: &LoadResult, min_effect: Option<f64>) -> Result<Self, Refusal> {
        let mut diff =
            Self { variants: Vec::new(), old_settings: only_in(old, new), new_settings: only_in(new, old) };
        let mut reasons = Vec::new();
        if old.conditions() != new.conditions() {
            reasons.push(format!(
                "The old test has {} The new one has {}",
                old.conditions(),
                new.conditions()
            ));
        }
        for (side, settings) in [("old", &diff.old_settings), ("new", &diff.new_settings)] {
            let others = settings.iter().filter(|setting| !setting.starts_with("node."));
            reasons.extend(others.map(|setting| format!("Only the {side} test has {setting}.")));
        }
        for after in &new.variants {
            let Some(before) = old.variants.iter().find(|before| before.name == after.name) else { continue };
            if before.backend != after.backend {
                reasons.push(format!(
                    "{} ran on {}, and then on {}.",
                    after.name, before.backend, after.backend
                ));
            }
            diff.variants.push(RateChange::new(before, after, min_effect));
        }
        if diff.variants.is_empty() {
            reasons.push("The tests have no variant in common.".to_owned());
        }
        if reasons.is_empty() { Ok(diff) } else { Err(Refusal::NotComparable(reasons)) }
    }

    /// A paragraph for each variant, and the settings that differ.
    fn text(&self) -> String {
        let mut text = String::new();
        for change in &self.variants {
            text += &paragraph("", &printable(&format!("{}: {}", change.name, change.summary)));
        }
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
    fn new(before: &VariantLoad, after: &VariantLoad, min_effect: Option<f64>) -> Self {
        let old = before.sustained_writes_per_second;
        let new = after.sustained_writes_per_second;
        let usual_effect = if after.backend.has_virtual_time() { SIMULATED_EFFECT } else { REAL_EFFECT };
        let min_effect = min_effect.unwrap_or(usual_effect);
        let is_lower = new < old * (1.0 - min_effect);
        // A test that ended at its last rate says nothing about higher ones.
        let is_regression = is_lower && after.limited_by != Bottleneck::None;
        let judgement = if is_lower && !is_regression {
            "The new test found no limit, so it shows no regression.".to_owned()
        } else if is_regression {
            "This is a regression.".to_owned()
        } else if new > old * (1.0 + min_effect) {
            "This is an improvement.".to_owned()
        } else {
            format!("Only a change of more than {:.0} % counts.", min_effect * 100.0)
        };
        let change = if old > 0.0 { format!(" ({})", units::change(new / old - 1.0)) } else { String::new() };
        let mut summary =
            format!("sustained {}, and now {}{change}. {judgement}", before.sustained(), after.sustained());
        summary.extend(at_common_rate(before, after));
        Self { name: after.name.clone(), old, new, is_regression, summary }
    }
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
