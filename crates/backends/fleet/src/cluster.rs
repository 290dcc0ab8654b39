use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use rumormill_harness::{
    Action, Capabilities, Cluster, ClusterError, CounterSnapshot, Inspection, Interrupted, Pulse, TimedEvent,
};
use rumormill_metrics::{ClockOffset, FleetResult, LoadReport};
use rumormill_protocol::{IpVersion, NodeId, Time};
use tracing::{debug, info};

use crate::{
    SILENCE_MAX,
    form::EventsForm,
    location::Location,
    message::{AgentRequest, Reply},
};

mod ask;
mod connection;
mod launch;
mod link;
mod merge;

use link::AgentLink;
use merge::{merge, time_uncertainty_us};

/// Interval at which a waiting cluster checks its agents.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The longest silence of an agent after the user has interrupted the run. A busy agent still answers pings.
const SILENCE_MAX_INTERRUPTED: Duration = Duration::from_secs(1);

/// The reaction to a lost agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnLoss {
    /// The run ends without a result.
    #[default]
    End,
    /// The run continues. The agent's nodes count as lost, so the result is not valid.
    GoOn,
}

/// The settings of a fleet.
pub struct FleetSpec {
    /// Name, version and commit of this program. Agents must have the same.
    pub version: String,
    /// Name of the protocol.
    pub protocol: String,
    /// The complete scenario as a file.
    pub scenario: String,
    /// Number of threads on which an agent runs its nodes. 0 selects it automatically.
    pub shards: u32,
    /// Number of nodes in the whole fleet.
    pub nodes: usize,
    /// Whether all agents run on this machine. Their nodes then use the loopback interface.
    pub loopback: bool,
    /// The reaction to a lost agent.
    pub on_loss: OnLoss,
    /// The longest wait for the agents before the run.
    pub wait: Duration,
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
    fn silence_max(&self) -> Duration {
        match ((self.interrupted)(), self.is_launched) {
            (false, _) => SILENCE_MAX,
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
/// All times are on the coordinator's clock. Agents stamp events with their own clocks, and the coordinator
/// corrects them by the measured offset. Actions are sent in advance, and agents execute them on time.
pub struct FleetCluster {
    epoch: Instant,
    /// Time of the epoch on this host's wall clock.
    began_ns: i64,
    addresses: Vec<SocketAddr>,
    agents: Vec<AgentLink>,
    on_loss: OnLoss,
    capabilities: Capabilities,
    lead: Duration,
    /// Detects periods in which this process did not run.
    pulse: Arc<Mutex<Pulse>>,
    /// The reason why the run cannot continue. The next call that can fail returns it.
    failed: Option<String>,
    here: Location,
    wait_policy: WaitPolicy,
}

impl FleetCluster {
    fn note_clocks(&mut self) {
        let now = self.now_ns();
        for link in self.agents.iter_mut().filter(|link| !link.lost) {
            if let Some(estimate) = link.estimate(now) {
                let offset = ClockOffset {
                    at_us: (now / 1_000).cast_signed(),
                    // Our clock starts with the run, but an agent's clock with 1970.
                    offset_us: (estimate.offset_ns - self.began_ns) / 1_000,
                    uncertainty_us: estimate.uncertainty_ns.div_ceil(1_000),
                    round_trip_us: estimate.round_trip_ns.div_ceil(1_000),
                };
                debug!(
                    offset.offset_us,
                    offset.uncertainty_us, offset.round_trip_us, "the clock of {}", link.name
                );
                link.offsets.push(offset);
                link.uncertainty_ns_max = link.uncertainty_ns_max.max(estimate.uncertainty_ns);
            }
        }
    }

    fn now_ns(&self) -> u64 {
        self.epoch.elapsed().as_nanos() as u64
    }

    fn owner(&self, node: NodeId) -> Option<usize> {
        let after = self.agents.partition_point(|link| link.nodes.start <= node.index());
        after.checked_sub(1).filter(|&number| self.agents[number].nodes.contains(&node.index()))
    }

    fn give(&mut self, at: Option<Time>, node: NodeId, action: Action) -> Result<(), ClusterError> {
        self.failure()?;
        let now = self.now_ns();
        let Some(number) = self.owner(node) else {
            return Err(ClusterError::Fleet(format!("{node} does not belong to this cluster")));
        };
        let link = &mut self.agents[number];
        let offset_ns = link.estimate_offset_ns(now);
        // 0 means immediately. Real due times are above 0, because the agent's clock started before this run.
        let due_ns =
            at.map_or(0, |at| link.schedule_in_order(at, at.nanos().saturating_add_signed(offset_ns).max(1)));
        link.actions.push(due_ns, node, action);
        if link.actions.is_full() { self.flush() } else { Ok(()) }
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
        Time::ZERO + self.epoch.elapsed()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError> {
        self.flush()?;
        loop {
            self.check_agents()?;
            let left = until - self.now();
            if left.is_zero() {
                return Ok(());
            }
            thread::sleep(left.min(CHECK_INTERVAL));
        }
    }

    fn act(&mut self, node: NodeId, action: Action) -> Result<(), ClusterError> {
        self.give(None, node, action)
    }

    fn lead(&self) -> Duration {
        self.lead
    }

    fn act_at(&mut self, at: Time, node: NodeId, action: Action) -> Result<(), ClusterError> {
        self.give(Some(at), node, action)
    }

    fn begin_load(&mut self) {
        self.note_clocks();
        self.broadcast(|| AgentRequest::BeginLoad);
    }

    fn load(&mut self, own: LoadReport) -> LoadReport {
        self.note_clocks();
        // The next call reports agents that cannot answer.
        let Ok(replies) = self.ask(|_| AgentRequest::Load) else { return own };
        let mut reports = vec![(self.here.machine.clone(), own)];
        for (number, reply) in replies {
            match reply {
                Reply::Load(report) => reports.push((self.agents[number].location.machine.clone(), report)),
                _ => drop(self.reject_answer(number)),
            }
        }
        merge(&reports)
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        // This function cannot fail. The next call that can fail reports lost agents.
        let Ok(replies) = self.ask(|_| AgentRequest::Events) else { return };
        let now = self.now_ns();
        for (number, reply) in replies {
            let link = &mut self.agents[number];
            let offset_ns = link.estimate_offset_ns(now);
            let events = match reply {
                Reply::Events { events, .. } => {
                    postcard::from_bytes::<EventsForm>(&events).ok().and_then(|form| form.read())
                }
                _ => None,
            };
            let events =
                events.filter(|events| events.iter().all(|event| link.nodes.contains(&event.node.index())));
            let Some(events) = events else {
                drop(self.reject_answer(number));
                continue;
            };
            for event in events {
                let at = Time(event.at.nanos().saturating_add_signed(offset_ns.saturating_neg()));
                into(TimedEvent { at, ..event });
            }
        }
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, ClusterError> {
        for (number, reply) in self.ask(|_| AgentRequest::CounterSnapshot)? {
            let Reply::CounterSnapshot { snapshot, late_us_max } = reply else {
                return Err(self.reject_answer(number));
            };
            let link = &mut self.agents[number];
            link.late_us_max = late_us_max;
            if !link.snapshot.apply(snapshot) {
                return Err(self.reject_answer(number));
            }
        }
        let now = self.now_ns();
        let mut snapshot = CounterSnapshot::default();
        // Beat first, so that a stall of this process that has just ended is in the snapshot.
        let mut pulse = lock(&self.pulse);
        pulse.beat(Time(now));
        snapshot.stalls.extend(pulse.stalls());
        drop(pulse);
        for link in &mut self.agents {
            snapshot.stalls.extend(link.collect_stalls(now));
            snapshot.nodes.extend(link.snapshot.last.nodes.iter().cloned());
            snapshot.lag.add(&link.snapshot.last.lag);
        }
        self.sum_up(&mut snapshot);
        Ok(snapshot)
    }

    fn sent_wire_bytes(&mut self, ip: IpVersion) -> Result<Vec<u64>, ClusterError> {
        // A lost agent keeps the bytes of its last snapshot.
        let mut sent_by_agent: Vec<_> =
            self.agents.iter().map(|link| link.snapshot.last.sent_wire_bytes(ip)).collect();
        for (number, reply) in self.ask(|_| AgentRequest::SentBytes(ip))? {
            match reply {
                Reply::SentBytes(sent) if sent.len() == sent_by_agent[number].len() => {
                    sent_by_agent[number] = sent;
                }
                _ => return Err(self.reject_answer(number)),
            }
        }
        Ok(sent_by_agent.concat())
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, ClusterError> {
        let replies =
            self.ask(|_| AgentRequest::Inspect { members: members.to_vec(), writers: writers.to_vec() })?;
        let mut all = Vec::new();
        for (number, reply) in replies {
            let nodes = &self.agents[number].nodes;
            let inspections = match reply {
                Reply::Inspections(form) => form.read(nodes.len(), members.len(), writers.len()),
                _ => None,
            };
            let inspections = inspections
                .filter(|all| all.iter().all(|inspection| nodes.contains(&inspection.node.index())));
            all.extend(inspections.ok_or_else(|| self.reject_answer(number))?);
        }
        Ok(all)
    }

    fn fleet(&mut self) -> Option<FleetResult> {
        self.note_clocks();
        Some(FleetResult {
            agents: self.agents.iter().map(AgentLink::report).collect(),
            time_uncertainty_us: time_uncertainty_us(self.agents.iter().map(|link| link.uncertainty_ns_max)),
            negative_latencies: 0,
            actions_late_us_max: self.agents.iter().map(|link| link.late_us_max).max().unwrap_or(0),
        })
    }

    /// Waits until all agents have ended. Processes that are left, such as that of a silent agent, end with their link.
    fn shut_down(mut self: Box<Self>) {
        info!("ending the agents");
        for link in &mut self.agents {
            link.connection.end();
        }
        while self.agents.iter_mut().any(|link| !link.lost && link.connection.poll_running(&self.wait_policy))
        {
            thread::sleep(Duration::from_millis(5));
        }
    }
}
