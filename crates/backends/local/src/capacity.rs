//! Checks whether this machine can run a cluster of real nodes. Used by `check` and before each run.
//!
//! "Real" nodes use actual UDP sockets, as opposed to the simulator's network.

use humantime::format_duration;
use rumormill_harness::{self as harness, Error, Resources, Variant, describe_size};
use rumormill_metrics::{BUSY_SATURATED_FRACTION, BUSY_WARNING_FRACTION, IntervalAdjustment};
use rumormill_protocol::{Footprint, IpVersion, units};
use rumormill_scenario::{Clock, Scenario};
use serde::Serialize;

use crate::{
    PacketCost, ResourceEstimate, full_state,
    socket::{BUFFER_BYTES, addresses},
};

/// Clock sources that take microseconds rather than nanoseconds to read.
const SLOW_CLOCKS: [&str; 2] = ["hpet", "acpi_pm"];

/// One resource: what the cluster needs, what the machine has, and a fix.
#[derive(Clone, Debug, Serialize)]
pub struct ResourceCheck {
    /// The name of the resource.
    pub resource: &'static str,
    /// The required amount, with its unit.
    pub needed: String,
    /// The available amount, with its unit.
    pub available: String,
    /// Whether the available amount covers the requirement.
    pub verdict: CapacityRating,
    /// A command or option that solves the problem, if there is one.
    pub fix: Option<String>,
    /// The error message if the run is rejected.
    #[serde(skip)]
    rejection: String,
}

/// How well a resource covers the requirement, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CapacityRating {
    /// Enough.
    Fits,
    /// The available amount is unknown, so the run is allowed.
    Unknown,
    /// May be enough.
    Tight,
    /// Not enough according to an estimate. `--force` runs anyway.
    LikelyInsufficient,
    /// Definitely not enough.
    Insufficient,
}

impl CapacityRating {
    /// Whether a run may start without `--force`.
    pub const fn fits(self) -> bool {
        !matches!(self, Self::LikelyInsufficient | Self::Insufficient)
    }

    /// The label shown in the `check` table.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Fits => "fits",
            Self::Unknown => "unknown",
            Self::Tight => "tight",
            Self::LikelyInsufficient => "likely insufficient",
            Self::Insufficient => "insufficient",
        }
    }
}

/// Checks a cluster's resource requirements against this machine.
#[derive(Clone, Copy, Debug)]
pub struct Capacity {
    /// The number of processes among which the nodes are divided.
    pub processes: usize,
    /// Run even if this machine is estimated to be too small.
    pub force: bool,
}

impl Capacity {
    /// Checks that a variant fits on this machine.
    ///
    /// # Errors
    /// Fails if a resource is insufficient.
    pub fn check(&self, variant: &Variant) -> Result<(), Error> {
        let scenario = &variant.scenario;
        check_processes(self.processes, scenario.cluster.nodes)?;
        self.reject(self.examine(
            scenario,
            &variant.require_factory()?.footprint(scenario),
            &Resources::current(),
            self.packet_cost(),
        ))
    }

    /// Returns a longer sync interval if this machine can't sustain the requested one.
    pub fn interval_adjustment(&self, variant: &Variant) -> Option<IntervalAdjustment> {
        if self.force {
            return None;
        }

        let scenario = &variant.scenario;
        let footprint = variant.factory.as_ref()?.footprint(scenario);
        full_state::interval_adjustment(
            scenario,
            &footprint,
            harness::usable_cores(),
            self.packet_cost().rounded(),
        )
    }

    pub(crate) fn needs(&self, variant: &Variant) -> Result<ResourceEstimate, Error> {
        let footprint = variant.require_factory()?.footprint(&variant.scenario);
        Ok(ResourceEstimate::new(&variant.scenario, &footprint, self.processes, self.packet_cost()))
    }

    /// Returns the per-packet CPU cost. `force` ignores estimates, so it skips the calibration.
    pub(crate) fn packet_cost(&self) -> PacketCost {
        if self.force { PacketCost::REFERENCE } else { PacketCost::current() }
    }

