//! Idle tracking for a connection.

use std::{
    io::{self, Read},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// The time at which the other end of a connection last sent something.
#[derive(Clone, Debug)]
pub(crate) struct LastInput(Arc<Mutex<Instant>>);

impl LastInput {
    pub(crate) fn now() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }

    /// How long the other end has been silent.
    pub(crate) fn silence(&self) -> Duration {
        self.0.lock().elapsed()
    }

    /// Wraps `stream` so that every read counts as activity, even in the middle of a message.
    pub(crate) fn watch<R: Read>(&self, stream: R) -> WatchedStream<R> {
        WatchedStream { stream, last_input: self.clone() }
    }
}

/// A reader that updates a [`LastInput`].
pub(crate) struct WatchedStream<R> {
    stream: R,
    last_input: LastInput,
}

impl<R: Read> Read for WatchedStream<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.stream.read(buffer)?;
        *self.last_input.0.lock() = Instant::now();
        Ok(length)
    }
}
