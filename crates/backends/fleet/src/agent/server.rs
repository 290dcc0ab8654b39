//! Agent request handling: bind the sockets, probe the network, then launch the nodes.

use std::{
    net::SocketAddr,
    sync::{Arc, mpsc::Sender},
    time::{Duration, Instant},
};

use rumormill_coordinator::{
    DeliveryBatch, contacts, environment, machine_cores, raise_descriptor_limit, warm_boot,
};
use rumormill_local::{BoundSockets, SpareSockets};
use rumormill_net::tls::real::{Authority, ClusterKey};
use rumormill_protocol::Error;
use rumormill_results::{Environment, HostEnvironment};
use rumormill_scenario::{Case, ScenarioBuilder};
use tracing::info;

use super::{
    AgentClock, LaunchParams, NodeHost,
    probes::{self, ProbeThread},
    running::RunningAgent,
};
use crate::{
    address::own_address,
    inputs,
    location::ProcessLocation,
    message::{AgentRequest, AgentSetup, ProbePlan, Reply},
    upload::OwnExecutable,
};

/// How long to wait for the other agents' hellos.
const HELLO_TIMEOUT: Duration = Duration::from_secs(4);
const HELLO_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// An agent's state, from setup to the end of the run.
pub(super) struct AgentServer<'a> {
    clock: AgentClock,
    hosting: &'a mut dyn NodeHost,
    replies: Sender<Reply>,
    /// The [`inputs`] received so far.
    inputs: Vec<u8>,
    assignment: Option<(AgentSetup, Case)>,
    spare_sockets: Option<SpareSockets>,
    probes: Option<ProbeThread>,
    /// Set while the coordinator is waiting for the result of the hello exchange.
    hello_deadline: Option<Instant>,
    running: Option<RunningAgent>,
}

impl<'a> AgentServer<'a> {
    pub(super) fn new(clock: AgentClock, hosting: &'a mut dyn NodeHost, replies: Sender<Reply>) -> Self {
        Self {
            clock,
            hosting,
            replies,
            inputs: Vec::new(),
            assignment: None,
            spare_sockets: None,
            probes: None,
            hello_deadline: None,
            running: None,
        }
    }

    /// The time until [`handle_timeout`](Self::handle_timeout) has work.
    pub(super) fn next_due(&self) -> Option<Duration> {
        self.running
            .as_ref()
            .map(RunningAgent::next_due)
            .or(self.hello_deadline.map(|_| HELLO_CHECK_INTERVAL))
    }

    /// Does everything that is due.
    pub(super) fn handle_timeout(&mut self) {
        if let Some((probes, until)) = self.probes.as_ref().zip(self.hello_deadline)
            && (probes.is_ready() || Instant::now() >= until)
        {
            self.reply(Reply::Probed {
                unreachable_agents: probes.unreachable_agents(),
                reference: probes.reference(),
            });
            self.hello_deadline = None;
        }

        if let Some(Err(error)) = self.running.as_mut().map(RunningAgent::handle_timeout) {
            self.fail(error);
        }
    }

    pub(super) fn handle_request(&mut self, request: AgentRequest) {
        let handled = match request {
            AgentRequest::Inputs(chunk) => {
                self.add_inputs(&chunk).map(|()| self.reply(Reply::InputsReceived))
            }
            AgentRequest::Prepare(setup) => self.prepare(setup).map(|reply| self.reply(reply)),
            AgentRequest::Probe(plan) => self.probe(plan),
            AgentRequest::Launch { address_book, authority } => self.launch(address_book, &authority),
            AgentRequest::Act(encoding) => {
                self.running_mut().and_then(|running| running.schedule_actions(encoding))
            }
            AgentRequest::Query { id, due_ns, query } => {
                self.running_mut().map(|running| running.schedule_query(id, due_ns, query))
            }
            // Handled by the reader thread and the main loop, respectively.
            AgentRequest::Ping(_) | AgentRequest::End => Ok(()),
        };

        if let Err(error) = handled {
            self.fail(error);
        }
    }

    fn fail(&mut self, error: Error) {
        self.reply(Reply::Failed(error));
        self.running = None;
    }

    fn reply(&self, reply: Reply) {
        // The main loop notices a closed connection.
        let _ = self.replies.send(reply);
    }

