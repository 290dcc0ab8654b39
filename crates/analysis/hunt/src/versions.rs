//! Compares two versions of a protocol under the same faults.

use std::time::Duration;

use rumormill_harness::Error;
use rumormill_metrics::{
    VariantResult,
    statistics::{fisher, holm},
};
use rumormill_protocol::ProtocolTraits;
use rumormill_scenario::{ScenarioBuilder, Victims};

use crate::{Invariant, attempt::Attempt, kinds, ladder::faults, words};

/// The number of nodes.
const NODES: usize = 8;

/// The durations of the faults: shorter than most suspicions, about as long, and longer.
const SECONDS: [u64; 3] = [2, 8, 30];

/// If chance explains a difference with a smaller probability, the new version is worse.
const CHANCE: f64 = 0.05;

/// A scenario with one fault of one node.
pub struct Trial {
    /// The scenario file. It names no protocol.
    pub file: String,
    attempt: Attempt,
}

/// Scenarios with all kinds of faults, in the order of the kinds.
///
/// # Errors
/// If the conditions contradict the faults.
pub fn trials(conditions: &ScenarioBuilder) -> Result<Vec<Trial>, Error> {
    let mut trials = Vec::new();
    let one = Victims::Count(1);
    for number in 0..faults(&kinds(), &one, Duration::ZERO).len() {
        for seconds in SECONDS {
            let fault = faults(&kinds(), &one, Duration::from_secs(seconds)).swap_remove(number);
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
pub type VersionTrial = (Trial, [Vec<VariantResult>; 2]);

/// An invariant that the new version breaks more often.
pub struct Regression<'a> {
    /// The fault and its consequence, with the numbers of runs.
    pub sentence: String,
    /// The scenario that shows it best.
    pub trial: &'a Trial,
    /// The first run of the new version that breaks the invariant, counted from 0.
    pub example: usize,
}

/// Finds the invariants that the new version breaks in significantly more runs. Chance decides about all durations of a fault together, and
/// the sentence names the one that differs most.
pub fn regressions(tried: &[VersionTrial]) -> Vec<Regression<'_>> {
    let invariants = Invariant::usual();
    let mut compared = Vec::new();
    let is_same_kind = |(one, _): &VersionTrial, (other, _): &VersionTrial| {
        let [one, other] = [one, other].map(|trial| &trial.attempt.faults[0]);
        (one.kind, &one.settings) == (other.kind, &other.settings)
    };
    for group in tried.chunk_by(is_same_kind) {
        for invariant in &invariants {
            let hits: Vec<_> = group.iter().map(|tried| hits(tried, invariant)).collect();
            let sum = |version: usize| {
                hits.iter().fold((0, 0), |sum, of| (sum.0 + of[version].0, sum.1 + of[version].1))
            };
            let most = hits.iter().zip(group).max_by_key(|([old, new], _)| new.0.saturating_sub(old.0));
            if let Some(([old, new], (trial, runs))) = most.filter(|([old, new], _)| new.0 > old.0) {
                let [checks, ..] = invariant.checks();
                let what = words::sentence(&Attempt { checks, ..trial.attempt.clone() }, invariant, &[]);
                let sentence =
                    format!("{what}: {} of {} runs, and {} of {} before.", new.0, new.1, old.0, old.1);
                let written = trial.attempt.written(&traits());
                let example =
                    runs[1].iter().position(|run| invariant.is_broken(run, written)).unwrap_or_default();
                compared.push((fisher(sum(0), sum(1)), Some(Regression { sentence, trial, example })));
            } else {
                compared.push((1.0, None));
            }
        }
    }
    let corrected = holm(&compared.iter().map(|(chance, _)| *chance).collect::<Vec<_>>());
    let worse = compared.into_iter().zip(corrected).filter(|(_, chance)| *chance < CHANCE);
    worse.filter_map(|((_, regression), _)| regression).collect()
}

/// The runs that broke an invariant, and all runs, of both versions.
fn hits((trial, versions): &VersionTrial, invariant: &Invariant) -> [(u64, u64); 2] {
    let written = trial.attempt.written(&traits());
    versions.each_ref().map(|runs| {
        let broken = runs.iter().filter(|run| invariant.is_broken(run, written));
        (broken.count() as u64, runs.len() as u64)
    })
}
