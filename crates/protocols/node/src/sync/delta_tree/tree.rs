//! A node's position in the broadcast tree.
//!
//! The root periodically rebuilds the tree by flooding a *wave*. As each node forwards it, it offers child
//! slots to a limited number of peers, and every node takes the first peer that offers one as its parent.

use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

use crate::{
    util::{PeerMap, earliest},
    wire::Wave,
};

/// Minimum interval between scheduled waves. Each costs one small message per link.
const WAVE_INTERVAL: Duration = Duration::from_secs(20);
/// Minimum number of writes between scheduled waves.
const WRITES_PER_WAVE: u64 = 64;

/// Writes in flight cross both the old tree and the new one, so a scheduled wave waits for a pause of this length.
const LULL: Duration = Duration::from_secs(3);
const LULL_TIMEOUT: Duration = Duration::from_secs(10);

/// Wave interval under congestion, when a rebuild would deliver values twice: once from the old tree's
/// backlogs, and once on request in the new tree.
const CONGESTED_WAVE_INTERVAL: Duration = Duration::from_secs(120);

/// A node with no parent starts its own wave once the last one is this old.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(5);

/// A node whose distance has grown this often in one wave is probably in a cycle with no way to the root.
const MAX_DETOURS: u8 = 4;

impl Wave {
    const fn is_same(&self, other: &Self) -> bool {
        self.epoch == other.epoch && self.root.0 == other.root.0
    }

    /// This is a total order, so waves can't replace each other in a cycle.
    const fn replaces(&self, other: &Self) -> bool {
        self.epoch > other.epoch || self.epoch == other.epoch && self.root.0 < other.root.0
    }
}

/// A new wave for which we haven't chosen a parent yet.
#[derive(Debug)]
struct NextWave {
    wave: Wave,
    /// Each sender's distance from the root.
    distances: PeerMap<u32>,
    /// The peer that offered us a child slot.
    offered_by: Option<NodeId>,
    /// When to choose a parent, with or without an offer.
    due_at: Time,
}

/// Our links in the tree built by the latest wave.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    wave: Option<Wave>,
    next: Option<NextWave>,
    parent: Option<NodeId>,
    children: Vec<NodeId>,
    /// Peers with a reserved child slot, until they accept it or turn out to have another parent.
    offered: Vec<NodeId>,
    /// Extra eager links, grafted by a repair request in either direction to bypass a broken link.
    backups: Vec<NodeId>,
    /// Known distances of connected peers from the root.
    distances: PeerMap<u32>,
    /// When the previous tree's links become lazy. Until then, they deliver the writes still in flight.
    settles_at: Option<Time>,
    /// The time of the last wave, and the log length then.
    since: Time,
    writes: u64,
    /// When to start our own wave.
    wave_at: Option<Time>,
    /// If that wave is waiting for a lull, when it gives up.
    lull_deadline: Option<Time>,
    /// How often a new parent has increased our distance.
    detours: u8,
    /// Pruning is suspended until this time.
    next_prune_at: Option<Time>,
}

impl Tree {
    /// The latest wave with this node's own distance.
    pub(crate) const fn wave(&self) -> Option<Wave> {
        self.wave
    }

    /// Whether the tree is missing or old enough to rebuild, given the current log length `writes`.
    pub(crate) fn is_outdated(&self, now: Time, writes: u64, is_congested: impl Fn() -> bool) -> bool {
        let age = now.since(self.since);
        let is_old = age >= WAVE_INTERVAL
            && writes.saturating_sub(self.writes) >= WRITES_PER_WAVE
            && (age >= CONGESTED_WAVE_INTERVAL || self.lull_deadline.is_some() || !is_congested());
        self.next.is_none() && (self.wave.is_none() || is_old)
    }

    /// Plans to start a wave by `at`, unless another one arrives first.
    pub(crate) fn plan_wave(&mut self, at: Time) {
        self.wave_at = earliest([self.wave_at, Some(at)]);
        self.lull_deadline = None;
    }

