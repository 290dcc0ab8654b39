//! The meeting point of all threads between two steps.

use std::sync::{
    Condvar, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicU64, Ordering},
};

use rumormill_protocol::Time;

use super::NEVER;

/// Number of checks before a waiting thread goes to sleep. Most waits are shorter than a wake-up.
const SPINS: u32 = 4_000;

/// A barrier at which the threads agree on the time of the next step.
pub(super) struct Barrier {
    threads: usize,
    meeting: Mutex<Meeting>,
    /// The number of finished meetings. It changes only while `meeting` is locked.
    round: AtomicU64,
    wake: Condvar,
}

struct Meeting {
    arrived: usize,
    /// The earliest time of the threads that have arrived.
    earliest: Time,
    /// The outcome of the last meeting.
    agreed: Time,
    /// Whether a thread has left for good.
    is_closed: bool,
}

/// Closes the barrier when its thread ends, also by a panic.
pub(super) struct Guard<'a>(&'a Barrier);

impl Barrier {
    pub(super) const fn new(threads: usize) -> Self {
        let meeting = Meeting { arrived: 0, earliest: NEVER, agreed: NEVER, is_closed: false };
        Self { threads, meeting: Mutex::new(meeting), round: AtomicU64::new(0), wake: Condvar::new() }
    }

    pub(super) const fn guard(&self) -> Guard<'_> {
        Guard(self)
    }

    /// Waits for all threads, and returns the earliest of their times. `None` if a thread has left.
    pub(super) fn earliest(&self, time: Time) -> Option<Time> {
        let round = self.arrive(time);
        let is_running = || self.round.load(Ordering::Acquire) == round;
        for _ in (0..SPINS).take_while(|_| is_running()) {
            std::hint::spin_loop();
        }
        let meeting = self.wake.wait_while(self.lock(), |meeting| is_running() && !meeting.is_closed);
        let meeting = meeting.unwrap_or_else(PoisonError::into_inner);
        (!meeting.is_closed).then_some(meeting.agreed)
    }

    /// Joins the present meeting, and returns its number. The last thread ends it.
    fn arrive(&self, time: Time) -> u64 {
        let mut meeting = self.lock();
        meeting.earliest = meeting.earliest.min(time);
        meeting.arrived = (meeting.arrived + 1) % self.threads;
        if meeting.arrived > 0 {
            return self.round.load(Ordering::Acquire);
        }
        meeting.agreed = std::mem::replace(&mut meeting.earliest, NEVER);
        let round = self.round.fetch_add(1, Ordering::Release);
        drop(meeting);
        self.wake.notify_all();
        round
    }

    fn lock(&self) -> MutexGuard<'_, Meeting> {
        self.meeting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        self.0.lock().is_closed = true;
        self.0.wake.notify_all();
    }
}
