//! Connects a running experiment to the progress display, `--watch` and signal handling.

use std::{
    path::{Path, PathBuf},
    sync::Weak,
    time::Duration,
};

use parking_lot::Mutex;
use rumormill_coordinator::{Interrupted, LiveRun, LiveStatus, Phase, Progress, Variant};
use rumormill_protocol::Error;
use rumormill_results::Summary;
use rumormill_scenario::Case;
use rumormill_sweep::SweepProgress;

use crate::{
    terminal::{Display, Pace, interruption, output},
    watch::{Dashboard, WatchServer},
};

/// Forwards progress to the terminal and the `--watch` page, and interrupts to the run.
pub(crate) struct Monitor {
    display: Display<std::io::Stderr>,
    pub(crate) live: Option<WatchServer>,
    /// Where the latest run records its time series, if it is being watched.
    live_run: Weak<Mutex<LiveRun>>,
    /// The directory of the current run.
    directory: PathBuf,
}

impl Monitor {
    /// Creates the monitor and installs the signal handlers.
    pub(crate) fn open(quiet: bool) -> Result<Self, Error> {
        interruption::watch(quiet)?;
        Ok(Self {
            display: Display::stderr(quiet),
            live: None,
            live_run: Weak::new(),
            directory: PathBuf::new(),
        })
    }

    /// Shows the remaining time from now on, and keeps the bar from moving back.
    pub(crate) fn estimate_time_left(&mut self) {
        self.display.pace = Some(Pace::default());
    }

    /// Shows the completed fraction of a search.
    pub(crate) fn set_progress(&mut self, done: f64, elapsed: Duration) {
        self.display.set_progress(done, elapsed);
    }

    /// Starts the `--watch` server for the `variants` of all sweep points.
    pub(crate) fn watch(&mut self, port: u16, case: &Case, variants: &[&Variant]) -> Result<(), Error> {
        let dashboard = Dashboard::new(case, variants, self.display.bar());
        self.live = Some(WatchServer::open(port, dashboard, variants)?);
        Ok(())
    }
}

impl SweepProgress for Monitor {
    fn begin_run(&mut self, variant: &str, label: &str) -> Weak<Mutex<LiveRun>> {
        if let Some(live) = &self.live {
            self.live_run = live.dashboard().begin_run(variant, label);
        }
        self.live_run()
    }

    fn update_summary(&mut self, summary: &Summary) {
        if let Some(live) = &self.live {
            live.dashboard().update_summary(summary);
        }
    }

    fn set_directory(&mut self, directory: &Path) {
        directory.clone_into(&mut self.directory);
    }

    fn batch_progress(&mut self, done: f64) {
        self.display.pin_progress(done);
    }

    fn clear(&mut self) {
        self.display.clear();
    }

    fn log(&mut self, line: &str) {
        self.display.log(line);
    }

    fn warn(&mut self, error: &Error) {
        output::print_ignored_error(error);
    }

    fn set_next_run_end(&mut self, end: f64) {
        self.display.set_next_run_end(end);
    }
}

impl Progress for Monitor {
    fn phase(&mut self, phase: Phase, duration: Option<Duration>) {
        tracing::info!(%phase, "entering phase");
        self.display.phase(phase, duration);
    }

    fn tick(&mut self, status: &LiveStatus) {
        self.display.tick(status);
    }

    fn clock(&mut self, elapsed: Duration) {
        self.display.clock(elapsed);
    }

    fn interrupted(&self) -> bool {
        interruption::is_requested()
    }

    fn notify(&mut self, message: &str) {
        self.display.notify(message);
    }

    fn begin(&mut self, variant: &str, index: usize, variants: usize) {
        self.display.begin(if variants > 1 {
            format!("{variant} ({index} of {variants})")
        } else {
            variant.to_owned()
        });
    }

    fn directory(&self) -> &Path {
        &self.directory
    }

    fn live_run(&self) -> Weak<Mutex<LiveRun>> {
        self.live_run.clone()
    }

    fn interruption(&self) -> Interrupted {
        interruption::flag()
    }
}
