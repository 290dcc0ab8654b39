//! Applies writes that a peer pushed without being asked.

use std::iter::once;

use rumormill_protocol::{Entry, NodeId};

use super::{PushOutcome, Replication};
use crate::{
    context::Context,
    store::{EntryList, WriterRun},
};

impl Replication {
    /// Applies pushed writes up to the first gap in each writer's counters, which a version vector couldn't
    /// represent.
    pub(crate) fn handle_rumors(&mut self, cx: &mut Context, from: NodeId, entries: &EntryList) {
        self.apply_pushed(cx, from, entries, |mut version, writer_entries| {
            let follows = |entry: &&Entry| {
                let follows = entry.dot.counter <= version.saturating_add(1);
                version = version.max(entry.dot.counter);
                follows
            };
            writer_entries.iter().take_while(follows).count()
        });
    }

    /// Applies pushed writes that skip superseded counters, provided we have everything up to `after`.
    pub(crate) fn handle_sparse_writes(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        after: u64,
        entries: &EntryList,
    ) {
        self.apply_pushed(
            cx,
            from,
            entries,
            |version, writer_entries| if version >= after { writer_entries.len() } else { 0 },
        );
    }

    /// Applies unsolicited writes. `usable` returns how many of a writer's entries apply on top of a given
    /// version, and the strategy arranges repair for the rest.
    fn apply_pushed(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        entries: &EntryList,
        usable: impl Fn(u64, &[Entry]) -> usize,
    ) {
        let mut has_gap = false;
        let mut known = 0;
        for WriterRun { entries: writer_entries, log } in entries.runs() {
            let version = self.replica.store.version(writer_entries[0].dot.writer);
            known += writer_entries.iter().filter(|entry| entry.dot.counter <= version).count();

            let (applied, rest) = writer_entries.split_at(usable(version, writer_entries));
            if let Some(new) = applied.last().filter(|last| last.dot.counter > version) {
                self.replica.missing.measure_lateness(cx.now, new.dot.writer);
            }
            self.apply(cx, from, once(WriterRun { entries: applied, log }));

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
