use std::{
    net::SocketAddr,
    ops::Range,
    sync::{Arc, Mutex, OnceLock, Weak},
    thread,
    time::{Duration, Instant},
};

use rumormill_harness::{Capabilities, ClusterError, Pulse};
use rumormill_net::tls::real;
use rumormill_protocol::Time;
use tracing::info;

use super::{
    FleetCluster, FleetSpec, OnLoss, WaitPolicy,
    connection::{ANSWER_WITHIN, Connection, FIRST_PING_EVERY, FIRST_PINGS},
    link::AgentLink,
    lock,
};
use crate::{
    AgentPipe, Setup,
    agent::wall_clock,
    location::Location,
    message::{AgentRequest, Reply},
};

/// How long before its due time an action is sent, in addition to the longest round trip. An agent may be
/// busy with an answer.
const ACTION_LEAD_TIME: Duration = Duration::from_millis(30);

/// Interval between two checks while the coordinator waits for agents.
const CHECK_EVERY: Duration = Duration::from_millis(10);

impl FleetCluster {
    /// Waits for the agents, assigns the nodes, and starts them. The nodes are idle until they get commands. `say` receives a
    /// sentence about each agent.
    ///
    /// # Errors
    /// If not all agents answer in time, or if one cannot run its nodes.
    pub fn launch(
        agents: Vec<AgentPipe>,
        spec: &FleetSpec,
        say: &mut dyn FnMut(&str),
    ) -> Result<Self, ClusterError> {
        Self::assemble(agents, spec, say)
            .map_err(|error| if (spec.interrupted)() { ClusterError::Interrupted } else { error })
    }

    fn assemble(
        pipes: Vec<AgentPipe>,
        spec: &FleetSpec,
        say: &mut dyn FnMut(&str),
    ) -> Result<Self, ClusterError> {
        let epoch = Arc::new(OnceLock::new());
        let mut agents = Vec::new();
        let shares = shares(spec.nodes, pipes.len());
        for (number, (pipe, nodes)) in pipes.into_iter().zip(shares).enumerate() {
            let name = pipe.name.clone();
            agents.push(AgentLink::new(number, &name, Connection::open(pipe, spec, &epoch), nodes));
        }
        let wait_policy = WaitPolicy { interrupted: spec.interrupted.clone(), is_launched: false };
        wait_for(&agents, spec, &wait_policy, say)?;
        let epoch = *epoch.get_or_init(Instant::now);
        let began_ns = (wall_clock().as_nanos() as u64).cast_signed();
        let pulse = Arc::new(Mutex::new(Pulse::default()));
        let beating = Arc::downgrade(&pulse);
        thread::spawn(move || watch_for_stalls(epoch, &beating));
        let mut fleet = Self {
            epoch,
            began_ns,
            addresses: Vec::new(),
            agents,
            on_loss: OnLoss::End,
            capabilities: Capabilities { real_time: true, ..Capabilities::default() },
            lead: ACTION_LEAD_TIME,
            pulse,
            failed: None,
            here: Location::here(),
            wait_policy,
        };
        let book = fleet.prepare(spec)?;
        fleet.addresses.clone_from(&book);
        let seal = real::Authority::seal()
            .map_err(|error| ClusterError::system("make the nodes' certificate authority", error))?;
        let replies = fleet.ask(|_| AgentRequest::Launch { book: book.clone(), seal: seal.clone() })?;
        for (number, reply) in replies {
            let Reply::Launched(capabilities) = reply else { return Err(fleet.reject_answer(number)) };
            fleet.capabilities = capabilities;
        }
        fleet.synchronise()?;
        fleet.on_loss = spec.on_loss;
        fleet.wait_policy.is_launched = true;
        Ok(fleet)
    }

    fn prepare(&mut self, spec: &FleetSpec) -> Result<Vec<SocketAddr>, ClusterError> {
        let replies = self.ask(|link| {
            AgentRequest::Prepare(Setup {
                protocol: spec.protocol.clone(),
                scenario: spec.scenario.clone(),
                shards: spec.shards,
                first: link.nodes.start as u32,
                nodes: link.nodes.len() as u32,
                loopback: spec.loopback,
            })
        })?;
        let mut book = Vec::with_capacity(spec.nodes);
        for (number, reply) in replies {
            let Reply::Prepared { location, addresses } = reply else {
                return Err(self.reject_answer(number));
            };
            let link = &mut self.agents[number];
            if addresses.len() != link.nodes.len() {
                return Err(self.reject_answer(number));
            }
            link.location = location;
            link.address = addresses.first().map(|address| address.ip().to_string()).unwrap_or_default();
            info!(host = link.location.host, address = link.address, nodes = ?link.nodes, "{} is ready", link.name);
            book.extend(addresses);
        }
        if let Some(cut_off) = among_others_on_loopback(&book) {
            let link = self.agents.iter().find(|link| link.nodes.contains(&cut_off));
            return Err(ClusterError::Fleet(format!(
                "the nodes of {} are on the loopback interface, and agents on other hosts cannot reach them there. Give its host \
                 with an address that all hosts can reach",
                link.map_or("an agent", |link| &link.name)
            )));
        }
        Ok(book)
    }

