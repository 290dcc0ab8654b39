//! Export formats: CSV, HdrHistogram logs, Prometheus, Markdown and JUnit.

pub mod csv;
pub(crate) mod curve;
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
pub mod tables;

pub(crate) use error::FileProblem;
pub use error::SavedFileError;
pub use prometheus::Exposition;
