//! Turns runs into a summary, and the summary into text, HTML and data files. The crate does no I/O.
//!
//! ```text
//! runs ─► Summary ─► Layout ─► terminal | HTML | Markdown | JUnit
//!            └─► JSON | CSV | charts
//! ```
//!
//! Read [`Summary`] first. It is plain data, with one row per variant and sweep point, and a [`Collector`] builds it
//! from finished runs. A [`Layout`] arranges it as conditions, tables, thresholds, warnings and status. `load` and
//! `diff` fill a layout with their own tables, so they share the renderers, which decide nothing.

pub mod chart;
mod distribution;
pub mod export;
mod files;
pub mod format;
pub mod html;
pub mod layout;
mod scale;
pub mod summary;
pub mod terminal;

pub use distribution::Distribution;
pub use files::{
    Export, HTML, MARKDOWN, ReadFile, SUMMARY_CSV, are_histograms_of, histogram_files, is_export,
    read_histograms, read_record, run_file_names, run_files, summary_file_names, summary_files,
};
pub use layout::{Detail, Layout, Table};
pub use summary::{Collector, Report, Status, Summary};
