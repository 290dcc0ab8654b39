//! The result of a search and its text rendering.
//!
//! A finding is a set of injected faults that was shown to violate an invariant.

use std::{collections::BTreeSet, fmt, time::Duration};

use rumormill_protocol::Error;
use rumormill_results::{
    text::{WIDTH, list, paragraph},
    units,
};

use crate::{
    Finding, Invariant, RemainingWork,
    case::TestCase,
    describe,
    evidence::SEEDS,
    finding::Counterexample,
    runner::{TestedCase, TrialRunner},
};

/// The result of a search.
#[derive(Clone, Debug, Default)]
pub struct HuntReport {
    /// The smallest finding for each violated invariant, most important first.
    pub findings: Vec<Finding>,
    /// The invariants that held in every run.
    pub held_invariants: Vec<Invariant>,
    /// The invariants that were violated without a proven cause, each with its number of failing runs.
    pub rarely_violated: Vec<(Invariant, u64)>,
    /// If there are no findings, an example run for the most important of `rarely_violated`.
    pub failing_run: Option<Finding>,
    /// What the search covered.
    pub tested: Coverage,
    /// The remaining work, or `None` if the search completed.
    pub unfinished: Option<RemainingWork>,
}

/// The overall outcome of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A fault was proven to violate an invariant.
    Found,
    /// The search completed without any violation.
    Clean,
    /// The search stopped early, had no faults to try, or saw violations without a proven cause.
    Undecided,
}

/// What a search covered.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// The number of runs.
    pub runs: usize,
    /// The number of different faults and combinations of faults.
    pub faults: usize,
    /// The kinds of faults.
    pub kinds: BTreeSet<&'static str>,
    /// The longest fault.
    pub longest: Duration,
    /// The maximum number of faults in one run.
    pub faults_per_run: usize,
    /// The maximum number of nodes targeted in one run.
    pub affected_nodes: usize,
}

impl HuntReport {
    /// Returns the overall outcome.
    pub fn outcome(&self) -> Outcome {
        if !self.findings.is_empty() {
            Outcome::Found
        } else if self.unfinished.is_none() && self.rarely_violated.is_empty() && self.tested.faults > 0 {
            Outcome::Clean
        } else {
            Outcome::Undecided
        }
    }

    /// Builds the report from `found`, which is ordered worst first. `others` violate the same invariant as
    /// the first finding, and `nodes` is the cluster size if the user chose one.
    pub(crate) fn new(
        runner: &TrialRunner<'_>,
        found: &[Counterexample],
        others: &[TestCase],
        nodes: Option<usize>,
        unfinished: Option<RemainingWork>,
    ) -> Result<Self, Error> {
        let mut report = Self { unfinished, ..Self::default() };

        for counterexample in found {
            let others = if report.findings.is_empty() { others } else { &[] };
            report.findings.push(counterexample.to_finding(runner, others)?);
        }

        let has_size = |tested: &&TestedCase| nodes.is_none_or(|nodes| tested.case.nodes == nodes);
        let relevant: Vec<_> = runner.tested.iter().filter(has_size).collect();
        let mut distinct = Vec::new();
        for tested in relevant.iter().filter(|tested| !tested.runs.is_empty()) {
            // Count each set of faults once, although the search reruns it with fewer checks.
            if tested.case.faults.is_empty() || distinct.contains(&&tested.case.faults) {
                continue;
            }

            distinct.push(&tested.case.faults);
            report.tested.faults_per_run = report.tested.faults_per_run.max(tested.case.faults.len());
            // Several faults can target the same node.
            report.tested.affected_nodes =
                report.tested.affected_nodes.max(tested.case.affected_nodes().min(tested.case.nodes));
            for fault in &tested.case.faults {
                report.tested.kinds.insert(fault.kind.name());
                report.tested.longest = report.tested.longest.max(fault.ends_after().unwrap_or_default());
            }
        }
        report.tested.faults = distinct.len();
        report.tested.runs = relevant.iter().map(|tested| tested.runs.len()).sum();

        for (number, invariant) in runner.invariants.iter().enumerate() {
            let violations =
                |tested: &TestedCase| tested.runs.values().filter(|run| run.violated[number]).count() as u64;
            let Some(first) = relevant.iter().find(|tested| violations(tested) > 0) else {
                if report.tested.runs > 0 {
                    report.held_invariants.push(invariant.clone());
                }
                continue;
            };

            if found.iter().all(|found| found.invariant != number) {
                report
                    .rarely_violated
                    .push((invariant.clone(), relevant.iter().map(|tested| violations(tested)).sum()));
            }
            if found.is_empty() && report.failing_run.is_none() {
                let example = Counterexample { invariant: number, case: first.case.clone() };
                report.failing_run = Some(example.to_failing_run(runner)?);
            }
        }
        Ok(report)
    }
}

