//! The words of all problems.

use std::fmt;

use humantime::format_duration;
use rumormill_protocol::{
    RejectReason,
    text::list,
    units::{bytes, bytes_per_second, count, duration_us, percent, seconds},
};
use rumormill_scenario::TYPICAL_CPU_PER_PACKET;

use super::{
    Awaited, Direction, Leaderless, LongestStall, MissingEvents, Problem, Remedy, Severity, Split,
    StallEffect,
};
use crate::{Drift, time::micros};

/// A sentence names at most this many other hosts with the same problem.
const HOSTS_NAMED_MAX: usize = 4;

impl fmt::Display for Problem {
    #[rustfmt::skip]
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interrupted => write!(out,
                "The run was interrupted, so the metrics cover only a part of it. Repeat the run, and let it finish."),
            Self::MissingVariant => write!(out,
                "The command ended before all runs were measured. Repeat it with --resume and the same --out."),
            Self::RunFailed => write!(out,
                "The cluster failed to start or stopped early. The cause was printed to standard error."),
            Self::NothingMeasured => write!(out,
                "The measured phase has no data: it took no time, or no node sent a packet. Make phases.measure longer than \
                 node.protocol_period."),
            Self::IncompleteBoot { booted, nodes } => write!(out,
                "Only {} of {} nodes knew all members and had their connections when the measured phase began, \
                 so the metrics include the boot. Make phases.warm_up longer.",
                count(*booted), count(*nodes)),
            Self::LostNodes { lost, nodes } => write!(out,
                "{} of {} nodes ended without a fault of the scenario, so the metrics describe a smaller cluster. \
                 Look for the nodes' errors above, and repeat the run.",
                count(*lost), count(*nodes)),
            Self::ProgramEnded { node, exit, log } => write!(out,
                "{node} ended by itself ({exit}). The last lines of its log:\n{log}"),
            Self::NoWriteScheduled => write!(out,
                "No write was scheduled in the measured phase. Make phases.measure longer, or write more often."),
            Self::NoWriteMade { due, rejection: None } => write!(out,
                "{} writes were scheduled in the measured phase, but no node made one.",
                count(*due)),
            Self::NoWriteMade { due, rejection: Some(rejection) } => write!(out,
                "{} writes were scheduled in the measured phase, but no node made one. Nodes refused them: {}.",
                count(*due), cause_of_rejection(*rejection)),

