//! The agent-based backends: [`Fleet`] for multiple hosts and [`Processes`] for this machine.
//!
//! An agent is a process that runs some of the nodes on behalf of the coordinator, which controls the run.

use std::{env, fmt, rc::Rc, sync::Arc, time::Duration};

use rumormill_coordinator::{
    Backend, DeliveryBatch, Progress, ResourceNeeds, Resources, Variant, cores, raise_descriptor_limit,
    usable_cores,
};
use rumormill_local::{Capacity, HostCapacityCheck, SpareSockets, check_processes, threads};
use rumormill_protocol::{Error, ErrorKind};
use rumormill_results::{Run, units};
use rumormill_scenario::Case;

use crate::{
    AgentSpawner, FleetCluster, FleetSpec, Launcher,
    agent::REPORT_INTERVAL_NS,
    inputs, join_errors,
    launcher::{AgentCommand, PodGuard},
    message::HostOptions,
    random_number,
    upload::OwnExecutable,
};

/// Startup timeout for agents on this machine.
const LOCAL_WAIT: Duration = Duration::from_secs(60);

/// One pipe each for stdin, stdout and stderr.
const DESCRIPTORS_PER_AGENT: u64 = 3;
/// File descriptors that the coordinator needs for everything else.
const OWN_DESCRIPTORS: u64 = 24;

/// The coordinator's CPU time for each second of a node, even an idle one, measured on a 2 GHz Xeon.
const SECONDS_PER_NODE_SECOND: f64 = 4e-6;
/// The time to record one write.
const SECONDS_PER_WRITE: f64 = 4e-6;
/// The additional time for each delivery of the write.
const SECONDS_PER_DELIVERY: f64 = 1e-6;
/// The same for a batched delivery, and for each batch. Both are fitted to `cargo bench --bench coordinator`.
const SECONDS_PER_BATCHED_DELIVERY: f64 = 8e-8;
const SECONDS_PER_BATCH: f64 = 1.5e-6;
/// With less headroom than this, the nodes alone saturate the coordinator.
const MIN_RECORDABLE_WRITES_PER_SECOND: f64 = 0.01;

/// The `fleet` backend, which distributes the nodes across agents.
#[derive(Clone, Debug)]
pub struct Fleet {
    /// Starts the agents.
    pub launcher: Launcher,
    /// Path to rumormill on the agents' hosts. `None` searches their `PATH` and, over ssh, uploads this
    /// executable to hosts that don't have it.
    pub program: Option<String>,
    /// Options applied on every host.
    pub host: HostOptions,
    /// How long to wait for the agents to start.
    pub wait: Duration,
    /// The output of `--version`, which every agent must match.
    pub version: &'static str,
    /// Receives the agents' log output, line by line.
    pub log: fn(&str),
    /// The agents' log filter, in `RUST_LOG` syntax. `None` disables logging.
    pub log_filter: Option<String>,
}

impl Fleet {
    fn is_local(&self) -> bool {
        matches!(self.launcher, Launcher::Local(_))
    }

    const fn has_logins(&self) -> bool {
        matches!(self.launcher, Launcher::Ssh { .. })
    }

    /// Checks that this process can record the reports of all hosts.
    fn check_recording(&self, Variant { name, case, may_overload, .. }: &Variant) -> Result<(), Error> {
        if self.host.force {
            return Ok(());
        }

        let nodes = units::count(case.cluster.nodes as u64);
        let recordable = recordable_writes_per_second(case, self.launcher.agents());
        if recordable < MIN_RECORDABLE_WRITES_PER_SECOND {
            return Err(Error::input(format!(
                "the coordinator can't keep up with {nodes} nodes, even idle ones"
            ))
            .hint("lower `--nodes`, or pass `--force` to run anyway"));
        }
        if !may_overload && case.peak_writes_per_second() > recordable {
            // Rounding must not name a rate that is refused too.
            let rate = units::writes_per_second(0.995 * recordable);
            let agents = units::pluralize(self.launcher.agents() as u64, "agent", "agents");
            return Err(Error::input(format!(
                "the coordinator can record at most about {rate} for {name} with {nodes} nodes on {agents}"
            ))
            .hint("lower `--rate`, use fewer hosts, or pass `--force` to run anyway"));
        }
        Ok(())
    }

