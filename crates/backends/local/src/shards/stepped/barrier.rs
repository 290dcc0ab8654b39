//! Synchronizes the shard threads between steps.
//!
//! The stepped clock is a virtual clock that advances only when all nodes are idle.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Condvar, Mutex};
use rumormill_protocol::Time;

use super::NEVER;

/// Spin iterations before blocking. Most waits are shorter than a thread wakeup.
const SPINS: u32 = 4_000;

/// A barrier at which the threads agree on the time of the next step.
pub(super) struct Barrier {
    threads: usize,
    state: Mutex<BarrierState>,
    /// Number of completed rounds. Only modified while `state` is locked.
    round: AtomicU64,
    wake: Condvar,
}

struct BarrierState {
    arrived: usize,
    /// The earliest time proposed in the current round.
    earliest: Time,
    /// The result of the previous round.
    agreed: Time,
    /// Whether a thread has exited.
    is_closed: bool,
}

/// Closes the barrier when its thread exits or panics.
pub(super) struct Guard<'a>(&'a Barrier);

impl Barrier {
    pub(super) const fn new(threads: usize) -> Self {
        let state = BarrierState { arrived: 0, earliest: NEVER, agreed: NEVER, is_closed: false };
        Self { threads, state: Mutex::new(state), round: AtomicU64::new(0), wake: Condvar::new() }
    }

    pub(super) const fn guard(&self) -> Guard<'_> {
        Guard(self)
    }

    /// Waits for all threads and returns the earliest proposed time, or `None` if the barrier is closed.
    pub(super) fn earliest(&self, time: Time) -> Option<Time> {
        let round = self.arrive(time);
        let is_running = || self.round.load(Ordering::Acquire) == round;
        for _ in (0..SPINS).take_while(|_| is_running()) {
            std::hint::spin_loop();
        }

        let mut state = self.state.lock();
        self.wake.wait_while(&mut state, |state| is_running() && !state.is_closed);
        (!state.is_closed).then_some(state.agreed)
    }

    /// Joins the current round and returns its number. The last thread to arrive completes it.
    fn arrive(&self, time: Time) -> u64 {
        let mut state = self.state.lock();
        state.earliest = state.earliest.min(time);
        state.arrived = (state.arrived + 1) % self.threads;
        if state.arrived > 0 {
            return self.round.load(Ordering::Acquire);
        }

        state.agreed = std::mem::replace(&mut state.earliest, NEVER);
        let round = self.round.fetch_add(1, Ordering::Release);
        drop(state);
        self.wake.notify_all();
        round
    }
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        self.0.state.lock().is_closed = true;
        self.0.wake.notify_all();
    }
}
