//! Checks whether one host of a fleet can run its assigned nodes.

use rumormill_coordinator::{ResourceNeeds, Resources, Variant, usable_cores};
use rumormill_protocol::{Error, Footprint};
use rumormill_results::units;
use rumormill_scenario::Case;

use super::shortfall::Shortfall;
use crate::{
    Capacity, SpareSockets,
    capacity::{estimate, packet_cost::PacketCost},
    cores_with_headroom,
};

/// The capacity check for one agent, assuming that nodes are split evenly.
#[derive(Clone, Copy, Debug)]
pub struct HostCapacityCheck {
    /// The number of agents in the fleet.
    pub agents: usize,
    /// Skip the checks that rely on estimates.
    pub force: bool,
}

impl HostCapacityCheck {
    /// Checks that the agent's nodes fit on this machine. If they `may_overload` it, any CPU is enough.
    ///
    /// # Errors
    /// Fails if a resource is insufficient. The message is meant to follow the agent's name.
    pub fn check(self, case: &Case, footprint: &Footprint, may_overload: bool) -> Result<(), Error> {
        let cost = (!may_overload).then(PacketCost::current);
        self.rejection(case, footprint, &Resources::current(), cost).map_or(Ok(()), Err)
    }

    /// Estimates what each host needs, assuming that it resembles this machine.
    ///
    /// # Errors
    /// If the nodes are external programs.
    pub fn needs(self, variant: &Variant) -> Result<ResourceNeeds, Error> {
        let Self { agents, force } = self;
        let total = Capacity { processes: agents, force }.needs(variant)?;
        Ok(ResourceNeeds {
            memory_bytes: total.memory_bytes.map(|bytes| bytes / agents as f64),
            descriptors: estimate::descriptors(&variant.case, agents, usable_cores()),
            ports: total.ports.div_ceil(agents as u64) + SpareSockets::COUNT as u64,
            cores: total.cores.map(|cores| cores / agents as f64),
            parallel_threads: None,
            agents,
        })
    }

    fn rejection(
        self,
        case: &Case,
        footprint: &Footprint,
        machine: &Resources,
        cost: Option<PacketCost>,
    ) -> Option<Error> {
        let capacity = Capacity { processes: self.agents, force: self.force };
        let (need, hint) = match capacity.shortfall(case, footprint, self.agents, machine, cost)? {
            Shortfall::Descriptors { needed, limit } => (
                format!(
                    "{} file descriptors, but the limit is {}",
                    units::count(needed),
                    units::count(limit)
                ),
                "raise the hard limit (`ulimit -n`) on that host, or use more agents",
            ),
            Shortfall::Memory { needed_bytes } => (
                format!(
                    "about {} of memory, but only {} is usable",
                    units::bytes(needed_bytes),
                    units::bytes(machine.usable_memory_bytes())
                ),
                "add memory (`--pod-memory` for pods) or agents, use fewer nodes, or pass `--force` to run anyway",
            ),
            Shortfall::Cores { needed } => (
                format!(
                    "about {} cores, but it has {}",
                    units::count(cores_with_headroom(needed)),
                    machine.cores
                ),
                "add cores (`--pod-cpu` for pods) or agents, lower `--rate` or `--nodes`, or pass `--force` to run anyway",
            ),
        };

        let nodes = units::count(case.total_nodes().div_ceil(self.agents) as u64);
        Some(Error::input(format!("its {nodes} nodes need {need}")).hint(hint))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capacity::testing::{SLOW_MACHINE, footprint, scenario};

    fn rejection(settings: &[&str], agents: usize, machine: &Resources) -> String {
        let scenario = scenario(settings);
        let check = HostCapacityCheck { agents, force: false };
        check
            .rejection(&scenario, &footprint(&scenario), machine, Some(SLOW_MACHINE))
            .unwrap_or_default()
            .to_string()
    }

    #[test]
    fn adding_agents_makes_each_host_fit() {
        let machine = Resources { cores: 2.0, ..Resources::default() };
        let pod = Resources { memory_available_bytes: Some(48 << 20), ..machine.clone() };
        let limited = Resources { descriptors: Some(1_024), ..machine.clone() };
        let slow = Resources { cores: 0.5, ..machine.clone() };

        for (settings, machine, parts) in [
            (&["cluster.nodes=2000"][..], &pod, ["1,000", "--pod-memory"]),
            (&["cluster.nodes=2000"], &limited, ["1,080", "ulimit -n"]),
            (&["cluster.nodes=20000"], &slow, ["0.5", "--pod-cpu"]),
            (&["cluster.nodes=500", "node.sync=full", "cluster.keys_per_node=8"], &machine, ["250", "cores"]),
        ] {
            let error = rejection(settings, 2, machine);
            for part in parts {
                assert!(error.contains(part), "missing {part}: {error}");
            }
            assert_eq!(rejection(settings, 40, machine), "");
        }
    }
}
