//! Runs independent jobs on several threads.

use std::{
    cell::RefCell,
    sync::{
        atomic::{AtomicUsize, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use web_time::Instant;

use crate::{Progress, cores};

/// The longest time between two calls of `listen`.
const LISTEN_EVERY: Duration = Duration::from_millis(250);

/// Calls `job` with each number below `count`, on this many threads. A job can tell news at any time. The calling thread passes them to
/// `listen`, and calls it with `None` if there were none for a while.
pub fn pool<N: Send>(
    threads: usize,
    count: usize,
    job: impl Fn(usize, &dyn Fn(N)) + Sync,
    mut listen: impl FnMut(Option<N>),
) {
    let threads = threads.min(count);
    // A web page has no threads.
    if threads <= 1 {
        let listen = RefCell::new(listen);
        let tell = |news| (*listen.borrow_mut())(Some(news));
        for number in 0..count {
            job(number, &tell);
        }
        return;
    }
    let next = AtomicUsize::new(0);
    let (tell, told) = mpsc::channel();
    thread::scope(|scope| {
        for tell in vec![tell; threads] {
            let next = &next;
            let job = &job;
            scope.spawn(move || {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= count {
                        return;
                    }
                    // The calling thread listens until all others have ended.
                    job(number, &|news| drop(tell.send(news)));
                }
            });
        }
        loop {
            match told.recv_timeout(LISTEN_EVERY) {
                Ok(news) => listen(Some(news)),
                Err(RecvTimeoutError::Timeout) => listen(None),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    });
}

/// Like [`pool`], for jobs that only have a result. Returns the results in the order of the numbers.
pub fn at_once<T: Send>(threads: usize, count: usize, job: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let mut done = Vec::new();
    pool(threads, count, |number, tell| tell((number, job(number))), |result| done.extend(result));
    done.sort_by_key(|(number, _)| *number);
    done.into_iter().map(|(_, result)| result).collect()
}

/// Runs `count` repetitions of a calculation on all cores, and reports their progress. Returns the results in the order of the numbers.
///
/// `job` gets the number of a repetition, and a function that tells whether the user has interrupted the run. It can then return `None`.
pub fn repeat<T: Send>(
    count: u64,
    progress: &mut dyn Progress,
    job: impl Fn(u64, &dyn Fn() -> bool) -> Option<T> + Sync,
) -> Vec<T> {
    let interrupted = progress.interruption();
    let begun = Instant::now();
    let mut reported = begun;
    let mut done = Vec::new();
    let run = |number: usize, tell: &dyn Fn((usize, T))| {
        if !interrupted()
            && let Some(result) = job(number as u64, &*interrupted)
        {
            tell((number, result));
        }
    };
    pool(cores(), count as usize, run, |result| {
        done.extend(result);
        if reported.elapsed() >= LISTEN_EVERY {
            reported = Instant::now();
            progress.repetitions(done.len() as u64, count, begun.elapsed());
        }
    });
    done.sort_unstable_by_key(|(number, _)| *number);
    done.into_iter().map(|(_, result)| result).collect()
}
