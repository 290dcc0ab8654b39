//! Plumtree (Leitão, Pereira and Rodrigues, SRDS 2007): writes are pushed at once over the eager links, which
//! form a spanning tree, and only announced over the lazy ones. A node requests an announced write that
//! doesn't arrive, which also repairs the tree, so it receives each value about once.

mod tree;
mod waves;

use std::time::Duration;

use rand::seq::IndexedRandom;
use rumormill_protocol::{Channel, ClusterShape, Dot, MessageCategory, NodeId, Time};

use self::{tree::Tree, waves::settle_time};
use super::{
    CostEstimate, StrategyDefinition, SyncMessage, SyncSetting, first_write_warm_up,
    recent::{RumorWindow, rounds_ago},
};
use crate::{
    context::{Config, Context, Peers, Subsystem},
    replication::{
        HelloOutcome, LinkChange, PushOutcome, QueueReason, Reconciliation, RepairTimeouts, Replica,
        Strategy, SyncTimer, request_timeout, shared_digests,
    },
    util::{PeerMap, earliest},
    wire::Body,
};

pub(super) const DEFINITION: StrategyDefinition = StrategyDefinition {
    name: "delta-tree",
    description: "A node sends each write once, immediately, along a spanning tree.",
    peers: &[Peers::Sticky],
    is_periodic: false,
    settings: &[
        SyncSetting::GossipInterval,
        SyncSetting::GossipFanout,
        SyncSetting::RetransmitMult,
        SyncSetting::BatchInterval,
        SyncSetting::Children,
    ],
    messages: &[SyncMessage::SyncRequest, SyncMessage::Versions, SyncMessage::Push, SyncMessage::Tree],
    reconciliation: Reconciliation::Log,
    warm_up: first_write_warm_up,
    cost,
    start: || Box::<DeltaTree>::default(),
};

/// Fewer announcements than this wait for a probe or an ack instead of getting a packet of their own.
const ANNOUNCE_BATCH: u64 = 64;

/// One packet and its acknowledgment.
const PACKETS_PER_WRITE: f64 = 2.0;
/// Packets per node per batch interval, when every link of the tree carries a batch.
const PACKETS_PER_BATCH_INTERVAL: f64 = 3.0;

/// The estimates follow about this many recent gaps.
const SMOOTHING: u32 = 16;

/// In the long run, the timer fires at most once per this many pushes. Every burst ends in a false alarm.
const PUSHES_PER_ALARM: u32 = 32;
/// How many alarms may come sooner than that.
const SPARE_ALARMS: u32 = 6;

/// Saturation that lasts this long is more than a burst.
const SATURATION_TIME: Duration = Duration::from_secs(2);
/// It takes longer if writes reach us late too, since the cause may then be elsewhere.
const CONGESTED_SATURATION_TIME: Duration = Duration::from_secs(8);

/// How long a node that couldn't keep up with its children takes only one.
const SLOW_TIME: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
struct DeltaTree {
    tree: Tree,
    /// The role of every connection that is up.
    roles: PeerMap<LinkRole>,
    recent: RumorWindow,
    silence: Silence,
    /// The seed that is our parent until we have neighbors.
    seed_parent: Option<NodeId>,
    uplink: Uplink,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LinkRole {
    /// There is no tree yet, so writes use this link if the peer is a neighbor.
    Undecided,
    Eager,
    Lazy,
}

impl Strategy for DeltaTree {
    fn deadline(&self, timer: SyncTimer) -> Option<Time> {
        match timer {
            SyncTimer::Round => None,
            SyncTimer::Maintenance => earliest([self.tree.deadline(), self.silence.deadline]),
        }
    }

