//! Tracks node uptime. A *generation* is the period from a node's start until it next goes down.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use rumormill_protocol::{NodeId, NodeSet, Time};

use super::{
    pending::Pending,
    receivers::{Receiver, Receivers},
};

/// When each node was up.
#[derive(Debug)]
pub(crate) struct Generations {
    /// Number of nodes that start with the run. Others join later.
    initial_nodes: usize,
    /// Number of all nodes, later joiners included.
    nodes: usize,
    /// Nodes that are up for only a part of the run.
    transient: BTreeMap<NodeId, TransientNode>,
    /// Number of nodes that are up.
    up: usize,
    /// The nodes that are down, and those that are up in a later generation. With churn, `transient` grows without
    /// bound, so frequent tasks must not walk it.
    down: NodeSet,
    up_again: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct TransientNode {
    /// The end of the first generation. `None` for a node that joins later.
    first_ended_at: Option<Time>,
    /// The generations before the latest one, except one that began with the run.
    middle_generations: Vec<Generation>,
    latest: Option<Generation>,
}

impl TransientNode {
    /// All generations except the one that began with the run.
    fn later_generations(&self) -> impl Iterator<Item = &Generation> {
        self.middle_generations.iter().chain(&self.latest)
    }

    /// The generation that began with a late join.
    fn joined(&self) -> Option<&Generation> {
        self.later_generations().next().filter(|_| self.first_ended_at.is_none())
    }

    /// The generations that began with a restart.
    fn restarts(&self) -> impl Iterator<Item = &Generation> {
        self.later_generations().skip(usize::from(self.first_ended_at.is_none()))
    }
}

/// A generation that began after a restart or a late join.
#[derive(Debug)]
struct Generation {
    at: Time,
    until: Option<Time>,
    /// When the node caught up with data that others had before this generation.
    caught_up: Option<Time>,
    /// Observers that have reported the member alive in this generation. Awaits all that were up before it
    /// began.
    informed_observers: Pending,
}

impl Generation {
    fn receiver(&self, node: NodeId) -> Receiver {
        let up = self.at..self.until.unwrap_or(Receiver::NEVER);
        Receiver { node, up, caught_up: self.caught_up }
    }
}

impl Generations {
    /// Creates the generations of `initial_nodes` initial nodes and `newcomers` that join later.
    pub(crate) fn new(initial_nodes: usize, newcomers: usize) -> Self {
        let nodes = initial_nodes + newcomers;
        let late = (initial_nodes..nodes).map(|number| NodeId(number as u32));
        Self {
            initial_nodes,
            nodes,
            down: late.clone().collect(),
            up_again: BTreeSet::new(),
            transient: late
                .map(|node| {
                    (
                        node,
                        TransientNode { first_ended_at: None, middle_generations: Vec::new(), latest: None },
                    )
                })
                .collect(),
            up: initial_nodes,
        }
    }

    /// Whether each node that has joined, restarted or gone down is up now.
    pub(crate) fn changed_nodes(&self) -> BTreeMap<NodeId, bool> {
        let has_run = |node: &TransientNode| node.first_ended_at.is_some() || node.latest.is_some();
        let changed = self.transient.iter().filter(|(_, transient)| has_run(transient));
        changed.map(|(&node, _)| (node, self.is_up_now(node))).collect()
    }

    /// Treats the [`changed_nodes`](Self::changed_nodes) of an earlier run as up or down from the start.
    pub(crate) fn continue_after(&mut self, changed_nodes: &BTreeMap<NodeId, bool>) {
        for (&node, &is_up) in changed_nodes {
            if self.transient.remove(&node).is_some() {
                self.up += 1;
                self.down.remove(node);
            }
            if !is_up {
                self.end(node, Time::ZERO);
            }
        }
    }

    /// Number of nodes that start with the run. Others join later.
    pub(crate) const fn initial_nodes(&self) -> usize {
        self.initial_nodes
    }

    /// Number of all nodes, later joiners included.
    pub(crate) const fn nodes(&self) -> usize {
        self.nodes
    }

