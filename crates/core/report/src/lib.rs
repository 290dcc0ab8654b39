//! Creates all texts and files for people: the comparison in the terminal, and the files beside a result.
//! Each file format has its own module. The crate does no I/O.
//!
//! Read [`comparison`] first for the terminal, and [`exports`] for the files. [`kept`] reads the files back.

mod answers;
mod bars;
mod before_after;
mod chart;
mod chart_bar;
mod comparison;
mod csv;
mod curve;
mod diff;
mod differences;
mod distribution;
mod epidemic;
mod error;
pub mod estimates;
mod events;
mod exports;
mod files;
mod hgrm;
mod histograms;
mod hlog;
mod html;
mod index;
mod intervals;
pub mod junit;
pub mod load_test;
mod markdown;
pub mod markup;
pub mod matrix;
mod metrics;
mod nodes;
mod notes;
mod outcome;
mod over_time;
mod prometheus;
mod purposes;
mod runs;
mod series;
mod story;
mod strategies;
mod table;
mod tradeoff;
mod tradeoff_page;
mod versions;
mod zones;

pub use answers::{better, has_two_libraries, worst};
pub use before_after::before_after;
pub use chart::{
    PauseGroup, PauseRow, answers_chart, before_after_chart, distribution_chart, matrix_chart, pause_chart,
};
pub use comparison::comparison;
pub use diff::{diff, diff_markdown, settings_diff};
pub use distribution::Distribution;
pub use error::KeptFileError;
pub use exports::{Export, Kept, PAGE, export_names, exports, is_export, kept, possible_names};
pub use index::{Index, IndexEntry, VariantOutline};
pub use matrix::matrix;
pub use metrics::MARK;
pub use notes::Detail;
pub use outcome::{IncidentOutcome, deaths};
pub use prometheus::Exposition;
pub use table::Table;
pub use tradeoff::{Candidate, Per, Role, Tradeoff};
pub use tradeoff_page::tradeoff_page;
pub use versions::Versions;
