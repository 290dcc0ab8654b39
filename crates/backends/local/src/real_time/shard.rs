//! The loop that drives all nodes of one thread.

use std::{
    collections::VecDeque,
    future::poll_fn,
    io,
    pin::pin,
    sync::{Arc, mpsc::SyncSender},
    time::Duration,
};

use rumormill_harness::{Action, StallMonitor, thread_cpu_time};
use rumormill_metrics::INITIAL_WRITE;
use rumormill_protocol::{Command, Time};
use tokio::{
    runtime::Builder,
    sync::mpsc::{UnboundedReceiver, error::TryRecvError},
    task::{coop::unconstrained, yield_now},
    time::{Instant, sleep_until},
};

use crate::{
    node::LocalNode,
    port::Reader,
    query::NodeQuery,
    shard_state::ShardState,
    shards::{ClusterContext, ShardCounters, ShardRequest},
    wakeups::Wakeups,
};

/// The longest time for which one turn of the loop wakes nodes, and for which it continues a survey.
const TURN: Duration = Duration::from_millis(1);

/// The longest time for which a loop that never sleeps does not look for new packets.
const YIELD_INTERVAL: Duration = Duration::from_millis(2);

/// The number of nodes that may start to dial in one turn.
const DIALERS_PER_TURN: usize = 8;

/// A write that has waited for its shard longer than this is lost.
/// So the queue of requests stays short, whatever the rate of writes.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(1);

/// A late shard loses new writes while more bytes than this wait in the connections of its nodes.
/// Otherwise each connection would fill its own buffer of 16 MB.
const UNSENT_BYTES_MAX: usize = 16 << 20;
/// The shortest time between two counts of these bytes.
const UNSENT_COUNT_INTERVAL: Duration = Duration::from_millis(50);

/// Runs the nodes of a shard on this thread until `requests` closes. `ready` receives the result of the start.
pub(super) fn run(
    context: Arc<ClusterContext>,
    number: usize,
    requests: UnboundedReceiver<ShardRequest>,
    ready: &SyncSender<io::Result<()>>,
) {
    // Sending fails only if the start was already cancelled.
    let outcome = Builder::new_current_thread().enable_io().enable_time().build().and_then(|runtime| {
        // The loop shares its time itself, so tokio must not interrupt it after some sockets.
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

/// The nodes of one thread. One task drives all of them in turns.
///
/// Each turn begins with the requests of the cluster. So they never wait for all busy nodes.
struct Shard {
    context: Arc<ClusterContext>,
    nodes: Vec<LocalNode>,
    state: ShardState,
    wakeups: Wakeups,
    surveys: VecDeque<Box<dyn NodeQuery>>,
    /// The number of nodes that the first survey has visited.
    surveyed: usize,
    unsent: UnsentCount,
    /// Writes that the shard did not pass to their nodes, because it was overloaded.
    lost_writes: u64,
}

/// The bytes that waited in the connections of all nodes at one time.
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
                context.node(id, Reader::polled(context.socket(id).clone(), wakeups.socket_waker(index))?),
            );
        }
        let state = ShardState::new(context.boot_goal);
        let unsent = UnsentCount::default();
        Ok(Self {
            context,
            nodes,
            state,
            wakeups,
            surveys: VecDeque::new(),
            surveyed: 0,
            unsent,
            lost_writes: 0,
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
            // tokio asks the kernel for readable sockets only while this task waits.
            // With many requests, the `select!` below never waits.
            if self.has_work() || now.since(yielded_at) >= YIELD_INTERVAL {
                yielded_at = now;
                yield_now().await;
                continue;
            }
            let next_beat = now + StallMonitor::EVERY;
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
        tracing::debug!(nodes = self.nodes.len(), lost_writes = self.lost_writes, "a thread ends");
    }

    /// Handles only the requests that wait now, so that new requests cannot starve the nodes.
    /// Returns whether the cluster still exists.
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
        self.wakeups.has_queued_nodes() || self.state.has_next_dialer() || !self.surveys.is_empty()
    }

    /// Sends the last packets of a node that has acted, and sets its timer.
    fn finish(&mut self, index: usize) {
        let deadline = self.nodes[index].finish(&mut self.state);
        self.wakeups.set_deadline(index, deadline);
    }

    fn handle(&mut self, request: ShardRequest) {
        // Sending fails only if the cluster is shutting down.
        match request {
            ShardRequest::Act { index, action, sent_at } => self.act(index, action, sent_at),
            ShardRequest::Events(reply) => {
                let _ = reply.send(std::mem::take(&mut self.state.events));
            }
            ShardRequest::Counters(reply) => {
                // This includes a stall that has just ended.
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
            ShardRequest::NodeQuery(node_query) => self.surveys.push_back(node_query),
        }
    }

    fn act(&mut self, index: usize, action: Action, sent_at: Time) {
        let now = self.now();
        if is_scheduled_write(&action) && (now.since(sent_at) > WRITE_WAIT_MAX || self.is_congested(now)) {
            self.lost_writes += 1;
            return;
        }
        // After a fault, a node may read its socket again.
        if !matches!(action, Action::Command(_)) {
            self.wakeups.push(index);
        }
        self.nodes[index].handle(now, &self.context.template, action, &mut self.state);
        self.finish(index);
    }

    /// Whether messages pile up because the thread is too slow.
    /// Messages also wait for slow links and paused peers, but the thread is not late in those cases.
    fn is_congested(&mut self, now: Time) -> bool {
        if !self.state.is_late() {
            return false;
        }
        if now.since(self.unsent.at) >= UNSENT_COUNT_INTERVAL {
            self.unsent =
                UnsentCount { at: now, bytes: self.nodes.iter().map(LocalNode::unsent_bytes).sum() };
        }
        self.unsent.bytes > UNSENT_BYTES_MAX
    }

    /// Lets some nodes dial while dials are allowed. The node that has waited longest is first.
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
        let Some(mut node_query) = self.surveys.pop_front() else { return };
        let end = self.now() + TURN;
        while let Some(node) = self.nodes.get(self.surveyed) {
            let now = self.now();
            node_query.visit(now, node);
            self.surveyed += 1;
            if now >= end {
                self.surveys.push_front(node_query);
                return;
            }
        }
        self.surveyed = 0;
        node_query.finish();
    }
}

/// Whether an action is a write of the workload. The initial writes of a node belong to its start, and are never lost.
const fn is_scheduled_write(action: &Action) -> bool {
    matches!(
        action,
        Action::Command(Command::Put { number, .. } | Command::Delete { number, .. }) if *number != INITIAL_WRITE
    )
}
