//! A shard's run queue and timers.
//!
//! A shard is a thread and the subset of nodes that it runs.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
};

use parking_lot::Mutex;
use rumormill_protocol::Time;

/// Tracks which nodes have work to do, by their index in the shard.
///
/// Packets and timers share one FIFO queue, so timer lag also reflects how long packets wait.
pub(crate) struct Wakeups {
    queue: VecDeque<usize>,
    is_queued: Vec<bool>,
    timers: BTreeSet<(Time, usize)>,
    /// The entry of each node in `timers`.
    deadlines: Vec<Option<Time>>,
    readable: Arc<Mutex<Readable>>,
}

/// The nodes whose sockets tokio has found readable.
#[derive(Default)]
struct Readable {
    nodes: Vec<usize>,
    /// The shard task's waker, set while it sleeps.
    task: Option<Waker>,
}

struct SocketWaker {
    node: usize,
    readable: Arc<Mutex<Readable>>,
}

impl Wakeups {
    /// All nodes start out queued, because a socket's waker is only registered by its first read.
    pub(crate) fn new(nodes: usize) -> Self {
        Self {
            queue: (0..nodes).collect(),
            is_queued: vec![true; nodes],
            timers: BTreeSet::new(),
            deadlines: vec![None; nodes],
            readable: Arc::default(),
        }
    }

    /// Returns a waker that marks `node` as readable.
    pub(crate) fn socket_waker(&self, node: usize) -> Waker {
        Arc::new(SocketWaker { node, readable: self.readable.clone() }).into()
    }

    /// Replaces the timer of a node.
    pub(crate) fn set_deadline(&mut self, node: usize, deadline: Option<Time>) {
        let old = std::mem::replace(&mut self.deadlines[node], deadline);
        if old == deadline {
            return;
        }
        if let Some(old) = old {
            self.timers.remove(&(old, node));
        }
        self.timers.extend(deadline.map(|deadline| (deadline, node)));
    }

    pub(crate) fn next_deadline(&self) -> Option<Time> {
        self.timers.first().map(|&(deadline, _)| deadline)
    }

    /// Queues the nodes that have packets or an expired timer.
    pub(crate) fn collect(&mut self, now: Time) {
        let readable = self.readable.clone();
        for node in readable.lock().nodes.drain(..) {
            self.push(node);
        }
        while let Some(&(deadline, node)) = self.timers.first()
            && deadline <= now
        {
            self.set_deadline(node, None);
            self.push(node);
        }
    }

    /// Queues a node unless it is already queued.
    pub(crate) fn push(&mut self, node: usize) {
        if !std::mem::replace(&mut self.is_queued[node], true) {
            self.queue.push_back(node);
        }
    }

    /// Removes the node that has waited longest.
    pub(crate) fn pop(&mut self) -> Option<usize> {
        let node = self.queue.pop_front()?;
        self.is_queued[node] = false;
        Some(node)
    }

    pub(crate) fn has_queued_nodes(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Ready if a socket is readable.
    pub(crate) fn poll_sockets(&self, task: &Context<'_>) -> Poll<()> {
        let mut readable = self.readable.lock();
        if !readable.nodes.is_empty() {
            return Poll::Ready(());
        }
        readable.task = Some(task.waker().clone());
        Poll::Pending
    }
}

impl Wake for SocketWaker {
    fn wake(self: Arc<Self>) {
        let mut readable = self.readable.lock();
        readable.nodes.push(self.node);
        if let Some(task) = readable.task.take() {
            task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn woken(wakeups: &mut Wakeups, now: Time) -> Vec<usize> {
        wakeups.collect(now);
        std::iter::from_fn(|| wakeups.pop()).collect()
    }

    #[test]
    fn a_node_wakes_once_for_its_last_deadline_and_never_early() {
        let mut wakeups = Wakeups::new(3);
        assert_eq!(woken(&mut wakeups, Time(0)), [0, 1, 2]);
        for (node, deadline) in [(0, Some(5)), (1, Some(5)), (2, Some(7)), (0, Some(9)), (1, None)] {
            wakeups.set_deadline(node, deadline.map(Time));
        }
        assert!(woken(&mut wakeups, Time(6)).is_empty());
        assert_eq!(woken(&mut wakeups, Time(9)), [2, 0]);
        assert_eq!(wakeups.next_deadline(), None);
    }

    #[test]
    fn a_timer_waits_behind_earlier_packets() {
        let mut wakeups = Wakeups::new(3);
        woken(&mut wakeups, Time(0));
        wakeups.set_deadline(0, Some(Time(5)));
        wakeups.set_deadline(2, Some(Time(5)));
        wakeups.socket_waker(2).wake();
        wakeups.collect(Time(1));
        wakeups.socket_waker(1).wake();
        assert_eq!(woken(&mut wakeups, Time(5)), [2, 1, 0]);
    }
}
