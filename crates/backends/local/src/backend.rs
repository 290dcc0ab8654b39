//! The world `local`: real nodes on this machine, in one or several processes.

pub(crate) mod capacity;
mod full_state;
pub(crate) mod needs;

use std::fmt;

use rumormill_harness::{ClusterError, Resources, raise_descriptor_limit};
use rumormill_local::{LocalCluster, LocalSpec};
use rumormill_metrics::Reduction;
use rumormill_scenario::{Scenario, WorldKind};
use rumormill_session::{
    Failure, Launched, Observer, Registry, Variant, World, cores, idle_timeout, network,
};

use super::fleet::Fleet;
use crate::options::Common;
use needs::Needs;

/// The world `local`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Local {
    /// The number of processes among which the nodes are divided.
    pub(crate) processes: usize,
    /// Whether to ignore estimates of this machine's limits.
    pub(crate) force: bool,
}

impl Local {
    pub(crate) fn new(common: &Common) -> Self {
        let processes = common.processes.map_or(1, usize::from);
        Self { processes, force: common.force }
    }
}

/// Returns an error if there are more processes than nodes.
pub(crate) fn check_processes(processes: usize, nodes: usize) -> Result<(), Failure> {
    if processes <= nodes {
        return Ok(());
    }
    Err(Failure::BadInput(format!(
        "cluster.nodes is {nodes}, but there are {processes} processes: each needs at least one node"
    )))
}

impl fmt::Display for Local {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "--on {}", self.name())?;
        if self.processes > 1 {
            write!(out, " --processes {}", self.processes)?;
        }
        Ok(())
    }
}

impl World for Local {
    fn name(&self) -> WorldKind {
        WorldKind::Local
    }

    fn has_own_options(&self) -> bool {
        self.processes > 1
    }

    fn check(&self, scenario: &Scenario, protocol: &str) -> Result<(), Failure> {
        check_processes(self.processes, scenario.cluster.nodes)?;
        capacity::check(scenario, protocol, self, &Resources::here())
    }

    fn reduction(&self, scenario: &Scenario) -> Option<Reduction> {
        if self.force { None } else { full_state::reduction(scenario, cores()) }
    }

    fn launch(
        &self,
        variant: &Variant,
        registry: &Registry,
        observer: &mut dyn Observer,
    ) -> Result<Launched, Failure> {
        let needs = Needs::of(&variant.scenario, variant.protocol, self);
        observer.say(&format!("{}: estimated to take {}", variant.name, needs.estimate(cores())));
        if self.processes > 1 {
            return Fleet::local(self.processes).start(variant, observer);
        }
        raise_descriptor_limit();
        let nodes = variant.scenario.nodes_ever();
        let spec = spec(variant.protocol, &variant.scenario, registry, nodes)?;
        Ok(Launched { cluster: Box::new(LocalCluster::launch(spec)?), finish: None })
    }
}

/// Describes `nodes` real nodes of a scenario.
pub(crate) fn spec(
    protocol: &str,
    scenario: &Scenario,
    registry: &Registry,
    nodes: usize,
) -> Result<LocalSpec, ClusterError> {
    let (make, links) = registry.real_nodes(protocol, scenario, WorldKind::Local)?;
    let mut spec = LocalSpec::new(nodes, scenario.run.seed, make);
    spec.network = network(scenario);
    spec.idle_timeout = idle_timeout(&links);
    spec.links = links;
    Ok(spec)
}
