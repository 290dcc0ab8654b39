//! Validity checks for the machine running real (not simulated) nodes: CPU, memory, stalls and kernel drops.

use std::mem;

use rumormill_results::{
    FleetResult, MachineUsage, Metric, Phase, Problem,
    Severity::{Delayed, Saturated, Warning},
    Statistic, code, metric, problem_if,
    text::list,
    units::{count, duration_us, percent, pluralize},
};
use rumormill_scenario::Mode;

use super::{
    Facts, MAX_ERROR,
    stall::{StallEffect, longest_stall},
};

/// Scheduler lag (p99, in µs) above which a run on real nodes is saturated.
pub const LAG_SATURATED_US: u64 = 100_000;
/// Scheduler lag (p99, in µs) above which the machine counts as strained.
pub const LAG_WARNING_US: u64 = 25_000;
/// Scheduler lag (p99, in µs) above which bandwidth can be off by 3%.
/// This limit was found by measurement.
const LAG_AFFECTS_BANDWIDTH_US: u64 = 50_000;
/// Kernel drop rate above which bandwidth can be off by 3%.
const DROPS_AFFECT_BANDWIDTH_FRACTION: f64 = 0.01;
/// CPU utilization above which a run of external programs is saturated. Real nodes are not started if their
/// estimated load exceeds it.
pub const BUSY_SATURATED_FRACTION: f64 = 0.90;
/// CPU utilization above which the machine counts as strained. It leaves headroom because late nodes
/// trigger retries, which add to the load.
pub const BUSY_WARNING_FRACTION: f64 = 0.65;
/// Fraction of throttled periods above which a run on real nodes is saturated.
const THROTTLED_SATURATED_FRACTION: f64 = 0.10;
/// Fraction of packets dropped by the kernel above which a run on real nodes is saturated.
pub const DROPS_SATURATED_FRACTION: f64 = 0.001;
/// Fraction of time in which the nodes waited for memory, above which a run on real nodes is saturated.
pub const MEMORY_STALL_SATURATED_FRACTION: f64 = 0.05;
/// Fraction of time in which the nodes waited for memory, above which the machine counts as strained.
pub const MEMORY_STALL_WARNING_FRACTION: f64 = 0.01;
/// The fraction of available memory to aim for when suggesting a cluster size.
const MEMORY_FITTING_FRACTION: f64 = 0.80;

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
    if !machine.mode.is_real_time() {
        return Vec::from_iter(kernel_drops(facts).filter(|_| !machine.mode.is_simulated()));
    }
    let apply = |rules: &[MachineRule]| match facts.hosts() {
        Some(fleet) => worst_problems(fleet, rules),
        None => rules.iter().filter_map(|rule| rule(machine)).collect(),
    };

    // Only check the CPU if there was no long stall, which would explain any lag.
    let mut problems = Vec::from_iter(long_stall(facts));
    if problems.is_empty() {
        problems.extend(apply(&[cpu]));
        problems.extend(facts.stall_effects.iter().filter_map(short_stalls));
    }
    if problems.iter().all(|problem| problem.severity == Warning) {
        problems.extend(delayed_times(facts));
    }
    problems.extend(boot_stall(facts));
    problems.extend(apply(&[memory]));
    problems.extend(kernel_drops(facts));

    // On its own, this much lag is harmless. But if the run is saturated for another reason, we can no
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
    let host = facts.hosts().and_then(stalled_host).map(|host| format!(" on {host}")).unwrap_or_default();
    let text = format!(
        "A process{host} {stalled}. This inflates latencies and may have caused false suspicions. \
         {STALL_HINT}"
    );
    Some(Problem::new(Saturated, "stall", text))
}

fn boot_stall(Facts { outcome, .. }: &Facts<'_>) -> Option<Problem> {
    let stalls = &outcome.snapshot.snapshot.stalls;
    let stalled = longest_stall(stalls, &outcome.timeline, |phase| phase < Phase::WarmUp)?.describe();
    problem_if!(
        outcome.boot.has_joined,
        Warning,
        "stall",
        "A process {stalled}. This inflates the boot times. {STALL_HINT}"
    )
}

