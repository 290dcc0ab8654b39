//! Member states and their precedence.

use rumormill_protocol::{NodeId, Status};

use crate::util::mix2;

/// A member's incarnation number and status, packed into an integer.
///
/// States are ordered by SWIM's precedence rules (DSN 2002, section 4.2): the higher incarnation wins, and
/// within an incarnation, left > dead > suspect > alive. Merging takes the maximum, so updates can be applied
/// in any order. Zero represents an unknown member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct MemberState(u32);

/// The number of incarnations in one generation. Each refutation uses one.
const INCARNATIONS_PER_GENERATION: u32 = 1 << 12;

const LAST_INCARNATION: u32 = u32::MAX >> 2;

impl MemberState {
    /// The member is unknown.
    pub const UNKNOWN: Self = Self(0);

    /// A suspicion at incarnation 0, sent to a peer we don't know. The peer introduces itself by refuting it.
    pub const UNKNOWN_SUSPECT: Self = Self(1);

    /// Returns the alive state for an incarnation, counting from 1. Saturates at 30 bits, which only a forged
    /// update can reach.
    pub const fn alive(incarnation: u32) -> Self {
        Self(if incarnation > LAST_INCARNATION { LAST_INCARNATION } else { incarnation } << 2)
    }

    /// Returns the initial alive state of a generation. Generations start at 0 and increase with each
    /// restart.
    pub const fn first_of_generation(generation: u32) -> Self {
        Self::alive(generation.wrapping_mul(INCARNATIONS_PER_GENERATION).wrapping_add(1))
    }

    /// Converts from the wire representation.
    pub const fn from_wire(number: u32) -> Self {
        Self(number)
    }

    /// Returns the wire representation.
    pub const fn to_wire(self) -> u32 {
        self.0
    }

    /// Returns the incarnation number, which increases with every refutation and restart.
    pub const fn incarnation(self) -> u32 {
        self.0 >> 2
    }

    /// Returns how many times the member has restarted.
    pub const fn generation(self) -> u32 {
        self.incarnation().saturating_sub(1) / INCARNATIONS_PER_GENERATION
    }

    /// Returns the same incarnation with a different status.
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

    /// Returns the member's status.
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

    /// Whether the member is suspect or dead, either of which it can refute.
    pub const fn is_suspect_or_dead(self) -> bool {
        matches!(self.status(), Status::Suspect | Status::Dead)
    }

    /// Whether the member is alive or suspect, and so still part of the cluster.
    pub const fn is_member(self) -> bool {
        matches!(self.status(), Status::Alive | Status::Suspect)
    }
}

/// One member's contribution to the member table hash.
pub(crate) fn state_hash(member: NodeId, state: MemberState) -> u64 {
    if state == MemberState::UNKNOWN { 0 } else { mix2(u64::from(member.0), u64::from(state.to_wire())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn precedence_follows_swim() {
        let alive = |incarnation| MemberState::alive(incarnation);
        let suspect = |incarnation| alive(incarnation).with(Status::Suspect);
        let dead = |incarnation| alive(incarnation).with(Status::Dead);

        assert!(suspect(1) > alive(1), "a suspicion overrides alive in the same incarnation");
        assert!(alive(2) > suspect(1), "a refutation overrides the suspicion");
        assert!(suspect(2) > alive(1));
        assert!(dead(1) > suspect(1));
        assert!(dead(1) > alive(1));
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
