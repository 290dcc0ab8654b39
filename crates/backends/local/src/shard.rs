use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    io, panic,
    rc::Rc,
    sync::{Arc, mpsc::SyncSender},
    time::Duration,
};

use rumormill_harness::{Action, BootStamps, Inspection, NodeSnapshot, Pulse, Stall, TimedEvent};
use rumormill_metrics::{Histogram, INITIAL_WRITE};
use rumormill_net::{NetworkConfig, QuicTemplate};
use rumormill_protocol::{Command, IpVersion, NodeId, Purpose, Time, stream};
use tokio::{
    net::UdpSocket,
    runtime::Builder,
    sync::{Notify, mpsc},
    task::{JoinSet, LocalSet, yield_now},
    time::{MissedTickBehavior, interval, sleep_until},
};

use crate::{
    BootGoal,
    node::LocalNode,
    port::{Numbers, Port},
    shard_state::{CONCURRENT_DIALERS, ShardState},
};

/// A write that has waited for its shard longer than this is lost. So the queue of requests stays short, whatever the rate of writes.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(1);

/// A late shard loses new writes while more bytes than this wait in the connections of its nodes. Otherwise each connection would fill its
/// own buffer of 16 MB.
const UNSENT_BYTES_MAX: usize = 16 << 20;
/// The shortest time between two counts of these bytes.
const UNSENT_COUNT_INTERVAL: Duration = Duration::from_millis(50);

/// Requests from the cluster to a shard. `index` is the position of a node in the shard.
pub(crate) enum ShardRequest {
    Act { index: usize, action: Action, sent_at: Time },
    Ask(Question),
}

/// Requests that have an answer.
pub(crate) enum Question {
    Events(SyncSender<Vec<TimedEvent>>),
    CounterSnapshot(SyncSender<ShardSnapshot>),
    BootStamps(SyncSender<Vec<BootStamps>>),
    SentBytes { ip: IpVersion, reply: SyncSender<Vec<u64>> },
    Inspect { members: Arc<[NodeId]>, writers: Arc<[NodeId]>, reply: SyncSender<Vec<Inspection>> },
}

/// The counters of a shard.
pub(crate) struct ShardSnapshot {
    /// In the order of the nodes' positions.
    pub(crate) nodes: Vec<NodeSnapshot>,
    pub(crate) lag: Histogram,
    pub(crate) stalls: Vec<Stall>,
}

/// The data that all nodes share.
pub(crate) struct ClusterContext {
    pub(crate) template: QuicTemplate,
    pub(crate) boot_goal: Option<BootGoal>,
    pub(crate) network: Arc<NetworkConfig>,
    /// All nodes by their addresses.
    pub(crate) numbers: Arc<Numbers>,
}

/// Runs the nodes of a shard on this thread until `requests` closes. Each node has its own task. `ready`
/// receives the result of the start.
pub(crate) fn run(
    context: Arc<ClusterContext>,
    sockets: Vec<(NodeId, std::net::UdpSocket)>,
    requests: mpsc::UnboundedReceiver<ShardRequest>,
    ready: &SyncSender<io::Result<()>>,
) {
    let runtime = match Builder::new_current_thread().enable_io().enable_time().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            // Sending fails only if the start was already cancelled.
            let _ = ready.send(Err(error));
            return;
        }
    };
    let tasks = LocalSet::new();
    tasks.block_on(&runtime, async {
        match Shard::new(context, sockets, requests) {
            Ok(shard) => {
                let _ = ready.send(Ok(()));
                Rc::new(shard).serve().await;
            }
            Err(error) => {
                let _ = ready.send(Err(error));
            }
        }
    });
}

