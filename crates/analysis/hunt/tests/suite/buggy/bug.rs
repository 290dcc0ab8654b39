//! Planted bugs and protocol settings.

use std::time::Duration;

use rumormill_protocol::{Settings, Subject, choices, settings::Interval};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

choices! {
    /// A planted bug. Each description starts with the fault that triggers it.
    pub(crate) enum Bug {
        /// The protocol is correct.
        None = "none",
        /// Always: node 1 doesn't forward writes to its second child, and anti-entropy is disabled.
        SkipsChild = "skips-child",
        /// Crash: each ping resets a silent member's timeout, so it is never declared dead.
        AsksForEver = "asks-for-ever",
        /// Restart: heartbeats from a dead member are ignored, even after it restarts.
        IgnoresRestarts = "ignores-restarts",
        /// One-second restart: nodes that never suspected the member keep its old generation.
        MissesQuickRestarts = "misses-quick-restarts",
        /// Leave and rejoin: a member that has left is never accepted again.
        BuriesLeavers = "buries-leavers",
        /// Partition: nodes send nothing to dead members, so the two sides never find each other again.
        ForgetsTheDead = "forgets-the-dead",
        /// Partition or loss: missing writes are sent to their writer instead of the requester.
        AnswersWrongNode = "answers-wrong-node",
        /// Partition or restart: anti-entropy only scans the first few writes in the store.
        SearchesFirstWrites = "searches-first-writes",
        /// Pause of a few seconds: a heartbeat doesn't clear a suspicion, so only a restart does.
        LosesRefutation = "loses-refutation",
        /// Block or one-way partition: nodes trust an isolated node that declares all others dead.
        BelievesAccuser = "believes-accuser",
        /// Pause, then a crash: a paused node never rearms its timer.
        LosesTimer = "loses-timer",
        /// Crash during a partition: anti-entropy skips the writes of dead members.
        DropsDeadWriters = "drops-dead-writers",
        /// Join during a partition: a new node only learns about members that its seed can reach.
        ListsOnlyLive = "lists-only-live",
        /// Join while the seed is partitioned: the join request is never retried.
        JoinsOnce = "joins-once",
        /// Restart after several minutes: heartbeat sequence numbers start over at 0, and are ignored
        /// until they catch up.
        IgnoresLowerNumbers = "ignores-lower-numbers",
        /// Pause or outbound partition: a node that is declared dead stops instead of refuting.
        StopsWhenAccused = "stops-when-accused",
        /// Partition: a node that considers all others dead stops permanently.
        StopsAlone = "stops-alone",
        /// Join: only the seed nodes add a new member.
        IgnoresNewcomers = "ignores-newcomers",
        /// Crash: a node also declares the next member dead.
        BlamesNeighbor = "blames-neighbour",
        /// Partition: anti-entropy skips writes that are more than 10 s old.
        ExpiresWrites = "expires-writes",
        /// Partition or loss: anti-entropy updates a key's version but keeps its old value.
        KeepsOldValue = "keeps-old-value",
        /// Restart, then a write: other nodes ignore the restarted node's writes.
        IgnoresRestartedWriter = "ignores-restarted-writer",
        /// Restart, then a write: the write erases all of its writer's earlier keys.
        ErasesEarlierKeys = "erases-earlier-keys",
    }
}

choices! {
    /// A harmless change that must not be reported as a regression.
    pub(crate) enum CodeChange {
        /// No change.
        None = "none",
        /// Nodes send heartbeats at different offsets within the interval.
        OtherPhases = "other-phases",
        /// Nodes send heartbeats in the opposite order.
        SendsBackwards = "sends-backwards",
        /// Nodes cycle through their anti-entropy peers in the opposite order.
        AsksBackwards = "asks-backwards",
        /// Anti-entropy responses hold half as many writes.
        ShorterAnswers = "shorter-answers",
    }
}

/// Settings for the `heartbeats` protocol.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct HeartbeatSettings {
    /// Interval between heartbeats.
    #[default(Duration::from_secs(1))]
    #[serde(with = "Interval")]
    pub(crate) heartbeat_interval: Duration,
    /// The planted bug.
    #[default(Bug::None)]
    pub(crate) bug: Bug,
    /// A harmless change.
    #[default(CodeChange::None)]
    pub(crate) change: CodeChange,
}

impl Settings for HeartbeatSettings {
    fn subject(&self) -> Subject {
        let period = self.heartbeat_interval;
        Subject { period, ..Subject::default() }
    }
}
