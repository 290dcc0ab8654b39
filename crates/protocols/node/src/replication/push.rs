//! How writes spread: along a tree (Plumtree; Leitão, Pereira, Rodrigues, SRDS 2007), by rumors, or by announcements.
//!
//! Nodes of the tree send each write over the eager links. Over the lazy links they only announce it. A node that lacks an
//! announced write requests it, which also repairs the tree. So each node receives the value of a write about once.

use rumormill_protocol::{Entry, NodeId};

use super::{Replication, cursor::is_eager, waves::settle_time};
use crate::node::Context;

impl Replication {
    /// Sends new writes over the eager links.
    pub(super) fn push(&mut self, cx: &mut Context) {
        if !cx.config.uses_tree() {
            return;
        }
        let lacking = cx.links.peers().filter(|peer| is_eager(cx, *peer) && self.lag(cx, *peer) > 0);
        for peer in lacking.collect::<Vec<_>>() {
            self.send_writes(cx, peer);
        }
    }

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
            let version = self.store.version(run[0].dot.writer);
            known += run.iter().filter(|entry| entry.dot.counter <= version).count();
            let (applied, rest) = run.split_at(usable(version, run));
            if let Some(new) = applied.last().filter(|last| last.dot.counter > version) {
                self.missing.measure_lateness(cx.now, new.dot.writer);
            }
            self.apply(cx, from, applied);
            if let Some(last) =
                rest.last().filter(|last| last.dot.counter > self.store.version(last.dot.writer))
            {
                has_gap = true;
                if cx.config.has_tree() {
                    self.missing.add_overtaken(cx.now, last.dot, from);
                }
            }
        }
        let is_redundant = 2 * known > entries.len();
        if is_redundant
            && self.tree.as_mut().is_some_and(|tree| tree.try_prune(cx.now, settle_time(cx), from))
        {
            self.leave_tree(cx, from);
            self.prune(cx, from);
        }
        if has_gap && cx.config.has_tree() {
            self.request_missing(cx);
        } else if has_gap {
            self.handle_digest_request(cx, from);
        }
        self.push(cx);
    }
}
