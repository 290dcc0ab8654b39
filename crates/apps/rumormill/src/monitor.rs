use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use rumormill_harness::{Error, Interrupted, LiveStatus, Phase, Progress, Variant};
use rumormill_sweep::SweepProgress;

use crate::{
    terminal::{Display, interruption, output},
    watch::Live,
};

/// Shows a run on the terminal and on the page of --watch, and passes on interruptions.
pub(crate) struct Monitor {
    display: Display<std::io::Stderr>,
    pub(crate) live: Option<Live>,
    /// The directory of the current run.
    directory: PathBuf,
}

impl Monitor {
    /// Starts to handle signals.
    pub(crate) fn open(quiet: bool) -> Result<Self, Error> {
        interruption::watch(quiet)?;
        Ok(Self { display: Display::stderr(quiet), live: None, directory: PathBuf::new() })
    }

    /// Shows which fraction of a search is done.
    pub(crate) fn set_progress(&mut self, done: f64, elapsed: Duration) {
        self.display.set_progress(done, elapsed);
    }

    /// Sets the directory for the logs of programs.
    pub(crate) fn log_into(&mut self, directory: &Path) {
        directory.clone_into(&mut self.directory);
    }
}

impl SweepProgress for Monitor {
    fn begin_run(&mut self, variant: &mut Variant, directory: &Path) {
        self.log_into(directory);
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
        self.display.hold(done);
    }

    fn clear(&mut self) {
        self.display.clear();
    }

    fn warn(&mut self, sentence: &str) {
        output::print_error(sentence);
    }

    fn plan_progress(&mut self, end: f64) {
        self.display.plan_progress(end);
    }

    fn expect_end_in(&mut self, left: Duration) {
        self.display.expect_end_in(left);
    }
}

impl Progress for Monitor {
    fn phase(&mut self, phase: Phase, duration: Option<Duration>) {
        tracing::info!(%phase, "a phase begins");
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

    fn notify(&mut self, sentence: &str) {
        self.display.notify(sentence);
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
