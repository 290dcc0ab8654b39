//! Rare full-state exchanges on top of another strategy, like memberlist's push/pull.

use std::collections::BTreeSet;

use rumormill_protocol::{Channel, Counter, Entry, MessageCategory, NodeId, Time};

use super::{Replica, Replication, reject_expired};
use crate::{
    context::{Context, Subsystem},
    store::StatePage,
    wire::Body,
};

#[derive(Debug, Default)]
pub(crate) struct FullSync {
    due_at: Option<Time>,
    /// Connected peers whose requests wait for a Hello.
    pub(super) requested: BTreeSet<NodeId>,
    transfers_sent: u64,
    rounds_skipped: u64,
}

impl FullSync {
    pub(crate) fn begin(&mut self, cx: &mut Context) {
        if let Some(interval) = cx.config.full_sync_interval {
            self.due_at = Some(cx.now + cx.random_fraction_of(Subsystem::Replication, interval));
        }
    }

    pub(crate) const fn due_at(&self) -> Option<Time> {
        self.due_at
    }

    pub(crate) const fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::SyncsSent => self.transfers_sent,
            Counter::SyncsSkipped => self.rounds_skipped,
            _ => 0,
        }
    }
}

impl Replica {
    /// Starts an exchange with a random peer.
    pub(crate) fn start_full_sync(&mut self, cx: &mut Context) {
        self.full_sync.due_at = cx.config.full_sync_interval.map(|interval| cx.now + interval);
        if let Some(peer) = cx.random_sync_peer(&[]) {
            cx.send(
                peer,
                Channel::Stream,
                MessageCategory::FullState,
                Body::FullStateRequest { is_reply: false },
            );
        }
    }

    pub(crate) fn handle_full_state_request(&mut self, cx: &mut Context, from: NodeId, is_reply: bool) {
        if !cx.links.is_up(from) {
            return;
        }

        if !is_reply {
            cx.send(
                from,
                Channel::Stream,
                MessageCategory::FullState,
                Body::FullStateRequest { is_reply: true },
            );
        }
        self.full_sync.requested.insert(from);
        self.send_requested_state(cx, from);
    }

    /// Sends our state if the peer has requested it and is ready for it, unless its link is still busy.
    pub(crate) fn send_requested_state(&mut self, cx: &mut Context, peer: NodeId) {
        if !cx.links.has_exchanged_hello(peer) || !self.full_sync.requested.remove(&peer) {
            return;
        }

        if self.is_sending_to(peer) || self.is_congested(cx) {
            // Count all the rounds of its interval, or the ordinary ones would drown it out.
            let interval = cx.config.full_sync_interval.unwrap_or_default();
            self.full_sync.rounds_skipped += interval.div_duration_f64(cx.config.sync_interval).ceil() as u64;
        } else {
            self.full_sync.transfers_sent += 1;
            self.queue_state(cx, peer);
        }
    }
}

impl Replication {
    /// Treats whatever is new in a page as a repair, so that the strategy spreads it.
    pub(super) fn repair_from_page(&mut self, cx: &mut Context, from: NodeId, page: &StatePage) {
        // The start of this transfer was lost with the previous connection, so it would leave a gap.
        if cx.links.awaits_first_hello(from) {
            return;
        }

        let logs: Vec<&[Entry]> = if self.replica.can_skip_shared_logs(page) {
            page.unshared_logs(self.replica.store.state()).into_iter().map(|(_, entries)| entries).collect()
        } else {
            page.by_writer().collect()
        };

        let mut new = Vec::new();
        for log in logs {
            let log = &*reject_expired(cx, from, log);
            if self.replica.fill_gaps(cx, log) && log[0].dot.writer == cx.start.me {
                self.delete_revived_keys(cx);
            }
            let version = log.first().map_or(0, |entry| self.replica.store.version(entry.dot.writer));
            new.extend(log.iter().filter(|entry| entry.dot.counter > version).cloned());
        }

        self.replica.summarize(cx);
        if !new.is_empty() {
            self.handle_delta(cx, from, false, &new.into());
        }
    }
}
