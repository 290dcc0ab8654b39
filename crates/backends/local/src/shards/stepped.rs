//! Runs nodes on the stepped clock, a virtual clock that waits for them. See docs/design/clock.md.
//!
//! A step is no longer than the minimum latency, so every packet that arrives during a step was sent before
//! it, and shards only need to synchronize between steps.

mod barrier;
mod kernel_transit;
mod shard;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use rumormill_coordinator::{ContentionDetector, thread_cpu_time};
use rumormill_protocol::{Error, Time};

use crate::shards::{ClusterContext, ShardRequest, Shards, shard_panicked, thread_name};
use barrier::Barrier;
use shard::{Mailbox, SteppedShard};

/// Sentinel for "no pending event".
const NEVER: Time = Time(u64::MAX);

/// All shards. They run only during [`advance_to`](Shards::advance_to).
pub(crate) struct SteppedShards {
    context: Arc<ClusterContext>,
    shards: Vec<SteppedShard>,
    now: Time,
    /// The longest step.
    step: Duration,
    contention: ContentionDetector,
    helper_cpu_time: Duration,
    /// The shard that has panicked.
    lost_shard: Option<usize>,
}

impl SteppedShards {
    /// Creates the nodes. All nodes of the cluster must be in this process, and each path must have a
    /// latency.
    pub(crate) fn new(context: &Arc<ClusterContext>, buffer_bytes: usize) -> Self {
        let step = context.network.latency_min();
        assert!(!step.is_zero(), "a scenario with the stepped clock has a latency");

        let mail: Arc<[Mailbox]> = (0..context.shards).map(|_| Mailbox::default()).collect();
        let shard = |number| SteppedShard::new(context.clone(), number, mail.clone(), buffer_bytes);
        Self {
            context: context.clone(),
            shards: (0..context.shards).map(shard).collect(),
            now: Time::ZERO,
            step,
            contention: ContentionDetector::default(),
            helper_cpu_time: Duration::ZERO,
            lost_shard: None,
        }
    }

    /// The time of the next packet or timer.
    fn next_at(&self) -> Time {
        self.shards.iter().map(SteppedShard::next_at).min().unwrap_or(NEVER)
    }

    /// Runs all steps before `end` on this thread.
    fn run_serially(&mut self, end: Time) -> Result<(), Error> {
        while let Some(step_end) = end_of_step(self.next_at(), self.step, end) {
            for number in 0..self.shards.len() {
                self.with_shard(number, |shard| shard.run_step(step_end))?;
            }
        }
        Ok(())
    }

    /// Runs all steps before `end` with one thread per shard.
    fn run_in_parallel(&mut self, end: Time) -> Result<(), Error> {
        let began = Instant::now();
        let barrier = &Barrier::new(self.shards.len());
        let step = self.step;
        let mut waited = Duration::ZERO;

        thread::scope(|scope| {
            // If a thread cannot start, the others must not wait for it.
            let _guard = barrier.guard();
            let mut threads = Vec::new();
            for (number, shard) in self.shards.iter_mut().enumerate() {
                let builder = thread::Builder::new().name(thread_name(number));
                let thread = builder
                    .spawn_scoped(scope, move || (run_thread(shard, barrier, step, end), thread_cpu_time()));
                threads.push(thread.map_err(Error::no_thread)?);
            }

            for (number, thread) in threads.into_iter().enumerate() {
                match thread.join() {
                    Ok((wait, cpu_time)) => {
                        waited += wait;
                        self.helper_cpu_time += cpu_time;
                    }
                    Err(_) => self.lost_shard = Some(number),
                }
            }
            Ok::<_, Error>(())
        })?;

        self.contention.record(self.shards.len(), began.elapsed(), waited);
        self.check()
    }

    /// Runs `work` on this thread, treating a panic as it would on a shard thread.
    fn with_shard(&mut self, number: usize, work: impl FnOnce(&mut SteppedShard)) -> Result<(), Error> {
        self.check()?;
        if catch_unwind(AssertUnwindSafe(|| work(&mut self.shards[number]))).is_err() {
            self.lost_shard = Some(number);
        }
        self.check()
    }

    fn check(&self) -> Result<(), Error> {
        self.lost_shard.map_or(Ok(()), |number| Err(shard_panicked(number)))
    }

    /// Credits send results to the sending nodes, which may be on other shards.
    fn return_send_outcomes(&mut self) {
        let send_outcomes: Vec<_> =
            self.shards.iter_mut().flat_map(SteppedShard::take_send_outcomes).collect();
        for (sender, outcome) in send_outcomes {
            let location = self.context.locate(sender);
            self.shards[location.shard].nodes[location.index].port.count(outcome);
        }
    }
}

impl Shards for SteppedShards {
    fn now(&self) -> Time {
        self.now
    }

    fn advance_to(&mut self, until: Time) -> Result<(), Error> {
        self.check()?;

        let end = Time(until.nanos().saturating_add(1));
        if self.shards.len() == 1 || self.next_at() >= end || self.contention.prefers_one_thread() {
            self.run_serially(end)?;
        } else {
            self.run_in_parallel(end)?;
        }

        self.return_send_outcomes();
        self.now = self.now.max(until);
        Ok(())
    }

    fn helper_cpu_time(&self) -> Duration {
        self.helper_cpu_time
    }

    fn send(&mut self, shard: usize, request: ShardRequest) -> Result<(), Error> {
        let now = self.now;
        self.with_shard(shard, |shard| shard.handle(now, request))
    }
}

/// The end of the step that begins with the next event. `None` if there is none before `end`.
fn end_of_step(next_at: Time, step: Duration, end: Time) -> Option<Time> {
    (next_at < end).then(|| end.min(next_at + step))
}

/// Runs one shard's steps before `end` and returns the time spent waiting at the barrier.
fn run_thread(shard: &mut SteppedShard, barrier: &Barrier, step: Duration, end: Time) -> Duration {
    let _guard = barrier.guard();
    let mut waited = Duration::ZERO;
    loop {
        let arrived = Instant::now();
        let next_at = barrier.earliest(shard.next_at());
        waited += arrived.elapsed();
        match next_at.and_then(|next_at| end_of_step(next_at, step, end)) {
            Some(step_end) => shard.run_step(step_end),
            None => return waited,
        }
    }
}