            Self::RejectedWrites { rejected, due, rejection } => write!(out,
                "Nodes refused {} of {} writes: {}.",
                count(*rejected), count(*due), cause_of_rejection(*rejection)),
            Self::Unsupported { features } => write!(out,
                "This program does not support {}. The run left it out, and has no metrics for it.",
                features.join(" or ")),
            Self::SettingsWithoutEffect { settings } if settings.len() == 1 => write!(out,
                "{} has no effect in this run. Remove it.",
                settings[0]),
            Self::SettingsWithoutEffect { settings } => write!(out,
                "{} have no effect in this run. Remove them.",
                settings.join(" and ")),
            Self::SyncIntervalRaised(interval_adjustment) => write!(out,
                "Nodes exchanged state every {} instead of every {}. With the requested interval, the largest variant \
                 needs about {} in the whole cluster. This machine can handle about {}. \
                 Use --clock stepped, fewer nodes, or --force to try the requested interval.",
                duration_us(interval_adjustment.used_interval_us), duration_us(interval_adjustment.requested_interval_us),
                bytes_per_second(interval_adjustment.requested_bytes_per_second), bytes_per_second(interval_adjustment.capacity_bytes_per_second)),
            Self::SyncBehind { fraction } => write!(out,
                "Only {} of the scheduled sync rounds took place because the links were still busy, so the bandwidth \
                 understates what this strategy needs. Raise node.sync_interval or network.rate.",
                percent(*fraction)),
            Self::ShortWarmUp { warm_up, needed } => write!(out,
                "The warm-up lasted {}, but the traffic of writes needs {} to become steady. So the metrics can be too low. Set \
                 phases.warm_up to that time, or use --on sim.",
                format_duration(*warm_up), format_duration(*needed)),
            Self::UnsteadyTraffic { change } => write!(out,
                "Traffic still changed by {} between two windows when the warm-up began, \
                 so rates depend on the time of measurement. Make phases.warm_up longer.",
                percent(*change)),
            Self::Drift(Drift::State { from_bytes, to_bytes }) => write!(out,
                "The state of a node {} from {} to {} in the measured phase, so the metrics depend on its duration. \
                 Give old and new values one size with --value-size. \
                 With deletes or hot keys, make phases.warm_up longer.",
                if to_bytes < from_bytes { "shrinks" } else { "grows" }, bytes(*from_bytes), bytes(*to_bytes)),
            Self::Drift(Drift::Bandwidth { change }) => write!(out,
                "The bandwidth {} by {} from the first half of the measured phase to the second, so it depends on the duration. \
                 Make phases.warm_up longer, unless overload or writes at fixed times are the cause.",
                if *change < 0.0 { "shrinks" } else { "grows" }, percent(change.abs())),
            Self::RepeatedValues { repeats, values } => write!(out,
                "The state had repeats: up to {} among {} values. So compression can save too much. Give --values a file with \
                 a different value for each key and each write.",
                count(*repeats), count(*values)),
            Self::ReplacedValues => write!(out,
                "These nodes cannot take the values, so each byte became a letter or a digit. Such text has a quarter less \
                 information than random bytes. Use --values json or a file with lines of text."),
            Self::RecipeWithoutSteadyAfter => write!(out,
                "The recipe has no steady_after. Traffic that begins late is missing in this run, such as a full exchange every \
                 few minutes. Set steady_after to the time until all periodic traffic of a node has begun."),
            Self::RecipeChangesDefaults { changes } => write!(out,
                "The recipe changes defaults of this program: {}.",
                changes.join("; ")),
            Self::NondeterministicLibrary => write!(out,
                "The same seed can give slightly different metrics with this library. To see the difference, run it again, and \
                 compare both directories with rumormill diff."),
            Self::ShortProbeTimeout { round_trip_us, timeout_us, needs_handshake } => write!(out,
                "The answer to a probe{} takes at least {}, but node.probe_timeout is {}. \
                 This causes false suspicions or indirect probes. Raise node.probe_timeout, or use node.preset=wan.",
                if *needs_handshake { " that first needs a handshake" } else { "" },
                duration_us(*round_trip_us), duration_us(*timeout_us)),
            Self::YoungDetector { age_us, needed_us, is_assumed } => write!(out,
                "The first fault came {} after the warm-up began. A failure detector that learns from heartbeats \
                 then judges differently than in a cluster that has run for a while. Set phases.warm_up to {}.{}",
                duration_us(*age_us), duration_us(*needed_us),
                if *is_assumed {
                    " If the detector has fixed timeouts, set fixed_detector = true in the recipe instead."
                } else {
                    ""
                }),
            Self::ReplacedSeeds { seeds } => write!(out,
                "A fault stopped all seed nodes together, so restarted nodes joined through others that stayed up. \
                 To see whether the cluster also recovers without these, set cluster.seeds to {:?}.",
                Vec::from_iter(0..*seeds)),
            Self::NotConverged(events) => write!(out,
                "When the run ended, {}. {}{}",
                missing_events(events).join(", "),
                if events.has_lower_bounds() {
                    "Missing events count with their waiting time, which is a lower bound (marked >). "
                } else {
                    ""
                },
                hint_for_missing_events(events).join(" ")),

            Self::NoLeader(Leaderless::Unexplained) => write!(out,
                "There was no leader in the whole measured phase."),
            Self::NoLeader(Leaderless::ShortLease { lease_us, needed_us }) => write!(out,
                "There was no leader in the whole measured phase. node.election_lease is {}, \
                 but an election takes about {} with this network latency. Make the lease longer.",
                duration_us(*lease_us), duration_us(*needed_us)),
            Self::NoLeader(Leaderless::NoMajority { up, members }) => write!(out,
                "There was no leader in the whole measured phase. \
                 A leader needs the votes of a majority of all members, but only {} of {} were up.",
                count(*up), count(*members)),
            Self::TwoLeaders { time_us, cause } => write!(out,
                "There was more than one leader for a total of {}. {}",
                duration_us(*time_us), causes_of_split(*cause)),
            Self::ConflictingDecisions { slots, cause } => write!(out,
                "Nodes acted on different values for {} slots. {}",
                count(*slots), causes_of_split(*cause)),

