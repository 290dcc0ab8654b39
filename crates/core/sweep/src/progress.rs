//! The reports of a sweep to its caller.

use std::{path::Path, time::Duration};

use rumormill_harness::{Error, Progress, Variant};
use rumormill_protocol::units;

/// Receives the progress of many runs, besides that of each run.
pub trait SweepProgress: Progress {
    /// A run begins that has the machine for itself. [`Progress::directory`] must return `directory` until the run
    /// ends. The receiver can add observers to the variant.
    fn begin_run(&mut self, _variant: &mut Variant, _directory: &Path) {}

    /// The run of [`begin_run`](Self::begin_run) has ended.
    fn end_run(&mut self) {}

    /// The share of all work that is done, from 0 to 1, while several runs share the machine. All other
    /// reports are then about one of them.
    fn batch_progress(&mut self, _done: f64) {}

    /// No more progress follows for now. A terminal removes its progress bar.
    fn clear(&mut self) {}

    /// A sentence that the user must see even without progress.
    fn warn(&mut self, _sentence: &str) {}

    /// The next run ends at this fraction of all work.
    fn plan_progress(&mut self, _end: f64) {}

    /// The latest estimate of the time until all runs have ended.
    fn expect_end_in(&mut self, _left: Duration) {}

    /// Checks whether the work may go on.
    ///
    /// # Errors
    /// If the user has interrupted it.
    fn check_interruption(&self) -> Result<(), Error> {
        if self.interrupted() { Err(Error::Interrupted) } else { Ok(()) }
    }
}

/// The first line of progress: the number of runs or tests and their estimated wall time.
pub fn announcement(scenario: &str, count: usize, noun: &str, seconds: f64) -> String {
    let time = match seconds {
        ..100.0 => format!("{} s", seconds.ceil()),
        ..7_200.0 => format!("{:.0} min", seconds / 60.0),
        _ => format!("{:.0} h", seconds / 3_600.0),
    };
    let plural = if count == 1 { "" } else { "s" };
    format!("{scenario}: {} {noun}{plural}, about {time}", units::count(count as u64))
}
