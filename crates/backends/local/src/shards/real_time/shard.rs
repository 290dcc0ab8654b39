//! The event loop of a real-time shard.
//!
//! A shard is a thread and the subset of nodes that it runs.

use std::{
    collections::VecDeque,
    future::poll_fn,
    io,
    pin::pin,
    sync::{Arc, mpsc::SyncSender},
    time::Duration,
};

use rumormill_coordinator::{Action, StallMonitor, thread_cpu_time};
use rumormill_protocol::{Command, Time};
use rumormill_recorder::INITIAL_WRITE;
use tokio::{
    runtime::Builder,
    sync::mpsc::{UnboundedReceiver, error::TryRecvError},
    task::{coop::unconstrained, yield_now},
    time::{Instant, sleep_until},
};

use crate::{
    io::ReceiveMode,
    shards::{
        ClusterContext, ShardCounters, ShardRequest, node::LocalNode, query::NodeQuery, state::ShardState,
        wakeups::Wakeups,
    },
};

/// Time budget per loop iteration, once for waking nodes and once for queries.
const TURN: Duration = Duration::from_millis(1);

/// A busy loop yields to tokio at least this often, so that new packets are noticed.
const YIELD_INTERVAL: Duration = Duration::from_millis(2);

/// The number of nodes that may start to dial in one turn.
const DIALERS_PER_TURN: usize = 8;

/// Writes queued for longer than this are shed, which bounds the request queue at any write rate.
const MAX_WRITE_WAIT: Duration = Duration::from_secs(1);

/// A lagging shard sheds new writes while its nodes' send backlog exceeds this. Otherwise, every connection
/// would fill its own 16 MB buffer.
const MAX_UNSENT_BYTES: usize = 16 << 20;
/// Minimum interval between backlog measurements.
const UNSENT_COUNT_INTERVAL: Duration = Duration::from_millis(50);

/// Runs a shard on this thread until `requests` closes. `ready` receives the startup result.
pub(super) fn run(
    context: Arc<ClusterContext>,
    number: usize,
    requests: UnboundedReceiver<ShardRequest>,
    ready: &SyncSender<io::Result<()>>,
) {
    // Sending fails only if startup was canceled.
    let outcome = Builder::new_current_thread().enable_io().enable_time().build().and_then(|runtime| {
        // The loop does its own time slicing, so opt out of tokio's cooperative budget.
        runtime.block_on(unconstrained(async {
            let shard = Shard::new(context, number)?;
            let _ = ready.send(Ok(()));
            shard.serve(requests).await;
            Ok(())
        }))
    });

    if outcome.is_err() {
        let _ = ready.send(outcome);
    }
}

/// The nodes of one thread, all driven by a single task.
///
/// Each iteration handles the cluster's requests first, so they never queue behind every busy node.
struct Shard {
    context: Arc<ClusterContext>,
    nodes: Vec<LocalNode>,
    state: ShardState,
    wakeups: Wakeups,
    queries: VecDeque<Box<dyn NodeQuery>>,
    /// Number of nodes that the front query has visited.
    visited: usize,
    unsent: UnsentCount,
    /// Writes dropped because the shard was overloaded.
    shed_writes: u64,
}

/// A cached measurement of the shard's send backlog.
#[derive(Clone, Copy, Default)]
struct UnsentCount {
    at: Time,
    bytes: usize,
}

impl Shard {
    fn new(context: Arc<ClusterContext>, number: usize) -> io::Result<Self> {
        let wakeups = Wakeups::new(context.members(number).len());
        let mut nodes = Vec::new();
        for (index, id) in context.members(number).enumerate() {
            nodes.push(
                context
                    .node(id, ReceiveMode::polled(context.socket(id).clone(), wakeups.socket_waker(index))?),
            );
        }

        let state = ShardState::new(context.boot_goal.clone());
        let unsent = UnsentCount::default();
        Ok(Self {
            context,
            nodes,
            state,
            wakeups,
            queries: VecDeque::new(),
            visited: 0,
            unsent,
            shed_writes: 0,
        })
    }

    fn now(&self) -> Time {
        Time::ZERO + self.context.template.epoch.elapsed()
    }

    async fn serve(mut self, mut requests: UnboundedReceiver<ShardRequest>) {
        let epoch = Instant::from(self.context.template.epoch);
        let mut alarm = pin!(sleep_until(epoch));
        let mut yielded_at = Time::ZERO;

        while self.handle_waiting(&mut requests) {
            self.turn();
            let now = self.now();

            // tokio only polls for I/O when this task yields, and under a steady stream of requests the
            // `select!` below never does.
            if self.has_work() || now.since(yielded_at) >= YIELD_INTERVAL {
                yielded_at = now;
                yield_now().await;
                continue;
            }

            let next_beat = now + StallMonitor::HEARTBEAT_INTERVAL;
            let deadline = self.wakeups.next_deadline().map_or(next_beat, |timer| timer.min(next_beat));
            let wake_at = epoch + (deadline - Time::ZERO);
            if wake_at != alarm.deadline() {
                alarm.as_mut().reset(wake_at);
            }

            tokio::select! {
                biased;
                () = poll_fn(|task| self.wakeups.poll_sockets(task)) => {}
                () = &mut alarm => {}
                request = requests.recv() => match request {
                    Some(request) => self.handle(request),
                    None => break,
                },
            }
        }

        tracing::debug!(nodes = self.nodes.len(), shed_writes = self.shed_writes, "shard stopped");
    }