            Self::UplinkDrops { packets } => write!(out,
                "{} packets were dropped because they exceeded network.rate or group.uplink_rate. Raise it, or reduce the traffic.",
                count(*packets)),
            Self::DownlinkDrops { packets } => write!(out,
                "{} packets were dropped because they exceeded network.downlink_rate or group.downlink_rate. Raise it, or reduce the traffic.",
                count(*packets)),
            Self::CpuDrops { packets } => write!(out,
                "{} packets were dropped because nodes could not handle them in time. \
                 Lower cluster.cpu_per_packet, or reduce the traffic.",
                count(*packets)),
            Self::CpuNotModeled { packets_per_second, core_fraction } => write!(out,
                "The busiest node sent and received {} packets per second, and simulated nodes need no CPU time. \
                 At {} per packet, a real node would need {} of a core, and may not keep up. \
                 Set cluster.cpu_per_packet={}us to simulate this.",
                count(*packets_per_second as u64), duration_us(micros(TYPICAL_CPU_PER_PACKET)), percent(*core_fraction),
                micros(TYPICAL_CPU_PER_PACKET)),
            Self::NoCongestionControl { limit_bytes_per_second, sent_bytes_per_second } => write!(out,
                "This simulation has no congestion control, so its times can be much too short. \
                 With this loss and latency, a QUIC connection carries about {}, and a node sent {}. Use --fidelity quic.",
                bytes_per_second(*limit_bytes_per_second), bytes_per_second(*sent_bytes_per_second)),
            Self::OversizedDatagrams { datagrams } => write!(out,
                "{} datagrams were longer than 65,507 B, the limit of UDP. They were dropped, as on a real network. Send less \
                 at once, or use TCP.",
                count(*datagrams)),
            Self::WritesBehindMembers { members } => write!(out,
                "Writes waited because messages about members filled the packets, and nodes send those first. \
                 {} of them waited in a node on average, and {} at most. Fewer false suspicions help.",
                count(members.mean as u64), count(members.max)),
            Self::LongQueues { warnings, depth_max, dropped: 0 } => write!(out,
                "Real nodes would log {} warnings about long queues. Up to {} messages waited in one node. None was dropped.",
                count(*warnings), count(*depth_max)),
            Self::LongQueues { warnings, depth_max, dropped } => write!(out,
                "Real nodes would log {} warnings about long queues. Up to {} messages waited in one node. \
                 {} messages were dropped.",
                count(*warnings), count(*depth_max), count(*dropped)),
            Self::SendQueueOverflow { connections, is_by_fault: true } => write!(out,
                "{} connections were closed because too much data waited for the peer. \
                 Faults paused, blocked or cut off nodes, and such nodes receive nothing.",
                count(*connections)),
            Self::SendQueueOverflow { connections, is_by_fault: false } => write!(out,
                "{} connections were closed because too much data waited for the peer. Send less state, or send it less often.",
                count(*connections)),
            Self::FirstContacts { fraction } => write!(out,
                "{} of the bytes set up connections (QUIC handshakes). Their share falls while nodes connect \
                 for the first time. Make phases.warm_up longer to measure a cluster that has run for a while.",
                percent(*fraction)),
            Self::DialsToDeadNodes { fraction, dials, failed } => write!(out,
                "{} of the bytes set up connections (QUIC handshakes). {} of {} attempts to connect failed, \
                 because nodes tried to reach crashed nodes. \
                 A system that uses UDP does not have this cost.",
                percent(*fraction), count(*failed), count(*dials)),
            Self::RepeatedHandshakes { fraction } => write!(out,
                "{} of the bytes set up connections (QUIC handshakes). Their share does not fall, \
                 because these nodes open connections again and again. \
                 A system that uses UDP does not have this cost.",
                percent(*fraction)),

