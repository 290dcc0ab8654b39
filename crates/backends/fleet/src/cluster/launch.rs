//! Fleet startup: assigns nodes to agents, synchronizes clocks and launches the nodes.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    ops::Range,
    sync::{Arc, OnceLock},
    thread,
    time::{Duration, Instant},
};

use rumormill_coordinator::{Cluster, RemoteCluster, TransportSetup};
use rumormill_net::tls::real;
use rumormill_protocol::{Error, ErrorKind, Time};
use tracing::info;

use super::{
    FleetCluster, FleetSpec, SampleTimes, WaitPolicy,
    connection::{FIRST_PING_INTERVAL, FIRST_PINGS, RESPONSE_TIMEOUT, invalid_response},
    link::AgentHandle,
    start::start_all,
};
use crate::{
    AgentSetup, AgentSpawner,
    agent::wall_clock_at,
    clock::OffsetEstimate,
    location::ProcessLocation,
    message::{AgentRequest, ProbeAddresses, Reply},
};

/// Safety margin added to the longest RTT when scheduling ahead.
const LATENCY_MARGIN: Duration = Duration::from_millis(200);
/// Extra margin per node, because all nodes get their first commands at once.
const LATENCY_MARGIN_PER_NODE: Duration = Duration::from_micros(50);

/// Inputs are sent in chunks of this size, so that a slow connection doesn't time out.
const INPUTS_REQUEST_BYTES: usize = 1 << 20;

impl FleetCluster {
    /// Starts the agents and their nodes, which stay idle until they receive commands. `notify` receives
    /// progress messages.
    ///
    /// # Errors
    /// Fails if an agent doesn't respond in time or cannot run its nodes.
    pub fn launch(
        agents: Vec<AgentSpawner>,
        spec: &FleetSpec,
        notify: &mut dyn FnMut(&str),
    ) -> Result<Self, Error> {
        Self::assemble(agents, spec, notify)
            .map_err(|error| if (spec.interrupted)() { Error::interrupted() } else { error })
    }

    fn assemble(
        starts: Vec<AgentSpawner>,
        spec: &FleetSpec,
        notify: &mut dyn FnMut(&str),
    ) -> Result<Self, Error> {
        let epoch = Arc::new(OnceLock::new());
        let wait_policy = WaitPolicy { interrupted: spec.interrupted.clone(), is_launched: false };
        let node_ranges = node_ranges(spec.nodes, starts.len());
        let connections = start_all(starts, spec, &epoch, &wait_policy, notify)?;

        let mut agents = Vec::new();
        for (number, ((name, connection), nodes)) in connections.into_iter().zip(node_ranges).enumerate() {
            agents.push(AgentHandle::new(number, &name, connection, nodes));
        }

        let epoch = *epoch.get_or_init(Instant::now);
        let mut fleet = Self {
            epoch,
            began_ns: (wall_clock_at(epoch).as_nanos() as u64).cast_signed(),
            reference_offset_ns: None,
            addresses: Vec::new(),
            sample_times: SampleTimes::new(spec.nodes.div_ceil(agents.len().max(1))),
            agents,
            transport_setup: TransportSetup::default(),
            latency: LATENCY_MARGIN + LATENCY_MARGIN_PER_NODE * spec.nodes as u32,
            now: Time::ZERO,
            started_at: Time::ZERO,
            planned: VecDeque::new(),
            pending_queries: BTreeMap::new(),
            queries_sent: 0,
            sample: None,
            slept: Duration::ZERO,
            recording_began: (Time::ZERO, Duration::ZERO),
            coordinator_busy_fraction: 0.0,
            here: ProcessLocation::current(),
            wait_policy,
        };

        fleet.send_inputs(&spec.inputs)?;
        if let Some(listeners) = fleet.prepare(spec)? {
            fleet.check_reachability(&listeners, spec.host.as_ref().and_then(|host| host.ports))?;
        }
        fleet.synchronize()?;

        let authority = real::ClusterKey::generate()
            .map_err(|error| Error::system("cannot create the nodes' certificate authority", error))?;
        let replies = fleet.request(|_, _| AgentRequest::Launch {
            address_book: fleet.addresses.clone(),
            authority: authority.clone(),
        })?;
        for (link, reply) in fleet.agents.iter().zip(replies) {
            let Reply::Launched(transport_setup) = reply else { return Err(invalid_reply(link)) };
            fleet.transport_setup = transport_setup;
        }

        fleet.wait_policy.is_launched = true;
        fleet.advance_to(fleet.clock())?;
        Ok(fleet)
    }

