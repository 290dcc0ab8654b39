//! Passes the progress of a parallel run to the main thread.

use std::{
    sync::{Weak, mpsc::Sender},
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rumormill_coordinator::{Interrupted, LiveRun, LiveStatus, Phase, Progress};
use rumormill_protocol::Error;
use rumormill_results::Run;

/// A small simulation has thousands of updates per second, far more than a terminal can show.
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);

pub(super) enum Event {
    Phase(Phase, Option<Duration>),
    Tick(Box<LiveStatus>),
    Clock(Duration),
    Notice(String),
    End(Box<thread::Result<Result<Run, Error>>>),
}

#[derive(Clone)]
pub(super) struct Worker {
    position: usize,
    events: Sender<(usize, Event)>,
    interrupted: Interrupted,
    live_run: Weak<Mutex<LiveRun>>,
    ticked_at: Option<Instant>,
    clocked_at: Instant,
}

impl Worker {
    pub(super) fn new(
        position: usize,
        events: Sender<(usize, Event)>,
        interrupted: Interrupted,
        live_run: Weak<Mutex<LiveRun>>,
    ) -> Self {
        Self { position, events, interrupted, live_run, ticked_at: None, clocked_at: Instant::now() }
    }

    pub(super) fn send(&self, event: Event) {
        // The receiver outlives all workers.
        let _ = self.events.send((self.position, event));
    }
}

impl Progress for Worker {
    fn phase(&mut self, phase: Phase, duration: Option<Duration>) {
        self.send(Event::Phase(phase, duration));
    }

    fn tick(&mut self, status: &LiveStatus) {
        if self.ticked_at.is_none_or(|at| at.elapsed() >= UPDATE_INTERVAL) {
            self.ticked_at = Some(Instant::now());
            self.send(Event::Tick(Box::new(status.clone())));
        }
    }

    fn clock(&mut self, elapsed: Duration) {
        if self.clocked_at.elapsed() >= UPDATE_INTERVAL {
            self.clocked_at = Instant::now();
            self.send(Event::Clock(elapsed));
        }
    }

    fn notify(&mut self, message: &str) {
        self.send(Event::Notice(message.to_owned()));
    }

    fn live_run(&self) -> Weak<Mutex<LiveRun>> {
        self.live_run.clone()
    }

    fn interrupted(&self) -> bool {
        (self.interrupted)()
    }

    fn interruption(&self) -> Interrupted {
        self.interrupted.clone()
    }
}
