use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

use crate::{
    util::{PeerMap, earliest},
    wire::Wave,
};

/// The shortest time between two regular waves. A wave takes one small message over each link.
const WAVE_INTERVAL: Duration = Duration::from_secs(30);
/// The smallest number of writes between two regular waves.
const WRITES_PER_WAVE: u64 = 64;

/// The time between two waves while writes are late.
/// The backlogs of the old tree and the requests in the new one would send values twice.
const CONGESTED_WAVE_INTERVAL: Duration = Duration::from_secs(120);

/// The first member starts the waves. Each of the next members waits this much longer, and starts one if none came.
const ROOT_STAGGER: Duration = Duration::from_secs(1);

/// A node without a parent starts a wave itself if the last one is older than this.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(5);

/// The number of members, from the first one on, that start a wave when it is due.
pub(crate) const ROOT_CANDIDATES: usize = 8;

impl Wave {
    const fn is_same(&self, other: &Self) -> bool {
        self.epoch == other.epoch && self.root.0 == other.root.0
    }

    /// The order is total, so no waves can replace each other in a circle.
    const fn replaces(&self, other: &Self) -> bool {
        self.epoch > other.epoch || self.epoch == other.epoch && self.root.0 < other.root.0
    }
}

/// A wave that has arrived, and in whose tree this node has no parent yet.
#[derive(Debug)]
struct NextWave {
    wave: Wave,
    /// The distances of the peers that sent it.
    distances: PeerMap<u32>,
    /// The first peer that has room for this node.
    offered_by: Option<NodeId>,
    /// The time at which this node takes a parent, even without an offer.
    due_at: Time,
}

/// The position of this node in the tree of the latest wave.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    wave: Option<Wave>,
    next: Option<NextWave>,
    /// The next node on the way to the root.
    parent: Option<NodeId>,
    /// Peers whose parent is this node.
    children: Vec<NodeId>,
    /// Peers for which this node keeps room, until they take it or show that they have another parent.
    offered: Vec<NodeId>,
    /// Peers from which this node requested a missing write, and peers that requested one from this node.
    /// Their links replace one that is gone.
    backups: Vec<NodeId>,
    /// The distances of connected peers from the root, as far as they are known.
    distances: PeerMap<u32>,
    /// The time at which the links of the previous tree become lazy. Writes under way arrive over them until then.
    settles_at: Option<Time>,
    /// The time of the last wave, or of the first write before any wave, and the number of writes at that time.
    since: Option<Time>,
    writes: u64,
    /// Whether this node has replaced its parent with a peer that can be its own descendant.
    may_have_cycle: bool,
    /// No link counts as redundant before this time.
    keeps_until: Option<Time>,
}

impl Tree {
    /// The latest wave with this node's own distance.
    pub(crate) const fn wave(&self) -> Option<Wave> {
        self.wave
    }

    /// Whether the member with this rank must start a wave. `writes` is the present number of writes.
    /// The first call starts the timer.
    pub(crate) fn poll_wave_due(&mut self, now: Time, writes: u64, rank: usize, is_congested: bool) -> bool {
        let since = *self.since.get_or_insert(now);
        if self.next.is_some() {
            return false;
        }
        if self.wave.is_none() {
            return now >= since + ROOT_STAGGER * rank as u32;
        }
        // A wave arrives before the write that caused it, so other nodes count one less.
        let enough = writes.saturating_sub(self.writes) >= WRITES_PER_WAVE + 2 * rank as u64;
        let interval = if is_congested { CONGESTED_WAVE_INTERVAL } else { WAVE_INTERVAL };
        enough && now >= since + interval + ROOT_STAGGER * rank as u32
    }

    /// Whether this node has had no safe parent for so long that it must start a wave, whatever its rank.
    pub(crate) fn needs_wave(&self, now: Time) -> bool {
        (self.is_orphan() || self.may_have_cycle)
            && self.next.is_none()
            && self.since.is_some_and(|since| now >= since + ORPHAN_TIMEOUT)
    }

    /// Starts a wave, which builds a new tree with this node as its root. `writes` is the present number of writes.
    pub(crate) fn begin(&mut self, now: Time, settle_time: Duration, writes: u64, me: NodeId) {
        let epoch = self.wave.map_or(0, |last| last.epoch.saturating_add(1));
        self.enter(now, settle_time, writes, Wave { epoch, root: me, distance: 0, offers: false }, None);
    }

