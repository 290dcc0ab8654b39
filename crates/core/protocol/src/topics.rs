use std::sync::Arc;

use crate::{Dot, NodeId, NodeSet, mix};

/// The topics of a cluster, and the nodes that subscribe to them.
///
/// Each node subscribes to the same number of topics, which follow from its number and a seed.
/// Groups of nodes can have more or fewer. The writes of a node belong to all topics in turn,
/// as a node also publishes to topics of others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topics {
    count: u8,
    /// Number of topics of each node.
    topics_per_node: u8,
    seed: u64,
    /// Groups with another number of topics. `None` if there are none.
    groups: Option<Arc<[(NodeSet, u8)]>>,
}

/// Some topics, by their numbers from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicSet(u128);

impl Topics {
    /// Maximum number of topics. Ethereum has 128 subnets for columns of blobs.
    pub const MAX: usize = 128;

    /// A single topic, to which all nodes subscribe.
    pub const ONE: Self = Self { count: 1, topics_per_node: 1, seed: 0, groups: None };

    /// `count` topics with this share of all nodes as subscribers. A node has at least one topic.
    pub fn new(count: usize, subscribers: f64, seed: u64) -> Self {
        let count = count.clamp(1, Self::MAX) as u8;
        Self { count, topics_per_node: share(count, subscribers), seed, groups: None }
    }

    /// Gives each of these groups its own share of the topics. A node in several groups has the share of the first group.
    #[must_use]
    pub fn with_groups(self, groups: impl IntoIterator<Item = (NodeSet, f64)>) -> Self {
        let count = self.count;
        let groups: Vec<_> =
            groups.into_iter().map(|(nodes, subscribers)| (nodes, share(count, subscribers))).collect();
        Self { groups: (!groups.is_empty()).then(|| groups.into()), ..self }
    }

    /// The number of all topics.
    pub const fn count(&self) -> usize {
        self.count as usize
    }

    /// The number of topics of a node.
    fn count_of(&self, node: NodeId) -> u8 {
        let mut groups = self.groups.iter().flat_map(|groups| groups.iter());
        groups.find(|(nodes, _)| nodes.contains(node)).map_or(self.topics_per_node, |(_, own)| *own)
    }

    /// The topics of a node.
    pub fn node_topics(&self, node: NodeId) -> TopicSet {
        let mut topics = TopicSet::default();
        let mut random = mix(self.seed ^ u64::from(node.0));
        // For a large set, drawing the missing topics takes fewer draws.
        let topic_count = self.count_of(node);
        let is_large = topic_count > self.count / 2;
        let drawn = if is_large { self.count - topic_count } else { topic_count };
        while topics.len() < usize::from(drawn) {
            topics.insert((random % u64::from(self.count)) as u8);
            random = mix(random);
        }
        if is_large { TopicSet(!topics.0 & u128::MAX >> (128 - u32::from(self.count))) } else { topics }
    }

    /// The topic of a write. The first write of each node has a random one.
    pub fn write_topic(&self, write: Dot) -> u8 {
        let count = u64::from(self.count);
        ((mix(self.seed ^ u64::from(write.writer.0)) % count + write.counter % count) % count) as u8
    }

    /// The topic whose subscribers a node looks for at this attempt to find a peer. It takes its topics in turn.
    pub fn next_of(&self, node: NodeId, turn: usize) -> u8 {
        let subscribed = self.node_topics(node);
        subscribed.iter().nth(turn % subscribed.len()).unwrap_or_default()
    }
}

/// The number of topics of a node that subscribes to this share of them. It is at least 1.
fn share(count: u8, subscribers: f64) -> u8 {
    (f64::from(count) * subscribers).round().clamp(1.0, f64::from(count)) as u8
}

impl TopicSet {
    /// Number of topics.
    pub const fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Whether there is no topic.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether the set has a topic.
    pub const fn contains(self, topic: u8) -> bool {
        (topic as usize) < Topics::MAX && (self.0 >> topic) & 1 == 1
    }

    /// Adds a topic below [`Topics::MAX`].
    pub fn insert(&mut self, topic: u8) {
        self.0 |= 1 << topic;
    }

    /// Removes a topic below [`Topics::MAX`].
    pub fn remove(&mut self, topic: u8) {
        self.0 &= !(1 << topic);
    }

    /// The topics in ascending order.
    pub fn iter(self) -> impl Iterator<Item = u8> {
        (0..Topics::MAX as u8).filter(move |topic| self.contains(*topic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_has_its_share_of_the_nodes() {
        for (count, share, topics_per_node) in
            [(1, 1.0, 1), (64, 0.25, 16), (128, 0.0625, 8), (128, 0.9, 115), (5, 0.0, 1)]
        {
            let topics = Topics::new(count, share, 7);
            let mut subscribers = vec![0; count];
            let mut writes = vec![0; count];
            for node in (0..10_000).map(NodeId) {
                let own = topics.node_topics(node);
                assert_eq!(own.len(), topics_per_node);
                own.iter().for_each(|topic| subscribers[usize::from(topic)] += 1);
                let topic = topics.write_topic(Dot { writer: node, counter: 1 });
                assert!(own.contains(topics.next_of(node, 9)));
                writes[usize::from(topic)] += 1;
            }
            // Six standard deviations of a binomial distribution are at most 300.
            assert!(
                writes.iter().all(|&own: &usize| own.abs_diff(10_000 / count) <= 300),
                "{count}: {writes:?}"
            );
            let mean = 10_000 * topics_per_node / count;
            assert!(
                subscribers.iter().all(|&own: &usize| own.abs_diff(mean) <= 300),
                "{count}: {subscribers:?}"
            );
        }
    }

    /// As in Ethereum: most nodes have 8 of 128 columns, and a few have all.
    #[test]
    fn a_group_has_its_own_share_and_each_proposer_fills_all_columns() {
        let all = [3, 70].map(NodeId).into_iter().collect();
        let topics = Topics::new(128, 0.0625, 1).with_groups([(all, 1.0)]);
        for node in (0..100).map(NodeId) {
            let is_super = [3, 70].contains(&node.0);
            assert_eq!(topics.node_topics(node).len(), if is_super { 128 } else { 8 });
            let mut written = TopicSet::default();
            (1..=128).for_each(|counter| written.insert(topics.write_topic(Dot { writer: node, counter })));
            assert_eq!(written.len(), 128, "one write for each topic");
        }
    }
}