    pub(crate) fn end(&mut self, node: NodeId, at: Time) {
        let Some(began) = self.generation_began_at(node) else { return };
        self.up -= 1;
        self.down.insert(node);
        self.up_again.remove(&node);

        // Observers need not notice a generation that has already ended.
        for member in &self.up_again {
            let latest = self.transient.get_mut(member).and_then(|transient| transient.latest.as_mut());
            if let Some(generation) = latest.filter(|generation| generation.at > began) {
                generation.informed_observers.stop_awaiting(at, node);
            }
        }

        match self.transient.get_mut(&node).and_then(|transient| transient.latest.as_mut()) {
            Some(generation) => generation.until = Some(at),
            None => {
                self.transient.insert(
                    node,
                    TransientNode { first_ended_at: Some(at), middle_generations: Vec::new(), latest: None },
                );
            }
        }
    }

    /// Starts a generation after a restart or join.
    pub(crate) fn begin(&mut self, node: NodeId, at: Time) {
        self.end(node, at);

        // Nodes that begin together need not know each other.
        let later = self.up_again.iter().filter_map(|&member| self.latest(member));
        let later = later.filter(|generation| generation.at < at).count();
        let informed_observers = Pending::new(at, self.count_always_up() + later);

        if let Some(transient) = self.transient.get_mut(&node) {
            self.up += 1;
            self.down.remove(node);
            self.up_again.insert(node);
            transient.middle_generations.extend(transient.latest.take());
            transient.latest = Some(Generation { at, until: None, caught_up: None, informed_observers });
        }
    }

    /// The beginning of the current generation of a node. `None` if the node is down.
    pub(crate) fn generation_began_at(&self, node: NodeId) -> Option<Time> {
        let Some(transient) = self.transient.get(&node) else { return Some(Time::ZERO) };
        transient
            .latest
            .as_ref()
            .filter(|generation| generation.until.is_none())
            .map(|generation| generation.at)
    }

    pub(crate) fn record_caught_up(&mut self, node: NodeId, at: Time) {
        if let Some(generation) =
            self.transient.get_mut(&node).and_then(|transient| transient.latest.as_mut())
        {
            generation.caught_up.get_or_insert(at);
        }
    }

    /// Number of nodes that are up now.
    pub(crate) const fn count_up(&self) -> usize {
        self.up
    }

    pub(crate) fn record_alive(&mut self, at: Time, observer: NodeId, member: NodeId) {
        let began = self.generation_began_at(observer);
        let Some(generation) =
            self.transient.get_mut(&member).and_then(|transient| transient.latest.as_mut())
        else {
            return;
        };
        let was_up = began.is_some_and(|began| began < generation.at);
        generation.informed_observers.mark_seen(at, observer, was_up);
    }

    /// Whether `observer` knows the current generation of `member`. If not, its reports refer to an earlier
    /// one.
    pub(crate) fn knows_generation(&self, observer: NodeId, member: NodeId) -> bool {
        self.latest(member).is_none_or(|generation| generation.informed_observers.has_seen(observer))
    }

    /// Always-up nodes that do not know about the latest generation of `member`.
    pub(crate) fn unaware_observers(&self, member: NodeId) -> impl Iterator<Item = NodeId> {
        self.latest(member).into_iter().flat_map(move |generation| {
            self.ids()
                .filter(move |&node| !generation.informed_observers.has_seen(node) && self.is_always_up(node))
        })
    }

    /// Nodes that are up after a restart or a late join, and whose current generation is not known to all.
    pub(crate) fn unannounced_nodes(&self) -> Vec<NodeId> {
        let mut nodes = Vec::new();
        for (&node, transient) in &self.transient {
            let generation = transient.latest.as_ref().filter(|generation| generation.until.is_none());
            if generation.is_some_and(|generation| generation.informed_observers.completed_at().is_none()) {
                nodes.push(node);
            }
        }
        nodes
    }

    /// Whether all nodes that were up before the current generation of a restarted or new node know about it.
    pub(crate) fn is_known_to_all(&self, node: NodeId) -> bool {
        self.known_to_all_at(node).is_some()
    }

    /// The time since which [`is_known_to_all`](Self::is_known_to_all) is true.
    pub(crate) fn known_to_all_at(&self, node: NodeId) -> Option<Time> {
        self.latest(node).and_then(|generation| generation.informed_observers.completed_at())
    }

