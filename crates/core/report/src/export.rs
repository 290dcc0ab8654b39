//! Export formats: CSV, HdrHistogram logs, Prometheus, Markdown and JUnit.

pub mod csv;
mod error;
pub(crate) mod events;
pub(crate) mod hgrm;
pub(crate) mod hlog;
pub mod junit;
pub mod markdown;
pub(crate) mod nodes;
pub(crate) mod over_time;
pub(crate) mod prometheus;
pub(crate) mod series;
pub(crate) mod tables;

pub(crate) use error::FileProblem;
pub use error::SavedFileError;
pub use prometheus::Exposition;

/// The content of `result.json` or `summary.json`.
pub fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string_pretty(value).expect("all keys are strings") + "\n"
}
