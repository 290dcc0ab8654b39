use std::{collections::BTreeMap, net::SocketAddr, ops::Range, sync::Arc, time::Duration};

use anyhow::Context;
use rumormill_harness::{Action, Cluster, LoadMeter, TimedEvent, contacts, warm_boot};
use rumormill_net::tls::real::{Authority, Seal};
use rumormill_protocol::{IpVersion, NodeId, Time, WarmBoot};
use rumormill_scenario::{Scenario, ScenarioBuilder};
use tracing::{debug, info, trace};

use super::{AgentClock, Hosting, Launch, address::own_address};
use crate::{
    form::{ActionsForm, EVENTS_MAX, EventsForm, InspectionsForm, SnapshotWriter},
    location::Location,
    message::{AgentRequest, Reply, Setup},
};

/// The state of an agent during the run. It runs a share of the nodes and answers requests.
pub(super) struct AgentServer<'a> {
    clock: AgentClock,
    hosting: &'a mut dyn Hosting,
    share: Option<(Setup, Scenario)>,
    running: Option<Running>,
    /// The actions to come, by their due time and their order of arrival.
    schedule: BTreeMap<(u64, u64), (NodeId, Action)>,
    arrived: u64,
    late_us_max: u64,
    snapshot: SnapshotWriter,
    load: Option<LoadMeter>,
    /// The reason why an action failed. The next reply reports it.
    failure: Option<String>,
}

struct Running {
    cluster: Box<dyn Cluster>,
    /// Start of the cluster's time, on the agent's clock.
    origin_ns: u64,
    warm: Arc<WarmBoot>,
    nodes: Range<u32>,
}

impl<'a> AgentServer<'a> {
    pub(super) fn new(clock: AgentClock, hosting: &'a mut dyn Hosting) -> Self {
        Self {
            clock,
            hosting,
            share: None,
            running: None,
            schedule: BTreeMap::new(),
            arrived: 0,
            late_us_max: 0,
            snapshot: SnapshotWriter::default(),
            load: None,
            failure: None,
        }
    }

    /// The time until the next scheduled action.
    pub(super) fn next_due(&self) -> Option<Duration> {
        let ((due_ns, _), _) = self.schedule.first_key_value()?;
        Some(Duration::from_nanos(due_ns.saturating_sub(self.clock.now_ns())))
    }

    /// Executes all actions that are due.
    pub(super) fn act_when_due(&mut self) {
        while self.next_due().is_some_and(|left| left.is_zero()) {
            let Some(((due_ns, _), (node, action))) = self.schedule.pop_first() else { return };
            let late_us = self.clock.now_ns().saturating_sub(due_ns) / 1_000;
            self.late_us_max = self.late_us_max.max(late_us);
            self.act(node, action);
        }
    }

    fn act(&mut self, node: NodeId, action: Action) {
        let Some(running) = &mut self.running else { return };
        if !running.nodes.contains(&node.0) {
            self.failure = Some(format!("{node} does not belong to this agent"));
        } else if let Err(error) = running.cluster.act(node, action) {
            self.failure = Some(error.to_string());
        }
    }

    pub(super) fn handle_request(&mut self, request: AgentRequest) -> Vec<Reply> {
        let replies = match request {
            AgentRequest::Act(form) => self.take_actions(form),
            AgentRequest::BeginLoad => {
                debug!("the measured phase begins");
                self.load = Some(LoadMeter::start());
                Ok(Vec::new())
            }
            AgentRequest::Prepare(setup) => self.prepare(setup).map(|reply| vec![reply]),
            AgentRequest::Launch { book, seal } => self.launch(book, &seal).map(|reply| vec![reply]),
            AgentRequest::Load => {
                Ok(vec![Reply::Load(self.load.take().map(LoadMeter::stop).unwrap_or_default())])
            }
            AgentRequest::Events => self.drain_events(),
            AgentRequest::CounterSnapshot => self.take_snapshot().map(|reply| vec![reply]),
            AgentRequest::SentBytes(ip) => self.sent_bytes(ip).map(|reply| vec![reply]),
            AgentRequest::Inspect { members, writers } => {
                self.inspect(&members, &writers).map(|reply| vec![reply])
            }
            // The threads of the connection answer pings, and the caller ends.
            AgentRequest::Ping(_) | AgentRequest::End => Ok(Vec::new()),
        };
        match (replies, self.failure.take()) {
            (Ok(replies), None) => replies,
            // A request without a reply reports its failure with the next reply.
            (Ok(replies), Some(failure)) if replies.is_empty() => {
                self.failure = Some(failure);
                replies
            }
            (Ok(_), Some(failure)) => vec![Reply::Failed(failure)],
            (Err(error), _) => vec![Reply::Failed(error.to_string())],
        }
    }

