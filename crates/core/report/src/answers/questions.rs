//! The questions about times, with the figures that answer them.

use rumormill_metrics::{Measured, Variant};

use super::{measured, missed, text};

/// A question about times. The picture of a single variant has a bar for each step, and the last one is the answer.
pub(super) struct Times {
    pub(super) question: &'static str,
    pub(super) meaning: &'static str,
    /// The same as a sentence, with `{}` for the figure.
    pub(super) sentence: &'static str,
    /// The sentence if the run ended before the event, with `{}` for the time until then. `None` if the figure is never a lower bound.
    pub(super) unfinished: Option<&'static str>,
    /// A better sentence about events that never happened. It returns `None` if all happened.
    pub(super) missed: Option<fn(&Variant) -> Option<String>>,
    /// Names with the paths of figures.
    pub(super) steps: &'static [(&'static str, &'static str)],
    /// Another sentence, with the path of the figure that replaces `{}`.
    pub(super) also: Option<(&'static str, &'static str)>,
}

impl Times {
    /// The path of the figure that answers the question.
    pub(super) fn main(&self) -> &'static str {
        self.steps.last().map_or("", |(_, path)| path)
    }

    /// The sentence about an event that had not happened when the run ended. `None` if everything had happened.
    pub(super) fn unfinished(&self, variant: &Variant) -> Option<String> {
        if let Some(sentence) = self.missed.and_then(|missed| missed(variant)) {
            return Some(sentence);
        }
        let (unit, waited) = measured(variant, self.main()).filter(|(_, waited)| waited.is_bound)?;
        let waited = text((unit, Measured { is_bound: false, ..waited }));
        Some(self.unfinished?.replace("{}", &waited))
    }
}

pub(super) const START: Times = Times {
    question: "Start",
    meaning: "until all nodes are up",
    sentence: "All nodes are up {} after their start",
    unfinished: None,
    missed: None,
    steps: &[("half of the nodes know all", "boot.know_all_us.p50"), ("all nodes are up", "boot.seconds")],
    also: Some(("Until then, each node sends {}", "boot.wire_bytes_per_node")),
};

pub(super) const DETECTION: Times = Times {
    question: "Detection",
    meaning: "until all nodes know that a node is dead",
    sentence: "All nodes know that a node is dead after {}",
    unfinished: Some("Some node did not know {} after a crash that a node was dead"),
    missed: Some(missed::deaths),
    steps: &[
        ("first node suspects the dead one", "detection.first_suspect_us.p50"),
        ("half of the nodes know", "detection.half_dead_us.p50"),
        ("99 % know", "detection.most_dead_us.p50"),
        ("all nodes know", "detection.all_dead_us.p50"),
    ],
    also: Some(("The slowest detection takes {}", "detection.all_dead_us.max")),
};

pub(super) const PARTITION: Times = Times {
    question: "Detection of the partition",
    meaning: "until all nodes know of it: they declare the nodes of the other side dead",
    sentence: "All nodes know of a partition after {}",
    unfinished: None,
    missed: None,
    steps: &[
        ("half of the views", "detection.partition_50_us"),
        ("99 % of the views", "detection.partition_99_us"),
        ("all views", "detection.partition_us"),
    ],
    also: None,
};

/// For a partition that ended before all nodes knew of it.
pub(super) const SHORT_PARTITION: Times = Times {
    question: PARTITION.question,
    meaning: "until 99 % of the views show it: nodes declare those of the other side dead",
    sentence: "99 % of the views show a partition after {}",
    unfinished: None,
    missed: None,
    steps: &[
        ("half of the views", "detection.partition_50_us"),
        ("99 % of the views", "detection.partition_99_us"),
    ],
    also: None,
};

pub(super) const RECOVERY: Times = Times {
    question: "Recovery",
    meaning: "after the end of a fault, until no live node was considered dead",
    sentence: "The cluster had healed {} after the fault",
    unfinished: Some("The cluster had not healed at the end, {} after the fault"),
    missed: Some(missed::recovery),
    steps: &[("no live node is considered dead", "detection.no_false_death_us")],
    also: Some(("Suspicions that did no harm lasted until {}", "detection.recovery_us")),
};