    /// Compares a scenario's requirements with `machine`, one row per resource.
    pub fn examine(
        &self,
        scenario: &Scenario,
        footprint: &Footprint,
        machine: &Resources,
        cost: PacketCost,
    ) -> Vec<ResourceCheck> {
        let needs = ResourceEstimate::new(scenario, footprint, self.processes, cost);
        let mut rows = vec![
            descriptors(scenario, self.processes, &needs, machine),
            ports(scenario, &needs, machine),
            ipv6(scenario, machine),
            memory(scenario, &needs, machine),
        ];

        // The stepped clock waits for a slow machine and never overflows a socket buffer.
        if scenario.run.clock == Clock::Stepped {
            return rows;
        }

        rows.push(swap(machine));
        rows.push(cores(scenario, &needs, machine));
        // Round the cost, because the sync interval affects the result and must not vary with calibration
        // noise.
        rows.extend(state(scenario, footprint, machine, cost.rounded()));
        rows.push(buffer("receive buffer", "net.core.rmem_max", machine.receive_buffer_max_bytes));
        rows.push(buffer("send buffer", "net.core.wmem_max", machine.send_buffer_max_bytes));
        rows.push(clock(machine));
        rows
    }

    /// Returns an error if one of these resources is not enough.
    fn reject(&self, mut rows: Vec<ResourceCheck>) -> Result<(), Error> {
        rows.retain(|row| {
            row.verdict == CapacityRating::Insufficient
                || row.verdict == CapacityRating::LikelyInsufficient && !self.force
        });

        // Report definite limits before estimates.
        match rows.into_iter().rev().max_by_key(|row| row.verdict) {
            Some(row) => Err(Error::BadInput(row.rejection)),
            None => Ok(()),
        }
    }
}

/// Checks that each process gets a node.
///
/// # Errors
/// If there are more processes than nodes.
pub fn check_processes(processes: usize, nodes: usize) -> Result<(), Error> {
    if processes <= nodes {
        return Ok(());
    }
    Err(Error::BadInput(format!(
        "`cluster.nodes` is {nodes}, but each of the {processes} processes needs at least one node\n\
         hint: use more nodes or fewer processes"
    )))
}

fn row(resource: &'static str, needed: String, available: Option<String>) -> ResourceCheck {
    let verdict = if available.is_some() { CapacityRating::Fits } else { CapacityRating::Unknown };
    let available = available.unwrap_or_else(|| "unknown".to_owned());
    ResourceCheck { resource, needed, available, verdict, fix: None, rejection: String::new() }
}

fn descriptors(
    scenario: &Scenario,
    processes: usize,
    needs: &ResourceEstimate,
    machine: &Resources,
) -> ResourceCheck {
    let nodes = scenario.total_nodes() as u64;
    let cores = machine.cores / processes as f64;
    let needed = needs.descriptors(cores);
    let limit = machine.descriptors.map(|limit| match limit {
        u64::MAX => "no limit".to_owned(),
        _ => units::count(limit),
    });
    let row = row("file descriptors", units::count(needed), limit);
    let Some(limit) = machine.descriptors.filter(|&limit| limit < needed) else { return row };

    let overhead = needs.overhead_descriptors(cores);
    let nodes_per_process = limit.saturating_sub(overhead);
    let fits = nodes_per_process.saturating_mul(processes as u64);
    let fix = format!("sudo prlimit --pid $$ --nofile={needed}:{needed}");
    let spread = match nodes.checked_div(nodes_per_process) {
        Some(_) => format!("spread the nodes with `--processes {}`, ", nodes.div_ceil(nodes_per_process)),
        // The limit is too low even without nodes, so more processes wouldn't help.
        None => String::new(),
    };
    let per_process = if processes > 1 { "per process " } else { "" };

    ResourceCheck {
        verdict: CapacityRating::Insufficient,
        rejection: format!(
            "{}, which needs {} file descriptors {per_process}(one per node plus \
             {overhead}), but the limit is {}, so at most {} nodes fit\n\
             hint: {spread}raise this shell's limit with `{fix}`, or use `--on sim`",
            describe_size(scenario),
            units::count(needed),
            units::count(limit),
            units::count(fits),
        ),
        fix: Some(fix),
        ..row
    }
}