/// The nodes of one thread. Each node has a task that waits for its packets and timeouts.
///
/// Requests of the cluster come first: each task handles the waiting ones after its own work. Otherwise they would wait until the runtime
/// has polled all busy nodes.
struct Shard {
    context: Arc<ClusterContext>,
    nodes: Vec<NodeTask>,
    state: RefCell<ShardState>,
    requests: RefCell<mpsc::UnboundedReceiver<ShardRequest>>,
    unsent: Cell<UnsentCount>,
    /// Writes that the shard did not pass to their nodes, because it was overloaded.
    lost_writes: Cell<u64>,
}

/// The bytes that waited in the connections of all nodes at one time.
#[derive(Clone, Copy, Default)]
struct UnsentCount {
    at: Time,
    bytes: usize,
}

struct NodeTask {
    node: RefCell<LocalNode>,
    /// Notified if the deadline may have changed.
    deadline_changed: Notify,
}

impl Shard {
    fn new(
        context: Arc<ClusterContext>,
        sockets: Vec<(NodeId, std::net::UdpSocket)>,
        requests: mpsc::UnboundedReceiver<ShardRequest>,
    ) -> io::Result<Self> {
        let ClusterContext { template, boot_goal, network, numbers } = &*context;
        let mut nodes = Vec::new();
        for (index, (id, socket)) in sockets.into_iter().enumerate() {
            let seed = stream(template.seed, Purpose::Network, Some(id));
            let socket = UdpSocket::from_std(socket)?;
            let port = Port::new(socket, network.clone(), id, seed, numbers.clone());
            let node = RefCell::new(LocalNode::new(index, port, template, id));
            nodes.push(NodeTask { node, deadline_changed: Notify::new() });
        }
        let state = RefCell::new(ShardState::new(*boot_goal));
        Ok(Self {
            context,
            nodes,
            state,
            requests: RefCell::new(requests),
            unsent: Cell::default(),
            lost_writes: Cell::new(0),
        })
    }

    fn now(&self) -> Time {
        Time::ZERO + self.context.template.epoch.elapsed()
    }

