//! Runs nodes in real time, with a dedicated thread per shard.

mod shard;

use std::{
    sync::{Arc, mpsc::sync_channel},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use rumormill_protocol::{Error, Time};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::shards::{ClusterContext, ShardRequest, Shards, shard_panicked, thread_name};

/// How often to check for dead shards while waiting.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Handles to the shard threads.
///
/// A shard prioritizes requests over node work and sheds writes that have been queued for 1 s, so it stays
/// responsive under overload. To bound memory, a lagging shard also sheds writes while its nodes have a large
/// send backlog.
///
/// Timers have 1 ms resolution, so a packet can arrive up to 1 ms later than modeled.
pub(crate) struct RealTimeShards {
    epoch: Instant,
    requests: Vec<UnboundedSender<ShardRequest>>,
    threads: Vec<JoinHandle<()>>,
}

impl RealTimeShards {
    /// Starts the threads, and waits until they have created their nodes.
    pub(crate) fn start(context: &Arc<ClusterContext>) -> Result<Self, Error> {
        let mut shards = Self { epoch: context.template.epoch, requests: Vec::new(), threads: Vec::new() };
        let mut starts = Vec::new();
        for number in 0..context.shards {
            let (requests, inbox) = unbounded_channel();
            let (ready, start) = sync_channel(1);
            let context = context.clone();
            let thread = thread::Builder::new()
                .name(thread_name(number))
                .spawn(move || shard::run(context, number, inbox, &ready))
                .map_err(Error::no_thread)?;
            shards.requests.push(requests);
            shards.threads.push(thread);
            starts.push(start);
        }

        for (number, start) in starts.into_iter().enumerate() {
            let started = start.recv().map_err(|_| shard_panicked(number))?;
            started.map_err(|error| Error::system(format!("cannot start {}", thread_name(number)), error))?;
        }

        Ok(shards)
    }
}

impl Shards for RealTimeShards {
    fn now(&self) -> Time {
        Time::ZERO + self.epoch.elapsed()
    }

    fn advance_to(&mut self, until: Time) -> Result<(), Error> {
        loop {
            if let Some(number) = self.threads.iter().position(JoinHandle::is_finished) {
                return Err(shard_panicked(number));
            }
            let left = until - self.now();
            if left.is_zero() {
                return Ok(());
            }
            thread::sleep(left.min(CHECK_INTERVAL));
        }
    }

    fn send(&mut self, shard: usize, request: ShardRequest) -> Result<(), Error> {
        self.requests[shard].send(request).map_err(|_| shard_panicked(shard))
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
