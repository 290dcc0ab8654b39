//! The coordinator's side of a fleet, which presents all agents as a single [`Cluster`].

mod connection;
mod launch;
mod link;
mod login;
mod merge;
mod queries;
mod reachability;
mod round;
mod start;

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    thread,
    time::{Duration, Instant},
};

use link::AgentHandle;
use queries::{QueryPurpose, SampleTimes};
use rumormill_coordinator::{
    Action, Cluster, CounterSnapshot, Inspection, Interrupted, MAX_OUTAGE, ProgressSample, RemoteCluster,
    StateQuery, StateReport, TimedEvent, TransportSetup,
};
use rumormill_protocol::{Error, IpVersion, NodeId, Time};
use rumormill_results::{ClockOffset, FleetResult, MachineUsage};
use tracing::{debug, info};

use crate::{
    location::ProcessLocation,
    message::{HostOptions, Query, QueryId, QueryResponse},
};

/// Idle timeout after an interrupt. It can be short because even a busy agent answers pings.
const MAX_SILENCE_WHEN_INTERRUPTED: Duration = Duration::from_secs(1);

const INTERRUPTED_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Configuration for a [`FleetCluster`].
pub struct FleetSpec {
    /// The name, version and commit of this build, which every agent must match.
    pub version: String,
    /// Name of the protocol.
    pub protocol: String,
    /// The resolved scenario as TOML.
    pub scenario: String,
    /// The encoded content of the scenario's values file and trace, or empty if it has neither.
    pub inputs: Vec<u8>,
    /// Node threads per agent, or 0 for automatic.
    pub shards: u32,
    /// Number of nodes in the whole fleet.
    pub nodes: usize,
    /// Host options, or `None` if all agents run on this machine and use the loopback interface.
    pub host: Option<HostOptions>,
    /// How long to wait for the agents to start.
    pub wait: Duration,
    /// Polled every few seconds during startup. Returning `true` aborts the launch.
    pub will_never_start: Box<dyn Fn() -> bool>,
    /// Whether the user has interrupted the run.
    pub interrupted: Interrupted,
    /// Receives each line that a host prints, prefixed with the host's name.
    pub log: fn(&str),
}

/// Decides how long to wait for silent agents.
struct WaitPolicy {
    interrupted: Interrupted,
    /// Before the launch, an interrupt leaves no result worth waiting for.
    is_launched: bool,
}

impl WaitPolicy {
    fn response_timeout(&self) -> Duration {
        if (self.interrupted)() { INTERRUPTED_RESPONSE_TIMEOUT } else { connection::RESPONSE_TIMEOUT }
    }

    fn idle_timeout(&self) -> Duration {
        match ((self.interrupted)(), self.is_launched) {
            (false, _) => MAX_OUTAGE,
            (true, true) => MAX_SILENCE_WHEN_INTERRUPTED,
            (true, false) => Duration::ZERO,
        }
    }
}

/// A cluster whose nodes are split across agents in contiguous ranges of about equal size.
///
/// Agents timestamp events with their own clocks, and the coordinator converts them to the run clock. That is
/// the first agent's clock if the agents probe each other, and the coordinator's otherwise.
pub struct FleetCluster {
    epoch: Instant,
    /// Time of the epoch on this host's wall clock.
    began_ns: i64,
    /// The first agent's clock minus the run clock, or `None` if the run uses the coordinator's.
    reference_offset_ns: Option<i64>,
    addresses: Vec<SocketAddr>,
    agents: Vec<AgentHandle>,
    transport_setup: TransportSetup,
    /// Time for a message to reach any agent, including a safety margin.
    latency: Duration,
    /// The time to which the cluster has advanced. All reports until then have arrived.
    now: Time,
    /// Start of the current warm-up.
    started_at: Time,
    /// Scheduled queries that have not been sent yet.
    planned: VecDeque<(Time, Query)>,
    /// Sent queries whose responses have not been consumed yet.
    pending_queries: BTreeMap<QueryId, QueryPurpose>,
    queries_sent: u64,
    sample_times: SampleTimes,
    /// The latest progress sample.
    sample: Option<(Time, ProgressSample)>,
    /// Total time spent waiting for reports.
    slept: Duration,
    /// The start of the measured phase, and the coordinator's busy time at that point.
    recording_began: (Time, Duration),
    coordinator_busy_fraction: f64,
    here: ProcessLocation,
    wait_policy: WaitPolicy,
}

