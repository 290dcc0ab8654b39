//! User-facing messages for each [`Problem`].

use std::{fmt, time::Duration};

use humantime::format_duration;
use rumormill_protocol::{
    RejectReason,
    text::list,
    units::{bytes, count, duration_us, percent, seconds},
};
use rumormill_scenario::{AUTO_QUIC_NODES_MAX, TYPICAL_CPU_PER_PACKET};

use super::{
    Direction, LongestStall, MissingEvents, NoLeaderReason, Problem, PropagatedEvent, Remedy, Severity,
    SplitBrainCauses, StallEffect,
};
use crate::Drift;

/// The most hosts that a message lists by name, in addition to the worst one.
const HOSTS_NAMED_MAX: usize = 4;

// Reports show one message per code, so problems that share a code also share a hint.
const RERUN_HINT: &str = "Rerun the command.";
const NODE_EXIT_HINT: &str = "Check the node logs for the cause, then rerun.";
const WORKLOAD_HINT: &str = "Adjust the workload to what the nodes accept.";
const LINK_HINT: &str = "Raise the link rates or reduce the traffic.";
const GOSSIP_HINT: &str = "Reduce the gossip load from writes, churn or false suspicions.";
const HANDSHAKE_HINT: &str = "Allow for this overhead when comparing with a system that uses plain UDP.";
const STALL_HINT: &str = "Rerun on an idle machine, without pausing the process or suspending the machine.";
const BACKGROUND_HINT: &str = "Stop other programs and rerun.";
const SOCKET_HINT: &str = "Raise net.core.rmem_max and net.core.wmem_max, and check the firewall.";

impl fmt::Display for Problem {
    #[rustfmt::skip]
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interrupted => write!(out,
                "The run was interrupted, so the metrics cover only part of it. Let it finish if it has \
                 to pass a threshold or `diff`."),
            Self::MissingVariant => write!(out,
                "The command stopped before all runs were measured. {RERUN_HINT}"),
            Self::NoCrashRound => write!(out,
                "The crash round was skipped because the cluster had not recovered from its faults. Let \
                 every fault end, increase phases.cool_down, or set phases.crash_round to false."),
            Self::RunFailed => write!(out,
                "The cluster failed to start or stopped early. See standard error for the cause."),
            Self::NothingMeasured => write!(out,
                "No packets were sent during the measured phase. Increase phases.measure to more than \
                 node.protocol_period."),
            Self::IncompleteBoot { booted, nodes } => write!(out,
                "Only {} of {} nodes had fully joined the cluster when measurement began, so the metrics \
                 include part of the boot. Increase phases.warm_up.",
                count(*booted), count(*nodes)),
            Self::IncompleteState { spread, total } => write!(out,
                "Only {} of {} initial values reached all nodes before deliveries stopped. Check that the nodes \
                 report every value and can sync this much state, or lower --state-size.",
                count(*spread), count(*total)),
            Self::RareFullSyncs { interval } => write!(out,
                "Only some nodes start a full sync during the measured phase, so its cost depends on the seed. \
                 Increase phases.measure to node.full_sync_interval ({interval:?})."),
            Self::LostNodes { lost, nodes } => write!(out,
                "{} of {} nodes exited unexpectedly, so the metrics describe a smaller cluster. \
                 {NODE_EXIT_HINT}",
                count(*lost), count(*nodes)),
            Self::ProgramEnded { node, exit, log } => write!(out,
                "{node} exited unexpectedly ({exit}). {NODE_EXIT_HINT} Its log ends with:\n{log}"),
            Self::NoWriteScheduled => write!(out,
                "No writes were scheduled during the measured phase. Increase phases.measure or the write \
                 rate."),
            Self::NoWriteIssued { due, rejection: None } => write!(out,
                "None of the {} writes scheduled during the measured phase was issued. {WORKLOAD_HINT}",
                count(*due)),
            Self::NoWriteIssued { due, rejection: Some(rejection) } => write!(out,
                "None of the {} writes scheduled during the measured phase was issued, because {}. \
                 {WORKLOAD_HINT}",
                count(*due), cause_of_rejection(*rejection)),