    /// When the nodes that were up before a new node had all learned of it, unless it went down before that.
    pub(crate) fn join_known_at(&self, node: NodeId) -> Option<Time> {
        self.transient.get(&node)?.joined()?.informed_observers.completed_at()
    }

    pub(crate) fn is_up(&self, node: NodeId, at: Time) -> bool {
        let Some(transient) = self.transient.get(&node) else { return true };
        transient.first_ended_at.is_some_and(|ended| at < ended)
            || transient
                .later_generations()
                .any(|generation| at >= generation.at && generation.until.is_none_or(|until| at < until))
    }

    /// Whether the node is up for the whole run so far.
    pub(crate) fn is_always_up(&self, node: NodeId) -> bool {
        !self.transient.contains_key(&node)
    }

    /// Number of nodes that are up for the whole run so far.
    pub(crate) fn count_always_up(&self) -> usize {
        self.nodes - self.transient.len()
    }

    /// Whether the node is up now.
    pub(crate) fn is_up_now(&self, node: NodeId) -> bool {
        !self.down.contains(node)
    }

    /// The nodes that are not up now.
    pub(crate) const fn down_nodes(&self) -> &NodeSet {
        &self.down
    }

    /// When the node last restarted. `None` if it never did.
    pub(crate) fn restarted(&self, node: NodeId) -> Option<Time> {
        self.transient.get(&node)?.restarts().last().map(|generation| generation.at)
    }

    /// When the node last came up, unless it started with the run.
    pub(crate) fn joined_at(&self, node: NodeId) -> Option<Time> {
        let transient = self.transient.get(&node).filter(|transient| transient.first_ended_at.is_none())?;
        transient.latest.as_ref().map(|generation| generation.at)
    }

    /// The current generation of a node: 0 at first, plus 1 for each restart.
    pub(crate) fn generation(&self, node: NodeId) -> u32 {
        self.transient.get(&node).map_or(0, |transient| transient.restarts().count() as u32)
    }

    /// Nodes that are up for only a part of the run.
    pub(crate) fn transient_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.transient.keys().copied()
    }

    /// All generations of all nodes, as receivers of writes.
    pub(crate) fn receivers(&self) -> Receivers {
        let restarted = self.transient.iter().flat_map(|(&node, transient)| {
            transient.restarts().map(move |generation| generation.receiver(node))
        });
        Receivers::new(self.ids().map(|node| self.first_generation(node)), restarted.collect())
    }

    fn first_generation(&self, node: NodeId) -> Receiver {
        let up = match self.transient.get(&node) {
            None => Time::ZERO..Receiver::NEVER,
            Some(&TransientNode { first_ended_at: Some(ended), .. }) => Time::ZERO..ended,
            Some(transient) => {
                let never_joined = Receiver { node, up: Receiver::NEVER..Receiver::NEVER, caught_up: None };
                return transient.joined().map_or(never_joined, |generation| generation.receiver(node));
            }
        };
        Receiver { node, up, caught_up: Some(Time::ZERO) }
    }

    /// Indexed by node ID: the time since which the node has been up. `None` if it is down.
    pub(crate) fn up_since(&self) -> Vec<Option<Time>> {
        self.ids().map(|node| self.generation_began_at(node)).collect()
    }

    /// How long each node was up within `time`, in seconds.
    pub(crate) fn seconds(&self, time: &Range<Time>) -> Vec<f64> {
        self.ids().map(|node| self.time_up(node, time).as_secs_f64()).collect()
    }

    fn time_up(&self, node: NodeId, time: &Range<Time>) -> Duration {
        let Some(transient) = self.transient.get(&node) else { return time.end - time.start };
        let mut up =
            transient.first_ended_at.map_or(Duration::ZERO, |ended| ended.min(time.end) - time.start);
        for generation in transient.later_generations() {
            up += generation.until.unwrap_or(time.end).min(time.end) - generation.at.max(time.start);
        }
        up
    }

