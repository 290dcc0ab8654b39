//! Identifiers for simulated connections.

use rumormill_protocol::NodeId;

/// Number of low bits that count the dials of one generation.
const DIAL_BITS: u32 = 40;

/// Uniquely identifies a simulated connection across the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId {
    dialer: NodeId,
    /// The dialer's generation in the high bits, and its dial count in the low bits.
    serial: u64,
}

impl ConnectionId {
    pub(crate) fn new(dialer: NodeId, generation: u32, dials: u64) -> Self {
        Self { dialer, serial: (u64::from(generation) << DIAL_BITS) | dials }
    }

    /// The dialer's generation.
    pub(crate) const fn generation(self) -> u32 {
        (self.serial >> DIAL_BITS) as u32
    }
}
