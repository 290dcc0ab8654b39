//! Terminal I/O: results, diagnostics, progress, logging and signal handling.

mod bar;
pub(crate) mod interruption;
mod live;
pub(crate) mod log;
pub(crate) mod output;
mod pace;
mod progress;

pub(crate) use pace::Pace;
pub(crate) use progress::Display;
