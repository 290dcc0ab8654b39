use std::{collections::BTreeSet, fmt, time::Duration};

use rumormill_harness::Error;
use rumormill_protocol::{text::list, text::paragraph, units};

use crate::{
    Find, Invariant, Unfinished,
    attempt::Attempt,
    evidence::SEEDS,
    find::Counterexample,
    laboratory::{Laboratory, TestedAttempt},
    words,
};

/// The result of a search.
#[derive(Clone, Debug)]
pub struct HuntReport {
    /// For each broken invariant, the smallest faults that break it. The most important invariant comes first.
    pub finds: Vec<Find>,
    /// The invariants that no run broke.
    pub kept: Vec<Invariant>,
    /// The invariants that runs broke without a proven cause, with the number of these runs.
    pub rarely_broken: Vec<(Invariant, u64)>,
    /// If there is no find: a run that broke the most important of these invariants.
    pub broken_run: Option<Find>,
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
        if !self.finds.is_empty() {
            Outcome::Found
        } else if self.unfinished.is_none() && self.rarely_broken.is_empty() && self.tested.faults > 0 {
            Outcome::Clean
        } else {
            Outcome::Undecided
        }
    }

    /// Describes the finds, the worst first. `others` break the same invariant as the first one. `nodes` is the size
    /// of the cluster, if the user chose it.
    pub(crate) fn new(
        laboratory: &Laboratory<'_>,
        found: &[Counterexample],
        others: &[Attempt],
        nodes: Option<usize>,
        unfinished: Option<Unfinished>,
    ) -> Result<Self, Error> {
        let mut report = Self {
            finds: Vec::new(),
            kept: Vec::new(),
            rarely_broken: Vec::new(),
            broken_run: None,
            tested: Tested::default(),
            unfinished,
        };
        for counterexample in found {
            let others = if report.finds.is_empty() { others } else { &[] };
            report.finds.push(counterexample.to_find(laboratory, others)?);
        }
        let has_size = |tested: &&TestedAttempt| nodes.is_none_or(|nodes| tested.attempt.nodes == nodes);
        let relevant: Vec<_> = laboratory.tested.iter().filter(has_size).collect();
        let mut different = Vec::new();
        for tested in relevant.iter().filter(|tested| !tested.runs.is_empty()) {
            // List each set of faults once. The search repeats attempts with fewer checks.
            if tested.attempt.faults.is_empty() || different.contains(&&tested.attempt.faults) {
                continue;
            }
            different.push(&tested.attempt.faults);
            report.tested.together = report.tested.together.max(tested.attempt.faults.len());
            // Several faults can hit the same node.
            report.tested.hit = report.tested.hit.max(tested.attempt.hit().min(tested.attempt.nodes));
            for fault in &tested.attempt.faults {
                report.tested.kinds.insert(fault.kind.name());
                report.tested.longest = report.tested.longest.max(fault.ends_after().unwrap_or_default());
            }
        }
        report.tested.faults = different.len();
        report.tested.runs = relevant.iter().map(|tested| tested.runs.len()).sum();
        for (number, invariant) in laboratory.invariants.iter().enumerate() {
            let hits =
                |tested: &TestedAttempt| tested.runs.values().filter(|run| run.broken[number]).count() as u64;
            let Some(first) = relevant.iter().find(|tested| hits(tested) > 0) else {
                if report.tested.runs > 0 {
                    report.kept.push(invariant.clone());
                }
                continue;
            };
            if found.iter().all(|found| found.invariant != number) {
                report
                    .rarely_broken
                    .push((invariant.clone(), relevant.iter().map(|tested| hits(tested)).sum()));
            }
            if found.is_empty() && report.broken_run.is_none() {
                let example = Counterexample { invariant: number, attempt: first.attempt.clone() };
                report.broken_run = Some(example.to_broken_run(laboratory)?);
            }
        }
        Ok(report)
    }
}

impl fmt::Display for HuntReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut say = |first, text: &str| out.write_str(&paragraph(first, text));
        let Some((first, others)) = self.finds.split_first() else {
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
        say("", &first.sentence)?;
        if first.durations.len() > 1 {
            let mut durations = "  lasts       ".to_owned();
            let mut hits = format!("  of {SEEDS} seeds ");
            for row in &first.durations {
                durations += &format!("{:>6}", words::time(row.lasts));
                hits += &format!("{:>6}", row.hits);
            }
            write!(out, "\n{durations}\n{hits}\n\n")?;
        }
        let mut say = |first, text: &str| out.write_str(&paragraph(first, text));
        if !first.others.is_empty() {
            say("", &format!("The same happens if {}.", first.others.join(", or if ")))?;
        }
        for find in others {
            say("Also: ", &find.sentence)?;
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
        let kept: Vec<_> = self.kept.iter().map(ToString::to_string).collect();
        let mut text =
            if kept.is_empty() { String::new() } else { format!("In all runs, {}. ", list(&kept)) };
        for (invariant, runs) in &self.rarely_broken {
            let broken = invariant.describe_violation(&Attempt::new(0, Vec::new()));
            let runs = format!("{} of {} runs", units::count(*runs), units::count(self.tested.runs as u64));
            text += &format!("In {runs}, {broken}. No fault is proven to be the cause. ");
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
            words::time(self.longest),
            self.together,
            if self.hit == 1 { "1 node".to_owned() } else { format!("{} nodes", self.hit) }
        )
    }
}
