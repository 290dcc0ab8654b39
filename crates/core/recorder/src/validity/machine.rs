//! Validity checks for the machine running real (not simulated) nodes: CPU, memory, stalls and kernel drops.

use rumormill_results::{
    CpuQuota, MachineUsage, Metric, Phase, Problem,
    Severity::{Delayed, Saturated, Warning},
    Statistic,
    format::pluralize,
    metric, problem_if,
    units::{bytes, count, duration_us, percent, seconds},
};
use rumormill_scenario::Mode;

use super::{
    Facts, hosts,
    stall::{StallEffect, longest_stall},
};

/// Scheduler lag (p99, in µs) above which a run on real nodes is saturated.
pub const LAG_SATURATED_US: u64 = 100_000;
/// Scheduler lag (p99, in µs) above which a run on real nodes gets a warning.
pub const LAG_WARNING_US: u64 = 25_000;
/// Scheduler lag (p99, in µs) above which bandwidth can be off by 3%.
/// This limit was found by measurement.
const LAG_AFFECTS_BANDWIDTH_US: u64 = 50_000;
/// Kernel drop rate above which bandwidth can be off by 3%.
const DROPS_AFFECT_BANDWIDTH_FRACTION: f64 = 0.01;
/// CPU utilization above which a run of external programs is saturated. Real nodes are not started if their
/// estimated load exceeds it.
pub const BUSY_SATURATED_FRACTION: f64 = 0.90;
/// CPU utilization above which a run on real nodes gets a warning. It leaves headroom because late nodes
/// trigger retries, which add to the load.
pub const BUSY_WARNING_FRACTION: f64 = 0.65;
/// Fraction of throttled periods above which a run on real nodes is saturated.
const THROTTLED_SATURATED_FRACTION: f64 = 0.10;
/// Fraction of throttled periods that triggers a warning because it can affect p99 latencies.
const THROTTLED_WARNING_FRACTION: f64 = 0.01;
/// CPU use of other programs above which there is a warning.
const OTHER_CPU_WARNING_FRACTION: f64 = 0.10;
/// Fraction of packets dropped by the kernel above which a run on real nodes is saturated. Any drop causes a
/// warning.
pub const DROPS_SATURATED_FRACTION: f64 = 0.001;
/// Fraction of time in which a process waited for memory, above which a run on real nodes is saturated.
pub const MEMORY_STALL_SATURATED_FRACTION: f64 = 0.05;
/// Fraction of time in which a process waited for memory, above which a run on real nodes gets a warning.
pub const MEMORY_STALL_WARNING_FRACTION: f64 = 0.01;
/// Free memory relative to the memory of the run, below which a run on real nodes gets a warning.
const MEMORY_LEFT_WARNING_FRACTION: f64 = 0.10;
/// The fraction of available memory to aim for when suggesting a cluster size.
const MEMORY_FITTING_FRACTION: f64 = 0.80;
/// Warn if stalls raise a percentile by more than this fraction.
const STALLS_WARNING_FRACTION: f64 = 0.10;

/// Broadcast depth per doubling of the cluster size. Our tree is 8 hops deep at 100 nodes and 18 at 10,000.
const HOPS_PER_DOUBLING: f64 = 1.3;

const STALL_HINT: &str = "Rerun on an idle machine, without pausing the process or suspending the machine.";
const SOCKET_HINT: &str = "Raise net.core.rmem_max and net.core.wmem_max, and check the firewall.";

/// The machine of a run, or one host of a fleet.
#[derive(Clone, Copy)]
pub(super) struct Machine<'a> {
    pub(super) mode: Mode,
    pub(super) nodes: u64,
    pub(super) lag_p99_us: u64,
    pub(super) usage: &'a MachineUsage,
}

impl<'a> Machine<'a> {
    fn of(Facts { run, end, .. }: &Facts<'a>) -> Self {
        let lag_p99_us = run.metrics.micros(metric::LAG.at(Statistic::P99));
        Self { mode: end.case.mode(), nodes: run.conditions.nodes, lag_p99_us, usage: &run.details.usage }
    }
}

