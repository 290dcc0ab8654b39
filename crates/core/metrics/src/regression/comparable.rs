//! Checks whether two results can be compared.

use std::collections::BTreeSet;

use super::{ComparedCell, sides::Sides};
use crate::{RunResult, VariantResult, Verdict};

/// Lists the results that are not valid, one line each.
pub(super) fn invalid_results(old: &[ComparedCell], new: &[ComparedCell]) -> Vec<String> {
    let mut lines = Vec::new();
    for (side, cells) in [("OLD", old), ("NEW", new)] {
        for cell in cells {
            for (index, run) in cell.runs.iter().enumerate() {
                let Verdict { status, reasons, .. } = &run.verdict;
                if !status.is_valid() {
                    let why = reasons.first().map_or("", String::as_str);
                    lines.push(format!("{side}{} is {status}: {why}", run_name(cell, index)));
                }
            }
        }
    }
    lines
}

/// Lists the differences that make two results incomparable, one line each.
pub(super) fn incomparable_reasons(old: &[ComparedCell], new: &[ComparedCell]) -> Vec<String> {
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
fn conditions(variant: &VariantResult) -> [(&'static str, String); 7] {
    let interval = variant.bandwidth.reduction.map(|reduction| reduction.used_interval_us.to_string());
    [
        ("the number of nodes", variant.nodes.to_string()),
        ("the protocol", variant.protocol.clone()),
        ("the backend", variant.backend.map_or("none".into(), |backend| backend.to_string())),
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
