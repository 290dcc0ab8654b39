use std::{
    io::{self, Read},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use crate::cluster::lock;

/// The time at which the other end of a connection last sent something.
#[derive(Clone, Debug)]
pub(crate) struct LastInput(Arc<Mutex<Instant>>);

impl LastInput {
    pub(crate) fn now() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }

    /// How long the other end has been silent.
    pub(crate) fn silence(&self) -> Duration {
        lock(&self.0).elapsed()
    }

    /// Notes all data of a stream. Parts of a long message count too.
    pub(crate) fn listen<R: Read>(&self, stream: R) -> WatchedStream<R> {
        WatchedStream { stream, last_input: self.clone() }
    }
}

/// A stream whose data is noted.
pub(crate) struct WatchedStream<R> {
    stream: R,
    last_input: LastInput,
}

impl<R: Read> Read for WatchedStream<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.stream.read(buffer)?;
        *lock(&self.last_input.0) = Instant::now();
        Ok(length)
    }
}