            Self::RejectedWrites { rejected, due, rejection } => write!(out,
                "Nodes rejected {} of {} writes because {}. {WORKLOAD_HINT}",
                count(*rejected), count(*due), cause_of_rejection(*rejection)),
            Self::Unsupported { features } => write!(out,
                "This program does not support {}, so that part of the scenario was skipped and has no \
                 metrics.",
                features.join(" or ")),
            Self::SettingsWithoutEffect { settings } if settings.len() == 1 => write!(out,
                "{} has no effect in this run. Remove it, or choose a strategy, protocol or backend that \
                 uses it.",
                settings[0]),
            Self::SettingsWithoutEffect { settings } => write!(out,
                "{} have no effect in this run. Remove them, or choose a strategy, protocol or backend that \
                 uses them.",
                settings.join(" and ")),
            Self::SyncBehind { fraction } => write!(out,
                "Only {} of the scheduled sync rounds took place because the links were still busy, so the \
                 bandwidth understates what this strategy needs. Raise node.sync_interval or network.rate.",
                percent(*fraction)),
            Self::ShortWarmUp { warm_up, needed } => write!(out,
                "The warm-up was {}, but write traffic takes {} to reach a steady state, so the metrics may \
                 be too low. Increase phases.warm_up accordingly.",
                format_duration(*warm_up), format_duration(*needed)),
            Self::UnsteadyTraffic { change } => write!(out,
                "Idle traffic still varied by {} between consecutive windows before the warm-up, so rates \
                 may depend on when they were measured. Check that they hold with a longer --duration. This \
                 warning will remain, even with a longer warm-up.",
                percent(*change)),
            Self::DeliveriesAfterPhase { fraction, measured, needed } => write!(out,
                "On balance, {} of the deliveries were left until after the measured phase, so bandwidth is a \
                 lower bound. If it ends in a burst, try --duration {} (with stages, add a quiet one instead). \
                 Otherwise, add {} to phases.warm_up, or use --from for a trace.",
                percent(*fraction), whole_seconds(*measured + *needed), whole_seconds(*needed)),
            Self::DeliveriesFromWarmUp { fraction } => write!(out,
                "On balance, {} of the deliveries were left over from the warm-up, so bandwidth is overstated. \
                 Measure more writes, or end the warm-up at a quieter moment.",
                percent(*fraction)),
            Self::Drift(Drift::State { from_bytes, to_bytes, trace_starts_empty }) => write!(out,
                "Per-node state {} from {} to {} during the measured phase, so the metrics depend on its \
                 duration. {}",
                if to_bytes < from_bytes { "shrank" } else { "grew" }, bytes(*from_bytes), bytes(*to_bytes),
                state_hint(*trace_starts_empty)),
            Self::Drift(Drift::Churn { change }) => write!(out,
                "Per-node bandwidth {} by {} between the two halves of the measured phase, so it depends on \
                 the duration. Joins add state, and any nodes that leave are remembered until they \
                 expire. Use a longer --duration, with equal join and leave rates.",
                if *change < 0.0 { "shrank" } else { "grew" }, percent(change.abs())),
            Self::Drift(Drift::Bandwidth { change }) => write!(out,
                "Bandwidth {} by {} between the two halves of the measured phase, so it depends on the \
                 duration. Increase phases.warm_up, unless the cause is overload or writes at fixed times.",
                if *change < 0.0 { "shrank" } else { "grew" }, percent(change.abs())),
            Self::DeadData { stored_bytes, live_bytes, mostly } => write!(out,
                "Each node stores {}, of which only {} is live. The rest is mostly {mostly}. \
                 Full-state gossip and joins pay for it too, so the run gets no ratio.",
                bytes(*stored_bytes as f64), bytes(*live_bytes as f64)),
            Self::RepeatedValues { distinct, needed, error } => write!(out,
                "The run had too few distinct values ({}), so its bandwidth may be off by {}. \
                 Pass --values at least {} distinct records, unless your real data repeats this often.",
                count(*distinct),
                if *error >= super::SEVERE_ERROR { "half or more and gets no ratio" } else { "10% or more" },
                count(*needed)),
            Self::SmallTrainingSet { training_bytes, needed_bytes } => write!(out,
                "The dictionary was trained on only {} of distinct values and contains many of them, so resending \
                 or changing those looks too cheap. Use an initial state of at least {}.",
                bytes(*training_bytes as f64), bytes(*needed_bytes as f64)),
            Self::TooFewKeys { replaced, due } => write!(out,
                "{} of {} deletes were issued as writes, because no key was left to delete. Lower \
                 workload.delete_fraction, or give the nodes more keys.",
                count(*replaced), count(*due)),
            Self::ReplacedValues => write!(out,
                "These nodes can't store the configured values, so each byte was replaced with a letter or \
                 digit. Such text has 25% less entropy than random bytes. Use --values json or a text \
                 file."),
            Self::RecipeWithoutSteadyAfter => write!(out,
                "The recipe doesn't set steady_after, so this run may have missed infrequent traffic such as \
                 a full sync every few minutes. Set steady_after to the time it takes for all of a node's \
                 periodic traffic to start."),
            Self::RecipeChangesDefaults { changes } => write!(out,
                "The recipe overrides this program's defaults: {}.",
                changes.join("; ")),
            Self::NondeterministicLibrary => write!(out,
                "This library is not deterministic, so the same seed can give slightly different metrics. To \
                 see by how much, rerun and compare the two results with rumormill diff."),
            Self::ShortProbeTimeout { round_trip_us, timeout_us, needs_handshake } => write!(out,
                "A probe{} takes at least {} to be acknowledged, but node.probe_timeout is {}, which causes \
                 false suspicions or indirect probes. Raise node.probe_timeout or use node.preset=wan.",
                if *needs_handshake { " that first needs a handshake" } else { "" },
                duration_us(*round_trip_us), duration_us(*timeout_us)),
            Self::ColdDetector { age_us, needed_us, is_assumed } => write!(out,
                "The first fault began only {} after the start of the warm-up, before an adaptive failure \
                 detector has seen enough heartbeats to behave as in a long-running cluster. Increase \
                 phases.warm_up to {}.{}",
                duration_us(*age_us), duration_us(*needed_us),
                if *is_assumed {
                    " If the detector has fixed timeouts, set fixed_detector = true in the recipe instead."
                } else {
                    ""
                }),
            Self::ReplacedSeeds { seeds } => write!(out,
                "A fault stopped all seed nodes at once, so restarted nodes joined through other live nodes \
                 instead. To test recovery without this fallback, set cluster.seeds to {:?}.",
                Vec::from_iter(0..*seeds)),
            Self::NotConverged(events) => write!(out,
                "When the run ended, {}. {}{}",
                missing_events(events).join(", "),
                if events.has_lower_bounds() {
                    "The affected latencies are lower bounds (marked >). "
                } else {
                    ""
                },
                hint_for_missing_events(events).join(" ")),

