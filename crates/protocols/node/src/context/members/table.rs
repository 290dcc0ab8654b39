//! Dense and sparse storage for member states.

use std::ops::Range;

use rumormill_protocol::{NodeId, extend_to};
use smart_default::SmartDefault;

use crate::member_state::MemberState;

/// Member states indexed by node ID.
#[derive(Debug, SmartDefault)]
pub(crate) enum MemberTable {
    /// One 4-byte state per node ID.
    #[default]
    Dense(Vec<MemberState>),
    /// Every initial member is alive in its first incarnation unless listed in `exceptions`, which is sorted
    /// by member and takes 8 bytes per entry.
    Sparse { initial_count: u32, exceptions: Vec<(NodeId, MemberState)> },
}

/// A table becomes dense once more than one in this many members is an exception.
const MEMBERS_PER_EXCEPTION: usize = 8;

impl MemberTable {
    pub(crate) const fn all_alive(initial_count: u32) -> Self {
        Self::Sparse { initial_count, exceptions: Vec::new() }
    }

    pub(crate) fn state(&self, member: NodeId) -> MemberState {
        match self {
            Self::Dense(states) => states.get(member.index()).copied().unwrap_or_default(),
            Self::Sparse { initial_count, exceptions } => match index(exceptions, member) {
                Ok(at) => exceptions[at].1,
                Err(_) if member.0 < *initial_count => MemberState::first_of_generation(0),
                Err(_) => MemberState::UNKNOWN,
            },
        }
    }

    pub(crate) fn set(&mut self, member: NodeId, state: MemberState) {
        match self {
            Self::Dense(states) => {
                extend_to(states, member.index() + 1);
                states[member.index()] = state;
            }
            Self::Sparse { initial_count, exceptions } => {
                match index(exceptions, member) {
                    Ok(at) => exceptions[at].1 = state,
                    Err(at) => exceptions.insert(at, (member, state)),
                }

                if exceptions.len() > *initial_count as usize / MEMBERS_PER_EXCEPTION {
                    *self = Self::Dense(self.range(0..self.id_limit()));
                }
            }
        }
    }

    /// The highest known node ID plus one.
    pub(crate) fn id_limit(&self) -> u32 {
        match self {
            Self::Dense(states) => states.len() as u32,
            Self::Sparse { initial_count, exceptions } => {
                exceptions.last().map_or(*initial_count, |(member, _)| (member.0 + 1).max(*initial_count))
            }
        }
    }

    /// Returns the states for a range of node IDs.
    pub(crate) fn range(&self, numbers: Range<u32>) -> Vec<MemberState> {
        let end = numbers.end.min(self.id_limit());
        let first = numbers.start.min(end);
        let (initial_count, exceptions) = match self {
            Self::Dense(states) => return states[first as usize..end as usize].to_vec(),
            Self::Sparse { initial_count, exceptions } => (*initial_count, exceptions),
        };

        let initial = initial_count.clamp(first, end) - first;
        let mut states = vec![MemberState::first_of_generation(0); initial as usize];
        states.resize((end - first) as usize, MemberState::UNKNOWN);
        for (member, state) in exceptions.iter().filter(|(member, _)| (first..end).contains(&member.0)) {
            states[(member.0 - first) as usize] = *state;
        }
        states
    }

    /// Iterates over all node IDs from `first`, including unknown ones.
    pub(crate) fn from(&self, first: NodeId) -> impl Iterator<Item = (NodeId, MemberState)> + '_ {
        let (dense, exceptions) = match self {
            Self::Dense(states) => (states.as_slice(), &[][..]),
            Self::Sparse { exceptions, .. } => (&[][..], exceptions.as_slice()),
        };
        let initial_count = match self {
            Self::Dense(_) => 0,
            Self::Sparse { initial_count, .. } => *initial_count,
        };

        let mut exceptions = exceptions[index(exceptions, first).unwrap_or_else(|at| at)..].iter().peekable();
        (first.0..self.id_limit()).map(NodeId).map(move |member| {
            let exception = exceptions.next_if(|(exception, _)| *exception == member);
            let default_state = if member.0 < initial_count {
                MemberState::first_of_generation(0)
            } else {
                MemberState::UNKNOWN
            };
            let stored = dense.get(member.index()).copied().or(exception.map(|(_, state)| *state));
            (member, stored.unwrap_or(default_state))
        })
    }

    /// Returns the members whose state matches `predicate`, in order. It must not match the initial state.
    pub(crate) fn find_exceptions(&self, predicate: impl Fn(MemberState) -> bool) -> Vec<NodeId> {
        let found = |(member, state)| predicate(state).then_some(member);
        match self {
            Self::Dense(states) => (0..).map(NodeId).zip(states.iter().copied()).filter_map(found).collect(),
            Self::Sparse { exceptions, .. } => exceptions.iter().copied().filter_map(found).collect(),
        }
    }

    #[cfg(test)]
    const fn is_dense(&self) -> bool {
        matches!(self, Self::Dense(_))
    }
}

fn index(exceptions: &[(NodeId, MemberState)], member: NodeId) -> Result<usize, usize> {
    exceptions.binary_search_by_key(&member, |(exception, _)| *exception)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn sparse_and_dense_tables_agree(
            initial_count in 0u32..200,
            states in proptest::collection::vec((0u32..300, 1u32..40), 0..40),
            first in 0u32..300,
        ) {
            let mut sparse = MemberTable::all_alive(initial_count);
            let mut dense =
                MemberTable::Dense(vec![MemberState::first_of_generation(0); initial_count as usize]);

            for (number, state) in states {
                let member = NodeId(number);
                let state = MemberState::from_wire(state);
                sparse.set(member, state);
                dense.set(member, state);
                prop_assert_eq!(sparse.id_limit(), dense.id_limit());
                prop_assert!((0..310).map(NodeId).all(|id| sparse.state(id) == dense.state(id)));
                prop_assert!(sparse.from(NodeId(first)).eq(dense.from(NodeId(first))));
            }
        }
    }

    #[test]
    fn a_table_with_many_exceptions_becomes_dense() {
        let mut table = MemberTable::all_alive(80);
        (0..10).for_each(|number| table.set(NodeId(number), MemberState::alive(2)));
        assert!(!table.is_dense());
        table.set(NodeId(20), MemberState::alive(2));
        assert!(table.is_dense());
    }
}