    fn latest(&self, node: NodeId) -> Option<&Generation> {
        self.transient.get(&node).and_then(|transient| transient.latest.as_ref())
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        (0..self.nodes as u32).map(NodeId)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn a_node_is_up_only_during_its_generations() {
        let mut generations = Generations::new(3, 2);
        generations.end(NodeId(1), at(4));
        generations.end(NodeId(2), at(6));
        generations.begin(NodeId(1), at(7));
        generations.begin(NodeId(3), at(3));
        generations.end(NodeId(3), at(8));

        let up =
            |node| (0..10).filter(|&second| generations.is_up(NodeId(node), at(second))).collect::<Vec<_>>();
        assert_eq!([up(0), up(1), up(2)], [(0..10).collect(), vec![0, 1, 2, 3, 7, 8, 9], (0..6).collect()]);
        assert_eq!([up(3), up(4)], [(3..8).collect(), Vec::new()]);

        // For any range, the result is the number of seconds in which the node was up.
        for (from, to) in [(0, 10), (0, 3), (5, 6), (4, 7), (5, 9), (7, 10), (8, 9)] {
            let in_range =
                |node| up(node).into_iter().filter(|second| (from..to).contains(second)).count() as f64;
            assert_eq!(
                generations.seconds(&(at(from)..at(to))),
                [0, 1, 2, 3, 4].map(in_range),
                "{from}..{to}"
            );
        }

        generations.record_caught_up(NodeId(1), at(8));
        let receivers = generations.receivers();
        let never = Receiver::NEVER;
        let up = receivers.all().iter().map(|receiver| (receiver.node.0, receiver.up.clone()));
        assert_eq!(
            up.collect::<Vec<_>>(),
            [
                (0, at(0)..never),
                (1, at(0)..at(4)),
                (2, at(0)..at(6)),
                (3, at(3)..at(8)),
                (4, never..never),
                (1, at(7)..never)
            ]
        );

        let caught_up = receivers.all().iter().map(|receiver| receiver.caught_up);
        let from_the_start = Some(at(0));
        assert_eq!(
            caught_up.collect::<Vec<_>>(),
            [from_the_start, from_the_start, from_the_start, None, None, Some(at(8))]
        );

        assert_eq!([3, 7].map(|second| receivers.index(NodeId(1), at(second))), [Some(1), Some(5)]);
        assert_eq!(generations.count_up(), 2);
        assert_eq!([0, 1, 2, 3].map(|node| generations.generation(NodeId(node))), [0, 1, 0, 0]);
        assert_eq!(
            [0, 1, 2, 3, 4].map(|node| generations.is_up_now(NodeId(node))),
            [true, true, false, false, false]
        );
        assert_eq!(generations.count_always_up(), 1);
    }

    #[test]
    fn a_generation_is_known_once_all_earlier_nodes_have_seen_it() {
        let [a, b, c, d, late] = [0, 1, 2, 3, 4].map(NodeId);
        let mut generations = Generations::new(4, 1);
        generations.begin(late, at(1));
        generations.end(d, at(1));
        generations.record_alive(at(1), a, d);
        generations.begin(d, at(2));
        assert!(!generations.knows_generation(a, d), "that report was about the previous generation");

        generations.record_alive(at(2), a, d);
        generations.record_alive(at(2), a, d);
        generations.record_alive(at(2), b, d);
        generations.record_alive(at(2), late, d);
        assert!(generations.knows_generation(a, d));
        assert!(!generations.knows_generation(c, d));
        assert!(!generations.is_known_to_all(d));

        generations.end(c, at(3));
        assert_eq!(generations.known_to_all_at(d), Some(at(3)), "the only uninformed node went down");
        assert!(generations.knows_generation(c, a), "a first generation needs no announcement");
        assert!(!generations.is_known_to_all(a), "a first generation needs no announcement");

        assert!(!generations.is_known_to_all(late));
        [a, b].into_iter().for_each(|node| generations.record_alive(at(5), node, late));
        assert_eq!(generations.known_to_all_at(late), Some(at(5)));
    }

    #[test]
    fn a_short_lived_generation_never_becomes_known() {
        let mut generations = Generations::new(2, 1);
        let [a, b, late] = [0, 1, 2].map(NodeId);
        generations.begin(late, at(1));
        generations.record_alive(at(2), a, late);
        generations.end(late, at(3));
        generations.end(b, at(9));
        assert_eq!(generations.known_to_all_at(late), None, "even though the uninformed node went down");
    }
}
