//! Decides whether metrics can be trusted. Each rule has its limit, and the words for the user.

mod hosts;
mod machine;
mod unfinished;

use std::fmt;

use rumormill_protocol::{
    Refusal, Unreported,
    units::{bytes, count, duration_us, percent},
};

use crate::{Leaderless, Problem, QueueDepths, Split, VariantResult, Verdict};

pub use machine::{
    BUSY_SATURATED_SHARE, BUSY_WARNING_SHARE, DROPS_SATURATED_SHARE, LAG_SATURATED_US, LAG_WARNING_US,
    STALLED_SATURATED_SHARE, STALLED_WARNING_SHARE,
};

/// With fewer failures than this, results list single times instead of percentiles.
pub const FEW_FAILURES: u64 = 20;
/// Share of refused writes above which there is a warning.
const REFUSED_WARNING_SHARE: f64 = 0.01;
/// Relative change between the halves of the measured phase above which there is a warning.
const DRIFT_WARNING_SHARE: f64 = 0.25;
/// Share of handshakes in all bytes above which there is a warning.
const HANDSHAKES_WARNING_SHARE: f64 = 0.5;
/// Number of messages about members that fill a packet of memberlist. If more wait on average, no packet has
/// room for writes.
const MESSAGES_PER_PACKET: f64 = 20.0;
/// Relative difference between the kernel's byte count and the nodes' byte count above which there is a
/// warning.
const KERNEL_WARNING_SHARE: f64 = 0.01;

/// The observations beside the metrics of a variant that decide its verdict. Unless stated otherwise, they cover the measured
/// phase.
#[derive(Clone, Debug, Default)]
pub struct Conditions {
    /// Nodes that were up when the phase began.
    pub booted: u64,
    /// Nodes that ended without a fault.
    pub lost: u64,
    /// Whether the run was interrupted.
    pub interrupted: bool,
    /// Whether a fault held up nodes, so that they received nothing.
    pub held_up: bool,
    /// Whether a fault dropped all packets between some nodes.
    pub cut_off: bool,
    /// Whether the scenario has a write workload.
    pub writes_asked: bool,
    /// Whether it is normal that nodes sent nothing.
    pub can_be_silent: bool,
    /// Scheduled writes.
    pub writes_due: u64,
    /// The most frequent reason of refused writes.
    pub refusal: Option<Refusal>,
    /// The reason why there was no leader, if the nodes should elect one.
    pub leaderless: Option<Leaderless>,
    /// The reason for more than one leader, if there was more than one.
    pub two_leaders: Split,
    /// The reason why nodes acted on different values, if they did.
    pub acted_on_two: Split,
    /// Whether the traffic was steady when the warm-up began.
    pub steady: bool,
    /// The relative change of wire bytes from the first half of the phase to the second, if it is
    /// significant.
    pub drift: Option<f64>,
    /// The cause of most handshakes. `None` if faults other than crashes, or joins, cause new connections.
    pub handshakes: Option<Handshaking>,
    /// Whether a node that missed a write never gets it.
    pub may_lose_writes: bool,
    /// Set if the probe timeout is shorter than the round trip, and this disturbed the failure detection.
    pub probe_timeout_too_short: Option<ProbeTimeoutTooShort>,
    /// Set if a node crashed while the failure detector may still have been learning.
    pub learning: Option<Learning>,
    /// Number of usual seed nodes, if a fault stopped all of them together and others replaced them.
    pub replaced_seeds: Option<u64>,
    /// Observations of a cluster in real time. `None` in virtual time, which does not depend on the speed of
    /// the machine.
    pub real_time: Option<RealTime>,
}

/// The cause of most handshakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshaking {
    /// Nodes connect for the first time. The share of handshakes falls during the measured phase.
    FirstContacts,
    /// Nodes try to reach crashed nodes.
    ToTheDead {
        /// Attempts to connect.
        dials: u64,
        /// Attempts that failed.
        failed: u64,
    },
    /// Nodes open connections again and again.
    Repeated,
}

/// A probe timeout that is shorter than the round trip, so that live nodes miss it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProbeTimeoutTooShort {
    /// The shortest time until an answer.
    pub round_trip_us: u64,
    /// The probe timeout.
    pub timeout_us: u64,
    /// Whether this concerns only probes that first have to open a connection.
    pub needs_handshake: bool,
}

