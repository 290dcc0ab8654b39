//! Cluster-wide aggregation using a *wave*: a message that every node forwards once.

use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

use crate::util::PeerMap;

/// An aggregate of replies, which must not depend on their order.
pub(crate) trait Tally: Clone + Default + PartialEq {
    /// Merges another subtree's tally into this one.
    fn add(&mut self, other: &Self);
}

/// One node's state in the echo algorithm (Chang, IEEE TSE 8(4), 1982), also known as propagation of
/// information with feedback (Segall, IEEE IT 29(1), 1983).
///
/// The first peer to deliver a wave becomes our parent. We forward the wave to all other peers and report the
/// sum of their replies to the parent, which forms a spanning tree that counts each node once. If a peer is
/// late, we report without it and report again when it replies. Each report replaces the previous one, so
/// nothing is counted twice.
#[derive(Debug)]
pub(crate) struct Echo<T> {
    /// The peer that first delivered the wave, or `None` at the initiator.
    parent: Option<NodeId>,
    own: T,
    /// The peers we forwarded the wave to, and their replies.
    replies: PeerMap<Reply<T>>,
    /// The last report.
    reported: Option<T>,
    report_at: Option<Time>,
}

#[derive(Debug)]
enum Reply<T> {
    /// Outstanding, and holding up our report.
    Awaited,
    /// Outstanding, but not worth waiting for.
    MissingWrites,
    Received(T),
}

impl<T: Tally> Echo<T> {
    /// Tracks a wave from `parent`. Each of `peers` is paired with whether to wait for its reply.
    pub(crate) fn new(parent: Option<NodeId>, own: T, peers: &[(NodeId, bool)], report_at: Time) -> Self {
        let mut replies = PeerMap::default();
        for &(peer, expected) in peers {
            replies.insert(peer, if expected { Reply::Awaited } else { Reply::MissingWrites });
        }
        Self { parent, own, replies, reported: None, report_at: Some(report_at) }
    }

    /// Records that `peer` already has another parent. Returns `false` if we didn't forward the wave to it,
    /// in which case it may be waiting for our reply.
    pub(crate) fn record_duplicate(&mut self, peer: NodeId) -> bool {
        match self.replies.get_mut(peer) {
            Some(Reply::Received(_)) => true,
            Some(reply) => {
                *reply = Reply::Received(T::default());
                true
            }
            None => false,
        }
    }

    /// Records a reply, unless we never forwarded the wave to `peer`.
    pub(crate) fn record_reply(&mut self, now: Time, peer: NodeId, tally: T, report_delay: Duration) {
        let Some(reply) = self.replies.get_mut(peer) else { return };
        *reply = Reply::Received(tally);
        // Batch late replies for `report_delay` before reporting again.
        self.report_at = self.report_at.or(Some(now + report_delay));
    }

    pub(crate) fn any_replied(&self) -> bool {
        self.replies.iter().any(|(_, reply)| matches!(reply, Reply::Received(_)))
    }

    /// Returns our own tally plus all replies so far.
    pub(crate) fn total(&self) -> T {
        let mut total = self.own.clone();
        for (_, reply) in self.replies.iter() {
            if let Reply::Received(tally) = reply {
                total.add(tally);
            }
        }
        total
    }

    /// Returns the parent and a new report for it, once all peers have replied or the deadline has passed.
    pub(crate) fn poll_report(&mut self, now: Time) -> Option<(NodeId, T)> {
        let at = self.report_at?;
        let complete = !self.replies.iter().any(|(_, reply)| matches!(reply, Reply::Awaited));
        if !complete && now < at {
            return None;
        }

        self.report_at = None;
        let total = self.total();
        if self.reported.as_ref() == Some(&total) {
            return None;
        }

        self.reported = Some(total.clone());
        Some((self.parent?, total))
    }

    /// The time of the next [`poll_report`](Self::poll_report).
    pub(crate) const fn deadline(&self) -> Option<Time> {
        self.report_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug, Default, PartialEq)]
    struct Sum(u32);

    impl Tally for Sum {
        fn add(&mut self, other: &Self) {
            self.0 += other.0;
        }
    }

    const REPORT_DELAY: Duration = Duration::from_nanos(10);

    fn echo(expected: &[u32], others: &[u32]) -> Echo<Sum> {
        let peers: Vec<(NodeId, bool)> = expected
            .iter()
            .map(|&peer| (NodeId(peer), true))
            .chain(others.iter().map(|&peer| (NodeId(peer), false)))
            .collect();
        Echo::new(Some(NodeId(99)), Sum(1), &peers, Time(100))
    }

    #[test]
    fn a_node_reports_when_all_its_peers_have_answered() {
        assert_eq!(echo(&[], &[7]).poll_report(Time(0)), Some((NodeId(99), Sum(1))));
        let mut echo = echo(&[1, 2, 3], &[7]);
        echo.record_reply(Time(1), NodeId(1), Sum(10), REPORT_DELAY);
        assert!(echo.record_duplicate(NodeId(2)), "it counts elsewhere");
        assert_eq!(echo.poll_report(Time(1)), None);
        echo.record_reply(Time(2), NodeId(3), Sum(20), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(2)), Some((NodeId(99), Sum(31))));
        assert_eq!((echo.poll_report(Time(200)), echo.deadline()), (None, None), "there is one report");
    }

    #[test]
    fn report_is_sent_on_timeout_and_updated_by_late_replies() {
        let mut echo = echo(&[1, 2], &[7]);
        echo.record_reply(Time(1), NodeId(1), Sum(10), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(99)), None);
        assert_eq!(echo.poll_report(Time(100)), Some((NodeId(99), Sum(11))));

        echo.record_reply(Time(120), NodeId(1), Sum(12), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(121)), None, "more may come");
        echo.record_reply(Time(121), NodeId(7), Sum(5), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(130)), Some((NodeId(99), Sum(18))));
    }

    #[test]
    fn unsolicited_replies_are_ignored() {
        let mut echo = echo(&[1], &[]);
        echo.record_reply(Time(1), NodeId(5), Sum(1000), REPORT_DELAY);
        assert!(!echo.record_duplicate(NodeId(5)));
        echo.record_reply(Time(2), NodeId(1), Sum(1), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(2)), Some((NodeId(99), Sum(2))));
    }
}
