use std::{collections::BTreeSet, fmt, time::Duration};

use rumormill_harness::Error;
use rumormill_protocol::{text::list, text::paragraph, units};
use rumormill_scenario::Scenario;

use crate::{
    Invariant,
    attempt::Attempt,
    laboratory::{BreakRate, Laboratory, SEEDS, TestedFault},
    search::Counterexample,
    words,
};

/// The result of a search.
#[derive(Clone, Debug)]
pub struct HuntReport {
    /// For each broken invariant, the smallest faults that break it. The smallest ones come first.
    pub finds: Vec<Find>,
    /// The invariants that no run broke.
    pub kept: Vec<Invariant>,
    /// The invariants that too few runs broke to blame a fault, with the number of these runs.
    pub rarely_broken: Vec<(Invariant, u64)>,
    /// The extent of the search.
    pub tested: Tested,
}

/// Faults that break an invariant.
#[derive(Clone, Debug)]
pub struct Find {
    /// The invariant.
    pub invariant: Invariant,
    /// The fault and its consequence, as a sentence.
    pub sentence: String,
    /// The number of runs with other durations of the fault that broke the invariant. Empty if there are several faults.
    pub durations: Vec<DurationRate>,
    /// Other faults that break the same invariant, such as `one node stands still for 8 s`.
    pub others: Vec<String>,
    /// A run that breaks the invariant.
    pub scenario: Scenario,
    /// The scenario as a short file.
    pub file: String,
}

/// How often a fault with this duration broke an invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationRate {
    /// The duration of the fault.
    pub lasts: Duration,
    /// The number of runs that broke the invariant.
    pub hits: u64,
    /// The number of all runs.
    pub runs: u64,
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
    /// Describes the smallest finds. `others` break the same invariant as the first one. `nodes` is the size of the cluster, if the user chose
    /// it.
    pub(crate) fn new(
        laboratory: &Laboratory<'_>,
        smallest: &[Counterexample],
        others: &[Attempt],
        nodes: Option<usize>,
    ) -> Result<Self, Error> {
        let mut report = Self {
            finds: Vec::new(),
            kept: Vec::new(),
            rarely_broken: Vec::new(),
            tested: Tested::default(),
        };
        for found in smallest {
            let others = if report.finds.is_empty() { others } else { &[] };
            report.finds.push(found.describe(laboratory, others)?);
        }
        let has_size = |tested: &&TestedFault| nodes.is_none_or(|nodes| tested.attempt.nodes == nodes);
        let relevant: Vec<_> = laboratory.tested.iter().filter(has_size).collect();
        let mut different = Vec::new();
        for tested in relevant.iter().filter(|tested| !tested.runs.is_empty()) {
            // List each set of faults once. The search repeats attempts with fewer checks.
            if tested.attempt.faults.is_empty() || different.contains(&&tested.attempt.faults) {
                continue;
            }
            different.push(&tested.attempt.faults);
            report.tested.together = report.tested.together.max(tested.attempt.faults.len());
            report.tested.hit = report.tested.hit.max(tested.attempt.hit());
            for fault in &tested.attempt.faults {
                report.tested.kinds.insert(fault.kind.name());
                report.tested.longest = report.tested.longest.max(fault.ends_after().unwrap_or_default());
            }
        }
        report.tested.faults = different.len();
        report.tested.runs = relevant.iter().map(|tested| tested.runs.len()).sum();
        for (number, invariant) in laboratory.invariants.iter().enumerate() {
            let runs = relevant.iter().flat_map(|tested| &tested.runs);
            let broken = runs.filter(|run| run.broken[number]).count() as u64;
            if broken == 0 {
                report.kept.push(invariant.clone());
            } else if smallest.iter().all(|found| found.invariant != number) {
                report.rarely_broken.push((invariant.clone(), broken));
            }
        }
        Ok(report)
    }
}

impl Counterexample {
    /// The attempt and its consequence, with the number of seeds.
    pub(crate) fn sentence(&self, laboratory: &Laboratory<'_>) -> String {
        let BreakRate { hits, runs } = laboratory.first_hits(&self.attempt, self.invariant);
        let invariant = &laboratory.invariants[self.invariant];
        let hidden = match laboratory.traits.hides {
            Some(hidden) if matches!(invariant, Invariant::NoFalseDeaths) => {
                format!(", and users do not find its {hidden}")
            }
            _ => String::new(),
        };
        let sentence = words::sentence(&self.attempt, invariant, &laboratory.special);
        format!("{sentence}{hidden}: {hits} of {runs} seeds.")
    }

    fn describe(&self, laboratory: &Laboratory<'_>, others: &[Attempt]) -> Result<Find, Error> {
        let invariant = &laboratory.invariants[self.invariant];
        let mut durations = Vec::new();
        for attempt in self.attempt.durations() {
            let BreakRate { hits, runs } = laboratory.first_hits(&attempt, self.invariant);
            if let Some(lasts) =
                attempt.faults.first().and_then(|fault| fault.lasts).filter(|_| runs == SEEDS)
            {
                durations.push(DurationRate { lasts, hits, runs });
            }
        }
        let others = others.iter().map(|other| words::condition(other, invariant, &laboratory.special));
        let repetition = laboratory.example(&self.attempt, self.invariant).unwrap_or_default();
        let mut builder = self.attempt.builder(laboratory.base, &laboratory.traits)?;
        let seed = builder.clone().finish()?.seed_of_repetition(repetition);
        builder.set(&format!("seed={seed}"))?;
        let sentence = self.sentence(laboratory);
        Ok(Find {
            invariant: invariant.clone(),
            durations,
            others: others.collect(),
            file: format!("# {sentence}\n{}", builder.to_toml()),
            scenario: builder.finish()?,
            sentence,
        })
    }
}

impl fmt::Display for HuntReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut say = |first, text: &str| out.write_str(&paragraph(first, text));
        let Some((first, others)) = self.finds.split_first() else {
            say("", &format!("Nothing found. {}", self.tested))?;
            return say("", &self.invariants());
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
        say("", &self.tested.to_string())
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
            let runs = units::count(*runs);
            text += &format!("In {runs} runs, {broken}. Too few of them show which fault is the cause. ");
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
            "Tested: {} runs with {} different faults of the kinds {}. They last up to {}, and a run has at most {} of them, which hit {} nodes.",
            units::count(self.runs as u64),
            units::count(self.faults as u64),
            list(&kinds),
            words::time(self.longest),
            self.together,
            self.hit
        )
    }
}
