//! The backends with agents: [`Fleet`] on many hosts, and [`Processes`] on this machine.

use std::{env, fmt, rc::Rc, sync::Arc, time::Duration};

use rumormill_harness::{
    Backend, Error, MeasuredVariant, Progress, Resources, Variant, cores, raise_descriptor_limit,
    usable_cores,
};
use rumormill_local::{Capacity, PortRange, SpareSockets, check_processes, threads};
use rumormill_metrics::IntervalAdjustment;
use rumormill_protocol::units;
use rumormill_scenario::{BackendKind, Scenario};
use serde::{Deserialize, Serialize};

use crate::{
    AgentStart, FleetCluster, FleetSpec, Interface, Launcher,
    launcher::{AgentCommand, PodRun},
    random_number,
    upload::OwnExecutable,
};

/// The longest wait for agents on this machine.
const LOCAL_WAIT: Duration = Duration::from_secs(60);

/// File descriptors of the coordinator for the pipes of one agent.
const DESCRIPTORS_PER_AGENT: u64 = 3;
/// All other file descriptors of the coordinator.
const OWN_DESCRIPTORS: u64 = 24;

/// The time that the coordinator's recording thread needs for a write. Measured on a Xeon with 2 GHz.
const SECONDS_PER_WRITE: f64 = 4e-6;
/// The additional time for each delivery of the write.
const SECONDS_PER_DELIVERY: f64 = 1e-6;

/// The options that each agent applies to its host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostOptions {
    /// The UDP ports of the nodes and the test packets. `None` lets the kernel choose.
    pub ports: Option<PortRange>,
    /// The network of the nodes. `None` means that of the route to the coordinator.
    pub interface: Option<Interface>,
    /// Whether to ignore estimates of the host's limits.
    pub force: bool,
}

/// The backend `fleet`: agents run the nodes.
#[derive(Clone, Debug)]
pub struct Fleet {
    /// Starts the agents.
    pub launcher: Launcher,
    /// The path of rumormill on the agents' hosts. `None` means the one in their `PATH`.
    /// Over ssh, a host that lacks this very program then gets a copy.
    pub program: Option<String>,
    /// The options of the hosts.
    pub host: HostOptions,
    /// The longest wait for the agents.
    pub wait: Duration,
    /// Name, version and commit of this program, as `--version` prints them. Agents must have the same.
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

    const fn has_logins(&self) -> bool {
        matches!(self.launcher, Launcher::Ssh { .. })
    }

