use std::time::Duration;

use crate::mix;

/// Maximum number of bytes that wait for a connection or its stream. The limit has room for the full state of
/// 10,000 nodes with 1 KB each.
pub const BACKLOG_BYTES: usize = 16 << 20;

/// How long a node that contacts random members keeps an idle connection.
/// Without writes, two nodes exchange messages only when one of them probes the other.
const CACHED_FOR: Duration = Duration::from_secs(600);

/// Number of connections that a node dials at the same time if it contacts random members.
/// With packet loss, each can take seconds.
const RANDOM_PEER_DIALS: usize = 32;

/// Limits and times of the connection policy.
#[derive(Clone, Debug)]
pub struct LinkConfig {
    /// Maximum number of connections per host, including handshakes and closing ones. Further ones are
    /// refused and not dialled.
    pub connections: usize,
    /// Maximum number of concurrent dials.
    pub dials_at_once: usize,
    /// Time limit of a dial.
    pub dial_timeout: Duration,
    /// Mean time before the first retry of a failed dial. It doubles with each failure.
    pub back_off_min: Duration,
    /// Maximum time between retries. A connection that lasted this long resets the number of failures.
    pub back_off_max: Duration,
    /// Maximum number of connections that the protocol has not requested. The least recently used are closed
    /// first, unless they had a message within `settled`.
    pub unpinned: usize,
    /// Time after a message in which a connection counts as used and stays open. This lets many nodes join
    /// through the same node and get their answers.
    pub settled: Duration,
    /// Idle time after which an end closes a connection that its own protocol has not requested. The other end
    /// may have requested it, so this must be longer than the time between two of its messages.
    pub linger: Duration,
    /// Maximum number of messages that wait for one connection. The oldest are dropped first.
    pub waiting_messages: usize,
    /// Maximum total size of the messages that wait for one connection. A single message can be longer.
    pub waiting_bytes: usize,
    /// Maximum number of peers with a connection, a dial or waiting messages. Beyond it, dials fail and
    /// messages are dropped.
    pub peers: usize,
    /// The longest time that a QUIC peer may delay an acknowledgement, from 1 to 25 ms. A sender waits this long
    /// before it repeats a lost packet. A shorter time repairs losses sooner, and needs more packets
    /// with only an acknowledgement.
    pub ack_delay: Duration,
}

impl Default for LinkConfig {
    fn default() -> Self {
        Self {
            connections: 256,
            dials_at_once: 4,
            dial_timeout: Duration::from_secs(3),
            back_off_min: Duration::from_secs(1),
            back_off_max: Duration::from_secs(32),
            unpinned: 32,
            settled: Duration::from_secs(1),
            linger: Duration::from_secs(20),
            waiting_messages: 256,
            waiting_bytes: BACKLOG_BYTES,
            peers: 4_096,
            ack_delay: Self::DEFAULT_ACK_DELAY,
        }
    }
}

impl LinkConfig {
    /// QUIC's default of `max_ack_delay` (RFC 9000, section 18.2).
    pub const DEFAULT_ACK_DELAY: Duration = Duration::from_millis(25);

    /// Connections that a node needs in addition to its usual ones, for closing and duplicate connections.
    pub const SPARE_CONNECTIONS: usize = 64;

    /// Limits for connections that are idle for up to `pause` between two messages. They stay open.
    pub fn with_idle_gap(pause: Duration) -> Self {
        let defaults = Self::default();
        Self { linger: defaults.linger.max(2 * pause), ..defaults }
    }

    /// Limits for a node that contacts random members of a cluster of `nodes` nodes. Nearly every message goes
    /// to a different peer. So the node keeps as many idle connections as memory allows, and dials more at the same time.
    pub fn for_random_peers(nodes: usize) -> Self {
        let defaults = Self::default();
        let unpinned = idle_connections(nodes);
        Self {
            connections: 2 * unpinned + defaults.connections,
            dials_at_once: RANDOM_PEER_DIALS,
            unpinned,
            linger: CACHED_FOR,
            ..defaults
        }
    }

    /// Limits for a node that can be connected to all `nodes` nodes. Its connections are idle for up to `pause`.
    pub fn to_all(nodes: usize, pause: Duration) -> Self {
        let connections = 2 * nodes + Self::SPARE_CONNECTIONS;
        Self { connections, peers: connections, unpinned: connections, ..Self::with_idle_gap(pause) }
    }

    /// The time before the next retry for a pair of nodes. It varies between 50 % and 150 % of the mean. So
    /// nodes that were refused together do not retry together.
    pub fn back_off(&self, failures: u32, pair: u64) -> Duration {
        let wait = self
            .back_off_min
            .saturating_mul(1u32.checked_shl(failures).unwrap_or(u32::MAX))
            .min(self.back_off_max);
        let jitter = mix(mix(pair) ^ u64::from(failures)) as f64 / u64::MAX as f64;
        wait.mul_f64(0.5 + jitter)
    }
}

/// The budget of idle connection ends in a whole cluster whose nodes contact random members.
const CACHED_ENDS: usize = 1 << 18;
/// Maximum number of idle connections of one such node.
const CACHED_MAX: usize = 256;

/// The number of idle connections that a node keeps if it contacts random members, by cluster size.
pub fn idle_connections(nodes: usize) -> usize {
    (CACHED_ENDS / nodes).clamp(LinkConfig::default().unpinned, CACHED_MAX)
}
