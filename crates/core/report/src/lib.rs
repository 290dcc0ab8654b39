//! Creates all texts and files for people: the comparison in the terminal, and the files beside a result.
//! Each file format has its own module. The crate does no I/O.
//!
//! Read `study` first. From one run or many, it makes the summary sentence, the table of metrics, and the checklist
//! of `--require`. The functions [`comparison`] and [`matrix`] show them in the terminal, [`html`] on a page, and
//! [`Picture`] on a slide. The function [`exports`] creates the files, and [`read_exports`] reads them back.

mod answers;
mod bars;
pub mod chart;
mod chart_bar;
mod clock;
mod comparison;
mod conditions;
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
mod header;
mod hgrm;
mod histograms;
mod hlog;
pub mod html;
mod index;
mod intervals;
pub mod junit;
mod markdown;
pub mod markup;
mod matrix;
mod merged;
mod metrics;
mod nodes;
mod notes;
mod over_time;
mod parameter;
mod picture;
mod prometheus;
mod purposes;
mod runs;
mod series;
mod stages;
mod story;
mod strategies;
mod study;
pub mod summary;
mod table;
mod workload;
mod zones;

pub use answers::{damage_sentence, worst_anomaly_sentence};
pub use comparison::comparison;
pub use conditions::Conditions;
pub use distribution::Distribution;
pub use error::KeptFileError;
pub use exports::{
    Export, HISTOGRAMS, Kept, PAGE, export_names, exports, histogram_names, is_export, is_record_of,
    possible_names, read_exports, read_merged_histograms,
};
pub use header::Header;
pub use index::{Index, IndexEntry, VariantOutline};
pub use matrix::matrix;
pub use merged::MergedHistograms;
pub use metrics::{LOWER_BOUND_MARK, MARK, P99_SAMPLES_MIN};
pub use notes::Detail;
pub use parameter::{Parameter, last_key_segment};
pub use picture::Picture;
pub use prometheus::Exposition;
pub use study::{
    choice::{Choice, ChosenSettings, choices},
    curve::{Curve, Line, Point},
    limits::Checklist,
};
pub use table::Table;
