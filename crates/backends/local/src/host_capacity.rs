//! Checks whether one host of a fleet can run its assigned nodes.

use humantime::format_duration;
use rumormill_harness::{Error, Resources};
use rumormill_metrics::{BUSY_SATURATED_FRACTION, BUSY_WARNING_FRACTION};
use rumormill_protocol::{Footprint, units};
use rumormill_scenario::Scenario;

use crate::{Capacity, PacketCost, ResourceEstimate, capacity::scale_down, full_state};

/// The capacity check for one agent, assuming that nodes are split evenly.
#[derive(Clone, Copy, Debug)]
pub struct HostCapacityCheck {
    /// The number of agents in the fleet.
    pub agents: usize,
    /// Skip the checks that rely on CPU estimates.
    pub force: bool,
}

impl HostCapacityCheck {
    /// Checks that the agent's nodes fit on this machine.
    ///
    /// # Errors
    /// Fails if a resource is insufficient. The message is meant to follow the agent's name.
    pub fn check(self, scenario: &Scenario, footprint: &Footprint) -> Result<(), Error> {
        let cost = Capacity { processes: self.agents, force: self.force }.packet_cost();
        self.rejection(scenario, footprint, &Resources::current(), cost)
            .map_or(Ok(()), |why| Err(Error::BadInput(why)))
    }

    fn rejection(
        self,
        scenario: &Scenario,
        footprint: &Footprint,
        machine: &Resources,
        cost: PacketCost,
    ) -> Option<String> {
        let needs = ResourceEstimate::new(scenario, footprint, self.agents, cost);
        let agents = self.agents as f64;
        let nodes = scenario.total_nodes().div_ceil(self.agents);
        let subject = format!("its {} nodes need", units::count(nodes as u64));

        let descriptors = needs.descriptors(machine.cores);
        if let Some(limit) = machine.descriptors.filter(|&limit| limit < descriptors) {
            return Some(format!(
                "{subject} {} file descriptors, but the limit is {}\n\
                 hint: raise the hard limit (`ulimit -n`) on that host, or use more agents",
                units::count(descriptors),
                units::count(limit)
            ));
        }

        let memory_bytes = needs.memory_bytes / agents;
        if memory_bytes > machine.usable_memory_bytes() {
            return Some(format!(
                "{subject} about {} of memory, but only {} is usable\n\
                 hint: add memory (`--pod-memory` for pods), or use more agents or fewer nodes",
                units::bytes(memory_bytes),
                units::bytes(machine.usable_memory_bytes())
            ));
        }

        if self.force {
            return None;
        }

        if let Some(cores) = needs
            .cores
            .map(|cores| cores / agents)
            .filter(|cores| *cores > machine.cores * BUSY_SATURATED_FRACTION)
        {
            return Some(format!(
                "{subject} about {} cores, but it has {}\n\
                 hint: add cores (`--pod-cpu` for pods) or agents, lower `--rate`, use `--nodes \
                 {}`, or pass `--force` to run anyway",
                units::significant(cores),
                machine.cores,
                scale_down(scenario.cluster.nodes, machine.cores * BUSY_WARNING_FRACTION / cores)
            ));
        }

        // Check the whole cluster as if every host were like this one.
        let interval_adjustment =
            full_state::interval_adjustment(scenario, footprint, machine.cores * agents, cost.rounded())?;
        let exchange = footprint.state_exchange.as_ref()?;
        Some(format!(
            "{subject} about {} for {}, but it can handle only about {}\n\
             hint: use `--set {}={}` or more agents, or pass `--force` to run anyway",
            units::bytes_per_second(interval_adjustment.requested_bytes_per_second / agents),
            exchange.name,
            units::bytes_per_second(interval_adjustment.capacity_bytes_per_second / agents),
            exchange.interval_key,
            format_duration(full_state::sustainable_interval(&interval_adjustment))
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{SLOW_MACHINE, builder, footprint};

    fn rejection(settings: &[&str], agents: usize, machine: &Resources) -> String {
        let mut builder = builder("idle");
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        let scenario = builder.finish().expect("a valid scenario");
        let check = HostCapacityCheck { agents, force: false };
        check.rejection(&scenario, &footprint(&scenario), machine, SLOW_MACHINE).unwrap_or_default()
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
            (
                &["cluster.nodes=500", "node.sync=full", "cluster.keys_per_node=8"],
                &machine,
                ["250", "node.sync_interval="],
            ),
        ] {
            let error = rejection(settings, 2, machine);
            for part in parts {
                assert!(error.contains(part), "missing {part}: {error}");
            }
            assert_eq!(rejection(settings, 40, machine), "");
        }
    }
}
