//! Describes the code under test: a protocol, a library or a program.

use std::{fmt::Debug, sync::Arc, time::Duration};

use bitflags::bitflags;

use crate::{KeyExpiry, Transport};

/// Everything that the coordinator knows about the code under test, with its settings applied.
#[derive(Clone, Debug, Default)]
pub struct Subject {
    /// Its name in results. Registering a protocol fills this in.
    pub name: String,
    /// How its nodes run.
    pub kind: SubjectKind,
    /// Registering a protocol fills this in from [`Protocol::TRANSPORT`](crate::Protocol::TRANSPORT).
    pub transport: Option<Transport>,
    /// What a scenario may ask of its nodes.
    pub supports: Features,
    /// What its nodes report. A result omits the metrics that need anything else.
    pub reports: Observations,

    /// The protocol period: the interval between probes or heartbeats, or the gossip interval if there is no
    /// failure detector.
    pub period: Duration,
    /// How it detects failures.
    pub detector: Detector,
    /// How nodes join, leave and choose a leader.
    pub membership: Membership,
    /// How writes spread.
    pub gossip: Gossip,
    /// What nodes store.
    pub state: State,
    /// How long its traffic takes to settle.
    pub warm_up: WarmUps,
    /// What users should know about it.
    pub notes: Notes,
}

/// A duration that users can set, with the key that a hint should name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Its path in a scenario, such as `node.timeout`.
    pub key: &'static str,
    /// Its value.
    pub duration: Duration,
}

/// The failure detector of a [`Subject`].
#[derive(Clone, Debug, Default)]
pub struct Detector {
    /// The timing of direct probes, if it uses probes.
    pub probes: Option<Probes>,
    /// How long a suspected node has to answer, if the timeout is fixed.
    pub suspicion_timeout: Option<SuspicionTimeout>,
    /// How long an adaptive detector needs to learn typical arrival intervals, or zero with fixed timeouts. After
    /// a warm boot it must start out trained (see
    /// [`WarmBoot::is_long_running`](crate::WarmBoot::is_long_running)).
    pub warm_up: Duration,
    /// Whether `warm_up` is a guess, because a program's recipe doesn't set `fixed_detector`.
    pub warm_up_is_assumed: bool,
}

/// The timing of direct probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probes {
    /// The time from one probe to the next, which should exceed the timeout.
    pub interval: Timing,
    /// How long a node waits for an ack.
    pub timeout: Timing,
}

/// The membership protocol of a [`Subject`].
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// Whether nodes have a partial view, as in HyParView, and so have joined once they know one member.
    pub has_partial_view: bool,
    /// Whether members keep contacting the seed nodes after joining.
    pub uses_seeds: bool,
    /// The longest a graceful leave can take, from [`Command::Leave`](crate::Command::Leave) to the last
    /// message. The node is stopped 5 s after that.
    pub leave_time: Duration,
    /// How long a vote for a leader remains valid, if the protocol has elections.
    pub election_lease: Option<Timing>,
}

/// How a [`Subject`] spreads writes.
#[derive(Clone, Debug, Default)]
pub struct Gossip {
    /// The interval between gossip rounds.
    pub interval: Duration,
    /// The number of peers in each round that spreads writes, if the protocol has such rounds.
    pub fanout: Option<usize>,
    /// Whether those peers are neighbors with lasting connections, as opposed to any members.
    pub has_neighbors: bool,
    /// The sync strategy, if the protocol offers a choice.
    pub sync: Option<SyncStrategyInfo>,
    /// The interval of full-state transfers, if nodes add those to their sync strategy.
    pub full_sync_interval: Option<Duration>,
    /// The factor by which that interval grows in a cluster of a given size, if it does.
    pub full_sync_scale: Option<fn(usize) -> u32>,
    /// Whether every [`Delta`](crate::MessageCategory::Delta) message carries exactly one write, which lets
    /// results report copies per write.
    pub sends_single_writes: bool,
    /// Whether a node that misses a write might never receive it, because there is no anti-entropy.
    pub may_lose_writes: bool,
    /// Whether messages are compressed with zstd, with the savings reflected in their
    /// [`MessageSizes`](crate::MessageSizes).
    pub uses_zstd: bool,
    /// If nodes need a [`ClusterShape::dictionary`](crate::ClusterShape::dictionary), the key that asks for it.
    pub dictionary_key: Option<&'static str>,
}

