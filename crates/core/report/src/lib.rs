//! Creates all texts and files for people: the comparison in the terminal, and the files beside a result.
//! Each file format has its own module. The crate does no I/O.
//!
//! Read [`comparison`] first for the terminal, and [`exports`] for the files. [`kept`] reads the files back.

mod answers;
mod bars;
pub mod chart;
mod chart_bar;
mod clock;
mod comparison;
pub mod csv;
mod curve;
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
pub mod html;
mod index;
mod intervals;
pub mod junit;
mod markdown;
pub mod markup;
pub mod matrix;
mod merged;
mod metrics;
mod nodes;
mod notes;
mod over_time;
mod prometheus;
mod purposes;
mod runs;
mod series;
mod story;
mod strategies;
mod table;
mod workload;
mod zones;

pub use answers::{damage, worst};
pub use chart::{PauseGroup, PauseRow, answers_chart, distribution_chart, matrix_chart, pause_chart};
pub use comparison::comparison;
pub use distribution::Distribution;
pub use error::KeptFileError;
pub use exports::{
    Export, Kept, PAGE, export_names, exports, histogram_names, is_export, kept, possible_names,
};
pub use index::{Index, IndexEntry, VariantOutline};
pub use matrix::matrix;
pub use merged::MergedHistograms;
pub use metrics::{LOWER_BOUND_MARK, MARK, P99_SAMPLES_MIN};
pub use notes::Detail;
pub use prometheus::Exposition;
pub use table::Table;
