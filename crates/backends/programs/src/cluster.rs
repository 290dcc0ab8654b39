//! The [`Cluster`] implementation for programs, which turns actions into commands and signals.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

mod log_events;
mod startup;

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    net::{IpAddr, SocketAddr},
    os::unix::process::ExitStatusExt,
    process::ExitStatus,
    sync::{Arc, atomic::Ordering, mpsc::Receiver},
    thread,
    time::{Duration, Instant},
};

use nix::sys::signal::Signal;
use rumormill_coordinator::{
    Action, Cluster, CounterSnapshot, Inspection, InterfaceCounter, NodeSnapshot, ProcessMeter, Stall,
    StallMonitor, TimedEvent, processes_in,
};
use rumormill_protocol::{Command, Error, NodeId, Status, Time};
use rumormill_results::{Histogram, MachineUsage, Problem, Severity::Invalid, code};
use tracing::{debug, info};

use crate::{
    leave::LeaveMethod,
    line_kind::LineKind,
    log::{LogLine, tail},
    node::{ProgramNode, RunContext},
    spec::{ProgramClusterSpec, UnexpectedExits},
    suspicions::Suspicions,
    switch::PacketSwitch,
    watchdog::Watchdog,
};

/// Maximum time until the nodes form a cluster.
pub const BOOT_TIMEOUT: Duration = Duration::from_secs(300);

/// How often to process the programs' output.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often to check for exited programs.
const REAP_INTERVAL: Duration = Duration::from_millis(200);

/// The matched lines for each kind of log line.
pub(crate) type Matches = BTreeMap<LineKind, MatchedLines>;

/// The log lines that matched one pattern.
#[derive(Clone, Debug, Default)]
pub(crate) struct MatchedLines {
    pub(crate) lines: u64,
    /// The name captured from the latest match.
    pub(crate) subject: String,
    /// Whether a node or a write has this name.
    pub(crate) is_subject_known: bool,
}

/// Creates and connects the nodes' namespaces without starting any program. The returned [`UnexpectedExits`]
/// can be read after the run.
pub fn launch(spec: ProgramClusterSpec) -> Result<(Box<dyn Cluster>, UnexpectedExits), Error> {
    let cluster = ProgramCluster::launch(spec)?;
    let unexpected_exits = cluster.unexpected_exits.clone();
    Ok((Box::new(cluster), unexpected_exits))
}

/// Unmodified programs, each in its own namespace. One [switch](crate::switch) connects them.
pub(crate) struct ProgramCluster {
    context: Arc<RunContext>,
    nodes: Vec<ProgramNode>,
    /// The nodes by name, address and identity.
    nodes_by_name: BTreeMap<String, NodeId>,
    /// Nodes that have not started.
    waiting: VecDeque<NodeId>,
    /// The earliest start of the next node.
    next_start: Instant,
    switch: PacketSwitch,
    lines: Receiver<LogLine>,
    events: Vec<TimedEvent>,
    suspicions: Suspicions,
    matches: Matches,
    /// Scheduling lag of this thread and the switch.
    lag: Histogram,
    stall_monitor: StallMonitor,
    reaped_at: Instant,
    /// Set when the measured phase begins. Before that, a program exiting aborts the run.
    has_booted: bool,
    unexpected_exits: UnexpectedExits,
    /// Active during the measured phase.
    meter: Option<ProcessMeter>,
    memory_at_start_bytes: Option<u64>,
    watchdog: Watchdog,
}

impl ProgramCluster {
    /// The log lines matched so far.
    pub(crate) const fn matches(&self) -> &Matches {
        &self.matches
    }

    /// Finds two running nodes of which the first doesn't consider the second alive.
    pub(crate) fn find_unaware_pair(&self) -> Option<(NodeId, NodeId)> {
        self.running_nodes().find_map(|node| {
            let mut others = self.running_nodes().map(|other| other.id);
            Some((node.id, others.find(|other| node.view.status(*other) != Status::Alive)?))
        })
    }

    fn running_nodes(&self) -> impl Iterator<Item = &ProgramNode> {
        self.nodes.iter().filter(|node| node.process.is_some())
    }

    /// Finds another running node that doesn't see `member` as `status`.
    pub(crate) fn find_disagreeing_node(&self, member: NodeId, status: Status) -> Option<NodeId> {
        let mut others = self.running_nodes().filter(|node| node.id != member);
        others.find(|node| node.view.status(member) != status).map(|node| node.id)
    }

    /// Finds a running node that hasn't received any write from `writer`.
    pub(crate) fn find_node_missing_write(&self, writer: NodeId) -> Option<NodeId> {
        self.running_nodes().find(|node| !node.has_write_of(writer)).map(|node| node.id)
    }

    /// The last lines of a node's log.
    pub(crate) fn log_tail(&self, id: NodeId) -> String {
        tail(&self.context.reader.file(&self.context.hosts[id.index()].name))
    }

    /// Whether the recipe has a pattern for this kind of line.
    pub(crate) fn has_pattern(&self, line_kind: LineKind) -> bool {
        let recipe = &self.context.recipe;
        match line_kind {
            LineKind::Alive => recipe.reports_members(),
            line_kind => recipe.patterns().iter().any(|(known, _)| *known == line_kind),
        }
    }