    /// Plans a wave for `delay` after the next lull. Each further call, one per write, restarts the wait.
    pub(crate) fn plan_wave_after_lull(&mut self, now: Time, delay: Duration) {
        if self.wave.is_none() {
            self.plan_wave(now + delay);
        } else if self.wave_at.is_none() || self.lull_deadline.is_some() {
            let deadline = *self.lull_deadline.get_or_insert(now + LULL_TIMEOUT);
            self.wave_at = Some(deadline.min(now + LULL) + delay);
        }
    }

    /// Returns `true` once, when the planned wave is due.
    pub(crate) fn poll_wave_due(&mut self, now: Time) -> bool {
        self.wave_at.take_if(|at| *at <= now).is_some() && self.next.is_none()
    }

    /// Whether we have been cut off from the root, or possibly in a cycle, long enough to start our own wave.
    pub(crate) fn needs_wave(&self, now: Time) -> bool {
        (self.is_orphan() || self.detours == MAX_DETOURS)
            && self.next.is_none()
            && now >= self.since + ORPHAN_TIMEOUT
    }

    /// Starts a new tree rooted at this node. `writes` is the current log length.
    pub(crate) fn start_wave(&mut self, now: Time, settle_time: Duration, writes: u64, me: NodeId) {
        let epoch = self.wave.map_or(0, |last| last.epoch.saturating_add(1));
        self.enter(
            now,
            settle_time,
            writes,
            Wave { epoch, root: me, distance: 0, offers_child_slot: false },
            None,
        );
    }

    /// Handles a wave from a peer. If it is new, we wait up to `offer_timeout` for a child slot.
    ///
    /// Returns whether the wave implies that the peer declined our own offer.
    pub(crate) fn receive(&mut self, now: Time, offer_timeout: Duration, from: NodeId, theirs: Wave) -> bool {
        if self.wave.is_some_and(|mine| mine.is_same(&theirs)) {
            self.distances.insert(from, theirs.distance);
            return self.withdraw_offer(from);
        }

        let latest = self.next.as_ref().map(|next| next.wave).or(self.wave);
        if latest.is_none_or(|latest| theirs.replaces(&latest)) {
            self.next = Some(NextWave {
                wave: theirs,
                distances: PeerMap::default(),
                offered_by: None,
                due_at: now + offer_timeout,
            });
        }

        if let Some(next) = self.next.as_mut().filter(|next| next.wave.is_same(&theirs)) {
            next.distances.insert(from, theirs.distance);
            if theirs.offers_child_slot {
                next.offered_by = Some(from);
                next.due_at = now;
            }
        }

        false
    }

    /// Joins the new wave's tree once we have an offer or have timed out, and returns the parent.
    pub(crate) fn poll_parent(&mut self, now: Time, settle_time: Duration, writes: u64) -> Option<NodeId> {
        let next = self.next.take_if(|next| next.due_at <= now)?;
        let senders = next.distances.iter();
        let (parent, distance) =
            senders.min_by_key(|(peer, distance)| (Some(*peer) != next.offered_by, **distance))?;
        let wave = Wave { distance: distance.saturating_add(1), offers_child_slot: false, ..next.wave };
        self.enter(now, settle_time, writes, wave, Some(parent));
        self.distances = next.distances;
        Some(parent)
    }

