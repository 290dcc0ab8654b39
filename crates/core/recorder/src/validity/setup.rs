//! Warns when the measured cluster may not be the one that the user had in mind.

use rumormill_protocol::{MessageCategory, subject::Probes};
use rumormill_results::{
    Phase, Problem, Severity::Warning, code, metric, problem_if, try_warm_up, units::duration_us,
};
use rumormill_scenario::Boot;

use super::{Facts, drift::share};
use crate::time::micros;

/// If handshakes make up at least this fraction of the bytes, nodes keep opening connections to new peers.
const NEW_PEERS_HANDSHAKE_FRACTION: f64 = 0.1;

/// How much longer than the slowest ack a suggested timeout is.
const TIMEOUT_MARGIN: f64 = 1.5;

/// Checks whether the network is too slow for the probe timeout, and whether that caused false suspicions or
/// made most probes indirect. Probing a random member may take an extra round trip for the handshake.
pub(super) fn short_probe_timeout(Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let Probes { interval, timeout } = end.case.subject().detector.probes?;
    let round_trip = 2 * end.case.latency_max();

    // Nodes also dial, and probe indirectly, when a member really is unreachable.
    let is_calm = end.case.plan().faults.is_empty() && end.case.plan().leaves.is_empty();
    let dials_often = is_calm && share(run, "quic-handshake") >= NEW_PEERS_HANDSHAKE_FRACTION;
    let needed = if dials_often { 2 * round_trip } else { round_trip };
    let probe = if dials_often { "A probe that first needs a handshake" } else { "A probe" };

    // Heartbeats aren't acknowledged, so protocols without probes can't time out.
    let probes = end.traffic.messages(MessageCategory::Probe);
    let had_effect = run.metrics.count(metric::FALSE_SUSPICIONS) > 0
        || end.traffic.messages(MessageCategory::Indirect) > probes / 2;

    let advised_ms = needed.mul_f64(TIMEOUT_MARGIN).as_millis();
    let mut remedy = format!("--set {}={advised_ms}ms", timeout.key);
    if interval.duration.as_millis() < 2 * advised_ms {
        remedy += &format!(" --set {}={}ms", interval.key, 2 * advised_ms);
    }
    problem_if!(
        probes > 0 && needed >= timeout.duration && had_effect,
        Warning,
        code::SHORT_PROBE_TIMEOUT,
        "{probe} takes up to {} to be acknowledged, but times out after {}, which causes false suspicions or \
         indirect probes. Try {remedy}.",
        duration_us(micros(needed)),
        duration_us(micros(timeout.duration))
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
        end.case.cluster.boot != Boot::Warm && age < subject.detector.warm_up,
        Warning,
        code::SHORT_WARM_UP,
        "The first fault began only {} after the start of the warm-up, before an adaptive failure detector \
         has seen enough heartbeats to behave as in a long-running cluster. {}{}",
        duration_us(micros(age)),
        try_warm_up((subject.detector.warm_up + phases.fault_lead_time).as_secs_f64()),
        if subject.detector.warm_up_is_assumed { alternative } else { "" }
    )
}
