use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use rumormill_harness::{Interrupted, Phase, Progress, Snapshot};
use rumormill_session::{Failure, Observer};

use crate::{
    terminal::{Display, interruption, output},
    watch::Live,
};

/// Shows a run on the terminal and on the page of --watch, and passes on interruptions.
pub(crate) struct Monitor {
    display: Display<std::io::Stderr>,
    pub(crate) live: Option<Live>,
    /// The estimated remaining time of all runs.
    pub(crate) left: Option<Duration>,
    /// The directory of the current run.
    pub(crate) directory: PathBuf,
}

impl Monitor {
    /// Starts to handle signals.
    pub(crate) fn open(quiet: bool) -> Result<Self, Failure> {
        interruption::watch(quiet)?;
        Ok(Self::new(quiet))
    }

    /// For a caller that has started to handle signals.
    pub(crate) fn new(quiet: bool) -> Self {
        Self { display: Display::stderr(quiet), live: None, left: None, directory: PathBuf::new() }
    }

    /// Shows the progress of several variants that run at the same time.
    pub(crate) fn share(&mut self, done: f64, left: Option<Duration>, elapsed: Duration) {
        self.left = left;
        self.display.share(done, left, elapsed);
    }

    /// Removes the progress bar, so that the next output starts a line.
    pub(crate) fn clear(&mut self) {
        self.display.clear();
    }
}

impl Progress for Monitor {
    fn phase(&mut self, phase: Phase, lasts: Option<Duration>) {
        self.display.phase(phase, lasts);
        if let Some(live) = &self.live {
            live.phase(phase);
        }
    }

    fn tick(&mut self, snapshot: &Snapshot) {
        self.display.tick(snapshot);
        if let Some(live) = &mut self.live {
            live.tick(snapshot);
        }
    }

    fn clock(&mut self, elapsed: Duration) {
        self.display.clock(elapsed);
    }

    fn interrupted(&self) -> bool {
        interruption::is_asked()
    }
}

impl Observer for Monitor {
    fn say(&mut self, sentence: &str) {
        self.display.say(sentence);
    }

    fn begin(&mut self, variant: &str, index: usize, of: usize) {
        if let Some(live) = &mut self.live {
            live.begin(variant, &self.directory);
        }
        self.display.begin(if of > 1 { format!("{variant} ({index} of {of})") } else { variant.to_owned() });
    }

    fn failed(&mut self, variant: &str, why: &str) {
        self.display.clear();
        output::complain(&format!("{variant}: {why}"));
    }

    fn repetitions(&mut self, done: u64, of: u64, elapsed: Duration) {
        self.display.repetitions(done, of, elapsed);
    }

    fn directory(&self) -> &Path {
        &self.directory
    }

    fn interruption(&self) -> Interrupted {
        interruption::flag()
    }
}
