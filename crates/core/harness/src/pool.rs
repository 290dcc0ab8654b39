use std::{
    cell::RefCell,
    sync::{
        atomic::{AtomicUsize, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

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
        return (0..count).for_each(|number| job(number, &tell));
    }
    let (next, (tell, told)) = (AtomicUsize::new(0), mpsc::channel());
    thread::scope(|scope| {
        for tell in vec![tell; threads] {
            let (next, job) = (&next, &job);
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
