//! A compact map keyed by member.

use rumormill_protocol::NodeId;
use smart_default::SmartDefault;

/// A map that is usually tiny, but occasionally has an entry for every member. Keys are stored separately
/// from values to keep searches cache-friendly.
#[derive(Debug, SmartDefault)]
pub(crate) struct MemberMap<T> {
    /// Indexes into `values`, sorted by member.
    indices: Vec<(NodeId, u32)>,
    values: Vec<(NodeId, T)>,
}

impl<T> MemberMap<T> {
    pub(crate) fn get(&self, member: NodeId) -> Option<&T> {
        let index = self.index(member).ok()?;
        Some(&self.values[self.indices[index].1 as usize].1)
    }

    pub(crate) fn get_mut(&mut self, member: NodeId) -> Option<&mut T> {
        let index = self.index(member).ok()?;
        Some(&mut self.values[self.indices[index].1 as usize].1)
    }

    /// Inserts or replaces a value.
    pub(crate) fn insert(&mut self, member: NodeId, value: T) {
        match self.index(member) {
            Ok(index) => self.values[self.indices[index].1 as usize].1 = value,
            Err(index) => {
                self.indices.insert(index, (member, self.values.len() as u32));
                self.values.push((member, value));
            }
        }
    }

    pub(crate) fn remove(&mut self, member: NodeId) -> Option<T> {
        let (_, value) = self.indices.remove(self.index(member).ok()?);
        let (_, removed) = self.values.swap_remove(value as usize);
        if let Some(&(moved, _)) = self.values.get(value as usize)
            && let Ok(index) = self.index(moved)
        {
            self.indices[index].1 = value;
        }
        Some(removed)
    }

    /// The members, in ascending order.
    pub(crate) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.indices.iter().map(|(member, _)| *member)
    }

    /// Iterates in an arbitrary but deterministic order.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (NodeId, &mut T)> {
        self.values.iter_mut().map(|(member, value)| (*member, value))
    }

    pub(crate) const fn len(&self) -> usize {
        self.values.len()
    }

    fn index(&self, member: NodeId) -> Result<usize, usize> {
        self.indices.binary_search_by_key(&member, |(known, _)| *known)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_map(
            steps in proptest::collection::vec((0u32..20, proptest::option::of(any::<u8>())), 0..200),
        ) {
            let mut map = MemberMap::default();
            let mut model = BTreeMap::new();
            for (member, value) in steps {
                let member = NodeId(member);
                match value {
                    Some(value) => {
                        map.insert(member, value);
                        model.insert(member, value);
                    }
                    None => prop_assert_eq!(map.remove(member), model.remove(&member)),
                }

                prop_assert!((0..20).map(NodeId).all(|member| map.get(member) == model.get(&member)));
                let mut all: Vec<_> = map.iter_mut().map(|(member, value)| (member, *value)).collect();
                all.sort_unstable();
                prop_assert!(all.into_iter().eq(model.iter().map(|(member, value)| (*member, *value))));
            }
        }
    }
}