fn ports(scenario: &Scenario, needs: &ResourceEstimate, machine: &Resources) -> ResourceCheck {
    let addresses = addresses(scenario.network.ip);
    let all = machine.ports.map(|ports| ports * u64::from(addresses));
    let row = row("UDP ports", units::count(needs.ports), all.map(units::count));
    let Some(all) = all.filter(|&all| all < needs.ports) else { return row };

    let fix = "sudo sysctl -w net.ipv4.ip_local_port_range=\"1024 65535\"";
    ResourceCheck {
        verdict: CapacityRating::Insufficient,
        rejection: format!(
            "{}, which needs one UDP port per node, but there are only {} on {addresses} address{}\n\
             hint: widen the port range with `{fix}`, or use `--on sim`",
            describe_size(scenario),
            units::count(all),
            if addresses == 1 { "" } else { "es" },
        ),
        fix: Some(fix.to_owned()),
        ..row
    }
}

/// Checks that the nodes can use the configured IP version. IPv4 is always available.
fn ipv6(scenario: &Scenario, machine: &Resources) -> ResourceCheck {
    let needed = scenario.network.ip == IpVersion::V6;
    let row = row("IPv6", yes_or_no(needed), machine.ipv6.map(yes_or_no));
    if !needed || machine.ipv6 != Some(false) {
        return row;
    }

    let fix = "sudo sysctl -w net.ipv6.conf.lo.disable_ipv6=0";
    ResourceCheck {
        verdict: CapacityRating::Insufficient,
        rejection: format!(
            "`network.ip` is 6, but IPv6 is disabled on the loopback interface\n\
             hint: enable it with `{fix}`, or use `--set network.ip=4` or `--on sim`"
        ),
        fix: Some(fix.to_owned()),
        ..row
    }
}

fn yes_or_no(yes: bool) -> String {
    if yes { "yes" } else { "no" }.to_owned()
}

fn memory(scenario: &Scenario, needs: &ResourceEstimate, machine: &Resources) -> ResourceCheck {
    let needed = needs.memory_bytes;
    let available = machine.memory_available_bytes.map(|bytes| units::bytes(bytes as f64));
    let row = row("memory", units::bytes(needed), available);
    let usable = machine.usable_memory_bytes();
    if needed <= usable {
        return row;
    }

    // Assume that memory is linear in the cluster size. If it grows faster, the suggestion is conservative.
    let fits = scale_down(scenario.total_nodes(), usable / needed);
    let fix = format!("--nodes {fits}, or `run --on sim`");
    let (verdict, remedy) = match machine.memory_available_bytes {
        Some(_) => (CapacityRating::Insufficient, "free some memory"),
        None => {
            (CapacityRating::LikelyInsufficient, "that figure is assumed, so pass `--force` if there is more")
        }
    };
    ResourceCheck {
        verdict,
        rejection: format!(
            "{}, which needs about {} of memory, but only {} is usable\n\
             hint: {remedy}, or use `--nodes {fits}` or `--on sim`",
            describe_size(scenario),
            units::bytes(needed),
            units::bytes(usable),
        ),
        fix: Some(fix),
        ..row
    }
}

fn swap(machine: &Resources) -> ResourceCheck {
    let out = machine.swapped_out_bytes;
    let row = row("swapped out", "0 B".into(), out.map(|bytes| units::bytes(bytes as f64)));
    let Some(bytes) = out.filter(|&bytes| bytes > 0) else { return row };
    let can_swap_in = machine.memory_available_bytes.is_some_and(|available| available > 2 * bytes);
    let fix = if can_swap_in { "sudo swapoff -a && sudo swapon -a" } else { "free memory" };
    ResourceCheck { verdict: CapacityRating::Tight, fix: Some(fix.to_owned()), ..row }
}

