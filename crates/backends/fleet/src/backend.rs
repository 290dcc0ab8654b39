//! The world `fleet`: agents on many hosts run the nodes. The world `local` uses it for several processes.

use std::{env, fmt, time::Duration};

use rumormill_fleet::{FleetCluster, FleetSpec, Launcher, OnLoss};
use rumormill_harness::raise_descriptor_limit;
use rumormill_local::threads;
use rumormill_scenario::{Scenario, WorldKind};
use rumormill_session::{Failure, Launched, Observer, Registry, Variant, World, cores};

use super::local::check_processes;
use crate::terminal::output;

mod arguments;
mod hosting;

pub(crate) use arguments::FleetArguments;
pub(crate) use hosting::Nodes;

/// Name, version and commit of this program. Agents must have the same.
pub(crate) const VERSION: &str =
    concat!("rumormill ", env!("CARGO_PKG_VERSION"), " of commit ", env!("RUMORMILL_COMMIT"));

/// The agents that run the nodes, if this process does not do it alone.
#[derive(Clone, Debug)]
pub(crate) struct Fleet {
    pub(crate) launcher: Launcher,
    /// The path of rumormill on the agents' hosts.
    pub(crate) program: String,
    pub(crate) on_loss: OnLoss,
    /// The longest wait for the agents.
    pub(crate) wait: Duration,
}

impl Fleet {
    /// A fleet of processes on this machine.
    pub(crate) fn local(processes: usize) -> Self {
        let program =
            env::current_exe().map_or_else(|_| "rumormill".to_owned(), |path| path.display().to_string());
        let launcher = Launcher::Local(processes);
        Self { launcher, program, on_loss: OnLoss::End, wait: Duration::from_secs(60) }
    }

    fn is_local(&self) -> bool {
        matches!(self.launcher, Launcher::Local(_))
    }

    /// The number of threads per agent. 0 lets each agent decide. Processes on this machine share the number
    /// of threads that one process would use.
    fn shards(&self, nodes: usize, cores: usize) -> u32 {
        if self.is_local() {
            (threads(nodes, cores) / self.launcher.agents().max(1)).max(1) as u32
        } else {
            0
        }
    }

    /// The commands that start the agents, one per line.
    pub(crate) fn dry_run(&self) -> String {
        self.launcher.commands(&self.program).iter().map(|command| format!("{command}\n")).collect()
    }

    /// Starts the agents, waits until they answer, and creates the cluster of a variant.
    pub(super) fn start(&self, variant: &Variant, observer: &mut dyn Observer) -> Result<Launched, Failure> {
        raise_descriptor_limit();
        let nodes = variant.scenario.nodes_ever();
        let spec = FleetSpec {
            version: VERSION.to_owned(),
            protocol: variant.protocol.to_owned(),
            scenario: variant.scenario.to_toml(),
            shards: self.shards(nodes, cores()),
            nodes,
            loopback: self.is_local(),
            on_loss: self.on_loss,
            wait: self.wait,
            interrupted: observer.interruption(),
            log: output::complain,
        };
        let mut agents = Vec::new();
        for command in self.launcher.commands(&self.program) {
            agents.push(command.start(spec.log).map_err(Failure::Undone)?);
        }
        let say = &mut |sentence: &str| observer.say(&format!("{}: {sentence}", variant.name));
        let cluster = FleetCluster::launch(agents, &spec, say)?;
        Ok(Launched { cluster: Box::new(cluster), finish: None })
    }
}

impl fmt::Display for Fleet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let engine = match &self.launcher {
            Launcher::Local(_) => "local",
            Launcher::Ssh { .. } => "ssh",
            Launcher::Slurm { .. } => "slurm",
            Launcher::Kubernetes(_) => "kubernetes",
        };
        write!(out, "--on {} --engine {engine} --agents {}", self.name(), self.launcher.agents())
    }
}

impl World for Fleet {
    fn name(&self) -> WorldKind {
        WorldKind::Fleet
    }

    fn has_own_options(&self) -> bool {
        true
    }

    /// Each agent checks its own machine.
    fn check(&self, scenario: &Scenario, _: &str) -> Result<(), Failure> {
        check_processes(self.launcher.agents(), scenario.cluster.nodes)
    }

    fn launch(
        &self,
        variant: &Variant,
        _: &Registry,
        observer: &mut dyn Observer,
    ) -> Result<Launched, Failure> {
        self.start(variant, observer)
    }
}
