//! The command that shows what became worse.

use std::path::Path;

use rumormill_metrics::{AnomalyKind, Family, Growth, RunResult, VersionAnswer, detection};
use rumormill_protocol::Unit;

use crate::{
    Gate,
    copy::is_recipe,
    version::{Version, directory},
};

/// The command for the results in `home`: it shows the messages that grew, or the first wrong event.
pub(crate) fn command(gate: &Gate, found: &[Growth], old: &Version, new: &Version, home: &Path) -> String {
    let program = gate.programs.last().filter(|program| !is_recipe(program));
    let program = program.map_or_else(|| "rumormill".to_owned(), |program| program.display().to_string());
    let mut worse = found.iter().filter(|growth| growth.answer == VersionAnswer::Worse);
    if worse.all(|growth| growth.metric.unit == Unit::Rate) {
        return format!("{program} diff {} {}", home.join(old.name).display(), home.join(new.name).display());
    }
    let library = gate.library.as_ref().map_or_else(String::new, |library| format!(" --library {library:?}"));
    let run = |number| home.join(new.name).join(directory(number)).display().to_string();
    let slowest = || Some((1, slowest(found, new.runs.first()?)?));
    match new_mistake(&old.runs, &new.runs).or_else(slowest) {
        Some((number, subject)) => format!("{program} explain {} {subject}{library}", run(number)),
        None if is_recipe(&new.program) => format!("{program} explain {}", run(1)),
        // Only a simulation can be shown again.
        None => {
            let variant = new.runs.first().and_then(|run| run.variants.first());
            let end = variant.map_or(0.0, |variant| variant.measured_seconds);
            format!("{program} view {} --at {end:.0}s{library}", run(1))
        }
    }
}

/// The worst mistake of a kind that the old version never made: the number of the run, and the option that names it.
fn new_mistake(old: &[RunResult], new: &[RunResult]) -> Option<(usize, String)> {
    let anomalies = |run: &RunResult| {
        run.variants.iter().flat_map(|variant| variant.anomalies.clone()).collect::<Vec<_>>()
    };
    let known: Vec<AnomalyKind> = old.iter().flat_map(anomalies).map(|anomaly| anomaly.kind).collect();
    let all = new
        .iter()
        .enumerate()
        .flat_map(|(run, result)| anomalies(result).into_iter().map(move |anomaly| (run, anomaly)));
    let (run, worst) =
        all.filter(|(_, anomaly)| !known.contains(&anomaly.kind)).min_by_key(|(_, anomaly)| anomaly.kind)?;
    let subject = match worst.write {
        Some(write) => format!("--write {write}"),
        None => format!("--node {}", worst.node),
    };
    Some((run + 1, subject))
}

/// The crash that was noticed last, or the write that took longest.
fn slowest(found: &[Growth], run: &RunResult) -> Option<String> {
    let variant = run.variants.first()?;
    let mut worse =
        found.iter().filter(|growth| growth.answer == VersionAnswer::Worse).map(|growth| &growth.metric);
    if worse.clone().any(|metric| metric.is_one_of(detection::ALL_DEAD)) {
        let crashes = variant.detection.each.iter();
        let last = crashes.max_by_key(|crash| crash.all_dead_us.unwrap_or(u64::MAX))?;
        return Some(format!("--node {}", last.node));
    }
    let slowest = variant.anomalies.iter().find(|anomaly| anomaly.kind == AnomalyKind::SlowestWrite)?;
    worse
        .any(|metric| metric.family == Family::Convergence)
        .then(|| format!("--write {}", slowest.write.unwrap_or_default()))
}
