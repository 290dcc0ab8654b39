//! Tracks which nodes hold a new key, until it has spread far enough that it must persist.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, Key, NodeId, NodeSet};

use super::Generations;

/// A key with its writer.
pub(super) type OwnedKey = (NodeId, Key);

/// Holders are tracked per key rather than per write, because a key that is overwritten faster than it
/// spreads can reach every node although none of its values does.
#[derive(Debug, Default)]
pub(super) struct SpreadingKeys {
    keys: BTreeMap<OwnedKey, SpreadingKey>,
    by_write: BTreeMap<Dot, OwnedKey>,
}

#[derive(Debug, Default)]
struct SpreadingKey {
    writes: Vec<Dot>,
    /// The live nodes that have any of the writes.
    holders: NodeSet,
}

impl SpreadingKeys {
    pub(super) fn record_put(&mut self, dot: Dot, key: &Key) {
        let spreading = self.keys.entry((dot.writer, key.clone())).or_default();
        spreading.writes.push(dot);
        spreading.holders.insert(dot.writer);
        self.by_write.insert(dot, (dot.writer, key.clone()));
    }

    /// Records that `nodes` have applied `dot`. Returns its key, if that is tracked, and whether every live
    /// node has it.
    pub(super) fn record_applied(
        &mut self,
        dot: Dot,
        nodes: impl Iterator<Item = NodeId>,
        generations: &Generations,
    ) -> Option<(OwnedKey, bool)> {
        let key = self.by_write.get(&dot)?;
        let holders = &mut self.keys.get_mut(key)?.holders;
        for node in nodes.filter(|&node| generations.is_up_now(node)) {
            holders.insert(node);
        }
        Some((key.clone(), holders.count() >= generations.count_up()))
    }

    /// Records that `node` is about to go down, and returns the keys that every live node has until then.
    pub(super) fn record_down(&mut self, node: NodeId, generations: &Generations) -> Vec<OwnedKey> {
        let mut everywhere = Vec::new();
        for (key, spreading) in &mut self.keys {
            if spreading.holders.count() >= generations.count_up() {
                everywhere.push(key.clone());
            }
            spreading.holders.remove(node);
        }
        everywhere
    }

    /// Stops tracking a key, and returns its first write.
    pub(super) fn remove(&mut self, key: &OwnedKey) -> Option<Dot> {
        let writes = self.keys.remove(key)?.writes;
        for dot in &writes {
            self.by_write.remove(dot);
        }
        writes.first().copied()
    }
}
