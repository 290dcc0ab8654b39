//! Progress callbacks for sweeps.

use std::{
    path::Path,
    sync::{Mutex, Weak},
};

use rumormill_coordinator::{LiveRun, Progress};
use rumormill_protocol::Error;
use rumormill_results::{Summary, units};

/// Extends the per-run [`Progress`] callbacks with events about the whole sweep.
pub trait SweepProgress: Progress {
    /// Called before each run of a `variant`, with a `label` that identifies the run. Returns the run's
    /// [`Progress::live_run`].
    fn begin_run(&mut self, _variant: &str, _label: &str) -> Weak<Mutex<LiveRun>> {
        Weak::new()
    }

    /// Sets [`Progress::directory`] for a run that has the machine to itself.
    fn set_directory(&mut self, _directory: &Path) {}

    /// Reports overall progress, from 0 to 1, during parallel runs. The per-run callbacks then follow just
    /// one of them.
    fn batch_progress(&mut self, _done: f64) {}

    /// Reports the steps that a load test has finished so far.
    fn update_summary(&mut self, _summary: &Summary) {}

    /// Clears the progress display so that other output can be printed.
    fn clear(&mut self) {}

    /// Adds a line to the progress log, which a terminal replaces with its progress bar.
    fn log(&mut self, _line: &str) {}

    /// Reports a warning, which must be shown even if progress is hidden.
    fn warn(&mut self, _error: &Error) {}

    /// Announces the overall progress, from 0 to 1, at which the next run will end.
    fn set_next_run_end(&mut self, _end: f64) {}

    /// Checks for a pending interrupt.
    ///
    /// # Errors
    /// If the user has asked to stop.
    fn check_interruption(&self) -> Result<(), Error> {
        if self.interrupted() { Err(Error::interrupted()) } else { Ok(()) }
    }
}

/// Formats a number of runs or tests, such as `12 runs`.
pub fn counted(count: usize, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{} {noun}{plural}", units::count(count as u64))
}
