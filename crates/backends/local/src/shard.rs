use std::{
    cell::RefCell,
    io, panic,
    rc::Rc,
    sync::{Arc, mpsc::SyncSender},
    time::{Duration, Instant},
};

use rumormill_harness::{Action, Inspection, NodeSnapshot, Pulse, Stall, TimedEvent};
use rumormill_metrics::Histogram;
use rumormill_net::{NetworkConfig, QuicTemplate};
use rumormill_protocol::{IpVersion, NodeId, Purpose, Time, stream};
use tokio::{
    net::UdpSocket,
    runtime::Builder,
    sync::{Notify, mpsc},
    task::{JoinSet, LocalSet},
    time::{MissedTickBehavior, interval, sleep_until},
};

use crate::{
    node::LocalNode,
    port::{Numbers, Port},
    shard_state::{DIALERS_AT_ONCE, ShardState},
};

/// Requests from the cluster to a shard. `place` is the position of a node in the shard.
pub(crate) enum ShardRequest {
    Act { index: usize, action: Action },
    Ask(Question),
}

/// Requests that have an answer.
pub(crate) enum Question {
    Events(SyncSender<Vec<TimedEvent>>),
    CounterSnapshot(SyncSender<ShardSnapshot>),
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
    pub(crate) network: Arc<NetworkConfig>,
    /// All nodes by their addresses.
    pub(crate) numbers: Arc<Numbers>,
}

/// Runs the nodes of a shard on this thread until `requests` closes. Each node has its own task. `ready`
/// receives the result of the start.
pub(crate) fn run(
    common: Arc<ClusterContext>,
    sockets: Vec<(NodeId, std::net::UdpSocket)>,
    requests: mpsc::Receiver<ShardRequest>,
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
        match Shard::new(common, sockets) {
            Ok(shard) => {
                let _ = ready.send(Ok(()));
                shard.serve(requests).await;
            }
            Err(error) => {
                let _ = ready.send(Err(error));
            }
        }
    });
}

/// The nodes of one thread. An action takes effect immediately, in the task that handles the request. The
/// node's own task waits for packets and timeouts.
struct Shard {
    common: Arc<ClusterContext>,
    nodes: Vec<Rc<NodeTask>>,
    state: Rc<RefCell<ShardState>>,
}

struct NodeTask {
    node: RefCell<LocalNode>,
    /// Notified if the deadline may have changed.
    moved: Notify,
}

impl Shard {
    fn new(common: Arc<ClusterContext>, sockets: Vec<(NodeId, std::net::UdpSocket)>) -> io::Result<Self> {
        let ClusterContext { template, network, numbers } = &*common;
        let mut nodes = Vec::new();
        for (index, (id, socket)) in sockets.into_iter().enumerate() {
            let seed = stream(template.seed, Purpose::Network, Some(id));
            let socket = UdpSocket::from_std(socket)?;
            let port = Port::new(socket, network.clone(), id, seed, numbers.clone());
            let node = RefCell::new(LocalNode::new(index, port, template, id));
            nodes.push(Rc::new(NodeTask { node, moved: Notify::new() }));
        }
        Ok(Self { common, nodes, state: Rc::new(RefCell::new(ShardState::new())) })
    }

    fn now(&self) -> Time {
        now(self.common.template.epoch)
    }

    async fn serve(self, mut requests: mpsc::Receiver<ShardRequest>) {
        let mut tasks = JoinSet::new();
        for index in &self.nodes {
            tasks.spawn_local(attend(self.common.template.epoch, index.clone(), self.state.clone()));
        }
        let room = self.state.borrow().room();
        let mut beats = interval(Pulse::EVERY);
        beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                request = requests.recv() => match request {
                    Some(ShardRequest::Act { index, action }) => self.act(index, action),
                    Some(ShardRequest::Ask(question)) => self.answer(question),
                    None => return,
                },
                _ = beats.tick() => self.state.borrow_mut().pulse.beat(self.now()),
                () = room.notified() => {
                    self.dial();
                    tokio::task::yield_now().await;
                }
                // A task ends only with its shard or by a panic. The panic must be reported.
                Some(Err(ended)) = tasks.join_next() => panic::resume_unwind(ended.into_panic()),
            }
        }
    }

    /// Lets some nodes dial while dials are allowed. The node that has waited longest is first.
    fn dial(&self) {
        for _ in 0..DIALERS_AT_ONCE {
            let Some(index) = self.next_dialer() else { return };
            let index = &self.nodes[index];
            index.node.borrow_mut().dial(self.now(), &mut self.state.borrow_mut());
            index.moved.notify_one();
        }
        self.state.borrow().room().notify_one();
    }

    fn next_dialer(&self) -> Option<usize> {
        let mut state = self.state.borrow_mut();
        if state.may_dial() { state.dialers.pop_front() } else { None }
    }

    fn act(&self, index: usize, action: Action) {
        let index = &self.nodes[index];
        index.node.borrow_mut().handle(
            self.now(),
            &self.common.template,
            action,
            &mut self.state.borrow_mut(),
        );
        index.moved.notify_one();
    }

    fn answer(&self, question: Question) {
        // Sending fails only if the cluster is shutting down.
        match question {
            Question::Events(reply) => {
                let _ = reply.send(std::mem::take(&mut self.state.borrow_mut().events));
            }
            Question::CounterSnapshot(reply) => {
                let now = self.now();
                let nodes = self.nodes.iter().map(|index| index.node.borrow().snapshot(now)).collect();
                let mut state = self.state.borrow_mut();
                // This includes a stall that has just ended.
                state.pulse.beat(now);
                let lag = state.lag.clone();
                let stalls = state.pulse.stalls().to_vec();
                let _ = reply.send(ShardSnapshot { nodes, lag, stalls });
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
                let nodes = self.nodes.iter().map(|index| index.node.borrow());
                let _ = reply.send(nodes.filter_map(|node| node.life.inspect(&members, &writers)).collect());
            }
        }
    }
}

/// Wakes one node for packets and timeouts as long as the shard runs.
async fn attend(epoch: Instant, index: Rc<NodeTask>, state: Rc<RefCell<ShardState>>) {
    let far = Duration::from_secs(86_400 * 365);
    let socket = index.node.borrow().socket().clone();
    let mut armed = None;
    let mut alarm = std::pin::pin!(sleep_until((epoch + far).into()));
    loop {
        let (deadline, reads) = {
            let node = index.node.borrow();
            (node.deadline(), node.reads())
        };
        if deadline != armed {
            let after = deadline.map_or(far, |deadline| deadline - Time::ZERO);
            alarm.as_mut().reset((epoch + after.min(far)).into());
            armed = deadline;
        }
        tokio::select! {
            // An error appears again when the socket is read.
            _ = socket.readable(), if reads => {}
            () = &mut alarm => {}
            () = index.moved.notified() => {}
        }
        index.node.borrow_mut().wake(now(epoch), &mut state.borrow_mut());
    }
}

fn now(epoch: Instant) -> Time {
    Time::ZERO + epoch.elapsed()
}