            Self::NoLeader(NoLeaderReason::Unexplained) => write!(out,
                "There was no leader during the measured phase."),
            Self::NoLeader(NoLeaderReason::ShortLease { lease_us, needed_us }) => write!(out,
                "There was no leader during the measured phase, because the lease is {} and an election \
                 takes about {} at this network latency. Increase node.election_lease.",
                duration_us(*lease_us), duration_us(*needed_us)),
            Self::NoLeader(NoLeaderReason::NoMajority { up, members }) => write!(out,
                "There was no leader during the measured phase, because an election needs a majority and \
                 only {} of {} members were up.",
                count(*up), count(*members)),
            Self::Diverged { nodes } => write!(out,
                "{} ended up with wrong or missing data. To fail such a run, add --threshold 'diverged <= 0'.",
                pluralize(*nodes, "node", "nodes")),
            Self::TwoLeaders { time_us, cause } => write!(out,
                "There was more than one leader for a total of {}. {}",
                duration_us(*time_us), causes_of_split(*cause)),
            Self::ConflictingDecisions { slots, cause } => write!(out,
                "Nodes decided conflicting values for {} slots. {}",
                count(*slots), causes_of_split(*cause)),

            Self::UplinkDrops { packets } => write!(out,
                "{} dropped because they exceeded network.rate or group.uplink_rate. \
                 {LINK_HINT}",
                pluralize(*packets, "packet was", "packets were")),
            Self::DownlinkDrops { packets } => write!(out,
                "{} dropped because they exceeded network.downlink_rate or group.downlink_rate. \
                 {LINK_HINT}",
                pluralize(*packets, "packet was", "packets were")),
            Self::CpuDrops { packets } => write!(out,
                "{} dropped because the simulated CPUs were overloaded. Lower \
                 cluster.cpu_per_packet or reduce the traffic.",
                pluralize(*packets, "packet was", "packets were")),
            Self::CpuNotModeled { packets_per_second, core_fraction } => write!(out,
                "CPU time is not modeled, but the busiest node handled {} packets per second. At {} per \
                 packet, a real node would need {} of a core and might not keep up. Set \
                 cluster.cpu_per_packet={}us to simulate this.",
                count(*packets_per_second as u64), duration_us(TYPICAL_CPU_PER_PACKET.as_micros() as u64),
                percent(*core_fraction), TYPICAL_CPU_PER_PACKET.as_micros() as u64),
            Self::NoCongestionControl => write!(out,
                "Message fidelity has no congestion control, so real nodes may be much slower in this \
                 scenario. Use --fidelity quic, which takes longer. It is chosen automatically \
                 for up to {AUTO_QUIC_NODES_MAX} nodes."),
            Self::OversizedDatagrams { datagrams } => write!(out,
                "{} datagrams exceeded UDP's limit of 65,507 B and were dropped, as they would be on a real \
                 network. Send smaller datagrams or use TCP with `request`.",
                count(*datagrams)),
            Self::WritesBehindMembers { members } => write!(out,
                "Writes were delayed because membership updates, which take priority, filled the gossip \
                 packets. Nodes had {} updates queued on average and {} at most. {GOSSIP_HINT}",
                count(members.mean as u64), count(members.max)),
            Self::LongQueues { warnings, depth_max, dropped: 0 } => write!(out,
                "Real nodes would log {} queue depth warnings. The longest queue held {} messages, and none \
                 were dropped. {GOSSIP_HINT}",
                count(*warnings), count(*depth_max)),
            Self::LongQueues { warnings, depth_max, dropped } => write!(out,
                "Real nodes would log {} queue depth warnings. The longest queue held {} messages, and {} \
                 were dropped. {GOSSIP_HINT}",
                count(*warnings), count(*depth_max), count(*dropped)),
            Self::SendQueueOverflow { connections, is_by_fault: true } => write!(out,
                "{} connections were closed because their send queues overflowed. This is expected when \
                 faults pause, block or partition the receivers.",
                count(*connections)),
            Self::SendQueueOverflow { connections, is_by_fault: false } => write!(out,
                "{} connections were closed because their send queues overflowed. Reduce the state size or \
                 sync less often.",
                count(*connections)),
            Self::FirstContacts { fraction } => write!(out,
                "QUIC handshakes made up {} of the traffic because nodes were still connecting for the first \
                 time. Increase phases.warm_up to measure the steady state.",
                percent(*fraction)),
            Self::DialsToDeadNodes { fraction, dials, failed } => write!(out,
                "QUIC handshakes made up {} of the traffic because nodes kept dialing crashed peers ({} of \
                 {} attempts failed). {HANDSHAKE_HINT}",
                percent(*fraction), count(*failed), count(*dials)),
            Self::RepeatedHandshakes { fraction } => write!(out,
                "QUIC handshakes made up {} of the traffic because nodes kept reconnecting. {HANDSHAKE_HINT}",
                percent(*fraction)),

