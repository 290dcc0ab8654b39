//! Checks whether two results can be compared.

use std::{collections::BTreeSet, fmt};

use rumormill_metrics::{RunResult, VariantResult, Verdict};
use rumormill_scenario::{Protocols, differences};

use crate::{ComparedCell, Sides, text::list};

/// The reason why two results are not compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Some results are not valid. Has one line per result.
    NotValid(Vec<String>),
    /// The results come from different experiments. Has one line per difference.
    NotComparable(Vec<String>),
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&match self {
            Self::NotValid(lines) => list("Not valid", lines),
            Self::NotComparable(lines) => list("Not comparable", lines),
        })
    }
}

/// Checks that two results come from the same experiment. Returns the keys that differ only because their programs have other defaults.
pub(crate) fn check_experiment(
    old: &[ComparedCell],
    new: &[ComparedCell],
    protocols: &Protocols,
) -> Result<Vec<String>, Refusal> {
    let mut reasons = incomparable_reasons(old, new);
    let mut defaults = Vec::new();
    for cell in old {
        let other = new.iter().find(|other| other.name == cell.name).and_then(|other| other.runs.first());
        let Some((old, new)) = cell.runs.first().zip(other) else { continue };
        let Some(old_text) = &old.scenario_toml else { continue };
        let Some(new_text) = &new.scenario_toml else { continue };
        let name = if cell.name.is_empty() { String::new() } else { format!("{}: ", cell.name) };
        let changed = old.changed_settings.as_deref().zip(new.changed_settings.as_deref());
        for difference in differences(old_text, new_text, false, ["in OLD", "in NEW"], protocols) {
            let is_changed_default =
                changed.is_some_and(|(old, new)| difference.is_changed_default([old, new]));
            let lines = if is_changed_default { &mut defaults } else { &mut reasons };
            lines.push(format!("{name}{}", difference.text));
        }
    }
    if reasons.is_empty() { Ok(defaults) } else { Err(Refusal::NotComparable([reasons, defaults].concat())) }
}

/// Checks that all runs of both results are valid.
pub(crate) fn check_verdicts(old: &[ComparedCell], new: &[ComparedCell]) -> Result<(), Refusal> {
    let mut lines = Vec::new();
    for (side, cells) in [("OLD", old), ("NEW", new)] {
        for cell in cells {
            for (index, run) in cell.runs.iter().enumerate() {
                let Verdict { status, reasons, .. } = &run.verdict;
                if !status.is_valid() {
                    let why = reasons.first().map_or("", |reason| &reason.text);
                    lines.push(format!("{side}{} is {status}: {why}", run_name(cell, index)));
                }
            }
        }
    }
    if lines.is_empty() { Ok(()) } else { Err(Refusal::NotValid(lines)) }
}

/// Lists the differences that make two results incomparable, one line each.
fn incomparable_reasons(old: &[ComparedCell], new: &[ComparedCell]) -> Vec<String> {
    let olds = names(old);
    let news = names(new);
    let mut lines: Vec<String> =
        olds.difference(&news).map(|name| format!("only OLD has the cell {}", display_name(name))).collect();
    lines.extend(news.difference(&olds).map(|name| format!("only NEW has the cell {}", display_name(name))));
    for cell in old {
        let Some(other) = new.iter().find(|other| other.name == cell.name) else { continue };
        if let Some((old_run, new_run)) = cell.runs.first().zip(other.runs.first()) {
            lines.extend(run_differences(old_run, new_run).into_iter().map(
                |line| match cell.name.as_str() {
                    "" => line,
                    name => format!("{name}: {line}"),
                },
            ));
        }
    }
    lines
}

fn names(cells: &[ComparedCell]) -> BTreeSet<&str> {
    cells.iter().map(|cell| cell.name.as_str()).collect()
}

fn display_name(name: &str) -> &str {
    if name.is_empty() { "without a matrix" } else { name }
}

fn run_name(cell: &ComparedCell, index: usize) -> String {
    let name = if cell.name.is_empty() { String::new() } else { format!(" {}", cell.name) };
    if cell.runs.len() > 1 { format!("{name} repetition {}", index + 1) } else { name }
}

fn run_differences(old: &RunResult, new: &RunResult) -> Vec<String> {
    let mut facts = vec![
        ("schema_version".to_owned(), Sides { old, new }.map(|run| run.schema_version.to_string())),
        ("method_version".to_owned(), Sides { old, new }.map(|run| run.method_version.to_string())),
        ("the backend".to_owned(), Sides { old, new }.map(|run| run.backend.to_string())),
    ];
    for variant in &old.variants {
        let Some(other) = new.variants.iter().find(|other| other.name == variant.name) else { continue };
        for ((what, old), (_, new)) in conditions(variant).into_iter().zip(conditions(other)) {
            facts.push((format!("{what} of \"{}\"", variant.name), Sides { old, new }));
        }
    }
    facts.retain(|(_, Sides { old, new })| old != new);
    let lines =
        facts.iter().map(|(what, Sides { old, new })| format!("{what} is {old} in OLD and {new} in NEW"));
    lines.chain(variants_only_in(old, new, "OLD")).chain(variants_only_in(new, old, "NEW")).collect()
}

/// The conditions of an experiment that change its metrics.
fn conditions(variant: &VariantResult) -> [(&'static str, String); 8] {
    let interval = variant.bandwidth.reduction.map(|reduction| reduction.used_interval_us.to_string());
    [
        ("the number of nodes", variant.nodes.to_string()),
        ("the protocol", variant.protocol.clone()),
        ("the backend", variant.backend.map_or("none".into(), |backend| backend.to_string())),
        ("the clock", variant.clock.map_or("none".into(), |clock| clock.to_string())),
        ("the fidelity", variant.fidelity.clone().unwrap_or("none".into())),
        ("the version of IP", u8::from(variant.ip).to_string()),
        ("the measured phase in seconds", format!("{:.0}", variant.measured_seconds)),
        ("the interval of full state in µs", interval.unwrap_or("none".into())),
    ]
}

/// Lists the variants that only one result has.
fn variants_only_in(here: &RunResult, there: &RunResult, side: &str) -> Vec<String> {
    let mut names: Vec<_> = here.variants.iter().map(|variant| &variant.name).collect();
    names.retain(|name| there.variants.iter().all(|other| other.name != **name));
    names.iter().map(|name| format!("only {side} has the variant \"{name}\"")).collect()
}