/// A rule that finds a problem of one machine.
pub(super) type MachineRule = fn(Machine<'_>) -> Option<Problem>;

/// The problems of the machines that run real nodes. Their speed only matters in real time.
pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let machine = Machine::of(facts);
    let of_packets = kernel_drops(facts).into_iter().chain(foreign_packets(facts));
    if !machine.mode.is_real_time() {
        return of_packets.filter(|_| !machine.mode.is_simulated()).collect();
    }
    let apply = |rules: &[MachineRule]| match facts.hosts() {
        Some(fleet) => hosts::worst_problems(fleet, rules),
        None => rules.iter().filter_map(|rule| rule(machine)).collect(),
    };

    // Only check for lag if there was no stall, which would explain it.
    let mut problems = Vec::from_iter(long_stall(facts));
    if problems.is_empty() {
        problems.extend(apply(&[lag]));
        problems.extend(facts.stall_effects.iter().filter_map(short_stalls));
        problems.extend(delayed_times(facts));
    }
    problems.extend(boot_stall(facts));

    // A run that was interrupted before the measured phase has no usage report.
    if facts.run.conditions.measured_seconds > 0.0 || machine.usage.machine_busy_fraction.is_some() {
        problems.extend(apply(&[unknown_load, busy_cores, other_programs]));
    }
    problems.extend(apply(&[throttling]));
    problems.extend(apply(&[swap, memory_waits, little_memory]));
    problems.extend(of_packets);

    // On its own, this much lag is only a warning. But if the run is saturated for another reason, we can no
    // longer claim that its bandwidth is valid.
    if machine.lag_p99_us > LAG_AFFECTS_BANDWIDTH_US {
        for problem in problems.iter_mut().filter(|problem| problem.severity == Delayed) {
            problem.severity = Saturated;
            problem.delay_us = None;
        }
    }
    problems
}

fn long_stall(facts: &Facts<'_>) -> Option<Problem> {
    let stalled = facts.stall()?.describe();
    let host = facts.hosts().and_then(hosts::stalled).map(|host| format!(" on {host}")).unwrap_or_default();
    let text = format!(
        "A process{host} {stalled}. This inflates latencies and may have caused false suspicions. \
         {STALL_HINT}"
    );
    Some(Problem::new(Saturated, "stall", text))
}

fn boot_stall(Facts { outcome, .. }: &Facts<'_>) -> Option<Problem> {
    let stalls = &outcome.snapshot.snapshot.stalls;
    let stalled = longest_stall(stalls, &outcome.timeline, |phase| phase < Phase::WarmUp)?.describe();
    let text = format!("A process {stalled}. This inflates the boot times. {STALL_HINT}");
    Some(Problem::new(Warning, "stall", text))
}

fn short_stalls(&StallEffect { latency, p99_us, without_us }: &StallEffect) -> Option<Problem> {
    problem_if!(
        p99_us as f64 > without_us as f64 * (1.0 + STALLS_WARNING_FRACTION),
        Warning,
        "stall",
        "Threads stalled briefly. Without the stalls, p99 {latency} latency would be {} instead of {}. \
         {STALL_HINT}",
        duration_us(without_us),
        duration_us(p99_us)
    )
}

/// Checks whether scheduling distorts a latency that users compare, assuming lag at every hop of a broadcast. Boot
/// metrics are exempt because lag is only measured afterward.
fn delayed_times(facts @ Facts { run, stall_effects, .. }: &Facts<'_>) -> Option<Problem> {
    let machine = Machine::of(facts);
    let by_lag_us = HOPS_PER_DOUBLING * (machine.nodes as f64).log2() * machine.lag_p99_us as f64;
    let by_stalls_us = stall_effects.iter().map(|stall| stall.p99_us.saturating_sub(stall.without_us));
    let delay_us = by_stalls_us.fold(by_lag_us as u64, u64::max);
    let distorts = Metric::all().any(|metric| metric.is_compared() && run.is_delayed(metric, delay_us));

    let (severity, code) =
        if kept_up(facts) { (Warning, "scheduling-delay") } else { (Delayed, "cpu-overload") };
    let problem = problem_if!(
        distorts && machine.lag_p99_us <= LAG_SATURATED_US,
        severity,
        code,
        "Scheduler lag was {} (p99) and adds up at every hop, so this machine may account for up to {}, \
         more than a quarter of each marked latency. {}.",
        duration_us(machine.lag_p99_us),
        duration_us(delay_us),
        remedy(machine)
    );
    Some(Problem { delay_us: Some(delay_us), ..problem? })
}

/// Whether the machine carried the whole workload on schedule, without drops or stalls. Scheduling delay is
/// then part of what a real-time run measures.
fn kept_up(Facts { run, stall_effects, .. }: &Facts<'_>) -> bool {
    let is_on_schedule = run.details.late_writes == 0 && run.metrics.count(metric::BACKLOG_GROWS) == 0;
    let drops = run.metrics.count(metric::DROPPED_WRITES)
        + run.details.transport.kernel_drops
        + run.details.transport.send_errors;
    is_on_schedule && drops == 0 && stall_effects.iter().find_map(short_stalls).is_none()
}

