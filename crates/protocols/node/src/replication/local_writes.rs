//! The writes and deletes of this node.
//!
//! A restarted node has forgotten its earlier writes, but other nodes have not. One version per writer describes what a node has. So a
//! first new write would make all nodes reject the earlier ones, and first of all this node. Therefore new writes wait until a peer has sent
//! everything. Before the first one, the node announces which earlier writes it knows (a sweep), and all nodes drop the others.
//!
//! With digests, the wait ends when a peer's digest names earlier writes of this node, and none of them is missing. With full state it always
//! lasts [`RECALL`], because no message shows where a peer's state ends.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{Dot, Event, Key, Refusal, Time, Value};

use super::{Replication, store::sweep};
use crate::{node::Context, util::limits::COUNTER_BITS};

/// The longest time that the writes of a restarted node wait for the earlier ones.
const RECALL: Duration = Duration::from_secs(10);

/// Waiting writes. The node refuses further ones.
const MAX_WAITING: usize = 1024;

/// The writes that wait until the node knows its earlier ones.
#[derive(Debug, Default)]
pub(super) struct LocalWrites {
    /// The time at which the node stops waiting for its earlier writes. `None` if it does not wait.
    recalls: Option<Time>,
    waiting: VecDeque<LocalWrite>,
}

/// A requested write.
#[derive(Debug)]
pub(crate) struct LocalWrite {
    /// The number of the command.
    pub(crate) number: u64,
    pub(crate) key: Key,
    /// `None` deletes the key.
    pub(crate) value: Option<Value>,
}

impl Replication {
    /// A restarted node waits for its earlier writes.
    pub(crate) fn begin(&mut self, cx: &Context) {
        self.local.recalls = (cx.start.generation > 0).then(|| cx.now + RECALL);
    }

    /// The end of the wait, if any writes wait.
    #[inline]
    pub(crate) fn next_recall(&self) -> Option<Time> {
        self.local.recalls.filter(|_| !self.local.waiting.is_empty())
    }

    /// Makes a write, now or when the node knows its earlier ones.
    pub(crate) fn write(&mut self, cx: &mut Context, write: LocalWrite) {
        if self.local.recalls.is_none_or(|until| until <= cx.now) {
            self.end_recall(cx);
            self.write_now(cx, write);
        } else if self.local.waiting.len() < MAX_WAITING {
            self.local.waiting.push_back(write);
        } else {
            cx.emit(Event::Refused { number: write.number, refusal: Refusal::TooManyWaiting });
        }
    }

    /// Ends the wait for earlier writes: the node knows them now, or will never know them.
    pub(crate) fn end_recall(&mut self, cx: &mut Context) {
        if self.local.recalls.take().is_some() {
            for write in std::mem::take(&mut self.local.waiting) {
                self.write_now(cx, write);
            }
        }
    }

    fn write_now(&mut self, cx: &mut Context, write: LocalWrite) {
        let LocalWrite { number, key, value } = write;
        let refused = |refusal| Event::Refused { number, refusal };
        let me = cx.start.me;
        let generation = cx.start.generation;
        let floor = u64::from(generation) << COUNTER_BITS;
        if let Some(refusal) = Refusal::check(&key, value.as_deref().unwrap_or_default()) {
            return cx.emit(refused(refusal));
        }
        if value.is_none() && !self.store.has(me, &key) {
            return cx.emit(refused(Refusal::Absent));
        }
        if generation > 0 && self.store.version(me) <= floor {
            self.sweep(cx, floor);
        }
        let deletes = value.is_none();
        let entry = match value {
            Some(value) => self.store.write(me, floor, key, value),
            None => self.store.delete(me, floor, key),
        };
        let Some(entry) = entry else { return cx.emit(refused(Refusal::TooManyKeys)) };
        cx.emit(Event::Wrote { number, dot: entry.dot });
        self.record_local_write(cx, entry.dot);
        if deletes && sweep::is_due(self.store.log(me)) {
            self.sweep(cx, floor);
        }
    }

    /// Writes a sweep. Nobody asked for it, so there is no event.
    fn sweep(&mut self, cx: &mut Context, floor: u64) {
        if let Some(entry) = self.store.sweep(cx.start.me, floor) {
            self.record_local_write(cx, entry.dot);
        }
    }

    fn record_local_write(&mut self, cx: &mut Context, dot: Dot) {
        for (first, second) in
            self.store.resolve_local_write(dot).into_iter().flat_map(|outcome| outcome.conflicts)
        {
            cx.emit(Event::Conflict(first, second));
        }
        if cx.config.carries_deltas() {
            self.mark_recent(cx);
            self.log.push(dot, 0);
            self.summarize(cx);
            self.start_wave_if_due(cx);
            self.pass_on(cx);
            self.push(cx);
        }
    }
}