impl Gossip {
    /// The interval between the rounds that spread writes.
    pub fn round_interval(&self) -> Duration {
        self.sync.and_then(|sync| sync.interval).map_or(self.interval, |interval| interval.duration)
    }
}

/// What the nodes of a [`Subject`] store.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// Whether writes are transient events rather than stored state. If so, nodes own no keys at the start.
    pub writes_are_events: bool,
    /// What nodes remember of the writes before a warm boot.
    pub history: Option<History>,
    /// Whether nodes in one process share the memory for identical state.
    pub shares_memory: bool,
    /// Maximum value length in bytes, or `None` for [`MAX_VALUE_BYTES`](crate::MAX_VALUE_BYTES).
    pub write_bytes_max: Option<usize>,
    /// The reason for `write_bytes_max`, such as `in a user event of 512 bytes`. It follows the limit in
    /// error messages and may be empty.
    pub write_limit_reason: &'static str,
    /// When nodes drop keys by design. The final consistency check ignores those keys.
    pub key_expiry: KeyExpiry,
}

/// What is left of the writes of a cluster that has run for `cluster.age`. A warm boot provides it, so that
/// traffic is steady from the start.
#[derive(Clone, Debug)]
pub enum History {
    /// The version of each writer. Identical versions would compress unrealistically well.
    Versions,
    /// The last value of each key, in [`WarmBoot::past_writes`](crate::WarmBoot::past_writes), sorted by writer and
    /// key. A write counts as delivered to a node that gets a later one to its key.
    LastValues,
    /// The latest writes, in [`WarmBoot::past_writes`](crate::WarmBoot::past_writes), oldest first.
    Log(Arc<dyn WriteLog>),
}

/// A bounded log of writes, which nodes resend in their [`Members`](crate::MessageCategory::Members) messages.
pub trait WriteLog: Debug + Send + Sync {
    /// How many writes it holds once it is full. `burst_writes` is how many arrive at once, or 0 without bursts.
    fn capacity(&self, writers: usize, writes_per_second: f64, burst_writes: f64) -> usize;

    /// How often each node starts an exchange of the log.
    fn exchange_interval(&self, nodes: usize) -> Duration;
}

/// How long the traffic of a [`Subject`] takes to settle.
#[derive(Clone, Debug, Default)]
pub struct WarmUps {
    /// Until all periodic traffic has started. No warm-up is shorter.
    pub idle: Option<Arc<dyn WarmUp>>,
    /// Until nodes have opened the connections that they keep. This only extends a default warm-up.
    pub connections: Option<Arc<dyn WarmUp>>,
    /// From the first write until traffic levels off. This only extends a default warm-up.
    pub writes: Option<Arc<dyn WarmUp>>,
}

/// What results and commands say about a [`Subject`].
#[derive(Clone, Debug, Default)]
pub struct Notes {
    /// The name and version of the implementation that it models, if any.
    pub model_of: Option<&'static str>,
    /// The last method version in which the model changed how it spreads writes, so that `diff` can refuse older
    /// baselines.
    pub writes_revised_in: Option<u32>,
    /// A notice, printed with every result, about what the model or the measurement omits.
    pub limitations: Option<&'static str>,
    /// A warning about settings that are valid but probably unintended.
    pub warning: Option<String>,
}

impl Subject {
    /// The [`leave_time`](Membership::leave_time) assumed for external programs and libraries. Serf needs up to
    /// 11 s.
    pub const ASSUMED_LEAVE_TIME: Duration = Duration::from_secs(15);

