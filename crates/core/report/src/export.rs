//! Export formats: CSV, HdrHistogram logs, Prometheus, Markdown and JUnit.

pub(crate) mod buckets;
pub mod csv;
pub(crate) mod hgrm;
pub(crate) mod hlog;
pub mod junit;
mod labels;
pub mod markdown;
pub(crate) mod prometheus;
pub(crate) mod run_tables;
pub(crate) mod series;
pub(crate) mod tables;

use std::io;

use thiserror::Error;

pub use self::{labels::KeyColumns, prometheus::Exposition};

/// The content of `result.json` or `summary.json`.
pub fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string_pretty(value).expect("all keys are strings") + "\n"
}

/// A data file in a saved result is unreadable or corrupt.
#[derive(Debug, Error)]
#[error("{file}: {problem}")]
pub struct SavedFileError {
    file: String,
    problem: FileProblem,
}

#[derive(Debug, Error)]
pub(crate) enum FileProblem {
    #[error(transparent)]
    Unreadable(io::Error),
    #[error("the file is empty or truncated")]
    Truncated,
    #[error(transparent)]
    InvalidCsv(::csv::Error),
    #[error("missing column `{0}`")]
    MissingColumn(String),
    #[error("expected a number, found `{0:.20}`")]
    InvalidNumber(String),
    #[error("value `{text:.20}` is out of range for column `{column}`")]
    OutOfRange { text: String, column: String },
    #[error("not a valid HdrHistogram log")]
    InvalidHistogramLog,
    #[error("percentiles don't match `result.json`, so the file belongs to another run")]
    OtherRun,
    #[error("cannot decode histogram `{0}`")]
    InvalidHistogram(String),
}

impl FileProblem {
    pub(crate) fn in_file(self, file: &str) -> SavedFileError {
        SavedFileError { file: file.to_owned(), problem: self }
    }
}
