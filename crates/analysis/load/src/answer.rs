//! Puts the steps of a variant into words.

use rumormill_harness::Variant;
use rumormill_metrics::Shortcut;
use rumormill_protocol::{Product, units};

use crate::{
    bottleneck::Diagnosis,
    judge::ARRIVED_MIN,
    result::{Bottleneck, LoadStep, VariantLoad, rate, size, writes_per_second},
    search::{highest_kept, lowest_broken, mostly_skipped},
    stepper::Stepper,
};

/// A suggested limit is this factor above the measured latency, because higher rates are slower.
const LATENCY_MARGIN: f64 = 1.5;

/// A larger share of skipped deliveries in the answer gets a note.
const SKIPPED_NOTE_SHARE: f64 = 0.05;

/// The result of a variant. `command` repeats the test, and has no limits.
pub(crate) fn answer(variant: &Variant, stepper: &Stepper, command: &str) -> VariantLoad {
    let steps = &stepper.steps;
    let skipping = mostly_skipped(steps);
    let best = highest_kept(steps, true).or_else(|| highest_kept(steps, false)).or(skipping);
    let diagnosis = stepper.diagnosis.as_ref().filter(|_| skipping.is_none());
    let mut notes = Vec::from_iter(stepper.collapse_note());
    notes.extend(best.filter(|_| skipping.is_none()).and_then(skipped_note));
    notes.extend(stepper.disturbance_note());
    notes.extend(Shortcut::sentence(&stepper.shortcuts));
    notes.extend(
        stepper.invalid_reasons.iter().map(|reason| format!("A kept step is not valid. {}", reason.text)),
    );
    notes.extend(stepper.value_warnings.iter().map(|warning| warning.text.clone()));
    notes.extend(variant.warnings.iter().map(ToString::to_string));
    notes.extend(variant.scenario.node.product.map(Product::omissions));
    let mut result = VariantLoad {
        name: variant.name.to_owned(),
        cell: String::new(),
        limits: Vec::new(),
        backend: variant.backend.name(),
        sustained_writes_per_second: best.map_or(0.0, |step| step.offered_per_second),
        confirmed: best.is_some_and(|step| step.long),
        limited_by: diagnosis.map_or(Bottleneck::None, |diagnosis| diagnosis.bottleneck),
        answer: String::new(),
        notes,
        steps: steps.clone(),
    };
    let nodes = units::count(variant.scenario.cluster.nodes as u64);
    let bytes = size(variant.scenario.workload.write_bytes as u64);
    let sustains = format!("{nodes} nodes sustain {} of {bytes}.", result.sustained());
    let broken = lowest_broken(steps).zip(diagnosis);
    result.answer = if !stepper.is_finished() {
        unfinished(best)
    } else if let Some(step) = skipping {
        format!("{sustains} {}", skips(step))
    } else if let Some((step, Diagnosis { reason, .. })) = broken {
        match best {
            Some(_) => format!("{sustains} At {}, {reason}.", rate(step.offered_per_second)),
            None => no_rate(stepper, step, reason, command),
        }
    } else {
        format!("{sustains} This is the last rate of the test: raise --max-rate to find the limit.")
    };
    result
}

fn unfinished(best: Option<&LoadStep>) -> String {
    match best {
        Some(step) => format!(
            "The test ended early. Until then, the highest kept rate was {}.",
            writes_per_second(step.offered_per_second)
        ),
        None => "The test ended early, before a step was kept.".to_owned(),
    }
}

fn skips(step: &LoadStep) -> String {
    format!(
        "At {}, {:.0} % of the deliveries are skipped, because later writes replace them. So the size of the state sets the cost, and not \
         the rate. Raise cluster.keys_per_node to test higher rates.",
        rate(step.offered_per_second),
        step.skipped_share * 100.0
    )
}

fn skipped_note(step: &LoadStep) -> Option<String> {
    (step.skipped_share > SKIPPED_NOTE_SHARE).then(|| {
        format!(
            "At {}, {:.0} % of the deliveries are skipped, so only {} arrive. Raise cluster.keys_per_node to avoid this.",
            writes_per_second(step.offered_per_second),
            step.skipped_share * 100.0,
            writes_per_second(step.delivered_per_second)
        )
    })
}

/// The answer if even the lowest step is broken. If the cluster keeps up and is only slow, it names the latency that is needed.
fn no_rate(stepper: &Stepper, lowest: &LoadStep, reason: &str, command: &str) -> String {
    let start = format!("No rate keeps the limits. At {}", writes_per_second(lowest.offered_per_second));
    let keeping_up =
        stepper.steps.iter().filter(|step| !step.backlog_grows && step.arrived_share >= ARRIVED_MIN);
    let latencies = keeping_up.filter_map(|step| step.convergence_p99).filter(|p99| !p99.is_lower_bound);
    match latencies.map(|p99| p99.us).max().filter(|_| stepper.is_too_slow) {
        Some(p99_us) => format!(
            "No rate keeps the limits. Even without overload, this protocol needs {} until all nodes have a write (p99). \
             This command allows for that:\n{command} --require 'convergence-p99 <= {}s'",
            units::duration_us(p99_us),
            (p99_us as f64 * LATENCY_MARGIN / 1e6).ceil()
        ),
        None => format!("{start}, {reason}. {}", lowest.problems.join(" ")),
    }
}
