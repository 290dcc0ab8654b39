//! Disturbances of a cluster in real time.

use super::{Conditions, RealTime, delay, hosts};
use crate::{MachineUsage, Problem, Remedy, Severity, StallEffect, VariantResult, Verdict};

/// Scheduler lag (p99, in µs) above which a run on real nodes is saturated.
pub const LAG_SATURATED_US: u64 = 100_000;
/// Scheduler lag (p99, in µs) above which a run on real nodes gets a warning.
pub const LAG_WARNING_US: u64 = 25_000;
/// Scheduler lag (p99, in µs) above which bytes can differ by 3 % from a quiet run. `scripts/byte-limits.py` measures it.
const LAG_OF_BYTES_US: u64 = 50_000;
/// Share of packets dropped by the kernel above which bytes can differ by as much.
const DROPS_OF_BYTES_FRACTION: f64 = 0.01;
/// CPU use of the machine above which a run of programs is saturated. Real nodes do not start if their estimate exceeds it.
pub const BUSY_SATURATED_FRACTION: f64 = 0.90;
/// CPU use of the machine above which a run on real nodes gets a warning. Late nodes cause retries, so an
/// overload grows by itself.
pub const BUSY_WARNING_FRACTION: f64 = 0.65;
/// Share of throttled periods above which a run on real nodes is saturated.
const THROTTLED_SATURATED_FRACTION: f64 = 0.10;
/// Share of throttled periods above which there is a warning. From here on, throttling can decide the 99th percentile of times.
const THROTTLED_WARNING_FRACTION: f64 = 0.01;
/// CPU use of other programs above which there is a warning.
const OTHER_CPU_WARNING_FRACTION: f64 = 0.10;
/// Share of packets dropped by the kernel above which a run on real nodes is saturated. Any drop causes a
/// warning.
pub const DROPS_SATURATED_FRACTION: f64 = 0.001;
/// Share of time in which a process waited for memory, above which a run on real nodes is saturated.
pub const STALLED_SATURATED_FRACTION: f64 = 0.05;
/// Share of time in which a process waited for memory, above which a run on real nodes gets a warning.
pub const STALLED_WARNING_FRACTION: f64 = 0.01;
/// Free memory relative to the memory of the run, below which a run on real nodes gets a warning.
const MEMORY_LEFT_WARNING_FRACTION: f64 = 0.10;
/// Share of the available memory that a run should use at most. The advice after a lack of memory is based on
/// it.
const MEMORY_FITTING_FRACTION: f64 = 0.80;
/// Relative change of a percentile by stalls above which there is a warning.
const STALLS_WARNING_FRACTION: f64 = 0.10;

/// The machine of a run, or one host of a fleet.
#[derive(Clone, Copy)]
pub(super) struct Machine<'a> {
    /// The number of its nodes.
    pub(super) nodes: u64,
    pub(super) lag_p99_us: u64,
    pub(super) usage: &'a MachineUsage,
}