    fn add_inputs(&mut self, chunk: &[u8]) -> Result<(), Error> {
        if self.inputs.len() + chunk.len() > inputs::MAX_BYTES {
            return Err(Error::failed("the coordinator's files are too large"));
        }
        self.inputs.extend(chunk);
        Ok(())
    }

    fn prepare(&mut self, setup: AgentSetup) -> Result<Reply, Error> {
        let mut builder = ScenarioBuilder::new(self.hosting.protocols().clone());
        builder.overlay(&setup.scenario)?;
        inputs::apply(&std::mem::take(&mut self.inputs), &mut builder)?;
        let case = builder.finish()?;

        if let Err(rejection) = self.hosting.check(&setup, &case) {
            return Ok(Reply::Rejected(rejection));
        }

        let ip = case.network.ip;
        let address = match &setup.host {
            Some(host) => {
                host.interface.as_ref().map_or_else(|| own_address(ip), |interface| interface.address(ip))?
            }
            None => ip.loopback(),
        };
        let ports = setup.host.as_ref().and_then(|host| host.ports);
        let nodes = setup.nodes as usize;

        raise_descriptor_limit();
        let sockets = if setup.host.is_some() && setup.agents > 1 {
            let (sockets, spare_sockets) = BoundSockets::bind_with_spares(nodes, address, ports)?;
            self.spare_sockets = Some(spare_sockets);
            sockets
        } else {
            BoundSockets::bind(nodes, address, ports)?
        };

        let addresses = self.hosting.prepare(&setup, &case, sockets)?;
        let listeners = self.spare_sockets.as_ref().map(probes::listeners).transpose()?;
        info!(
            protocol = setup.protocol,
            first = setup.first,
            nodes = setup.nodes,
            %address,
            "bound the sockets"
        );

        let environment = if setup.host.is_some() { Some(Box::new(host_environment())) } else { None };
        self.assignment = Some((setup, case));
        Ok(Reply::Prepared { location: ProcessLocation::current(), environment, addresses, listeners })
    }

    fn probe(&mut self, plan: ProbePlan) -> Result<(), Error> {
        let sockets =
            self.spare_sockets.take().ok_or_else(|| Error::failed("the agent has no probe sockets"))?;
        self.probes = Some(ProbeThread::start(sockets, plan, self.clock)?);
        self.hello_deadline = Some(Instant::now() + HELLO_TIMEOUT);
        Ok(())
    }

    fn launch(&mut self, address_book: Vec<SocketAddr>, authority: &ClusterKey) -> Result<(), Error> {
        let (setup, case) = self
            .assignment
            .as_ref()
            .ok_or_else(|| Error::failed("nodes must be prepared before they are launched"))?;
        let authority =
            Authority::from_key(authority).map_err(|error| Error::system("invalid cluster key", error))?;
        let warm = Arc::new(warm_boot(case, &contacts(address_book.iter().copied())));

        let first_nodes = self.probes.as_ref().map(ProbeThread::first_nodes);
        let cluster = self.hosting.launch(LaunchParams { address_book, authority, first_nodes })?;
        info!(nodes = setup.nodes, "started the nodes");
        self.reply(Reply::Launched(cluster.transport_setup()));

        let uses_batches = DeliveryBatch::is_allowed(case);
        let nodes = setup.first..setup.first.saturating_add(setup.nodes);
        let probes = self.probes.take().inspect(ProbeThread::stop_hellos);
        self.running = Some(RunningAgent::new(
            cluster,
            nodes,
            warm,
            uses_batches,
            self.clock,
            probes,
            self.replies.clone(),
        ));
        Ok(())
    }

    fn running_mut(&mut self) -> Result<&mut RunningAgent, Error> {
        self.running.as_mut().ok_or_else(|| Error::failed("the nodes are not running"))
    }
}

fn host_environment() -> HostEnvironment {
    let Environment { cpu_model, cores, kernel, os, .. } = environment();
    // Slurm doesn't always confine a job to the cores that it has allocated.
    let allocated = std::env::var("SLURM_CPUS_ON_NODE").ok().and_then(|cores| cores.parse().ok());
    let is_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();

    HostEnvironment {
        cpu_model,
        cores: cores.min(allocated.unwrap_or(cores)),
        host_cores: (!is_pod).then(machine_cores),
        kernel,
        os,
        program_sha256: OwnExecutable::read().ok().map(|program| program.hash),
    }
}