    /// Whether the nodes are a library or a program.
    pub fn is_external(&self) -> bool {
        self.kind != SubjectKind::Linked
    }

    /// Whether its history is [`History::LastValues`].
    pub const fn keeps_last_values(&self) -> bool {
        matches!(self.state.history, Some(History::LastValues))
    }

    /// Whether the nodes keep state, but can only be given it through writes.
    pub fn is_external_store(&self) -> bool {
        self.is_external() && !self.state.writes_are_events
    }
}

/// How the nodes of a [`Subject`] run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SubjectKind {
    /// They are compiled into rumormill.
    #[default]
    Linked,
    /// They share another process, in virtual time.
    Library,
    /// Each is an unmodified program, launched from a recipe.
    Program,
}

bitflags! {
    /// What a scenario may ask of nodes. The default has everything but the last three.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Features: u16 {
        /// Writing their own keys.
        const WRITES = 1;
        /// Writing keys that other nodes write too.
        const SHARED_KEYS = 1 << 1;
        /// Joining during the run.
        const JOINS = 1 << 2;
        /// Leaving gracefully.
        const LEAVES = 1 << 3;
        /// Crashing for good.
        const CRASHES = 1 << 4;
        /// Running on a wrong clock.
        const CLOCK_FAULTS = 1 << 5;
        /// Blocking while their timers go on.
        const BLOCK_FAULTS = 1 << 6;
        /// Deleting keys.
        const DELETES = 1 << 7;
        /// Proposing values for consensus.
        const PROPOSALS = 1 << 8;
        /// Finding a restarted node at its new address. QUIC does this for every protocol.
        const ADDRESS_CHANGES = 1 << 9;
    }

    /// What nodes report. The default has everything but the last two.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Observations: u16 {
        /// Writes and their deliveries.
        const WRITES = 1;
        /// When a new or returning node has all writes.
        const CATCH_UP = 1 << 1;
        /// Members that a node suspects.
        const SUSPICIONS = 1 << 2;
        /// Members that a node declares dead.
        const DEATHS = 1 << 3;
        /// Members that join and leave.
        const CHURN = 1 << 4;
        /// The status of every member, on request.
        const VIEWS = 1 << 5;
        /// All that nodes without a failure detector lack.
        const FAILURE_DETECTION =
            Self::SUSPICIONS.bits() | Self::DEATHS.bits() | Self::CHURN.bits() | Self::VIEWS.bits();
        /// The number and size of messages, as opposed to packets.
        const MESSAGES = 1 << 6;
        /// The category of every message, and the messages that a node drops.
        const MESSAGE_DETAILS = 1 << 7;
        /// The same events for the same seed.
        const REPEATABILITY = 1 << 8;
        /// Writes that disappear ([`Event::WriteLost`](crate::Event::WriteLost)).
        const DISAPPEARANCES = 1 << 9;
        /// Wrong values ([`Event::Corrupted`](crate::Event::Corrupted)).
        const CHECKSUMS = 1 << 10;
    }
}

impl Default for Features {
    fn default() -> Self {
        Self::all() - Self::DELETES - Self::PROPOSALS - Self::ADDRESS_CHANGES
    }
}

impl Default for Observations {
    fn default() -> Self {
        Self::all() - Self::DISAPPEARANCES - Self::CHECKSUMS
    }
}

/// Estimates how long traffic takes to reach a steady state.
pub trait WarmUp: Debug + Send + Sync {
    /// The time for this cluster size and cluster-wide write rate.
    fn warm_up(&self, nodes: usize, writes_per_second: f64) -> Duration;
}

/// The sync strategy that a protocol is configured with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncStrategyInfo {
    /// Its name, which labels rows and histogram files.
    pub strategy: &'static str,
    /// A one-sentence summary of what nodes send.
    pub description: &'static str,
    /// The interval between rounds, or `None` if writes are pushed as they happen.
    pub interval: Option<Timing>,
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