    /// Sends a setup request to every agent and waits for all replies.
    pub(super) fn request(
        &self,
        request: impl Fn(usize, &AgentHandle) -> AgentRequest,
    ) -> Result<Vec<Reply>, Error> {
        for (index, link) in self.agents.iter().enumerate() {
            link.connection.send_request(request(index, link));
        }
        let read = |link: &AgentHandle| {
            link.connection.read_reply(&self.wait_policy).map_err(|why| cannot_start(link, why))
        };
        self.agents.iter().map(read).collect()
    }

    /// Sends the user's files to every agent.
    fn send_inputs(&self, inputs: &[u8]) -> Result<(), Error> {
        for chunk in inputs.chunks(INPUTS_REQUEST_BYTES) {
            let replies = self.request(|_, _| AgentRequest::Inputs(chunk.to_vec()))?;
            if let Some(index) = replies.iter().position(|reply| !matches!(reply, Reply::InputsReceived)) {
                return Err(invalid_reply(&self.agents[index]));
            }
        }
        Ok(())
    }

    /// Assigns the nodes and records their addresses. Returns the probe addresses, if the agents have any.
    fn prepare(&mut self, spec: &FleetSpec) -> Result<Option<Vec<ProbeAddresses>>, Error> {
        let replies = self.request(|_, link| {
            AgentRequest::Prepare(AgentSetup {
                protocol: spec.protocol.clone(),
                scenario: spec.scenario.clone(),
                shards: spec.shards,
                first: link.nodes.start as u32,
                nodes: link.nodes.len() as u32,
                agents: self.agents.len() as u32,
                host: spec.host.clone(),
            })
        })?;

        let mut address_book = Vec::with_capacity(spec.nodes);
        let mut all_listeners = Vec::new();
        for (link, reply) in self.agents.iter_mut().zip(replies) {
            match reply {
                Reply::Prepared { location, environment, addresses, listeners }
                    if addresses.len() == link.nodes.len() =>
                {
                    link.result.host.clone_from(&location.host);
                    link.result.address =
                        addresses.first().map(|address| address.ip().to_string()).unwrap_or_default();
                    link.location = location;
                    link.result.environment = environment.map(|environment| *environment);
                    info!(
                        host = link.result.host,
                        address = link.result.address,
                        nodes = ?link.nodes,
                        "{} is ready",
                        link.name
                    );

                    address_book.extend(addresses);
                    all_listeners.push(listeners);
                }
                Reply::Rejected(why) => {
                    return Err(why
                        .context(format!("{} rejected the run", link.name))
                        .with_kind(ErrorKind::Input));
                }
                _ => return Err(invalid_reply(link)),
            }
        }

        if let Some(isolated) = first_isolated_on_loopback(&address_book) {
            let link = self.agents.iter().find(|link| link.nodes.contains(&isolated));
            return Err(Error::failed(format!(
                "{} bound its nodes to the loopback interface, where other hosts cannot reach them",
                link.map_or("an agent", |link| &link.name)
            ))
            .hint(
                "list its host by an address that all hosts can reach, or select a network with \
                 `--interface`",
            ));
        }

        self.addresses = address_book;
        Ok(all_listeners.into_iter().collect())
    }

