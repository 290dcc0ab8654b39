use std::io;

use thiserror::Error;

/// A file beside a result that cannot be read back.
#[derive(Debug, Error)]
#[error("{file}: {problem}")]
pub struct SavedFileError {
    file: String,
    problem: FileProblem,
}

/// The problem of a file.
#[derive(Debug, Error)]
pub(crate) enum FileProblem {
    #[error(transparent)]
    Unreadable(io::Error),
    #[error("the file is empty or truncated")]
    Truncated,
    #[error(transparent)]
    NoTable(csv::Error),
    #[error("the column {0} is missing")]
    MissingColumn(String),
    #[error("{0:.20} is not a number")]
    NoNumber(String),
    #[error("{0:.20} is not a whole number")]
    NoWholeNumber(String),
    #[error("{text:.20} is not a possible value of {column}")]
    Impossible { text: String, column: String },
    #[error("a line does not have HdrHistogram's log format")]
    NoHistogramLog,
    #[error("its percentiles differ from those in result.json, so it belongs to another run")]
    OtherRun,
    #[error("the histogram {0} cannot be decoded")]
    NoHistogram(String),
}

impl FileProblem {
    pub(crate) fn in_file(self, file: &str) -> SavedFileError {
        SavedFileError { file: file.to_owned(), problem: self }
    }
}