/// A crash in a young cluster, whose failure detector adapts to the heartbeats that it has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Learning {
    /// The age of the cluster at the first crash.
    pub age_us: u64,
    /// The age from which on detection times are steady.
    pub needed_us: u64,
    /// Whether it is unknown if the detector of this program learns.
    pub is_assumed: bool,
}

/// The effect of stalls on the times of one kind of event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StallEffect {
    /// The kind of event, as the end of "the time until".
    pub until: &'static str,
    /// The 99th percentile of the measured times.
    pub p99_us: u64,
    /// The same percentile after the stalls are subtracted from each time.
    pub without_us: u64,
}

/// The longest time in which a process or a node thread did not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LongestStall {
    /// Its duration.
    pub lasted_us: u64,
    /// The phase in which it began.
    pub phase: &'static str,
    /// The time from the beginning of that phase to the beginning of the stall.
    pub into_phase_us: u64,
    /// The number of shorter stalls.
    pub others: u64,
}

/// The disturbances of a cluster in real time.
#[derive(Clone, Debug, Default)]
pub struct RealTime {
    /// The longest stall before the warm-up.
    pub boot_stall: Option<LongestStall>,
    /// The longest stall between the beginning of the warm-up and the end of the run.
    pub stall: Option<LongestStall>,
    /// The effect of all stalls on writes and on the detection of failures.
    pub stall_effects: Vec<StallEffect>,
    /// Packets that nodes received and that no node had sent.
    pub strange_packets: u64,
    /// Whether the agents have their own hosts. Problems then name the host.
    pub has_hosts: bool,
}

/// Decides whether the metrics of a variant can be trusted. Each problem is named once.
pub fn judge(variant: &VariantResult, conditions: &Conditions) -> Verdict {
    let mut verdict = Verdict::default();
    judge_completeness(&mut verdict, variant, conditions);
    if let Some(real_time) = &conditions.real_time {
        machine::judge(&mut verdict, variant, real_time, conditions.held_up);
        if let Some(fleet) = &variant.fleet {
            hosts::judge_actions(&mut verdict, fleet, real_time);
            hosts::judge_loss(&mut verdict, fleet);
        }
    } else {
        variant.utilization.judge_simulation(&mut verdict);
    }
    judge_writes(&mut verdict, variant, conditions);
    judge_transport(&mut verdict, variant, conditions);
    judge_agreement(&mut verdict, variant, conditions);
    // A user who interrupts a run knows that it was unfinished.
    if !conditions.interrupted {
        unfinished::judge(&mut verdict, variant, conditions);
    }
    judge_circumstances(&mut verdict, variant, conditions);
    judge_traffic(&mut verdict, variant, conditions);
    verdict
}

fn judge_completeness(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let nodes = variant.nodes;
    let interrupted = conditions.interrupted;
    let measuring_began = !interrupted || variant.measured_seconds > 0.0;
    if interrupted {
        verdict.add(Problem::interrupted());
    }
    if measuring_began && conditions.booted < nodes {
        verdict.add(Problem::invalid(format!(
            "Only {} of {} nodes knew all members and had their connections when the measured phase began, so the metrics include \
             the boot. Make phases.warm_up longer.",
            count(conditions.booted),
            count(nodes)
        )));
    }
    if conditions.lost > 0 {
        verdict.add(Problem::invalid(format!(
            "{} of {} nodes ended without a fault of the scenario, so the metrics describe a smaller cluster. Look for the nodes' \
             errors above, and repeat the run.",
            count(conditions.lost),
            count(nodes)
        )));
    }
    // An interrupted run needs no second reason for its missing data.
    if interrupted {
        return;
    }
    if variant.measured_seconds <= 0.0 || variant.transport.packets_sent == 0 && !conditions.can_be_silent {
        verdict.add(Problem::nothing_measured());
    } else if conditions.writes_asked && variant.lacks(Unreported::Writes) {
        verdict.add(Problem::unsupported(&["writes"]));
    } else if conditions.writes_asked && variant.convergence.writes == 0 {
        verdict.add(Problem::invalid(no_writes(conditions.writes_due, conditions.refusal)));
    }
}

fn no_writes(due: u64, refusal: Option<Refusal>) -> String {
    if due == 0 {
        return "No write was scheduled in the measured phase. Make phases.measure longer, or write more often."
            .to_owned();
    }
    let refused =
        refusal.map_or_else(String::new, |refusal| format!(" Nodes refused them: {}.", cause(refusal)));
    format!("{} writes were scheduled in the measured phase, but no node made one.{refused}", count(due))
}