    /// Waits until the offsets of all clocks are known.
    fn synchronise(&mut self) -> Result<(), ClusterError> {
        let begun = Instant::now();
        while self.agents.iter().any(|link| link.connection.clock().len() < FIRST_PINGS) {
            self.check_agents()?;
            if (self.wait_policy.interrupted)() {
                return Err(ClusterError::Interrupted);
            }
            if begun.elapsed() > ANSWER_WITHIN {
                return Err(ClusterError::Fleet("the agents do not answer pings".into()));
            }
            thread::sleep(FIRST_PING_EVERY);
        }
        let now = self.now_ns();
        let longest = self
            .agents
            .iter()
            .filter_map(|link| link.estimate(now))
            .map(|estimate| estimate.round_trip_ns)
            .max();
        self.lead = ACTION_LEAD_TIME + Duration::from_nanos(longest.unwrap_or(0));
        info!(lead = ?self.lead, "compared the clocks of all agents");
        self.note_clocks();
        Ok(())
    }
}

/// Waits until all agents have answered.
fn wait_for(
    agents: &[AgentLink],
    spec: &FleetSpec,
    wait_policy: &WaitPolicy,
    say: &mut dyn FnMut(&str),
) -> Result<(), ClusterError> {
    let begun = Instant::now();
    let mut open = vec![false; agents.len()];
    while open.contains(&false) {
        for (number, link) in agents.iter().enumerate() {
            if link.connection.is_open() && !open[number] {
                open[number] = true;
                let connected = open.iter().filter(|is_open| **is_open).count();
                say(&format!("{} has connected, {connected} of {}", link.name, agents.len()));
            }
            link.connection
                .next_reply(Duration::ZERO, wait_policy)
                .map_err(|why| ClusterError::Fleet(format!("cannot start {}: {why}", link.name)))?;
        }
        if (spec.interrupted)() {
            return Err(ClusterError::Interrupted);
        }
        if begun.elapsed() > spec.wait {
            let silent: Vec<_> =
                agents.iter().filter(|link| !link.connection.is_open()).map(|link| &*link.name).collect();
            let seconds = spec.wait.as_secs();
            return Err(ClusterError::Fleet(format!(
                "no answer within {seconds} s from {}",
                silent.join(", ")
            )));
        }
        thread::sleep(CHECK_EVERY);
    }
    Ok(())
}

/// Records periods in which this process did not run, until the cluster ends.
fn watch_for_stalls(epoch: Instant, pulse: &Weak<Mutex<Pulse>>) {
    while let Some(pulse) = pulse.upgrade() {
        lock(&pulse).beat(Time::ZERO + epoch.elapsed());
        drop(pulse);
        thread::sleep(Pulse::EVERY);
    }
}

/// The first node on the loopback interface, if other nodes use other interfaces.
fn among_others_on_loopback(book: &[SocketAddr]) -> Option<usize> {
    let first = book.iter().position(|address| address.ip().is_loopback())?;
    (!book.iter().all(|address| address.ip().is_loopback())).then_some(first)
}

/// Splits the nodes into contiguous ranges that differ by at most one node.
fn shares(nodes: usize, agents: usize) -> Vec<Range<usize>> {
    (0..agents).map(|agent| nodes * agent / agents..nodes * (agent + 1) / agents).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_all_or_no_nodes_use_the_loopback_interface() {
        let book = |hosts: &[&str]| -> Vec<SocketAddr> {
            hosts.iter().map(|host| SocketAddr::new(host.parse().expect("an address"), 7000)).collect()
        };
        assert_eq!(among_others_on_loopback(&book(&["127.0.0.1", "127.0.0.2"])), None);
        assert_eq!(among_others_on_loopback(&book(&["10.0.0.1", "10.0.0.2"])), None);
        assert_eq!(among_others_on_loopback(&book(&["10.0.0.1", "127.0.1.1"])), Some(1));
        assert_eq!(among_others_on_loopback(&book(&["fd00::1", "::1"])), Some(1));
    }

    #[test]
    fn shares_contain_each_node_once_and_differ_by_at_most_one() {
        for (nodes, agents) in [(50, 4), (3, 4), (10_000, 7), (1, 1), (0, 3)] {
            let shares = shares(nodes, agents);
            assert_eq!(
                shares.iter().flat_map(Clone::clone).collect::<Vec<_>>(),
                (0..nodes).collect::<Vec<_>>()
            );
            let lengths: Vec<_> = shares.iter().map(ExactSizeIterator::len).collect();
            let least = lengths.iter().min();
            let most = lengths.iter().max();
            assert!(most.zip(least).is_some_and(|(most, least)| most - least <= 1), "{lengths:?}");
        }
    }
}