    fn handle_timeout(&mut self, replica: &mut Replica, cx: &mut Context) {
        self.advance_tree(replica, cx);

        // Announcements would wait for a probe, so exchange them with a neighbor now.
        if self.silence.poll_overdue(cx.now) && !replica.missing.is_congested(cx.now) {
            let mut lazy = cx.connected_neighbors();
            lazy.retain(|peer| self.role(*peer) == LinkRole::Lazy);
            if let Some(&peer) = lazy.choose(cx.random.of(Subsystem::Replication)) {
                cx.send(peer, Channel::Stream, MessageCategory::Announce, Body::SyncRequest);
                self.send_writes(replica, cx, peer);
            }
        }
    }

    fn handle_message(&mut self, replica: &mut Replica, cx: &mut Context, from: NodeId, body: &Body) {
        match *body {
            Body::Wave(wave) => self.handle_wave(replica, cx, from, wave),
            Body::Graft => self.handle_graft(replica, cx, from),
            Body::Prune => self.handle_prune(replica, cx, from),
            Body::SyncRequest => self.send_writes(replica, cx, from),
            _ => {}
        }
    }

    fn link_changed(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId, change: LinkChange) {
        match change {
            LinkChange::Up => {
                self.roles.insert(peer, LinkRole::Undecided);
                self.join_tree(replica, cx, peer);
            }
            LinkChange::Down => {
                self.roles.remove(peer);
                self.leave_tree(replica, cx, peer);
            }
            LinkChange::PeerGone => self.handle_departure(replica, cx, peer),
        }
    }

    fn depends_on_seed(&self, cx: &Context, seed: NodeId) -> bool {
        self.seed_parent == Some(seed) && self.tree.contains(seed) && !cx.neighbors.contains(seed)
    }

    /// A live member gets older writes through its own place in the tree.
    fn needs_recent_only(&mut self, _: &mut Context, _their_state: u64) -> bool {
        true
    }

    fn hello_exchanged(&mut self, replica: &mut Replica, cx: &mut Context, hello_outcome: HelloOutcome) {
        replica.reset_cursor(
            cx,
            hello_outcome,
            self.recent.first_position_since(recent_since(cx), replica.log_end()),
        );
    }

    /// An isolated node considers its peers alive again before it sees their Hellos, so it would only offer
    /// them its recent writes. Dialing isn't worthwhile, because neighbors announce whatever they fetch.
    fn partition_healed(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        if cx.links.is_up(peer) {
            send_versions(replica, cx, peer);
        }
    }

    fn before_writes(&mut self, replica: &Replica, cx: &Context) {
        self.recent.record_position(cx.now, recent_since(cx), replica.log_end());
    }

    fn write_logged(&mut self, replica: &Replica, cx: &mut Context) {
        self.start_wave_if_due(replica, cx);
        cx.schedule_gossip(cx.now);
    }

    fn flush(&mut self, replica: &mut Replica, cx: &mut Context) {
        for (peer, role) in self.roles.iter() {
            if role.is_eager(cx, peer) {
                self.send_writes(replica, cx, peer);
            }
        }
    }

    fn piggyback(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        self.send_writes(replica, cx, peer);
    }

    fn has_gossip_for(&self, replica: &Replica, cx: &Context, peer: NodeId) -> bool {
        let behind = replica.lag(cx, peer);
        behind >= ANNOUNCE_BATCH || behind > 0 && self.role(peer).is_eager(cx, peer)
    }

    /// The mismatch may just be writes in flight, so both ends only announce what they have.
    fn state_differs(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) -> bool {
        cx.begin_state_repair();
        send_versions(replica, cx, peer);
        false
    }

    fn push_out_of_order(&mut self, replica: &mut Replica, cx: &Context, from: NodeId, last: Dot) {
        replica.missing.add_out_of_order(cx.now, last, from);
    }

    fn push_applied(&mut self, replica: &mut Replica, cx: &mut Context, from: NodeId, outcome: PushOutcome) {
        if !outcome.is_redundant {
            self.silence.record_push(cx.now, cx.config.gossip_interval, cx.config.protocol_period);
        }
        self.shed_children_if_slow(replica, cx);

        if outcome.is_redundant && self.tree.try_prune(cx.now, settle_time(cx), from) {
            self.leave_tree(replica, cx, from);
            self.prune(replica, cx, from);
        }
        if outcome.has_gap {
            self.request_missing(replica, cx);
        }
    }

