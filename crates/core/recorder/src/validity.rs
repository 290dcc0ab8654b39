//! Decides whether a run's metrics can be trusted.
//!
//! Each check compares a measurement with a threshold and adds a [`Problem`] to the verdict if it fails.

mod delay;
pub(crate) mod drift;
mod hosts;
mod machine;
pub(crate) mod stall;
mod unfinished;

use rumormill_protocol::RejectReason;
use rumormill_results::{
    Drift, LongestStall, MissingEvents, NoLeaderReason, Problem, QueueDepths, Run, SplitBrainCauses,
    StallEffect, Verdict, metric,
};
use rumormill_scenario::TYPICAL_CPU_PER_PACKET;

use crate::collector::bandwidth::kernel_check::KERNEL_TOLERANCE;

pub use machine::{
    BUSY_SATURATED_FRACTION, BUSY_WARNING_FRACTION, DROPS_SATURATED_FRACTION, LAG_SATURATED_US,
    LAG_WARNING_US, MEMORY_STALL_SATURATED_FRACTION, MEMORY_STALL_WARNING_FRACTION,
};

/// Warn if more than this fraction of writes is rejected.
const REJECTED_WARNING_FRACTION: f64 = 0.01;
/// A periodic strategy that completes less than this fraction of its rounds is behind schedule.
const COMPLETED_SYNC_FRACTION_MIN: f64 = 0.9;
/// Warn that CPU time isn't modeled if a real node would need more than this fraction of a core.
const CORE_WARNING_FRACTION: f64 = 0.3;

/// Warn if handshakes exceed this fraction of the traffic.
const HANDSHAKES_WARNING_FRACTION: f64 = 0.5;
/// How many membership updates fill a 1,400 B packet. A longer queue leaves no space for writes.
const MESSAGES_PER_PACKET: f64 = 20.0;

/// Inputs to the verdict other than the metrics themselves. They cover the measured phase unless stated
/// otherwise.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evidence {
    /// Nodes that were up when the phase began.
    pub(crate) booted: u64,
    /// Nodes that exited unexpectedly.
    pub(crate) lost: u64,
    /// Whether the run was interrupted.
    pub(crate) interrupted: bool,
    /// Whether a fault suspended nodes, which keeps them from receiving.
    pub(crate) suspended: bool,
    /// Whether a fault dropped all packets between some nodes.
    pub(crate) partitioned: bool,
    /// Whether the scenario has a write workload.
    pub(crate) has_write_workload: bool,
    /// Whether the nodes may legitimately send nothing.
    pub(crate) can_be_silent: bool,
    /// Scheduled writes.
    pub(crate) scheduled_writes: u64,
    /// The most common reason for rejected writes.
    pub(crate) rejection: Option<RejectReason>,
    /// Why there was no leader, if the nodes should elect one.
    pub(crate) leaderless: Option<NoLeaderReason>,
    /// The reason for more than one leader, if there was more than one.
    pub(crate) two_leaders: SplitBrainCauses,
    /// Possible causes of conflicting decisions.
    pub(crate) conflicting_decisions: SplitBrainCauses,
    /// The relative change in traffic when the warm-up began, unless it was steady.
    pub(crate) unsteady_change: Option<f64>,
    pub(crate) preload_problem: Option<Problem>,
    /// Whether a library can give different results for the same seed.
    pub(crate) is_nondeterministic: bool,
    /// Set if the deliveries in flight differ between the ends of the measured phase.
    pub(crate) edge_effect: Option<Problem>,
    /// Set if most of what the nodes store is no longer live.
    pub(crate) dead_data: Option<Problem>,
    /// Set if the state of the nodes grew or shrank.
    pub(crate) state_drift: Option<Drift>,
    /// Set if the bandwidth grew or shrank, and the scenario does not explain it.
    pub(crate) bandwidth_drift: Option<Drift>,
    /// The cause of most handshakes. `None` if faults other than crashes, or joins, cause new connections.
    pub(crate) handshakes: Option<HandshakeCause>,
    /// The fraction of scheduled sync rounds that took place, if the strategy is periodic.
    pub(crate) completed_sync_fraction: Option<f64>,
    /// Whether a node that missed a write never gets it.
    pub(crate) may_lose_writes: bool,
    /// Set if the probe timeout is shorter than the round trip, and this affected the failure detection.
    pub(crate) probe_timeout_too_short: Option<ProbeTimeoutTooShort>,
    /// Set if a fault came while the failure detector may still have been learning.
    pub(crate) detector_warm_up: Option<DetectorWarmUp>,
    /// The number of default seed nodes, if a fault stopped all of them at once and others stood in.
    pub(crate) replaced_seeds: Option<u64>,
    /// Packets from outside the cluster, since the start of the nodes.
    pub(crate) foreign_packets: u64,
    /// Observations of a cluster in real time. `None` in virtual and stepped time, which do not depend on the
    /// speed of the machine.
    pub(crate) real_time: Option<RealTimeEvidence>,
}

