//! Compares two versions of a protocol under the same faults.

use std::{fmt, time::Duration};

use rumormill_harness::Error;
use rumormill_metrics::{VariantResult, statistics::holm};
use rumormill_protocol::ProtocolTraits;
use rumormill_scenario::{ScenarioBuilder, Victims};

use crate::{
    Invariant, KeptFind,
    attempt::Attempt,
    evidence::{BreakRate, SIGNIFICANCE_LEVEL},
    kinds,
    ladder::faults,
    words,
};

/// The number of nodes.
const NODES: usize = 8;

/// The durations of the faults: shorter than most suspicions, about as long, and longer.
const SECONDS: [u64; 3] = [2, 8, 30];

/// A scenario with one fault of one node.
pub struct Trial {
    /// The scenario file. It names no protocol.
    pub file: String,
    attempt: Attempt,
}

/// The fault, such as `one node is offline for 8 s`.
impl fmt::Display for Trial {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&words::describe_faults(&self.attempt, &[]))
    }
}

/// Scenarios with all kinds of faults, in the order of the kinds.
///
/// # Errors
/// If the conditions contradict the faults.
pub fn trials(conditions: &ScenarioBuilder) -> Result<Vec<Trial>, Error> {
    let mut trials = Vec::new();
    let victim = Victims::Count(1);
    for number in 0..faults(&kinds(), &victim, Duration::ZERO).len() {
        for seconds in SECONDS {
            let fault = faults(&kinds(), &victim, Duration::from_secs(seconds)).swap_remove(number);
            // A join and a crash have no duration.
            if fault.lasts.is_none() && seconds != SECONDS[0] {
                continue;
            }
            let attempt = Attempt::new(NODES, vec![fault]);
            trials.push(Trial { file: attempt.builder(conditions, &traits())?.to_toml(), attempt });
        }
    }
    Ok(trials)
}

/// The properties of an unknown protocol. Writes during a fault do not count, because it may not repair them.
fn traits() -> ProtocolTraits {
    ProtocolTraits { may_lose_writes: true, ..ProtocolTraits::default() }
}

/// A trial, with the runs of the old and of the new version.
pub struct VersionTrial {
    /// The scenario.
    pub trial: Trial,
    /// The runs of the old version.
    pub old: Vec<VariantResult>,
    /// The runs of the new version.
    pub new: Vec<VariantResult>,
}

/// An invariant that the new version breaks more often.
pub struct Regression<'a> {
    /// The record for the example. Its description has the numbers of runs.
    pub find: KeptFind,
    /// The scenario that shows it best.
    pub trial: &'a Trial,
    /// The first run of the new version that breaks the invariant, counted from 0.
    pub example: usize,
}

/// Finds the invariants that the new version breaks in significantly more runs. Chance decides about all durations of a fault together, and
/// the sentence names the one that differs most.
pub fn regressions(tried: &[VersionTrial]) -> Vec<Regression<'_>> {
    let invariants = Invariant::defaults();
    let mut compared = Vec::new();
    for group in tried.chunk_by(|left, right| left.trial.attempt.has_same_faults(&right.trial.attempt)) {
        for invariant in &invariants {
            compared.push(compare(group, invariant));
        }
    }
    let mut chances: Vec<_> = compared.iter().map(|(chance, _)| *chance).collect();
    // Faults that were not tried count too, so that an early end makes no difference significant.
    chances.resize(faults(&kinds(), &Victims::Count(1), Duration::ZERO).len() * invariants.len(), 1.0);
    let corrected = holm(&chances);
    let worse = compared.into_iter().zip(corrected).filter(|(_, chance)| *chance < SIGNIFICANCE_LEVEL);
    worse.filter_map(|((_, regression), _)| regression).collect()
}

/// The most important invariant that only runs of the new version break, however few they are.
pub fn unexplained(tried: &[VersionTrial]) -> Option<Regression<'_>> {
    let mut invariants = Invariant::defaults();
    invariants
        .retain(|invariant| tried.iter().all(|tried| tried.trial.rate(&tried.old, invariant).hits == 0));
    invariants.iter().find_map(|invariant| compare(tried, invariant).1)
}

/// Compares both versions with all durations of one fault. Returns the probability that chance explains the difference, and the trial in
/// which the new version is worst.
fn compare<'a>(group: &'a [VersionTrial], invariant: &Invariant) -> (f64, Option<Regression<'a>>) {
    let mut all_old = BreakRate::default();
    let mut all_new = BreakRate::default();
    let mut rates = Vec::new();
    for tried in group {
        let old = tried.trial.rate(&tried.old, invariant);
        let new = tried.trial.rate(&tried.new, invariant);
        all_old.add(old);
        all_new.add(new);
        rates.push((tried, old, new));
    }
    let worst = rates.into_iter().max_by_key(|(_, old, new)| new.hits.saturating_sub(old.hits));
    let Some((tried, old, new)) = worst.filter(|(_, old, new)| new.hits > old.hits) else {
        return (1.0, None);
    };
    let trial = &tried.trial;
    let attempt = Attempt { checks: invariant.checks()[0], ..trial.attempt.clone() };
    let what = words::sentence(&attempt, invariant, &invariant.describe_violation(&attempt), &[]);
    let sentence =
        format!("{what}: {} of {} runs, and {} of {} before.", new.hits, new.runs, old.hits, old.runs);
    let written = trial.attempt.written(&traits());
    let example = tried.new.iter().position(|run| invariant.is_broken(run, written)).unwrap_or_default();
    let find = KeptFind::new(invariant, &sentence, &tried.new[example], written);
    (all_old.fisher(all_new), Some(Regression { find, trial, example }))
}

impl Trial {
    /// How often these runs of the scenario broke an invariant.
    fn rate(&self, runs: &[VariantResult], invariant: &Invariant) -> BreakRate {
        let written = self.attempt.written(&traits());
        runs.iter().map(|run| invariant.is_broken(run, written)).collect()
    }
}