    async fn serve(self: Rc<Self>) {
        let mut tasks = JoinSet::new();
        for index in 0..self.nodes.len() {
            tasks.spawn_local(Rc::clone(&self).run_node(index));
        }
        let room = self.state.borrow().dial_capacity_signal();
        let mut beats = interval(Pulse::EVERY);
        beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                request = poll_fn(|task| self.requests.borrow_mut().poll_recv(task)) => match request {
                    Some(request) => self.handle(request),
                    None => break,
                },
                _ = beats.tick() => self.state.borrow_mut().pulse.beat(self.now()),
                () = room.notified() => {
                    self.dial();
                    yield_now().await;
                }
                // A task ends only with its shard or by a panic. The panic must be reported.
                Some(Err(ended)) = tasks.join_next() => panic::resume_unwind(ended.into_panic()),
            }
        }
        tracing::debug!(nodes = self.nodes.len(), lost_writes = self.lost_writes.get(), "a thread ends");
    }

    /// Wakes one node for packets and timeouts as long as the shard runs.
    async fn run_node(self: Rc<Self>, index: usize) {
        let far = Duration::from_secs(86_400 * 365);
        let epoch = self.context.template.epoch;
        let task = &self.nodes[index];
        let socket = task.node.borrow().socket().clone();
        let mut armed = None;
        let mut alarm = std::pin::pin!(sleep_until((epoch + far).into()));
        loop {
            let deadline = task.node.borrow().deadline();
            let reads = task.node.borrow().reads();
            if deadline != armed {
                let after = deadline.map_or(far, |deadline| deadline - Time::ZERO);
                alarm.as_mut().reset((epoch + after.min(far)).into());
                armed = deadline;
            }
            tokio::select! {
                // An error appears again when the socket is read.
                _ = socket.readable(), if reads => {}
                () = &mut alarm => {}
                () = task.deadline_changed.notified() => {}
            }
            let has_unread = task.node.borrow_mut().wake(self.now(), &mut self.state.borrow_mut());
            self.handle_waiting_requests();
            // A socket that stays readable never suspends this task, so the other nodes would starve.
            if has_unread {
                yield_now().await;
            }
        }
    }

    /// Handles the requests that wait now. Later ones must not keep the nodes from their work for ever.
    fn handle_waiting_requests(&self) {
        let waiting = self.requests.borrow().len();
        for _ in 0..waiting {
            let Ok(request) = self.requests.borrow_mut().try_recv() else { return };
            self.handle(request);
        }
    }

    fn handle(&self, request: ShardRequest) {
        match request {
            ShardRequest::Act { index, action, sent_at } => {
                let now = self.now();
                if is_scheduled_write(&action)
                    && (now.since(sent_at) > WRITE_WAIT_MAX || self.is_congested(now))
                {
                    self.lost_writes.set(self.lost_writes.get() + 1);
                    return;
                }
                let task = &self.nodes[index];
                task.node.borrow_mut().handle(
                    now,
                    &self.context.template,
                    action,
                    &mut self.state.borrow_mut(),
                );
                task.deadline_changed.notify_one();
            }
            ShardRequest::Ask(question) => self.answer(question),
        }
    }

    /// Whether messages pile up because the thread is too slow. They also wait for slow links and paused peers, but then it is not late.
    fn is_congested(&self, now: Time) -> bool {
        if !self.state.borrow().is_late() {
            return false;
        }
        if now.since(self.unsent.get().at) >= UNSENT_COUNT_INTERVAL {
            let bytes = self.nodes.iter().map(|task| task.node.borrow().unsent_bytes()).sum();
            self.unsent.set(UnsentCount { at: now, bytes });
        }
        self.unsent.get().bytes > UNSENT_BYTES_MAX
    }

    /// Lets some nodes dial while dials are allowed. The node that has waited longest is first.
    fn dial(&self) {
        for _ in 0..CONCURRENT_DIALERS {
            let Some(index) = self.next_dialer() else { return };
            let task = &self.nodes[index];
            task.node.borrow_mut().dial(self.now(), &mut self.state.borrow_mut());
            task.deadline_changed.notify_one();
        }
        self.state.borrow().dial_capacity_signal().notify_one();
    }

    fn next_dialer(&self) -> Option<usize> {
        let mut state = self.state.borrow_mut();
        if state.may_dial() { state.dialers.pop_front() } else { None }
    }

    fn answer(&self, question: Question) {
        // Sending fails only if the cluster is shutting down.
        match question {
            Question::Events(reply) => {
                let _ = reply.send(std::mem::take(&mut self.state.borrow_mut().events));
            }
            Question::CounterSnapshot(reply) => {
                let now = self.now();
                let nodes = self.nodes.iter().map(|task| task.node.borrow().snapshot(now)).collect();
                let mut state = self.state.borrow_mut();
                // This includes a stall that has just ended.
                state.pulse.beat(now);
                let lag = state.lag.clone();
                let stalls = state.pulse.stalls().to_vec();
                let _ = reply.send(ShardSnapshot { nodes, lag, stalls });
            }
            Question::BootStamps(reply) => {
                let _ = reply.send(self.nodes.iter().map(|task| task.node.borrow().boot_stamps).collect());
            }
            Question::SentBytes { ip, reply } => {
                let now = self.now();
                let sent = self
                    .nodes
                    .iter()
                    .map(|task| task.node.borrow().snapshot(now).traffic_counters.wire_bytes(ip));
                let _ = reply.send(sent.collect());
            }
            Question::Inspect { members, writers, reply } => {
                let nodes = self.nodes.iter().map(|task| task.node.borrow());
                let _ =
                    reply.send(nodes.filter_map(|node| node.lifecycle.inspect(&members, &writers)).collect());
            }
        }
    }
}

/// Whether an action is a write of the workload. The initial writes of a node belong to its start, and are never lost.
const fn is_scheduled_write(action: &Action) -> bool {
    matches!(
        action,
        Action::Command(Command::Put { number, .. } | Command::Delete { number, .. }) if *number != INITIAL_WRITE
    )
}
