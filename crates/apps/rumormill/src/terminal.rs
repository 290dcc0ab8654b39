//! The terminal: output, progress, and signals such as Ctrl-C.

pub(crate) mod interruption;
pub(crate) mod output;
mod progress;

pub(crate) use progress::Display;
