//! Applies writes that a peer pushed without being asked.

use rumormill_protocol::{Entry, NodeId};

use super::{PushOutcome, Replication};
use crate::node::Context;

impl Replication {
    /// Applies rumors: writes that a peer passes on to everyone. A write is applied only if the earlier writes of its
    /// writer are known, because one version per writer could not describe a gap.
    pub(crate) fn handle_rumors(&mut self, cx: &mut Context, from: NodeId, entries: &[Entry]) {
        self.apply_pushed(cx, from, entries, |mut version, run| {
            let follows = |entry: &&Entry| {
                let follows = entry.dot.counter <= version.saturating_add(1);
                version = version.max(entry.dot.counter);
                follows
            };
            run.iter().take_while(follows).count()
        });
    }

    /// Writes with gaps arrived. They are all that the peer holds of their writer after the counter `after`.
    pub(crate) fn handle_run(&mut self, cx: &mut Context, from: NodeId, after: u64, entries: &[Entry]) {
        self.apply_pushed(cx, from, entries, |version, run| if version >= after { run.len() } else { 0 });
    }

    /// Applies writes that this node has not requested. `usable` tells how many writes of a run can follow a version.
    /// The rest of the run needs earlier writes first, so this node requests those from the sender.
    fn apply_pushed(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        entries: &[Entry],
        usable: impl Fn(u64, &[Entry]) -> usize,
    ) {
        let mut has_gap = false;
        let mut known = 0;
        for run in entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer) {
            let version = self.replica.store.version(run[0].dot.writer);
            known += run.iter().filter(|entry| entry.dot.counter <= version).count();
            let (applied, rest) = run.split_at(usable(version, run));
            if let Some(new) = applied.last().filter(|last| last.dot.counter > version) {
                self.replica.missing.measure_lateness(cx.now, new.dot.writer);
            }
            self.apply(cx, from, applied);
            if let Some(last) =
                rest.last().filter(|last| last.dot.counter > self.replica.store.version(last.dot.writer))
            {
                has_gap = true;
                self.strategy.push_out_of_order(&mut self.replica, cx, from, last.dot);
            }
        }

        let outcome = PushOutcome { has_gap, is_redundant: 2 * known > entries.len() };
        self.strategy.push_applied(&mut self.replica, cx, from, outcome);
        self.flush(cx);
    }
}