    /// Waits until the offsets of all clocks are known.
    fn synchronize(&mut self) -> Result<(), Error> {
        let begun = Instant::now();
        while self.agents.iter().any(|link| link.connection.clock().len() < FIRST_PINGS) {
            for link in &self.agents {
                link.connection
                    .next_reply(Duration::ZERO, &self.wait_policy)
                    .map_err(|why| cannot_start(link, why))?;
            }
            if (self.wait_policy.interrupted)() {
                return Err(Error::interrupted());
            }
            if begun.elapsed() > RESPONSE_TIMEOUT {
                return Err(Error::failed("the agents did not respond to pings"));
            }
            thread::sleep(FIRST_PING_INTERVAL);
        }

        // Use the first agent's clock as the reference if every agent knows its offset from it.
        let now = self.own_clock_ns();
        if let [only] = &mut self.agents[..] {
            only.reference = Some(OffsetEstimate::default());
        }
        if self.agents.iter().all(|link| link.reference.is_some()) {
            self.reference_offset_ns =
                self.agents.first().and_then(|link| link.estimate(now)).map(|first| first.offset_ns);
        }
        for link in &mut self.agents {
            link.update_offset(now, self.reference_offset_ns);
        }

        let round_trips = self.agents.iter().filter_map(|link| Some(link.estimate(now)?.round_trip_ns));
        self.latency += Duration::from_nanos(round_trips.max().unwrap_or(0));
        info!(latency = ?self.latency, "measured all clock offsets");
        self.record_clocks();
        Ok(())
    }
}

fn cannot_start(link: &AgentHandle, why: Error) -> Error {
    why.context(format!("cannot start {}", link.name))
}

pub(super) fn invalid_reply(link: &AgentHandle) -> Error {
    cannot_start(link, invalid_response())
}

/// The first node on the loopback interface, if other nodes use other interfaces.
fn first_isolated_on_loopback(address_book: &[SocketAddr]) -> Option<usize> {
    let first = address_book.iter().position(|address| address.ip().is_loopback())?;
    (!address_book.iter().all(|address| address.ip().is_loopback())).then_some(first)
}

/// Splits the nodes into contiguous ranges that differ by at most one node.
fn node_ranges(nodes: usize, agents: usize) -> Vec<Range<usize>> {
    (0..agents).map(|agent| nodes * agent / agents..nodes * (agent + 1) / agents).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_all_or_no_nodes_use_the_loopback_interface() {
        let address_book = |hosts: &[&str]| -> Vec<SocketAddr> {
            hosts.iter().map(|host| SocketAddr::new(host.parse().expect("an address"), 7000)).collect()
        };
        assert_eq!(first_isolated_on_loopback(&address_book(&["127.0.0.1", "127.0.0.2"])), None);
        assert_eq!(first_isolated_on_loopback(&address_book(&["10.0.0.1", "10.0.0.2"])), None);
        assert_eq!(first_isolated_on_loopback(&address_book(&["10.0.0.1", "127.0.1.1"])), Some(1));
        assert_eq!(first_isolated_on_loopback(&address_book(&["fd00::1", "::1"])), Some(1));
    }

    #[test]
    fn ranges_cover_each_node_once_and_differ_by_at_most_one() {
        for (nodes, agents) in [(50, 4), (3, 4), (10_000, 7), (1, 1), (0, 3)] {
            let node_ranges = node_ranges(nodes, agents);
            assert_eq!(
                node_ranges.iter().flat_map(Clone::clone).collect::<Vec<_>>(),
                (0..nodes).collect::<Vec<_>>()
            );

            let lengths: Vec<_> = node_ranges.iter().map(ExactSizeIterator::len).collect();
            let least = lengths.iter().min();
            let most = lengths.iter().max();
            assert!(most.zip(least).is_some_and(|(most, least)| most - least <= 1), "{lengths:?}");
        }
    }
}
