//! Graceful shutdown on SIGINT, SIGTERM and SIGHUP, through a process-wide flag.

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

use rumormill_coordinator::{Interrupted, ignores_hangups};
use rumormill_protocol::Error;
use tokio::{runtime, signal};

use super::{bar, output};

/// The exit code after a second Ctrl-C: 128 plus the number of SIGINT.
const ENDED_BY_SIGNAL: i32 = 130;

/// Signals this close to the first count as one, because `timeout` sends SIGTERM to both the process and its
/// group.
const SIGNAL_DEBOUNCE: Duration = Duration::from_secs(1);

/// Whether the user asked this process to stop.
static IS_REQUESTED: AtomicBool = AtomicBool::new(false);

/// Installs the signal handlers. The first signal stops the run gracefully, and another one at least 1 s
/// later exits immediately.
pub(crate) fn watch(quiet: bool) -> Result<(), Error> {
    let mut first_at = None;
    on_signal(move || handle(&mut first_at, quiet))
}

/// Kills all library subprocesses and exits.
fn exit_now() {
    rumormill_library::kill_all();
    bar::erase();
    process::exit(ENDED_BY_SIGNAL);
}

fn handle(first_at: &mut Option<Instant>, quiet: bool) {
    tracing::info!("received a signal to stop");
    let now = Instant::now();
    if ends_process(*first_at.get_or_insert(now), now) {
        exit_now();
    }

    let was_requested = IS_REQUESTED.swap(true, Ordering::Relaxed);
    if !was_requested && !quiet {
        output::print_note("interrupted, finishing up (press Ctrl-C again to exit without a result)");
    }
}

/// Whether the user asked this process to stop.
pub(crate) fn is_requested() -> bool {
    IS_REQUESTED.load(Ordering::Relaxed)
}

/// Returns [`is_requested`] as a shareable callback.
pub(crate) fn flag() -> Interrupted {
    Arc::new(is_requested)
}

/// Returns an error if the user asked this process to stop.
pub(crate) fn check() -> Result<(), Error> {
    if is_requested() { Err(Error::interrupted()) } else { Ok(()) }
}

/// Whether a signal ends the process immediately, if the first one came at `first_at`.
fn ends_process(first_at: Instant, now: Instant) -> bool {
    now.duration_since(first_at) >= SIGNAL_DEBOUNCE
}

/// Spawns a thread that calls `handle` for each termination signal.
pub(crate) fn on_signal(handle: impl FnMut() + Send + 'static) -> Result<(), Error> {
    start(handle).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => Error::no_thread(error),
        _ => Error::failed(format!("failed to install signal handlers: {error}")),
    })
}

fn start(mut handle: impl FnMut() + Send + 'static) -> io::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
    let mut signals = {
        let _guard = runtime.enter();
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
    // A handler would undo `nohup`.
    let hangup = (!ignores_hangups()).then(SignalKind::hangup);
    let kinds = [SignalKind::interrupt(), SignalKind::terminate()];
    kinds.into_iter().chain(hangup).map(signal::unix::signal).collect()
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
