use std::ops::Range;

use rumormill_protocol::NodeId;

use super::state::MemberState;
use crate::util::extend_to;

/// Member states by number, in one of two forms.
#[derive(Debug)]
pub(crate) enum MemberTable {
    /// One state for each member number. A state takes 4 bytes.
    Dense(Vec<MemberState>),
    /// All members of the roster are alive in the first incarnation, except for those in `exceptions`.
    /// The exceptions ascend by member, and take 8 bytes each.
    Sparse { roster: u32, exceptions: Vec<(NodeId, MemberState)> },
}

/// A table becomes dense if more than one in this number of members is an exception.
const MEMBERS_PER_EXCEPTION: usize = 8;

impl Default for MemberTable {
    fn default() -> Self {
        Self::Dense(Vec::new())
    }
}

impl MemberTable {
    pub(crate) const fn all_alive(roster: u32) -> Self {
        Self::Sparse { roster, exceptions: Vec::new() }
    }

    pub(crate) fn state(&self, member: NodeId) -> MemberState {
        match self {
            Self::Dense(states) => states.get(member.index()).copied().unwrap_or_default(),
            Self::Sparse { roster, exceptions } => match index(exceptions, member) {
                Ok(at) => exceptions[at].1,
                Err(_) if member.0 < *roster => MemberState::first_of_generation(0),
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
            Self::Sparse { roster, exceptions } => {
                match index(exceptions, member) {
                    Ok(at) => exceptions[at].1 = state,
                    Err(at) => exceptions.insert(at, (member, state)),
                }
                if exceptions.len() > *roster as usize / MEMBERS_PER_EXCEPTION {
                    *self = Self::Dense(self.range(0..self.numbers()));
                }
            }
        }
    }

    /// The greatest known number plus one.
    pub(crate) fn numbers(&self) -> u32 {
        match self {
            Self::Dense(states) => states.len() as u32,
            Self::Sparse { roster, exceptions } => {
                exceptions.last().map_or(*roster, |(member, _)| (member.0 + 1).max(*roster))
            }
        }
    }

    /// The states of a range of numbers.
    pub(crate) fn range(&self, numbers: Range<u32>) -> Vec<MemberState> {
        self.from(NodeId(numbers.start))
            .take((numbers.end - numbers.start) as usize)
            .map(|(_, state)| state)
            .collect()
    }

    /// The states of all numbers from `first`, including unknown ones.
    pub(crate) fn from(&self, first: NodeId) -> impl Iterator<Item = (NodeId, MemberState)> + '_ {
        let (dense, exceptions) = match self {
            Self::Dense(states) => (states.as_slice(), &[][..]),
            Self::Sparse { exceptions, .. } => (&[][..], exceptions.as_slice()),
        };
        let roster = match self {
            Self::Dense(_) => 0,
            Self::Sparse { roster, .. } => *roster,
        };
        let mut exceptions = exceptions[index(exceptions, first).unwrap_or_else(|at| at)..].iter().peekable();
        (first.0..self.numbers()).map(NodeId).map(move |member| {
            let exception = exceptions.next_if(|(exception, _)| *exception == member);
            let default_state =
                if member.0 < roster { MemberState::first_of_generation(0) } else { MemberState::UNKNOWN };
            let stored = dense.get(member.index()).copied().or(exception.map(|(_, state)| *state));
            (member, stored.unwrap_or(default_state))
        })
    }

    /// The members whose state passes a test, ascending. The state of the roster must not pass it.
    pub(crate) fn find_exceptions(&self, passes: impl Fn(MemberState) -> bool) -> Vec<NodeId> {
        let found = |(member, state)| passes(state).then_some(member);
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
        fn both_forms_hold_the_same_states(
            roster in 0u32..200,
            states in proptest::collection::vec((0u32..300, 1u32..40), 0..40),
            first in 0u32..300,
        ) {
            let mut sparse = MemberTable::all_alive(roster);
            let mut dense = MemberTable::Dense(vec![MemberState::first_of_generation(0); roster as usize]);
            for (number, state) in states {
                let member = NodeId(number);
                let state = MemberState::from_wire(state);
                sparse.set(member, state);
                dense.set(member, state);
                prop_assert_eq!(sparse.numbers(), dense.numbers());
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
