use rumormill_protocol::NodeId;

/// The shards of a cluster. Each has a primary and its replicas, and an equal part of all 16,384 slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardLayout {
    /// The nodes of each shard. The first one is the primary at the start.
    members: Vec<Vec<NodeId>>,
    /// The shard of each node.
    shard_by_node: Vec<u32>,
}

impl ShardLayout {
    /// Divides nodes into shards with this number of replicas. The nodes with the lowest numbers are the primaries.
    /// `zones` has the zone of each node. The nodes of a shard are in different zones, as far as possible.
    pub fn new(zones: &[u8], replicas: usize) -> Self {
        let nodes = zones.len();
        let count = (zones.len() / (replicas + 1)).max(1);
        let mut members: Vec<_> = (0..count as u32).map(|node| vec![NodeId(node)]).collect();
        // The other nodes of each zone, the highest number first.
        let mut free = vec![Vec::new(); zones.iter().max().map_or(0, |last| usize::from(*last) + 1)];
        for node in (count..nodes).rev() {
            free[usize::from(zones[node])].push(NodeId(node as u32));
        }
        // Each round gives each shard another replica, until no node is left.
        for turn in 0..nodes - count {
            let shard = &mut members[turn % count];
            let is_new = |zone: usize| shard.iter().all(|node| usize::from(zones[node.index()]) != zone);
            let open = (0..free.len()).rev().filter(|zone| !free[*zone].is_empty());
            let zone = open.max_by_key(|zone| (is_new(*zone), free[*zone].len()));
            shard.extend(zone.and_then(|zone| free[zone].pop()));
        }
        let mut shard_by_node = vec![0; nodes];
        for (shard, members) in (0..).zip(&members) {
            for node in members {
                shard_by_node[node.index()] = shard;
            }
        }
        Self { members, shard_by_node }
    }

    /// The number of shards.
    pub const fn count(&self) -> usize {
        self.members.len()
    }

    /// The number of nodes in all shards.
    pub(super) const fn nodes(&self) -> usize {
        self.shard_by_node.len()
    }

    /// The shard of a node. `None` for a node that joined later.
    pub(super) fn shard(&self, node: NodeId) -> Option<u32> {
        self.shard_by_node.get(node.index()).copied()
    }

    /// The nodes of a shard. The first one is the primary at the start.
    pub(super) fn members(&self, shard: u32) -> &[NodeId] {
        &self.members[shard as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_zones_the_first_nodes_are_the_primaries() {
        let shards = ShardLayout::new(&[0; 8], 1);
        let members: Vec<_> = (0..4).map(|shard| shards.members(shard).to_vec()).collect();
        assert_eq!(members, [[0, 4], [1, 5], [2, 6], [3, 7]].map(|both| both.map(NodeId).to_vec()));
        assert_eq!((shards.shard(NodeId(6)), shards.shard(NodeId(8))), (Some(2), None));
    }

    /// `valkey-cli --cluster create` also places replicas on other hosts than their primaries.
    #[test]
    fn no_zone_has_a_whole_shard() {
        for (zones, nodes, replicas) in [(3, 300, 1), (3, 300, 2), (2, 20, 1), (3, 20, 1), (5, 64, 3)] {
            let zones: Vec<u8> = (0..nodes).map(|node| (node % zones) as u8).collect();
            let shards = ShardLayout::new(&zones, replicas);
            assert_eq!(shards.members.iter().map(Vec::len).sum::<usize>(), nodes);
            for members in &shards.members {
                let mut shard_zones: Vec<_> = members.iter().map(|node| zones[node.index()]).collect();
                shard_zones.sort_unstable();
                shard_zones.dedup();
                assert!(shard_zones.len() > 1, "{nodes} nodes, {replicas} replicas: {members:?}");
            }
        }
    }
}
