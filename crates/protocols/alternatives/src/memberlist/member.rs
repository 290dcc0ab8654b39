//! Bit-packed per-member state.

use rumormill_protocol::Status;

use super::address::Address;

/// The highest incarnation that fits into [`Member`]. A member reaches it after 16 million refutations.
pub(super) const MAX_INCARNATION: u32 = (1 << 24) - 1;

/// The state of a member in memberlist and Serf.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    /// Unknown to memberlist and Serf.
    #[default]
    Unknown,
    Alive,
    Suspect,
    Dead,
    /// Left gracefully, by sending a `Dead` message about itself.
    Left,
    /// Reaped by memberlist after dying or leaving, but still listed by Serf.
    Reaped,
}

impl State {
    pub(super) const fn is_up(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }

    /// Whether the member is in memberlist's table.
    pub(super) const fn is_listed(self) -> bool {
        !matches!(self, Self::Unknown | Self::Reaped)
    }
}

/// Everything we know about a member in 8 bytes: its state, leave intent, generation, incarnation and
/// the Lamport time of its last join or leave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Member {
    bits: u32,
    pub(super) time: u32,
}

// The layout of `Member::bits`.
const STATE_MASK: u32 = 0b111;
const LEAVES: u32 = 1 << 3;
const GENERATION_SHIFT: u32 = 4;
const GENERATION_MASK: u32 = 0xf << GENERATION_SHIFT;
const INCARNATION_SHIFT: u32 = 8;
const INCARNATION_MASK: u32 = MAX_INCARNATION << INCARNATION_SHIFT;

impl Member {
    /// Saturates at [`MAX_INCARNATION`] and [`MAX_GENERATION`].
    pub(super) const fn new(state: State, incarnation: u32, generation: u32, time: u32) -> Self {
        let incarnation = if incarnation > MAX_INCARNATION { MAX_INCARNATION } else { incarnation };
        let generation = if generation > MAX_GENERATION { MAX_GENERATION } else { generation };
        Self {
            bits: (incarnation << INCARNATION_SHIFT) | (generation << GENERATION_SHIFT) | state as u32,
            time,
        }
    }

    pub(super) const fn state(self) -> State {
        match self.bits & STATE_MASK {
            1 => State::Alive,
            2 => State::Suspect,
            3 => State::Dead,
            4 => State::Left,
            5 => State::Reaped,
            _ => State::Unknown,
        }
    }

    pub(super) const fn incarnation(self) -> u32 {
        self.bits >> INCARNATION_SHIFT
    }

    pub(super) const fn generation(self) -> u32 {
        (self.bits & GENERATION_MASK) >> GENERATION_SHIFT
    }

    /// Whether the member has announced a graceful leave.
    pub(super) const fn is_leaving(self) -> bool {
        self.bits & LEAVES != 0
    }

    pub(super) const fn with_state(self, state: State) -> Self {
        Self { bits: self.bits & !STATE_MASK | state as u32, ..self }
    }

    pub(super) const fn with_incarnation(self, incarnation: u32) -> Self {
        Self {
            bits: Self::new(State::Unknown, incarnation, 0, 0).bits | self.bits & !INCARNATION_MASK,
            ..self
        }
    }

    pub(super) const fn with_generation(self, generation: u32) -> Self {
        Self { bits: Self::new(State::Unknown, 0, generation, 0).bits | self.bits & !GENERATION_MASK, ..self }
    }

    pub(super) const fn with_leaving(self, leaves: bool) -> Self {
        Self { bits: if leaves { self.bits | LEAVES } else { self.bits & !LEAVES }, ..self }
    }

    /// Sets the Lamport time, saturating at `u32::MAX`.
    pub(super) const fn with_time(self, time: u64) -> Self {
        Self { time: if time > u32::MAX as u64 { u32::MAX } else { time as u32 }, ..self }
    }

    /// Whether an intent with this Lamport time is newer than the last one we saw.
    pub(super) const fn is_older_than(self, time: u64) -> bool {
        self.with_time(time).time > self.time
    }

    /// The member's status as Serf sees it, where a dead member with a leave intent counts as having
    /// left.
    pub(super) const fn status(self) -> Status {
        match self.state() {
            State::Unknown => Status::Unknown,
            State::Alive => Status::Alive,
            State::Suspect => Status::Suspect,
            State::Dead | State::Left | State::Reaped => {
                if self.is_leaving() {
                    Status::Left
                } else {
                    Status::Dead
                }
            }
        }
    }
}

/// The highest generation that fits into the tag.
pub(super) const MAX_GENERATION: u32 = 9;

/// A member in a push/pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ListedMember {
    pub(super) address: Address,
    pub(super) member: Member,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_state_packs_into_eight_bytes() {
        let all = [State::Unknown, State::Alive, State::Suspect, State::Dead, State::Left, State::Reaped];
        for state in all {
            let member = Member::new(State::Alive, 77, 3, 5).with_leaving(true).with_state(state);
            assert_eq!((member.state(), member.incarnation(), member.generation()), (state, 77, 3));
            let later = member.with_incarnation(MAX_INCARNATION).with_generation(4);
            assert_eq!(
                (later.incarnation(), later.generation(), later.is_leaving()),
                (MAX_INCARNATION, 4, true)
            );
            assert_eq!(
                (later.state(), later.time, later.with_leaving(false).is_leaving()),
                (state, 5, false)
            );
        }

        assert_eq!(size_of::<Member>(), 8);
        assert_eq!(Member::new(State::Dead, u32::MAX, 99, 0).incarnation(), MAX_INCARNATION);
    }
}
