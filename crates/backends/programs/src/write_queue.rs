//! Issues a key-value store's writes one at a time, because an overwrite must not overtake its predecessor.

use std::{
    io,
    sync::{
        Arc,
        mpsc::{Receiver, Sender, channel},
    },
    thread,
    time::{Duration, Instant},
};

use crate::write_template::WriteTemplate;

/// A write that has waited for longer is rejected. Issuing it late would hide that the node can't keep up.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// A write, and when it was queued unless it may wait indefinitely.
type Queued = (WriteTemplate, Option<Instant>);

/// The writes of one generation of a node. Dropping the queue cancels them.
pub(crate) struct WriteQueue {
    sender: Arc<Sender<Queued>>,
    /// Until the node is ready.
    receiver: Option<Receiver<Queued>>,
}

impl WriteQueue {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = channel();
        Self { sender: sender.into(), receiver: Some(receiver) }
    }

    pub(crate) fn push(&self, write: WriteTemplate, is_measured: bool) {
        let may_expire = is_measured && self.receiver.is_none();
        // The thread only ends with the queue.
        let _ = self.sender.send((write, may_expire.then(Instant::now)));
    }

    /// Starts a thread that passes each write to `issue`, along with whether it is overdue.
    pub(crate) fn open(&mut self, issue: impl Fn(WriteTemplate, bool) + Send + 'static) -> io::Result<()> {
        let Some(receiver) = self.receiver.take() else { return Ok(()) };
        let queue = Arc::downgrade(&self.sender);
        let thread = thread::Builder::new().name("writes".to_owned()).spawn(move || {
            for (write, queued_at) in receiver.iter().take_while(|_| queue.strong_count() > 0) {
                issue(write, queued_at.is_some_and(|at| at.elapsed() > MAX_WAIT));
            }
        });
        thread.map(drop)
    }
}
