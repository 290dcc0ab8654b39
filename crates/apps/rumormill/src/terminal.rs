//! Terminal I/O: results, diagnostics, progress, logging and signal handling.

mod bar;
pub(crate) mod interruption;
mod live;
pub(crate) mod log;
pub(crate) mod output;
mod progress;

pub(crate) use progress::Display;
