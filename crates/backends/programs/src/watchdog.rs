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

use crate::{process::Groups, urgent::be_urgent};

/// Kills all programs after the time limit, even if they keep the machine completely busy.
pub(crate) struct Watchdog {
    has_struck: Arc<AtomicBool>,
    /// When this sender is dropped, the watchdog's thread ends.
    _leash: Sender<()>,
}

impl Watchdog {
    pub(crate) fn start(limit: Duration, groups: Groups) -> io::Result<Self> {
        let (leash, end) = channel();
        let has_struck = Arc::new(AtomicBool::new(false));
        let strikes = has_struck.clone();
        thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
            be_urgent();
            if end.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
                strikes.store(true, Ordering::Relaxed);
                groups.kill();
            }
        })?;
        Ok(Self { has_struck, _leash: leash })
    }

    pub(crate) fn has_struck(&self) -> bool {
        self.has_struck.load(Ordering::Relaxed)
    }
}
