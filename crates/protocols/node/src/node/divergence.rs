use std::time::Duration;

use rumormill_protocol::Time;

/// How long this node has differed from others, for the member table or for the state.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Divergence {
    /// The last change at this node.
    changed_at: Time,
    /// The time of the first difference that a peer showed after the last change.
    differs_since: Option<Time>,
    /// The last time that a peer held the same, or that this node sent or requested everything.
    agreed_at: Time,
    /// Requests for missing writes since a peer last held the same.
    pub(super) requests: u32,
}

impl Divergence {
    /// This node's data has changed, by its own update or by one from another node.
    pub(crate) const fn record_change(&mut self, now: Time) {
        self.changed_at = now;
        self.differs_since = None;
    }

    /// A peer holds the same.
    pub(crate) const fn record_match(&mut self, now: Time) {
        self.agreed_at = now;
        self.requests = 0;
    }

    /// A peer holds something else.
    pub(super) fn record_mismatch(&mut self, now: Time) {
        self.differs_since.get_or_insert(now);
    }

    /// This node requests all that it lacks.
    pub(super) const fn record_request(&mut self, now: Time) {
        self.agreed_at = now;
        self.requests = self.requests.saturating_add(1);
    }

    /// Whether gossip will not repair the difference:
    /// it has lasted for `quiet`, or this node has not agreed with anyone for `every`.
    pub(super) fn needs_repair(&self, now: Time, quiet: Duration, every: Duration) -> bool {
        let has_lasted = self.differs_since.is_some_and(|since| now.since(since) >= quiet);
        now.since(self.changed_at) >= quiet && has_lasted || self.is_alone(now, every)
    }

    pub(super) fn is_alone(&self, now: Time, every: Duration) -> bool {
        now.since(self.agreed_at) >= every
    }
}
