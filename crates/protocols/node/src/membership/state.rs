use rumormill_protocol::{NodeId, Status};

use crate::util::mix2;

/// The incarnation and the status of a member in one number.
///
/// The order of these numbers is SWIM's order of precedence (DSN 2002, section 4.2): a higher incarnation wins.
/// Within one incarnation, left wins over dead, dead over suspect, and suspect over alive.
/// So merging two states means taking the larger one, and the order of merges does not matter.
/// The number 0 means that the member is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct MemberState(u32);

/// The number of incarnations in one generation. Each refutation uses one.
const INCARNATIONS_PER_GENERATION: u32 = 1 << 12;

const LAST_INCARNATION: u32 = u32::MAX >> 2;

impl MemberState {
    /// The member is unknown.
    pub const UNKNOWN: Self = Self(0);

    /// The state that a node sends to a member that the node does not know: suspected before the first incarnation.
    /// The member refutes this with its present incarnation, and so becomes known.
    pub const UNHEARD: Self = Self(1);

    /// Alive in an incarnation, counted from 1. The incarnation saturates at 30 bits, which only a forged state reaches.
    pub const fn alive(incarnation: u32) -> Self {
        Self(if incarnation > LAST_INCARNATION { LAST_INCARNATION } else { incarnation } << 2)
    }

    /// Alive at the start of a generation, counted from 0. Each restart begins a new one.
    pub const fn first_of_generation(generation: u32) -> Self {
        Self::alive(generation.wrapping_mul(INCARNATIONS_PER_GENERATION).wrapping_add(1))
    }

    /// From the number on the wire.
    pub const fn from_wire(number: u32) -> Self {
        Self(number)
    }

    /// The number on the wire.
    pub const fn to_wire(self) -> u32 {
        self.0
    }

    /// The incarnation of the member. It grows with each refutation and each restart.
    pub const fn incarnation(self) -> u32 {
        self.0 >> 2
    }

    /// Counts the restarts of the member.
    pub const fn generation(self) -> u32 {
        self.incarnation().saturating_sub(1) / INCARNATIONS_PER_GENERATION
    }

    /// The same incarnation with another status.
    #[must_use]
    pub const fn with(self, status: Status) -> Self {
        let rank = match status {
            Status::Unknown => return Self::UNKNOWN,
            Status::Alive => 0,
            Status::Suspect => 1,
            Status::Dead => 2,
            Status::Left => 3,
        };
        Self((self.0 & !3) | rank)
    }

    /// The status of the member.
    pub const fn status(self) -> Status {
        match self.0 {
            0 => Status::Unknown,
            number => match number & 3 {
                0 => Status::Alive,
                1 => Status::Suspect,
                2 => Status::Dead,
                _ => Status::Left,
            },
        }
    }

    /// Whether the member is suspect or dead. It can refute both.
    pub const fn is_refutable(self) -> bool {
        matches!(self.status(), Status::Suspect | Status::Dead)
    }

    /// Whether the member belongs to the cluster: it is alive or suspect.
    pub const fn is_member(self) -> bool {
        matches!(self.status(), Status::Alive | Status::Suspect)
    }
}

/// The share of one member in the hash of a member table.
pub(crate) fn state_hash(member: NodeId, state: MemberState) -> u64 {
    if state == MemberState::UNKNOWN { 0 } else { mix2(u64::from(member.0), u64::from(state.to_wire())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn precedence_is_swims() {
        let alive = |incarnation| MemberState::alive(incarnation);
        let suspect = |incarnation| alive(incarnation).with(Status::Suspect);
        let dead = |incarnation| alive(incarnation).with(Status::Dead);
        assert!(suspect(1) > alive(1), "a suspicion overrides alive in the same incarnation");
        assert!(alive(2) > suspect(1), "a refutation overrides the suspicion");
        assert!(suspect(2) > alive(1));
        assert!(dead(1) > suspect(1) && dead(1) > alive(1));
        assert!(alive(2) > dead(1), "a node that was wrongly declared dead returns");
        assert!(dead(1).with(Status::Left) > dead(1));
        assert!(MemberState::first_of_generation(1) > MemberState::first_of_generation(0).with(Status::Left));
        assert_eq!([0, 1, 7].map(|number| MemberState::first_of_generation(number).generation()), [0, 1, 7]);
        assert_eq!(MemberState::alive(MemberState::first_of_generation(3).incarnation() + 9).generation(), 3);
        assert_eq!(MemberState::UNKNOWN.status(), Status::Unknown);
        assert!(MemberState::first_of_generation(0) > MemberState::UNKNOWN);
        assert_eq!(MemberState::alive(u32::MAX).status(), Status::Alive);
    }
}
