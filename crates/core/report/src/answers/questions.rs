//! The questions about times, with the metrics that answer them.

use rumormill_metrics::{
    MetricSpec, MetricValue,
    Statistic::{Max, P50, P99},
    VariantResult, boot, churn, consensus, convergence, detection, election, epidemic,
};

use super::{measured_value, missed, text};

/// With fewer cases, an answer names the slowest case instead of the median.
const MANY_CASES: u64 = 20;

/// A question about times. The chart of a single variant has a bar for each step, and the last one is the answer.
pub(super) struct Times {
    pub(super) question: &'static str,
    pub(super) meaning: &'static str,
    /// The same as a sentence, with `{}` for the metric.
    pub(super) sentence: &'static str,
    /// The sentence if the run ended before the event, with `{}` for the time until then.
    /// `None` if the metric is never a lower bound.
    pub(super) unfinished: Option<&'static str>,
    /// A better sentence about events that never happened. It returns `None` if all happened.
    pub(super) missed: Option<fn(&VariantResult) -> Option<String>>,
    /// The number of cases, if the answer is their median. With few cases, the sentence has the slowest one.
    pub(super) cases: Option<fn(&VariantResult) -> u64>,
    /// Names with their metrics. There is at least one.
    pub(super) steps: &'static [(&'static str, MetricSpec)],
    /// Another sentence, with the metric that replaces `{}`.
    pub(super) also: Option<(&'static str, MetricSpec)>,
}

impl Times {
    /// The metric that answers the question.
    pub(super) const fn main(&self) -> MetricSpec {
        self.steps[self.steps.len() - 1].1
    }

    /// The sentence with the slowest of a few cases. `None` if there are many, or if the median says the same.
    pub(super) fn slowest_of_few(&self, variant: &VariantResult) -> Option<String> {
        let cases = self.cases.map(|count| count(variant)).filter(|cases| (2..MANY_CASES).contains(cases))?;
        let median = self.main().metric();
        let usual = text((median.unit, median.get(variant)?));
        let slowest = text((median.unit, median.maximum()?.get(variant).filter(|time| !time.is_bound)?));
        let sentence = self.sentence.replace("{}", &slowest);
        (slowest != usual).then(|| format!("{sentence}, in the slowest of {cases} cases"))
    }

    /// The sentence about an event that had not happened when the run ended. `None` if everything had happened.
    pub(super) fn unfinished(&self, variant: &VariantResult) -> Option<String> {
        if let Some(sentence) = self.missed.and_then(|missed| missed(variant)) {
            return Some(sentence);
        }
        let (unit, waited) = measured_value(variant, self.main()).filter(|(_, waited)| waited.is_bound)?;
        let waited = text((unit, MetricValue { is_bound: false, ..waited }));
        Some(self.unfinished?.replace("{}", &waited))
    }
}

pub(super) const START: Times = Times {
    question: "Start",
    meaning: "until all nodes are up",
    sentence: "All nodes are up {} after their start",
    unfinished: None,
    missed: None,
    cases: None,
    steps: &[("half of the nodes know all", boot::KNOW_ALL.at(P50)), ("all nodes are up", boot::ALL_UP)],
    also: Some(("Until then, each node sends {}", boot::WIRE_BYTES)),
};

pub(super) const DETECTION: Times = Times {
    question: "Detection",
    meaning: "until all nodes know that a node is dead",
    sentence: "All nodes know that a node is dead after {}",
    unfinished: Some("Some node did not know {} after a crash that a node was dead"),
    missed: Some(missed::deaths),
    cases: None,
    steps: &[
        ("first node suspects the dead one", detection::FIRST_SUSPECT.at(P50)),
        ("half of the nodes know", detection::HALF_DEAD.at(P50)),
        ("99 % know", detection::MOST_DEAD.at(P50)),
        ("all nodes know", detection::ALL_DEAD.at(P50)),
    ],
    also: Some(("The slowest detection takes {}", detection::ALL_DEAD.at(Max))),
};

