//! Trains a zstd dictionary on the initial state, as an operator would on a snapshot of the data.

use std::collections::BTreeSet;

use rumormill_protocol::{Error, NodeId, Value, mix};
use rumormill_results::{
    Problem,
    Severity::Warning,
    problem_if,
    units::{self, bytes},
};
use rumormill_scenario::Case;

use super::entries;

const DICTIONARY_BYTES: usize = 4_096;

/// With less data, the dictionary would be a copy of the state.
const MIN_SAMPLE_BYTES: usize = 2 * DICTIONARY_BYTES;
const MIN_SAMPLES: usize = 10;

/// With less data, `zstd --train` warns too.
const SAMPLE_BYTES_ADVISED: usize = 10 * DICTIONARY_BYTES;

/// More data takes longer without improving the dictionary.
const MAX_SAMPLE_BYTES: usize = 2 << 20;

/// Checks that all nodes or none use a dictionary, and that there is enough data for one.
pub(crate) fn check(case: &Case) -> Result<(), Error> {
    let Some(key) = case.subjects().find_map(|subject| subject.gossip.dictionary_key) else { return Ok(()) };
    if case.subjects().any(|subject| subject.gossip.dictionary_key.is_none()) {
        return Err(Error::input("nodes with and without a dictionary can't talk to each other")
            .hint(format!("remove `group.{key}`")));
    }

    let samples = samples(case);
    let bytes: usize = samples.iter().map(|value| value.len()).sum();
    if samples.len() < MIN_SAMPLES || bytes < MIN_SAMPLE_BYTES || train(case).is_none() {
        let problem = format!(
            "the initial state is too small to train a dictionary: {} distinct values with {}",
            samples.len(),
            units::bytes(bytes as f64)
        );
        return Err(Error::input(problem).hint(format!(
            "supply at least {MIN_SAMPLES} values and {} with `--nodes`, `--state-size`, `--values` or a trace's \
             initial state, or choose another `{key}`",
            units::bytes(MIN_SAMPLE_BYTES as f64)
        )));
    }
    Ok(())
}

/// Warns if the dictionary would hold more than a tenth of the state.
pub(crate) fn problem(case: &Case) -> Option<Problem> {
    let samples = case.subject().gossip.dictionary_key.map(|_| samples(case))?;
    let training_bytes: u64 = samples.iter().map(|value| value.len() as u64).sum();
    let needed_bytes = SAMPLE_BYTES_ADVISED as u64;
    problem_if!(
        training_bytes < needed_bytes,
        Warning,
        "small-training-set",
        "The dictionary was trained on only {} of distinct values and contains many of them, so resending \
         or changing those looks too cheap. Use an initial state of at least {}.",
        bytes(training_bytes as f64),
        bytes(needed_bytes as f64)
    )
}

/// Returns the nodes' dictionary, if they use one. It depends only on the scenario, so each agent trains its own.
pub(crate) fn train(case: &Case) -> Option<Vec<u8>> {
    case.subject().gossip.dictionary_key?;
    zstd::dict::from_samples(&samples(case), DICTIONARY_BYTES).ok()
}

/// Distinct initial values from across the cluster.
fn samples(case: &Case) -> Vec<Value> {
    let nodes = (0..case.cluster.nodes as u32).map(NodeId);
    let values = nodes.flat_map(|node| entries(case, node)).map(|entry| entry.value);
    let one_in = values.clone().map(|value| value.len()).sum::<usize>().div_ceil(MAX_SAMPLE_BYTES);

    let drawn = (0..).zip(values).filter(|(index, _)| mix(*index).is_multiple_of(one_in as u64));
    let mut seen = BTreeSet::new();
    drawn.map(|(_, value)| value).filter(|value| seen.insert(value.clone())).collect()
}
