//! Warns when the measured cluster may not be the one that the user had in mind.

use rumormill_protocol::{MessageCategory, Observations};
use rumormill_results::{
    Phase, Problem,
    Severity::Warning,
    code, metric, problem_if,
    units::{duration_us, percent},
};
use rumormill_scenario::Boot;

use super::{Facts, transport::handshake_fraction};
use crate::time::micros;

/// If handshakes make up at least this fraction of the bytes, nodes keep opening connections to new peers.
const NEW_PEERS_HANDSHAKE_FRACTION: f64 = 0.1;

pub(super) fn unsteady_traffic(facts: &Facts<'_>) -> Option<Problem> {
    let change = percent(facts.outcome.boot.unsteady_change?);
    let text = format!(
        "Idle traffic still varied by {change} between consecutive windows before the warm-up, so rates \
         may depend on when they were measured. Check that they hold with a longer --duration. This warning \
         will remain, even with a longer warm-up."
    );
    Some(Problem::new(Warning, "unsteady-traffic", text))
}

pub(super) fn nondeterministic(facts: &Facts<'_>) -> Option<Problem> {
    problem_if!(
        !facts.end.reports.contains(Observations::REPEATABILITY),
        Warning,
        code::NONDETERMINISTIC_LIBRARY,
        "This library is not deterministic, so the same seed can give slightly different metrics. To see \
         by how much, rerun and compare the two results with rumormill diff."
    )
}

/// Checks whether the network is too slow for the probe timeout, and whether that caused false suspicions or
/// made most probes indirect. Probing a random member may take an extra round trip for the handshake.
pub(super) fn short_probe_timeout(Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let timeout = end.case.subject().probe_timeout?;
    let round_trip = 2 * end.case.latency_max();
    let dials_often = handshake_fraction(&end.traffic.counters_by_node) >= NEW_PEERS_HANDSHAKE_FRACTION;
    let (ack_delay, probe) = if round_trip < timeout && dials_often {
        (2 * round_trip, "A probe that first needs a handshake")
    } else {
        (round_trip, "A probe")
    };

    // Heartbeats aren't acknowledged, so protocols without probes can't time out.
    let probes = end.traffic.messages(MessageCategory::Probe);
    let had_effect = run.metrics.count(metric::FALSE_SUSPICIONS) > 0
        || end.traffic.messages(MessageCategory::Indirect) > probes / 2;
    problem_if!(
        probes > 0 && ack_delay >= timeout && had_effect,
        Warning,
        "short-probe-timeout",
        "{probe} takes at least {} to be acknowledged, but node.probe_timeout is {}, which causes false \
         suspicions or indirect probes. Raise node.probe_timeout or use node.preset=wan.",
        duration_us(micros(ack_delay)),
        duration_us(micros(timeout))
    )
}

/// Checks whether the first fault began before the failure detector had warmed up, which can't happen
/// after a warm boot. Cluster age is measured from the warm-up, since nodes are still joining before that.
pub(super) fn cold_detector(Facts { end, outcome, collectors, .. }: &Facts<'_>) -> Option<Problem> {
    let phases = &end.case.phases;
    let (_, warm_up) = outcome.timeline.iter().find(|(phase, _)| *phase == Phase::WarmUp)?;
    let crash_age = collectors.detection.first_crash().map(|at| at - *warm_up);
    let fault_ages = end.case.faults.iter().map(|fault| phases.warm_up - phases.fault_lead_time + fault.at);
    let age = fault_ages.chain(crash_age).min()?;

    let subject = end.case.subject();
    let alternative = " If the detector has fixed timeouts, set fixed_detector = true in the recipe instead.";
    problem_if!(
        end.case.cluster.boot != Boot::Warm && age < subject.detector_warm_up,
        Warning,
        "short-warm-up",
        "The first fault began only {} after the start of the warm-up, before an adaptive failure detector \
         has seen enough heartbeats to behave as in a long-running cluster. Increase phases.warm_up to \
         {}.{}",
        duration_us(micros(age)),
        duration_us(micros(subject.detector_warm_up)),
        if subject.detector_warm_up_is_assumed { alternative } else { "" }
    )
}

pub(super) fn replaced_seeds(facts: &Facts<'_>) -> Option<Problem> {
    let seeds = Vec::from_iter(0..facts.end.case.replaced_seeds()?);
    let text = format!(
        "A fault stopped all seed nodes at once, so restarted nodes joined through other live nodes \
         instead. To test recovery without this fallback, set cluster.seeds to {seeds:?}."
    );
    Some(Problem::new(Warning, "replaced-seeds", text))
}
