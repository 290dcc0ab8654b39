//! Compact storage for the membership updates in a message.

use std::{
    borrow::Cow,
    net::{SocketAddr, SocketAddrV4},
    sync::Arc,
};

use rumormill_protocol::NodeId;

use crate::member_state::MemberState;

/// A list of updates. An [`Update`] takes 52 bytes, but most can be packed into 4 or 16. That matters in a simulated
/// partition, where each update waits in the streams to all unreachable neighbors. Clones share packed updates.
#[derive(Clone, Debug)]
pub struct UpdateList(Storage);

#[derive(Clone, Debug)]
enum Storage {
    States(Arc<[Short]>),
    Addresses(Arc<[Addressed]>),
    Whole(Vec<Update>),
}

/// A low member ID and a low state.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Short(u16, u16);

#[derive(Clone, Copy, Debug, PartialEq)]
struct Addressed(NodeId, MemberState, Option<SocketAddrV4>);

impl Short {
    fn pack(update: &Update) -> Self {
        Self(update.member.0 as u16, update.state.to_wire() as u16)
    }

    fn unpack(self) -> Update {
        Update::new(NodeId(self.0.into()), MemberState::from_wire(self.1.into()))
    }
}

impl Addressed {
    const fn pack(update: &Update) -> Self {
        let address = if let Some(SocketAddr::V4(address)) = update.address { Some(address) } else { None };
        Self(update.member, update.state, address)
    }

    fn unpack(self) -> Update {
        Update { address: self.2.map(SocketAddr::V4), ..Update::new(self.0, self.1) }
    }
}

impl UpdateList {
    /// Stores the updates in the smallest form that can hold them all.
    pub(crate) fn packed(updates: &[Update]) -> Self {
        Self(if updates.iter().all(|update| Short::pack(update).unpack() == *update) {
            Storage::States(updates.iter().map(Short::pack).collect())
        } else if updates.iter().all(|update| Addressed::pack(update).unpack() == *update) {
            Storage::Addresses(updates.iter().map(Addressed::pack).collect())
        } else {
            Storage::Whole(updates.to_vec())
        })
    }

    /// Returns the updates, after unpacking them if necessary.
    #[inline]
    pub fn unpacked(&self) -> Cow<'_, [Update]> {
        match &self.0 {
            Storage::States(list) => list.iter().copied().map(Short::unpack).collect(),
            Storage::Addresses(list) => list.iter().copied().map(Addressed::unpack).collect(),
            Storage::Whole(list) => Cow::Borrowed(list),
        }
    }

    /// Visits the updates in order, without allocating.
    #[inline(always)]
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&Update)) {
        match &self.0 {
            Storage::States(list) => list.iter().for_each(|packed| visit(&packed.unpack())),
            Storage::Addresses(list) => list.iter().for_each(|packed| visit(&packed.unpack())),
            Storage::Whole(list) => list.iter().for_each(visit),
        }
    }
}

impl PartialEq for UpdateList {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Storage::States(ours), Storage::States(theirs)) => ours == theirs,
            (Storage::Addresses(ours), Storage::Addresses(theirs)) => ours == theirs,
            _ => self.unpacked() == other.unpacked(),
        }
    }
}

impl<const N: usize> From<[Update; N]> for UpdateList {
    fn from(updates: [Update; N]) -> Self {
        Vec::from(updates).into()
    }
}

impl FromIterator<Update> for UpdateList {
    fn from_iter<I: IntoIterator<Item = Update>>(updates: I) -> Self {
        Vec::from_iter(updates).into()
    }
}

impl From<Vec<Update>> for UpdateList {
    fn from(updates: Vec<Update>) -> Self {
        Self(Storage::Whole(updates))
    }
}

/// A membership update: a claim about one member's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Update {
    /// The member that the update is about.
    pub member: NodeId,
    /// Its incarnation number and status.
    pub state: MemberState,
    /// The node that raised or confirmed a suspicion, if the receiver should count it as a confirmation.
    pub accuser: Option<NodeId>,
    /// The address of a member that is alive or suspect, if the receiver may not know it.
    pub address: Option<SocketAddr>,
    /// Milliseconds since the member left, or 0 if it hasn't.
    pub age_ms: u32,
}

impl Update {
    /// Creates an update with no accuser, address or age.
    pub const fn new(member: NodeId, state: MemberState) -> Self {
        Self { member, state, accuser: None, address: None, age_ms: 0 }
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, option, prelude::*};

    use super::*;

    fn update() -> impl Strategy<Value = Update> {
        let number = || prop_oneof![8 => 0..100_u32, 1 => 65_530..65_540_u32];
        let rare = || option::weighted(0.1, 1..100_u32);
        (number(), number(), rare(), option::weighted(0.3, any::<SocketAddr>()), rare()).prop_map(
            |(member, state, accuser, address, age_ms)| Update {
                member: NodeId(member),
                state: MemberState::from_wire(state),
                accuser: accuser.map(NodeId),
                address,
                age_ms: age_ms.unwrap_or(0),
            },
        )
    }

    proptest! {
        #[test]
        fn returns_the_updates_unchanged(updates in vec(update(), 0..4)) {
            let list = UpdateList::packed(&updates);
            let mut visited = Vec::new();
            list.for_each(|update| visited.push(*update));
            prop_assert_eq!([&list.unpacked()[..], &visited], [&updates[..]; 2]);
        }
    }
}