fn lag(machine: Machine<'_>) -> Option<Problem> {
    let (severity, effect) = match machine.lag_p99_us {
        lag_us if lag_us > LAG_SATURATED_US => {
            (Saturated, "so both latency and bandwidth depend on this machine")
        }
        lag_us if lag_us > LAG_AFFECTS_BANDWIDTH_US => (
            Warning,
            "which is included in all latencies. Late nodes also coalesce messages, which can lower \
             bandwidth by 3% or more",
        ),
        lag_us if lag_us > LAG_WARNING_US => (Warning, "which is included in all latencies"),
        _ => return None,
    };
    let lag = duration_us(machine.lag_p99_us);
    let text = format!("Scheduler lag was {lag} (p99), {effect}. {}.", remedy(machine));
    Some(Problem::new(severity, "cpu-overload", text))
}

fn unknown_load(machine: Machine<'_>) -> Option<Problem> {
    problem_if!(
        machine.usage.machine_busy_fraction.is_none(),
        Warning,
        "unknown-load",
        "CPU utilization is not available on this machine, so overload can only be detected from scheduler \
         lag. Run on Linux to check both."
    )
}

/// Only programs are saturated by this. For other nodes, scheduler lag shows whether they actually waited.
fn busy_cores(machine: Machine<'_>) -> Option<Problem> {
    let busy = machine.usage.machine_busy_fraction.filter(|busy| *busy > BUSY_WARNING_FRACTION)?;
    let (severity, effect) = if busy > BUSY_SATURATED_FRACTION && machine.mode == Mode::Programs {
        (Delayed, "which leaves no headroom for bursts")
    } else {
        (Warning, "so a burst may overload it")
    };
    let text = format!("The machine's CPU utilization was {}, {effect}. {}.", percent(busy), remedy(machine));
    Some(Problem::new(severity, "cpu-overload", text))
}

fn other_programs(Machine { usage, .. }: Machine<'_>) -> Option<Problem> {
    // The remedy for busy cores may already blame other programs.
    let is_reported =
        usage.machine_busy_fraction? > BUSY_WARNING_FRACTION && mostly_other_processes(usage).is_some();
    let fraction = usage.other_cpu_fraction?;
    problem_if!(
        fraction > OTHER_CPU_WARNING_FRACTION && !is_reported,
        Warning,
        "background-load",
        "Other programs used {} of the machine's CPU. Stop other programs and rerun.",
        percent(fraction)
    )
}

fn throttling(machine: Machine<'_>) -> Option<Problem> {
    let CpuQuota { cores, throttled_fraction, throttled_seconds } = machine.usage.cpu_quota?;
    let severity = if throttled_fraction > THROTTLED_SATURATED_FRACTION { Delayed } else { Warning };
    problem_if!(
        throttled_fraction > THROTTLED_WARNING_FRACTION,
        severity,
        "throttled",
        "The container hit its CPU limit of {cores} cores in {} of the scheduling periods and was \
         throttled for {}. Raise the limit or run fewer nodes.",
        percent(throttled_fraction),
        seconds(throttled_seconds)
    )
}

fn swap(Machine { nodes, usage, .. }: Machine<'_>) -> Option<Problem> {
    let pages = usage.swapped_in_pages?;
    problem_if!(
        pages > 0,
        Delayed,
        "low-memory",
        "The machine swapped in {}, which stalls nodes. Run {}, or free memory.",
        pluralize(pages, "page", "pages"),
        fewer_nodes(fitting_by_memory(nodes, usage))
    )
}

fn memory_waits(Machine { nodes, usage, .. }: Machine<'_>) -> Option<Problem> {
    let fraction = usage.memory_stalled_fraction?;
    let (severity, effect, fitting_nodes) = if fraction > MEMORY_STALL_SATURATED_FRACTION {
        (Delayed, ", which stalls nodes", fitting_by_memory(nodes, usage))
    } else {
        (Warning, "", None)
    };
    problem_if!(
        fraction > MEMORY_STALL_WARNING_FRACTION,
        severity,
        "low-memory",
        "Processes waited for memory {} of the time{effect}. Run {}, or free memory.",
        percent(fraction),
        fewer_nodes(fitting_nodes)
    )
}

fn little_memory(machine: Machine<'_>) -> Option<Problem> {
    let used_bytes = machine.usage.peak_rss_bytes? as f64;
    let free_bytes = machine.usage.memory_available_bytes? as f64;
    problem_if!(
        free_bytes < used_bytes * MEMORY_LEFT_WARNING_FRACTION,
        Warning,
        "low-memory",
        "Only {} of memory was free while this run used {}. Run fewer nodes, or free memory.",
        bytes(free_bytes),
        bytes(used_bytes)
    )
}

