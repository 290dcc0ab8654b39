//! Gathers the [`Evidence`] for the verdict, which says whether a run's measurements can be trusted.

use std::time::Duration;

use rumormill_net::TrafficCounters;
use rumormill_protocol::{MessageCategory, NodeId, Observations, SubjectKind, idle_connections};
use rumormill_results::{
    Details, NoLeaderReason, Phase, PropagatedEvent, Run, SplitBrainCauses, StallEffect, TransportCounts,
    metric,
};
use rumormill_scenario::{Boot, Case, Mode, PlannedFault, Scenario};

use super::{Recorder, RunOutcome};
use crate::{
    CounterSnapshot, Ending, Stall, TimedSnapshot, is_member,
    time::micros,
    traffic::{Traffic, changes_traffic},
    validity::{
        DetectorWarmUp, Evidence, HandshakeCause, ProbeTimeoutTooShort, RealTimeEvidence, drift,
        stall::{self, longest_stall},
    },
};

/// The shortest lease that allows an election to finish, in multiples of the network latency. Half the lease
/// must cover two broadcasts and their replies.
const LEASE_LATENCIES: u32 = 40;

/// If handshakes make up at least this fraction of the bytes, nodes keep opening connections to new peers.
const NEW_PEERS_HANDSHAKE_FRACTION: f64 = 0.1;

/// Handshakes are attributed to first contacts if their fraction of the traffic in the second half of the
/// measured phase is below this multiple of the first half's.
const FIRST_CONTACTS_RATIO: f64 = 0.8;

/// Handshakes are attributed to dead peers if at least this fraction of dials fails. Failed dials are
/// expensive because they retransmit their first packet.
const FAILED_DIALS_FRACTION: f64 = 0.3;

