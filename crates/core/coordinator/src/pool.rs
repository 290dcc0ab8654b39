//! A minimal thread pool for independent jobs.

use std::{
    cell::RefCell,
    sync::{
        atomic::{AtomicUsize, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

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
