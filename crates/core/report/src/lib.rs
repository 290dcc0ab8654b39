//! Turns runs into a summary, and the summary into text, HTML and data files. The crate does no I/O.
//!
//! ```text
//! runs ─► Summary ─► Layout ─► terminal | HTML | Markdown | JUnit
//!            └─► JSON | CSV | charts
//! ```
//!
//! Start with [`Summary`], which is plain data with one row per variant and sweep point, built from finished
//! runs by a [`Collector`]. A [`Layout`] arranges it into conditions, tables, thresholds, warnings and a
//! status. The renderers only format a layout, so `load` and `diff` reuse them with their own tables.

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
    Export, HTML, MARKDOWN, ReadFile, SUMMARY_CSV, histogram_files, histograms_match_result, is_export,
    read_histograms, read_raw_data, run_file_names, run_files, summary_file_names, summary_files,
};
pub use layout::{Detail, Layout, Table};
pub use summary::{Collector, Report, Status, Summary};
