//! What can go wrong in a run, whether it invalidates the metrics, and how the warnings of many runs merge.

mod advice;
mod causes;
mod problem;
mod verdict;

use itertools::Itertools;
use serde::{Deserialize, Serialize};

pub use self::{advice::*, problem::*, verdict::*};

/// A problem that occurred in at least one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    /// The code, such as `sync-behind`.
    pub code: String,
    /// Whether it made some run invalid.
    pub invalidates: bool,
    /// The message of a run in the first of `rows`.
    pub text: String,
    /// Whether other runs have a different message, usually because of other figures.
    pub text_varies: bool,
    /// The names of the affected rows.
    pub rows: Vec<String>,
}

impl Warning {
    /// The problem with this code in a few plain words, for a reader who sees neither its text nor the list of codes.
    pub fn phrase(code: &str) -> String {
        let known = PHRASES.iter().find(|(own, _)| *own == code);
        known.map_or_else(|| code.replace('-', " "), |(_, phrase)| (*phrase).to_owned())
    }
}

/// The codes that don't read well as words.
const PHRASES: [(&str, &str); 21] = [
    ("collapsed", "the cluster fell apart"),
    ("cpu-full", "a full CPU"),
    ("cpu-not-modeled", "CPU time isn't modeled"),
    ("cpu-overload", "an overloaded machine"),
    ("dead-data", "mostly obsolete state"),
    ("diverged", "wrong or missing data"),
    ("drift", "traffic was still changing"),
    ("failed-boot", "the cluster never formed"),
    ("incomplete-state", "the initial state didn't reach all nodes"),
    ("link-full", "a full link"),
    ("no-crash-round", "the cluster didn't recover from its faults"),
    ("node-exited", "nodes exited"),
    ("nothing-measured", "nothing was sent or written"),
    ("not-converged", "some latencies are lower bounds"),
    ("recipe-without-steady-after", "rare traffic may be missing"),
    ("rejected-writes", "the nodes rejected writes"),
    ("split-cluster", "the cluster ended in several parts"),
    ("stall", "a stalled process"),
    ("sync-behind", "skipped sync rounds"),
    ("unsupported", "part of the scenario was skipped"),
    ("warm-up-deliveries", "deliveries left over from the warm-up"),
];

/// One warning per cause and severity, starting with those that invalidate a run. `runs` pairs each verdict
/// with its row's name, and lists the runs of a row together.
pub fn merge_warnings(runs: &[(String, &Verdict)]) -> Vec<Warning> {
    let mut problems = Vec::new();
    for row in runs.chunk_by(|left, right| left.0 == right.0) {
        let mut of_row: Vec<_> = row.iter().map(|(_, verdict)| verdict.warnings.clone()).collect();
        causes::keep_root_causes(&mut of_row);
        problems.append(&mut of_row);
    }

    let mut merged: Vec<Warning> = Vec::new();
    for ((row, _), problems) in runs.iter().zip(&problems) {
        for diagnostic in problems {
            let invalidates = diagnostic.invalidates;

            // A run can report a code several times, for example once per lost host.
            let same_code = problems.iter().filter(|other| other.is_like(diagnostic));
            let text = same_code.map(|other| other.text.as_str()).join(" ");

            let is_same =
                |known: &&mut Warning| known.code == diagnostic.code && known.invalidates == invalidates;
            let Some(known) = merged.iter_mut().find(is_same) else {
                merged.push(Warning {
                    code: diagnostic.code.clone(),
                    invalidates,
                    text,
                    text_varies: false,
                    rows: vec![row.clone()],
                });
                continue;
            };
            known.text_varies |= known.text != text;
            if !known.rows.contains(row) {
                known.rows.push(row.clone());
            }
        }
    }

    merged.sort_by_key(|warning| !warning.invalidates);
    merged
}
