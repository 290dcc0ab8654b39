//! Validity checks for the machine running real (not simulated) nodes: CPU, memory, stalls and kernel drops.

use rumormill_results::{
    MachineUsage, Problem, Remedy, Run, Severity, StallEffect, Statistic, Verdict, metric,
};

use super::{Evidence, RealTimeEvidence, delay, hosts};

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

/// The machine of a run, or one host of a fleet.
#[derive(Clone, Copy)]
pub(super) struct Machine<'a> {
    pub(super) nodes: u64,
    pub(super) lag_p99_us: u64,
    pub(super) usage: &'a MachineUsage,
}

/// A rule that finds the problems of one machine.
pub(super) type MachineRule = fn(Machine<'_>) -> Vec<Problem>;

pub(super) fn validate(verdict: &mut Verdict, run: &Run, real_time: &RealTimeEvidence, evidence: &Evidence) {
    let usage = &run.details.usage;
    let machine = Machine {
        nodes: run.conditions.nodes,
        lag_p99_us: run.metrics.micros(metric::LAG.at(Statistic::P99)),
        usage,
    };
    let fleet = if real_time.has_hosts { run.details.fleet.as_ref() } else { None };
    let apply = |verdict: &mut Verdict, rule: MachineRule| {
        for problem in fleet.map_or_else(|| rule(machine), |fleet| hosts::worst_problems(fleet, rule)) {
            verdict.add(problem);
        }
    };

    if let Some(stall) = real_time.stall {
        verdict.add(Problem::Stall { stall, host: fleet.and_then(hosts::stalled).map(str::to_owned) });
    } else {
        // Only check for lag if there was no stall, which would explain it.
        apply(verdict, lag);
        short_stalls(verdict, &real_time.stall_effects);

        let delay_us = delay::machine_delay_us(run, &real_time.stall_effects);
        if machine.lag_p99_us <= LAG_SATURATED_US && delay::distorts_latency(run, delay_us) {
            verdict.add(Problem::DelayedTimes {
                severity: if kept_up(run, real_time) { Severity::Warning } else { Severity::Delayed },
                delay_us,
                lag_p99_us: machine.lag_p99_us,
                remedy: remedy(machine),
            });
        }
    }
    if let Some(stall) = real_time.boot_stall {
        verdict.add(Problem::BootStall(stall));
    }

    // A run that was interrupted before the measured phase has no usage report.
    if run.conditions.measured_seconds > 0.0 || usage.machine_busy_fraction.is_some() {
        apply(verdict, if real_time.has_programs { program_cpu } else { cpu });
    }
    apply(verdict, throttling);
    apply(verdict, memory);
    let fitting_nodes = if fleet.is_none() { fitting_by_cpu(run.conditions.nodes, usage) } else { None };
    packets(verdict, run, evidence, fitting_nodes);

    // On its own, this much lag is only a warning. But if the run is saturated for another reason, we can no
    // longer claim that its bandwidth is valid.
    if machine.lag_p99_us > LAG_AFFECTS_BANDWIDTH_US && verdict.status.is_distorted() {
        verdict.latency_only = false;
        verdict.machine_delay_us = None;
    }
}

/// Whether the machine carried the whole workload on schedule, without drops or stalls. Scheduling delay is
/// then part of what a real-time run measures.
fn kept_up(run: &Run, real_time: &RealTimeEvidence) -> bool {
    let is_on_schedule = run.details.late_writes == 0 && run.metrics.count(metric::BACKLOG_GROWS) == 0;
    let drops = run.metrics.count(metric::DROPPED_WRITES)
        + run.details.transport.kernel_drops
        + run.details.transport.send_errors;
    is_on_schedule && drops == 0 && !real_time.stall_effects.iter().any(is_noticeable)
}

fn is_noticeable(effect: &StallEffect) -> bool {
    effect.p99_us as f64 > effect.without_us as f64 * (1.0 + STALLS_WARNING_FRACTION)
}

fn lag(machine: Machine<'_>) -> Vec<Problem> {
    let p99_us = machine.lag_p99_us;
    if p99_us <= LAG_WARNING_US {
        return Vec::new();
    }
    let severity = if p99_us > LAG_SATURATED_US { Severity::Saturated } else { Severity::Warning };
    vec![Problem::Lag {
        severity,
        p99_us,
        changes_bytes: p99_us > LAG_AFFECTS_BANDWIDTH_US,
        remedy: remedy(machine),
    }]
}

fn short_stalls(verdict: &mut Verdict, stalls: &[StallEffect]) {
    for &effect in stalls {
        if is_noticeable(&effect) {
            verdict.add(Problem::ShortStalls(effect));
        }
    }
}

/// High utilization is only a warning here because scheduler lag shows whether nodes actually waited.
fn cpu(machine: Machine<'_>) -> Vec<Problem> {
    busy_cores(machine, Severity::Warning)
}

fn program_cpu(machine: Machine<'_>) -> Vec<Problem> {
    busy_cores(machine, Severity::Delayed)
}

fn busy_cores(machine: Machine<'_>, if_full: Severity) -> Vec<Problem> {
    let usage = machine.usage;
    let Some(busy) = usage.machine_busy_fraction else { return vec![Problem::UnknownLoad] };

    let mut problems = Vec::new();
    if busy > BUSY_WARNING_FRACTION {
        let severity = if busy > BUSY_SATURATED_FRACTION { if_full } else { Severity::Warning };
        problems.push(Problem::BusyCores { severity, fraction: busy, remedy: remedy(machine) });
    }

    // The hint above may already blame other programs.
    let is_reported = busy > BUSY_WARNING_FRACTION && mostly_other_processes(usage).is_some();
    if let Some(fraction) =
        usage.other_cpu_fraction.filter(|&fraction| fraction > OTHER_CPU_WARNING_FRACTION && !is_reported)
    {
        problems.push(Problem::OtherPrograms { fraction });
    }
    problems
}

fn throttling(machine: Machine<'_>) -> Vec<Problem> {
    let Some(quota) =
        machine.usage.cpu_quota.filter(|quota| quota.throttled_fraction > THROTTLED_WARNING_FRACTION)
    else {
        return Vec::new();
    };

    let severity = if quota.throttled_fraction > THROTTLED_SATURATED_FRACTION {
        Severity::Delayed
    } else {
        Severity::Warning
    };
    vec![Problem::Throttled { severity, quota }]
}

fn memory(Machine { nodes, usage, .. }: Machine<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    let fitting_nodes = fitting_by_memory(nodes, usage);
    if let Some(pages) = usage.swapped_in_pages.filter(|&pages| pages > 0) {
        problems.push(Problem::Swap { pages, fitting_nodes });
    }

    if let Some(fraction) =
        usage.memory_stalled_fraction.filter(|&fraction| fraction > MEMORY_STALL_WARNING_FRACTION)
    {
        let severity =
            if fraction > MEMORY_STALL_SATURATED_FRACTION { Severity::Delayed } else { Severity::Warning };
        problems.push(Problem::MemoryWaits { severity, fraction, fitting_nodes });
    }

    if let Some(used_bytes) = usage.peak_rss_bytes
        && let Some(free_bytes) = usage.memory_available_bytes
        && (free_bytes as f64) < used_bytes as f64 * MEMORY_LEFT_WARNING_FRACTION
    {
        problems.push(Problem::LittleMemory { free_bytes, used_bytes });
    }
    problems
}

/// Checks for kernel drops and packets from outside the cluster, which matter with any clock.
pub(super) fn packets(verdict: &mut Verdict, run: &Run, evidence: &Evidence, fitting_nodes: Option<u64>) {
    let dropped = run.details.transport.kernel_drops;
    // The kernel counts a dropped GSO batch as one packet.
    let sent = run.details.transport.packets_sent.saturating_sub(run.details.transport.offloaded_packets);
    if dropped > 0 {
        // The kernel also drops packets to nodes that a fault paused.
        let severity = if evidence.suspended || dropped as f64 <= sent as f64 * DROPS_SATURATED_FRACTION {
            Severity::Warning
        } else if dropped as f64 <= sent as f64 * DROPS_AFFECT_BANDWIDTH_FRACTION {
            Severity::Delayed
        } else {
            Severity::Saturated
        };
        verdict.add(Problem::KernelDrops { severity, dropped, sent, fitting_nodes });
    }

    if evidence.foreign_packets > 0 {
        verdict.add(Problem::ForeignPackets { packets: evidence.foreign_packets });
    }
}

fn remedy(Machine { nodes, usage, .. }: Machine<'_>) -> Remedy {
    match mostly_other_processes(usage) {
        Some(fraction) => Remedy::StopOtherPrograms { fraction },
        None => Remedy::FewerNodes { fitting_nodes: fitting_by_cpu(nodes, usage) },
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
