//! The backends with agents: [`Fleet`] on many hosts, and [`Processes`] on this machine.

use std::{env, fmt, time::Duration};

use rumormill_harness::{Backend, Error, MeasuredVariant, Progress, Variant, cores, raise_descriptor_limit};
use rumormill_local::{Capacity, check_processes, threads};
use rumormill_metrics::Reduction;
use rumormill_scenario::BackendKind;

use crate::{FleetCluster, FleetSpec, Launcher, OnLoss};

/// The longest wait for agents on this machine.
const LOCAL_WAIT: Duration = Duration::from_secs(60);

/// The backend `fleet`: agents run the nodes.
#[derive(Clone, Debug)]
pub struct Fleet {
    /// Starts the agents.
    pub launcher: Launcher,
    /// The path of rumormill on the agents' hosts.
    pub program: String,
    /// The reaction to a lost agent.
    pub on_loss: OnLoss,
    /// The longest wait for the agents.
    pub wait: Duration,
    /// Name, version and commit of this program. Agents must have the same.
    pub version: &'static str,
    /// Receives the messages of the agents, line by line.
    pub log: fn(&str),
    /// Selects what the agents log, in the syntax of `RUST_LOG`. `None` means nothing.
    pub log_filter: Option<String>,
}

impl Fleet {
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
    pub fn dry_run(&self) -> String {
        self.launcher
            .commands(&self.program, self.log_filter.as_deref())
            .iter()
            .map(|command| format!("{command}\n"))
            .collect()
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

impl Backend for Fleet {
    fn name(&self) -> BackendKind {
        BackendKind::Fleet
    }

    fn has_own_options(&self) -> bool {
        true
    }

    /// Each agent checks its own machine.
    fn check(&self, variant: &Variant) -> Result<(), Error> {
        check_processes(self.launcher.agents(), variant.scenario.cluster.nodes)
    }

    /// Starts the agents, waits until they answer, and measures their cluster.
    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        raise_descriptor_limit();
        let nodes = variant.scenario.nodes_ever();
        let spec = FleetSpec {
            version: self.version.to_owned(),
            protocol: variant.protocol.to_owned(),
            scenario: variant.scenario.to_toml(),
            shards: self.shards(nodes, cores()),
            nodes,
            loopback: self.is_local(),
            on_loss: self.on_loss,
            wait: self.wait,
            interrupted: progress.interruption(),
            log: self.log,
        };
        let mut agents = Vec::new();
        for command in self.launcher.commands(&self.program, self.log_filter.as_deref()) {
            agents.push(command.start(spec.log).map_err(Error::failed)?);
        }
        let say = &mut |sentence: &str| progress.say(&format!("{}: {sentence}", variant.name));
        let cluster = FleetCluster::launch(agents, &spec, say)?;
        variant.drive(Box::new(cluster), progress)
    }
}

/// The backend `local` with several processes. It is a fleet whose agents share this machine.
#[derive(Clone, Debug)]
pub struct Processes {
    capacity: Capacity,
    fleet: Fleet,
}

impl Processes {
    /// Creates a backend with `capacity.processes` agents. Each is a copy of the running program. `version`, `log` and `log_filter`
    /// are those of [`Fleet`].
    pub fn new(capacity: Capacity, version: &'static str, log: fn(&str), log_filter: Option<String>) -> Self {
        let program =
            env::current_exe().map_or_else(|_| "rumormill".to_owned(), |path| path.display().to_string());
        let launcher = Launcher::Local(capacity.processes);
        Self {
            capacity,
            fleet: Fleet {
                launcher,
                program,
                on_loss: OnLoss::End,
                wait: LOCAL_WAIT,
                version,
                log,
                log_filter,
            },
        }
    }
}

impl fmt::Display for Processes {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "--on {} --processes {}", self.name(), self.capacity.processes)
    }
}

impl Backend for Processes {
    fn name(&self) -> BackendKind {
        BackendKind::Local
    }

    fn has_own_options(&self) -> bool {
        true
    }

    fn check(&self, variant: &Variant) -> Result<(), Error> {
        self.capacity.check(variant)
    }

    fn reduction(&self, variant: &Variant) -> Option<Reduction> {
        self.capacity.reduction(variant)
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        self.capacity.announce(variant, progress)?;
        self.fleet.run(variant, progress)
    }
}