pub(super) const WRITES: Times = Times {
    question: "Convergence",
    meaning: "until half of the writes have reached all nodes",
    sentence: "A write reaches all nodes after {}",
    unfinished: Some("Some node lacked a write at the end, {} after it was made"),
    missed: Some(missed::writes),
    steps: &[
        ("half of the nodes", "convergence.t50_us.p50"),
        ("99 % of the nodes", "convergence.t99_us.p50"),
        ("all nodes", "convergence.t100_us.p50"),
    ],
    also: Some(("99 % of the writes need at most {}", "convergence.t100_us.p99")),
};

pub(super) const REFUSED: Times = Times {
    question: "Refused queries",
    meaning: "for which the cluster refused all queries",
    sentence: "All queries were refused for {}",
    unfinished: None,
    missed: Some(missed::refused),
    steps: &[("all queries are refused", "shards.refused_us.p50")],
    also: None,
};

/// Questions that only some scenarios ask.
pub(super) const OTHERS: [Times; 6] = [
    Times {
        question: "New nodes",
        meaning: "until all nodes know a new node (median)",
        sentence: "All nodes know a new node after {}",
        unfinished: Some("Some node did not know a new one {} after its join"),
        missed: None,
        steps: &[
            ("the new node knows all", "turnover.knows_us.p50"),
            ("it has all data", "turnover.data_us.p50"),
            ("all nodes know it", "turnover.known_us.p50"),
        ],
        also: Some(("The slowest needs {}", "turnover.known_us.max")),
    },
    Times {
        question: "Nodes that leave",
        meaning: "until all nodes know that a node left (median)",
        sentence: "All nodes know that a node left after {}",
        unfinished: Some("Some node did not know {} later that a node had left"),
        missed: None,
        steps: &[("all nodes know", "turnover.missed_us.p50")],
        also: Some(("The slowest needs {}", "turnover.missed_us.max")),
    },
    Times {
        question: "Restarted nodes",
        meaning: "for which a restarted node was missing (median)",
        sentence: "Restarted nodes were missing for {}",
        unfinished: Some("Restarted nodes were still missing at the end, after {}"),
        missed: None,
        steps: &[
            ("declared dead after", "turnover.restart_dead_us.p50"),
            ("missing for", "turnover.restart_missing_us.p50"),
        ],
        also: Some(("The longest time is {}", "turnover.restart_missing_us.max")),
    },
    Times {
        question: "Leader",
        meaning: "until all nodes follow a new leader (median)",
        sentence: "All nodes follow a new leader after {}",
        unfinished: Some("Some node did not follow a new leader within {}"),
        missed: None,
        steps: &[("all nodes follow it", "election.agreement_us.p50")],
        also: Some(("The time without a leader is {}", "election.without_leader_us")),
    },
    Times {
        question: "Failover",
        meaning: "for which a shard had no primary (median)",
        sentence: "A shard without a primary is served again after {}",
        unfinished: Some("Some shard had no primary at the end, after {}"),
        missed: Some(missed::failovers),
        steps: &[
            ("first node suspects a dead node", "detection.first_suspect_us.p50"),
            ("all nodes know that it is dead", "detection.all_dead_us.p50"),
            ("a node serves the shard", "shards.unserved_us.p50"),
        ],
        also: Some(("The slowest shard waits for {}", "shards.unserved_us.max")),
    },
    Times {
        question: "Agreement",
        meaning: "until all nodes act on a proposed value (median)",
        sentence: "All nodes act on a proposed value after {}",
        unfinished: Some("Some node had not acted on a proposed value {} later"),
        missed: Some(missed::agreement),
        steps: &[
            ("the first node acts", "consensus.first_us.p50"),
            ("all nodes act", "consensus.agreement_us.p50"),
        ],
        also: None,
    },
];

pub(super) const RUMOR: Times = Times {
    question: "Rumor",
    meaning: "rounds until all nodes know it",
    sentence: "All nodes know a rumor after {} rounds on average",
    unfinished: None,
    missed: None,
    steps: &[
        ("half of the nodes know it", "epidemic.rounds_to_50.mean"),
        ("90 % know it", "epidemic.rounds_to_90.mean"),
        ("99 % know it", "epidemic.rounds_to_99.mean"),
        ("all nodes know it", "epidemic.rounds_to_100.mean"),
    ],
    also: Some(("Each node sends {} copies", "epidemic.traffic")),
};

/// For rumors that do not always reach all nodes.
pub(super) const RESIDUE: Times = Times {
    question: "Rumor",
    meaning: "of the nodes never know it",
    sentence: "On average, {} of the nodes never know the rumor",
    unfinished: None,
    missed: None,
    steps: &[("never know it", "epidemic.residue")],
    also: RUMOR.also,
};
