//! Enforces a run's time limit.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{RecvTimeoutError, Sender, channel},
    },
    thread,
    time::Duration,
};

use crate::{priority::raise_priority, process::ProcessGroups};

/// Kills all programs after the time limit, even if they saturate the machine.
pub(crate) struct Watchdog {
    has_fired: Arc<AtomicBool>,
    /// Dropping this stops the watchdog thread.
    _stop_sender: Sender<()>,
}

impl Watchdog {
    pub(crate) fn start(limit: Duration, groups: ProcessGroups) -> io::Result<Self> {
        let (stop_sender, stop_receiver) = channel();
        let has_fired = Arc::new(AtomicBool::new(false));
        let fired_flag = has_fired.clone();
        thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
            raise_priority();
            if stop_receiver.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
                fired_flag.store(true, Ordering::Relaxed);
                groups.kill();
            }
        })?;
        Ok(Self { has_fired, _stop_sender: stop_sender })
    }

    pub(crate) fn has_fired(&self) -> bool {
        self.has_fired.load(Ordering::Relaxed)
    }
}
