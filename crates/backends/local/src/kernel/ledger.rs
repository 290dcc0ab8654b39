//! The bytes that all stepped clusters of this process have sent.
//!
//! Parallel runs share the loopback interface. Each subtracts the bytes of the others from its counter, and so keeps
//! its own check against the kernel.

use std::sync::{
    PoisonError, RwLock, RwLockReadGuard,
    atomic::{AtomicU64, Ordering},
};

/// Senders share the lock. A reader takes it exclusively, so that the total and the kernel's counter cover the same packets.
static SENT_WIRE_BYTES: RwLock<AtomicU64> = RwLock::new(AtomicU64::new(0));

/// The permission to send packets that aren't in the ledger yet.
pub(crate) struct Entry(RwLockReadGuard<'static, AtomicU64>);

pub(crate) fn begin_sending() -> Entry {
    Entry(SENT_WIRE_BYTES.read().unwrap_or_else(PoisonError::into_inner))
}

impl Entry {
    pub(crate) fn finish(self, wire_bytes: u64) {
        self.0.fetch_add(wire_bytes, Ordering::Relaxed);
    }
}

/// Calls `read_counter` while no stepped cluster sends, and returns its answer with the total at that moment.
pub(crate) fn read<T>(read_counter: impl FnOnce() -> T) -> (T, u64) {
    let mut total = SENT_WIRE_BYTES.write().unwrap_or_else(PoisonError::into_inner);
    (read_counter(), *total.get_mut())
}
