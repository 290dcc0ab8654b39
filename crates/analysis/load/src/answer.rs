//! Puts the steps of a variant into words.

use rumormill_harness::Variant;
use rumormill_metrics::{Family, Shortcut};
use rumormill_protocol::units;

use crate::{
    cause::{Bottleneck, Cause},
    judge::{ARRIVED_MIN, Breach},
    result::{LoadStep, VariantLoad, rate, size, writes_per_second},
    stepper::Stepper,
};

/// A suggested limit is this factor above the measured latency, because higher rates are slower.
const LATENCY_MARGIN: f64 = 2.0;

/// An overload is small up to this multiple of the lowest broken rate.
const SMALL_OVERLOAD_FACTOR: f64 = 1.3;

/// The result of a variant. `command` repeats the test, and has no limits.
pub(crate) fn answer(variant: &Variant, stepper: &Stepper, command: &str) -> VariantLoad {
    let confirmed = stepper.search.answer();
    let best = if stepper.is_finished() { confirmed } else { confirmed.or(stepper.search.best_so_far()) };
    let cause = stepper.cause();
    let mut notes = Vec::from_iter(stepper.spoiled_note());
    notes.extend(Shortcut::sentence(&stepper.shortcuts));
    notes.extend(
        stepper.invalid_reasons.iter().map(|reason| format!("A kept step is not valid. {}", reason.text)),
    );
    notes.extend(stepper.setup_warnings.iter().map(|warning| warning.text.clone()));
    notes.extend(variant.warnings.iter().map(ToString::to_string));
    notes.extend(variant.scenario.node.traits.leaves_out.map(str::to_owned));
    let has_edge =
        !matches!(cause, None | Some(Cause::Skipped | Cause::Coordinator { .. } | Cause::Spoiled { .. }));
    let mut result = VariantLoad {
        name: variant.name.to_owned(),
        cell: String::new(),
        limits: Vec::new(),
        backend: variant.backend.name(),
        sustained_writes_per_second: best.unwrap_or(0.0),
        breaks_between: if has_edge { stepper.search.edge() } else { None },
        confirmed: confirmed.is_some(),
        limited_by: cause.as_ref().map_or(Bottleneck::None, Cause::bottleneck),
        cause,
        answer: String::new(),
        notes,
        steps: stepper.steps.clone(),
        probes: stepper.probes.clone(),
    };
    result.answer = match best {
        Some(best) if !stepper.is_finished() => {
            format!(
                "The test ended early. Until then, the highest kept rate was {}.",
                writes_per_second(best)
            )
        }
        None if !stepper.is_finished() => "The test ended early, before a step was kept.".to_owned(),
        _ => sentences(variant, stepper, &result, command),
    };
    result
}

/// The answer of a finished test.
fn sentences(variant: &Variant, stepper: &Stepper, result: &VariantLoad, command: &str) -> String {
    let scenario = &variant.scenario;
    let mut sentences = Vec::new();
    if result.confirmed {
        let nodes = units::count(scenario.cluster.nodes as u64);
        sentences.push(format!(
            "{nodes} nodes sustain {} of {}.",
            result.sustained(),
            size(scenario.workload.write_bytes as u64)
        ));
        sentences.extend(result.breaks_between.map(|[low, high]| {
            format!(
                "{} break between {} and {}.",
                if result.is_lower_bound() { "Here they" } else { "They" },
                rate(low),
                rate(high)
            )
        }));
    } else if result.cause == Some(Cause::Skipped) {
        sentences.push("The cluster has too few keys for a load test.".to_owned());
    } else {
        sentences.push("No rate keeps the limits.".to_owned());
    }
    match stepper.lowest_broken().zip(result.cause.as_ref()) {
        Some((broken, cause)) => {
            let breach = broken.breaches.iter().min_by_key(|breach| !breach.is_overload());
            sentences
                .extend(breach.map(|breach| format!("At {}, {breach}", writes_per_second(broken.step.rate))));
            sentences.push(cause.to_string());
            if breach.is_some_and(Breach::is_overload) {
                let own_limits = broken
                    .breaches
                    .iter()
                    .filter(|breach| matches!(breach, Breach::Limit { is_latency: false, .. }));
                sentences.extend(own_limits.map(|breach| format!("Besides, {breach}")));
            }
            if !result.confirmed && matches!(cause, Cause::Resource { .. }) {
                sentences
                    .push("This was the lowest rate of the test, and --rate chooses a lower one.".to_owned());
            }
            if result.confirmed && result.breaks_between.is_some() {
                sentences.extend(cliff(result, broken.step.rate));
            }
        }
        None => sentences
            .push("This is the last rate of the test: raise --max-rate to find the limit.".to_owned()),
    }
    sentences.extend(lost_writes(&result.steps, result.sustained_writes_per_second));
    sentences.extend(state_size(variant));
    if !result.confirmed {
        sentences.extend(longer_limit(stepper, command));
    }
    sentences.join(" ")
}

