//! Parallel execution of shards.
//!
//! No packet is faster than the minimum network latency, so a shard can safely run that far ahead of
//! the others (conservative synchronization with lookahead; K. M. Chandy and J. Misra, CACM 24, 1981).
//!
//! There is no global barrier, so a brief slowdown in one shard doesn't stall the rest. Results don't
//! depend on how far ahead each shard is.

use std::{
    panic::resume_unwind,
    sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    thread,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex};
use rumormill_coordinator::thread_cpu_time;
use rumormill_protocol::Time;

use crate::{
    engine::{shard::Shard, wheel::QueuedEvent},
    host::SimTransport,
};

/// Number of checks before a waiting shard goes to sleep.
const SPINS: u32 = 2_000;

/// Number of progress reports per lookahead window. Reporting early unblocks the other shards.
const STEPS: u32 = 2;

/// Time totals across all threads.
pub(crate) struct ThreadTimes {
    /// Time spent waiting for other shards.
    pub(crate) waited: Duration,
    /// The CPU time of all threads but the caller's.
    pub(crate) helper_cpu_time: Duration,
}

/// Processes all events in `now..end`, with one thread per shard. `lookahead` is the minimum latency
/// of the network. It must be at least [`STEPS`] ns, so that no step is empty.
pub(crate) fn run_in_parallel<M: SimTransport>(
    shards: &mut [Shard<M>],
    now: Time,
    end: Time,
    lookahead: Duration,
) -> ThreadTimes {
    let exchange = ShardExchange::<M>::new(shards.len(), lookahead);
    let (waits, helper_cpu_time) =
        for_each_shard_in_parallel(shards, |number, shard| exchange.run(number, shard, now, end));
    ThreadTimes { waited: waits.into_iter().sum(), helper_cpu_time }
}

/// Like [`run_in_parallel`], but the shards take turns on this thread.
pub(crate) fn run_serially<M: SimTransport>(
    shards: &mut [Shard<M>],
    mut now: Time,
    end: Time,
    lookahead: Duration,
) {
    hand_over_packets(shards);
    while now < end && !shards.iter().any(Shard::is_full) {
        let next = shards.iter_mut().filter_map(Shard::next_lower_bound).min().unwrap_or(end);
        now = end.min(next.max(now) + lookahead);
        for shard in shards.iter_mut() {
            shard.run_until(now);
        }
        hand_over_packets(shards);
    }
}

fn hand_over_packets<M: SimTransport>(shards: &mut [Shard<M>]) {
    for from in 0..shards.len() {
        let mut outbound = std::mem::take(&mut shards[from].outbound);
        for (shard, packets) in shards.iter_mut().zip(&mut outbound) {
            shard.import_packets(packets.drain(..));
        }
        shards[from].outbound = outbound;
    }
}

/// Packets from one shard to another.
type Mailbox<P> = Mutex<Vec<QueuedEvent<P>>>;

/// The progress of all shards, and the packets between them.
struct ShardExchange<M: SimTransport> {
    lookahead: Duration,
    /// The mailboxes, by sending shard and then by receiving shard.
    mail: Vec<Vec<Mailbox<M::Packet>>>,
    progress: Vec<ShardProgress>,
    asleep: AtomicUsize,
    sleep: Mutex<()>,
    wake: Condvar,
    panicked: AtomicBool,
    /// Set when a shard is full, which stops them all.
    is_paused: AtomicBool,
}

/// The time before which all of a shard's packets have been posted. Padded to avoid false sharing,
/// because the other shards spin on it.
#[repr(align(128))]
struct ShardProgress(AtomicU64);

impl<M: SimTransport> ShardExchange<M> {
    fn new(shards: usize, lookahead: Duration) -> Self {
        Self {
            lookahead,
            mail: (0..shards).map(|_| (0..shards).map(|_| Mutex::default()).collect()).collect(),
            progress: (0..shards).map(|_| ShardProgress(AtomicU64::new(0))).collect(),
            asleep: AtomicUsize::new(0),
            sleep: Mutex::new(()),
            wake: Condvar::new(),
            panicked: AtomicBool::new(false),
            is_paused: AtomicBool::new(false),
        }
    }

