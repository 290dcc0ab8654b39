//! Nodes in real time. Each shard has a thread, which runs all the time.

mod shard;

use std::{
    sync::{Arc, mpsc::sync_channel},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use rumormill_harness::ClusterError;
use rumormill_protocol::Time;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::shards::{ClusterContext, ShardRequest, Shards, lost, thread_name};

/// Interval at which a waiting cluster checks its shards.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The threads of all shards.
///
/// A shard handles requests before the work of its nodes, and loses writes that have waited for 1 s.
/// So it answers after about 1 s at most, even in an overloaded cluster. A late shard also loses writes while many messages
/// of its nodes wait, so that its memory stays bounded. Timers have a resolution of 1 ms, so a packet
/// can arrive up to 1 ms later than the network model says.
pub(crate) struct RealTimeShards {
    epoch: Instant,
    requests: Vec<UnboundedSender<ShardRequest>>,
    threads: Vec<JoinHandle<()>>,
}

impl RealTimeShards {
    /// Starts the threads, and waits until they have created their nodes.
    pub(crate) fn start(context: &Arc<ClusterContext>) -> Result<Self, ClusterError> {
        let mut shards = Self { epoch: context.template.epoch, requests: Vec::new(), threads: Vec::new() };
        let mut starts = Vec::new();
        for number in 0..context.shards {
            let (requests, inbox) = unbounded_channel();
            let (ready, start) = sync_channel(1);
            let context = context.clone();
            let thread = thread::Builder::new()
                .name(thread_name(number))
                .spawn(move || shard::run(context, number, inbox, &ready))
                .map_err(ClusterError::NoThread)?;
            shards.requests.push(requests);
            shards.threads.push(thread);
            starts.push(start);
        }
        for (number, start) in starts.into_iter().enumerate() {
            let started = start.recv().map_err(|_| lost(number))?;
            started.map_err(|error| ClusterError::system(format!("start {}", thread_name(number)), error))?;
        }
        Ok(shards)
    }
}

impl Shards for RealTimeShards {
    fn now(&self) -> Time {
        Time::ZERO + self.epoch.elapsed()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), ClusterError> {
        loop {
            if let Some(number) = self.threads.iter().position(JoinHandle::is_finished) {
                return Err(lost(number));
            }
            let left = until - self.now();
            if left.is_zero() {
                return Ok(());
            }
            thread::sleep(left.min(CHECK_INTERVAL));
        }
    }

    fn send(&mut self, shard: usize, request: ShardRequest) -> Result<(), ClusterError> {
        self.requests[shard].send(request).map_err(|_| lost(shard))
    }
}

impl Drop for RealTimeShards {
    /// Stops all threads and waits for them.
    fn drop(&mut self) {
        self.requests.clear();
        for thread in self.threads.drain(..) {
            // An earlier call has already reported the panic of a shard.
            let _ = thread.join();
        }
    }
}