    /// In a congested tree, an announcement overtakes its write. Requesting it would send the value twice and
    /// add to the congestion, so a node waits twice as long as other announced writes have taken.
    fn repair_timeouts(&self, replica: &Replica, cx: &Context) -> RepairTimeouts {
        let backlog = 2 * replica.missing.lateness(cx.now);
        let mut patience = tree_crossing_time(cx).max(cx.config.gossip_interval);
        if self.silence.has_fired_within(cx.now, patience) {
            // Much of that time has passed in silence.
            patience /= 4;
        }
        RepairTimeouts { before_request: patience + backlog, for_response: request_timeout(cx) + backlog }
    }

    fn request_missing(&mut self, replica: &mut Replica, cx: &mut Context) {
        for (peer, writers) in replica.take_due_requests(cx, self.repair_timeouts(replica, cx)) {
            // Graft this peer in place of the link that failed to deliver. Under congestion the writes are
            // probably just late, and another eager link would make things worse.
            let eager = !replica.missing.is_congested(cx.now)
                && self.uplink.has_capacity(replica, cx)
                && !self.tree.has_enough_backups();
            if eager {
                self.add_backup(cx, peer);
            }
            replica.send_iwant(cx, peer, eager, writers);
        }
    }

    /// The remaining writes may still come along the tree, so their requests wait for the timer.
    fn repair_applied(&mut self, _: &mut Replica, _: &mut Context) {}

    fn push_requested(&mut self, replica: &Replica, cx: &Context, peer: NodeId) {
        if self.uplink.has_capacity(replica, cx) {
            self.add_backup(cx, peer);
        }
    }
}

impl DeltaTree {
    /// Pushes or announces the writes after a peer's cursor.
    fn send_writes(&self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        let Some(unsent) = replica.unsent(cx, peer) else { return };

        // Nodes that catch up at the same time would otherwise push each other the same old writes.
        let is_catching_up = replica.catch_up.has_repairs_from(unsent.start)
            && (cx.is_healing() || unsent.end - unsent.start >= ANNOUNCE_BATCH);
        // The rest of the cluster already has the state that a joining node fetches. The first writes to cross a healed
        // partition would find a tree with many cycles.
        let is_old = replica.catch_up.has_old_writes_from(unsent.start);
        // Values for an unreachable peer would sit in the stream, and arrive after it has caught up.
        let pushes = self.role(peer).is_eager(cx, peer) && !cx.members.state(peer).is_suspect_or_dead();

        if pushes && !is_catching_up && !is_old {
            replica.queue_pushes(cx, peer, unsent, QueueReason::Push);
        } else {
            replica.announce_up_to(cx, peer, unsent.end);
        }
    }

    fn add_backup(&mut self, cx: &Context, peer: NodeId) {
        self.set_role(peer, LinkRole::Eager);
        // After a partition, most nodes request writes, and few of those links are needed.
        let trial = if cx.is_healing() { Duration::ZERO } else { settle_time(cx) };
        self.tree.add_backup(peer, cx.now + trial);
    }

    fn role(&self, peer: NodeId) -> LinkRole {
        self.roles.get(peer).copied().unwrap_or(LinkRole::Lazy)
    }

