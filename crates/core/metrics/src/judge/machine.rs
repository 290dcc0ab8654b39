//! Disturbances of a cluster in real time.

use std::fmt;

use rumormill_protocol::units::{bytes, count, duration_us, percent, seconds};

use super::{LongestStall, RealTime, StallEffect, hosts};
use crate::{CpuQuota, LoadReport, Problem, VariantResult, Verdict};

/// Scheduler lag (p99, in µs) above which a run on real nodes is saturated.
pub const LAG_SATURATED_US: u64 = 100_000;
/// Scheduler lag (p99, in µs) above which a run on real nodes gets a warning.
pub const LAG_WARNING_US: u64 = 25_000;
/// Scheduler lag (p99, in µs) above which bytes can differ by 3 % from a quiet run. `scripts/byte-limits.py` measures it.
const LAG_OF_BYTES_US: u64 = 50_000;
/// Share of packets dropped by the kernel above which bytes can differ by as much.
const DROPS_OF_BYTES_SHARE: f64 = 0.01;
/// CPU use of the machine above which a run on real nodes is saturated.
pub const BUSY_SATURATED_SHARE: f64 = 0.90;
/// CPU use of the machine above which a run on real nodes gets a warning. Late nodes cause retries, so an
/// overload grows by itself.
pub const BUSY_WARNING_SHARE: f64 = 0.65;
/// Share of throttled periods above which a run on real nodes is saturated.
const THROTTLED_SATURATED_SHARE: f64 = 0.10;
/// Share of throttled periods above which there is a warning. From here on, throttling can decide the 99th percentile of times.
const THROTTLED_WARNING_SHARE: f64 = 0.01;
/// CPU use of other programs above which there is a warning.
const FOREIGN_WARNING_SHARE: f64 = 0.10;
/// Share of packets dropped by the kernel above which a run on real nodes is saturated. Any drop causes a
/// warning.
pub const DROPS_SATURATED_SHARE: f64 = 0.001;
/// Share of time in which a process waited for memory, above which a run on real nodes is saturated.
pub const STALLED_SATURATED_SHARE: f64 = 0.05;
/// Share of time in which a process waited for memory, above which a run on real nodes gets a warning.
pub const STALLED_WARNING_SHARE: f64 = 0.01;
/// Free memory relative to the memory of the run, below which a run on real nodes gets a warning.
const MEMORY_LEFT_WARNING_SHARE: f64 = 0.10;
/// Share of the available memory that a run should use at most. The advice after a lack of memory is based on
/// it.
const MEMORY_FITTING_SHARE: f64 = 0.80;
/// Packets from other programs, relative to the packets that nodes sent, above which there is a warning. A
/// smaller number may have been in flight when the phase began.
const STRANGE_WARNING_SHARE: f64 = 0.01;
/// Up to this many packets from other programs cause no warning.
const STRANGE_PACKETS_MIN: f64 = 100.0;
/// Relative change of a percentile by stalls above which there is a warning.
const STALLS_WARNING_SHARE: f64 = 0.10;

/// The machine of a run, or one host of a fleet.
#[derive(Clone, Copy)]
pub(super) struct Machine<'a> {
    /// The number of its nodes.
    pub(super) nodes: u64,
    pub(super) lag_p99_us: u64,
    pub(super) load: &'a LoadReport,
}