            Self::Lag { severity: Severity::Warning, p99_us, changes_bytes, remedy } => write!(out,
                "Scheduler lag was {} (p99), which is included in all latencies.{} {}.",
                duration_us(*p99_us),
                if *changes_bytes {
                    " Late nodes also coalesce messages, which can lower bandwidth by 3% or more."
                } else {
                    ""
                },
                overload_hint(*remedy)),
            Self::Lag { p99_us, remedy, .. } => write!(out,
                "Scheduler lag was {} (p99), so both latency and bandwidth depend on this machine. {}.",
                duration_us(*p99_us), overload_hint(*remedy)),
            Self::DelayedTimes { delay_us, lag_p99_us, remedy, .. } => write!(out,
                "Scheduler lag was {} (p99) and adds up at every hop, so this machine may account for up to \
                 {}, more than a quarter of each marked latency. {}.",
                duration_us(*lag_p99_us), duration_us(*delay_us), overload_hint(*remedy)),
            Self::Stall { stall, host } => write!(out,
                "A process{} {}. This inflates latencies and may have caused false suspicions. {STALL_HINT}",
                host.as_ref().map_or_else(String::new, |host| format!(" on {host}")), describe_stall(stall)),
            Self::BootStall(stall) => write!(out,
                "A process {}. This inflates the boot times. {STALL_HINT}",
                describe_stall(stall)),
            Self::ShortStalls(StallEffect { awaited, p99_us, without_us }) => write!(out,
                "Threads stalled briefly. Without the stalls, p99 {} latency would be {} instead of {}. \
                 {STALL_HINT}",
                match awaited {
                    PropagatedEvent::Write => "convergence",
                    PropagatedEvent::Failure => "detection",
                },
                duration_us(*without_us), duration_us(*p99_us)),
            Self::DisturbedSteps { steps, repeated, reason } => write!(out,
                "The machine affected {steps} of the failed steps ({repeated} retried). {reason} \
                 {BACKGROUND_HINT}"),
            Self::UnknownLoad => write!(out,
                "CPU utilization is not available on this machine, so overload can only be detected from \
                 scheduler lag. Run on Linux to check both."),
            Self::BusyCores { severity: Severity::Warning, fraction, remedy } => write!(out,
                "The machine's CPU utilization was {}, so a burst may overload it. {}.",
                percent(*fraction), overload_hint(*remedy)),
            Self::BusyCores { fraction, remedy, .. } => write!(out,
                "The machine's CPU utilization was {}, which leaves no headroom for bursts. {}.",
                percent(*fraction), overload_hint(*remedy)),
            Self::OtherPrograms { fraction } => write!(out,
                "Other programs used {} of the machine's CPU. {BACKGROUND_HINT}",
                percent(*fraction)),
            Self::Throttled { quota, .. } => write!(out,
                "The container hit its CPU limit of {} cores in {} of the scheduling periods and was \
                 throttled for {}. Raise the limit or run fewer nodes.",
                quota.cores, percent(quota.throttled_fraction), seconds(quota.throttled_seconds)),
            Self::Swap { pages, fitting_nodes } => write!(out,
                "The machine swapped in {}, which stalls nodes. Run {}, or free memory.",
                pluralize(*pages, "page", "pages"), fewer_nodes(*fitting_nodes)),
            Self::MemoryWaits { severity: Severity::Warning, fraction, .. } => write!(out,
                "Processes waited for memory {} of the time. Run fewer nodes, or free memory.",
                percent(*fraction)),
            Self::MemoryWaits { fraction, fitting_nodes, .. } => write!(out,
                "Processes waited for memory {} of the time, which stalls nodes. Run {}, or free memory.",
                percent(*fraction), fewer_nodes(*fitting_nodes)),
            Self::LittleMemory { free_bytes, used_bytes } => write!(out,
                "Only {} of memory was free while this run used {}. Run fewer nodes, or free memory.",
                bytes(*free_bytes as f64), bytes(*used_bytes as f64)),
            Self::KernelDrops { severity: Severity::Warning, dropped, sent, .. } => write!(out,
                "The kernel dropped {} of {} packets because socket buffers were full. {SOCKET_HINT}",
                count(*dropped), count(*sent)),
            Self::KernelDrops { dropped, sent, fitting_nodes, .. } => write!(out,
                "The kernel dropped {} of {} packets, adding loss that is not part of the scenario. \
                 {SOCKET_HINT} If that doesn't help, run {}.",
                count(*dropped), count(*sent), fewer_nodes(*fitting_nodes)),
            Self::RefusedPackets { packets } => write!(out,
                "The kernel failed to send {} because of a full send buffer or a firewall. \
                 {SOCKET_HINT}",
                pluralize(*packets, "packet", "packets")),
            Self::ForeignPackets { packets } => write!(out,
                "Nodes dropped {} from outside the cluster. Metrics exclude them, but a flood \
                 can slow the nodes down. Use different ports, and avoid NAT between hosts.",
                pluralize(*packets, "packet", "packets")),
            Self::ByteCountMismatch { node_bytes, kernel_bytes } => write!(out,
                "The nodes passed {} to the kernel, but the kernel counted {}. Don't rely on this run's \
                 bandwidth until the difference is explained.",
                bytes(*node_bytes as f64), bytes(*kernel_bytes as f64)),