impl FleetCluster {
    fn record_clocks(&mut self) {
        let now = self.own_clock_ns();
        for link in self.agents.iter_mut().filter(|link| !link.result.lost) {
            if let Some(estimate) = link.estimate(now) {
                let offset = ClockOffset {
                    at_us: (now / 1_000).cast_signed(),
                    // Our clock counts from the start of the run, the agent's from the Unix epoch.
                    offset_us: estimate.offset_ns.saturating_sub(self.began_ns) / 1_000,
                    uncertainty_us: estimate.uncertainty_ns.div_ceil(1_000),
                    round_trip_us: estimate.round_trip_ns.div_ceil(1_000),
                };
                debug!(
                    offset.offset_us,
                    offset.uncertainty_us, offset.round_trip_us, "clock offset of {}", link.name
                );
                link.result.clock.push(offset);
            }
        }
    }

    /// The time since the epoch on the coordinator's clock.
    fn own_clock_ns(&self) -> u64 {
        self.epoch.elapsed().as_nanos() as u64
    }

    fn busy_time(&self) -> Duration {
        self.epoch.elapsed().saturating_sub(self.slept)
    }

    fn owner(&self, node: NodeId) -> Option<usize> {
        let after = self.agents.partition_point(|link| link.nodes.start <= node.index());
        after.checked_sub(1).filter(|&number| self.agents[number].nodes.contains(&node.index()))
    }

    fn queue_action(&mut self, at: Option<Time>, node: NodeId, action: Action) -> Result<(), Error> {
        let Some(number) = self.owner(node) else {
            return Err(Error::failed(format!("{node} does not belong to this cluster")));
        };
        self.agents[number].queue_action(at, node, action);
        Ok(())
    }
}