/// A rule that finds the problems of one machine.
pub(super) type MachineRule = fn(Machine<'_>) -> Vec<Problem>;

pub(super) fn validate(
    verdict: &mut Verdict,
    variant: &VariantResult,
    real_time: &RealTime,
    conditions: &Conditions,
) {
    let usage = &variant.load;
    let machine = Machine { nodes: variant.nodes, lag_p99_us: variant.scheduler_lag_us.p99, usage };
    let fleet = if real_time.has_hosts { variant.fleet.as_ref() } else { None };
    let apply = |verdict: &mut Verdict, rule: MachineRule| {
        for problem in fleet.map_or_else(|| rule(machine), |fleet| hosts::worst_problems(fleet, rule)) {
            verdict.add(problem);
        }
    };
    if let Some(stall) = real_time.stall {
        verdict.add(Problem::Stall { stall, host: fleet.and_then(hosts::stalled).map(str::to_owned) });
    } else {
        // A stall delays all nodes, and is already named.
        apply(verdict, lag);
        short_stalls(verdict, &real_time.stall_effects);
        let delay_us = delay::machine_delay_us(variant, &real_time.stall_effects);
        if machine.lag_p99_us <= LAG_SATURATED_US && delay::distorts_latency(variant, delay_us) {
            verdict.add(Problem::DelayedTimes {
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
    if variant.measured_seconds > 0.0 || usage.machine_busy_fraction.is_some() {
        apply(verdict, if real_time.has_programs { cpu_of_programs } else { cpu });
    }
    apply(verdict, throttling);
    apply(verdict, memory);
    let fitting_nodes = if fleet.is_none() { fitting_by_cpu(variant.nodes, usage) } else { None };
    packets(verdict, variant, conditions, fitting_nodes);
    // This lag alone only causes a warning. But a run that is saturated for another reason must not vouch for its bytes.
    if machine.lag_p99_us > LAG_OF_BYTES_US {
        verdict.latency_only = false;
        verdict.machine_delay_us = None;
    }
}

fn lag(machine: Machine<'_>) -> Vec<Problem> {
    let p99_us = machine.lag_p99_us;
    if p99_us <= LAG_WARNING_US {
        return Vec::new();
    }
    let severity = if p99_us > LAG_SATURATED_US { Severity::Saturated } else { Severity::Warning };
    vec![Problem::Lag { severity, p99_us, changes_bytes: p99_us > LAG_OF_BYTES_US, remedy: remedy(machine) }]
}

fn short_stalls(verdict: &mut Verdict, stalls: &[StallEffect]) {
    for &effect in stalls {
        if effect.p99_us as f64 > effect.without_us as f64 * (1.0 + STALLS_WARNING_FRACTION) {
            verdict.add(Problem::ShortStalls(effect));
        }
    }
}

/// The lag shows whether nodes wait, so busy cores only cause a warning.
fn cpu(machine: Machine<'_>) -> Vec<Problem> {
    busy_cores(machine, Severity::Warning)
}

fn cpu_of_programs(machine: Machine<'_>) -> Vec<Problem> {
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
    // The advice above can already name the other programs.
    let is_named = busy > BUSY_WARNING_FRACTION && mostly_other_processes(usage).is_some();
    if let Some(fraction) =
        usage.other_cpu_fraction.filter(|&fraction| fraction > OTHER_CPU_WARNING_FRACTION && !is_named)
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
        usage.memory_stalled_fraction.filter(|&fraction| fraction > STALLED_WARNING_FRACTION)
    {
        let severity =
            if fraction > STALLED_SATURATED_FRACTION { Severity::Delayed } else { Severity::Warning };
        problems.push(Problem::MemoryWaits { severity, fraction, fitting_nodes });
    }
    let used_bytes = usage.peak_rss_bytes;
    if let Some(free_bytes) = usage.memory_available_bytes
        && (free_bytes as f64) < used_bytes as f64 * MEMORY_LEFT_WARNING_FRACTION
    {
        problems.push(Problem::LittleMemory { free_bytes, used_bytes });
    }
    problems
}

/// The rules about the kernel's packets, which hold with each clock.
pub(super) fn packets(
    verdict: &mut Verdict,
    variant: &VariantResult,
    conditions: &Conditions,
    fitting_nodes: Option<u64>,
) {
    let dropped = variant.transport.kernel_drops;
    // The kernel counts packets that cross it together as one, also when it drops them.
    let sent = variant.transport.packets_sent.saturating_sub(variant.transport.offloaded_packets);
    if dropped > 0 {
        // The kernel also drops packets to nodes that a fault paused.
        let severity = if conditions.suspended || dropped as f64 <= sent as f64 * DROPS_SATURATED_FRACTION {
            Severity::Warning
        } else if dropped as f64 <= sent as f64 * DROPS_OF_BYTES_FRACTION {
            Severity::Delayed
        } else {
            Severity::Saturated
        };
        verdict.add(Problem::KernelDrops { severity, dropped, sent, fitting_nodes });
    }
    if conditions.foreign_packets > 0 {
        verdict.add(Problem::ForeignPackets { packets: conditions.foreign_packets });
    }
}

fn remedy(Machine { nodes, usage, .. }: Machine<'_>) -> Remedy {
    match mostly_other_processes(usage) {
        Some(fraction) => Remedy::StopOtherPrograms { fraction },
        None => Remedy::FewerNodes { fitting_nodes: fitting_by_cpu(nodes, usage) },
    }
}

/// The share of the CPU that other programs used, if they caused most of the usage.
fn mostly_other_processes(usage: &MachineUsage) -> Option<f64> {
    let busy = usage.machine_busy_fraction?;
    usage.other_cpu_fraction.filter(|&foreign| foreign > busy / 2.0)
}

/// Estimates how many nodes would keep the CPU use below the warning level, if CPU use grows with the number
/// of nodes.
///
/// `None` if other programs used more CPU than this run, or if the run used less than is available. The
/// estimate is too high for an overloaded run, because the CPU time that it lacked is not known.
fn fitting_by_cpu(nodes: u64, usage: &MachineUsage) -> Option<u64> {
    let foreign = usage.other_cpu_fraction?;
    let process_fraction = usage.machine_busy_fraction? - foreign;
    let allowed = BUSY_WARNING_FRACTION - foreign;
    (foreign <= process_fraction && allowed < process_fraction)
        .then(|| rounded_down(nodes as f64 * allowed / process_fraction))
}

/// Estimates how many nodes fit into memory, if memory use grows with the number of nodes.
fn fitting_by_memory(nodes: u64, usage: &MachineUsage) -> Option<u64> {
    let used_bytes = usage.peak_rss_bytes as f64;
    let free_bytes = usage.memory_available_bytes? as f64;
    let fraction = MEMORY_FITTING_FRACTION * (used_bytes + free_bytes) / used_bytes;
    (fraction < 1.0).then(|| rounded_down(nodes as f64 * fraction))
}

/// Rounds an estimate down to two digits.
pub(super) fn rounded_down(nodes: f64) -> u64 {
    let nodes = nodes as u64;
    let step = 10u64.pow(nodes.checked_ilog10().unwrap_or(0).saturating_sub(1));
    nodes / step * step
}
