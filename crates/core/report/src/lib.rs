//! Renders a [`Summary`](rumormill_results::Summary) as text, HTML and data files. The crate does no I/O.
//!
//! ```text
//! Summary ─► Layout ─► terminal | HTML | Markdown | JUnit
//!    └─► JSON | CSV | Prometheus | charts
//! ```
//!
//! Start with [`Layout`], which arranges a summary into an answer, conditions, tables, checks and a status. The
//! renderers only format a layout, so `diff` reuses them with its own tables.

pub mod chart;
mod distribution;
pub mod export;
mod files;
pub mod html;
pub mod layout;
mod scale;
pub mod terminal;

pub use distribution::MAIN_HISTOGRAMS;
pub use files::{
    Export, HTML, RUN_FILES, ReadFile, histogram_files, is_export, read_histograms, read_recording,
    run_files, summary_file_names, summary_files,
};
pub use layout::{Detail, Layout, Table};