    /// A wave arrived from a peer. If it is new, this node waits for an offer for at most `repair_timeouts`.
    /// Returns whether the peer has declined this node's own offer.
    pub(crate) fn receive(
        &mut self,
        now: Time,
        repair_timeouts: Duration,
        from: NodeId,
        theirs: Wave,
    ) -> bool {
        if self.wave.is_some_and(|mine| mine.is_same(&theirs)) {
            self.distances.insert(from, theirs.distance);
            return self.withdraw_offer(from);
        }
        let latest = self.next.as_ref().map(|next| next.wave).or(self.wave);
        if latest.is_none_or(|latest| theirs.replaces(&latest)) {
            self.next = Some(NextWave {
                wave: theirs,
                distances: PeerMap::new(),
                offered_by: None,
                due_at: now + repair_timeouts,
            });
        }
        if let Some(next) = self.next.as_mut().filter(|next| next.wave.is_same(&theirs)) {
            next.distances.insert(from, theirs.distance);
            if theirs.offers {
                next.offered_by = Some(from);
                next.due_at = now;
            }
        }
        false
    }

    /// Enters the tree of a new wave, if there is an offer or the wait for one has ended. Returns the parent.
    pub(crate) fn poll_parent(&mut self, now: Time, settle_time: Duration, writes: u64) -> Option<NodeId> {
        let next = self.next.take_if(|next| next.due_at <= now)?;
        let senders = next.distances.iter();
        let (parent, distance) =
            senders.min_by_key(|(peer, distance)| (Some(*peer) != next.offered_by, **distance))?;
        let wave = Wave { distance: distance.saturating_add(1), offers: false, ..next.wave };
        self.enter(now, settle_time, writes, wave, Some(parent));
        self.distances = next.distances;
        Some(parent)
    }

    /// Keeps room for a peer, if it may still need a parent and this node has fewer than `children_max` children.
    /// Returns whether it does.
    pub(crate) fn try_offer(&mut self, peer: NodeId, children_max: usize) -> bool {
        let is_root = self.wave.is_some_and(|wave| wave.distance == 0);
        let has_room = self.children.len() + self.offered.len() < children_max + usize::from(is_root);
        let has_answered = self.has_entered(peer) || self.contains(peer);
        let offers = has_room && !has_answered && !self.offered.contains(&peer);
        if offers {
            self.offered.push(peer);
        }
        offers
    }

    /// Returns whether there was an offer to this peer.
    fn withdraw_offer(&mut self, peer: NodeId) -> bool {
        let Some(index) = self.offered.iter().position(|offered| *offered == peer) else { return false };
        self.offered.swap_remove(index);
        true
    }

    fn enter(&mut self, now: Time, settle_time: Duration, writes: u64, wave: Wave, parent: Option<NodeId>) {
        *self = Self {
            wave: Some(wave),
            parent,
            settles_at: Some(now + settle_time),
            since: Some(now),
            writes,
            ..Self::default()
        };
    }

    /// The next time for [`Self::poll_parent`] or [`Self::poll_settled`].
    pub(crate) fn deadline(&self) -> Option<Time> {
        earliest([self.settles_at, self.next.as_ref().map(|next| next.due_at)])
    }

    /// Whether a peer has shown that it has a parent in this tree. The children of this node do not show it.
    pub(crate) fn has_entered(&self, peer: NodeId) -> bool {
        self.distances.contains(peer)
    }

    /// Further links become lazy at this time, unless that is planned already.
    pub(crate) fn settle_again(&mut self, at: Time) {
        self.settles_at.get_or_insert(at);
    }

    /// Whether the links of the previous tree still carry writes.
    pub(crate) const fn is_settling(&self) -> bool {
        self.settles_at.is_some()
    }

    /// Whether the links of the previous tree become lazy now. Returns true once.
    pub(crate) fn poll_settled(&mut self, now: Time) -> bool {
        self.settles_at.take_if(|at| *at <= now).is_some()
    }

    /// Whether the link with a peer belongs to the tree.
    pub(crate) fn contains(&self, peer: NodeId) -> bool {
        self.parent == Some(peer) || self.children.contains(&peer) || self.backups.contains(&peer)
    }

    /// A peer becomes a child of this node.
    /// If both chose each other as parent, the one with the greater distance keeps its parent.
    pub(crate) fn adopt(&mut self, me: NodeId, peer: NodeId) {
        let mine = self.wave.map(|wave| wave.distance);
        if self.parent == Some(peer) && (mine, me) < (self.distances.get(peer).copied(), peer) {
            self.parent = None;
        }
        self.backups.retain(|backup| *backup != peer);
        self.withdraw_offer(peer);
        if !self.contains(peer) {
            self.children.push(peer);
        }
    }

    /// The link with a peer replaces one that is gone.
    pub(crate) fn add_backup(&mut self, peer: NodeId) {
        if !self.contains(peer) {
            self.backups.push(peer);
        }
    }

