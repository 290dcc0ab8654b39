//! Runs of both versions, each in a process of its own.

use std::{
    process::{Child, ExitStatus},
    thread,
    time::{Duration, Instant},
};

use anyhow::Context;
use rumormill_harness::{Error, Interrupted};
use rustix::process::{Pid, Signal, kill_process};
use tracing::debug;

/// How often a waiting command checks whether a run has ended.
const CHECK_EVERY: Duration = Duration::from_millis(10);

/// Waits for the end of a run. Ends it early at the time `until`, or if the user interrupts the command.
pub(crate) fn wait(
    run: &mut Child,
    version: &str,
    until: Option<Instant>,
    interrupted: &Interrupted,
) -> Result<ExitStatus, Error> {
    let mut is_terminated = false;
    loop {
        let status = run.try_wait().with_context(|| format!("cannot wait for the {version} version"));
        if let Some(status) = status.map_err(Error::failed)? {
            debug!(%status, "a run of the {version} version has ended");
            return Ok(status);
        }
        let is_over = until.is_some_and(|until| Instant::now() >= until) || interrupted();
        if is_over && !is_terminated {
            // Ignore the error, because the process may have exited in the meantime.
            let _ = kill_process(Pid::from_child(run), Signal::TERM);
            is_terminated = true;
        }
        thread::sleep(CHECK_EVERY);
    }
}
