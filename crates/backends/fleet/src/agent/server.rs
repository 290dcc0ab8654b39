//! The stages of an agent: it binds its sockets, tests the network, and starts its nodes.

use std::{
    net::SocketAddr,
    sync::{Arc, mpsc::Sender},
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use rumormill_harness::{contacts, environment, raise_descriptor_limit, warm_boot};
use rumormill_local::{BoundSockets, SpareSockets};
use rumormill_metrics::{Environment, HostEnvironment};
use rumormill_net::tls::real::{Authority, SerializedAuthority};
use rumormill_protocol::Value;
use rumormill_scenario::{Scenario, ScenarioBuilder, ValueFile};
use tracing::info;

use super::{
    AgentClock, Hosting, Launch,
    address::own_address,
    probes::{self, Probes},
    running::Running,
};
use crate::{
    location::Location,
    message::{AgentRequest, ProbePlan, Reply, Setup},
    upload::OwnExecutable,
};

/// The longest wait for the greetings of the other agents.
const HELLO_TIMEOUT: Duration = Duration::from_secs(4);
/// Interval at which an agent checks for these greetings.
const HELLO_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The state of an agent during the run. It runs a share of the nodes and answers requests.
pub(super) struct AgentServer<'a> {
    clock: AgentClock,
    hosting: &'a mut dyn Hosting,
    replies: Sender<Reply>,
    /// The values of the user's file that have arrived, and their size.
    values: Vec<Value>,
    value_bytes: usize,
    assignment: Option<(Setup, Scenario)>,
    spare_sockets: Option<SpareSockets>,
    probes: Option<Probes>,
    /// The end of the wait for greetings, while the coordinator waits for their result.
    hello_deadline: Option<Instant>,
    running: Option<Running>,
}

impl<'a> AgentServer<'a> {
    pub(super) fn new(clock: AgentClock, hosting: &'a mut dyn Hosting, replies: Sender<Reply>) -> Self {
        Self {
            clock,
            hosting,
            replies,
            values: Vec::new(),
            value_bytes: 0,
            assignment: None,
            spare_sockets: None,
            probes: None,
            hello_deadline: None,
            running: None,
        }
    }

    /// The time until [`handle_timeout`](Self::handle_timeout) has work.
    pub(super) fn next_due(&self) -> Option<Duration> {
        self.running.as_ref().map(Running::next_due).or(self.hello_deadline.map(|_| HELLO_CHECK_INTERVAL))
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
        if let Some(Err(error)) = self.running.as_mut().map(Running::handle_timeout) {
            self.fail(&error);
        }
    }

    pub(super) fn handle_request(&mut self, request: AgentRequest) {
        let handled = match request {
            AgentRequest::Values(values) => self.add_values(values).map(|()| self.reply(Reply::GotValues)),
            AgentRequest::Prepare(setup) => self.prepare(setup).map(|reply| self.reply(reply)),
            AgentRequest::Probe(plan) => self.probe(plan),
            AgentRequest::Launch { address_book, seal } => self.launch(address_book, &seal),
            AgentRequest::Act(encoding) => {
                self.running_mut().and_then(|running| running.take_actions(encoding))
            }
            AgentRequest::Query { id, due_ns, query } => {
                self.running_mut().map(|running| running.take_query(id, due_ns, query))
            }
            // The threads of the connection answer pings, and the caller ends.
            AgentRequest::Ping(_) | AgentRequest::End => Ok(()),
        };
        if let Err(error) = handled {
            self.fail(&error);
        }
    }

    fn fail(&mut self, error: &anyhow::Error) {
        self.reply(Reply::Failed(error.to_string()));
        self.running = None;
    }

    fn reply(&self, reply: Reply) {
        // Without a connection, the agent ends when it waits for the next request.
        let _ = self.replies.send(reply);
    }

    fn add_values(&mut self, values: Vec<Value>) -> anyhow::Result<()> {
        self.value_bytes += values.iter().map(|value| value.len()).sum::<usize>();
        let fits = self.value_bytes <= ValueFile::BYTES_MAX
            && self.values.len() + values.len() <= ValueFile::COUNT_MAX;
        ensure!(fits, "the coordinator sends more values than a file can have");
        self.values.extend(values);
        Ok(())
    }

    fn prepare(&mut self, setup: Setup) -> anyhow::Result<Reply> {
        let mut builder = ScenarioBuilder::new(self.hosting.protocols().clone());
        builder.overlay(&setup.scenario)?;
        if let Some(named) = builder.values().file() {
            let file = ValueFile::new(named.sha256().to_owned(), std::mem::take(&mut self.values));
            builder.offer_values(file.context("the values of the scenario are missing")?);
        }
        let scenario = builder.finish()?;
        if let Err(rejection) = self.hosting.check(&setup, &scenario) {
            return Ok(Reply::Rejected(rejection.to_string()));
        }
        let ip = scenario.network.ip;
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
        let addresses = self.hosting.prepare(&setup, &scenario, sockets)?;
        let listeners = self.spare_sockets.as_ref().map(probes::listeners).transpose()?;
        info!(protocol = setup.protocol, first = setup.first, nodes = setup.nodes, %address, "bound the sockets");
        let environment = if setup.host.is_some() { Some(Box::new(host_environment())) } else { None };
        self.assignment = Some((setup, scenario));
        Ok(Reply::Prepared { location: Location::current(), environment, addresses, listeners })
    }

    fn probe(&mut self, plan: ProbePlan) -> anyhow::Result<()> {
        let sockets = self.spare_sockets.take().context("the agent has no sockets for test packets")?;
        self.probes = Some(Probes::start(sockets, plan, self.clock)?);
        self.hello_deadline = Some(Instant::now() + HELLO_TIMEOUT);
        Ok(())
    }

    fn launch(&mut self, address_book: Vec<SocketAddr>, seal: &SerializedAuthority) -> anyhow::Result<()> {
        let (setup, scenario) =
            self.assignment.as_ref().context("nodes must be prepared before they are launched")?;
        let authority = Authority::from_serialized(seal)?;
        let warm = Arc::new(warm_boot(scenario, &contacts(address_book.iter().copied())));
        let cluster = self.hosting.launch(Launch { address_book, authority })?;
        info!(nodes = setup.nodes, "started the nodes");
        self.reply(Reply::Launched(cluster.capabilities()));
        let nodes = setup.first..setup.first.saturating_add(setup.nodes);
        let probes = self.probes.take().inspect(Probes::begin_counting);
        self.running = Some(Running::new(cluster, nodes, warm, self.clock, probes, self.replies.clone()));
        Ok(())
    }

    fn running_mut(&mut self) -> anyhow::Result<&mut Running> {
        self.running.as_mut().context("the nodes do not run")
    }
}

fn host_environment() -> HostEnvironment {
    let Environment { cpu_model, cores, kernel, os, .. } = environment();
    HostEnvironment {
        cpu_model,
        cores,
        kernel,
        os,
        program_sha256: OwnExecutable::read().ok().map(|program| program.hash),
    }
}
