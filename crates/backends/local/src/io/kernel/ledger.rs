//! A process-wide total of the bytes sent by stepped clusters.
//!
//! Parallel runs share the loopback interface. Subtracting the other runs' bytes lets each one still check
//! its own count against the kernel's.
//!
//! The stepped clock is a virtual clock that advances only when all nodes are idle.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{RwLock, RwLockReadGuard};

/// Senders share the lock. A reader takes it exclusively, so that the total and the kernel's counter cover
/// the same packets.
static SENT_WIRE_BYTES: RwLock<AtomicU64> = RwLock::new(AtomicU64::new(0));

/// A guard held while sending packets that aren't in the ledger yet.
pub(crate) struct SendGuard(RwLockReadGuard<'static, AtomicU64>);

pub(crate) fn begin_sending() -> SendGuard {
    SendGuard(SENT_WIRE_BYTES.read())
}

impl SendGuard {
    pub(crate) fn finish(self, wire_bytes: u64) {
        self.0.fetch_add(wire_bytes, Ordering::Relaxed);
    }
}

/// Blocks all senders, calls `read_counter`, and returns its result with the ledger total.
pub(crate) fn read<T>(read_counter: impl FnOnce() -> T) -> (T, u64) {
    let mut total = SENT_WIRE_BYTES.write();
    (read_counter(), *total.get_mut())
}
