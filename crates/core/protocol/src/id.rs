//! Node IDs and their wire encoding.

use serde::{Deserialize, Serialize};

use crate::DecodeError;

/// Length of a node's identity on the wire.
pub const WIRE_ID_BYTES: usize = 16;

/// Maximum number of zones.
pub const MAX_ZONES: usize = 64;

/// A node's index within the run.
///
/// Small integers save memory, but production systems identify members by random 16-byte IDs. To keep
/// bandwidth figures realistic, messages carry the 16 incompressible bytes of [`NodeId::to_wire`] unless the
/// peers have negotiated shorter aliases.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    Hash,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    derive_more::Display,
    derive_more::Debug,
)]
#[display("n{_0}")]
#[debug("{self}")]
pub struct NodeId(pub u32);

impl NodeId {
    /// Expands the ID into its 16-byte pseudorandom wire identity.
    pub fn to_wire(self) -> [u8; WIRE_ID_BYTES] {
        let mut id = [0; WIRE_ID_BYTES];
        id[..4].copy_from_slice(&scatter(self.0).to_le_bytes());
        id[4..12].copy_from_slice(&mix(u64::from(self.0)).to_le_bytes());
        id[12..].copy_from_slice(&mix(u64::from(self.0) ^ TAIL_SALT).to_le_bytes()[..4]);
        id
    }

    /// The inverse of [`to_wire`](Self::to_wire).
    ///
    /// # Errors
    /// Returns [`DecodeError::UnknownIdentity`] if no node ID maps to these bytes.
    pub fn from_wire(id: [u8; WIRE_ID_BYTES]) -> Result<Self, DecodeError> {
        let node = Self(gather(u32::from_le_bytes([id[0], id[1], id[2], id[3]])));
        if node.to_wire() == id { Ok(node) } else { Err(DecodeError::UnknownIdentity) }
    }

    /// Returns the ID as an index into per-node tables.
    #[inline]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

const RANK_SALT: u64 = 0x1ead_e41e_ade4_1ead;
const TAIL_SALT: u64 = 0xa5a5_5a5a_0f0f_f0f0;
const ODD: u32 = 0x9e37_79b1;
/// The inverse of [`ODD`] modulo 2³².
const ODD_INVERSE: u32 = inverse(ODD);

/// Computes the inverse of an odd number modulo 2³² with Newton's method.
const fn inverse(odd: u32) -> u32 {
    let mut guess = odd;
    let mut step = 0;
    // The first guess has 3 correct bits, and each step doubles their number.
    while step < 5 {
        guess = guess.wrapping_mul(2u32.wrapping_sub(odd.wrapping_mul(guess)));
        step += 1;
    }
    guess
}

const fn scatter(number: u32) -> u32 {
    let mixed = number.wrapping_mul(ODD);
    (mixed ^ (mixed >> 16)).wrapping_mul(ODD)
}

const fn gather(scattered: u32) -> u32 {
    let mixed = scattered.wrapping_mul(ODD_INVERSE);
    (mixed ^ (mixed >> 16)).wrapping_mul(ODD_INVERSE)
}

/// The `SplitMix64` finalizer (Steele, Lea and Flood, 2014), a pseudorandom bijection on 64-bit words.
pub const fn mix(word: u64) -> u64 {
    let word = word.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

/// A node's election priority, where the lowest rank wins. It is a hash so that low IDs aren't favored.
pub const fn rank(node: NodeId) -> u64 {
    mix(node.0 as u64 ^ RANK_SALT)
}

/// A write's unique ID, as in dotted version vectors: the writer and a per-writer counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dot {
    /// The node that issued the write.
    pub writer: NodeId,
    /// Increases with each write by the same node. A writer's *version* is the counter of its latest write.
    pub counter: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identities_round_trip_and_forgeries_are_rejected() {
        for number in (0..100_000).chain([u32::MAX, u32::MAX - 1]) {
            let wire = NodeId(number).to_wire();
            assert_eq!(NodeId::from_wire(wire), Ok(NodeId(number)));
            let mut forged = wire;
            forged[number as usize % WIRE_ID_BYTES] ^= 1;
            assert!(NodeId::from_wire(forged).is_err());
        }
    }
}
