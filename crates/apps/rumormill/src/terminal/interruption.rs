//! Signals that ask the process to end. All commands and threads share one answer.

use std::{
    future, io, process,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::Poll,
    thread,
    time::{Duration, Instant},
};

use rumormill_harness::{ClusterError, Error, Interrupted};
use tokio::{runtime, signal};

use super::output;

/// The exit code after a second Ctrl-C: 128 plus the number of SIGINT.
const ENDED_BY_SIGNAL: i32 = 130;

/// A second signal within this time after the first one has no effect. `timeout` sends SIGTERM to the process and
/// to its group, so it arrives twice.
const SIGNAL_DEBOUNCE: Duration = Duration::from_secs(1);

/// Whether the user asked this process to stop.
static IS_REQUESTED: AtomicBool = AtomicBool::new(false);

/// Starts to handle signals. The first Ctrl-C, SIGTERM or closed terminal stops the run.
/// A second signal, at least 1 s later, ends the process immediately.
pub(crate) fn watch(quiet: bool) -> Result<(), Error> {
    let mut first_at = None;
    on_signal(move || handle(&mut first_at, quiet))
}

/// Ends the process and its libraries immediately.
fn end() {
    rumormill_external::end_all();
    process::exit(ENDED_BY_SIGNAL);
}

/// Handles a signal.
fn handle(first_at: &mut Option<Instant>, quiet: bool) {
    tracing::info!("received a signal to stop");
    let now = Instant::now();
    if ends_process(*first_at.get_or_insert(now), now) {
        end();
    }
    let was_requested = IS_REQUESTED.swap(true, Ordering::Relaxed);
    if !was_requested && !quiet {
        output::print_error("interrupted: the command ends soon; interrupt again to end it immediately");
    }
}

/// Whether the user asked this process to stop.
pub(crate) fn is_requested() -> bool {
    IS_REQUESTED.load(Ordering::Relaxed)
}

/// A function that tells whether the user asked this process to stop.
pub(crate) fn flag() -> Interrupted {
    Arc::new(is_requested)
}

/// Returns an error if the user asked this process to stop.
pub(crate) fn check() -> Result<(), Error> {
    if is_requested() { Err(Error::Interrupted) } else { Ok(()) }
}

/// Whether a signal ends the process immediately, if the first one came at `first_at`.
fn ends_process(first_at: Instant, now: Instant) -> bool {
    now.duration_since(first_at) >= SIGNAL_DEBOUNCE
}

/// Starts a thread that calls `handle` for each signal that asks the process to end.
fn on_signal(handle: impl FnMut() + Send + 'static) -> Result<(), Error> {
    start(handle).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => ClusterError::NoThread(error).into(),
        _ => Error::Failed(format!("cannot handle signals: {error}")),
    })
}

fn start(mut handle: impl FnMut() + Send + 'static) -> io::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
    let mut signals = {
        let _within = runtime.enter();
        signals()?
    };
    thread::Builder::new().name("signals".to_owned()).spawn(move || {
        runtime.block_on(async {
            loop {
                future::poll_fn(|context| {
                    let has_signal = signals.iter_mut().any(|signal| signal.poll_recv(context).is_ready());
                    if has_signal { Poll::Ready(()) } else { Poll::Pending }
                })
                .await;
                handle();
            }
        })
    })?;
    Ok(())
}

fn signals() -> io::Result<Vec<signal::unix::Signal>> {
    use signal::unix::SignalKind;
    let hangup = (!hangups_are_ignored()).then(SignalKind::hangup);
    let kinds = [SignalKind::interrupt(), SignalKind::terminate()];
    kinds.into_iter().chain(hangup).map(signal::unix::signal).collect()
}

/// Whether the process ignores SIGHUP, for example because `nohup` started it.
fn hangups_are_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // The lowest bit belongs to signal 1, SIGHUP.
    ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_within_a_second_are_one_request() {
        let first = Instant::now();
        let ends =
            [0, 1, 999, 1_000, 60_000].map(|ms| ends_process(first, first + Duration::from_millis(ms)));
        assert_eq!(ends, [false, false, false, true, true]);
    }
}