    fn set_role(&mut self, peer: NodeId, role: LinkRole) {
        if let Some(current) = self.roles.get_mut(peer) {
            *current = role;
        }
    }
}

impl LinkRole {
    /// Once there is a tree, even a non-neighbor can be eager, as the two ends see neighbor changes at
    /// different times.
    fn is_eager(self, cx: &Context, peer: NodeId) -> bool {
        self == Self::Eager || self == Self::Undecided && cx.neighbors.contains(peer)
    }
}

/// Starts a digest exchange, after which both ends request what they lack.
fn send_versions(replica: &Replica, cx: &mut Context, peer: NodeId) {
    for digest in shared_digests(replica.store()) {
        cx.send(peer, Channel::Stream, MessageCategory::Digest, Body::Versions(digest));
    }
}

fn recent_since(cx: &Context) -> Time {
    rounds_ago(cx, cx.config.retransmissions(cx.members.count()))
}

/// Approximate worst-case latency across the tree: 2 · log2 N hops of half an RTT each.
fn tree_crossing_time(cx: &Context) -> Duration {
    cx.round_trip * cx.members.count().max(1).ilog2()
}

fn cost(config: &Config, _: &ClusterShape) -> CostEstimate {
    CostEstimate {
        packets_per_write: PACKETS_PER_WRITE,
        write_packets_per_second_max: PACKETS_PER_BATCH_INTERVAL / config.batch_interval.as_secs_f64(),
        ..CostEstimate::default()
    }
}

/// Notices when the tree stops delivering writes, which is the first sign that an ancestor has crashed.
///
/// It estimates the time between pushes as TCP estimates round trips (RFC 6298).
#[derive(Debug, Default)]
struct Silence {
    last_push_at: Option<Time>,
    samples: u32,
    mean_gap: Duration,
    deviation: Duration,
    /// When the next push is overdue.
    deadline: Option<Time>,
    /// How long after the deadline the timer fires a second time.
    retry: Option<Duration>,
    /// When the timer last fired in this silence.
    fired_at: Option<Time>,
    /// How many more pushes it takes to pay for the alarms so far.
    debt: u32,
}

impl Silence {
    /// Restarts the timer with at least `timeout_min`, or stops it if writes are too rare for `timeout_max`.
    fn record_push(&mut self, now: Time, timeout_min: Duration, timeout_max: Duration) {
        let Some(last) = self.last_push_at.replace(now) else { return };
        let gap = now.since(last).min(timeout_max);
        self.samples = SMOOTHING.min(self.samples + 1);
        let smooth = |old: Duration, new: Duration| (old * (self.samples - 1) + new) / self.samples;
        self.deviation = smooth(self.deviation, gap.abs_diff(self.mean_gap));
        self.mean_gap = smooth(self.mean_gap, gap);

        let timeout = (self.mean_gap + (4 * self.deviation).max(self.mean_gap)).max(timeout_min);
        self.debt = self.debt.saturating_sub(1);
        let is_useful = timeout < timeout_max && self.debt < SPARE_ALARMS * PUSHES_PER_ALARM;
        self.deadline = is_useful.then(|| now + timeout);
        self.retry = Some(timeout / 2);
        self.fired_at = None;
    }

    /// Returns `true` up to twice in each silence, because the first peer that we turn to may be cut off too.
    fn poll_overdue(&mut self, now: Time) -> bool {
        let is_overdue = self.deadline.is_some_and(|at| at <= now);
        if is_overdue {
            self.fired_at = Some(now);
            self.debt += PUSHES_PER_ALARM;
            self.deadline = self.retry.take().map(|delay| now + delay);
        }
        is_overdue
    }

    fn has_fired_within(&self, now: Time, time: Duration) -> bool {
        self.fired_at.is_some_and(|at| now.since(at) <= time)
    }
}

/// Limits a slow node's share of the forwarding, as Thicket does (Ferreira, Leitão and Rodrigues, SRDS 2010).
#[derive(Debug, Default)]
struct Uplink {
    saturated_since: Option<Time>,
    slow_until: Time,
}

impl Uplink {
    fn child_slots(&self, cx: &Context) -> usize {
        if cx.now < self.slow_until { 1 } else { cx.config.children }
    }

    /// Whether we can afford another eager link. A queue on our uplink delays our acknowledgments, and with them
    /// the writes that we receive, so grafting around that delay would only make it worse.
    fn has_capacity(&self, replica: &Replica, cx: &Context) -> bool {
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
    fn shed_children_if_slow(&mut self, replica: &mut Replica, cx: &mut Context) {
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
