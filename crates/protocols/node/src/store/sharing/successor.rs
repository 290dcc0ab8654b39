//! A link from a log to the next one, for the logs that a history can't link.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use smart_default::SmartDefault;

/// The log that another node in this process got by applying one more write, for as long as any node has it.
#[derive(Debug, SmartDefault)]
pub(super) struct Successor<Log>(Mutex<Weak<Log>>);

impl<Log> Successor<Log> {
    pub(super) fn get(&self) -> Option<Arc<Log>> {
        self.0.lock().upgrade()
    }

    pub(super) fn set(&self, next: &Arc<Log>) {
        *self.0.lock() = Arc::downgrade(next);
    }
}
