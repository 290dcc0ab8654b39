//! Sentences about events that never happened. Each returns `None` if all events happened.

use std::time::Duration;

use rumormill_metrics::{ConsensusResult, Detection, OpenReason, VariantResult};
use rumormill_protocol::{Unreported, units};
use rumormill_scenario::FaultKind;

/// Writes that did not reach all nodes.
pub(super) fn writes(variant: &VariantResult) -> Option<String> {
    let missing = variant.convergence.unconverged_writes;
    let total = variant.convergence.writes;
    let shown = units::count(missing);
    let total = units::count(total);
    (missing > 0).then(|| format!("Some node lacked {shown} of {total} writes at the end"))
}

/// Dead nodes that not all nodes noticed.
pub(super) fn deaths(variant: &VariantResult) -> Option<String> {
    let missed = variant.detection.undetected;
    let failures = variant.detection.failures;
    if variant.lacks(Unreported::Deaths) {
        return (failures > 0).then(|| format!("{} does not detect dead nodes", variant.name));
    }
    let shown = units::count(missed);
    let failures = units::count(failures);
    (missed > 0).then(|| format!("Some node missed {shown} of {failures} dead nodes"))
}

/// Live nodes that others considered dead at the end, after a fault. `None` if a partition then still separated them.
pub(super) fn recovery(variant: &VariantResult) -> Option<String> {
    let detection = &variant.detection;
    if detection.no_false_death_us.is_some() {
        return None;
    }
    let waited_us = detection.at_least?.recovery_us;
    let is_cut =
        variant.faults.iter().any(|fault| fault.kind == FaultKind::Partition && fault.until_us.is_none());
    if variant.membership.wrongly_gone_pairs == 0 || is_cut {
        return None;
    }
    let time = units::duration_us(waited_us);
    if !ends_too_early(variant) {
        return Some(format!("Live nodes were still considered dead at the end, {time} after the fault"));
    }
    let has_deaths = detection.deaths_in_reach.is_some_and(|deaths| deaths.nodes > 0);
    let deaths = if has_deaths { ". Live nodes were still considered dead at the end" } else { "" };
    Some(format!("The run ended {time} after the fault, too early to show whether the cluster heals{deaths}"))
}

/// Whether the run ended so soon after a fault that the cluster could not heal.
pub(super) fn ends_too_early(variant: &VariantResult) -> bool {
    let waited = variant.detection.at_least.map(|waited| Duration::from_micros(waited.recovery_us));
    variant.membership.wrongly_gone_pairs > 0
        && waited.is_some_and(|waited| waited < Detection::RECOVERY_WAIT_MIN)
}

/// Proposed values on which not all nodes acted.
pub(super) fn agreement(variant: &VariantResult) -> Option<String> {
    let ConsensusResult { proposals, settled, open, .. } = variant.consensus.as_ref()?;
    let up = variant.membership.observers;
    let members = (variant.nodes + variant.churn.joined).saturating_sub(variant.churn.left);
    if open.iter().any(|open| open.reason == OpenReason::VotesLost) && 2 * up <= members {
        let has_crashed = variant.faults.iter().any(|fault| fault.kind == FaultKind::Crash);
        let fault = if has_crashed { "crash" } else { "fault" };
        let up = units::count(up);
        let members = units::count(members);
        return Some(format!(
            "No value was agreed on after the {fault}: {up} of {members} nodes are no majority"
        ));
    }
    let missing = units::count(proposals - settled);
    let total = units::count(*proposals);
    (settled < proposals)
        .then(|| format!("Some node had not acted on {missing} of {total} proposed values at the end"))
}