pub(super) const PARTITION: Times = Times {
    question: "Detection of the partition",
    meaning: "until all nodes know of it: they declare the nodes of the other side dead",
    sentence: "All nodes know of a partition after {}",
    unfinished: None,
    missed: None,
    cases: None,
    steps: &[
        ("half of the views", detection::PARTITION_50),
        ("99 % of the views", detection::PARTITION_99),
        ("all views", detection::PARTITION),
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
    cases: None,
    steps: &[("half of the views", detection::PARTITION_50), ("99 % of the views", detection::PARTITION_99)],
    also: None,
};

pub(super) const RECOVERY: Times = Times {
    question: "Recovery",
    meaning: "after the end of a fault, until no live node was considered dead",
    sentence: "The cluster had healed {} after the fault",
    unfinished: Some("The cluster had not healed at the end, {} after the fault"),
    missed: Some(missed::recovery),
    cases: None,
    steps: &[("no live node is considered dead", detection::NO_FALSE_DEATH)],
    also: Some(("Suspicions that did no harm lasted until {}", detection::RECOVERY)),
};

pub(super) const WRITES: Times = Times {
    question: "Convergence",
    meaning: "until half of the writes have reached all nodes",
    sentence: "A write reaches all nodes after {}",
    unfinished: Some("Some node lacked a write at the end, {} after it was made"),
    missed: Some(missed::writes),
    cases: Some(|variant| variant.convergence.writes),
    steps: &[
        ("half of the nodes", convergence::T50.at(P50)),
        ("99 % of the nodes", convergence::T99.at(P50)),
        ("all nodes", convergence::T100.at(P50)),
    ],
    also: Some(("99 % of the writes need at most {}", convergence::T100.at(P99))),
};

/// Questions that only some scenarios ask.
pub(super) const OTHERS: [Times; 5] = [
    Times {
        question: "New nodes",
        meaning: "until all nodes know a new node (median)",
        sentence: "All nodes know a new node after {}",
        unfinished: Some("Some node did not know a new one {} after its join"),
        missed: None,
        cases: Some(|variant| variant.churn.known_us.count),
        steps: &[
            ("the new node knows all", churn::KNOWS.at(P50)),
            ("it has all data", churn::DATA.at(P50)),
            ("all nodes know it", churn::KNOWN.at(P50)),
        ],
        also: Some(("The slowest needs {}", churn::KNOWN.at(Max))),
    },
    Times {
        question: "Nodes that leave",
        meaning: "until all nodes know that a node left (median)",
        sentence: "All nodes know that a node left after {}",
        unfinished: Some("Some node did not know {} later that a node had left"),
        missed: None,
        cases: Some(|variant| variant.churn.missed_us.count),
        steps: &[("all nodes know", churn::MISSED.at(P50))],
        also: Some(("The slowest needs {}", churn::MISSED.at(Max))),
    },
    Times {
        question: "Restarted nodes",
        meaning: "for which a restarted node was missing (median)",
        sentence: "Restarted nodes were missing for {}",
        unfinished: Some("Restarted nodes were still missing at the end, after {}"),
        missed: None,
        cases: Some(|variant| variant.churn.restart_missing_us.count),
        steps: &[
            ("declared dead after", churn::RESTART_DEAD.at(P50)),
            ("missing for", churn::RESTART_MISSING.at(P50)),
        ],
        also: Some(("The longest time is {}", churn::RESTART_MISSING.at(Max))),
    },
    Times {
        question: "Leader",
        meaning: "until all nodes follow a new leader (median)",
        sentence: "All nodes follow a new leader after {}",
        unfinished: Some("Some node did not follow a new leader within {}"),
        missed: None,
        cases: Some(|variant| variant.election.as_ref().map_or(0, |election| election.agreement_us.count)),
        steps: &[("all nodes follow it", election::AGREEMENT.at(P50))],
        also: Some(("The time without a leader is {}", election::WITHOUT_LEADER)),
    },
    Times {
        question: "Agreement",
        meaning: "until all nodes act on a proposed value (median)",
        sentence: "All nodes act on a proposed value after {}",
        unfinished: Some("Some node had not acted on a proposed value {} later"),
        missed: Some(missed::agreement),
        cases: Some(|variant| variant.consensus.as_ref().map_or(0, |consensus| consensus.agreement_us.count)),
        steps: &[
            ("the first node acts", consensus::FIRST.at(P50)),
            ("all nodes act", consensus::AGREEMENT.at(P50)),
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
    cases: None,
    steps: &[
        ("half of the nodes know it", epidemic::ROUNDS_TO_50),
        ("90 % know it", epidemic::ROUNDS_TO_90),
        ("99 % know it", epidemic::ROUNDS_TO_99),
        ("all nodes know it", epidemic::ROUNDS_TO_100),
    ],
    also: Some(("Each node sends {} copies", epidemic::TRAFFIC)),
};

/// For rumors that do not always reach all nodes.
pub(super) const RESIDUE: Times = Times {
    question: "Rumor",
    meaning: "of the nodes never know it",
    sentence: "On average, {} of the nodes never know the rumor",
    unfinished: None,
    missed: None,
    cases: None,
    steps: &[("never know it", epidemic::RESIDUE)],
    also: RUMOR.also,
};
