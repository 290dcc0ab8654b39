//! Runs independent jobs on several threads.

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

/// The longest time between two calls of `on_event`.
const EVENT_TIMEOUT: Duration = Duration::from_millis(250);

/// Calls `job` with each index below `count`, on this many threads. A job can send events at any time.
/// The calling thread passes them to `on_event`, and calls it with `None` if there were none for a while.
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
                    // Sending cannot fail, because the calling thread receives until all workers have ended.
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

/// Like [`pool`], for jobs that only have a result. Returns the results in the order of the indexes.
pub fn parallel_map<T: Send>(threads: usize, count: usize, job: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let mut done = Vec::new();
    pool(threads, count, |index, send| send((index, job(index))), |result| done.extend(result));
    done.sort_by_key(|(index, _)| *index);
    done.into_iter().map(|(_, result)| result).collect()
}

/// Runs `count` repetitions of a calculation on all cores, and reports their progress.
/// Returns the results in the order of the indexes.
///
/// `job` gets the index of a repetition, and a function that tells whether the user has interrupted the run.
/// It can then return `None`.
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