fn short_stalls(&StallEffect { latency, p99_us, without_us }: &StallEffect) -> Option<Problem> {
    problem_if!(
        p99_us as f64 > without_us as f64 * (1.0 + MAX_ERROR),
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
        if kept_up(facts) { (Warning, "scheduling-delay") } else { (Delayed, code::CPU_OVERLOAD) };
    let problem = problem_if!(
        distorts,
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

/// Reports the clearest sign that the CPU was overloaded. Utilization only counts for programs that cause most of
/// it. Otherwise, scheduler lag shows whether the nodes actually waited.
fn cpu(machine @ Machine { lag_p99_us, usage, .. }: Machine<'_>) -> Option<Problem> {
    let busy = usage.machine_busy_fraction.unwrap_or(0.0);
    let throttled = usage.cpu_quota.map_or(0.0, |quota| quota.throttled_fraction);

    let (severity, sign) = if lag_p99_us > LAG_SATURATED_US {
        let lag = duration_us(lag_p99_us);
        (
            Saturated,
            format!("Scheduler lag was {lag} (p99), so both latency and bandwidth depend on this machine"),
        )
    } else if throttled > THROTTLED_SATURATED_FRACTION {
        (Delayed, format!("The container was throttled in {} of the scheduling periods", percent(throttled)))
    } else if busy > BUSY_SATURATED_FRACTION
        && machine.mode == Mode::Programs
        && mostly_other_processes(usage).is_none()
    {
        (
            Delayed,
            format!(
                "The machine's CPU utilization was {}, which leaves no headroom for bursts",
                percent(busy)
            ),
        )
    } else {
        return None;
    };
    Some(Problem::new(severity, code::CPU_OVERLOAD, format!("{sign}. {}.", remedy(machine))))
}

fn memory(Machine { nodes, usage, .. }: Machine<'_>) -> Option<Problem> {
    let waiting = usage.memory_wait_fraction();
    problem_if!(
        waiting > MEMORY_STALL_SATURATED_FRACTION,
        Delayed,
        "low-memory",
        "The nodes waited for memory about {} of the time. Free some, or run {}.",
        percent(waiting),
        fewer_nodes(fitting_by_memory(nodes, usage))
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
        return None;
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
        packets as f64 > DROPS_SATURATED_FRACTION * run.details.transport.packets_sent as f64
            && !end.case.mode().is_simulated(),
        Warning,
        "kernel-drops",
        "The kernel failed to send {} because of a full send buffer or a firewall. {SOCKET_HINT}",
        pluralize(packets, "packet", "packets")
    )
}

fn remedy(Machine { nodes, usage, .. }: Machine<'_>) -> String {
    let quota = usage.cpu_quota.filter(|quota| quota.throttled_fraction > THROTTLED_SATURATED_FRACTION);
    match (quota, mostly_other_processes(usage)) {
        (Some(quota), _) => format!("Raise the container's CPU limit of {} cores", quota.cores),
        (_, Some(fraction)) => format!("Stop other programs, which used {} of the CPU", percent(fraction)),
        _ => format!("Run {}", fewer_nodes(fitting_by_cpu(nodes, usage))),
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

/// The most hosts that a message lists by name, in addition to the worst one.
const MAX_NAMED_HOSTS: usize = 4;

/// Applies `rules` to every host and returns the worst host's problems, listing other hosts with the same
/// status.
pub(super) fn worst_problems(fleet: &FleetResult, rules: &[MachineRule]) -> Vec<Problem> {
    let mut affected = Vec::new();
    for agent in &fleet.agents {
        let machine = Machine {
            mode: Mode::Hosts,
            nodes: agent.nodes,
            lag_p99_us: agent.scheduler_lag_us.p99,
            usage: &agent.load,
        };
        let problems: Vec<_> = rules.iter().filter_map(|rule| rule(machine)).collect();
        if let Some(status) = problems.iter().map(|problem| problem.severity.status()).max() {
            affected.push((status, agent, problems));
        }
    }

    affected.sort_by_key(|(status, agent, _)| (*status, agent.scheduler_lag_us.p99));
    let Some((worst_status, worst, mut problems)) = affected.pop() else { return Vec::new() };
    affected.retain(|(status, ..)| *status == worst_status);
    let mut other_hosts: Vec<_> = affected.iter().map(|(_, agent, _)| agent.name.clone()).collect();
    other_hosts.sort();

    let mut others = match other_hosts.len() {
        0 => String::new(),
        1..=MAX_NAMED_HOSTS => format!(" This also affects {}.", list(&other_hosts)),
        more => format!(" This also affects {more} other hosts."),
    };
    for problem in &mut problems {
        problem.text = format!("On {}: {}", worst.name, problem.text);
        // Only the first of the worst problems names the other hosts.
        if problem.severity.status() == worst_status {
            problem.text += &mem::take(&mut others);
        }
    }
    problems
}

/// The host with the longest stall.
fn stalled_host(fleet: &FleetResult) -> Option<&str> {
    let agent = fleet.agents.iter().max_by_key(|agent| agent.stall_us_max)?;
    (agent.stall_us_max > 0).then_some(&agent.name)
}