fn cores(scenario: &Scenario, needs: &ResourceEstimate, machine: &Resources) -> ResourceCheck {
    let Some(needed) = needs.cores else {
        let row = row("cores", "not estimated".into(), Some(machine.cores.to_string()));
        return ResourceCheck { verdict: CapacityRating::Unknown, ..row };
    };

    let fraction = needed / machine.cores;
    let row = row("cores", units::significant(needed), Some(machine.cores.to_string()));
    if fraction <= BUSY_WARNING_FRACTION {
        return row;
    }

    let nodes = scenario.cluster.nodes;
    let fitting_nodes = scale_down(nodes, BUSY_WARNING_FRACTION / fraction);
    let changes = match fitting_rate(scenario, needs, machine.cores * BUSY_WARNING_FRACTION) {
        Some(rate) => format!("--rate {rate}, --nodes {fitting_nodes}, smaller writes"),
        None => format!("--nodes {fitting_nodes}, a longer node.protocol_period"),
    };
    let fix = format!("{changes}, or `run --on sim`");
    if fraction <= BUSY_SATURATED_FRACTION {
        return ResourceCheck { verdict: CapacityRating::Tight, fix: Some(fix), ..row };
    }

    let workload = &scenario.workload;
    let writes = if needs.writes.cores(workload.writes_per_second) > 0.0 {
        let size = units::bytes(workload.write_bytes as f64);
        format!(" with {} writes/s of {size}", workload.writes_per_second)
    } else {
        String::new()
    };
    ResourceCheck {
        verdict: CapacityRating::LikelyInsufficient,
        rejection: format!(
            "`cluster.nodes` is {nodes}{writes}, which needs about {} cores, but this machine has \
             {} and should stay below {} utilization\n\
             hint: use {changes}, or --on sim; --force runs it anyway",
            units::significant(needed),
            machine.cores,
            units::percent(BUSY_WARNING_FRACTION),
        ),
        fix: Some(fix),
        ..row
    }
}

/// Returns the write rate that `usable_cores` can sustain, rounded down to two significant digits, or `None`
/// if even an idle cluster needs more.
fn fitting_rate(scenario: &Scenario, needs: &ResourceEstimate, usable_cores: f64) -> Option<f64> {
    let write_cores = needs.writes.cores(scenario.workload.writes_per_second);
    let left = usable_cores - (needs.cores? - write_cores);
    if left <= 0.0 || write_cores == 0.0 {
        return None;
    }

    let thousandths = (needs.writes.writes_per_second(left) * 1_000.0) as usize;
    let rate = scale_down(thousandths, 1.0) as f64 / 1_000.0;
    if rate > 0.0 { Some(rate) } else { None }
}

/// Checks the periodic full-state or digest traffic, if the protocol has any.
fn state(
    scenario: &Scenario,
    footprint: &Footprint,
    machine: &Resources,
    cost: PacketCost,
) -> Option<ResourceCheck> {
    let exchange = footprint.state_exchange.as_ref()?;
    let needed = full_state::bytes_per_second(exchange);
    let sustainable = full_state::sustainable_bytes_per_second(scenario, footprint, machine.cores, cost);
    let row = row(exchange.name, units::bytes_per_second(needed), Some(units::bytes_per_second(sustainable)));
    let Some(interval_adjustment) = full_state::interval_adjustment(scenario, footprint, machine.cores, cost)
    else {
        return Some(row);
    };

    let interval = format_duration(full_state::sustainable_interval(&interval_adjustment));
    Some(ResourceCheck {
        verdict: CapacityRating::LikelyInsufficient,
        fix: Some(format!("--set {}={interval}, less state, or `run --on sim`", exchange.interval_key)),
        rejection: full_state::rejection(exchange, &interval_adjustment),
        ..row
    })
}