    /// Handles only the requests already queued, so that new ones can't starve the nodes. Returns `false`
    /// once the cluster is gone.
    fn handle_waiting(&mut self, requests: &mut UnboundedReceiver<ShardRequest>) -> bool {
        for _ in 0..=requests.len() {
            match requests.try_recv() {
                Ok(request) => self.handle(request),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => return false,
            }
        }
        true
    }

    fn turn(&mut self) {
        let began = self.now();
        self.state.stall_monitor.beat(began);
        self.wakeups.collect(began);

        let mut now = began;
        while now < began + TURN
            && let Some(index) = self.wakeups.pop()
        {
            self.nodes[index].wake(now, &mut self.state);
            self.finish(index);
            now = self.now();
        }

        self.dial();
        self.continue_query();
    }

    fn has_work(&self) -> bool {
        self.wakeups.has_queued_nodes() || self.state.has_next_dialer() || !self.queries.is_empty()
    }

    /// Flushes a node's packets and rearms its timer.
    fn finish(&mut self, index: usize) {
        let deadline = self.nodes[index].finish(&mut self.state);
        self.wakeups.set_deadline(index, deadline);
    }

    fn handle(&mut self, request: ShardRequest) {
        // Sending fails only if the cluster is shutting down.
        match request {
            ShardRequest::Act { index, action, sent_at } => self.act(index, action, sent_at),
            ShardRequest::Events(reply) => {
                let _ = reply.send(self.state.take_events());
            }
            ShardRequest::Counters(reply) => {
                // Update the stall monitor first, to include a stall that has just ended.
                let now = self.now();
                self.state.stall_monitor.beat(now);
                let stalls = self.state.stall_monitor.stalls().to_vec();
                let lag = self.state.lag.clone().unwrap_or_default();
                let _ = reply.send(ShardCounters {
                    lag,
                    stalls,
                    cpu_time: thread_cpu_time(),
                    ..ShardCounters::default()
                });
            }
            ShardRequest::NodeQuery(node_query) => self.queries.push_back(node_query),
        }
    }

    fn act(&mut self, index: usize, action: Action, sent_at: Time) {
        let now = self.now();
        if is_scheduled_write(&action) && (now.since(sent_at) > MAX_WRITE_WAIT || self.is_congested(now)) {
            self.shed_writes += 1;
            return;
        }

        // A fault action may let the node read its socket again.
        if !matches!(action, Action::Command(_)) {
            self.wakeups.push(index);
        }
        self.nodes[index].handle(now, &self.context.template, action, &mut self.state);
        self.finish(index);
    }

    /// Whether messages are piling up because this thread is too slow. Slow links and paused peers also cause
    /// a backlog, but no timer lag.
    fn is_congested(&mut self, now: Time) -> bool {
        if !self.state.is_late() {
            return false;
        }
        if now.since(self.unsent.at) >= UNSENT_COUNT_INTERVAL {
            self.unsent =
                UnsentCount { at: now, bytes: self.nodes.iter().map(LocalNode::unsent_bytes).sum() };
        }
        self.unsent.bytes > MAX_UNSENT_BYTES
    }

    /// Lets throttled nodes dial in FIFO order while the limit allows.
    fn dial(&mut self) {
        for _ in 0..DIALERS_PER_TURN {
            if !self.state.may_dial() {
                return;
            }
            let Some(index) = self.state.dialers.pop_front() else { return };
            let now = self.now();
            self.nodes[index].dial(now, &mut self.state);
            self.finish(index);
        }
    }

    fn continue_query(&mut self) {
        let Some(mut node_query) = self.queries.pop_front() else { return };

        let end = self.now() + TURN;
        while let Some(node) = self.nodes.get(self.visited) {
            let now = self.now();
            node_query.visit(now, node);
            self.visited += 1;
            if now >= end {
                self.queries.push_front(node_query);
                return;
            }
        }

        self.visited = 0;
        node_query.finish();
    }
}

/// Whether `action` is a workload write. Initial writes are part of a node's startup and are never shed.
const fn is_scheduled_write(action: &Action) -> bool {
    matches!(
        action,
        Action::Command(Command::Put { request_id, .. } | Command::Delete { request_id, .. })
            if *request_id != INITIAL_WRITE
    )
}