impl Recorder<'_> {
    pub(super) fn evidence(&self, run: &Run, traffic: &Traffic<'_>, outcome: &RunOutcome) -> Evidence {
        let case = self.case;
        let election = &self.collectors.election;
        let last = &outcome.snapshot.snapshot;
        let is_leaderless = run.metrics.has(metric::ELECTIONS) && !election.any_led(traffic.after.at);
        let several_led_at = election.first_several().map_or(Duration::MAX, |at| at - traffic.before.at);
        let faults = self.truth.faults.all().iter().map(|fault| fault.planned.clone());
        // Faults begin in the order of the plan, so those that began are a prefix of it.
        let began = &Vec::from_iter(faults.take(run.details.faults.len()));

        Evidence {
            booted: run.details.booted_nodes.max(count_booted_nodes(&traffic.before.snapshot, case)),
            lost: self.count_lost_nodes(last),
            interrupted: outcome.ending != Ending::Finished,
            suspended: began.iter().any(|fault| fault.kind.suspends_nodes()),
            partitioned: began.iter().any(|fault| fault.kind.is_partition()),
            has_write_workload: case.has_writes(),
            can_be_silent: !case.has_writes() && !outcome.reports.contains(Observations::VIEWS),
            scheduled_writes: self.scheduled_writes,
            rejection: self.truth.writes.rejection(),
            leaderless: is_leaderless
                .then(|| leaderless_reason(case, self.count_running_nodes(&traffic.after), &run.details)),
            two_leaders: split_causes(
                began,
                &run.details,
                several_led_at.saturating_add(case.phases.fault_lead_time),
            ),
            // Agreement on values does not depend on clocks, so clock skew cannot explain it.
            conflicting_decisions: SplitBrainCauses {
                skewed: false,
                ..split_causes(began, &run.details, Duration::MAX)
            },
            preload_problem: outcome.boot.preload_problem.clone(),
            unsteady_change: outcome.boot.unsteady_change,
            is_nondeterministic: !outcome.reports.contains(Observations::REPEATABILITY),
            edge_effect: None,
            dead_data: self.collectors.consistency.dead_data(),
            state_drift: drift::of_state(traffic, &self.truth, run.metrics.count(metric::WRITES)),
            bandwidth_drift: drift::of_bandwidth(traffic, run.metrics.count(metric::WRITES)),
            handshakes: handshake_cause(traffic, &run.details.transport, run.metrics.count(metric::FAILURES)),
            completed_sync_fraction: traffic.completed_sync_fraction(),
            may_lose_writes: case.subject().may_lose_writes,
            probe_timeout_too_short: probe_timeout_too_short(
                traffic,
                run.metrics.count(metric::FALSE_SUSPICIONS),
            ),
            detector_warm_up: self.detector_warm_up(outcome),
            replaced_seeds: case.replaced_seeds(),
            foreign_packets: last.total().foreign_packets,
            real_time: case.mode().is_real_time().then(|| RealTimeEvidence {
                boot_stall: longest_stall(&last.stalls, &outcome.timeline, |phase| phase < Phase::WarmUp),
                stall: longest_stall(&last.stalls, &outcome.timeline, |phase| phase >= Phase::WarmUp),
                stall_effects: self.stall_effects(&stall::merge_overlapping(last.stalls.clone())),
                has_programs: case.subject().kind == SubjectKind::Program,
                has_hosts: case.mode() == Mode::Hosts,
                real_loss_max: case.network.real_loss_max,
            }),
        }
    }

    /// Nodes that have joined at the time of a snapshot, and have neither left nor crashed.
    fn count_running_nodes(&self, timed: &TimedSnapshot) -> u64 {
        let running = (0..).map(NodeId).zip(&timed.snapshot.nodes).filter(|(_, node)| !node.crashed);
        running.filter(|&(id, _)| self.truth.generations.is_up(id, timed.at)).count() as u64
    }

    /// Counts the nodes that exited unexpectedly.
    fn count_lost_nodes(&self, last: &CounterSnapshot) -> u64 {
        let ended = (0..).map(NodeId).zip(&last.nodes).filter(|(_, node)| node.crashed);
        ended.filter(|&(id, _)| self.is_up(id)).count() as u64
    }

    /// Checks whether the first fault began before the failure detector had warmed up, which can't happen
    /// after a warm boot. Cluster age is measured from the warm-up, since nodes are still joining before
    /// that.
    fn detector_warm_up(&self, outcome: &RunOutcome) -> Option<DetectorWarmUp> {
        let Scenario { cluster, faults, node, phases, .. } = &**self.case;
        if cluster.boot == Boot::Warm {
            return None;
        }

        let subject = &node.subject;
        let (_, warm_up) = outcome.timeline.iter().find(|(phase, _)| *phase == Phase::WarmUp)?;
        let crash_age = self.collectors.detection.first_crash().map(|at| at - *warm_up);
        let fault_ages = faults.iter().map(|fault| phases.warm_up - phases.fault_lead_time + fault.at);
        let age = fault_ages.chain(crash_age).min()?;

        (age < subject.detector_warm_up).then(|| DetectorWarmUp {
            age_us: micros(age),
            needed_us: micros(subject.detector_warm_up),
            is_assumed: subject.detector_warm_up_is_assumed,
        })
    }

    /// Computes how stalls changed the times of writes and failures. `stalls` do not overlap.
    fn stall_effects(&self, stalls: &[Stall]) -> Vec<StallEffect> {
        if stalls.is_empty() {
            return Vec::new();
        }

        let arrivals = self.collectors.convergence.completions(&self.truth);
        let detected = self.collectors.detection.detection_times(&self.truth);
        let effects = [
            stall::effect(PropagatedEvent::Write, &arrivals, stalls),
            stall::effect(PropagatedEvent::Failure, &detected, stalls),
        ];
        effects.into_iter().flatten().collect()
    }
}

/// Why no node leads at the end of the measured phase. Nodes that joined late vote too.
fn leaderless_reason(case: &Case, up: u64, details: &Details) -> NoLeaderReason {
    let lease = case.subject().election_lease.unwrap_or_default();
    let needed = LEASE_LATENCIES * case.latency_max();
    let members = (case.cluster.nodes as u64 + details.joined_nodes).saturating_sub(details.departed_nodes);
    if lease < needed {
        NoLeaderReason::ShortLease { lease_us: micros(lease), needed_us: micros(needed) }
    } else if 2 * up <= members {
        NoLeaderReason::NoMajority { up, members }
    } else {
        NoLeaderReason::Unexplained
    }
}

/// Finds the faults up to `at` that could explain multiple leaders or conflicting decisions. `at` has the
/// same origin as the faults' start times.
fn split_causes(faults: &[PlannedFault], details: &Details, at: Duration) -> SplitBrainCauses {
    let mut split = SplitBrainCauses::default();
    for fault in faults.iter().filter(|fault| fault.at <= at) {
        split.skewed |= fault.kind.affects_clocks();
        split.joined_during_partition |= details.joined_nodes > 0 && fault.kind.may_split_cluster();
    }
    split
}

