//! The planted bugs, and the other settings of the protocol.

use std::time::Duration;

use rumormill_protocol::{ProtocolTraits, Range, Settings, choices, settings};

choices! {
    /// A planted bug. Most bugs only show under a fault, which their comments name.
    pub enum Bug {
        /// The protocol is correct.
        None = "none",
        /// Always: node 1 does not pass writes on to its second child, and nodes do not ask for missing writes.
        SkipsChild = "skips-child",
        /// Crash: each question to a silent member resets the time of its silence. So nobody declares it dead.
        AsksForEver = "asks-for-ever",
        /// Restart: nodes ignore the heartbeats of a member that they consider dead, even if it has restarted.
        IgnoresRestarts = "ignores-restarts",
        /// Restart of a second: nodes that did not miss the member keep its old generation.
        MissesQuickRestarts = "misses-quick-restarts",
        /// Leave and return: a member that has left stays gone for the others.
        BuriesLeavers = "buries-leavers",
        /// Partition: nodes send nothing to dead members, so the two sides never find each other again.
        ForgetsTheDead = "forgets-the-dead",
        /// Partition or loss: missing writes go to their writer, and not to the node that asked for them.
        AnswersWrongNode = "answers-wrong-node",
        /// Partition or restart: nodes search only their first writes for missing ones.
        SearchesFirstWrites = "searches-first-writes",
        /// Pause of a few seconds: only a restart ends a suspicion, an answer does not.
        LosesRefutation = "loses-refutation",
        /// Block or one-way partition: nodes believe a node that declares all others dead.
        BelievesAccuser = "believes-accuser",
        /// Pause, then a crash: a node that stood still does not set its timer again.
        LosesTimer = "loses-timer",
        /// Partition, and a crash during it: nodes do not pass on the missing writes of dead members.
        DropsDeadWriters = "drops-dead-writers",
        /// Partition, and a join during it: a new node learns only of the members that its seed node can reach.
        ListsOnlyLive = "lists-only-live",
        /// Partition of the seed node, and a join during it: a new node asks its seed node only once.
        JoinsOnce = "joins-once",
        /// Restart after minutes: nodes ignore a heartbeat with a lower number than the last one,
        /// and a restarted node begins at 0.
        IgnoresLowerNumbers = "ignores-lower-numbers",
        /// Pause, or a node that cannot send: a node that others declare dead stops, and does not refute it.
        StopsWhenAccused = "stops-when-accused",
        /// Partition: a node that considers all others dead stops for ever.
        StopsAlone = "stops-alone",
        /// Join: only the seed nodes add a new member.
        IgnoresNewcomers = "ignores-newcomers",
        /// Crash: a node also declares the next member dead.
        BlamesNeighbor = "blames-neighbour",
        /// Partition: nodes pass on missing writes only for 10 s.
        ExpiresWrites = "expires-writes",
        /// Partition or loss: a node takes the version of a missing write, but keeps its old value of the key.
        KeepsOldValue = "keeps-old-value",
        /// Restart, then a write of this node: the others ignore the writes of a restarted writer.
        IgnoresRestartedWriter = "ignores-restarted-writer",
        /// Restart, then a write of this node: the write erases all earlier keys of its writer.
        ErasesEarlierKeys = "erases-earlier-keys",
    }
}

choices! {
    /// A harmless change, for tests that must raise no alarm.
    pub enum CodeChange {
        /// The protocol of most tests.
        None = "none",
        /// Each node sends its heartbeats at another time of the second.
        OtherPhases = "other-phases",
        /// Nodes send heartbeats in the opposite order.
        SendsBackwards = "sends-backwards",
        /// Nodes ask each other for missing writes in the opposite order.
        AsksBackwards = "asks-backwards",
        /// An answer has half as many missing writes.
        ShorterAnswers = "shorter-answers",
    }
}

settings! {
    /// Settings of the protocol.
    pub struct HeartbeatSettings {
        /// Time between two heartbeats.
        heartbeat_interval: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// The planted bug.
        bug: Bug = Bug::None, Bug::RANGE;
        /// A harmless change.
        change: CodeChange = CodeChange::None, CodeChange::RANGE;
    }
}

impl Settings for HeartbeatSettings {
    fn traits(&self) -> ProtocolTraits {
        let period = self.heartbeat_interval;
        ProtocolTraits { period, gossip_interval: period, ..ProtocolTraits::default() }
    }
}