    /// Threads per agent, or 0 to let each agent decide. Local agents split the threads that a single process
    /// would use.
    fn shards(&self, nodes: usize, cores: usize) -> u32 {
        if self.is_local() {
            (threads(nodes, cores) / self.launcher.agents().max(1)).max(1) as u32
        } else {
            0
        }
    }

    /// Returns the commands that would start the agents, one per line.
    ///
    /// # Errors
    /// Fails if this executable may have to be uploaded but cannot be read.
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
        Err(Error::input(format!(
            "{agents} agent processes need {needed} file descriptors, but the limit is {limit}"
        ))
        .hint("raise the hard limit (`ulimit -n`), or use fewer processes"))
    }

    /// Returns this executable if hosts may request an upload.
    fn own_executable(&self) -> Result<Option<OwnExecutable>, Error> {
        let is_offered = self.program.is_none() && self.has_logins();
        if !is_offered {
            return Ok(None);
        }
        OwnExecutable::read().map(Some).map_err(|error| {
            Error::failed(format!("cannot read this executable to upload it: {error}"))
                .hint("install rumormill on the hosts and pass `--agent-program PATH`")
        })
    }

    fn commands(&self, own_executable: Option<&OwnExecutable>, run: u32) -> Vec<AgentCommand> {
        let named = self.program.as_deref().unwrap_or("rumormill");
        let program = match own_executable {
            Some(own_executable) => own_executable.command(self.version),
            // The empty line signals that the login succeeded, even if the program is slow to start.
            None if self.has_logins() => {
                ["sh", "-c", r#"echo; exec "$0" "$@""#, named].map(str::to_owned).into()
            }
            None => vec![named.to_owned()],
        };
        self.launcher.commands(&program, self.log_filter.as_deref(), run)
    }

    /// Starts the agents and measures the variant on their cluster.
    fn measure(
        &self,
        variant: &Variant,
        run: u32,
        pods: Option<Rc<PodGuard>>,
        progress: &mut dyn Progress,
    ) -> Result<Run, Error> {
        let nodes = variant.case.total_nodes();
        let spec = FleetSpec {
            version: self.version.to_owned(),
            protocol: variant.case.subject().name.clone(),
            scenario: variant.case.to_toml(),
            inputs: inputs::encode(&variant.case),
            shards: self.shards(nodes, cores()),
            nodes,
            host: (!self.is_local())
                .then(|| HostOptions { may_overload: variant.may_overload, ..self.host.clone() }),
            wait: self.wait,
            will_never_start: Box::new(move || pods.as_deref().is_some_and(PodGuard::will_never_start)),
            interrupted: progress.interruption(),
            log: self.log,
        };

        let own_executable = self.own_executable()?.map(Arc::new);
        let mut agents = Vec::new();
        for command in self.commands(own_executable.as_deref(), run) {
            let program = own_executable.clone();
            let name = command.name.clone();
            agents.push(AgentSpawner {
                name,
                uses_ssh_login: self.has_logins(),
                start: Box::new(move || command.start(program.clone(), spec.log)),
            });
        }

        let notify = &mut |message: &str| progress.notify(&format!("{}: {message}", variant.name));

        let cluster = FleetCluster::launch(agents, &spec, notify)?;
        variant.drive(Box::new(cluster), progress)
    }
}

/// The write rate that saturates the coordinator's thread, or 0 if idle nodes already do.
fn recordable_writes_per_second(case: &Case, agents: usize) -> f64 {
    let nodes = case.cluster.nodes as f64;
    let spare_cores = (usable_cores().min(1.0) - SECONDS_PER_NODE_SECOND * nodes).max(0.0);

    // An agent sends one batch for each report that has deliveries of the write.
    let reports = 1.0 + spread(case).as_nanos() as f64 / REPORT_INTERVAL_NS as f64;
    let batches = (agents as f64 * reports).min(nodes);
    let batched_seconds = SECONDS_PER_BATCHED_DELIVERY * nodes + SECONDS_PER_BATCH * batches;

    let unbatched_seconds = if DeliveryBatch::is_allowed(case) { 0.0 } else { SECONDS_PER_DELIVERY * nodes };
    spare_cores / (SECONDS_PER_WRITE + batched_seconds.max(unbatched_seconds))
}