            Self::LateActions { host, late_us, .. } => write!(out,
                "Writes or faults reached the nodes on {host} {} late, which is included in the latencies. \
                 Check its connection to the coordinator and the load on both, or lower the write rate.",
                duration_us(*late_us)),
            Self::NetworkLoss { severity, host, packets } => write!(out,
                "The network lost {} of the UDP packets {} ({} of {}). {}",
                percent(packets.fraction),
                match host {
                    Some((Direction::Outgoing, host)) => format!("from {host}"),
                    Some((Direction::Incoming, host)) => format!("to {host}"),
                    None => "between the hosts".to_owned(),
                },
                count(packets.lost), count(packets.sent),
                if severity.status().is_valid() {
                    "The metrics include this loss. Lower network.real_loss_max to reject such runs."
                } else {
                    "Check the firewalls and the links, or raise network.real_loss_max to accept this loss."
                }),
            Self::LostHost { host, at_us, why } => write!(out,
                "The agent on {host} was lost {} into the run: {why}. The metrics cover only the time before \
                 that. Check the host and rerun.",
                duration_us(*at_us)),
            Self::ClockUncertainty { uncertainty_us } => write!(out,
                "Host clocks may differ by up to {}, so shorter latencies are marked with !. List a \
                 centrally located host first in --hosts, and check for clock drift.",
                duration_us(*uncertainty_us)),
            Self::SharedHost { host, cores, host_cores } => write!(out,
                "The agent on {host} has only {cores} of the host's {host_cores} cores, so other jobs may \
                 distort the results. Reserve whole hosts, on Slurm with salloc --exclusive."),
            Self::SlowCoordinator { busy_fraction } => write!(out,
                "The coordinator took {busy_fraction:.1} s to record each second, so it would issue writes \
                 late in a long run. Run it on a faster machine or lower the write rate."),
            Self::OnHost { host, others, problem } => match others.len() {
                0 => write!(out, "On {host}: {problem}"),
                1..=HOSTS_NAMED_MAX => write!(out,
                    "On {host}: {problem} This also affects {}.", list(others)),
                more => write!(out, "On {host}: {problem} This also affects {more} other hosts."),
            },
        }
    }
}