    fn prepare(&mut self, setup: Setup) -> anyhow::Result<Reply> {
        let mut builder = ScenarioBuilder::new(self.hosting.protocols().clone());
        builder.overlay(&setup.scenario)?;
        let scenario = builder.finish()?;
        let ip = scenario.network.ip;
        let address = if setup.loopback { ip.loopback() } else { own_address(ip)? };
        let addresses = self.hosting.prepare(&setup, &scenario, address)?;
        info!(protocol = setup.protocol, first = setup.first, nodes = setup.nodes, %address, "bound the sockets");
        self.share = Some((setup, scenario));
        Ok(Reply::Prepared { location: Location::here(), addresses })
    }

    fn launch(&mut self, book: Vec<SocketAddr>, seal: &Seal) -> anyhow::Result<Reply> {
        let (setup, scenario) =
            self.share.as_ref().context("nodes must be prepared before they are launched")?;
        let authority = Authority::from_seal(seal)?;
        let warm = Arc::new(warm_boot(scenario, &contacts(book.iter().copied())));
        let cluster = self.hosting.launch(Launch { book, authority })?;
        info!(nodes = setup.nodes, "started the nodes");
        let capabilities = cluster.capabilities();
        self.running = Some(Running {
            origin_ns: origin_ns(cluster.as_ref(), self.clock),
            cluster,
            warm,
            nodes: setup.first..setup.first.saturating_add(setup.nodes),
        });
        Ok(Reply::Launched(capabilities))
    }

    fn take_actions(&mut self, form: ActionsForm) -> anyhow::Result<Vec<Reply>> {
        let warm = self.running_mut()?.warm.clone();
        let actions = form.read(&warm).context("the actions are not valid")?;
        trace!(actions = actions.len(), "received actions");
        for (due_ns, node, action) in actions {
            if due_ns == 0 {
                self.act(node, action);
            } else {
                self.arrived += 1;
                self.schedule.insert((due_ns, self.arrived), (node, action));
            }
        }
        self.act_when_due();
        Ok(Vec::new())
    }

    fn drain_events(&mut self) -> anyhow::Result<Vec<Reply>> {
        let running = self.running_mut()?;
        let origin = Duration::from_nanos(running.origin_ns);
        let mut events = Vec::new();
        running.cluster.drain_events(&mut |event| {
            events.push(TimedEvent { at: event.at + origin, ..event });
        });
        trace!(events = events.len(), "sending events");
        let mut replies = Vec::new();
        loop {
            let rest = events.split_off(events.len().min(EVENTS_MAX));
            let more = !rest.is_empty();
            let form = postcard::to_stdvec(&EventsForm::from_events(events))?;
            replies.push(Reply::Events { events: form, more });
            if !more {
                return Ok(replies);
            }
            events = rest;
        }
    }

    fn take_snapshot(&mut self) -> anyhow::Result<Reply> {
        let running = self.running_mut()?;
        let mut snapshot = running.cluster.snapshot()?;
        let origin = Duration::from_nanos(running.origin_ns);
        for stall in &mut snapshot.stalls {
            stall.began += origin;
        }
        Ok(Reply::CounterSnapshot { snapshot: self.snapshot.write(snapshot), late_us_max: self.late_us_max })
    }

    fn sent_bytes(&mut self, ip: IpVersion) -> anyhow::Result<Reply> {
        Ok(Reply::SentBytes(self.running_mut()?.cluster.sent_wire_bytes(ip)?))
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> anyhow::Result<Reply> {
        let inspections = self.running_mut()?.cluster.inspect(members, writers)?;
        Ok(Reply::Inspections(InspectionsForm::from_inspections(&inspections)))
    }

    fn running_mut(&mut self) -> anyhow::Result<&mut Running> {
        self.running.as_mut().context("the nodes were not launched")
    }
}

/// The start of a cluster's time on the agent's clock. Both clocks are read several times, and
/// the pair with the least time between its two readings counts.
fn origin_ns(cluster: &dyn Cluster, clock: AgentClock) -> u64 {
    let mut shortest = u64::MAX;
    let mut origin = 0;
    for _ in 0..16 {
        let before = clock.now_ns();
        let cluster_ns = (cluster.now() - Time::ZERO).as_nanos() as u64;
        let after = clock.now_ns();
        if after - before < shortest {
            shortest = after - before;
            origin = before.midpoint(after).saturating_sub(cluster_ns);
        }
    }
    origin
}