/// The cause of most handshakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandshakeCause {
    /// Nodes connect for the first time. The fraction of handshakes falls during the measured phase.
    FirstContacts,
    /// Nodes try to reach crashed nodes.
    ToDeadNodes {
        /// Attempts to connect.
        dials: u64,
        /// Attempts that failed.
        failed: u64,
    },
    /// Nodes keep reconnecting.
    Repeated,
}

/// A probe timeout that is shorter than the round trip, so that live nodes miss it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProbeTimeoutTooShort {
    /// The minimum time until an ack arrives.
    pub(crate) round_trip_us: u64,
    /// The probe timeout.
    pub(crate) timeout_us: u64,
    /// Whether this concerns only probes that first have to open a connection.
    pub(crate) needs_handshake: bool,
}

/// A fault that began before an adaptive failure detector had warmed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DetectorWarmUp {
    /// The age of the cluster at the first fault.
    pub(crate) age_us: u64,
    /// The cluster age at which detection latency stabilizes.
    pub(crate) needed_us: u64,
    /// Whether the detector is merely assumed to be adaptive.
    pub(crate) is_assumed: bool,
}

/// Evidence that only matter when nodes run in real time.
#[derive(Clone, Debug, Default)]
pub(crate) struct RealTimeEvidence {
    /// The longest stall before the warm-up.
    pub(crate) boot_stall: Option<LongestStall>,
    /// The longest stall between the beginning of the warm-up and the end of the run.
    pub(crate) stall: Option<LongestStall>,
    /// The effect of all stalls on writes and on the detection of failures.
    pub(crate) stall_effects: Vec<StallEffect>,
    /// Whether the nodes are external programs, for which CPU utilization has to stand in for scheduler lag.
    pub(crate) has_programs: bool,
    /// Whether the agents have their own hosts. Problems then name the host.
    pub(crate) has_hosts: bool,
    /// The fraction of packets that the network between hosts may lose.
    pub(crate) real_loss_max: f64,
}

/// Decides whether a variant's metrics can be trusted.
pub(crate) fn validate(run: &Run, evidence: &Evidence) -> Verdict {
    if run.has_lost_host() {
        return hosts::lost_hosts(run);
    }

    let mut verdict = Verdict::default();
    check_completeness(&mut verdict, run, evidence);
    check_machine(&mut verdict, run, evidence);
    check_writes(&mut verdict, run, evidence);
    check_transport(&mut verdict, run, evidence);
    check_agreement(&mut verdict, run, evidence);

    // A user who interrupts a run knows that it was unfinished.
    if !evidence.interrupted {
        unfinished::validate(&mut verdict, run, evidence);
    }

    check_setup(&mut verdict, evidence);
    check_traffic(&mut verdict, run, evidence);
    verdict
}

/// Decides whether the crash round can be trusted. Its traffic and data are not part of the result.
pub(crate) fn check_crashes(rounds: &Run, evidence: &Evidence) -> Verdict {
    if rounds.has_lost_host() {
        return hosts::lost_hosts(rounds);
    }

    let mut verdict = Verdict::default();
    check_completeness(
        &mut verdict,
        rounds,
        &Evidence { booted: rounds.conditions.nodes, can_be_silent: true, ..evidence.clone() },
    );
    check_machine(&mut verdict, rounds, evidence);

    let failures = rounds.metrics.count(metric::UNDETECTED);
    if failures > 0 && !evidence.interrupted {
        verdict.add(Problem::NotConverged(MissingEvents { failures, ..MissingEvents::default() }));
    }

    check_setup(&mut verdict, evidence);
    verdict
}

