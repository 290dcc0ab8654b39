//! Renders a [`Summary`](rumormill_results::Summary) as text, HTML and data files. The crate does no I/O.
//!
//! ```text
//! Summary ─► Answer ─► Layout ─► terminal | HTML | Markdown | JUnit
//!    └─► JSON | CSV | Prometheus | charts
//! ```
//!
//! Start with [`Answer`], which decides what a result says, and [`Layout`], which arranges it into a title, conditions,
//! tables, checks and a status. The renderers only format a layout, so `diff` reuses them with its own tables.

pub mod answer;
pub mod chart;
mod distribution;
mod evidence;
pub mod export;
mod files;
mod format;
pub mod html;
pub mod layout;
mod link;
mod scale;
pub mod terminal;

pub use answer::Answer;
pub use distribution::MAIN_HISTOGRAMS;
pub use files::{
    Export, HISTOGRAMS_CSV, HTML, RUN_FILES, ReadFile, histogram_files, is_export, read_histograms,
    read_main_histograms, read_recording, read_series, relabeled_files, restore_histogram_table, run_files,
    run_page_name, summary_file_names, summary_files,
};
pub use layout::{Detail, Layout, Table};
