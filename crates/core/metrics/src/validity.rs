//! Decides whether a run's metrics can be trusted.
//!
//! Each check compares a measurement with a threshold and adds a [`Problem`] to the verdict if it fails.

mod delay;
mod hosts;
mod machine;
mod unfinished;

use rumormill_protocol::{RejectReason, UnreportedData};

use crate::{
    Drift, LongestStall, NoLeaderReason, Problem, QueueDepths, SplitBrainCauses, StallEffect, VariantResult,
    Verdict, bandwidth::KERNEL_TOLERANCE,
};

pub use machine::{
    BUSY_SATURATED_FRACTION, BUSY_WARNING_FRACTION, DROPS_SATURATED_FRACTION, LAG_SATURATED_US,
    LAG_WARNING_US, MEMORY_STALL_SATURATED_FRACTION, MEMORY_STALL_WARNING_FRACTION,
};

/// Warn if more than this fraction of writes is rejected.
const REJECTED_WARNING_FRACTION: f64 = 0.01;
/// A periodic strategy that completes less than this fraction of its rounds is behind schedule.
const COMPLETED_SYNC_FRACTION_MIN: f64 = 0.9;
/// Warn if handshakes exceed this fraction of the traffic.
const HANDSHAKES_WARNING_FRACTION: f64 = 0.5;
/// How many membership updates fill a 1,400 B packet. A longer queue leaves no space for writes.
const MESSAGES_PER_PACKET: f64 = 20.0;

/// Inputs to the verdict other than the metrics themselves. They cover the measured phase unless stated
/// otherwise.
#[derive(Clone, Debug, Default)]
pub struct Conditions {
    /// Nodes that were up when the phase began.
    pub booted: u64,
    /// Nodes that exited unexpectedly.
    pub lost: u64,
    /// Whether the run was interrupted.
    pub interrupted: bool,
    /// Whether a fault suspended nodes, which keeps them from receiving.
    pub suspended: bool,
    /// Whether a fault dropped all packets between some nodes.
    pub partitioned: bool,
    /// Whether the scenario has a write workload.
    pub has_write_workload: bool,
    /// Whether the nodes may legitimately send nothing.
    pub can_be_silent: bool,
    /// Scheduled writes.
    pub scheduled_writes: u64,
    /// The most common reason for rejected writes.
    pub rejection: Option<RejectReason>,
    /// Why there was no leader, if the nodes should elect one.
    pub leaderless: Option<NoLeaderReason>,
    /// The reason for more than one leader, if there was more than one.
    pub two_leaders: SplitBrainCauses,
    /// Possible causes of conflicting decisions.
    pub conflicting_decisions: SplitBrainCauses,
    /// Whether the traffic was steady when the warm-up began.
    pub steady: bool,
    /// Set if the state of the nodes grew or shrank.
    pub state_drift: Option<Drift>,
    /// Set if the bandwidth grew or shrank, and the scenario does not explain it.
    pub bandwidth_drift: Option<Drift>,
    /// The cause of most handshakes. `None` if faults other than crashes, or joins, cause new connections.
    pub handshakes: Option<HandshakeCause>,
    /// The fraction of scheduled sync rounds that took place, if the strategy is periodic.
    pub completed_sync_fraction: Option<f64>,
    /// Whether a node that missed a write never gets it.
    pub may_lose_writes: bool,
    /// Set if the probe timeout is shorter than the round trip, and this affected the failure detection.
    pub probe_timeout_too_short: Option<ProbeTimeoutTooShort>,
    /// Set if a fault came while the failure detector may still have been learning.
    pub detector_warm_up: Option<DetectorWarmUp>,
    /// The number of default seed nodes, if a fault stopped all of them at once and others stood in.
    pub replaced_seeds: Option<u64>,
    /// Packets from outside the cluster, since the start of the nodes.
    pub foreign_packets: u64,
    /// Observations of a cluster in real time. `None` in virtual and stepped time, which do not depend on the
    /// speed of the machine.
    pub real_time: Option<RealTimeConditions>,
}

/// The cause of most handshakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandshakeCause {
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
pub struct ProbeTimeoutTooShort {
    /// The minimum time until an ack arrives.
    pub round_trip_us: u64,
    /// The probe timeout.
    pub timeout_us: u64,
    /// Whether this concerns only probes that first have to open a connection.
    pub needs_handshake: bool,
}

