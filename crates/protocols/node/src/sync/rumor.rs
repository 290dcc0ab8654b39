//! Rumor mongering, as in memberlist: a node pushes each new write to random members for a fixed number of
//! gossip rounds (Demers et al., PODC 1987, section 1.4, "blind" with a counter). Digests repair what that
//! misses.

use rumormill_protocol::{ClusterShape, NodeId, Time};

use super::{
    CostEstimate, StrategyDefinition, SyncMessage, SyncSetting, first_write_warm_up,
    recent::{RumorWindow, rounds_ago},
};
use crate::{
    context::{Config, Context, Peers},
    replication::{HelloOutcome, QueueReason, Reconciliation, Replica, Strategy},
};

pub(super) const DEFINITION: StrategyDefinition = StrategyDefinition {
    name: "rumor",
    description: "A node pushes each new write to random members for a few gossip rounds.",
    peers: &[Peers::Uniform],
    is_periodic: false,
    settings: &[SyncSetting::GossipInterval, SyncSetting::GossipFanout, SyncSetting::RetransmitMult],
    messages: &[SyncMessage::Push],
    reconciliation: Reconciliation::Log,
    warm_up: first_write_warm_up,
    cost,
    start: || Box::<Rumor>::default(),
};

#[derive(Debug, Default)]
struct Rumor {
    recent: RumorWindow,
    /// The gossip rounds left for the latest write.
    rounds_left: usize,
}

impl Strategy for Rumor {
    /// Random peers connect constantly, and usually differ only by writes that are still propagating.
    fn needs_recent_only(&mut self, cx: &mut Context, their_state: u64) -> bool {
        their_state == cx.summary.state || !cx.record_state_mismatch()
    }

    fn hello_exchanged(&mut self, replica: &mut Replica, cx: &mut Context, hello_outcome: HelloOutcome) {
        replica.reset_cursor(cx, hello_outcome, self.first_rumor(replica, cx));
        if replica.take_sync_pending(hello_outcome.peer) {
            push(replica, cx, hello_outcome.peer);
        }
    }

    fn before_writes(&mut self, replica: &Replica, cx: &Context) {
        self.recent.record_position(cx.now, recent_since(cx), replica.log_end());
    }

    fn write_logged(&mut self, _: &Replica, cx: &mut Context) {
        self.rounds_left = rounds_per_write(&cx.config, cx.members.count());
        cx.schedule_gossip(cx.now);
    }

    fn piggyback(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        // The peer has the older writes from other nodes.
        replica.skip_to(peer, self.first_rumor(replica, cx));
        push(replica, cx, peer);
    }

    fn finish_gossip_round(&mut self) -> bool {
        self.rounds_left = self.rounds_left.saturating_sub(1);
        self.rounds_left > 0
    }

    fn state_differs(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) -> bool {
        replica.mark_for_resync(peer, cx.begin_state_repair());
        true
    }
}

impl Rumor {
    /// The log position of the oldest write to gossip. The state that a node fetches when it joins is no news.
    fn first_rumor(&self, replica: &Replica, cx: &Context) -> u64 {
        self.recent
            .first_position_since(recent_since(cx), replica.log_end())
            .max(replica.catch_up.bootstrap_end())
    }
}

/// Sends a peer the writes after its cursor, now or after the next Hello.
fn push(replica: &mut Replica, cx: &mut Context, peer: NodeId) {
    if !cx.links.has_exchanged_hello(peer) {
        replica.mark_sync_pending(peer);
    } else if let Some(unsent) = replica.unsent(cx, peer) {
        replica.queue_pushes(cx, peer, unsent, QueueReason::Rumor);
    }
}

/// Enough rounds to send a write as often as a membership update.
pub(super) fn rounds_per_write(config: &Config, members: usize) -> usize {
    config.retransmissions(members).div_ceil(config.gossip_fanout.max(1))
}

fn recent_since(cx: &Context) -> Time {
    rounds_ago(cx, rounds_per_write(&cx.config, cx.members.count()))
}

fn cost(config: &Config, _: &ClusterShape) -> CostEstimate {
    CostEstimate {
        packets_per_write: CostEstimate::PACKETS_PER_FLOODED_WRITE,
        write_packets_per_second_max: config.neighbors as f64 / config.gossip_interval.as_secs_f64(),
        ..CostEstimate::default()
    }
}