impl Cluster for FleetCluster {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.clone()
    }

    fn transport_setup(&self) -> TransportSetup {
        self.transport_setup.clone()
    }

    fn now(&self) -> Time {
        self.now
    }

    fn advance_to(&mut self, until: Time) -> Result<(), Error> {
        while !self.poll_reports(until) {}
        if !self.has_lost_agent() {
            self.now = self.now.max(until);
            self.retire_queries();
        }
        Ok(())
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), Error> {
        self.queue_action(None, node, action)
    }

    fn remote(&mut self) -> Option<&mut dyn RemoteCluster> {
        Some(self)
    }

    fn schedule_action(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), Error> {
        self.queue_action(Some(at), node, action)
    }

    fn boot_times(&mut self) -> Result<Vec<Option<Time>>, Error> {
        let responses = self.ask(Query::BootTimes, |link, response| match response {
            QueryResponse::BootTimes(all) if all.is_empty() || all.len() == link.nodes.len() => {
                Some(all.into_iter().map(|up_at| up_at.map(|at| link.run_time(at))).collect::<Vec<_>>())
            }
            _ => None,
        })?;

        // The result is indexed by node, so it is unusable if any agent is missing.
        Ok(responses.into_iter().collect::<Option<Vec<_>>>().unwrap_or_default().concat())
    }

    fn begin_usage(&mut self) {
        self.recording_began = (self.now, self.busy_time());
        self.record_clocks();
        self.begin_lag();
        // A failed agent is reported by the next call.
        let _ = self.ask(Query::BeginUsage, |_, response| {
            matches!(response, QueryResponse::BeginUsage).then_some(())
        });
    }

    fn end_usage(&mut self, own: MachineUsage) -> MachineUsage {
        let (began, busy_before) = self.recording_began;
        self.coordinator_busy_fraction = self.busy_time().saturating_sub(busy_before).as_secs_f64()
            / (self.now - began).as_secs_f64().max(1.0);
        self.record_clocks();

        let read = |link: &mut AgentHandle, response| {
            let QueryResponse::EndUsage(encoding) = response else { return None };
            link.lag_at_start = None;
            link.result.load = encoding.read()?;
            Some((link.location.machine.clone(), link.result.load))
        };
        // A failed agent is reported by the next call.
        let Ok(responses) = self.ask(Query::EndUsage, read) else { return own };

        let mut reports: Vec<_> = responses.into_iter().flatten().collect();
        // The coordinator only matters to nodes on its own machine.
        if reports.iter().any(|(machine, _)| *machine == self.here.machine) {
            reports.push((self.here.machine.clone(), own));
        }

        self.exclude_own_usage(&reports);
        merge::merge(&reports)
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        for link in &mut self.agents {
            link.events.drain_events(self.now).for_each(&mut *into);
        }
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, Error> {
        let id = self.await_responses(Query::Snapshot)?;
        let parts = self.take_snapshots(id);
        for (link, part) in self.agents.iter_mut().zip(&parts) {
            link.record_snapshot(part, self.started_at);
        }
        Ok(self.merge_snapshots(parts))
    }

    fn sample_progress(&mut self) -> Result<ProgressSample, Error> {
        match &self.sample {
            Some((_, sample)) => Ok(sample.clone()),
            None => self.snapshot().map(ProgressSample::from),
        }
    }

    fn sent_wire_bytes(&mut self, ip: IpVersion) -> Result<Vec<u64>, Error> {
        let responses = self.ask(Query::SentBytes(ip), |link, response| match response {
            QueryResponse::SentBytes(sent) if sent.len() == link.nodes.len() => Some(sent),
            _ => None,
        })?;

        // If an agent was lost, fall back to the last snapshots.
        let by_agent = self.agents.iter().zip(responses);
        Ok(by_agent
            .flat_map(|(link, sent)| sent.unwrap_or_else(|| link.current_snapshot.sent_wire_bytes(ip)))
            .collect())
    }

    fn query_state(&mut self, query: &StateQuery) -> Result<StateReport, Error> {
        let responses = self.ask(Query::State(query.clone()), |link, response| match response {
            QueryResponse::State(report) if report.nodes.len() <= link.nodes.len() => Some(report),
            _ => None,
        })?;
        Ok(responses.into_iter().flatten().collect())
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, Error> {
        let query = Query::Inspect { members: members.to_vec(), writers: writers.to_vec() };
        let responses = self.ask(query, |link, response| {
            let QueryResponse::Inspect(encoding) = response else { return None };
            let inspections = encoding.read(link.nodes.len(), members.len(), writers.len())?;
            inspections
                .iter()
                .all(|inspection| link.nodes.contains(&inspection.node.index()))
                .then_some(inspections)
        })?;
        Ok(responses.into_iter().flatten().flatten().collect())
    }

    fn fleet(&mut self) -> Option<FleetResult> {
        self.record_clocks();
        Some(self.end_round())
    }

    /// Waits for the agents to exit. Any remaining process is killed when its link is dropped.
    fn shut_down(mut self: Box<Self>) {
        info!("stopping the agents");
        for link in &mut self.agents {
            link.connection.end();
        }

        let begun = Instant::now();
        while begun.elapsed() < self.wait_policy.response_timeout()
            && self
                .agents
                .iter_mut()
                .any(|link| !link.result.lost && link.connection.poll_running(&self.wait_policy))
        {
            thread::sleep(EXIT_CHECK_INTERVAL);
        }
    }
}
