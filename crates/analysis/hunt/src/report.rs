use std::{collections::BTreeSet, fmt, time::Duration};

use rumormill_harness::Error;
use rumormill_protocol::{text::list, text::paragraph, units};

use crate::{
    Finding, Invariant, Unfinished,
    case::TestCase,
    describe,
    evidence::SEEDS,
    finding::Counterexample,
    runner::{TestedCase, TrialRunner},
};

/// The result of a search.
#[derive(Clone, Debug)]
pub struct HuntReport {
    /// For each broken invariant, the smallest faults that break it. The most important invariant comes first.
    pub findings: Vec<Finding>,
    /// The invariants that no run broke.
    pub held: Vec<Invariant>,
    /// The invariants that runs broke without a proven cause, with the number of these runs.
    pub rarely_violated: Vec<(Invariant, u64)>,
    /// If there is no find: a run that broke the most important of these invariants.
    pub failing_run: Option<Finding>,
    /// The extent of the search.
    pub tested: Tested,
    /// The work that is left. `None` if the search has come to its end.
    pub unfinished: Option<Unfinished>,
}

/// The answer of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A fault is proven to break an invariant.
    Found,
    /// The search has finished its plan, and no run broke an invariant.
    Clean,
    /// The search ended early, or runs broke an invariant without a proven cause.
    Undecided,
}

/// The extent of a search.
#[derive(Clone, Debug, Default)]
pub struct Tested {
    /// The number of runs.
    pub runs: usize,
    /// The number of different faults and combinations of faults.
    pub faults: usize,
    /// The kinds of faults.
    pub kinds: BTreeSet<&'static str>,
    /// The longest fault.
    pub longest: Duration,
    /// The largest number of faults in a run.
    pub together: usize,
    /// The largest number of nodes that the faults of a run hit.
    pub hit: usize,
}

impl HuntReport {
    /// The answer.
    pub fn outcome(&self) -> Outcome {
        if !self.findings.is_empty() {
            Outcome::Found
        } else if self.unfinished.is_none() && self.rarely_violated.is_empty() && self.tested.faults > 0 {
            Outcome::Clean
        } else {
            Outcome::Undecided
        }
    }

    /// Describes the finds, the worst first. `others` break the same invariant as the first one. `nodes` is the size
    /// of the cluster, if the user chose it.
    pub(crate) fn new(
        runner: &TrialRunner<'_>,
        found: &[Counterexample],
        others: &[TestCase],
        nodes: Option<usize>,
        unfinished: Option<Unfinished>,
    ) -> Result<Self, Error> {
        let mut report = Self {
            findings: Vec::new(),
            held: Vec::new(),
            rarely_violated: Vec::new(),
            failing_run: None,
            tested: Tested::default(),
            unfinished,
        };
        for counterexample in found {
            let others = if report.findings.is_empty() { others } else { &[] };
            report.findings.push(counterexample.to_finding(runner, others)?);
        }
        let has_size = |tested: &&TestedCase| nodes.is_none_or(|nodes| tested.case.nodes == nodes);
        let relevant: Vec<_> = runner.tested.iter().filter(has_size).collect();
        let mut different = Vec::new();
        for tested in relevant.iter().filter(|tested| !tested.runs.is_empty()) {
            // List each set of faults once. The search repeats attempts with fewer checks.
            if tested.case.faults.is_empty() || different.contains(&&tested.case.faults) {
                continue;
            }
            different.push(&tested.case.faults);
            report.tested.together = report.tested.together.max(tested.case.faults.len());
            // Several faults can hit the same node.
            report.tested.hit = report.tested.hit.max(tested.case.hit().min(tested.case.nodes));
            for fault in &tested.case.faults {
                report.tested.kinds.insert(fault.kind.name());
                report.tested.longest = report.tested.longest.max(fault.ends_after().unwrap_or_default());
            }
        }
        report.tested.faults = different.len();
        report.tested.runs = relevant.iter().map(|tested| tested.runs.len()).sum();
        for (number, invariant) in runner.invariants.iter().enumerate() {
            let hits =
                |tested: &TestedCase| tested.runs.values().filter(|run| run.violated[number]).count() as u64;
            let Some(first) = relevant.iter().find(|tested| hits(tested) > 0) else {
                if report.tested.runs > 0 {
                    report.held.push(invariant.clone());
                }
                continue;
            };
            if found.iter().all(|found| found.invariant != number) {
                report
                    .rarely_violated
                    .push((invariant.clone(), relevant.iter().map(|tested| hits(tested)).sum()));
            }
            if found.is_empty() && report.failing_run.is_none() {
                let example = Counterexample { invariant: number, case: first.case.clone() };
                report.failing_run = Some(example.to_failing_run(runner)?);
            }
        }
        Ok(report)
    }
}

