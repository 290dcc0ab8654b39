//! A compact map for per-peer state.

use rumormill_protocol::NodeId;
use smart_default::SmartDefault;

/// The map grows linearly by this many entries, which bounds its spare capacity.
const GROWTH_STEP: usize = 4;

/// A small sorted map. Keys are stored separately from values to keep searches cache-friendly.
#[derive(Debug, SmartDefault)]
pub(crate) struct PeerMap<T> {
    peers: Vec<NodeId>,
    values: Vec<T>,
}

impl<T> PeerMap<T> {
    pub(crate) fn contains(&self, peer: NodeId) -> bool {
        self.index(peer).is_ok()
    }

    pub(crate) fn get(&self, peer: NodeId) -> Option<&T> {
        self.index(peer).ok().map(|index| &self.values[index])
    }

    pub(crate) fn get_mut(&mut self, peer: NodeId) -> Option<&mut T> {
        self.index(peer).ok().map(|index| &mut self.values[index])
    }

    pub(crate) fn insert(&mut self, peer: NodeId, value: T) {
        match self.index(peer) {
            Ok(index) => self.values[index] = value,
            Err(index) => {
                if self.peers.len() == self.peers.capacity() {
                    self.peers.reserve_exact(GROWTH_STEP);
                    self.values.reserve_exact(GROWTH_STEP);
                }
                self.peers.insert(index, peer);
                self.values.insert(index, value);
            }
        }
    }

    pub(crate) fn get_or_insert_default(&mut self, peer: NodeId) -> &mut T
    where
        T: Default,
    {
        let index = self.index(peer).unwrap_or_else(|index| {
            self.insert(peer, T::default());
            index
        });
        &mut self.values[index]
    }

    pub(crate) fn remove(&mut self, peer: NodeId) -> Option<T> {
        let index = self.index(peer).ok()?;
        self.peers.remove(index);
        Some(self.values.remove(index))
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(NodeId) -> bool) {
        let mut index = 0;
        while let Some(&peer) = self.peers.get(index) {
            if keep(peer) {
                index += 1;
            } else {
                self.peers.remove(index);
                self.values.remove(index);
            }
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, &T)> {
        self.peers().zip(&self.values)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (NodeId, &mut T)> {
        self.peers.iter().copied().zip(&mut self.values)
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = NodeId> {
        self.peers.iter().copied()
    }

    fn index(&self, peer: NodeId) -> Result<usize, usize> {
        self.peers.binary_search(&peer)
    }
}
