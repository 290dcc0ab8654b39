//! A node's own keys, which reach its data directory before they reach the protocol.
//!
//! - [`records`] is the content of the file, and decides between it and the cluster's copy.
//! - [`file`](mod@file) reads and writes it.
//! - This module queues the writes. One batch at a time is committed on another thread, while the next one fills.

mod file;
mod records;

use std::{collections::BTreeMap, future::pending, io, mem::take, panic::resume_unwind, time::Duration};

use rumormill_protocol::{Entry, Key, Time, Value};
use tokio::{
    sync::{OwnedSemaphorePermit, oneshot},
    task::{JoinHandle, spawn_blocking},
};

use self::records::Record;
pub(crate) use self::{
    file::{Contents, KeyFile},
    records::Records,
};
use crate::WriteError;

/// Limit on the total size of a node's own values, which every peer holds in memory too.
const MAX_VALUE_BYTES: usize = 8 << 20;

/// How long to wait after a failed commit, unless a user has a write.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// A value, or `None` to delete the key.
pub(crate) type Write = (Key, Option<Value>);

/// A write that a user is waiting for.
pub(crate) struct Request {
    pub(crate) write: Write,
    pub(crate) reply: oneshot::Sender<Result<(), WriteError>>,
    /// Bounds the queue.
    pub(crate) _slot: OwnedSemaphorePermit,
}

/// The writes of one commit.
#[derive(Default)]
pub(crate) struct Batch {
    /// The last write to each key. The others ran at the same time, so nobody can tell that they were skipped.
    records: BTreeMap<Key, Record>,
    requests: Vec<Request>,
    /// The keys whose records on disk this commit brings up to date.
    repaired: Vec<Key>,
    /// Failed writes of the commit before, which this one takes back.
    undone: Vec<(Request, WriteError)>,
}

struct Commit {
    batch: Batch,
    /// Gives the file back.
    task: JoinHandle<(KeyFile, io::Result<()>)>,
}

/// The stored keys, and the writes that wait for the disk.
///
/// # Calling order
/// [`start_commit`](Self::start_commit), [`committed`](Self::committed) and [`finish_commit`](Self::finish_commit)
/// take turns. [`reconcile`](Self::reconcile) may only run between two commits.
#[derive(Default)]
pub(crate) struct OwnKeys {
    records: Records,
    /// `None` until the generation is known, and during a commit.
    file: Option<KeyFile>,
    commit: Option<Commit>,
    queue: Vec<Request>,
    /// Failed writes that may be in the file. Their users hear of it once we have tried to take them back.
    failed: Vec<(Request, WriteError)>,
    /// Set while commits fail.
    retry_at: Option<Time>,
}

impl OwnKeys {
    pub(crate) fn new(file: KeyFile, records: Records) -> Self {
        Self { records, file: Some(file), ..Self::default() }
    }

    pub(crate) fn enqueue(&mut self, request: Request) {
        self.queue.push(request);
    }

    pub(crate) const fn is_committing(&self) -> bool {
        self.commit.is_some()
    }

    /// Whether no user is waiting for a write.
    pub(crate) const fn is_idle(&self) -> bool {
        !self.is_committing() && self.queue.is_empty() && self.failed.is_empty()
    }

    /// When to call [`start_commit`](Self::start_commit) even without a new write.
    pub(crate) fn retry_at(&self) -> Option<Time> {
        self.retry_at.filter(|_| !self.is_committing() && self.records.has_unsaved())
    }

    /// See [`Records::reconcile`].
    pub(crate) fn reconcile(&mut self, replica: Vec<Entry>) -> Vec<Write> {
        self.records.reconcile(replica)
    }

    /// Starts to commit whatever is waiting. `version` is at least the counter of each write so far.
    pub(crate) fn start_commit(&mut self, now: Time, version: u64) {
        if self.file.is_none() {
            return;
        }
        let mut batch = self.take_batch(version);
        let repairs = self.records.has_unsaved() && self.retry_at.is_none_or(|at| at <= now);
        if batch.requests.is_empty() && batch.undone.is_empty() && !repairs {
            return;
        }

        let mut changes = self.records.take_unsaved();
        batch.repaired = changes.keys().cloned().collect();
        changes.extend(batch.records.iter().map(|(key, record)| (key.clone(), Some(record.clone()))));
        self.commit = self.file.take().map(|mut file| {
            let task = spawn_blocking(move || {
                let outcome = file.commit(&changes);
                (file, outcome)
            });
            Commit { batch, task }
        });
    }