    /// A peer sent mostly known writes. Returns whether to prune its link. If so, no other link is pruned for
    /// `settle_time`: one write may be late over the first link, and another write over the second.
    pub(crate) fn try_prune(&mut self, now: Time, settle_time: Duration, peer: NodeId) -> bool {
        let is_link = self.parent == Some(peer) || self.children.contains(&peer);
        let is_settled = self.wave.is_some() && self.settles_at.is_none() && !self.is_orphan();
        if is_link || !is_settled || self.keeps_until.is_some_and(|until| now < until) {
            return false;
        }
        self.keeps_until = Some(now + settle_time);
        true
    }

    /// Forgets the parent if it is this peer. Returns whether it was.
    pub(crate) fn lose_parent(&mut self, peer: NodeId) -> bool {
        self.parent.take_if(|parent| *parent == peer).is_some()
    }

    /// Removes the link with a peer from the tree.
    pub(crate) fn remove(&mut self, peer: NodeId) {
        self.children.retain(|child| *child != peer);
        self.backups.retain(|backup| *backup != peer);
        self.lose_parent(peer);
    }

    /// The connection with a peer ended, so its distance is unknown.
    pub(crate) fn forget(&mut self, peer: NodeId) {
        self.distances.remove(peer);
        self.withdraw_offer(peer);
        if let Some(next) = &mut self.next {
            next.distances.remove(peer);
        }
    }

    /// Whether the node has no parent and is not the root.
    pub(crate) fn is_orphan(&self) -> bool {
        self.parent.is_none() && self.wave.is_some_and(|wave| wave.distance > 0)
    }