const fn cause_of_rejection(rejection: RejectReason) -> &'static str {
    match rejection {
        RejectReason::KeyLength => "the key is too long for this protocol",
        RejectReason::ValueLength => "the value is too long for this protocol (lower workload.write_bytes)",
        RejectReason::Unsupported => {
            "this protocol doesn't support deletes (set workload.delete_fraction to 0)"
        }
        RejectReason::Absent => "the key to delete did not exist",
        RejectReason::TooManyKeys => "this protocol's key limit was reached",
        RejectReason::TooManyWaiting => {
            "too many writes queued up while a restarted node recovered its earlier ones"
        }
        RejectReason::CommandFailed => "the recipe's write command failed (see the node's log)",
    }
}

fn causes_of_split(SplitBrainCauses { skewed, joined_during_partition }: SplitBrainCauses) -> String {
    let mut causes = Vec::new();
    if skewed {
        causes.push("Clock skew let a leader hold its lease longer than its voters expected.");
    }
    if joined_during_partition {
        causes.push(
            "Nodes joined during a partition, so each side may have had a majority of the members it knew.",
        );
    }

    if causes.is_empty() {
        causes.push("No fault in the scenario explains this. Please report it with the scenario and seed.");
    }
    causes.join(" ")
}

/// One phrase for each kind of event that is missing.
fn missing_events(events: &MissingEvents) -> Vec<String> {
    let kinds = [
        (events.writes, "write had not reached all nodes", "writes had not reached all nodes"),
        (
            events.unissued_writes,
            "scheduled write had not been issued",
            "scheduled writes had not been issued",
        ),
        (
            events.failures,
            "failure had not been detected by all nodes",
            "failures had not been detected by all nodes",
        ),
        (
            events.joins_and_leaves,
            "join or leave had not reached all nodes",
            "joins and leaves had not reached all nodes",
        ),
        (events.restarts, "restarted node was still missing", "restarted nodes were still missing"),
        (
            events.nodes_without_data,
            "new or returning node had not caught up",
            "new or returning nodes had not caught up",
        ),
        (events.slots, "slot had not been decided by all nodes", "slots had not been decided by all nodes"),
        (events.nodes_without_leader, "live node followed no leader", "live nodes followed no leader"),
        (
            events.false_positive_entries,
            "live node was considered dead by another",
            "membership entries still listed a live node as dead",
        ),
    ];

    let mut phrases = Vec::new();
    for (number, singular, plural) in kinds {
        match number {
            0 => {}
            1 => phrases.push(format!("one {singular}")),
            _ => phrases.push(format!("{} {plural}", count(number))),
        }
    }
    phrases
}

