//! Tells in words what happened in an incident, which settings prevent it, and what they cost.

use rumormill_metrics::{FaultReport, RunResult, VariantResult};
use rumormill_protocol::units;
use rumormill_scenario::{FaultKind, import::SettingsChange};

use crate::{IncidentOutcome, outcome::deaths, story::faults};

/// Tells what happened in the incident, and what the changed settings do.
pub fn before_after(before: &[RunResult], after: &[RunResult], change: &SettingsChange) -> String {
    let outcome_before = IncidentOutcome::from_results(before);
    let then = IncidentOutcome::from_results(after);
    let variants: Vec<_> = before.iter().filter_map(|result| result.variants.first()).collect();
    let mut sentences = incident(&variants);
    sentences.extend(false_deaths(&variants, &outcome_before));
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

/// The faults of the runs. Crashes only show the time of detection, unless there is no other fault.
fn incident(variants: &[&VariantResult]) -> Vec<String> {
    let Some(&first) = variants.first() else { return Vec::new() };
    let mut incident = first.clone();
    if incident.faults.iter().any(|fault| fault.kind != FaultKind::Crash) {
        incident.faults.retain(|fault| fault.kind != FaultKind::Crash);
    }
    let mut sentences = faults(&incident);
    if let Some(sentence) = sentences.first_mut() {
        *sentence = format!("In a simulated cluster of {} nodes, {sentence}", units::count(first.nodes));
    }
    let is_dead = |fault: &FaultReport| fault.declared_dead == fault.nodes;
    if let [cut] = &incident.faults[..]
        && variants.iter().all(|variant| variant.faults.iter().any(is_dead))
    {
        let whom = match cut.nodes {
            1 => "it".to_owned(),
            2 => "both".to_owned(),
            nodes => format!("all {nodes} of them"),
        };
        sentences.push(format!("In this time, the others declared {whom} dead"));
    }
    sentences
}

/// The false deaths of all runs. Their number is the mean, which the table and the chart show too.
fn false_deaths(variants: &[&VariantResult], outcome: &IncidentOutcome) -> Vec<String> {
    let cases = format!("in {} of {} such cases", outcome.runs_with_deaths, outcome.runs);
    if outcome.runs_with_deaths == 0 {
        return vec![format!("Live nodes were declared dead {cases}")];
    }
    let mean = deaths(outcome.deaths_per_run());
    let mut sentences =
        vec![format!("Then live nodes were declared dead {cases}, {mean} per case on average")];
    let all: Vec<_> = variants.iter().filter_map(|variant| variant.detection.deaths_in_reach).collect();
    let longest_us = all.iter().map(|deaths| deaths.longest_us).max().unwrap_or_default();
    if all.iter().any(|deaths| deaths.lasting > 0) {
        sentences.push("Some were still considered dead at the end".to_owned());
    } else {
        let hidden =
            variants[0].hides.as_ref().map(|hidden| format!(", and users did not find their {hidden}"));
        let longest = units::duration_us(longest_us);
        sentences.push(format!("This lasted for up to {longest}{}", hidden.unwrap_or_default()));
    }
    let is_cut = variants[0].faults.iter().any(|fault| fault.kind == FaultKind::Partition);
    if is_cut && all.iter().any(|deaths| deaths.healthy > 0) {
        sentences.push("Healthy nodes outside the cut were among them".to_owned());
        sentences
            .push("The suspicion arose during the cut, so its target did not hear of it in time".to_owned());
    }
    sentences
}
