//! Checks whether this machine can run a cluster of real nodes.
//!
//! "Real" nodes use actual UDP sockets, as opposed to the simulator's network.

mod estimate;
mod host;
mod packet_cost;
mod shortfall;
#[cfg(test)]
mod testing;

use rumormill_coordinator::{
    ResourceNeeds, Resources, Variant, check_memory, describe_size, memory_bytes, usable_cores,
};
use rumormill_protocol::{Error, Footprint, IpVersion};
use rumormill_recorder::BUSY_WARNING_FRACTION;
use rumormill_results::units::{self, pluralize};
use rumormill_scenario::Case;

use self::{packet_cost::PacketCost, shortfall::Shortfall};
use crate::io::addresses;

pub use self::host::HostCapacityCheck;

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
        let case = &variant.case;
        check_processes(self.processes, case.cluster.nodes)?;
        let footprint = variant.require_factory()?.footprint(case);
        let cost = (!variant.may_overload).then(|| self.packet_cost());
        self.examine(case, &footprint, &Resources::current(), cost)
    }

    /// Estimates what all processes together need at the variant's highest write rate.
    ///
    /// # Errors
    /// If the nodes are external programs.
    pub fn needs(&self, variant: &Variant) -> Result<ResourceNeeds, Error> {
        let case = &variant.case;
        let footprint = variant.require_factory()?.footprint(case);
        let rate = case.peak_writes_per_second();
        Ok(ResourceNeeds {
            memory_bytes: Some(memory_bytes(case, &footprint, self.processes)),
            descriptors: estimate::descriptors(case, self.processes, usable_cores() / self.processes as f64),
            ports: case.total_nodes() as u64,
            cores: Some(estimate::cores(case, &footprint, rate, self.packet_cost())),
            ..ResourceNeeds::default()
        })
    }

    /// `force` skips the calibration, whose result couldn't reject the run.
    fn packet_cost(&self) -> PacketCost {
        if self.force { PacketCost::REFERENCE } else { PacketCost::current() }
    }

    /// Checks the definite limits before the estimates. Without a `cost`, any CPU is enough.
    fn examine(
        &self,
        case: &Case,
        footprint: &Footprint,
        machine: &Resources,
        cost: Option<PacketCost>,
    ) -> Result<(), Error> {
        let fit = match self.shortfall(case, footprint, 1, machine, cost) {
            None => Ok(()),
            Some(Shortfall::Descriptors { needed, limit }) => {
                return Err(descriptors_error(case, self.processes, needed, limit));
            }
            Some(Shortfall::Memory { .. }) => {
                check_memory(case, footprint, self.processes, machine.usable_memory_bytes())
            }
            Some(Shortfall::Cores { needed }) => Err(cores_error(case, needed, machine)),
        };
        check_addresses(case, machine).and(fit)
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
    Err(Error::input(format!(
        "`cluster.nodes` is {nodes}, but each of the {processes} processes needs at least one node"
    ))
    .hint("use more nodes or fewer processes"))
}

fn descriptors_error(case: &Case, processes: usize, needed: u64, limit: u64) -> Error {
    let nodes = case.total_nodes() as u64;
    let overhead = needed - nodes.div_ceil(processes as u64);
    let nodes_per_process = limit.saturating_sub(overhead);
    let fits = nodes_per_process.saturating_mul(processes as u64);
    let fix = format!("sudo prlimit --pid $$ --nofile={needed}:{needed}");
    // More processes don't help if the limit is too low even without nodes, and they need real time.
    let spread = if nodes_per_process > 0 && case.mode().is_real_time() {
        format!("spread the nodes with `--processes {}`, ", nodes.div_ceil(nodes_per_process))
    } else {
        String::new()
    };
    let per_process = if processes > 1 { "per process " } else { "" };

    let problem = format!(
        "{}, which needs {} file descriptors {per_process}(one per node plus {overhead}), but the limit is {}, \
         so at most {} nodes fit",
        describe_size(case),
        units::count(needed),
        units::count(limit),
        units::count(fits)
    );
    Error::input(problem).hint(format!("{spread}raise this shell's limit with `{fix}`, or use `--on sim`"))
}