    /// Answers the queued writes that can't succeed, and returns the others.
    fn take_batch(&mut self, version: u64) -> Batch {
        let mut batch = Batch { undone: take(&mut self.failed), ..Batch::default() };
        let mut total_bytes = self.records.value_bytes();
        for request in take(&mut self.queue).into_iter().filter(|request| !request.reply.is_closed()) {
            let (key, value) = &request.write;
            let old = batch.records.get(key).or_else(|| self.records.get(key));
            let record = Record { after: version, value: value.clone() };
            let new_total_bytes = total_bytes - old.map_or(0, Record::value_bytes) + record.value_bytes();

            if value.is_none() && old.is_none_or(|old| old.value.is_none()) {
                request.answer(Err(WriteError::NotFound));
            } else if new_total_bytes > MAX_VALUE_BYTES.max(total_bytes) {
                request.answer(Err(WriteError::Full));
            } else {
                total_bytes = new_total_bytes;
                batch.records.insert(key.clone(), record);
                batch.requests.push(request);
            }
        }
        batch
    }

    /// Waits for the current commit, or forever if there is none. This is cancel safe.
    pub(crate) async fn committed(&mut self) -> (Batch, io::Result<()>) {
        let Some(Commit { batch, task }) = &mut self.commit else { return pending().await };
        let (file, outcome) = match task.await {
            Ok(finished) => finished,
            Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            Err(_) => pending().await,
        };

        let batch = take(batch);
        self.commit = None;
        self.file = Some(file);
        (batch, outcome)
    }

    /// Hands the stored writes to `publish`, and answers their users.
    pub(crate) fn finish_commit(
        &mut self,
        now: Time,
        (batch, outcome): (Batch, io::Result<()>),
        mut publish: impl FnMut(Write) -> Result<(), WriteError>,
    ) {
        for (request, error) in batch.undone {
            request.answer(Err(if outcome.is_ok() { error } else { WriteError::OutcomeUnknown }));
        }

        if let Err(error) = &outcome {
            if self.retry_at.is_none() {
                tracing::warn!("rejecting writes, because the data directory can't store them: {error}");
            }
            self.retry_at = Some(now + RETRY_DELAY);
            self.records.mark_unsaved(batch.repaired);
        } else if !batch.records.is_empty() {
            self.retry_at = None;
        }

        let stored = outcome.map_err(|error| WriteError::Storage(error.kind()));
        let mut errors = BTreeMap::new();
        for (key, record) in batch.records {
            match stored.and_then(|()| publish((key.clone(), record.value.clone()))) {
                // The batch may have created the key and deleted it again.
                Ok(()) | Err(WriteError::NotFound) => self.records.insert(key, record),
                Err(error) => drop(errors.insert(key, error)),
            }
        }

        for request in batch.requests {
            match errors.get(&request.write.0) {
                Some(error) => self.failed.push((request, *error)),
                None => request.answer(Ok(())),
            }
        }
        self.records.mark_unsaved(errors.into_keys());
    }

    /// Waits for any commit, and closes the file. See [`KeyFile::mark_out_of_date`] for the argument.
    pub(crate) async fn close(&mut self, missed_generation: Option<u32>) {
        let batch = if self.is_committing() { self.committed().await.0 } else { Batch::default() };
        let failed = take(&mut self.failed).into_iter().chain(batch.undone).map(|(request, _)| request);
        for request in failed.chain(batch.requests) {
            request.answer(Err(WriteError::OutcomeUnknown));
        }

        let Some(mut file) = self.file.take() else { return };
        let closing = spawn_blocking(move || {
            if let Some(generation) = missed_generation {
                file.mark_out_of_date(generation);
            }
        });
        let _ = closing.await;
    }
}

impl Request {
    pub(crate) fn answer(self, outcome: Result<(), WriteError>) {
        let _ = self.reply.send(outcome);
    }
}