            Self::Lag { severity: Severity::Warning, p99_us, changes_bytes, remedy } => write!(out,
                "Nodes woke up {} late (p99), and all measured times include this delay.{} {}.",
                duration_us(*p99_us),
                if *changes_bytes { " Late nodes share packets, which can lower the bytes by 3% or more." } else { "" },
                hint(*remedy)),
            Self::Lag { p99_us, remedy, .. } => write!(out,
                "Nodes woke up {} late (p99), so the measured times and bytes depend on this machine. \
                 {}, or use --clock stepped in one process.",
                duration_us(*p99_us), hint(*remedy)),
            Self::DelayedTimes { delay_us, lag_p99_us, remedy } => write!(out,
                "Nodes woke up {} late (p99), and a message waits at each hop. So the machine explains \
                 up to {} of a time, which is more than a quarter of each marked one. \
                 {}, or use --clock stepped in one process.",
                duration_us(*lag_p99_us), duration_us(*delay_us), hint(*remedy)),
            Self::Stall { stall, host } => write!(out,
                "A process {} {}. The measured times include this stall, and it may have caused false suspicions. Repeat \
                 the run, and do not pause its processes or suspend the machine.",
                host.as_ref().map_or_else(|| "of this run".to_owned(), |host| format!("on {host}")), describe_stall(stall)),
            Self::BootStall(stall) => write!(out,
                "A process of this run {}. The boot times include this stall.",
                describe_stall(stall)),
            Self::ShortStalls(StallEffect { awaited, p99_us, without_us }) => write!(out,
                "Threads of this run stood still for moments. Without these stalls, \
                 the time until all nodes {} would be {} instead of {} (p99). Stop other programs, and repeat the run.",
                match awaited { Awaited::Write => "have a write", Awaited::Failure => "know a failure" },
                duration_us(*without_us), duration_us(*p99_us)),
            Self::DisturbedSteps { steps, repeated, reason } => write!(out,
                "The machine disturbed {steps} of the failed steps, and {repeated} of those ran again. {reason}"),
            Self::UnknownLoad => write!(out,
                "The load of this machine cannot be read, so rumormill notices an overload only if nodes wake up late. \
                 Run on Linux to check the load as well."),
            Self::BusyCores { severity: Severity::Warning, fraction, remedy } => write!(out,
                "The machine's cores were busy {} of the time, so a burst may overload it. {}.",
                percent(*fraction), hint(*remedy)),
            Self::BusyCores { fraction, remedy, .. } => write!(out,
                "The machine's cores were busy {} of the time, which leaves no reserve for bursts. {}.",
                percent(*fraction), hint(*remedy)),
            Self::OtherPrograms { fraction } => write!(out,
                "Other programs used {} of the machine's CPU. Stop them, and repeat the run.",
                percent(*fraction)),
            Self::Throttled { quota, .. } => write!(out,
                "The container used up its CPU limit of {} cores in {} of all periods, \
                 and the kernel throttled it for {}. Raise the limit, or run fewer nodes.",
                quota.cores, percent(quota.throttled_fraction), seconds(quota.throttled_seconds)),
            Self::Swap { pages, fitting_nodes } => write!(out,
                "The machine read {} pages back from swap, which stops nodes for a while. Run {}, or free memory.",
                count(*pages), fewer_nodes(*fitting_nodes)),
            Self::MemoryWaits { severity: Severity::Warning, fraction, .. } => write!(out,
                "Processes waited for memory {} of the time. Run fewer nodes, or free memory.",
                percent(*fraction)),
            Self::MemoryWaits { fraction, fitting_nodes, .. } => write!(out,
                "Processes waited for memory {} of the time, which stops nodes for a while. Run {}, or free memory.",
                percent(*fraction), fewer_nodes(*fitting_nodes)),
            Self::LittleMemory { free_bytes, used_bytes } => write!(out,
                "Only {} of memory was free while this run used {}. Run fewer nodes, or free memory.",
                bytes(*free_bytes as f64), bytes(*used_bytes as f64)),
            Self::KernelDrops { severity: Severity::Warning, dropped, sent, .. } => write!(out,
                "The kernel dropped {} of {} packets because socket buffers were full. Raise net.core.rmem_max to avoid this.",
                count(*dropped), count(*sent)),
            Self::KernelDrops { dropped, sent, fitting_nodes, .. } => write!(out,
                "The kernel dropped {} of {} packets because of full socket buffers or a firewall. \
                 The scenario did not ask for this loss. Raise net.core.rmem_max, or run {}.",
                count(*dropped), count(*sent), fewer_nodes(*fitting_nodes)),
            Self::RefusedPackets { packets } => write!(out,
                "The operating system refused to send {} packets, so they are lost. The reason is a full send buffer \
                 (net.core.wmem_max) or a firewall.",
                count(*packets)),
            Self::ForeignPackets { packets } => write!(out,
                "Nodes dropped {} packets from addresses outside the cluster. They count in no metric, \
                 but many of them can delay the nodes. Use other ports, and no NAT between the hosts.",
                count(*packets)),
            Self::ByteCountMismatch { node_bytes, kernel_bytes } => write!(out,
                "The nodes passed {} to the kernel, but the kernel counted {}. \
                 Do not trust the bytes of this run until the difference is explained.",
                bytes(*node_bytes as f64), bytes(*kernel_bytes as f64)),