fn kernel_drops(facts: &Facts<'_>) -> Option<Problem> {
    let transport = &facts.run.details.transport;
    let dropped = Some(transport.kernel_drops).filter(|dropped| *dropped > 0)?;
    // The kernel counts a dropped GSO batch as one packet.
    let sent = transport.packets_sent.saturating_sub(transport.offloaded_packets);
    let exceeds = |fraction| dropped as f64 > sent as f64 * fraction;
    let drops = format!("The kernel dropped {} of {} packets", count(dropped), count(sent));

    // The kernel also drops packets to nodes that a fault paused.
    if !exceeds(DROPS_SATURATED_FRACTION) || facts.faults().any(|fault| fault.kind.suspends_nodes()) {
        let text = format!("{drops} because socket buffers were full. {SOCKET_HINT}");
        return Some(Problem::new(Warning, "kernel-drops", text));
    }

    let Machine { mode, nodes, usage, .. } = Machine::of(facts);
    let fewer =
        fewer_nodes(fitting_by_cpu(nodes, usage).filter(|_| matches!(mode, Mode::RealTime | Mode::Programs)));
    let severity = if exceeds(DROPS_AFFECT_BANDWIDTH_FRACTION) { Saturated } else { Delayed };
    let text = format!(
        "{drops}, adding loss that is not part of the scenario. {SOCKET_HINT} If that doesn't help, run \
         {fewer}."
    );
    Some(Problem::new(severity, "kernel-drops", text))
}

pub(super) fn refused_packets(Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let packets = run.details.transport.send_errors;
    problem_if!(
        packets > 0 && !end.case.mode().is_simulated(),
        Warning,
        "kernel-drops",
        "The kernel failed to send {} because of a full send buffer or a firewall. {SOCKET_HINT}",
        pluralize(packets, "packet", "packets")
    )
}

fn foreign_packets(facts: &Facts<'_>) -> Option<Problem> {
    let packets = facts.outcome.snapshot.snapshot.total().foreign_packets;
    problem_if!(
        packets > 0,
        Warning,
        "foreign-packets",
        "Nodes dropped {} from outside the cluster. Metrics exclude them, but a flood can slow the nodes \
         down. Use different ports, and avoid NAT between hosts.",
        pluralize(packets, "packet", "packets")
    )
}

fn remedy(Machine { nodes, usage, .. }: Machine<'_>) -> String {
    match mostly_other_processes(usage) {
        Some(fraction) => format!("Stop other programs, which used {} of the CPU", percent(fraction)),
        None => format!("Run {}", fewer_nodes(fitting_by_cpu(nodes, usage))),
    }
}

fn fewer_nodes(fitting_nodes: Option<u64>) -> String {
    match fitting_nodes {
        Some(nodes) => format!("fewer nodes (about {} fit on this machine)", count(nodes)),
        None => "fewer nodes".to_owned(),
    }
}

/// The fraction of the CPU that other programs used, if they caused most of the usage.
fn mostly_other_processes(usage: &MachineUsage) -> Option<f64> {
    let busy = usage.machine_busy_fraction?;
    usage.other_cpu_fraction.filter(|&other_fraction| other_fraction > busy / 2.0)
}

/// Estimates how many nodes would keep the CPU use below the warning level, if CPU use grows with the number
/// of nodes.
///
/// Returns `None` if other programs used more CPU than this run, or if the run already fits. This
/// overestimates for an overloaded run, whose true CPU demand is unknown.
fn fitting_by_cpu(nodes: u64, usage: &MachineUsage) -> Option<u64> {
    let other_fraction = usage.other_cpu_fraction?;
    let process_fraction = usage.machine_busy_fraction? - other_fraction;
    let allowed = BUSY_WARNING_FRACTION - other_fraction;
    (other_fraction <= process_fraction && allowed < process_fraction)
        .then(|| rounded_down(nodes as f64 * allowed / process_fraction))
}

/// Estimates how many nodes fit into memory, if memory use grows with the number of nodes.
fn fitting_by_memory(nodes: u64, usage: &MachineUsage) -> Option<u64> {
    let used_bytes = (usage.peak_rss_bytes? + usage.nodes_rss_bytes.unwrap_or(0)) as f64;
    let free_bytes = usage.memory_available_bytes? as f64;
    let fraction = MEMORY_FITTING_FRACTION * (used_bytes + free_bytes) / used_bytes;
    (fraction < 1.0).then(|| rounded_down(nodes as f64 * fraction))
}

/// Rounds down to two significant digits.
pub(super) fn rounded_down(nodes: f64) -> u64 {
    let nodes = nodes as u64;
    let step = 10u64.pow(nodes.checked_ilog10().unwrap_or(0).saturating_sub(1));
    nodes / step * step
}