fn hint_for_missing_events(events: &MissingEvents) -> Vec<&'static str> {
    let mut hint = Vec::new();
    if events.may_lose_writes && events.writes > 0 {
        hint.push("This protocol may never deliver writes that a node missed.");
    }
    if events.unissued_writes > 0 {
        hint.push("The writers were down or stalled.");
    }
    if events.slots_without_majority > 0 {
        hint.push("Nodes cannot agree on a value while most of them are down.");
    }

    if events.can_still_arrive() {
        hint.push(if hint.is_empty() {
            "Increase phases.cool_down, or check whether faults, loss or key expiry prevent convergence."
        } else {
            "For the rest, increase phases.cool_down, or check whether faults, loss or key expiry prevent \
             convergence."
        });
    }
    hint
}

fn overload_hint(remedy: Remedy) -> String {
    match remedy {
        Remedy::StopOtherPrograms { fraction } => {
            format!("Stop other programs, which used {} of the CPU", percent(fraction))
        }
        Remedy::FewerNodes { fitting_nodes } => format!("Run {}", fewer_nodes(fitting_nodes)),
    }
}

fn pluralize(number: u64, singular: &str, plural: &str) -> String {
    format!("{} {}", count(number), if number == 1 { singular } else { plural })
}

fn fewer_nodes(fitting_nodes: Option<u64>) -> String {
    match fitting_nodes {
        Some(nodes) => format!("fewer nodes (about {} fit on this machine)", count(nodes)),
        None => "fewer nodes".to_owned(),
    }
}

fn describe_stall(stall: &LongestStall) -> String {
    let lasted = duration_us(stall.lasted_us);
    let into = duration_us(stall.into_phase_us);
    let others = match stall.others {
        0 => String::new(),
        1 => " (plus one shorter stall)".to_owned(),
        others => format!(" (plus {} shorter stalls)", count(others)),
    };
    format!("stalled for {lasted}, {into} into the {} phase{others}", stall.phase)
}

/// A duration as the command line accepts it, rounded up.
fn whole_seconds(duration: Duration) -> String {
    format!("{}s", duration.as_secs_f64().ceil())
}

const fn state_hint(trace_starts_empty: Option<bool>) -> &'static str {
    match trace_starts_empty {
        Some(true) => {
            "The cluster started empty, which makes full-state gossip look cheap. Measure a later part of the \
             trace with --from, or begin it with a snapshot (rows without a time)."
        }
        Some(false) => "Measure a later or shorter part of the trace with --from and --duration.",
        None => {
            "Use --value-size to make initial and written values the same size. With deletes, hot keys \
             or an empty initial state, increase phases.warm_up."
        }
    }
}