/// Explains why a node refused a write.
const fn cause(refusal: Refusal) -> &'static str {
    match refusal {
        Refusal::KeyLength => "the key is too long for this protocol",
        Refusal::ValueLength => "the value is too long for this protocol, so lower workload.write_bytes",
        Refusal::Unsupported => "this protocol has no deletes, so set workload.deletes to 0",
        Refusal::Absent => "the key to delete did not exist",
        Refusal::TooManyKeys => "nodes already have as many keys as this protocol allows",
        Refusal::TooManyWaiting => {
            "too many writes waited for a restarted node to get its earlier writes back"
        }
        Refusal::CommandFailed => "the write command of the recipe failed; the log of the node has the error",
    }
}

fn judge_writes(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let refused = variant.convergence.refused_writes;
    let due = conditions.writes_due;
    // Without any writes, the refusals already made the run invalid.
    if let Some(why) = conditions.refusal
        && variant.convergence.writes > 0
        && refused as f64 > due as f64 * REFUSED_WARNING_SHARE
    {
        let refused = count(refused);
        let due = count(due);
        verdict.add(Problem::warning(format!("Nodes refused {refused} of {due} writes: {}.", cause(why))));
    }
}

fn judge_transport(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let transport = &variant.transport;
    if transport.crowded_out > 0 {
        verdict.add(Problem::warning(format!(
            "{} packets were dropped because they exceeded network.rate or group.up. Raise it, or reduce the traffic.",
            count(transport.crowded_out)
        )));
    }
    if transport.downlink_drops > 0 {
        verdict.add(Problem::warning(format!(
            "{} packets were dropped because they exceeded network.down or group.down. Raise it, or reduce the traffic.",
            count(transport.downlink_drops)
        )));
    }
    if transport.send_refused > 0 {
        let refused = count(transport.send_refused);
        verdict.add(Problem::warning(if conditions.real_time.is_some() {
            format!(
                "The operating system refused to send {refused} packets, so they are lost. The reason is a full send buffer \
                 (net.core.wmem_max) or a firewall."
            )
        } else {
            format!(
                "{refused} datagrams were longer than 65,507 B, the limit of UDP. They were dropped, as on a real network. Send less \
                 at once, or use TCP."
            )
        }));
    }
    if let Some(depths) = variant.queues {
        judge_queues(verdict, depths);
    }
    if transport.overflows > 0 {
        let advice = if conditions.held_up || conditions.cut_off {
            "Faults paused, blocked or cut off nodes, and such nodes receive nothing."
        } else {
            "Send less state, or send it less often."
        };
        verdict.add(Problem::warning(format!(
            "{} connections were closed because too much data waited for the peer. {advice}",
            count(transport.overflows)
        )));
    }
}

/// Messages that waited in the queues of memberlist and Serf.
fn judge_queues(
    verdict: &mut Verdict,
    QueueDepths { members, intents, writes, warnings, dropped }: QueueDepths,
) {
    if writes.max > 0 && members.mean > MESSAGES_PER_PACKET {
        verdict.add(Problem::warning(format!(
            "Writes waited because messages about members filled the packets, and agents send those first. {} of them waited in a \
             node on average (metric memberlist.queue.broadcasts), and {} at most. Fewer false suspicions help.",
            count(members.mean as u64),
            count(members.max)
        )));
    }
    if warnings > 0 {
        let name = if writes.max < intents.max { "Intent" } else { "Event" };
        let dropped = if dropped > 0 {
            format!("{} messages were dropped.", count(dropped))
        } else {
            "None was dropped.".to_owned()
        };
        verdict.add(Problem::warning(format!(
            "These agents would log \"serf: {name} queue depth\", {} lines in all. Up to {} messages waited in one node. {dropped}",
            count(warnings),
            count(writes.max.max(intents.max))
        )));
    }
}

fn judge_agreement(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    if let Some(why) = conditions.leaderless {
        verdict.add(Problem::warning(why.to_string()));
    }
    let time_us = variant.election.map_or(0, |election| election.two_leaders_us);
    if time_us > 0 {
        verdict.add(Problem::warning(format!(
            "There was more than one leader for a total of {}. {}",
            duration_us(time_us),
            conditions.two_leaders
        )));
    }
    let slots = variant.consensus.as_ref().map_or(0, |consensus| consensus.acted_on_two);
    if slots > 0 {
        verdict.add(Problem::warning(format!(
            "Nodes acted on different values for {} slots. {}",
            count(slots),
            conditions.acted_on_two
        )));
    }
}