    /// Suspends or allows member queries, which would skew a measurement.
    pub(crate) fn suspend_queries(&self, stop: bool) {
        self.context.is_measuring.store(stop, Ordering::Relaxed);
    }

    /// Asks all nodes for their members, if the recipe has a command for that.
    pub(crate) fn query_members(&self) {
        for node in self.running_nodes() {
            // If the request fails, the result shows that the node does not know its members.
            let _ = node.query_members(&self.context);
        }
    }

    /// Processes log lines, starts queued nodes and reaps exited programs.
    fn poll_programs(&mut self) -> Result<(), Error> {
        if !self.switch.is_running() {
            return Err(Error::failed("the switch exited unexpectedly"));
        }
        if self.watchdog.has_fired() {
            let problem = "the programs exceeded their time limit and were killed";
            return Err(Error::failed(problem).hint("use fewer nodes"));
        }

        while let Ok(line) = self.lines.try_recv() {
            self.handle_log_line(&line)?;
        }
        self.start_next()?;

        if self.reaped_at.elapsed() >= REAP_INTERVAL {
            self.reaped_at = Instant::now();
            if let Some(meter) = &mut self.meter {
                meter.sample(&self.context.groups.leaders());
            }
            self.reap()?;
        }
        Ok(())
    }

    /// Collects exited programs and reports those that weren't asked to leave.
    fn reap(&mut self) -> Result<(), Error> {
        for node in &mut self.nodes {
            let Some(process) = &mut node.process else { continue };
            let Some(status) =
                process.poll_exit().map_err(|error| Error::system("cannot wait for a program", error))?
            else {
                continue;
            };

            info!(node = %node.id, %status, is_leaving = node.is_leaving, "program exited");
            node.process = None;
            node.has_ended = true;
            self.context.expected_nodes.fetch_sub(1, Ordering::Relaxed);
            if node.is_leaving {
                continue;
            }

            let name = &self.context.hosts[node.id.index()].name;
            let log = tail(&self.context.reader.file(name));
            let exit = describe_exit(status);
            let text = format!(
                "{name} exited unexpectedly ({exit}). Check the node logs for the cause, then rerun. Its \
                 log ends with:\n{log}"
            );
            let problem = Problem::new(Invalid, code::NODE_EXITED, text);
            if !self.has_booted {
                return Err(Error::failed(problem.text));
            }
            self.unexpected_exits.add(problem);
        }
        Ok(())
    }

    /// Simulates a machine crash by unplugging the node before killing it, so that peers see no TCP FIN or
    /// RST.
    fn crash(&mut self, id: NodeId) {
        self.switch.set_connected(id.index(), false);
        self.kill(id);
    }

    /// Kills a node's program, letting the kernel close its TCP connections.
    fn kill(&mut self, id: NodeId) {
        debug!(node = %id, "killing a program");
        self.waiting.retain(|waiting| *waiting != id);
        self.events.extend(self.suspicions.record_crash(self.now(), id));
        let node = &mut self.nodes[id.index()];
        node.process = None;
        if !std::mem::replace(&mut node.has_ended, true) {
            self.context.expected_nodes.fetch_sub(1, Ordering::Relaxed);
        }
    }

    fn run_command(&mut self, id: NodeId, command: Command) -> io::Result<()> {
        let node = &mut self.nodes[id.index()];
        let contacts = match command {
            Command::WarmBoot(boot) => boot.members[..1].to_vec(),
            Command::Join { seeds } => seeds,
            Command::Leave => {
                node.is_leaving = true;
                return match &self.context.recipe.leave {
                    Some(LeaveMethod::Command(command)) => node.spawn_command(&self.context, command),
                    Some(LeaveMethod::Signal(signal)) => {
                        if let Some(process) = &node.process {
                            process.send(*signal);
                        }
                        Ok(())
                    }
                    None => Ok(()),
                };
            }
            Command::Put { request_id, key, value } => {
                return node.write(&self.context, request_id, key, &value);
            }
            _ => return Ok(()),
        };

        node.peers = contacts.iter().map(|contact| contact.id).filter(|peer| *peer != id).collect();
        self.waiting.push_back(id);
        Ok(())
    }

    /// Sleeps and records the scheduling lag of this thread and the switch.
    fn sleep(&mut self, time: Duration) {
        let began = self.now();
        thread::sleep(time);
        let late = (self.now() - began).saturating_sub(time);
        self.stall_monitor.record(Stall { began, lasted: late });
        self.lag.record(late.max(self.switch.lateness()));
    }
}

impl Cluster for ProgramCluster {
    fn addresses(&self) -> Vec<SocketAddr> {
        self.context.hosts.iter().map(|host| SocketAddr::new(IpAddr::V4(host.address), 0)).collect()
    }

    fn now(&self) -> Time {
        Time::ZERO + self.context.epoch.elapsed()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), Error> {
        loop {
            self.poll_programs()?;
            let left = until - self.now();
            if left.is_zero() {
                return Ok(());
            }
            self.sleep(left.min(POLL_INTERVAL));
        }
    }