/// Checks a socket buffer. The default size is enough, except for bursts.
fn buffer(resource: &'static str, setting: &str, largest: Option<u64>) -> ResourceCheck {
    let wanted = BUFFER_BYTES as u64;
    let largest_size = largest.map(|bytes| units::bytes(bytes as f64));
    let row = row(resource, units::bytes(wanted as f64), largest_size);
    if largest.is_none_or(|largest| largest >= wanted) {
        return row;
    }
    ResourceCheck {
        verdict: CapacityRating::Tight,
        fix: Some(format!("sudo sysctl -w {setting}={wanted}")),
        ..row
    }
}

fn clock(machine: &Resources) -> ResourceCheck {
    let row = row("clock", "fast".into(), machine.clock_source.clone());
    if !machine.clock_source.as_deref().is_some_and(|clock| SLOW_CLOCKS.contains(&clock)) {
        return row;
    }

    let faster = machine.clock_sources.iter().find(|clock| !SLOW_CLOCKS.contains(&clock.as_str()));
    let fix = faster.map(|clock| {
        format!("echo {clock} | sudo tee /sys/devices/system/clocksource/clocksource0/current_clocksource")
    });
    ResourceCheck { verdict: CapacityRating::Tight, fix, ..row }
}

/// `count` × `fraction`, rounded down to two significant digits.
pub(crate) fn scale_down(count: usize, fraction: f64) -> usize {
    let fits = (count as f64 * fraction) as usize;
    let step = 10usize.pow(fits.checked_ilog10().unwrap_or(0).saturating_sub(1));
    fits / step * step
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{SLOW_MACHINE, builder, footprint};

    fn scenario(settings: &[&str]) -> Scenario {
        let mut builder = builder("idle");
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        builder.finish().expect("a valid scenario")
    }

    fn machine() -> Resources {
        Resources {
            descriptors: Some(20_000),
            ports: Some(28_232),
            ipv6: Some(true),
            receive_buffer_max_bytes: Some(4 << 20),
            send_buffer_max_bytes: Some(4 << 20),
            memory_available_bytes: Some(24 << 30),
            swapped_out_bytes: Some(0),
            cores: 2.0,
            clock_source: Some("tsc".into()),
            clock_sources: vec!["tsc".into()],
        }
    }

    fn rejection(settings: &[&str], force: bool, machine: &Resources) -> Option<String> {
        let capacity = Capacity { processes: 1, force };
        capacity.reject(examine(settings, machine)).err().map(|failure| failure.to_string())
    }

    fn examine(settings: &[&str], machine: &Resources) -> Vec<ResourceCheck> {
        let scenario = scenario(settings);
        Capacity { processes: 1, force: false }.examine(
            &scenario,
            &footprint(&scenario),
            machine,
            SLOW_MACHINE,
        )
    }

    #[test]
    fn ten_thousand_idle_nodes_fit_on_two_cores() {
        let rows = examine(&["cluster.nodes=10000"], &machine());
        assert!(rows.iter().all(|row| row.verdict == CapacityRating::Fits && row.fix.is_none()), "{rows:?}");
    }

    #[test]
    fn each_missing_resource_is_rejected_with_a_hint() {
        let tight = |change: fn(&mut Resources)| {
            let mut changed = machine();
            change(&mut changed);
            rejection(&["cluster.nodes=10000"], true, &changed).expect("capacity check should fail")
        };

        let error = tight(|machine| machine.descriptors = Some(10_079));
        assert!(error.contains("prlimit --pid $$ --nofile=10080:10080"), "{error}");
        assert!(error.contains("9,999"), "{error}");
        assert!(error.contains("--processes 2"), "{error}");

        let error = tight(|machine| machine.ports = Some(39));
        assert!(error.contains("9,906"), "{error}");
        assert!(error.contains("254"), "{error}");

        // The cluster needs about 2.1 GB, and 0.9 of 1 GiB is usable.
        let error = tight(|machine| machine.memory_available_bytes = Some(1 << 30));
        assert!(error.contains("--nodes 4600"), "{error}");

        assert_eq!(rejection(&["cluster.nodes=10000"], false, &machine()), None);
        let unknown = Resources { cores: 2.0, ..Resources::default() };
        assert_eq!(rejection(&["cluster.nodes=10000"], false, &unknown), None);
        let error =
            rejection(&["cluster.nodes=60000", "clock=stepped", "network.latency=1ms"], false, &unknown);
        assert!(error.is_some_and(|error| error.contains("memory")));
    }

    /// On eight cores, 16 threads each open two epoll descriptors, an eventfd and a signal socket.
    #[test]
    fn the_descriptor_hint_covers_every_thread() {
        let laptop = Resources { descriptors: Some(364), cores: 8.0, ..machine() };
        let error = rejection(&["cluster.nodes=300"], false, &laptop).expect("too few descriptors");
        assert!(error.contains("--nofile=428:428"), "{error}");
    }

    #[test]
    fn ipv6_has_one_loopback_address_or_none() {
        let six = ["cluster.nodes=30000", "network.ip=6"];
        let error = rejection(&six, true, &Resources { descriptors: Some(u64::MAX), ..machine() });
        assert!(error.is_some_and(|error| error.contains("28,232")));

        let without = Resources { ipv6: Some(false), ..machine() };
        assert_eq!(rejection(&["network.ip=4"], false, &without), None);
        let error = rejection(&["network.ip=6"], true, &without).expect("missing IPv6 should be rejected");
        assert!(error.contains("`network.ip`"), "{error}");
        assert!(error.contains("disable_ipv6=0"), "{error}");
        assert_eq!(rejection(&["network.ip=6"], false, &machine()), None);
    }

    #[test]
    fn force_overrides_estimates_but_not_hard_limits() {
        let fast = ["cluster.nodes=10000", "node.protocol_period=100ms", "node.probe_timeout=50ms"];
        let error = rejection(&fast, false, &machine()).expect("rate should exceed capacity");
        assert!(error.contains("9.30 cores"), "{error}");
        assert!(error.contains("--force"), "{error}");
        assert_eq!(rejection(&fast, true, &machine()), None);

        let both = Resources { descriptors: Some(100), ..machine() };
        assert!(rejection(&fast, false, &both).is_some_and(|error| error.contains("--nofile")));
    }

    #[test]
    fn the_write_rate_error_suggests_a_rate_that_fits() {
        let size = "workload.write_bytes=1000";
        let error = rejection(&["workload.writes_per_second=3000", size], false, &machine())
            .expect("capacity should be exceeded");
        // 1.29 cores are left for writes. Batches take 100 × 150 × 50 µs of them, and each write 100 × (5 µs
        // + 7.2 µs).
        for part in ["3000 writes/s", "1.00 kB", "--rate 440,"] {
            assert!(error.contains(part), "{error}");
        }

        let fits = |size| {
            let rows = examine(&["workload.writes_per_second=440", size], &machine());
            rows.iter().all(|row| row.verdict == CapacityRating::Fits)
        };
        assert!(fits(size));
        assert!(!fits("workload.write_bytes=10000"));
    }

    #[test]
    fn tight_resources_have_a_fix_and_are_not_rejected() {
        let machine = Resources {
            receive_buffer_max_bytes: Some(212_992),
            swapped_out_bytes: Some(1 << 20),
            clock_source: Some("hpet".into()),
            ..machine()
        };

        let rows = examine(&["cluster.nodes=15000"], &machine);
        let fixes: Vec<_> = rows
            .iter()
            .filter(|row| row.verdict == CapacityRating::Tight)
            .map(|row| row.fix.clone())
            .collect();
        let [Some(swap), Some(cores), Some(buffer), Some(clock)] = fixes.as_slice() else {
            panic!("{rows:?}")
        };

        assert_eq!(swap, "sudo swapoff -a && sudo swapon -a");
        assert!(cores.starts_with("--nodes 13000"), "{cores}");
        assert_eq!(buffer, "sudo sysctl -w net.core.rmem_max=1048576");
        assert!(clock.starts_with("echo tsc | sudo tee"), "{clock}");
        assert!(rows.iter().all(|row| row.verdict.fits()));
    }
}
