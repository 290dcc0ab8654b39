//! Runs shards in parallel. A packet takes at least the minimum latency of the network. So each shard can be
//! ahead of the others by that time (conservative synchronisation with lookahead; K. M. Chandy and J. Misra,
//! CACM 24, 1981).
//!
//! There is no common barrier, so a shard that is briefly slower does not stop the others. The result does
//! not depend on how far ahead each shard is.

use std::{
    sync::{
        Condvar, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use rumormill_protocol::Time;

use crate::{shard::Shard, simulated::Simulated, threads::on_threads, wheel::QueuedEvent};

/// Number of checks before a waiting shard goes to sleep.
const SPINS: u32 = 2_000;

/// Number of steps for each lookahead. A shard reports its progress after each step, because the others wait
/// for it.
const STEPS: u32 = 2;

/// How the threads spent their time, summed over them.
#[derive(Default)]
pub(crate) struct ThreadTimes {
    /// Waiting for each other.
    pub(crate) waited: Duration,
    /// The CPU time of all threads but the caller's.
    pub(crate) helper_cpu_time: Duration,
}

/// Processes all events from `now` to `until`, with one thread per shard. `lookahead` is the minimum latency
/// of the network. With several shards it must be at least [`STEPS`] ns, so that no step is empty.
pub(crate) fn run_until<M: Simulated>(
    shards: &mut [Shard<M>],
    now: Time,
    until: Time,
    lookahead: Duration,
) -> ThreadTimes {
    let end = Time(until.nanos().saturating_add(1));
    if shards.len() == 1 {
        shards[0].run_until(end);
        return ThreadTimes::default();
    }
    let exchange = ShardExchange::<M>::new(shards.len(), lookahead);
    let (waits, helper_cpu_time) = on_threads(shards, |number, shard| exchange.run(number, shard, now, end));
    ThreadTimes { waited: waits.into_iter().sum(), helper_cpu_time }
}

/// Packets from one shard to another.
type Mailbox<P> = Mutex<Vec<QueuedEvent<P>>>;

/// The progress of all shards, and the packets between them.
struct ShardExchange<M: Simulated> {
    lookahead: Duration,
    /// The mailboxes, by sending shard and then by receiving shard.
    mail: Vec<Vec<Mailbox<M::Packet>>>,
    progress: Vec<ShardProgress>,
    asleep: AtomicUsize,
    sleep: Mutex<()>,
    wake: Condvar,
    /// Whether a shard panicked.
    broken: AtomicBool,
}

/// The progress of a shard. All packets that it sends before this time are in its mail. Each value has its
/// own cache line, because the other shards read it continuously.
#[repr(align(128))]
struct ShardProgress(AtomicU64);

impl<M: Simulated> ShardExchange<M> {
    fn new(shards: usize, lookahead: Duration) -> Self {
        Self {
            lookahead,
            mail: (0..shards).map(|_| (0..shards).map(|_| Mutex::default()).collect()).collect(),
            progress: (0..shards).map(|_| ShardProgress(AtomicU64::new(0))).collect(),
            asleep: AtomicUsize::new(0),
            sleep: Mutex::new(()),
            wake: Condvar::new(),
            broken: AtomicBool::new(false),
        }
    }

    /// Runs one shard, and returns how long it waited for the others.
    fn run(&self, number: usize, shard: &mut Shard<M>, mut now: Time, end: Time) -> Duration {
        // Releases the other shards if this one panics.
        let _guard = Guard { exchange: self };
        self.report_progress(number, shard, now);
        let mut waited = Duration::ZERO;
        while now < end {
            let others = self.wait_for_others(number, &mut waited, |last| last + self.lookahead > now);
            self.deliver_mail(number, shard);
            let bound = end.min(others + self.lookahead);
            while now < bound {
                // If there are no events, progress can be reported in one step.
                let next = shard.next_at_least().unwrap_or(bound).max(now);
                now = bound.min(next + self.lookahead / STEPS);
                shard.run_until(now);
                self.report_progress(number, shard, now);
            }
        }
        self.wait_for_others(number, &mut waited, |last| last >= end);
        self.deliver_mail(number, shard);
        waited
    }

    /// Transfers the shard's packets to the others, and reports its progress.
    fn report_progress(&self, number: usize, shard: &mut Shard<M>, time: Time) {
        for (departures, mail) in shard.departures.iter_mut().zip(&self.mail[number]) {
            if !departures.is_empty() {
                mail.lock().expect("no shard panics while it holds mail").append(departures);
            }
        }
        self.progress[number].0.store(time.nanos(), Ordering::SeqCst);
        if self.asleep.load(Ordering::SeqCst) > 0 {
            self.wake_all();
        }
    }

    fn deliver_mail(&self, number: usize, shard: &mut Shard<M>) {
        for from in &self.mail {
            let mut mail = from[number].lock().expect("no shard panics while it holds mail");
            shard.import_packets(mail.drain(..));
        }
    }

    /// Waits until the progress of the slowest other shard is sufficient, and returns it. Adds the time to `waited`.
    fn wait_for_others(
        &self,
        number: usize,
        waited: &mut Duration,
        is_enough: impl Fn(Time) -> bool,
    ) -> Time {
        let must_wait = || !is_enough(self.slowest_but(number)) && !self.broken.load(Ordering::SeqCst);
        let waiting_since = if must_wait() { Some(Instant::now()) } else { None };
        let mut spins = 0;
        while must_wait() {
            spins += 1;
            if spins < SPINS {
                std::hint::spin_loop();
                continue;
            }
            // Sleeping is better than yielding. On a busy machine, a thread that yields repeatedly gets the
            // CPU last.
            let sleep = self.sleep.lock().unwrap_or_else(PoisonError::into_inner);
            self.asleep.fetch_add(1, Ordering::SeqCst);
            drop(self.wake.wait_while(sleep, |()| must_wait()));
            self.asleep.fetch_sub(1, Ordering::SeqCst);
        }
        *waited += waiting_since.map_or(Duration::ZERO, |waiting_since| waiting_since.elapsed());
        assert!(!self.broken.load(Ordering::SeqCst), "another shard panicked");
        self.slowest_but(number)
    }

    /// The progress of the slowest shard, apart from shard `number`.
    fn slowest_but(&self, number: usize) -> Time {
        let others = self.progress.iter().enumerate().filter(|(other, _)| *other != number);
        Time(others.map(|(_, progress)| progress.0.load(Ordering::SeqCst)).min().unwrap_or(u64::MAX))
    }

    /// Wakes all sleeping shards. A shard holds the lock from its last check until it sleeps, so it cannot
    /// miss the notification.
    fn wake_all(&self) {
        drop(self.sleep.lock().unwrap_or_else(PoisonError::into_inner));
        self.wake.notify_all();
    }
}

/// Releases the other shards if this thread panics.
struct Guard<'a, M: Simulated> {
    exchange: &'a ShardExchange<M>,
}

impl<M: Simulated> Drop for Guard<'_, M> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.exchange.broken.store(true, Ordering::SeqCst);
            self.exchange.wake_all();
        }
    }
}