fn check_machine(verdict: &mut Verdict, run: &Run, evidence: &Evidence) {
    if let Some(real_time) = &evidence.real_time {
        machine::validate(verdict, run, real_time, evidence);
        if let Some(fleet) = &run.details.fleet {
            hosts::check_shares(verdict, fleet);
            hosts::check_actions(verdict, fleet, real_time);
            hosts::check_loss(verdict, fleet, real_time.real_loss_max);
            delay::check_clocks(verdict, run, fleet.time_uncertainty_us);
        }
    } else if run.conditions.clock.is_some() {
        machine::packets(verdict, run, evidence, None);
    } else {
        check_simulated_cpus(verdict, run);
    }
}

/// Warns if simulated CPUs were overloaded, or if CPU time matters but wasn't modeled.
fn check_simulated_cpus(verdict: &mut Verdict, run: &Run) {
    let transport = &run.details.transport;
    if transport.cpu_drops > 0 {
        verdict.add(Problem::CpuDrops { packets: transport.cpu_drops });
    }

    let packets_per_second = transport.packets_per_second_max;
    let core_fraction = packets_per_second * TYPICAL_CPU_PER_PACKET.as_secs_f64();
    if !run.metrics.has(metric::NODE_CPU) && core_fraction > CORE_WARNING_FRACTION {
        verdict.add(Problem::CpuNotModeled { packets_per_second, core_fraction });
    }
}

fn check_completeness(verdict: &mut Verdict, run: &Run, evidence: &Evidence) {
    let nodes = run.conditions.nodes;
    let interrupted = evidence.interrupted;
    let measuring_began = !interrupted || run.conditions.measured_seconds > 0.0;

    if interrupted {
        verdict.add(Problem::Interrupted);
    }
    if measuring_began && evidence.booted < nodes {
        verdict.add(Problem::IncompleteBoot { booted: evidence.booted, nodes });
    }
    if let Some(problem) = &evidence.preload_problem {
        verdict.add(problem.clone());
    }
    if evidence.lost > 0 {
        verdict.add(Problem::LostNodes { lost: evidence.lost, nodes });
    }

    // An interrupted run needs no second reason for its missing data.
    if interrupted {
        return;
    }

    if run.conditions.measured_seconds <= 0.0
        || run.details.transport.packets_sent == 0 && !evidence.can_be_silent
    {
        verdict.add(Problem::NothingMeasured);
    } else if evidence.has_write_workload && !run.reports_writes() {
        verdict.add(Problem::Unsupported { features: vec!["writes"] });
    } else if evidence.has_write_workload && run.metrics.count(metric::WRITES) == 0 {
        verdict.add(match evidence.scheduled_writes {
            0 => Problem::NoWriteScheduled,
            due => Problem::NoWriteIssued { due, rejection: evidence.rejection },
        });
    }
}

fn check_writes(verdict: &mut Verdict, run: &Run, evidence: &Evidence) {
    let rejected = run.metrics.count(metric::REJECTED_WRITES);
    let due = evidence.scheduled_writes;
    // If every write was rejected, `check_completeness` has already reported it.
    if let Some(rejection) = evidence.rejection
        && run.metrics.count(metric::WRITES) > 0
        && rejected as f64 > due as f64 * REJECTED_WARNING_FRACTION
    {
        verdict.add(Problem::RejectedWrites { rejected, due, rejection });
    }

    let nodes = run.metrics.count(metric::DIVERGED);
    if nodes > 0 {
        verdict.add(Problem::Diverged { nodes });
    }
}

fn check_transport(verdict: &mut Verdict, run: &Run, evidence: &Evidence) {
    let transport = &run.details.transport;
    if transport.uplink_drops > 0 {
        verdict.add(Problem::UplinkDrops { packets: transport.uplink_drops });
    }
    if transport.downlink_drops > 0 {
        verdict.add(Problem::DownlinkDrops { packets: transport.downlink_drops });
    }

    if transport.send_errors > 0 {
        verdict.add(match run.conditions.clock {
            Some(_) => Problem::RefusedPackets { packets: transport.send_errors },
            None => Problem::OversizedDatagrams { datagrams: transport.send_errors },
        });
    }

    if let Some(depths) = run.details.queues {
        check_queues(verdict, depths);
    }
    if transport.slow_peer_disconnects > 0 {
        let is_by_fault = evidence.suspended || evidence.partitioned;
        verdict.add(Problem::SendQueueOverflow { connections: transport.slow_peer_disconnects, is_by_fault });
    }
}