/// Checks that every node can get a port of the configured IP version. IPv4 is always available.
fn check_addresses(case: &Case, machine: &Resources) -> Result<(), Error> {
    if case.network.ip == IpVersion::V6 && machine.ipv6 == Some(false) {
        return Err(Error::input("`network.ip` is 6, but IPv6 is disabled on the loopback interface").hint(
            "enable it with `sudo sysctl -w net.ipv6.conf.lo.disable_ipv6=0`, \
            or use `--set network.ip=4` or `--on sim`",
        ));
    }

    let addresses = addresses(case.network.ip);
    let ports = machine.ports.map(|ports| ports * u64::from(addresses));
    let Some(ports) = ports.filter(|&ports| ports < case.total_nodes() as u64) else { return Ok(()) };
    Err(Error::input(format!(
        "{}, which needs one UDP port per node, but there are only {} on {}",
        describe_size(case),
        units::count(ports),
        pluralize(addresses.into(), "address", "addresses")
    ))
    .hint(
        "widen the port range with `sudo sysctl -w net.ipv4.ip_local_port_range=\"1024 65535\"`, \
         or use `--on sim`",
    ))
}

fn cores_error(case: &Case, needed: f64, machine: &Resources) -> Error {
    Error::input(format!(
        "{}, which needs about {} cores in real time, but this machine has {}",
        describe_size(case),
        units::count(cores_with_headroom(needed)),
        machine.cores,
    ))
    .hint("use fewer nodes, a lower `--rate` or less state, or pass `--force` to run anyway")
    .hint("`--on sim` and the stepped clock work on any number of cores")
}

/// The number of cores on which a load of `busy_cores` leaves enough headroom for bursts.
pub fn cores_with_headroom(busy_cores: f64) -> u64 {
    (busy_cores / BUSY_WARNING_FRACTION).ceil() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capacity::testing::{SLOW_MACHINE, footprint, scenario};

    fn machine() -> Resources {
        Resources {
            descriptors: Some(20_000),
            ports: Some(28_232),
            ipv6: Some(true),
            memory_available_bytes: Some(24 << 30),
            cores: 2.0,
        }
    }

    fn rejection(settings: &[&str], force: bool, machine: &Resources) -> Option<String> {
        let capacity = Capacity { processes: 1, force };
        let scenario = scenario(settings);
        capacity
            .examine(&scenario, &footprint(&scenario), machine, Some(SLOW_MACHINE))
            .err()
            .map(|failure| failure.to_string())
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

        let few_descriptors = Resources { descriptors: Some(9_000), ..machine() };
        let error = rejection(
            &["cluster.nodes=10000", "clock=stepped", "network.latency=1ms"],
            true,
            &few_descriptors,
        );
        assert!(error.is_some_and(|error| !error.contains("--processes")), "it needs a single process");

        let error = tight(|machine| machine.ports = Some(39));
        assert!(error.contains("9,906"), "{error}");
        assert!(error.contains("254"), "{error}");

        // The cluster needs about 2.1 GB, and 0.9 of 1 GiB is usable.
        let small = Resources { memory_available_bytes: Some(1 << 30), ..machine() };
        let error = rejection(&["cluster.nodes=10000"], false, &small).expect("too little memory");
        assert!(error.contains("about 4600 nodes fit"), "{error}");
        assert_eq!(rejection(&["cluster.nodes=10000"], true, &small), None);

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
        assert!(error.contains("15 cores"), "9.3 plus headroom: {error}");
        assert!(error.contains("--force"), "{error}");
        assert_eq!(rejection(&fast, true, &machine()), None);

        let both = Resources { descriptors: Some(100), ..machine() };
        assert!(rejection(&fast, false, &both).is_some_and(|error| error.contains("--nofile")));
    }

    #[test]
    fn writes_and_full_states_need_cores_only_in_real_time() {
        for load in [
            ["workload.writes_per_second=3000", "workload.write_bytes=1000"],
            ["cluster.nodes=300", "node.sync=full"],
        ] {
            let error = rejection(&load, false, &machine()).expect("capacity should be exceeded");
            assert!(error.contains("cores in real time"), "{error}");

            let stepped = [load, ["clock=stepped", "network.latency=1ms"]].concat();
            assert_eq!(rejection(&stepped, false, &machine()), None);
        }
    }
}