/// Number of initial nodes that are up, have joined the cluster and have all wanted connections.
fn count_booted_nodes(snapshot: &CounterSnapshot, case: &Case) -> u64 {
    let nodes = case.cluster.nodes;
    let subject = case.subject();
    let booted =
        snapshot.nodes.iter().take(nodes).filter(|node| node.pending_connections == 0 && !node.crashed);
    booted.filter(|node| is_member(subject, node.alive, nodes)).count() as u64
}

/// The cause of most handshakes. `None` if faults other than crashes, or joins, cause new connections.
fn handshake_cause(
    traffic: &Traffic<'_>,
    transport: &TransportCounts,
    failures: u64,
) -> Option<HandshakeCause> {
    if changes_traffic(traffic.case) {
        return None;
    }

    let dials = transport.dials;
    let failed = transport.handshakes_failed;
    let half = traffic.midpoint.as_ref().unwrap_or(&traffic.before.snapshot);
    let first = handshake_fraction(&half.counters_by_node_since(&traffic.before.snapshot));
    let second = handshake_fraction(&traffic.after.snapshot.counters_by_node_since(half));

    Some(if failures > 0 && failed as f64 >= dials as f64 * FAILED_DIALS_FRACTION {
        HandshakeCause::ToDeadNodes { dials, failed }
    } else if second < first * FIRST_CONTACTS_RATIO
        || keeps_new_connections(traffic, dials.saturating_sub(failed))
    {
        HandshakeCause::FirstContacts
    } else {
        HandshakeCause::Repeated
    })
}

/// Whether most new connections stayed open and the connection limit allows a full mesh, in which case
/// handshakes will eventually stop.
fn keeps_new_connections(traffic: &Traffic<'_>, opened: u64) -> bool {
    let nodes = traffic.case.total_nodes();
    // Halve the sum because both ends count each connection.
    let open = |snapshot: &CounterSnapshot| {
        snapshot.nodes.iter().map(|node| node.open_connections as u64).sum::<u64>() / 2
    };
    let still_open = open(&traffic.after.snapshot).saturating_sub(open(&traffic.before.snapshot));
    idle_connections(nodes) + 1 >= nodes && 2 * still_open > opened
}

/// Checks whether the network is too slow for the probe timeout, and whether that caused false suspicions or
/// made most probes indirect. Probing a random member may take an extra round trip for the handshake.
fn probe_timeout_too_short(traffic: &Traffic<'_>, false_suspicions: u64) -> Option<ProbeTimeoutTooShort> {
    let round_trip = 2 * traffic.case.latency_max();
    let timeout = traffic.case.subject().probe_timeout?;
    let probes = traffic.messages(MessageCategory::Probe);
    let indirect = traffic.messages(MessageCategory::Indirect);
    let needs_handshake = round_trip < timeout;

    // Heartbeats aren't acknowledged, so protocols without probes can't time out.
    if probes == 0
        || needs_handshake
            && (2 * round_trip < timeout
                || handshake_fraction(&traffic.counters_by_node) < NEW_PEERS_HANDSHAKE_FRACTION)
    {
        return None;
    }

    let ack_delay = if needs_handshake { 2 * round_trip } else { round_trip };
    (false_suspicions > 0 || indirect > probes / 2).then(|| ProbeTimeoutTooShort {
        round_trip_us: micros(ack_delay),
        timeout_us: micros(timeout),
        needs_handshake,
    })
}

/// The fraction of handshakes in all QUIC bytes.
fn handshake_fraction(counters_by_node: &[TrafficCounters]) -> f64 {
    let handshakes: u64 =
        counters_by_node.iter().map(|traffic_counters| traffic_counters.handshake_bytes).sum();
    let all: u64 = counters_by_node.iter().map(|traffic_counters| traffic_counters.quic_bytes).sum();
    handshakes as f64 / all.max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_joined_late_vote_until_they_leave() {
        let mut builder = crate::recorder::tests::builder();
        builder.set("cluster.nodes=4").expect("a valid setting");
        let mut scenario = builder.finish().expect("a valid scenario");
        scenario = scenario
            .derive(|settings| {
                settings.node.subject.election_lease = Some(Duration::from_secs(60));
            })
            .expect("valid settings");
        let reason = |crashed: u64, joined: u64, left: u64| {
            leaderless_reason(
                &scenario,
                4 + joined - left - crashed,
                &Details { joined_nodes: joined, departed_nodes: left, ..Details::default() },
            )
        };

        assert_eq!(reason(1, 4, 4), NoLeaderReason::Unexplained);
        assert_eq!(reason(2, 4, 4), NoLeaderReason::NoMajority { up: 2, members: 4 });
        assert_eq!(reason(2, 4, 3), NoLeaderReason::Unexplained);
    }
}