fn check_queues(
    verdict: &mut Verdict,
    QueueDepths { members, intents, writes, warnings, dropped }: QueueDepths,
) {
    if writes.max > 0 && members.mean > MESSAGES_PER_PACKET {
        verdict.add(Problem::WritesBehindMembers { members });
    }
    if warnings > 0 {
        verdict.add(Problem::LongQueues { warnings, depth_max: writes.max.max(intents.max), dropped });
    }
}

fn check_agreement(verdict: &mut Verdict, run: &Run, evidence: &Evidence) {
    if let Some(cause) = evidence.leaderless {
        verdict.add(Problem::NoLeader(cause));
    }

    let time_us = run.metrics.micros(metric::TWO_LEADERS);
    if time_us > 0 {
        verdict.add(Problem::TwoLeaders { time_us, cause: evidence.two_leaders });
    }

    let slots = run.metrics.count(metric::CONFLICTING_DECISIONS);
    if slots > 0 {
        verdict.add(Problem::ConflictingDecisions { slots, cause: evidence.conflicting_decisions });
    }
}

/// Warns when the measured cluster may not be the one that the user had in mind.
fn check_setup(verdict: &mut Verdict, evidence: &Evidence) {
    if let Some(change) = evidence.unsteady_change {
        verdict.add(Problem::UnsteadyTraffic { change });
    }
    if evidence.is_nondeterministic {
        verdict.add(Problem::NondeterministicLibrary);
    }

    if let Some(ProbeTimeoutTooShort { round_trip_us, timeout_us, needs_handshake }) =
        evidence.probe_timeout_too_short
    {
        verdict.add(Problem::ShortProbeTimeout { round_trip_us, timeout_us, needs_handshake });
    }
    if let Some(DetectorWarmUp { age_us, needed_us, is_assumed }) = evidence.detector_warm_up {
        verdict.add(Problem::ColdDetector { age_us, needed_us, is_assumed });
    }

    if let Some(seeds) = evidence.replaced_seeds {
        verdict.add(Problem::ReplacedSeeds { seeds });
    }
}

fn check_traffic(verdict: &mut Verdict, run: &Run, evidence: &Evidence) {
    let node_bytes = run.details.transport.submitted_wire_bytes;
    if let Some(kernel_bytes) = run.metrics.number(metric::KERNEL_TOTAL).map(|bytes| bytes as u64)
        && kernel_bytes.abs_diff(node_bytes) as f64 > node_bytes as f64 * KERNEL_TOLERANCE
    {
        verdict.add(Problem::ByteCountMismatch { node_bytes, kernel_bytes });
    }

    if let Some(fraction) =
        evidence.completed_sync_fraction.filter(|fraction| *fraction < COMPLETED_SYNC_FRACTION_MIN)
    {
        verdict.add(Problem::SyncBehind { fraction });
    }

    for problem in evidence.edge_effect.iter().chain(&evidence.dead_data) {
        verdict.add(problem.clone());
    }

    // A stall would look like drift because stalled nodes send nothing.
    let stalled = evidence.real_time.as_ref().is_some_and(|real_time| real_time.stall.is_some());
    let bandwidth_drift = if stalled { None } else { evidence.bandwidth_drift };
    // State drift causes bandwidth drift, so prefer to report the former.
    if let Some(drift) = evidence.state_drift.or(bandwidth_drift) {
        verdict.add(Problem::Drift(drift));
    }

    let handshakes = run.metrics.or_zero(metric::BANDWIDTH_FOR.of_type("quic-handshake"));
    let fraction = handshakes / run.metrics.or_zero(metric::BANDWIDTH);
    if let Some(cause) = evidence.handshakes
        && fraction > HANDSHAKES_WARNING_FRACTION
    {
        verdict.add(match cause {
            HandshakeCause::FirstContacts => Problem::FirstContacts { fraction },
            HandshakeCause::ToDeadNodes { dials, failed } => {
                Problem::DialsToDeadNodes { fraction, dials, failed }
            }
            HandshakeCause::Repeated => Problem::RepeatedHandshakes { fraction },
        });
    }
}

#[cfg(test)]
mod tests;
