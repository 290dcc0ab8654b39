//! The reports of a sweep to its caller.

use std::{path::Path, time::Duration};

use rumormill_harness::{Error, Experiment, Progress};
use rumormill_protocol::{text::list, units};
use rumormill_report::Parameter;

/// Receives the progress of many runs, besides that of each run.
pub trait SweepProgress: Progress {
    /// A run begins that has the machine for itself. [`Progress::directory`] must return `directory` until the run
    /// ends. The receiver can add observers to the experiment.
    fn begin_run(&mut self, experiment: &mut Experiment, directory: &Path);

    /// The run of [`begin_run`](Self::begin_run) has ended.
    fn end_run(&mut self) {}

    /// The share of all work that is done, from 0 to 1, while several variants run at the same time.
    fn share(&mut self, _done: f64, _left: Option<Duration>, _elapsed: Duration) {}

    /// No more progress follows for now. A terminal removes its progress bar.
    fn clear(&mut self) {}

    /// A sentence that the user must see even without progress.
    fn warn(&mut self, _sentence: &str) {}

    /// The next variants run one after the other. Each ends at one of these shares of all work, from 0 to 1.
    fn plan_shares(&mut self, _ends: &[f64]) {}

    /// Checks whether the work may go on.
    ///
    /// # Errors
    /// If the user has interrupted it.
    fn check_interruption(&self) -> Result<(), Error> {
        if self.interrupted() { Err(Error::Interrupted) } else { Ok(()) }
    }
}

/// The sentences before a study: the values of its lists, the number of its runs, and their estimated time.
pub fn announcement<'a>(
    cells: impl IntoIterator<Item = &'a str>,
    seeds: u64,
    variants: usize,
    runs: usize,
    seconds: f64,
) -> String {
    let mut sentences = Vec::new();
    for parameter in Parameter::of_cells(cells) {
        let labels: Vec<_> = parameter.values.iter().map(|value| parameter.label(value)).collect();
        sentences.push(format!("{} is {}. ", parameter.key, list(&labels)));
    }
    if seeds > 1 {
        sentences.push(format!("There are {seeds} seeds. "));
    }
    let of_variants = if variants > 1 { format!(" of {variants} variants") } else { String::new() };
    let time = match seconds {
        ..100.0 => format!("{} s", seconds.ceil()),
        ..7_200.0 => format!("{:.0} min", seconds / 60.0),
        _ => format!("{:.0} h", seconds / 3_600.0),
    };
    format!("{}{} runs{of_variants} take about {time}.", sentences.concat(), units::count(runs as u64))
}