impl fmt::Display for HuntReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut say = |first, text: &str| out.write_str(&paragraph(first, text));
        let Some((first, others)) = self.findings.split_first() else {
            let headline = match (self.outcome(), &self.unfinished) {
                (Outcome::Clean, _) => "Nothing found, and the search has finished its plan.".to_owned(),
                (_, Some(unfinished)) => format!("Undecided. {unfinished}"),
                _ if self.tested.faults == 0 => {
                    "Undecided. This cluster allows none of the faults.".to_owned()
                }
                _ => "Undecided. The search has finished its plan, but it cannot explain some broken runs."
                    .to_owned(),
            };
            say("", &headline)?;
            if self.tested.runs == 0 {
                return Ok(());
            }
            say("", &self.invariants())?;
            return say("", &self.tested.to_string());
        };
        say("", &first.description)?;
        if first.durations.len() > 1 {
            let mut durations = "  lasts       ".to_owned();
            let mut hits = format!("  of {SEEDS} seeds ");
            for row in &first.durations {
                durations += &format!("{:>6}", describe::time(row.duration));
                hits += &format!("{:>6}", row.hits);
            }
            write!(out, "\n{durations}\n{hits}\n\n")?;
        }
        let mut say = |first, text: &str| out.write_str(&paragraph(first, text));
        if !first.others.is_empty() {
            say("", &format!("The same happens if {}.", first.others.join(", or if ")))?;
        }
        for finding in others {
            say("Also: ", &finding.description)?;
        }
        say("", &self.invariants())?;
        say("", &self.tested.to_string())?;
        match &self.unfinished {
            Some(unfinished) => say("", &format!("A worse or smaller fault can exist. {unfinished}")),
            None => Ok(()),
        }
    }
}

impl HuntReport {
    /// The invariants that held, and those that may be broken.
    fn invariants(&self) -> String {
        let held: Vec<_> = self.held.iter().map(ToString::to_string).collect();
        let mut text =
            if held.is_empty() { String::new() } else { format!("In all runs, {}. ", list(&held)) };
        for (invariant, runs) in &self.rarely_violated {
            let violated = invariant.describe_violation(&TestCase::new(0, Vec::new()));
            let runs = format!("{} of {} runs", units::count(*runs), units::count(self.tested.runs as u64));
            text += &format!("In {runs}, {violated}. No fault is proven to be the cause. ");
        }
        text
    }
}

impl fmt::Display for Tested {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.faults == 0 {
            return write!(out, "Tested: {} runs without a fault.", units::count(self.runs as u64));
        }
        let kinds: Vec<_> = self.kinds.iter().map(|&kind| kind.to_owned()).collect();
        write!(
            out,
            "Tested: {} runs with {} different faults of the kinds {}. \
             They last up to {}, and a run has at most {} of them, which hit {}.",
            units::count(self.runs as u64),
            units::count(self.faults as u64),
            list(&kinds),
            describe::time(self.longest),
            self.together,
            if self.hit == 1 { "1 node".to_owned() } else { format!("{} nodes", self.hit) }
        )
    }
}