/// A rule that finds the problems of one machine.
pub(super) type MachineRule = fn(Machine<'_>) -> Vec<Problem>;

pub(super) fn judge(verdict: &mut Verdict, variant: &VariantResult, conditions: &RealTime, held_up: bool) {
    let load = &variant.load;
    let machine = Machine { nodes: variant.nodes, lag_p99_us: variant.scheduler_lag_us.p99, load };
    let fleet = variant.fleet.as_ref().filter(|_| conditions.has_hosts);
    let apply = |verdict: &mut Verdict, rule: MachineRule| {
        for problem in fleet.map_or_else(|| rule(machine), |fleet| hosts::worst_problems(fleet, rule)) {
            verdict.add(problem);
        }
    };
    if let Some(stall) = conditions.stall {
        let place = fleet
            .and_then(hosts::stalled)
            .map_or_else(|| "of this run".to_owned(), |host| format!("on {host}"));
        verdict.add(Problem::saturated(format!(
            "A process {place} {stall}. The measured times include this stall, and it may have caused false suspicions. Repeat \
             the run, and do not pause its processes or suspend the machine."
        )));
    } else {
        // A stall delays all nodes, and is already named.
        apply(verdict, lag);
        short_stalls(verdict, &conditions.stall_effects);
    }
    if let Some(stall) = conditions.boot_stall {
        verdict.add(Problem::warning(format!(
            "A process of this run {stall}. The boot times include this stall."
        )));
    }
    // A run that was interrupted before the measured phase has no load report.
    if variant.measured_seconds > 0.0 || load.machine_busy_share.is_some() {
        apply(verdict, cpu);
    }
    apply(verdict, throttling);
    apply(verdict, memory);
    let fits = fitting_by_cpu(variant.nodes, load).filter(|_| fleet.is_none());
    packets(verdict, variant, conditions.strange_packets, held_up, fits);
    // This lag alone only causes a warning. But a run that is saturated for another reason must not vouch for its bytes.
    verdict.only_times &= variant.scheduler_lag_us.p99 <= LAG_OF_BYTES_US;
}

fn lag(machine: Machine<'_>) -> Vec<Problem> {
    let p99_us = machine.lag_p99_us;
    let late = duration_us(p99_us);
    let relief = relief(machine);
    if p99_us > LAG_SATURATED_US {
        vec![Problem::saturated(format!(
            "Nodes woke up {late} late (p99), so the measured times and bytes depend on this machine. {relief}, or use a machine with \
             more cores."
        ))]
    } else if p99_us > LAG_WARNING_US {
        let bytes = if p99_us > LAG_OF_BYTES_US {
            " Late nodes share packets, which can lower the bytes by 3 % or more."
        } else {
            ""
        };
        vec![Problem::warning(format!(
            "Nodes woke up {late} late (p99), and all measured times include this delay.{bytes} {relief}."
        ))]
    } else {
        Vec::new()
    }
}

fn short_stalls(verdict: &mut Verdict, stalls: &[StallEffect]) {
    for StallEffect { until, p99_us, without_us } in stalls {
        if *p99_us as f64 > *without_us as f64 * (1.0 + STALLS_WARNING_SHARE) {
            verdict.add(Problem::warning(format!(
                "Threads of this run stood still for moments. Without these stalls, the time until {until} would be {} instead of {} \
                 (p99). Stop other programs, and repeat the run.",
                duration_us(*without_us),
                duration_us(*p99_us)
            )));
        }
    }
}

fn cpu(machine: Machine<'_>) -> Vec<Problem> {
    let load = machine.load;
    let relief = relief(machine);
    let Some(busy) = load.machine_busy_share else {
        let text = "The load of this machine cannot be read, so rumormill notices an overload only if nodes wake up late. Run on Linux \
                    to check the load as well.";
        return vec![Problem::warning(text.to_owned())];
    };
    let mut problems = Vec::new();
    let share = percent(busy);
    if busy > BUSY_SATURATED_SHARE {
        problems.push(Problem::delayed(format!(
            "The machine's cores were busy {share} of the time, which leaves no reserve for bursts. {relief}."
        )));
    } else if busy > BUSY_WARNING_SHARE {
        problems.push(Problem::warning(format!(
            "The machine's cores were busy {share} of the time, so a burst may overload it. {relief}."
        )));
    }
    // The advice above can already name the other programs.
    let is_named = busy > BUSY_WARNING_SHARE && mostly_foreign(load).is_some();
    if let Some(share) = load.foreign_share.filter(|&share| share > FOREIGN_WARNING_SHARE && !is_named) {
        problems.push(Problem::warning(format!(
            "Other programs used {} of the machine's CPU. Stop them, and repeat the run.",
            percent(share)
        )));
    }
    problems
}

fn throttling(machine: Machine<'_>) -> Vec<Problem> {
    let Some(CpuQuota { cores, throttled_share, throttled_seconds }) = machine.load.cpu_quota else {
        return Vec::new();
    };
    let text = format!(
        "The container used up its CPU limit of {cores} cores in {} of all periods, and the kernel throttled it for {}. Raise the \
         limit, or run fewer nodes.",
        percent(throttled_share),
        seconds(throttled_seconds)
    );
    if throttled_share > THROTTLED_SATURATED_SHARE {
        vec![Problem::delayed(text)]
    } else if throttled_share > THROTTLED_WARNING_SHARE {
        vec![Problem::warning(text)]
    } else {
        Vec::new()
    }
}

fn memory(Machine { nodes, load, .. }: Machine<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    let fewer_nodes = fewer_nodes(fitting_by_memory(nodes, load));
    if let Some(pages) = load.swapped_in_pages.filter(|&pages| pages > 0) {
        problems.push(Problem::delayed(format!(
            "The machine read {} pages back from swap, which stops nodes for a while. Run {fewer_nodes}, or free memory.",
            count(pages)
        )));
    }
    let share = load.memory_stalled_share.unwrap_or(0.0);
    let waited = format!("Processes waited for memory {} of the time", percent(share));
    if share > STALLED_SATURATED_SHARE {
        problems.push(Problem::delayed(format!(
            "{waited}, which stops nodes for a while. Run {fewer_nodes}, or free memory."
        )));
    } else if share > STALLED_WARNING_SHARE {
        problems.push(Problem::warning(format!("{waited}. Run fewer nodes, or free memory.")));
    }
    let taken = load.peak_rss_bytes as f64;
    if let Some(available) = load.memory_available_bytes.map(|bytes| bytes as f64)
        && available < taken * MEMORY_LEFT_WARNING_SHARE
    {
        problems.push(Problem::warning(format!(
            "Only {} of memory was free while this run used {}. Run fewer nodes, or free memory.",
            bytes(available),
            bytes(taken)
        )));
    }
    problems
}

fn packets(verdict: &mut Verdict, variant: &VariantResult, strange: u64, held_up: bool, fits: Option<u64>) {
    let dropped = variant.transport.kernel_drops;
    // The kernel counts packets that cross it together as one, also when it drops them.
    let packets = variant.transport.packets_sent.saturating_sub(variant.transport.offloaded_packets);
    let full = format!(
        "The kernel dropped {} of {} packets because socket buffers were full.",
        count(dropped),
        count(packets)
    );
    // The kernel also drops packets to nodes that a fault paused.
    if !held_up && dropped as f64 > packets as f64 * DROPS_SATURATED_SHARE {
        let text = format!(
            "{full} The scenario did not ask for this loss. Raise net.core.rmem_max, or run {}.",
            fewer_nodes(fits)
        );
        let changes_bytes = dropped as f64 > packets as f64 * DROPS_OF_BYTES_SHARE;
        verdict.add(if changes_bytes { Problem::saturated(text) } else { Problem::delayed(text) });
    } else if dropped > 0 {
        verdict.add(Problem::warning(format!("{full} Raise net.core.rmem_max to avoid this.")));
    }
    if strange as f64 > STRANGE_PACKETS_MIN.max(packets as f64 * STRANGE_WARNING_SHARE) {
        verdict.add(Problem::warning(format!(
            "Nodes received {} packets that no node had sent. Another program sends to their ports, and the nodes' answers count in \
             the bytes. Stop that program, or use other ports.",
            count(strange)
        )));
    }
}

/// Advice for an overloaded machine.
fn relief(Machine { nodes, load, .. }: Machine<'_>) -> String {
    match mostly_foreign(load) {
        Some(foreign) => format!("Stop other programs, which used {} of the CPU", percent(foreign)),
        None => format!("Run {}", fewer_nodes(fitting_by_cpu(nodes, load))),
    }
}

/// The share of the CPU that other programs used, if they caused most of the load.
fn mostly_foreign(load: &LoadReport) -> Option<f64> {
    let busy = load.machine_busy_share?;
    load.foreign_share.filter(|&foreign| foreign > busy / 2.0)
}

/// The advice to run fewer nodes, with the estimated number.
fn fewer_nodes(fits: Option<u64>) -> String {
    fits.map_or_else(
        || "fewer nodes".to_owned(),
        |nodes| format!("fewer nodes (about {} fit on this machine)", count(nodes)),
    )
}

/// Estimates how many nodes would keep the CPU use below the warning level, if CPU use grows with the number
/// of nodes.
///
/// `None` if other programs used more CPU than this run, or if the run used less than is available. The
/// estimate is too high for an overloaded run, because the CPU time that it lacked is not known.
fn fitting_by_cpu(nodes: u64, load: &LoadReport) -> Option<u64> {
    let foreign = load.foreign_share?;
    let process_share = load.machine_busy_share? - foreign;
    let allowed = BUSY_WARNING_SHARE - foreign;
    (foreign <= process_share && allowed < process_share)
        .then(|| rounded_down(nodes as f64 * allowed / process_share))
}

/// Estimates how many nodes fit into memory, if memory use grows with the number of nodes.
fn fitting_by_memory(nodes: u64, load: &LoadReport) -> Option<u64> {
    let taken = load.peak_rss_bytes as f64;
    let left = load.memory_available_bytes? as f64;
    let share = MEMORY_FITTING_SHARE * (taken + left) / taken;
    (share < 1.0).then(|| rounded_down(nodes as f64 * share))
}

/// Rounds an estimate down to two digits.
pub(super) fn rounded_down(nodes: f64) -> u64 {
    let nodes = nodes as u64;
    let step = 10u64.pow(nodes.checked_ilog10().unwrap_or(0).saturating_sub(1));
    nodes / step * step
}

impl fmt::Display for LongestStall {
    /// Completes a sentence that begins with "A process".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lasted = duration_us(self.lasted_us);
        let into = duration_us(self.into_phase_us);
        write!(f, "stood still for {lasted}, {into} into the {} phase", self.phase)?;
        match self.others {
            0 => Ok(()),
            1 => f.write_str(", and once more for a shorter time"),
            others => write!(f, ", and {} more times for a shorter time", count(others)),
        }
    }
}
