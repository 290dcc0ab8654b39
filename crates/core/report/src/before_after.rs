//! Tells in words what happened in an incident, which settings prevent it, and what they cost.

use rumormill_metrics::{RunResult, VariantResult};
use rumormill_protocol::units;
use rumormill_scenario::{FaultKind, import::SettingsChange};

use crate::{IncidentOutcome, answers::false_deaths, story::faults};

/// Tells what happened in the incident, and what the changed settings do.
pub fn before_after(before: &[RunResult], after: &[RunResult], change: &SettingsChange) -> String {
    let outcome_before = IncidentOutcome::from_results(before);
    let then = IncidentOutcome::from_results(after);
    // The first run in which something went wrong stands for all of them.
    let worst = before
        .iter()
        .find(|result| IncidentOutcome::from_results(std::slice::from_ref(result)).runs_with_deaths > 0);
    let shown = worst.or(before.first()).and_then(|result| result.variants.first());
    let mut sentences = shown.map_or_else(Vec::new, incident);
    let cases = format!("in {} of {} such cases", outcome_before.runs_with_deaths, outcome_before.runs);
    sentences.push(match worst {
        Some(_) => format!("This happened {cases}"),
        None => format!("Live nodes were declared dead {cases}"),
    });
    if !change.values.is_empty() {
        let settings = change.settings();
        let old = change.replaced();
        sentences
            .push(format!("With {settings} {old}, it happens in {} of {}", then.runs_with_deaths, then.runs));
        if outcome_before.has_detected_all() && then.has_detected_all() {
            let detection_before = units::seconds(outcome_before.detection_seconds);
            let then = units::seconds(then.detection_seconds);
            let price = "The price is a slower detection: all nodes know of a crashed one after";
            sentences.push(format!("{price} {then} instead of {detection_before}"));
        }
    }
    change.in_words(&(sentences.join(". ") + "."))
}

/// The faults of a run, and the false deaths after them. Crashes only show the time of detection, unless there is no other fault.
fn incident(variant: &VariantResult) -> Vec<String> {
    let mut incident = variant.clone();
    if incident.faults.iter().any(|fault| fault.kind != FaultKind::Crash) {
        incident.faults.retain(|fault| fault.kind != FaultKind::Crash);
    }
    let mut sentences = faults(&incident);
    if let Some(first) = sentences.first_mut() {
        *first = format!("In a simulated cluster of {} nodes, {first}", units::count(variant.nodes));
    }
    if let [cut] = &incident.faults[..]
        && cut.declared_dead > 0
    {
        let whom = match (cut.declared_dead, cut.nodes) {
            (1, 1) => "it".to_owned(),
            (2, 2) => "both".to_owned(),
            (dead, nodes) if dead == nodes => format!("all {nodes} of them"),
            (dead, _) => format!("{dead} of them"),
        };
        sentences.push(format!("In this time, the others declared {whom} dead"));
    }
    let deaths = false_deaths(std::slice::from_ref(&incident)).and_then(|answer| answer.sentence);
    let Some(deaths) = deaths else { return sentences };
    sentences.push(format!("Then {deaths}"));
    let is_cut = incident.faults.iter().any(|fault| fault.kind == FaultKind::Partition);
    if is_cut && variant.detection.deaths_in_reach.is_some_and(|deaths| deaths.healthy > 0) {
        sentences
            .push("The suspicion arose during the cut, so its target did not hear of it in time".to_owned());
    }
    sentences
}
