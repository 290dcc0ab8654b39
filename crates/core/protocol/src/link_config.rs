//! Connection pool configuration.

use std::time::Duration;

use smart_default::SmartDefault;

use crate::mix;

/// Maximum number of bytes queued for a connection or its stream. This fits the full state of 10,000 nodes
/// with 1 kB each.
pub const BACKLOG_BYTES: usize = 16 << 20;

/// Idle timeout with random peer selection. It is long because, in the absence of writes, a given pair of
/// nodes only talks when one happens to probe the other.
const CACHED_FOR: Duration = Duration::from_secs(600);

/// Concurrent dial limit with random peer selection. Under packet loss, each dial can take seconds.
const RANDOM_PEER_DIALS: usize = 32;

const MIN_QUIC_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Limits and timeouts for a node's connection pool.
///
/// A connection is *pinned* while the protocol holds it open with
/// [`Output::Pin`](crate::Output::Pin).
#[derive(Clone, Debug, SmartDefault)]
pub struct PoolConfig {
    /// Maximum number of connections per node, including those that are handshaking or closing. At the limit,
    /// the node neither accepts nor dials new ones.
    #[default(256)]
    pub connections: usize,
    /// Maximum number of concurrent dials.
    #[default(4)]
    pub max_concurrent_dials: usize,
    /// How long a dial may take before it fails.
    #[default(Duration::from_secs(3))]
    pub dial_timeout: Duration,
    /// Mean delay before the first retry of a failed dial. It doubles with each failure.
    #[default(Duration::from_secs(1))]
    pub back_off_min: Duration,
    /// Upper bound on the mean retry delay. A connection that stays up this long resets the backoff.
    #[default(Duration::from_secs(32))]
    pub back_off_max: Duration,
    /// Maximum number of unpinned connections. The least recently used are evicted first, unless they were
    /// active within `eviction_grace`.
    #[default(32)]
    pub unpinned: usize,
    /// How long a connection is protected from eviction after carrying a message. This gives a seed time to
    /// respond when many nodes join through it at once.
    #[default(Duration::from_secs(1))]
    pub eviction_grace: Duration,
    /// Idle timeout for unpinned connections. The peer may have pinned its end, so this must exceed the
    /// longest gap between the peer's messages.
    #[default(Duration::from_secs(20))]
    pub idle_timeout: Duration,
    /// Maximum number of messages queued for a pending connection. The oldest are dropped first.
    #[default(256)]
    pub waiting_messages: usize,
    /// Maximum number of bytes queued for a pending connection. A single message may exceed it.
    #[default(BACKLOG_BYTES)]
    pub waiting_bytes: usize,
    /// Maximum number of peers with a connection, a dial or queued messages. Beyond it, dials fail and
    /// messages are dropped.
    #[default(4_096)]
    pub peers: usize,
    /// QUIC's `max_ack_delay`, from 1 to 25 ms. Senders add it to their retransmission timeout, so a lower
    /// value speeds up loss recovery at the cost of more ACK-only packets.
    #[default(Self::DEFAULT_ACK_DELAY)]
    pub ack_delay: Duration,
    /// QUIC's estimate of the round trip before it has measured one (RFC 9002, section 6.2.2). The first packet of
    /// a handshake is resent after three times as long, so `dial_timeout` should be well above that.
    #[default(Duration::from_millis(333))]
    pub initial_rtt: Duration,
    /// With [`Transport::UdpAndTcp`](crate::Transport::UdpAndTcp), how long a dial may take, and then how long the
    /// request and its response may. With `None`, a dial fails after 10 s, and an exchange after 30 s without progress.
    pub tcp_timeout: Option<Duration>,
}

impl PoolConfig {
    /// QUIC's default `max_ack_delay` (RFC 9000, section 18.2).
    pub const DEFAULT_ACK_DELAY: Duration = Duration::from_millis(25);

    /// Headroom for closing and duplicate connections.
    pub const SPARE_CONNECTIONS: usize = 64;

    /// Returns a configuration that keeps connections open across idle gaps of up to `pause`.
    pub fn with_idle_gap(pause: Duration) -> Self {
        let defaults = Self::default();
        Self { idle_timeout: defaults.idle_timeout.max(2 * pause), ..defaults }
    }

    /// Returns a configuration for random peer selection in a cluster of size `nodes`.
    ///
    /// Nearly every message goes to a different peer, so the node caches as many idle connections as memory
    /// allows and dials more of them concurrently.
    pub fn for_random_peers(nodes: usize) -> Self {
        let defaults = Self::default();
        let unpinned = idle_connections(nodes);
        Self {
            connections: 2 * unpinned + defaults.connections,
            max_concurrent_dials: RANDOM_PEER_DIALS,
            unpinned,
            idle_timeout: CACHED_FOR,
            ..defaults
        }
    }

    /// Returns a configuration for a full mesh of size `nodes`, with idle gaps of up to `pause`.
    pub fn full_mesh(nodes: usize, pause: Duration) -> Self {
        let connections = 2 * nodes + Self::SPARE_CONNECTIONS;
        Self { connections, peers: connections, unpinned: connections, ..Self::with_idle_gap(pause) }
    }

    /// Returns a QUIC idle timeout that is at least as long as the pool's own.
    pub fn quic_idle_timeout(&self) -> Duration {
        MIN_QUIC_IDLE_TIMEOUT.max(self.idle_timeout)
    }

    /// Returns the retry delay after `failures` failed dials.
    ///
    /// `pair` seeds a jitter of ±50%, so nodes that were refused together don't retry in lockstep.
    pub fn back_off(&self, failures: u32, pair: u64) -> Duration {
        let wait = self
            .back_off_min
            .saturating_mul(1u32.checked_shl(failures).unwrap_or(u32::MAX))
            .min(self.back_off_max);
        let jitter = mix(mix(pair) ^ u64::from(failures)) as f64 / u64::MAX as f64;
        wait.mul_f64(0.5 + jitter)
    }
}

/// Cluster-wide budget of idle connections with random peer selection, counting each end separately.
const IDLE_CONNECTION_BUDGET: usize = 1 << 18;
/// Per-node cap on idle connections with random peer selection.
const MAX_CACHED: usize = 256;

/// How many idle connections each node caches with random peer selection in a cluster of size `nodes`.
pub fn idle_connections(nodes: usize) -> usize {
    (IDLE_CONNECTION_BUDGET / nodes).clamp(PoolConfig::default().unpinned, MAX_CACHED)
}
