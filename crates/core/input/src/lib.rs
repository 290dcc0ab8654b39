//! Reads the files that users pass to `--values` and `--trace`.
//!
//! Formats are detected from the content, because a pipe has no extension. A file may come from a stranger, so
//! everything that it can fill is bounded.

mod file;
mod json;
mod trace;
mod values;

pub use trace::read_trace;
pub use values::read_values;
