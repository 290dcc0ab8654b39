//! The terminal: output, progress, the log, and signals such as Ctrl-C.

pub(crate) mod interruption;
mod live;
pub(crate) mod log;
pub(crate) mod output;
mod progress;

pub(crate) use progress::Display;