/// Roughly the period in which most nodes get a write: half of the steps in which it doubles its holders.
fn spread(case: &Case) -> Duration {
    let gossip = &case.subject().gossip;
    let step = if gossip.fanout.is_some() { gossip.round_interval() } else { case.latency_max() };
    step.mul_f64((case.cluster.nodes as f64).log2().max(0.0) / 2.0)
}

impl fmt::Display for Fleet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let engine = match &self.launcher {
            Launcher::Local(_) => "local",
            Launcher::Ssh { .. } => "ssh",
            Launcher::Slurm { .. } => "slurm",
            Launcher::Kubernetes(_) => "kubernetes",
        };
        write!(out, "--on fleet --engine {engine} --agents {}", self.launcher.agents())
    }
}

impl Backend for Fleet {
    fn needs_cli_options(&self) -> bool {
        true
    }

    fn recordable_writes_per_second(&self, case: &Case) -> Option<f64> {
        (!self.is_local()).then(|| recordable_writes_per_second(case, self.launcher.agents()))
    }

    fn needs(&self, variant: &Variant) -> Result<ResourceNeeds, Error> {
        HostCapacityCheck { agents: self.launcher.agents(), force: self.host.force }.needs(variant)
    }

    /// Checks only the coordinator's side. Each agent checks its own host at startup.
    fn check_capacity(&self, variant: &Variant) -> Result<(), Error> {
        let agents = self.launcher.agents();
        check_processes(agents, variant.case.cluster.nodes)?;
        self.check_descriptors()?;
        self.check_recording(variant)?;

        let needed = variant.case.total_nodes().div_ceil(agents.max(1)) + SpareSockets::COUNT;
        match self.host.ports.filter(|ports| ports.count() < needed) {
            Some(ports) => Err(Error::input(format!(
                "`--ports {ports}` has {} ports, but each agent needs {needed} (one per node plus {})",
                ports.count(),
                SpareSockets::COUNT
            ))
            .hint("use a wider port range")),
            None => Ok(()),
        }
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<Run, Error> {
        raise_descriptor_limit();
        let run = random_number() as u32;
        let Launcher::Kubernetes(pods) = &self.launcher else {
            return self.measure(variant, run, None, progress);
        };

        let pods = Rc::new(PodGuard::begin(pods, run, progress.interruption(), self.log)?);
        match self.measure(variant, run, Some(pods.clone()), progress) {
            Err(error) if error.kind == ErrorKind::Failed => {
                Err(join_errors([error].into_iter().chain(pods.explanation())))
            }
            Ok(measured) if measured.has_lost_host() => {
                if let Some(explanation) = pods.explanation() {
                    (self.log)(&[vec![explanation.message], explanation.hints].concat().join("; "));
                }
                Ok(measured)
            }
            other => other,
        }
    }
}

/// The multi-process `local` backend: a fleet whose agents all run on this machine.
#[derive(Clone, Debug, derive_more::Display)]
#[display("--on local --processes {}", capacity.processes)]
pub struct Processes {
    capacity: Capacity,
    fleet: Fleet,
}

impl Processes {
    /// Creates a backend that runs `capacity.processes` copies of this executable as agents. See [`Fleet`]
    /// for the other arguments.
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

impl Backend for Processes {
    fn needs_cli_options(&self) -> bool {
        true
    }

    fn check_capacity(&self, variant: &Variant) -> Result<(), Error> {
        self.capacity.check(variant)?;
        self.fleet.check_descriptors()
    }

    fn needs(&self, variant: &Variant) -> Result<ResourceNeeds, Error> {
        Ok(ResourceNeeds { agents: self.capacity.processes, ..self.capacity.needs(variant)? })
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<Run, Error> {
        self.fleet.run(variant, progress)
    }
}