/// The warning about a cluster that does not recover from a small overload. A long queue that still delivers its
/// capacity is no cliff.
fn cliff(result: &VariantLoad, lowest_broken: f64) -> Option<String> {
    let small =
        result.steps.iter().filter(|step| step.offered_per_second <= SMALL_OVERLOAD_FACTOR * lowest_broken);
    let worst = small
        .filter(|step| {
            step.arrived_share < ARRIVED_MIN && step.delivered_per_second < result.sustained_writes_per_second
        })
        .min_by(|left, right| left.arrived_share.total_cmp(&right.arrived_share))?;
    Some(format!(
        "The edge is a cliff: the cluster did not recover from {}, and only {} of the deliveries arrived.",
        writes_per_second(worst.offered_per_second),
        units::percent(worst.arrived_share)
    ))
}

/// Counts the writes that never arrived, up to the sustained rate. Without such a rate, all steps count.
fn lost_writes(steps: &[LoadStep], sustained: f64) -> Option<String> {
    let steps = steps.iter().filter(|step| step.offered_per_second <= sustained || sustained == 0.0);
    let lost: u64 = steps.clone().map(|step| step.lost_writes).sum();
    let all: u64 = steps.map(|step| step.writes).sum();
    let place = if sustained > 0.0 { "Up to the sustained rate" } else { "In all steps" };
    (lost > 0).then(|| {
        format!("{place}, {} of {} writes never reached all nodes.", units::count(lost), units::count(all))
    })
}

/// The size of the state, if the nodes exchange it or its digest again and again.
fn state_size(variant: &Variant) -> Option<String> {
    let scenario = &variant.scenario;
    variant.factory.as_ref()?.footprint(scenario).state_exchange?;
    let cluster = &scenario.cluster;
    let bytes = (cluster.keys_per_node * cluster.value_bytes + cluster.constant_bytes) as f64;
    Some(format!("This holds for a state of {} for each node that owns keys.", units::bytes(bytes)))
}

/// The command with the latency that is needed, if the cluster keeps up and is only slow.
fn longer_limit(stepper: &Stepper, command: &str) -> Option<String> {
    let broken = stepper.lowest_broken()?;
    if !broken
        .breaches
        .iter()
        .all(|breach| matches!(breach, Breach::Limit { family: Family::Convergence, is_latency: true, .. }))
    {
        return None;
    }
    let lowest = stepper.steps.iter().filter(|step| step.offered_per_second == broken.step.rate);
    let p99_us = lowest
        .filter_map(|step| step.convergence_p99)
        .filter(|p99| !p99.is_lower_bound)
        .map(|p99| p99.us)
        .max()?;
    Some(format!(
        "Even at this rate, all nodes have a write only after {} (p99). \
         This command allows for that:\n{command} --require 'convergence-p99 <= {}s'",
        units::duration_us(p99_us),
        (p99_us as f64 * LATENCY_MARGIN / 1e6).ceil()
    ))
}
