//! Conversion between [`Time`], which counts from the start of the run, and the `Instant`s that quinn
//! expects.

use std::time::{Duration, Instant};

use rumormill_protocol::Time;

/// The `Instant` that corresponds to [`Time::ZERO`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Epoch {
    epoch: Instant,
}

impl Epoch {
    pub(crate) const fn new(epoch: Instant) -> Self {
        Self { epoch }
    }

    pub(crate) fn instant(self, time: Time) -> Instant {
        self.epoch + Duration::from_nanos(time.nanos())
    }

    pub(crate) fn time(self, instant: Instant) -> Time {
        Time::ZERO + instant.saturating_duration_since(self.epoch)
    }
}
