use std::{
    io::{self, Read},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use crate::cluster::lock;

/// The time at which the other end of a connection last sent something.
#[derive(Clone, Debug)]
pub(crate) struct Heard(Arc<Mutex<Instant>>);

impl Heard {
    pub(crate) fn now() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }

    /// How long the other end has been silent.
    pub(crate) fn silence(&self) -> Duration {
        lock(&self.0).elapsed()
    }

    /// Notes all data of a stream. Parts of a long message count too.
    pub(crate) fn listen<R: Read>(&self, stream: R) -> Listened<R> {
        Listened { stream, heard: self.clone() }
    }
}

/// A stream whose data is noted.
pub(crate) struct Listened<R> {
    stream: R,
    heard: Heard,
}

impl<R: Read> Read for Listened<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.stream.read(buffer)?;
        *lock(&self.heard.0) = Instant::now();
        Ok(length)
    }
}
