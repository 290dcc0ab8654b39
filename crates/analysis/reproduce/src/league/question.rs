//! A question: a scenario file with a table `[question]`.

use rumormill_harness::Error;
use rumormill_metrics::{Family, Metric};
use serde::Deserialize;

use super::pauses::Pauses;
use crate::scenario_file::ScenarioFile;

/// The part of a scenario file that is not only for the scenario.
#[derive(Deserialize)]
struct QuestionFile {
    question: Question,
}

/// The table `[question]`, with the file that contains it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Question {
    /// The name of the file without its extension.
    #[serde(skip)]
    pub(super) name: String,
    /// The text of the file.
    #[serde(skip)]
    pub(super) scenario: String,
    /// The question of a reader who looks for a library.
    pub(super) title: String,
    /// Sentences that explain the metrics.
    pub(super) meaning: String,
    /// The numbers of nodes, in ascending order.
    pub(super) sizes: Vec<usize>,
    /// The metrics that answer it. The first one decides the order, and the next one if it is equal.
    #[serde(default)]
    pub(super) metrics: Vec<Metric>,
    /// Whether libraries that do not notice dead nodes get no place, and come last.
    #[serde(default)]
    pub(super) needs_detection: bool,
    /// Whether the libraries that use QUIC run with `fidelity = "quic"`. The others keep their own transport.
    #[serde(default)]
    pub(super) quic_packets: bool,
    pub(super) baseline: Option<Baseline>,
    /// Instead of metrics: a search for the longest pause that nodes survive.
    pub(super) pauses: Option<Pauses>,
}

/// One of the metrics in further runs without the trouble of the scenario. It does not change the order.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Baseline {
    pub(super) metric: Metric,
    /// The words behind the name of the metric, such as "without loss".
    pub(super) label: String,
    /// The settings that differ, as for `--set`.
    pub(super) set: Vec<String>,
}

impl Question {
    /// Reads the question of a file.
    pub(super) fn parse(file: ScenarioFile) -> Result<Self, Error> {
        let ScenarioFile { name, text } = file;
        let QuestionFile { mut question } =
            toml::from_str(&text).map_err(|error| Error::BadInput(format!("{name}: {}", error.message())))?;
        question.sizes.sort_unstable();
        question.sizes.dedup();
        match question.problem() {
            Some(problem) => Err(Error::BadInput(format!("{name}: {problem}"))),
            None => Ok(Self { name, scenario: text, ..question }),
        }
    }

    fn problem(&self) -> Option<&'static str> {
        let Some(&nodes_min) = self.sizes.first() else {
            return Some("question.sizes is empty: give a number of nodes");
        };
        if self.metrics.is_empty() == self.pauses.is_none() {
            return Some("give either question.metrics or question.pauses");
        }
        if let Some(baseline) = &self.baseline
            && self.metrics.iter().all(|metric| metric.path != baseline.metric.path)
        {
            return Some("question.baseline.metric must be one of question.metrics");
        }
        let has_too_many = self.pauses.as_ref().is_some_and(|pauses| pauses.count() > nodes_min / 2);
        has_too_many.then_some("question.pauses.count is more than half of the smallest cluster: lower it")
    }

    /// Whether a library that does not detect crashes has no answer.
    pub(super) fn is_about_crashes(&self) -> bool {
        self.metrics.iter().all(|metric| metric.family == Family::Detection)
    }
}