    /// Checks that this process can record the deliveries of all hosts.
    fn check_recording(&self, scenario: &Scenario) -> Result<(), Error> {
        if self.host.force || scenario.peak_writes_per_second() <= recordable_writes_per_second(scenario) {
            return Ok(());
        }
        Err(Error::BadInput(format!("{}: lower --rate, or add --force to try it", recording_limit(scenario))))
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
    ///
    /// # Errors
    /// If hosts can ask for this program, and its file cannot be read.
    pub fn dry_run(&self) -> Result<String, Error> {
        let commands = self.commands(self.own_executable()?.as_ref(), random_number() as u32);
        Ok(commands.iter().map(|command| format!("{command}\n")).collect())
    }

    /// Checks that this process can open the pipes of all agents.
    fn check_descriptors(&self) -> Result<(), Error> {
        let agents = self.launcher.agents() as u64;
        let needed = agents * DESCRIPTORS_PER_AGENT + OWN_DESCRIPTORS;
        let Some(limit) = Resources::current().descriptors.filter(|&limit| limit < needed) else {
            return Ok(());
        };
        Err(Error::BadInput(format!(
            "the pipes to {agents} processes take {needed} file descriptors, but this process may open {limit}: \
             raise the hard limit of ulimit -n, or use fewer processes"
        )))
    }

    /// This program, if hosts can ask for it.
    fn own_executable(&self) -> Result<Option<OwnExecutable>, Error> {
        let is_offered = self.program.is_none() && self.has_logins();
        if !is_offered {
            return Ok(None);
        }
        OwnExecutable::read().map(Some).map_err(|error| {
            Error::Failed(format!("cannot read this program for the hosts: {error}. Use --agent-program"))
        })
    }

    fn commands(&self, own_executable: Option<&OwnExecutable>, run: u32) -> Vec<AgentCommand> {
        let named = self.program.as_deref().unwrap_or("rumormill");
        let program = match own_executable {
            Some(own_executable) => own_executable.command(self.version),
            // The empty line shows that the login has ended, even if the program starts much later.
            None if self.has_logins() => {
                ["sh", "-c", r#"echo; exec "$0" "$@""#, named].map(str::to_owned).into()
            }
            None => vec![named.to_owned()],
        };
        self.launcher.commands(&program, self.log_filter.as_deref(), run)
    }

    /// Starts the agents, waits until they answer, and measures their cluster.
    fn measure(
        &self,
        variant: &Variant,
        run: u32,
        pods: Option<Rc<PodRun>>,
        progress: &mut dyn Progress,
    ) -> Result<MeasuredVariant, Error> {
        let nodes = variant.scenario.total_nodes();
        let spec = FleetSpec {
            version: self.version.to_owned(),
            protocol: variant.protocol.to_owned(),
            scenario: variant.scenario.to_toml(),
            values: variant.scenario.values.clone(),
            shards: self.shards(nodes, cores()),
            nodes,
            host: (!self.is_local()).then(|| self.host.clone()),
            wait: self.wait,
            will_never_start: Box::new(move || pods.as_deref().is_some_and(PodRun::will_never_start)),
            interrupted: progress.interruption(),
            log: self.log,
        };
        let own_executable = self.own_executable()?.map(Arc::new);
        let mut agents = Vec::new();
        for command in self.commands(own_executable.as_deref(), run) {
            let program = own_executable.clone();
            let name = command.name.clone();
            agents.push(AgentStart {
                name,
                is_login: self.has_logins(),
                start: Box::new(move || command.start(program.clone(), spec.log)),
            });
        }
        let notify = &mut |sentence: &str| progress.notify(&format!("{}: {sentence}", variant.name));
        if variant.steps.is_some() && !self.is_local() {
            notify(&recording_limit(&variant.scenario));
        }
        let cluster = FleetCluster::launch(agents, &spec, notify)?;
        variant.drive(Box::new(cluster), progress)
    }
}

fn recordable_writes_per_second(scenario: &Scenario) -> f64 {
    usable_cores().min(1.0) / (SECONDS_PER_WRITE + SECONDS_PER_DELIVERY * scenario.cluster.nodes as f64)
}

fn recording_limit(scenario: &Scenario) -> String {
    let writes = units::significant(recordable_writes_per_second(scenario));
    format!(
        "the coordinator can record about {writes} writes/s of {} nodes",
        units::count(scenario.cluster.nodes as u64)
    )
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

    /// Each agent checks its own machine when it has started.
    fn check(&self, variant: &Variant) -> Result<(), Error> {
        let agents = self.launcher.agents();
        check_processes(agents, variant.scenario.cluster.nodes)?;
        self.check_descriptors()?;
        self.check_recording(&variant.scenario)?;
        let needed = variant.scenario.total_nodes().div_ceil(agents.max(1)) + SpareSockets::COUNT;
        match self.host.ports.filter(|ports| ports.count() < needed) {
            Some(ports) => Err(Error::BadInput(format!(
                "--ports {ports} has {} ports, but each agent needs {needed} (one per node and {} more): give a wider range",
                ports.count(),
                SpareSockets::COUNT
            ))),
            None => Ok(()),
        }
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        raise_descriptor_limit();
        let run = random_number() as u32;
        let Launcher::Kubernetes(pods) = &self.launcher else {
            return self.measure(variant, run, None, progress);
        };
        let pods =
            Rc::new(PodRun::begin(pods, run, progress.interruption(), self.log).map_err(Error::failed)?);
        match self.measure(variant, run, Some(pods.clone()), progress) {
            Err(Error::Failed(why)) => Err(Error::Failed(
                pods.explanation().map_or_else(|| why.clone(), |more| format!("{why}. {more}")),
            )),
            Ok(measured) if measured.variant.has_lost_host() => {
                if let Some(sentence) = pods.explanation() {
                    (self.log)(&sentence);
                }
                Ok(measured)
            }
            other => other,
        }
    }
}

/// The backend `local` with several processes. It is a fleet whose agents share this machine.
#[derive(Clone, Debug)]
pub struct Processes {
    capacity: Capacity,
    fleet: Fleet,
}

impl Processes {
    /// Creates a backend with `capacity.processes` agents. Each is a copy of the running program.
    /// `version`, `log` and `log_filter` are those of [`Fleet`].
    pub fn new(capacity: Capacity, version: &'static str, log: fn(&str), log_filter: Option<String>) -> Self {
        let program = env::current_exe().ok().map(|path| path.display().to_string());
        let launcher = Launcher::Local(capacity.processes);
        Self {
            capacity,
            fleet: Fleet {
                launcher,
                program,
                host: HostOptions::default(),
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
        self.capacity.check(variant)?;
        self.fleet.check_descriptors()
    }

    fn interval_adjustment(&self, variant: &Variant) -> Option<IntervalAdjustment> {
        self.capacity.interval_adjustment(variant)
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        self.fleet.run(variant, progress)
    }
}
