use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::{Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use rumormill_harness::{
    Action, BootTimes, Capabilities, Cluster, ClusterError, ContentQuery, ContentReport, CounterSnapshot,
    Inspection, Interrupted, OUTAGE_MAX, ProgressSample, RemoteCluster, TimedEvent,
};
use rumormill_metrics::{ClockOffset, FleetResult, MachineUsage};
use rumormill_protocol::{IpVersion, NodeId, Time};
use tracing::{debug, info};

use crate::{
    HostOptions,
    location::Location,
    message::{Query, QueryId, QueryResponse},
};

mod agent_failure;
mod connection;
mod launch;
mod link;
mod merge;
mod queries;
mod reachability;
mod round;
mod start;

use link::AgentLink;
use merge::merge;
use queries::{Purpose, SampleTimes};

/// The longest silence of an agent after the user has interrupted the run. A busy agent still answers pings.
const SILENCE_MAX_INTERRUPTED: Duration = Duration::from_secs(1);

/// The longest wait for an answer after the user has interrupted the run.
const INTERRUPTED_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which the shutdown checks whether the agents have ended.
const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The settings of a fleet.
pub struct FleetSpec {
    /// Name, version and commit of this program. Agents must have the same.
    pub version: String,
    /// Name of the protocol.
    pub protocol: String,
    /// The complete scenario as a file.
    pub scenario: String,
    /// The values of the scenario. Agents need the content of a file for the state of the boot.
    pub values: rumormill_scenario::Values,
    /// Number of threads on which an agent runs its nodes. 0 selects it automatically.
    pub shards: u32,
    /// Number of nodes in the whole fleet.
    pub nodes: usize,
    /// The options of the agents' hosts. `None` if all agents run on this machine. Their nodes then use the loopback interface.
    pub host: Option<HostOptions>,
    /// The longest wait for the agents before the run.
    pub wait: Duration,
    /// Whether an agent will never start. The coordinator asks every few seconds while it waits for them.
    pub will_never_start: Box<dyn Fn() -> bool>,
    /// Whether the user has interrupted the run.
    pub interrupted: Interrupted,
    /// Receives each line that a host prints, with its name.
    pub log: fn(&str),
}

/// Decides how long to wait for silent agents.
struct WaitPolicy {
    interrupted: Interrupted,
    /// Whether all nodes were started. If the user interrupts the run before that, there is no result.
    is_launched: bool,
}

impl WaitPolicy {
    fn response_timeout(&self) -> Duration {
        if (self.interrupted)() { INTERRUPTED_RESPONSE_TIMEOUT } else { connection::RESPONSE_TIMEOUT }
    }

    fn silence_max(&self) -> Duration {
        match ((self.interrupted)(), self.is_launched) {
            (false, _) => OUTAGE_MAX,
            (true, true) => SILENCE_MAX_INTERRUPTED,
            (true, false) => Duration::ZERO,
        }
    }
}

/// Ignores poisoning, which only means that a thread panicked. The data stays valid.
pub(crate) fn lock<T>(guarded: &Mutex<T>) -> MutexGuard<'_, T> {
    guarded.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A cluster whose nodes run in agents. Each agent has a contiguous range of nodes, and all ranges have about
/// the same size.
///
/// Agents stamp events with their own clocks, and the coordinator corrects them by the measured offset.
/// The clock of the run is that of the first agent if the agents send test packets to each other,
/// and otherwise that of the coordinator.
pub struct FleetCluster {
    epoch: Instant,
    /// Time of the epoch on this host's wall clock.
    began_ns: i64,
    /// The first agent's clock minus that of the run. `None` if the run has the coordinator's clock.
    reference_offset_ns: Option<i64>,
    addresses: Vec<SocketAddr>,
    agents: Vec<AgentLink>,
    capabilities: Capabilities,
    /// How long a message needs to reach any agent, with a reserve.
    latency: Duration,
    /// The time to which the cluster has advanced. All reports until then have arrived.
    now: Time,
    /// The start of the present warm-up.
    started_at: Time,
    /// The questions of the timetable that were not sent yet.
    planned: VecDeque<(Time, Query)>,
    /// The questions that were sent, and whose answers were not used yet.
    orders: BTreeMap<QueryId, Purpose>,
    orders_sent: u64,
    sample_times: SampleTimes,
    /// The last look, with its time.
    sample: Option<(Time, ProgressSample)>,
    /// The time for which the coordinator has waited for reports.
    slept: Duration,
    /// The start of the measured phase, and the time for which the coordinator had worked until then.
    recording_began: (Time, Duration),
    coordinator_busy_fraction: f64,
    here: Location,
    wait_policy: WaitPolicy,
}

impl FleetCluster {
    fn note_clocks(&mut self) {
        let now = self.own_clock_ns();
        for link in self.agents.iter_mut().filter(|link| !link.result.lost) {
            if let Some(estimate) = link.estimate(now) {
                let offset = ClockOffset {
                    at_us: (now / 1_000).cast_signed(),
                    // Our clock starts with the run, but an agent's clock with 1970.
                    offset_us: estimate.offset_ns.saturating_sub(self.began_ns) / 1_000,
                    uncertainty_us: estimate.uncertainty_ns.div_ceil(1_000),
                    round_trip_us: estimate.round_trip_ns.div_ceil(1_000),
                };
                debug!(
                    offset.offset_us,
                    offset.uncertainty_us, offset.round_trip_us, "the clock of {}", link.name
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

    fn queue_action(&mut self, at: Option<Time>, node: NodeId, action: Action) -> Result<(), ClusterError> {
        let Some(number) = self.owner(node) else {
            return Err(ClusterError::Fleet(format!("{node} does not belong to this cluster")));
        };
        self.agents[number].queue_action(at, node, action);
        Ok(())
    }
}

impl Cluster for FleetCluster {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.clone()
    }

    fn capabilities(&self) -> Capabilities {
        self.capabilities.clone()
    }

    fn now(&self) -> Time {
        self.now
    }

    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError> {
        while !self.poll_reports(until) {}
        if !self.has_lost_agent() {
            self.now = self.now.max(until);
            self.pass_queries();
        }
        Ok(())
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), ClusterError> {
        self.queue_action(None, node, action)
    }

    fn remote(&mut self) -> Option<&mut dyn RemoteCluster> {
        Some(self)
    }

    fn act_at(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), ClusterError> {
        self.queue_action(Some(at), node, action)
    }

    fn boot_times(&mut self) -> Result<Vec<BootTimes>, ClusterError> {
        let answers = self.ask(Query::BootTimes, |link, answer| match answer {
            QueryResponse::BootTimes(all) if all.is_empty() || all.len() == link.nodes.len() => {
                let in_run_time = |stamps: BootTimes| BootTimes {
                    knew_all_at: stamps.knew_all_at.map(|at| link.run_time(at)),
                    up_at: stamps.up_at.map(|at| link.run_time(at)),
                };
                Some(all.into_iter().map(in_run_time).collect::<Vec<_>>())
            }
            _ => None,
        })?;
        // Without the stamps of one agent, the others would be at wrong positions.
        Ok(answers.into_iter().collect::<Option<Vec<_>>>().unwrap_or_default().concat())
    }

    fn begin_usage(&mut self) {
        self.recording_began = (self.now, self.busy_time());
        self.note_clocks();
        // The next call reports agents that cannot answer.
        let _ = self.ask(Query::BeginUsage, |link, answer| {
            link.lag_at_start = link.lag.clone();
            matches!(answer, QueryResponse::BeginUsage).then_some(())
        });
    }

    fn end_usage(&mut self, own: MachineUsage) -> MachineUsage {
        let (began, busy_before) = self.recording_began;
        self.coordinator_busy_fraction = self.busy_time().saturating_sub(busy_before).as_secs_f64()
            / (self.now - began).as_secs_f64().max(1.0);
        self.note_clocks();
        let read = |link: &mut AgentLink, answer| {
            let QueryResponse::EndUsage(encoding) = answer else { return None };
            link.result.scheduler_lag_us = link.lag.since(&link.lag_at_start).summary();
            link.result.load = encoding.read()?;
            Some((link.location.machine.clone(), link.result.load))
        };
        // The next call reports agents that cannot answer.
        let Ok(answers) = self.ask(Query::EndUsage, read) else { return own };
        let mut reports: Vec<_> = answers.into_iter().flatten().collect();
        // The coordinator only matters to nodes on its own machine.
        if reports.iter().any(|(machine, _)| *machine == self.here.machine) {
            reports.push((self.here.machine.clone(), own));
        }
        self.exclude_own_usage(&reports);
        merge(&reports)
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        for link in &mut self.agents {
            link.events.extract_if(.., |event| event.at < self.now).for_each(&mut *into);
        }
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, ClusterError> {
        let id = self.await_responses(Query::Snapshot)?;
        let parts = self.take_snapshots(id);
        for (link, part) in self.agents.iter_mut().zip(&parts) {
            link.note_snapshot(part, self.started_at);
        }
        Ok(self.sum_up(parts))
    }

    fn sample_progress(&mut self) -> Result<ProgressSample, ClusterError> {
        match &self.sample {
            Some((_, sample)) => Ok(sample.clone()),
            None => self.snapshot().map(ProgressSample::from),
        }
    }

    fn sent_wire_bytes(&mut self, ip: IpVersion) -> Result<Vec<u64>, ClusterError> {
        let answers = self.ask(Query::SentBytes(ip), |link, answer| match answer {
            QueryResponse::SentBytes(sent) if sent.len() == link.nodes.len() => Some(sent),
            _ => None,
        })?;
        // After a loss, each agent keeps the bytes of its last snapshot.
        let by_agent = self.agents.iter().zip(answers);
        Ok(by_agent
            .flat_map(|(link, sent)| sent.unwrap_or_else(|| link.reached.sent_wire_bytes(ip)))
            .collect())
    }

    fn content(&mut self, query: &ContentQuery) -> Result<ContentReport, ClusterError> {
        let answers = self.ask(Query::Content(query.clone()), |link, answer| match answer {
            QueryResponse::Content(report) if report.nodes.len() <= link.nodes.len() => Some(report),
            _ => None,
        })?;
        Ok(answers.into_iter().flatten().collect())
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, ClusterError> {
        let query = Query::Inspect { members: members.to_vec(), writers: writers.to_vec() };
        let answers = self.ask(query, |link, answer| {
            let QueryResponse::Inspect(encoding) = answer else { return None };
            let inspections = encoding.read(link.nodes.len(), members.len(), writers.len())?;
            inspections
                .iter()
                .all(|inspection| link.nodes.contains(&inspection.node.index()))
                .then_some(inspections)
        })?;
        Ok(answers.into_iter().flatten().flatten().collect())
    }

    fn fleet(&mut self) -> Option<FleetResult> {
        self.note_clocks();
        Some(self.end_round())
    }

    /// Waits until all agents have ended. Processes that are left, such as that of a silent agent, end with their link.
    fn shut_down(mut self: Box<Self>) {
        info!("ending the agents");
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
