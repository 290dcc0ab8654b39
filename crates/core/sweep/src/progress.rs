//! The reports of a sweep to its caller.

use std::{path::Path, time::Duration};

use rumormill_harness::{Error, Experiment, Progress};

/// Receives the progress of many runs, besides that of each run.
pub trait SweepProgress: Progress {
    /// A run begins that has the machine for itself. [`Progress::directory`] must return `directory` until the run ends. The receiver can
    /// add observers to the experiment.
    fn begin_run(&mut self, experiment: &mut Experiment, directory: &Path);

    /// The run of [`begin_run`](Self::begin_run) has ended.
    ///
    /// # Errors
    /// If the receiver cannot finish its own files. That ends the sweep.
    fn end_run(&mut self, _has_result: bool) -> Result<(), Error> {
        Ok(())
    }

    /// The share of all work that is done, from 0 to 1, while several variants run at the same time.
    fn share(&mut self, _done: f64, _left: Option<Duration>, _elapsed: Duration) {}

    /// No more progress follows for now. A terminal removes its progress bar.
    fn clear(&mut self) {}

    /// A sentence that the user must see even without progress, such as an exceeded limit.
    fn warn(&mut self, _sentence: &str) {}

    /// Checks whether the work may go on.
    ///
    /// # Errors
    /// If the user has interrupted it.
    fn check_interruption(&self) -> Result<(), Error> {
        if self.interrupted() { Err(Error::Interrupted) } else { Ok(()) }
    }
}