    fn act(&mut self, id: NodeId, action: Action) -> Result<(), Error> {
        let node = &mut self.nodes[id.index()];
        match action {
            Action::Command(command) => {
                return self
                    .run_command(id, command)
                    .map_err(|error| Error::system("cannot run a recipe command", error));
            }
            Action::Crash => self.crash(id),
            Action::Kill => self.kill(id),
            Action::Restart { .. } => {
                self.crash(id);
                self.nodes[id.index()] = self.nodes[id.index()].next_generation(self.nodes.len());
                self.context.expected_nodes.fetch_add(1, Ordering::Relaxed);
            }
            Action::Pause => {
                if let Some(process) = &node.process {
                    process.send(Signal::SIGSTOP);
                }
            }
            Action::Resume => {
                if let Some(process) = &node.process {
                    process.send(Signal::SIGCONT);
                }
            }
            Action::Impair { fault, impairment } => self.switch.impair(id.index(), fault, impairment),
            Action::Heal { fault } => self.switch.heal(id.index(), fault),
            // `variant` removes these faults from the scenario.
            Action::Block { .. } | Action::Unblock | Action::ClockRate(_) => {}
        }

        Ok(())
    }

    /// Generous, because a memberlist node that missed a join only learns of it from the next push/pull, a
    /// minute or two later.
    fn boot_timeout(&self, _: usize) -> Duration {
        BOOT_TIMEOUT
    }

    fn begin_usage(&mut self) {
        self.suspend_queries(true);
        self.has_booted = true;
        self.meter = Some(ProcessMeter::start(&program_pids()));
    }

    fn end_usage(&mut self, own: MachineUsage) -> MachineUsage {
        let mut report = self.meter.take().unwrap_or_default().stop(&program_pids(), own);
        // The programs were counted among the machine's other processes.
        let cores = thread::available_parallelism().map_or(1, usize::from) as f64;
        let fraction =
            (report.cpu_seconds - own.cpu_seconds) / (cores * own.wall_seconds).max(f64::MIN_POSITIVE);
        report.other_cpu_fraction = own.other_cpu_fraction.map(|other| (other - fraction).max(0.0));

        self.suspend_queries(false);
        self.query_members();
        report
    }

    fn has_unresolved_suspicions(&self) -> bool {
        self.suspicions.suspects(self.now()).any(|suspect| !self.nodes[suspect.index()].has_ended)
    }

    fn drain_events(&mut self, into: &mut dyn FnMut(TimedEvent)) {
        // An error is reported by a later call.
        let _ = self.poll_programs();
        for event in self.events.drain(..) {
            into(event);
        }
    }

    fn snapshot(&mut self) -> Result<CounterSnapshot, Error> {
        let counters_by_node =
            self.switch.counters_by_node().ok_or_else(|| Error::failed("the switch exited unexpectedly"))?;
        let mut nodes = Vec::new();
        for (node, traffic_counters) in self.nodes.iter().zip(counters_by_node) {
            let alive = node.view.alive_count();
            let crashed = node.has_ended;
            let own_bytes = Some(node.value_bytes.values().sum());
            nodes.push(NodeSnapshot {
                traffic_counters,
                alive,
                crashed,
                own_bytes,
                ..NodeSnapshot::default()
            });
        }

        let mut interface = InterfaceCounter { wire_bytes: 0, is_shared: false };
        let mut kernel_drops = 0;
        for host in &self.context.hosts {
            let counters = host.counters();
            let counters =
                counters.map_err(|error| Error::system("cannot read the kernel's counters", error))?;
            interface.wire_bytes += counters.received_bytes;
            kernel_drops += counters.dropped;
        }

        Ok(CounterSnapshot {
            nodes,
            lag: self.lag.clone(),
            stalls: self.stall_monitor.stalls().to_vec(),
            kernel_drops,
            interface: Some(interface),
            ..CounterSnapshot::default()
        })
    }

    fn inspect(&mut self, members: &[NodeId], writers: &[NodeId]) -> Result<Vec<Inspection>, Error> {
        let mut inspections = Vec::new();
        for node in self.running_nodes() {
            let mut statuses = Vec::new();
            let mut generations = Vec::new();
            for &member in members {
                let status = node.view.status(member);
                statuses.push(status);
                // Programs don't report generations, so assume the current one.
                generations.push(if status == Status::Alive {
                    self.nodes[member.index()].generation
                } else {
                    0
                });
            }

            inspections.push(Inspection {
                node: node.id,
                statuses,
                generations,
                versions: vec![0; writers.len()],
            });
        }

        Ok(inspections)
    }
}

impl Drop for ProgramCluster {
    fn drop(&mut self) {
        // Kill all programs at once, so that none declares the others dead.
        self.context.groups.kill();
        for node in &mut self.nodes {
            node.process = None;
        }
    }
}

/// Every process in the sandbox except init and this one, each of which has its own group.
fn program_pids() -> Vec<i32> {
    processes_in(|group| group != 1 && group != std::process::id().cast_signed())
}

fn describe_exit(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, signal) => format!("signal {}", signal.unwrap_or_default()),
    }
}
