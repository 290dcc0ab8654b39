use std::time::Duration;

use rumormill_protocol::{IpVersion, NodeId, Time};

use super::NetworkConfig;

/// Maximum queue of a rate limit. The larger of both values counts.
const QUEUE_MAX: Duration = Duration::from_secs(1);
const QUEUE_BYTES_MAX: usize = 256 * 1024;

/// The rates at which a node can send and receive, in bits per second, at least 1. Headers count. `None` means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkCapacity {
    /// The rate of the uplink.
    pub up: Option<u64>,
    /// The rate of the downlink.
    pub down: Option<u64>,
}

/// The downlink of a node. Packets pass it one after the other.
#[derive(Debug)]
pub struct Downlink {
    bits_per_second: u64,
    ip: IpVersion,
    /// When the last packet has passed.
    free_at: Time,
    /// Packets that found no room in the queue.
    dropped: u64,
}

impl Downlink {
    /// The downlink of a node. `None` without a limit.
    pub fn for_node(node: NodeId, network: &NetworkConfig) -> Option<Self> {
        let down = network.access(node).down?;
        Some(Self { bits_per_second: down.max(1), ip: network.ip, free_at: Time::ZERO, dropped: 0 })
    }

    /// Returns when packets have passed that arrive now. `bytes` is their total UDP payload.
    ///
    /// # Errors
    /// If the queue has no room for the first of them. Then all are lost. Returns when the queue will be empty.
    pub fn pass(&mut self, now: Time, packets: usize, bytes: usize) -> Result<Time, Time> {
        let begins = self.free_at.max(now);
        let first = transmission_time(self.bits_per_second, self.ip, 1, bytes / packets.max(1));
        if begins + first - now > longest_queue(self.bits_per_second, self.ip) {
            self.dropped += packets as u64;
            return Err(begins);
        }
        self.free_at = begins + transmission_time(self.bits_per_second, self.ip, packets, bytes);
        Ok(self.free_at)
    }

    /// The number of packets that found no room in the queue.
    pub const fn dropped(&self) -> u64 {
        self.dropped
    }
}

/// How long a packet can wait for a rate limit. Without room for it, the packet is lost.
pub(super) fn longest_queue(bits_per_second: u64, ip: IpVersion) -> Duration {
    QUEUE_MAX.max(transmission_time(bits_per_second, ip, 0, QUEUE_BYTES_MAX))
}

/// The time that packets occupy a line. `bytes` is their total UDP payload.
pub(super) fn transmission_time(
    bits_per_second: u64,
    ip: IpVersion,
    packets: usize,
    bytes: usize,
) -> Duration {
    let bits = (bytes as u128 + packets as u128 * u128::from(ip.header_bytes())) * 8;
    let nanos = bits * 1_000_000_000 / u128::from(bits_per_second);
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}
