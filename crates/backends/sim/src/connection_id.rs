use rumormill_protocol::NodeId;

/// Number of low bits that count the dials of one generation.
const DIAL_BITS: u32 = 40;

/// The ID of a simulated connection. Each has its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId {
    dialer: NodeId,
    /// The client's generation and its number of dials.
    serial: u64,
}

impl ConnectionId {
    pub(crate) fn new(dialer: NodeId, generation: u32, dials: u64) -> Self {
        Self { dialer, serial: (u64::from(generation) << DIAL_BITS) | dials }
    }

    /// The generation of the client.
    pub(crate) const fn generation(self) -> u32 {
        (self.serial >> DIAL_BITS) as u32
    }
}