    /// Chooses a new parent: of all peers that `may` be one, the nearest to the root. The children of this node are excluded.
    pub(crate) fn choose_parent(&mut self, may: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let children = &self.children;
        let others = self.distances.iter().filter(|(peer, _)| !children.contains(peer) && may(*peer));
        let nearest = others.min_by_key(|(peer, distance)| (**distance, *peer));
        self.parent = nearest.map(|(peer, _)| peer);
        let grandchildren = self.wave.map_or(0, |wave| wave.distance.saturating_add(2));
        self.may_have_cycle = nearest.is_some_and(|(_, distance)| *distance >= grandchildren);
        self.backups.retain(|backup| Some(*backup) != self.parent);
        self.parent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTLES: Duration = Duration::from_millis(250);

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    const PATIENCE: Duration = Duration::from_millis(200);

    /// A wave without an offer.
    fn wave(epoch: u64, root: u32, distance: u32) -> Wave {
        Wave { epoch, root: NodeId(root), distance, offers: false }
    }

    /// Receives a wave with an offer. Returns this node's own wave if it has entered a new tree.
    fn receive(tree: &mut Tree, from: u32, theirs: Wave) -> Option<Wave> {
        tree.receive(at(0), PATIENCE, NodeId(from), Wave { offers: true, ..theirs });
        tree.poll_parent(at(0), SETTLES, 0).and(tree.wave())
    }

    #[test]
    fn the_first_offer_counts_until_a_later_wave_comes() {
        let mut tree = Tree::default();
        assert_eq!(receive(&mut tree, 5, wave(3, 1, 2)), Some(wave(3, 1, 3)));
        assert_eq!(receive(&mut tree, 6, wave(3, 1, 1)), None);
        assert!(tree.contains(NodeId(5)) && !tree.contains(NodeId(6)));
        assert_eq!(receive(&mut tree, 6, wave(3, 2, 1)), None, "a higher root");
        assert_eq!(receive(&mut tree, 6, wave(2, 0, 1)), None, "an earlier wave");
        assert_eq!(receive(&mut tree, 6, wave(3, 0, 1)), Some(wave(3, 0, 2)));
        assert!(tree.contains(NodeId(6)) && !tree.contains(NodeId(5)));
    }

    #[test]
    fn a_node_without_an_offer_takes_the_nearest_peer_in_the_end() {
        let mut tree = Tree::default();
        tree.receive(at(0), PATIENCE, NodeId(5), wave(0, 1, 3));
        tree.receive(at(50), PATIENCE, NodeId(6), wave(0, 1, 2));
        assert_eq!(tree.deadline(), Some(at(200)));
        assert_eq!(tree.poll_parent(at(199), SETTLES, 0), None);
        assert_eq!(tree.poll_parent(at(200), SETTLES, 0), Some(NodeId(6)));
    }

    #[test]
    fn a_declined_offer_makes_room_for_the_next_one() {
        let mut tree = Tree::default();
        receive(&mut tree, 9, wave(0, 9, 0));
        let offer_all = |tree: &mut Tree| [1, 2, 3, 4].map(|peer| tree.try_offer(NodeId(peer), 2));
        assert_eq!(offer_all(&mut tree), [true, true, false, false]);
        tree.adopt(NodeId(0), NodeId(1));
        assert!(tree.receive(at(0), PATIENCE, NodeId(2), wave(0, 9, 1)));
        assert_eq!(offer_all(&mut tree), [false, false, true, false]);
    }

    #[test]
    fn a_node_without_a_parent_chooses_the_nearest_peer_that_is_no_child() {
        let mut tree = Tree::default();
        for (peer, distance) in [(1, 4), (2, 5), (3, 4), (4, 2)] {
            receive(&mut tree, peer, wave(0, 0, distance));
        }
        tree.adopt(NodeId(9), NodeId(3));
        assert!(!tree.lose_parent(NodeId(2)) && !tree.is_orphan());
        assert!(tree.lose_parent(NodeId(1)) && tree.is_orphan());
        assert_eq!(tree.choose_parent(|peer| peer != NodeId(4)), Some(NodeId(1)), "3 is a child");
        tree.forget(NodeId(1));
        assert_eq!(tree.choose_parent(|peer| peer != NodeId(4)), Some(NodeId(2)));
        assert_eq!(tree.choose_parent(|_| false), None);
    }

    #[test]
    fn the_first_member_starts_a_wave_and_the_next_one_steps_in() {
        let mut tree = Tree::default();
        assert!(
            tree.poll_wave_due(at(0), 1, 0, false)
                && !tree.poll_wave_due(at(0), 1, 1, false)
                && tree.poll_wave_due(at(1000), 1, 1, false)
        );
        tree.begin(at(1000), SETTLES, 1, NodeId(7));
        assert_eq!(tree.wave(), Some(wave(0, 7, 0)));
        assert!(!tree.is_orphan() && !tree.poll_settled(at(1249)) && tree.poll_settled(at(1250)));
        let next = at(1000) + WAVE_INTERVAL;
        assert!(
            !tree.poll_wave_due(at(1250), 100, 0, false)
                && !tree.poll_wave_due(next, WRITES_PER_WAVE, 0, false)
        );
        assert!(
            tree.poll_wave_due(next, 1 + WRITES_PER_WAVE, 0, false)
                && !tree.poll_wave_due(next + ROOT_STAGGER, 2 + WRITES_PER_WAVE, 1, false)
        );
        assert!(tree.poll_wave_due(next + ROOT_STAGGER, 3 + WRITES_PER_WAVE, 1, false));
        assert!(!tree.poll_wave_due(next, 1 + WRITES_PER_WAVE, 0, true), "writes are late");
        tree.begin(next, SETTLES, 1 + WRITES_PER_WAVE, NodeId(7));
        assert_eq!(tree.wave(), Some(wave(1, 7, 0)));
    }

    #[test]
    fn if_two_nodes_choose_each_other_the_farther_one_keeps_its_parent() {
        let mut first = Tree::default();
        let mut second = Tree::default();
        for (tree, peer) in [(&mut first, 2), (&mut second, 1)] {
            receive(tree, 9, wave(0, 9, 0));
            receive(tree, peer, wave(0, 9, 1));
            assert!(tree.lose_parent(NodeId(9)));
            tree.forget(NodeId(9));
            assert_eq!(tree.choose_parent(|_| true), Some(NodeId(peer)));
        }
        first.adopt(NodeId(1), NodeId(2));
        second.adopt(NodeId(2), NodeId(1));
        assert!(first.is_orphan() && !second.is_orphan());
        assert!(!first.needs_wave(at(4999)) && first.needs_wave(at(5000)));
    }

    #[test]
    fn one_redundant_link_leaves_at_a_time() {
        let mut tree = Tree::default();
        receive(&mut tree, 5, wave(0, 1, 0));
        tree.add_backup(NodeId(6));
        assert!(!tree.try_prune(at(100), SETTLES, NodeId(6)), "the previous tree is still in use");
        assert!(tree.poll_settled(at(250)));
        assert!(!tree.try_prune(at(250), SETTLES, NodeId(5)), "this is the parent");
        assert!(tree.try_prune(at(250), SETTLES, NodeId(6)));
        assert!(!tree.try_prune(at(499), SETTLES, NodeId(7)) && tree.try_prune(at(500), SETTLES, NodeId(7)));
    }

    #[test]
    fn no_wave_returns_after_it_was_replaced() {
        let mut tree = Tree::default();
        let epochs = [0, u64::MAX / 3, u64::MAX / 3 * 2, u64::MAX];
        assert!(epochs.iter().all(|&epoch| receive(&mut tree, 5, wave(epoch, 1, u32::MAX)).is_some()));
        tree.begin(at(0), SETTLES, 0, NodeId(1));
        assert!(epochs.iter().all(|&epoch| receive(&mut tree, 5, wave(epoch, 1, 0)).is_none()));
    }
}
