//! What the harness needs to know about a configured protocol.

use std::time::Duration;

use crate::{KeyExpiry, SyncStrategyInfo};

/// Protocol properties that the harness needs to plan a run and interpret its results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProtocolCapabilities {
    /// The protocol period: the interval between probes or heartbeats, or the gossip interval if there is no
    /// failure detector.
    pub period: Duration,
    /// The direct probe timeout, if the protocol uses probes.
    pub probe_timeout: Option<Duration>,
    /// The interval between gossip rounds.
    pub gossip_interval: Duration,
    /// The number of peers in each round that spreads writes, if the protocol has such rounds.
    pub fanout: Option<usize>,
    /// How long a suspected node has to answer, if the protocol has a fixed timeout.
    pub suspicion_timeout: Option<SuspicionTimeout>,
    /// The sync strategy, if the protocol offers a choice.
    pub sync: Option<SyncStrategyInfo>,
    /// Whether nodes add occasional full-state transfers to their sync strategy.
    pub has_full_syncs: bool,
    /// How long a vote for a leader remains valid, if the protocol has elections.
    pub election_lease: Option<Duration>,
    /// How long an adaptive failure detector needs to learn typical arrival intervals, or zero with fixed
    /// timeouts. After a warm boot it must start out trained (see
    /// [`WarmBoot::is_long_running`](crate::WarmBoot::is_long_running)).
    pub detector_warm_up: Duration,
    /// Whether `detector_warm_up` is a guess, because a program's recipe doesn't set `fixed_detector`.
    pub detector_warm_up_is_assumed: bool,
    /// Whether nodes have a partial view, as in HyParView. Such protocols don't detect failures.
    pub has_partial_view: bool,
    /// Whether members keep gossiping with the seed nodes after joining.
    pub gossips_with_seeds: bool,
    /// Whether the protocol supports consensus proposals.
    pub has_consensus: bool,
    /// Whether the protocol can delete keys.
    pub has_deletes: bool,
    /// Whether every [`Delta`](crate::MessageCategory::Delta) message carries exactly one write, which lets
    /// results report copies per write.
    pub sends_single_writes: bool,
    /// Whether writes are transient events rather than stored state. If so, the cluster starts without data.
    pub writes_are_events: bool,
    /// Whether a warm boot gives writers the versions they would have reached after `cluster.age`. Identical
    /// versions would compress unrealistically well.
    pub preloads_write_history: bool,
    /// Whether messages are compressed with zstd, with the savings reflected in their
    /// [`MessageSizes`](crate::MessageSizes).
    pub uses_zstd: bool,
    /// Whether nodes need a [`ClusterShape::dictionary`](crate::ClusterShape::dictionary).
    pub uses_dictionary: bool,
    /// Whether nodes in one process share the memory for identical state.
    pub shares_state_memory: bool,
    /// Maximum value length in bytes, or `None` for [`MAX_VALUE_BYTES`](crate::MAX_VALUE_BYTES).
    pub write_bytes_max: Option<usize>,
    /// The reason for `write_bytes_max`, such as `in a user event of 512 bytes`. It follows the limit in
    /// error messages and may be empty.
    pub write_limit_reason: &'static str,
    /// Whether a node that misses a write might never receive it. True unless the protocol is known to have
    /// anti-entropy.
    pub may_lose_writes: bool,
    /// When nodes drop keys by design. The final consistency check ignores those keys.
    pub key_expiry: KeyExpiry,
    /// The longest a graceful leave can take, from [`Command::Leave`](crate::Command::Leave) to the last
    /// message. The node is stopped 5 s after that.
    pub leave_time: Duration,
    /// Whether nodes that use [`Transport::UdpAndTcp`](crate::Transport::UdpAndTcp) find a restarted node at
    /// its new address.
    pub handles_address_changes: bool,
    /// The name and version of the implementation that this protocol models, if any.
    pub model_of: Option<&'static str>,
    /// A notice, printed with every result, about what the model or the measurement omits.
    pub limitations: Option<&'static str>,
}

impl ProtocolCapabilities {
    /// The [`leave_time`](Self::leave_time) assumed for external programs and libraries. Serf needs up to 11
    /// s.
    pub const ASSUMED_LEAVE_TIME: Duration = Duration::from_secs(15);
}

/// The shortest time from suspecting a member to declaring it dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SuspicionTimeout {
    /// The same at any cluster size.
    Fixed(Duration),
    /// This time multiplied by max(1, log10 n), as in memberlist.
    Logarithmic(Duration),
}

impl SuspicionTimeout {
    /// The timeout in a cluster of this size.
    pub fn for_nodes(self, nodes: usize) -> Duration {
        match self {
            Self::Fixed(timeout) => timeout,
            Self::Logarithmic(base) => base.mul_f64((nodes as f64).log10().max(1.0)),
        }
    }
}