/// A fault that began before an adaptive failure detector had warmed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DetectorWarmUp {
    /// The age of the cluster at the first fault.
    pub age_us: u64,
    /// The cluster age at which detection latency stabilizes.
    pub needed_us: u64,
    /// Whether the detector is merely assumed to be adaptive.
    pub is_assumed: bool,
}

/// Conditions that only matter when nodes run in real time.
#[derive(Clone, Debug, Default)]
pub struct RealTimeConditions {
    /// The longest stall before the warm-up.
    pub boot_stall: Option<LongestStall>,
    /// The longest stall between the beginning of the warm-up and the end of the run.
    pub stall: Option<LongestStall>,
    /// The effect of all stalls on writes and on the detection of failures.
    pub stall_effects: Vec<StallEffect>,
    /// Whether the nodes are external programs, for which CPU utilization has to stand in for scheduler lag.
    pub has_programs: bool,
    /// Whether the agents have their own hosts. Problems then name the host.
    pub has_hosts: bool,
    /// The fraction of packets that the network between hosts may lose.
    pub real_loss_max: f64,
}

/// Decides whether a variant's metrics can be trusted.
pub fn validate(variant: &VariantResult, conditions: &Conditions) -> Verdict {
    if variant.has_lost_host() {
        return hosts::lost_hosts(variant);
    }

    let mut verdict = Verdict::default();
    check_completeness(&mut verdict, variant, conditions);
    check_machine(&mut verdict, variant, conditions);
    check_writes(&mut verdict, variant, conditions);
    check_transport(&mut verdict, variant, conditions);
    check_agreement(&mut verdict, variant, conditions);

    // A user who interrupts a run knows that it was unfinished.
    if !conditions.interrupted {
        unfinished::validate(&mut verdict, variant, conditions);
    }

    check_setup(&mut verdict, variant, conditions);
    check_traffic(&mut verdict, variant, conditions);
    verdict
}

/// Decides whether the crash round can be trusted. Its traffic and data are not part of the result.
pub(crate) fn check_crashes(rounds: &VariantResult, conditions: &Conditions) -> Verdict {
    if rounds.has_lost_host() {
        return hosts::lost_hosts(rounds);
    }

    let mut verdict = Verdict::default();
    check_completeness(
        &mut verdict,
        rounds,
        &Conditions { booted: rounds.nodes, can_be_silent: true, ..conditions.clone() },
    );
    check_machine(&mut verdict, rounds, conditions);

    if !conditions.interrupted {
        let detection_only =
            VariantResult { detection: rounds.detection.clone(), ..VariantResult::default() };
        unfinished::validate(&mut verdict, &detection_only, conditions);
    }

    check_setup(&mut verdict, rounds, conditions);
    verdict
}

fn check_machine(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    if let Some(real_time) = &conditions.real_time {
        machine::validate(verdict, variant, real_time, conditions);
        if let Some(fleet) = &variant.fleet {
            hosts::check_shares(verdict, fleet);
            hosts::check_actions(verdict, fleet, real_time);
            hosts::check_loss(verdict, fleet, real_time.real_loss_max);
            delay::check_clocks(verdict, variant, fleet.time_uncertainty_us);
        }
    } else if variant.clock.is_some() {
        machine::packets(verdict, variant, conditions, None);
    } else {
        variant.utilization.check_simulation(verdict);
    }
}

fn check_completeness(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let nodes = variant.nodes;
    let interrupted = conditions.interrupted;
    let measuring_began = !interrupted || variant.measured_seconds > 0.0;

    if interrupted {
        verdict.add(Problem::Interrupted);
    }
    if measuring_began && conditions.booted < nodes {
        verdict.add(Problem::IncompleteBoot { booted: conditions.booted, nodes });
    }
    if conditions.lost > 0 {
        verdict.add(Problem::LostNodes { lost: conditions.lost, nodes });
    }

    // An interrupted run needs no second reason for its missing data.
    if interrupted {
        return;
    }

    if variant.measured_seconds <= 0.0 || variant.transport.packets_sent == 0 && !conditions.can_be_silent {
        verdict.add(Problem::NothingMeasured);
    } else if conditions.has_write_workload && variant.lacks(UnreportedData::Writes) {
        verdict.add(Problem::Unsupported { features: vec!["writes"] });
    } else if conditions.has_write_workload && variant.convergence.writes == 0 {
        verdict.add(match conditions.scheduled_writes {
            0 => Problem::NoWriteScheduled,
            due => Problem::NoWriteIssued { due, rejection: conditions.rejection },
        });
    }
}