    /// Reserves a child slot for `peer` if one is free and it may need a parent. Returns whether it did.
    pub(crate) fn try_offer(&mut self, peer: NodeId, children_max: usize) -> bool {
        let is_root = self.wave.is_some_and(|wave| wave.distance == 0);
        let has_capacity = self.children.len() + self.offered.len() < children_max + usize::from(is_root);
        let has_parent = self.has_joined_wave(peer) || self.contains(peer);
        let offers_child_slot = has_capacity && !has_parent && !self.offered.contains(&peer);
        if offers_child_slot {
            self.offered.push(peer);
        }
        offers_child_slot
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
            since: now,
            writes,
            ..Self::default()
        };
    }

    /// The next time at which one of the `poll` methods has news.
    pub(crate) fn deadline(&self) -> Option<Time> {
        earliest([self.wave_at, self.settles_at, self.next.as_ref().map(|next| next.due_at)])
    }

    /// Whether `peer` has sent us the current wave, and so has joined the tree. Children send a graft
    /// instead.
    pub(crate) fn has_joined_wave(&self, peer: NodeId) -> bool {
        self.distances.contains(peer)
    }

    /// Schedules another pass to make non-tree links lazy, unless one is pending.
    pub(crate) fn settle_again(&mut self, at: Time) {
        self.settles_at.get_or_insert(at);
    }

    /// Whether the links of the previous tree still carry writes.
    pub(crate) const fn is_settling(&self) -> bool {
        self.settles_at.is_some()
    }

    /// Returns `true` once, when it is time to make the previous tree's links lazy.
    pub(crate) fn poll_settled(&mut self, now: Time) -> bool {
        self.settles_at.take_if(|at| *at <= now).is_some()
    }

    /// Whether the link with a peer belongs to the tree.
    pub(crate) fn contains(&self, peer: NodeId) -> bool {
        self.parent == Some(peer) || self.children.contains(&peer) || self.backups.contains(&peer)
    }

    /// Adds `peer` as a child. If we chose each other as parent, the one closer to the root becomes the
    /// parent.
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

    /// Adds an eager link to bypass a broken one. Its first batch is mostly duplicates, so pruning pauses.
    pub(crate) fn add_backup(&mut self, peer: NodeId, next_prune_at: Time) {
        if !self.contains(peer) {
            self.backups.push(peer);
            self.next_prune_at = Some(next_prune_at);
        }
    }

    /// Decides whether to prune a link that delivered mostly duplicates.
    ///
    /// Only one link is pruned per `settle_time`, because two links can each look redundant for different
    /// writes.
    pub(crate) fn try_prune(&mut self, now: Time, settle_time: Duration, peer: NodeId) -> bool {
        let is_link = self.parent == Some(peer) || self.children.contains(&peer);
        let is_settled = self.wave.is_some() && self.settles_at.is_none() && !self.is_orphan();
        if is_link || !is_settled || self.next_prune_at.is_some_and(|until| now < until) {
            return false;
        }
        self.next_prune_at = Some(now + settle_time);
        true
    }

    /// Gives up looking for a way to the root, so that the next write starts a wave.
    pub(crate) const fn lose_root(&mut self) {
        self.detours = MAX_DETOURS;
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

    /// Forgets a disconnected peer's distance and offer.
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

    /// The eligible peer closest to the root, excluding our children, and its distance. The parent wins a tie.
    pub(crate) fn nearest(&self, is_eligible: impl Fn(NodeId) -> bool) -> Option<(NodeId, u32)> {
        let others =
            self.distances.iter().filter(|(peer, _)| !self.children.contains(peer) && is_eligible(*peer));
        let nearest = others.min_by_key(|(peer, distance)| (**distance, self.parent != Some(*peer), *peer));
        nearest.map(|(peer, distance)| (peer, *distance))
    }

    pub(crate) const fn parent(&self) -> Option<NodeId> {
        self.parent
    }

    /// Our parent, children and backups, in that order.
    pub(crate) fn links(&self) -> impl Iterator<Item = NodeId> {
        self.parent.iter().chain(&self.children).chain(&self.backups).copied()
    }

    /// One backup bypasses a broken link, and a second covers for the first.
    pub(crate) fn has_enough_backups(&self) -> bool {
        self.backups.len() >= 2
    }

    /// Makes a peer the last choice for a parent.
    pub(crate) fn avoid(&mut self, peer: NodeId) {
        self.distances.insert(peer, u32::MAX);
    }

    /// Whether we have no parent, or one that is no longer closer to the root, and so may be our descendant.
    pub(crate) fn needs_parent(&self) -> bool {
        let theirs = self.parent.and_then(|parent| self.distances.get(parent));
        let is_too_far = theirs.zip(self.wave).is_some_and(|(theirs, mine)| *theirs >= mine.distance);
        self.is_orphan() || is_too_far && self.detours < MAX_DETOURS
    }

    /// Sets the parent. Returns whether that increased our distance, which the peers must then learn.
    pub(crate) fn attach(&mut self, parent: NodeId, its_distance: u32) -> bool {
        self.parent = Some(parent);
        self.backups.retain(|backup| *backup != parent);

        let is_detour = |mine: &&mut Wave| mine.distance <= its_distance && self.detours < MAX_DETOURS;
        let Some(mine) = self.wave.as_mut().filter(is_detour) else { return false };
        mine.distance = its_distance.saturating_add(1);
        self.detours += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTLE_TIME: Duration = Duration::from_millis(250);

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    const OFFER_TIMEOUT: Duration = Duration::from_millis(200);

    /// A wave without an offer.
    fn wave(epoch: u64, root: u32, distance: u32) -> Wave {
        Wave { epoch, root: NodeId(root), distance, offers_child_slot: false }
    }

    /// Receives a wave with an offer. Returns this node's own wave if it has entered a new tree.
    fn receive(tree: &mut Tree, from: u32, theirs: Wave) -> Option<Wave> {
        tree.receive(at(0), OFFER_TIMEOUT, NodeId(from), Wave { offers_child_slot: true, ..theirs });
        tree.poll_parent(at(0), SETTLE_TIME, 0).and(tree.wave())
    }

    #[test]
    fn first_offer_sets_parent_until_next_wave() {
        let mut tree = Tree::default();
        assert_eq!(receive(&mut tree, 5, wave(3, 1, 2)), Some(wave(3, 1, 3)));
        assert_eq!(receive(&mut tree, 6, wave(3, 1, 1)), None);
        assert!(tree.contains(NodeId(5)));
        assert!(!tree.contains(NodeId(6)));
        assert_eq!(receive(&mut tree, 6, wave(3, 2, 1)), None, "a higher root");
        assert_eq!(receive(&mut tree, 6, wave(2, 0, 1)), None, "an earlier wave");
        assert_eq!(receive(&mut tree, 6, wave(3, 0, 1)), Some(wave(3, 0, 2)));
        assert!(tree.contains(NodeId(6)));
        assert!(!tree.contains(NodeId(5)));
    }

    #[test]
    fn offer_timeout_falls_back_to_nearest_peer() {
        let mut tree = Tree::default();
        tree.receive(at(0), OFFER_TIMEOUT, NodeId(5), wave(0, 1, 3));
        tree.receive(at(50), OFFER_TIMEOUT, NodeId(6), wave(0, 1, 2));
        assert_eq!(tree.deadline(), Some(at(200)));
        assert_eq!(tree.poll_parent(at(199), SETTLE_TIME, 0), None);
        assert_eq!(tree.poll_parent(at(200), SETTLE_TIME, 0), Some(NodeId(6)));
    }

    #[test]
    fn declined_offer_frees_child_slot() {
        let mut tree = Tree::default();
        receive(&mut tree, 9, wave(0, 9, 0));
        let offer_all = |tree: &mut Tree| [1, 2, 3, 4].map(|peer| tree.try_offer(NodeId(peer), 2));
        assert_eq!(offer_all(&mut tree), [true, true, false, false]);
        tree.adopt(NodeId(0), NodeId(1));
        assert!(tree.receive(at(0), OFFER_TIMEOUT, NodeId(2), wave(0, 9, 1)));
        assert_eq!(offer_all(&mut tree), [false, false, true, false]);
    }

    #[test]
    fn a_node_without_a_parent_chooses_the_nearest_peer_that_is_no_child() {
        let mut tree = Tree::default();
        for (peer, distance) in [(1, 4), (2, 5), (3, 4), (4, 2)] {
            receive(&mut tree, peer, wave(0, 0, distance));
        }
        tree.adopt(NodeId(9), NodeId(3));

        assert!(!tree.lose_parent(NodeId(2)));
        assert!(!tree.is_orphan());
        assert!(tree.lose_parent(NodeId(1)));
        assert!(tree.is_orphan());
        assert_eq!(tree.nearest(|peer| peer != NodeId(4)), Some((NodeId(1), 4)), "3 is a child");
        tree.forget(NodeId(1));
        assert_eq!(tree.nearest(|peer| peer != NodeId(4)), Some((NodeId(2), 5)));
        assert_eq!(tree.nearest(|_| false), None);
    }

    #[test]
    fn a_tree_is_rebuilt_after_enough_time_and_writes() {
        let mut tree = Tree::default();
        assert!(tree.is_outdated(at(0), 1, || false));

        tree.start_wave(at(1000), SETTLE_TIME, 1, NodeId(7));
        assert_eq!(tree.wave(), Some(wave(0, 7, 0)));
        assert!(!tree.is_orphan());
        assert!(!tree.poll_settled(at(1249)));
        assert!(tree.poll_settled(at(1250)));

        let next = at(1000) + WAVE_INTERVAL;
        assert!(!tree.is_outdated(at(1250), 100, || false));
        assert!(!tree.is_outdated(next, WRITES_PER_WAVE, || false));
        assert!(tree.is_outdated(next, 1 + WRITES_PER_WAVE, || false));
        assert!(!tree.is_outdated(next, 1 + WRITES_PER_WAVE, || true), "writes are late");
    }

    #[test]
    fn another_wave_cancels_a_planned_one() {
        let mut tree = Tree::default();
        tree.plan_wave(at(1000));
        assert!(!tree.poll_wave_due(at(999)));
        assert!(tree.poll_wave_due(at(1000)));

        tree.plan_wave(at(2000));
        receive(&mut tree, 5, wave(0, 1, 0));
        assert!(!tree.poll_wave_due(at(2000)));
    }

    #[test]
    fn distances_in_a_cycle_do_not_count_to_infinity() {
        let mut tree = Tree::default();
        receive(&mut tree, 5, wave(0, 1, 0));
        let announced = (1..100).filter(|round| tree.attach(NodeId(5), 3 * round)).count();
        assert_eq!(announced, usize::from(MAX_DETOURS));
        assert!(tree.needs_wave(at(5000)));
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
            assert!(tree.attach(NodeId(peer), 1));
            receive(tree, peer, wave(0, 9, 2));
        }

        first.adopt(NodeId(1), NodeId(2));
        second.adopt(NodeId(2), NodeId(1));
        assert!(first.is_orphan());
        assert!(!second.is_orphan());
        assert!(!first.needs_wave(at(4999)));
        assert!(first.needs_wave(at(5000)));
    }

    #[test]
    fn redundant_links_are_pruned_one_at_a_time() {
        let mut tree = Tree::default();
        receive(&mut tree, 5, wave(0, 1, 0));
        tree.add_backup(NodeId(6), at(0));
        assert!(!tree.try_prune(at(100), SETTLE_TIME, NodeId(6)), "the previous tree is still in use");
        assert!(tree.poll_settled(at(250)));
        assert!(!tree.try_prune(at(250), SETTLE_TIME, NodeId(5)), "this is the parent");
        assert!(tree.try_prune(at(250), SETTLE_TIME, NodeId(6)));
        assert!(!tree.try_prune(at(499), SETTLE_TIME, NodeId(7)));
        assert!(tree.try_prune(at(500), SETTLE_TIME, NodeId(7)));
    }

    #[test]
    fn replaced_wave_is_never_adopted_again() {
        let mut tree = Tree::default();
        let epochs = [0, u64::MAX / 3, u64::MAX / 3 * 2, u64::MAX];
        assert!(epochs.iter().all(|&epoch| receive(&mut tree, 5, wave(epoch, 1, u32::MAX)).is_some()));
        tree.start_wave(at(0), SETTLE_TIME, 0, NodeId(1));
        assert!(epochs.iter().all(|&epoch| receive(&mut tree, 5, wave(epoch, 1, 0)).is_none()));
    }
}
