//! Limits a slow node's share of the forwarding, as Thicket does (Ferreira, Leitão and Rodrigues, SRDS 2010).

use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

use super::DeltaTree;
use crate::{node::Context, replication::Replica};

/// Saturation that lasts this long is more than a burst.
const SATURATION_TIME: Duration = Duration::from_secs(2);
/// It takes longer if writes reach us late too, since the cause may then be elsewhere.
const CONGESTED_SATURATION_TIME: Duration = Duration::from_secs(8);

/// How long a node that couldn't keep up with its children takes only one.
const SLOW_TIME: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Uplink {
    saturated_since: Option<Time>,
    slow_until: Time,
}

impl Uplink {
    pub(super) fn child_slots(&self, cx: &Context) -> usize {
        if cx.now < self.slow_until { 1 } else { cx.config.children }
    }

    /// Whether we can afford another eager link. A queue on our uplink delays our acknowledgments, and with them
    /// the writes that we receive, so grafting around that delay would only make it worse.
    pub(super) fn has_capacity(&self, replica: &Replica, cx: &Context) -> bool {
        cx.now >= self.slow_until
            && !replica.is_congested(cx)
            && !cx.links.peers().any(|peer| replica.is_saturated(peer))
    }
}

impl DeltaTree {
    /// Prunes all links but two if our uplink holds up the tree. Each write then leaves this node once.
    ///
    /// One saturated link may just lead to a slow receiver. If our parent is saturated too, the whole cluster
    /// probably is, and moving children around would only add duplicates.
    pub(super) fn shed_children_if_slow(&mut self, replica: &mut Replica, cx: &mut Context) {
        let saturated = self.tree.links().filter(|peer| replica.is_saturated(*peer)).count();
        let upstream = self.tree.links().next();
        if saturated == 0 || upstream.is_some_and(|peer| replica.probe_uplink(cx, peer)) {
            self.uplink.saturated_since = None;
            return;
        }

        let since = *self.uplink.saturated_since.get_or_insert(cx.now);
        let patience =
            if replica.missing.is_congested(cx.now) { CONGESTED_SATURATION_TIME } else { SATURATION_TIME };
        if saturated >= 2 && cx.now >= since + patience {
            self.uplink = Uplink { saturated_since: None, slow_until: cx.now + SLOW_TIME };
            for peer in self.tree.links().skip(2).collect::<Vec<NodeId>>() {
                self.tree.remove(peer);
                self.prune(replica, cx, peer);
            }
        }
    }
}
