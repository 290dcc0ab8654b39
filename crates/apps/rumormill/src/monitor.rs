//! Connects a running experiment to the progress display, `--watch` and signal handling.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use rumormill_harness::{Error, Interrupted, LiveStatus, Phase, Progress, Variant};
use rumormill_sweep::SweepProgress;

use crate::{
    terminal::{Display, interruption, output},
    watch::WatchServer,
};

/// Forwards progress to the terminal and the `--watch` page, and interrupts to the run.
pub(crate) struct Monitor {
    display: Display<std::io::Stderr>,
    pub(crate) live: Option<WatchServer>,
    /// The directory of the current run.
    directory: PathBuf,
}

impl Monitor {
    /// Creates the monitor and installs the signal handlers.
    pub(crate) fn open(quiet: bool) -> Result<Self, Error> {
        interruption::watch(quiet)?;
        Ok(Self { display: Display::stderr(quiet), live: None, directory: PathBuf::new() })
    }

    /// Shows the completed fraction of a search.
    pub(crate) fn set_progress(&mut self, done: f64, elapsed: Duration) {
        self.display.set_progress(done, elapsed);
    }

    /// Sets the directory for program logs.
    pub(crate) fn set_log_directory(&mut self, directory: &Path) {
        directory.clone_into(&mut self.directory);
    }
}

impl SweepProgress for Monitor {
    fn begin_run(&mut self, variant: &mut Variant, directory: &Path) {
        self.set_log_directory(directory);
        if let Some(live) = &self.live {
            live.follow(variant);
        }
    }

    fn end_run(&mut self) {
        if let Some(live) = &mut self.live {
            live.finish();
        }
    }

    fn batch_progress(&mut self, done: f64) {
        self.display.pin_progress(done);
    }

    fn clear(&mut self) {
        self.display.clear();
    }

    fn warn(&mut self, message: &str) {
        output::print_warning(message);
    }

    fn set_next_run_end(&mut self, end: f64) {
        self.display.set_next_run_end(end);
    }

    fn set_time_remaining(&mut self, left: Duration) {
        self.display.set_time_remaining(left);
    }
}

impl Progress for Monitor {
    fn phase(&mut self, phase: Phase, duration: Option<Duration>) {
        tracing::info!(%phase, "entering phase");
        self.display.phase(phase, duration);
        if let Some(live) = &self.live {
            live.phase(phase);
        }
    }

    fn tick(&mut self, status: &LiveStatus) {
        self.display.tick(status);
        if let Some(live) = &mut self.live {
            live.tick(status);
        }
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
        if let Some(live) = &mut self.live {
            live.begin(variant);
        }
        self.display.begin(if variants > 1 {
            format!("{variant} ({index} of {variants})")
        } else {
            variant.to_owned()
        });
    }

    fn repetitions(&mut self, done: u64, total: u64, elapsed: Duration) {
        self.display.repetitions(done, total, elapsed);
    }

    fn directory(&self) -> &Path {
        &self.directory
    }

    fn interruption(&self) -> Interrupted {
        interruption::flag()
    }
}