/// Conditions under which the metrics describe another cluster than the reader may expect.
fn judge_circumstances(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    if let Some(change) = variant.boot.last_change
        && !conditions.steady
    {
        verdict.add(Problem::warning(format!(
            "Traffic still changed by {} between two windows when the warm-up began, so rates depend on the time of measurement. \
             Make phases.warm_up longer.",
            percent(change)
        )));
    }
    if variant.lacks(Unreported::Hashes) {
        let text = "The same seed can give slightly different metrics with this library. To see the difference, run it again, and \
                    compare both directories with rumormill diff.";
        verdict.add(Problem::warning(text.to_owned()));
    }
    if let Some(ProbeTimeoutTooShort { round_trip_us, timeout_us, needs_handshake }) =
        conditions.probe_timeout_too_short
    {
        let first = if needs_handshake { " that first needs a handshake" } else { "" };
        verdict.add(Problem::warning(format!(
            "The answer to a probe{first} takes at least {}, but node.probe_timeout is {}. This causes false suspicions or indirect \
             probes. Raise node.probe_timeout, or use node.preset=wan.",
            duration_us(round_trip_us),
            duration_us(timeout_us)
        )));
    }
    if let Some(Learning { age_us, needed_us, is_assumed }) = conditions.learning {
        let otherwise = if is_assumed {
            ". If the detector has fixed timeouts, set fixed_detector = true in the recipe instead"
        } else {
            ""
        };
        verdict.add(Problem::warning(format!(
            "The first node crashed {} after the warm-up began. A failure detector that learns from heartbeats is then slower than in \
             a cluster that has run for a while. Set phases.warm_up to {}{otherwise}.",
            duration_us(age_us),
            duration_us(needed_us)
        )));
    }
    if let Some(seeds) = conditions.replaced_seeds {
        let seeds: Vec<_> = (0..seeds).map(|seed| seed.to_string()).collect();
        verdict.add(Problem::warning(format!(
            "A fault stopped all seed nodes together, so restarted nodes joined through others that stayed up. To see whether the \
             cluster also recovers without these, set cluster.seeds to [{}].",
            seeds.join(", ")
        )));
    }
}

fn judge_traffic(verdict: &mut Verdict, variant: &VariantResult, conditions: &Conditions) {
    let reported = variant.bandwidth.handed_over_wire_bytes;
    if let Some(kernel) = variant.bandwidth.kernel_wire_bytes
        && kernel.abs_diff(reported) as f64 > reported as f64 * KERNEL_WARNING_SHARE
    {
        verdict.add(Problem::warning(format!(
            "The nodes passed {} to the kernel, but the kernel counted {}. Do not trust the bytes of this run until the difference \
             is explained.",
            bytes(reported as f64),
            bytes(kernel as f64)
        )));
    }
    // During a stall, nodes send nothing.
    let stalled = conditions.real_time.as_ref().is_some_and(|real_time| real_time.stall.is_some());
    if let Some(drift) = conditions.drift.filter(|drift| !stalled && drift.abs() > DRIFT_WARNING_SHARE) {
        let more = if drift < 0.0 { "fewer" } else { "more" };
        verdict.add(Problem::warning(format!(
            "Nodes sent {} {more} bytes in the second half of the measured phase than in the first, so rates depend on its length. \
             Make phases.warm_up or phases.measure longer.",
            percent(drift.abs())
        )));
    }
    let share = variant.bandwidth.handshake_share();
    if let Some(cause) = conditions.handshakes.filter(|_| share > HANDSHAKES_WARNING_SHARE) {
        verdict.add(Problem::warning(format!(
            "{} of the bytes set up connections (QUIC handshakes). {cause}",
            percent(share)
        )));
    }
}

impl fmt::Display for Handshaking {
    /// Explains the cause, with advice if there is any.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FirstContacts => f.write_str(
                "Their share falls while nodes connect for the first time. Make phases.warm_up longer to measure a cluster that has \
                 run for a while.",
            ),
            Self::ToTheDead { dials, failed } => write!(
                f,
                "{} of {} attempts to connect failed, because nodes tried to reach crashed nodes. A system that uses UDP does not \
                 have this cost.",
                count(*failed),
                count(*dials)
            ),
            Self::Repeated => f.write_str(
                "Their share does not fall, because these nodes open connections again and again. A system that uses UDP does not \
                 have this cost.",
            ),
        }
    }
}

#[cfg(test)]
mod tests;
