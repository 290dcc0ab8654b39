//! A minimal thread pool for independent jobs.

use std::{
    cell::RefCell,
    sync::{
        atomic::{AtomicUsize, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::{Duration, Instant},
};

use crate::{Progress, cores};

/// The maximum interval between calls to `on_event`.
const EVENT_TIMEOUT: Duration = Duration::from_millis(250);

/// Runs `job` for each index in `0..count` on up to `threads` threads.
///
/// Jobs can send events, which are passed to `on_event` on the calling thread. With more than one thread,
/// `on_event` is also called with `None` after every 250 ms without an event.
pub fn pool<E: Send>(
    threads: usize,
    count: usize,
    job: impl Fn(usize, &dyn Fn(E)) + Sync,
    mut on_event: impl FnMut(Option<E>),
) {
    let threads = threads.min(count);
    if threads <= 1 {
        let on_event = RefCell::new(on_event);
        let send = |event| (*on_event.borrow_mut())(Some(event));
        for index in 0..count {
            job(index, &send);
        }
        return;
    }

    let next = AtomicUsize::new(0);
    let (sender, receiver) = mpsc::channel();
    thread::scope(|scope| {
        for sender in vec![sender; threads] {
            let next = &next;
            let job = &job;
            scope.spawn(move || {
                loop {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    if index >= count {
                        return;
                    }
                    // This can't fail, because the receiver outlives all workers.
                    job(index, &|event| drop(sender.send(event)));
                }
            });
        }

        loop {
            match receiver.recv_timeout(EVENT_TIMEOUT) {
                Ok(event) => on_event(Some(event)),
                Err(RecvTimeoutError::Timeout) => on_event(None),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    });
}

/// Runs `count` repetitions on all cores while reporting progress, and returns the results in index order.
///
/// `job` receives the repetition's index and a callback that checks for interruption. It may return `None` to
/// give up once interrupted.
pub fn repeat<T: Send>(
    count: u64,
    progress: &mut dyn Progress,
    job: impl Fn(u64, &dyn Fn() -> bool) -> Option<T> + Sync,
) -> Vec<T> {
    let interrupted = progress.interruption();
    let began_at = Instant::now();
    let mut reported_at = began_at;
    let mut done = Vec::new();

    let run = |index: usize, send: &dyn Fn((usize, T))| {
        if !interrupted()
            && let Some(result) = job(index as u64, &*interrupted)
        {
            send((index, result));
        }
    };

    pool(cores(), count as usize, run, |result| {
        done.extend(result);
        if reported_at.elapsed() >= EVENT_TIMEOUT {
            reported_at = Instant::now();
            progress.repetitions(done.len() as u64, count, began_at.elapsed());
        }
    });

    done.sort_unstable_by_key(|(index, _)| *index);
    done.into_iter().map(|(_, result)| result).collect()
}
