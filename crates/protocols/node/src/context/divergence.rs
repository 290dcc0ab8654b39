//! Distinguishes lasting divergence from updates that are still in flight.

use std::time::Duration;

use rumormill_protocol::Time;

/// Tracks how long our member table or replicated state has differed from our peers'.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Divergence {
    /// When the local data last changed.
    changed_at: Time,
    /// When we first saw a mismatch after that change.
    differs_since: Option<Time>,
    /// When we last matched a peer or started a repair.
    agreed_at: Time,
    /// Number of repair requests since the last match.
    pub(crate) requests: u32,
}

impl Divergence {
    /// Records a change to our data, whether it originated locally or at a peer.
    pub(crate) const fn record_change(&mut self, now: Time) {
        self.changed_at = now;
        self.differs_since = None;
    }

    pub(crate) const fn record_match(&mut self, now: Time) {
        self.agreed_at = now;
        self.requests = 0;
    }

    pub(crate) fn record_mismatch(&mut self, now: Time) {
        self.differs_since.get_or_insert(now);
    }

    /// Records that we requested everything we're missing.
    pub(crate) const fn record_request(&mut self, now: Time) {
        self.agreed_at = now;
        self.requests = self.requests.saturating_add(1);
    }

    /// Whether the mismatch has persisted for `quiet` with no changes, or no peer has matched for `interval`.
    pub(crate) fn needs_repair(&self, now: Time, quiet: Duration, interval: Duration) -> bool {
        let has_lasted = self.differs_since.is_some_and(|since| now.since(since) >= quiet);
        now.since(self.changed_at) >= quiet && has_lasted || self.is_unmatched(now, interval)
    }

    pub(crate) fn is_unmatched(&self, now: Time, interval: Duration) -> bool {
        now.since(self.agreed_at) >= interval
    }
}