            Self::LateActions { host, late_us, .. } => write!(out,
                "Writes or faults reached the nodes of {host} {} late, and the measured times include this delay. \
                 Check its connection with the coordinator and the load of both, or write less.",
                duration_us(*late_us)),
            Self::NetworkLoss { severity, host, packets } => write!(out,
                "The network lost {} of the UDP packets {} ({} of {} test packets). {}",
                percent(packets.fraction),
                match host {
                    Some((Direction::Outgoing, host)) => format!("from {host}"),
                    Some((Direction::Incoming, host)) => format!("to {host}"),
                    None => "between the hosts".to_owned(),
                },
                count(packets.lost), count(packets.sent),
                if severity.status().is_valid() {
                    "The metrics include this loss. Lower network.real_loss_max to refuse it."
                } else {
                    "Check the firewalls and the links, or raise network.real_loss_max to accept this loss."
                }),
            Self::LostHost { host, at_us, why } => write!(out,
                "The agent on {host} was lost {} after the start of the run: {why}. \
                 The metrics cover only the time until then. Check this host, and repeat the run.",
                duration_us(*at_us)),
            Self::ClockUncertainty { uncertainty_us, .. } => write!(out,
                "The clocks of the hosts can differ by {}, so shorter times are marked with !. \
                 Put a central host first in --hosts, and check that no clock drifts.",
                duration_us(*uncertainty_us)),
            Self::SlowCoordinator { busy_fraction } => write!(out,
                "The coordinator needed {busy_fraction:.1} s to record each second, so a long run gets its writes late. \
                 Use a faster machine for it, or write less."),
            Self::OnHost { host, others, problem } => match others.len() {
                0 => write!(out, "On {host}: {problem}"),
                1..=HOSTS_NAMED_MAX => write!(out, "On {host}: {problem} This also affects {}.", list(others)),
                more => write!(out, "On {host}: {problem} This also affects {more} other hosts."),
            },
        }
    }
}

const fn cause_of_rejection(rejection: RejectReason) -> &'static str {
    match rejection {
        RejectReason::KeyLength => "the key is too long for this protocol",
        RejectReason::ValueLength => "the value is too long for this protocol, so lower workload.write_bytes",
        RejectReason::Unsupported => "this protocol has no deletes, so set workload.delete_fraction to 0",
        RejectReason::Absent => "the key to delete did not exist",
        RejectReason::TooManyKeys => "nodes already have as many keys as this protocol allows",
        RejectReason::TooManyWaiting => {
            "too many writes waited for a restarted node to get its earlier writes back"
        }
        RejectReason::CommandFailed => {
            "the write command of the recipe failed; the log of the node has the error"
        }
    }
}

fn causes_of_split(Split { skewed, joined_during_partition }: Split) -> String {
    let mut causes = Vec::new();
    if skewed {
        causes.push("A fault made clocks run at different speeds, so a leader kept its lease longer than its voters did.");
    }
    if joined_during_partition {
        causes.push("Nodes joined while others were cut off, so each side may have had a majority of the members that it knew.");
    }
    if causes.is_empty() {
        causes.push(
            "No fault of this scenario explains this. Please report it with the scenario and its seed.",
        );
    }
    causes.join(" ")
}

/// One phrase for each kind of event that is missing.
fn missing_events(events: &MissingEvents) -> Vec<String> {
    #[rustfmt::skip]
    let kinds = [
        (events.writes, "write had not reached all nodes", "writes had not reached all nodes"),
        (events.unissued_writes, "scheduled write had not been made", "scheduled writes had not been made"),
        (events.failures, "failure was not known to all nodes", "failures were not known to all nodes"),
        (events.joins_and_leaves, "join or leave was not known to all nodes", "joins and leaves were not known to all nodes"),
        (events.restarts, "restarted node was still missing", "restarted nodes were still missing"),
        (events.nodes_without_data, "restarted or new node lacked older data", "restarted or new nodes lacked older data"),
        (events.slots, "slot was not settled at all nodes", "slots were not settled at all nodes"),
        (events.nodes_without_leader, "live node followed no leader", "live nodes followed no leader"),
        (
            events.false_positive_pairs,
            "live node was considered dead by another",
            "pairs of live nodes had one that considered the other dead",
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
        hint.push("Nodes may never get writes that they missed.");
    }
    if events.unissued_writes > 0 {
        hint.push("The nodes that should make writes were down or stood still.");
    }
    if events.slots_without_majority > 0 {
        hint.push("Nodes cannot agree on a value while most of them are down.");
    }
    if events.can_still_arrive() {
        hint.push(if hint.is_empty() {
            "Make phases.cool_down longer, or check whether faults or packet loss prevent this."
        } else {
            "For the rest, make phases.cool_down longer, or check whether faults or packet loss prevent this."
        });
    }
    hint
}

fn hint(remedy: Remedy) -> String {
    match remedy {
        Remedy::StopOtherPrograms { fraction } => {
            format!("Stop other programs, which used {} of the CPU", percent(fraction))
        }
        Remedy::FewerNodes { fitting_nodes } => format!("Run {}", fewer_nodes(fitting_nodes)),
    }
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
        1 => ", and once more for a shorter time".to_owned(),
        others => format!(", and {} more times for a shorter time", count(others)),
    };
    format!("stood still for {lasted}, {into} into the {} phase{others}", stall.phase)
}
