use std::{path::Path, sync::Arc, time::Duration};

use crate::{Interrupted, LiveStatus, Phase, Progress};

/// The directory for logs that are written during a run, below [`Observer::directory`]. Each variant has a directory in it.
pub const NEW_LOGS: &str = "logs.new";

/// Receives the progress of a run. Each method has a default that does nothing.
pub trait Observer: Progress {
    /// A sentence about the run, such as an estimate of its duration.
    fn say(&mut self, _sentence: &str) {}

    /// A variant begins. `place` is its number among `of` variants, from 1.
    fn begin(&mut self, _variant: &str, _place: usize, _of: usize) {}

    /// A variant failed. The result keeps the variants that finished before.
    fn failed(&mut self, _variant: &str, _why: &str) {}

    /// The number of finished repetitions of an epidemic.
    fn repetitions(&mut self, _done: u64, _of: u64, _elapsed: Duration) {}

    /// The directory for files that a backend writes during the run, such as the logs of programs.
    fn directory(&self) -> &Path {
        Path::new(".")
    }

    /// Tells threads of a backend whether the run has to end early.
    fn interruption(&self) -> Interrupted {
        Arc::new(|| false)
    }
}

/// An observer that ignores everything.
#[derive(Clone, Copy, Debug, Default)]
pub struct Silent;

impl Progress for Silent {
    fn phase(&mut self, _: Phase, _: Option<Duration>) {}

    fn tick(&mut self, _: &LiveStatus) {}
}

impl Observer for Silent {}