fn check_writes(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let rejected = variant.convergence.rejected_writes;
    let due = conditions.scheduled_writes;
    // If every write was rejected, `check_completeness` has already reported it.
    if let Some(rejection) = conditions.rejection
        && variant.convergence.writes > 0
        && rejected as f64 > due as f64 * REJECTED_WARNING_FRACTION
    {
        verdict.add(Problem::RejectedWrites { rejected, due, rejection });
    }
}

fn check_transport(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let transport = &variant.transport;
    if transport.uplink_drops > 0 {
        verdict.add(Problem::UplinkDrops { packets: transport.uplink_drops });
    }
    if transport.downlink_drops > 0 {
        verdict.add(Problem::DownlinkDrops { packets: transport.downlink_drops });
    }

    if transport.send_errors > 0 {
        verdict.add(match variant.clock {
            Some(_) => Problem::RefusedPackets { packets: transport.send_errors },
            None => Problem::OversizedDatagrams { datagrams: transport.send_errors },
        });
    }

    if let Some(depths) = variant.queues {
        check_queues(verdict, depths);
    }
    if transport.slow_peer_disconnects > 0 {
        let is_by_fault = conditions.suspended || conditions.partitioned;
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

fn check_agreement(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    if let Some(cause) = conditions.leaderless {
        verdict.add(Problem::NoLeader(cause));
    }

    let time_us = variant.election.map_or(0, |election| election.two_leaders_us);
    if time_us > 0 {
        verdict.add(Problem::TwoLeaders { time_us, cause: conditions.two_leaders });
    }

    let slots = variant.consensus.as_ref().map_or(0, |consensus| consensus.conflicting_decisions);
    if slots > 0 {
        verdict.add(Problem::ConflictingDecisions { slots, cause: conditions.conflicting_decisions });
    }
}

/// Warns when the measured cluster may not be the one that the user had in mind.
fn check_setup(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    if let Some(change) = variant.boot.final_traffic_change_fraction
        && !conditions.steady
    {
        verdict.add(Problem::UnsteadyTraffic { change });
    }
    if variant.lacks(UnreportedData::Hashes) {
        verdict.add(Problem::NondeterministicLibrary);
    }

    if let Some(ProbeTimeoutTooShort { round_trip_us, timeout_us, needs_handshake }) =
        conditions.probe_timeout_too_short
    {
        verdict.add(Problem::ShortProbeTimeout { round_trip_us, timeout_us, needs_handshake });
    }
    if let Some(DetectorWarmUp { age_us, needed_us, is_assumed }) = conditions.detector_warm_up {
        verdict.add(Problem::ColdDetector { age_us, needed_us, is_assumed });
    }

    if let Some(seeds) = conditions.replaced_seeds {
        verdict.add(Problem::ReplacedSeeds { seeds });
    }
}

fn check_traffic(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let node_bytes = variant.bandwidth.submitted_wire_bytes;
    if let Some(kernel_bytes) = variant.bandwidth.kernel_wire_bytes
        && kernel_bytes.abs_diff(node_bytes) as f64 > node_bytes as f64 * KERNEL_TOLERANCE
    {
        verdict.add(Problem::ByteCountMismatch { node_bytes, kernel_bytes });
    }

    if let Some(fraction) =
        conditions.completed_sync_fraction.filter(|fraction| *fraction < COMPLETED_SYNC_FRACTION_MIN)
    {
        verdict.add(Problem::SyncBehind { fraction });
    }

    // A stall would look like drift because stalled nodes send nothing.
    let stalled = conditions.real_time.as_ref().is_some_and(|real_time| real_time.stall.is_some());
    let bandwidth_drift = if stalled { None } else { conditions.bandwidth_drift };
    // State drift causes bandwidth drift, so prefer to report the former.
    if let Some(drift) = conditions.state_drift.or(bandwidth_drift) {
        verdict.add(Problem::Drift(drift));
    }

    let fraction = variant.bandwidth.handshake_fraction();
    if let Some(cause) = conditions.handshakes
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
