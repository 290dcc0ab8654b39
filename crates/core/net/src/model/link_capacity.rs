//! Link rates, transmission times and the receive-side queue.

use std::time::Duration;

use rumormill_protocol::{IpVersion, NodeId, Time};

use super::NetworkConfig;

/// A link's queue holds this much traffic or `MAX_QUEUE_BYTES`, whichever is more.
const MAX_QUEUE: Duration = Duration::from_secs(1);
const MAX_QUEUE_BYTES: usize = 256 * 1024;

/// A node's link rates in bits per second, including headers. Each is at least 1, or `None` for unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkCapacity {
    /// The uplink rate.
    pub up: Option<u64>,
    /// The downlink rate.
    pub down: Option<u64>,
}

impl LinkCapacity {
    /// The size of the downlink's queue, or `None` if the link is unlimited.
    pub fn downlink_queue_bytes(self) -> Option<usize> {
        Some(MAX_QUEUE_BYTES.max((self.down? / 8 * MAX_QUEUE.as_secs()) as usize))
    }
}

/// A rate-limited FIFO queue for a node's incoming packets.
#[derive(Debug)]
pub struct Downlink {
    bits_per_second: u64,
    ip: IpVersion,
    /// When the queue will have drained.
    free_at: Time,
    dropped: u64,
}

impl Downlink {
    /// Returns the downlink of `node`, or `None` if it is unlimited.
    pub fn for_node(node: NodeId, network: &NetworkConfig) -> Option<Self> {
        let down = network.link_capacity(node).down?;
        Some(Self { bits_per_second: down.max(1), ip: network.ip, free_at: Time::ZERO, dropped: 0 })
    }

    /// Queues packets with `bytes` of total UDP payload, and returns when the last one is delivered.
    ///
    /// # Errors
    /// If the first packet doesn't fit, all are dropped and the error is the time at which the queue drains.
    pub fn enqueue(&mut self, now: Time, packets: usize, bytes: usize) -> Result<Time, Time> {
        let begins = self.free_at.max(now);
        let first = transmission_time(self.bits_per_second, self.ip, 1, bytes / packets.max(1));
        if begins + first - now > max_queue_delay(self.bits_per_second, self.ip) {
            self.dropped += packets as u64;
            return Err(begins);
        }

        self.free_at = begins + transmission_time(self.bits_per_second, self.ip, packets, bytes);
        Ok(self.free_at)
    }

    /// The number of packets dropped because the queue was full.
    pub const fn dropped(&self) -> u64 {
        self.dropped
    }
}

/// The queueing delay beyond which packets are dropped.
pub(super) fn max_queue_delay(bits_per_second: u64, ip: IpVersion) -> Duration {
    MAX_QUEUE.max(transmission_time(bits_per_second, ip, 0, MAX_QUEUE_BYTES))
}

/// The serialization delay for packets with `bytes` of total UDP payload.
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