/// Wraps to the format's width, as in `{report:80}`.
impl fmt::Display for HuntReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = out.width().unwrap_or(WIDTH);
        let mut print = |first, text: &str| out.write_str(&paragraph(columns, first, text));
        let Some((first, others)) = self.findings.split_first() else {
            let headline = match (self.outcome(), &self.unfinished) {
                (Outcome::Clean, _) => "The search completed and found no violations.".to_owned(),
                (_, Some(unfinished)) => format!("Undecided. {unfinished}"),
                _ if self.tested.faults == 0 => {
                    "Undecided. None of the faults can be applied to this cluster.".to_owned()
                }
                _ => "Undecided. The search completed but could not explain some failing runs.".to_owned(),
            };
            print("", &headline)?;

            if self.tested.runs == 0 {
                return Ok(());
            }
            print("", &self.invariants())?;
            return print("", &self.tested.to_string());
        };

        print("", &first.description)?;
        if first.durations.len() > 1 {
            let mut durations = "  duration    ".to_owned();
            let mut violations = format!("  of {SEEDS} seeds ");
            for row in &first.durations {
                durations += &format!("{:>6}", describe::time(row.duration));
                violations += &format!("{:>6}", row.violations);
            }
            write!(out, "\n{durations}\n{violations}\n\n")?;
        }

        let mut print = |first, text: &str| out.write_str(&paragraph(columns, first, text));
        if !first.others.is_empty() {
            print("", &format!("The same happens if {}.", first.others.join(", or if ")))?;
        }
        for finding in others {
            print("Also: ", &finding.description)?;
        }

        print("", &self.invariants())?;
        print("", &self.tested.to_string())?;
        match &self.unfinished {
            Some(unfinished) => print("", &format!("A worse or smaller fault may exist. {unfinished}")),
            None => Ok(()),
        }
    }
}

impl HuntReport {
    /// Describes the invariants that held and those with unexplained violations.
    fn invariants(&self) -> String {
        let held_invariants: Vec<_> = self.held_invariants.iter().map(ToString::to_string).collect();
        let mut text = if held_invariants.is_empty() {
            String::new()
        } else {
            format!("In all runs, {}. ", list(&held_invariants))
        };
        for (invariant, runs) in &self.rarely_violated {
            let violated = invariant.describe_violation(&TestCase::new(0, Vec::new()));
            let runs = format!("{} of {} runs", units::count(*runs), units::count(self.tested.runs as u64));
            text += &format!("In {runs}, {violated}. No fault is proven to be the cause. ");
        }
        text
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.faults == 0 {
            return write!(out, "Tested: {} fault-free runs.", units::count(self.runs as u64));
        }

        let kinds: Vec<_> = self.kinds.iter().map(|&kind| kind.to_owned()).collect();
        write!(
            out,
            "Tested: {} runs with {} distinct faults ({}) lasting up to {}. Each run had at most {} of \
             them, affecting up to {}.",
            units::count(self.runs as u64),
            units::count(self.faults as u64),
            list(&kinds),
            describe::time(self.longest),
            self.faults_per_run,
            if self.affected_nodes == 1 {
                "1 node".to_owned()
            } else {
                format!("{} nodes", self.affected_nodes)
            }
        )
    }
}
