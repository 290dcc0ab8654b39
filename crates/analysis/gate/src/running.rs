//! Runs of both versions, each in a process of its own.

use std::{
    process::{Child, ExitStatus},
    thread,
    time::{Duration, Instant},
};

use rumormill_harness::{Error, Interrupted};
use rustix::process::{Pid, Signal, kill_process};

/// How often a waiting command checks whether a run has ended.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Waits for the end of a run. Ends it early at the time `until`, or if the user interrupts the command.
pub(crate) fn wait(
    run: &mut Child,
    version: &str,
    until: Option<Instant>,
    interrupted: &Interrupted,
) -> Result<ExitStatus, Error> {
    let failed = |error| Error::Failed(format!("cannot wait for the {version} version: {error}"));
    let mut is_terminated = false;
    loop {
        if let Some(status) = run.try_wait().map_err(failed)? {
            return Ok(status);
        }
        let is_over = until.is_some_and(|until| Instant::now() >= until) || interrupted();
        if is_over && !is_terminated {
            // It can have ended in the meantime.
            let _ = kill_process(Pid::from_child(run), Signal::TERM);
            is_terminated = true;
        }
        thread::sleep(LOOK_EVERY);
    }
}