    /// Runs one shard, and returns how long it waited for the others.
    fn run(&self, number: usize, shard: &mut Shard<M>, mut now: Time, end: Time) -> Duration {
        // Releases the other shards if this one panics.
        let _guard = Guard { exchange: self };
        self.report_progress(number, shard, now);

        let mut waited = Duration::ZERO;
        'run: while now < end {
            // This can't deadlock, because the slowest shard never has to wait.
            let others = self.wait_for_others(number, &mut waited, |last| last + self.lookahead > now);

            if self.is_paused.load(Ordering::SeqCst) {
                break;
            }

            // Shards post their packets before they report progress, and we read the progress before the mail. We
            // therefore have everything sent before `others`, and nothing sent later can arrive before `bound`.
            self.deliver_mail(number, shard);
            let bound = end.min(others + self.lookahead);
            while now < bound {
                // If there are no events, progress can be reported in one step.
                let next = shard.next_lower_bound().unwrap_or(bound).max(now);
                now = bound.min(next + self.lookahead / STEPS);
                shard.run_until(now);
                if shard.is_full() {
                    self.is_paused.store(true, Ordering::SeqCst);
                    break 'run;
                }
                self.report_progress(number, shard, now);
            }
        }
        // After a pause this is too late a time, but the others look at `is_paused` before they rely on it.
        self.report_progress(number, shard, end);

        // The mailboxes don't outlive this run, so collect the packets that arrive after `end` too.
        self.wait_for_others(number, &mut waited, |last| last >= end);
        self.deliver_mail(number, shard);
        waited
    }

    /// Transfers the shard's packets to the others, and reports its progress.
    fn report_progress(&self, number: usize, shard: &mut Shard<M>, time: Time) {
        for (outbound, mail) in shard.outbound.iter_mut().zip(&self.mail[number]) {
            if !outbound.is_empty() {
                mail.lock().append(outbound);
            }
        }
        self.progress[number].0.store(time.nanos(), Ordering::SeqCst);
        if self.asleep.load(Ordering::SeqCst) > 0 {
            self.wake_all();
        }
    }

    fn deliver_mail(&self, number: usize, shard: &mut Shard<M>) {
        for from in &self.mail {
            let mut mail = from[number].lock();
            shard.import_packets(mail.drain(..));
        }
    }

    /// Blocks until the slowest other shard's progress satisfies `is_enough`, and returns that
    /// progress. Adds the time spent to `waited`.
    fn wait_for_others(
        &self,
        number: usize,
        waited: &mut Duration,
        is_enough: impl Fn(Time) -> bool,
    ) -> Time {
        let must_wait = || !is_enough(self.slowest_other(number)) && !self.panicked.load(Ordering::SeqCst);
        let waiting_since = if must_wait() { Some(Instant::now()) } else { None };

        let mut spins = 0;
        while must_wait() {
            spins += 1;
            if spins < SPINS {
                std::hint::spin_loop();
                continue;
            }

            // Sleep rather than yield, because a busy scheduler deprioritizes threads that keep yielding.
            let mut sleep = self.sleep.lock();
            self.asleep.fetch_add(1, Ordering::SeqCst);
            self.wake.wait_while(&mut sleep, |()| must_wait());
            self.asleep.fetch_sub(1, Ordering::SeqCst);
        }

        *waited += waiting_since.map_or(Duration::ZERO, |waiting_since| waiting_since.elapsed());
        assert!(!self.panicked.load(Ordering::SeqCst), "another shard panicked");
        self.slowest_other(number)
    }

    /// The progress of the slowest shard, apart from shard `number`.
    fn slowest_other(&self, number: usize) -> Time {
        let others = self.progress.iter().enumerate().filter(|(other, _)| *other != number);
        Time(others.map(|(_, progress)| progress.0.load(Ordering::SeqCst)).min().unwrap_or(u64::MAX))
    }

    /// Wakes all sleeping shards. A shard holds the lock from its last check until it sleeps, so it cannot
    /// miss the notification.
    fn wake_all(&self) {
        drop(self.sleep.lock());
        self.wake.notify_all();
    }
}

/// Releases the other shards if this thread panics.
struct Guard<'a, M: SimTransport> {
    exchange: &'a ShardExchange<M>,
}

impl<M: SimTransport> Drop for Guard<'_, M> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.exchange.panicked.store(true, Ordering::SeqCst);
            self.exchange.wake_all();
        }
    }
}

/// Calls `task` with each shard and its index, using this thread for the first and a helper thread for
/// each of the rest. Returns the results in order, and the helpers' total CPU time.
pub(crate) fn for_each_shard_in_parallel<S: Send, T: Send>(
    shards: &mut [S],
    task: impl Fn(usize, &mut S) -> T + Sync,
) -> (Vec<T>, Duration) {
    let (first, others) = shards.split_first_mut().expect("a cluster has a shard");
    let task = &task;
    thread::scope(|scope| {
        let mut helpers = Vec::new();
        for (number, shard) in (1..).zip(others) {
            helpers.push(scope.spawn(move || (task(number, shard), thread_cpu_time())));
        }

        let mut results = vec![task(0, first)];
        let mut helper_cpu_time = Duration::ZERO;
        for helper in helpers {
            let (result, cpu_time) = helper.join().unwrap_or_else(|panic| resume_unwind(panic));
            results.push(result);
            helper_cpu_time += cpu_time;
        }
        (results, helper_cpu_time)
    })
}
